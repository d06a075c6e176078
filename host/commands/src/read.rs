//! Commands that read a node's API, and print columns or its JSON.

mod checks;
pub mod events;
pub mod explain;
pub mod figures;
pub mod nodes;
mod state;
pub mod status;
