//! The flow of statements. See `protocol.md#statements`.
//!
//! 1. Each validator reads the leader's history, derives all balances and standings, and signs their root
//!    (the crate `validator`).
//! 2. The leader serves that history, and proposes a statement once a quorum has signed it ([`service`]).
//! 3. Any super builds the tree of a sealed statement, and returns proofs from it (the crate `routes`).

mod pages;
pub mod service;
