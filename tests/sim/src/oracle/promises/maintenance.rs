//! Restarts in a window of maintenance give no strike, and cost no time in the pool afterwards.

use kernel::model::members::WindowEnd;
use kernel::{NodeId, Operation, Outcome};

use super::Promise;
use crate::world::World;
use crate::{MS, Micros, S};

/// A window begins one round after its request. The nodes are in the pool two rounds after its end.
const RETURN_US: Micros = 40 * S;

#[derive(Clone, Debug)]
pub(super) struct Window {
    nodes: Vec<NodeId>,
    /// When all must be in the pool again.
    return_us: Micros,
}

impl World {
    pub(super) fn follow_window(&mut self, operation: &Operation, outcome: &Outcome) {
        if let Operation::AddMaintenance(request) = operation
            && let WindowEnd::After(length_ms) = request.end
            && outcome.reply.is_ok()
        {
            let return_us = self.now_us + length_ms * MS + RETURN_US;
            self.oracle.promises.window = Some(Window { nodes: request.nodes.clone(), return_us });
        }
    }

    pub(super) fn check_window(&mut self) {
        let Some(window) = self.oracle.promises.window.clone() else { return };
        let is_over = self.now_us >= window.return_us;
        if is_over {
            self.oracle.promises.window = None;
            self.count("windows of maintenance");
        }

        for node in &window.nodes {
            let state = &self.oracle.state;
            let hot = &state.members[node].hot;
            let loss = if hot.strikes > 0 || hot.standing.is_excluded() {
                "gets a strike"
            } else if is_over && state.pool_entry(node).is_none() {
                "stays out of the pool"
            } else {
                continue;
            };
            let text =
                format!("{} has only restarted in its window, but {loss}", self.name_of(self.oracle.members[node]));
            self.break_promise(Promise::PlannedWorkIsNoFailure, &text);
        }
    }
}
