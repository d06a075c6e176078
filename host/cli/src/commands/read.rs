//! Commands that read a node's API, and print columns or its JSON.

pub mod events;
pub mod explain;
pub mod figures;
pub mod forecast;
pub mod nodes;
pub mod queue;
mod reproduce;
pub mod rewards;
pub mod rounds;
pub mod status;
