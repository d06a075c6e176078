//! The role of a bootstrap node. It stores the newest directory that supers signed, and sends it to any node that
//! requests it.
//!
//! A cluster works without bootstrap nodes, but then each new node must know the address of a super.
#![forbid(unsafe_code)]

mod grpc;
mod part;
mod start;

pub use part::BootstrapPart;
pub use start::start;
