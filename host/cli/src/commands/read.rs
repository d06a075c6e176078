//! Commands that read a node's API, and print columns or its JSON.

pub mod changes;
pub mod explain;
pub mod outages;
pub mod queue;
mod reproduce;
pub mod rewards;
pub mod rounds;
