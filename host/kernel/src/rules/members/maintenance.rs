//! Maintenance that operators declare. A window has the effects of [an owner's](maintenance), but
//! uses no quota, and may overlap any other window. See `protocol.md#maintenance`.

use super::owner::maintenance;
use crate::base::limits::{MAINTENANCE_EVENTS, OPERATOR_WINDOW_MS, OPERATOR_WINDOWS};
use crate::model::members::maintenance::OperatorWindow;
use crate::model::members::{MaintenanceError, Member, OwnerChange, Window, WindowChoice, WindowEnd, WindowRequest};
use crate::{ChangeSubject, ClusterEvent, Decision, Effects, NodeId, Rejection, Reply, State};

#[cfg(test)]
mod tests;

/// The members that a decision changes, each with all its windows after the change.
pub type ChangedWindows = Vec<(NodeId, Vec<OperatorWindow>)>;

impl State {
    /// The window of a request, and its effect. Previews call this too.
    pub fn plan_maintenance(
        &self,
        request: &WindowRequest,
        reason: &str,
        now_ms: u64,
    ) -> Result<(Window, ChangedWindows), Rejection> {
        let nodes = self.select_members(&request.nodes)?;
        let window = self.requested_window(request, now_ms).map_err(Rejection::Maintenance)?;
        let new = OperatorWindow { window, reason: reason.into() };

        let mut changed = Vec::new();
        for (node, member) in nodes.iter().filter_map(|node| Some((*node, self.members.get(node)?))) {
            let mut windows = self.windows_in_use(member);
            if windows.contains(&new) {
                continue;
            }
            if windows.len() >= OPERATOR_WINDOWS {
                return Err(Rejection::Maintenance(MaintenanceError::TooManyOfOperators(node)));
            }

            windows.insert(windows.partition_point(|it| it.window.start_ms <= window.start_ms), new.clone());
            changed.push((node, windows));
        }
        Ok((window, changed))
    }

    fn requested_window(&self, request: &WindowRequest, now_ms: u64) -> Result<Window, MaintenanceError> {
        let start_ms = maintenance::check_start(request.start_ms, now_ms, self)?;
        let duration_ms = match request.end {
            WindowEnd::At(end_ms) => end_ms.saturating_sub(start_ms),
            WindowEnd::After(duration_ms) => duration_ms,
        };

        let min_ms = self.settings.active.interval_ms;
        if duration_ms == 0 {
            return Err(MaintenanceError::EndsBeforeStart { start_ms });
        }
        if duration_ms < min_ms {
            return Err(MaintenanceError::TooShort { min_ms });
        }
        if duration_ms > OPERATOR_WINDOW_MS {
            return Err(MaintenanceError::TooLong { max_ms: OPERATOR_WINDOW_MS });
        }
        Ok(Window { start_ms, end_ms: start_ms.saturating_add(duration_ms) })
    }

    /// The operators' windows that can still cover a round. They use no quota, so nothing needs the earlier ones.
    fn windows_in_use(&self, member: &Member) -> Vec<OperatorWindow> {
        let from_ms = self.earliest_unsettled_ms();
        member.operator_windows().iter().filter(|it| it.window.end_ms > from_ms).cloned().collect()
    }

    pub(crate) fn add_maintenance(
        &mut self,
        request: &WindowRequest,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let Decision { reason, now_ms, .. } = decision;
        let (window, changed) = self.plan_maintenance(request, reason, now_ms)?;

        let count = changed.len() as u64;
        log_change(&changed, Some(window), decision, effects);

        let mut changes = Vec::new();
        for (node, windows) in changed {
            self.set_operator_windows(node, windows);
            let declared = OperatorWindow { window, reason: reason.into() };
            changes.push((node, OwnerChange::OperatorMaintenanceDeclared(declared)));
        }
        announce(changes, now_ms, effects);
        Ok(Reply::Maintenance { count, window })
    }

    /// The effect of ending the chosen windows. Previews call this too.
    pub fn plan_maintenance_end(
        &self,
        nodes: &[NodeId],
        choice: WindowChoice,
        now_ms: u64,
    ) -> Result<ChangedWindows, Rejection> {
        let mut changed = Vec::new();
        for node in self.select_members(nodes)? {
            let Some(member) = self.members.get(&node) else { continue };
            let before = self.windows_in_use(member);

            // The end of a short reboot must not also end the window of a long repair.
            let chosen: Vec<_> = before.iter().filter(|it| self.is_to_end(it.window, choice, now_ms)).collect();
            let is_other_work = |a: &OperatorWindow, b: &OperatorWindow| a.reason != b.reason && a.window != b.window;
            if chosen.iter().any(|a| chosen.iter().any(|b| is_other_work(a, b))) {
                return Err(Rejection::Maintenance(MaintenanceError::SeveralOperatorWindows(node)));
            }

            let mut after = before.clone();
            for it in after.iter_mut().filter(|it| self.is_to_end(it.window, choice, now_ms)) {
                it.window.end_ms = now_ms;
            }
            after.retain(|it| it.window.start_ms < it.window.end_ms);

            if after != before {
                changed.push((node, after));
            }
        }

        if changed.is_empty() { Err(Rejection::Maintenance(MaintenanceError::NoOperatorWindow)) } else { Ok(changed) }
    }

    /// Without a time, a window that was just declared for now ends too. Later ones stay, so that a repeated command
    /// does not cancel next week's window.
    fn is_to_end(&self, window: Window, choice: WindowChoice, now_ms: u64) -> bool {
        let is_chosen = if choice == WindowChoice::default() {
            window.start_ms <= maintenance::default_start_ms(now_ms, self)
        } else {
            choice.start_ms.is_none_or(|ms| ms == window.start_ms) && choice.end_ms.is_none_or(|ms| ms == window.end_ms)
        };
        is_chosen && window.end_ms > now_ms
    }

    pub(crate) fn lift_maintenance(
        &mut self,
        nodes: &[NodeId],
        choice: WindowChoice,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let now_ms = decision.now_ms;
        let changed = self.plan_maintenance_end(nodes, choice, now_ms)?;

        let count = changed.len() as u64;
        log_change(&changed, None, decision, effects);

        let mut changes = Vec::new();
        for (node, windows) in changed {
            let before = self.members.get(&node).map(Member::operator_windows).unwrap_or_default();
            for ended in before.iter().filter(|it| self.is_to_end(it.window, choice, now_ms)) {
                let ended = OperatorWindow { window: ended.window, reason: decision.reason.into() };
                changes.push((node, OwnerChange::OperatorMaintenanceEnded(ended)));
            }
            self.set_operator_windows(node, windows);
        }
        announce(changes, now_ms, effects);
        Ok(Reply::Changed { count })
    }

    /// Returns whether the node is a member.
    pub(crate) fn set_operator_windows(&mut self, node: NodeId, windows: Vec<OperatorWindow>) -> bool {
        let Some(member) = self.members.get_mut(&node) else { return false };
        member.profile.operator_windows = Some(windows).filter(|windows| !windows.is_empty());
        true
    }
}

/// Adds an event for each change, unless their number would displace other events. The change log's event always remains.
fn announce(changes: Vec<(NodeId, OwnerChange)>, now_ms: u64, effects: &mut Effects) {
    if changes.len() <= MAINTENANCE_EVENTS {
        effects.events.extend(changes.into_iter().map(|(node, change)| ClusterEvent::Owner { node, now_ms, change }));
    }
}

/// Writes one line for all members. `declared` is `None` for an end.
fn log_change(changed: &ChangedWindows, declared: Option<Window>, decision: Decision<'_>, effects: &mut Effects) {
    let subject = match changed.as_slice() {
        [] => return,
        [(node, _)] => ChangeSubject::Maintenance(*node, declared),
        several => ChangeSubject::MaintenanceOfSeveral(several.len() as u64, declared),
    };
    decision.log_change(subject, String::new(), declared.map_or_else(|| "ended".into(), Window::describe), effects);
}
