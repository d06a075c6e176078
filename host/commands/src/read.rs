//! Commands that read a node's API, and print columns or its JSON.

mod checks;
pub mod events;
pub mod explain;
mod figures;
pub mod forecast;
pub mod nodes;
mod state;
pub mod status;
