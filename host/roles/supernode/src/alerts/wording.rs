//! The sentences of all alerts of a super. Nothing here decides whether a problem exists.

mod checks;
mod config_files;
mod network;
mod policies;
mod supers;
mod validators;

use api::status::Alert;

/// The facts of a problem.
pub trait Wording {
    /// The alert with its summary, hint, labels and degree. The caller knows what it is about.
    fn alert(&self) -> Alert;
}

impl<F: Wording> Wording for &F {
    fn alert(&self) -> Alert {
        F::alert(self)
    }
}
