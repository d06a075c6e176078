//! Builds the types of [`api`] from the state of a cluster.
//!
//! The modules have the subjects of the kernel's rules. A function has the name of what it builds: [`node_view`] builds a
//! `NodeView`. [`Diagnosis`] decides how a member is doing, and what helps it.
//!
//! Invariant: nothing here does I/O. What only history or a super knows is an argument.
#![forbid(unsafe_code)]

mod approvals;
mod checks;
mod members;
mod points;
mod policies;
mod records;
mod restore;
mod rounds;
mod settings;
mod standing;
mod status;

pub use approvals::*;
pub use checks::*;
pub use members::*;
pub use points::*;
pub use policies::*;
pub use records::*;
pub use restore::*;
pub use rounds::*;
pub use settings::*;
pub use standing::*;
pub use status::*;
