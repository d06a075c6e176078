//! Who may join the cluster, and who may operate it.

mod operators;
mod permits;

pub use operators::*;
pub use permits::*;
