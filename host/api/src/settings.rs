//! The cluster's settings, and the texts of its first page.

mod page;
pub(crate) mod values;

pub use page::*;
pub use values::*;
