//! Users' records, and the validators that sign and store them.

mod last_copy;
mod missing;
mod sealed;
mod validators;

pub use last_copy::*;
pub use missing::*;
pub use sealed::*;
pub use validators::*;
