//! What the results of checks change: a member's failures, its certificate's warning, and its place in the [`pool`].

pub mod expiry;
pub(crate) mod finding;
pub mod pool;
pub mod pool_basis;
mod settle;
pub mod spot;
