//! The checks of services, and the pool of those that work.

mod pool;
mod results;
mod service;

pub use pool::*;
pub use results::*;
pub use service::*;
