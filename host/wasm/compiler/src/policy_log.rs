//! Writes the lines of policies to a node's log, in one form for all slots.

use kernel::model::policies::{LogLine, Slot};

/// Logs a line that a policy wrote.
pub fn log(slot: Slot, line: &LogLine) {
    let slot = slot.name();
    let message = &line.message;
    match line.level {
        0 => tracing::trace!(target: "policy", slot, message),
        1 => tracing::debug!(target: "policy", slot, message),
        2 => tracing::info!(target: "policy", slot, message),
        3 => tracing::warn!(target: "policy", slot, message),
        _ => tracing::error!(target: "policy", slot, message),
    }
}
