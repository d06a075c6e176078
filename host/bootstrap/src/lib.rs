//! The role of a bootstrap node. It stores the newest directory that supers signed, and sends it to any node that
//! requests it.
//!
//! A cluster works without bootstrap nodes, but then each new node must know the address of a super.
#![cfg_attr(
    test,
    allow(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing,
        reason = "a test that fails may panic"
    )
)]
#![forbid(unsafe_code)]

mod grpc;
mod part;
mod start;

pub use part::BootstrapPart;
pub use start::start;
