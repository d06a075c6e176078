//! The cluster's settings, and the texts of its first page.

mod page;
mod values;

pub use page::*;
pub use values::*;
