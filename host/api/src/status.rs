//! The status of a node, its alerts and events, and the log of changes.

mod alert_codes;
mod changes;
mod health;
mod node;

pub use alert_codes::*;
pub use changes::*;
pub use health::*;
pub use node::*;

#[cfg(test)]
mod tests;
