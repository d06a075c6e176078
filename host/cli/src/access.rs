//! Who may join the cluster, and who may operate it.

pub mod operators;
pub mod token;
