//! The checks of services, and the pool of those that work.

pub(crate) mod endpoints;
pub mod pool;
pub(crate) mod spot;
