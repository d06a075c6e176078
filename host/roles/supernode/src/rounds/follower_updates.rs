//! Updates the followers' streams after a settlement: closes some, and sends the others their standing.
//!
//! Each super derives this from its own applied state; no other node sends it. See `protocol.md#standing`.

use std::collections::VecDeque;
use std::sync::Arc;

use kernel::model::checks::{CheckMode, CheckedRound};
use kernel::model::members::{HelloRejection, Warning};
use kernel::rules::rounds::welcome::WelcomeContent;
use kernel::{NodeId, RoundId, State};
use net::cluster_time::system_time_ms;
use wire::message::{FollowerStatus, ToFollower, Welcome};

use crate::checks::own_checks;
use crate::early_warnings::{EarlyWarnings, LatestWarnings};
use crate::rounds::main_loop::{PingOrder, Supernode};

/// Maximum number of followers that are notified in one step. Between steps, the loop checks the mailbox and the
/// deadlines.
const MAX_UPDATES_PER_TICK: usize = 256;
/// How long statuses wait for the event with the checks, µs. It follows the settlement at once, but may be lost.
const CHECKS_WAIT_US: u64 = 100_000;

/// What to do with a follower's stream.
enum StreamAction {
    SendStatus(Box<FollowerStatus>),
    /// The status lacks its early warning, which is still being computed.
    AwaitWarning,
    Close(Option<HelloRejection>),
}

/// What the followers must still be sent.
pub(super) struct FollowerUpdates {
    /// Followers that must still be notified of the last settlement.
    pub(super) pending_statuses: VecDeque<NodeId>,
    /// Until when their statuses wait for the checks of that settlement, µs.
    pub(super) awaiting_checks_us: Option<u64>,
    pub(super) warnings: LatestWarnings,
    /// Missing followers whose status waits for the early warnings of the last settlement.
    awaiting_warnings: Vec<NodeId>,
    /// Followers that must still be notified of a policy change.
    pub(super) pending_policy_changes: VecDeque<NodeId>,
    welcome_content: WelcomeContent,
    /// Increases whenever `welcome_content` changes.
    pub(super) welcome_version: u64,
    /// The URL that welcomes announce.
    pub(super) public_url: Option<String>,
}

impl FollowerUpdates {
    pub(super) fn new(state: &State, warnings: LatestWarnings, public_url: Option<String>) -> Self {
        Self {
            pending_statuses: VecDeque::new(),
            awaiting_checks_us: None,
            warnings,
            awaiting_warnings: Vec::new(),
            pending_policy_changes: VecDeque::new(),
            welcome_content: WelcomeContent::of(state),
            welcome_version: 0,
            public_url,
        }
    }

    /// Releases the statuses that have waited for their early warnings.
    pub(super) fn handle_warnings(&mut self) {
        self.pending_statuses.extend(self.awaiting_warnings.drain(..));
    }
}

impl Supernode {
    /// Handles a settled round.
    pub(super) fn handle_settlement(&mut self, round: RoundId) {
        // The order of a settled round's pings need not be secret any more.
        if let Some(nodes) = self.observer.ping_order(round) {
            self.order.send_replace(PingOrder { round, nodes: Arc::clone(nodes) });
        }

        self.reception.excluded_members = self.group.read(State::excluded_members);
        self.reception.spare_streams = None;
        self.group.read(|state| self.reception.refused_members.update(state));

        self.observe(|observer, machine| observer.handle_settlement(machine, round));
        self.followers.forget_replacements(self.now_us());

        self.updates.pending_statuses = self.followers.nodes().into();
        self.updates.awaiting_warnings.clear();
        // The notification about the settlement includes the policy change.
        self.updates.pending_policy_changes.clear();
        self.leading.wake(self.now_us());

        if self.group.read(State::check_mode) == CheckMode::Off {
            self.checker.set_latest(None);
        } else if self.checker.latest().is_none_or(|checked| checked.round < round) {
            self.updates.awaiting_checks_us = Some(self.now_us().saturating_add(CHECKS_WAIT_US));
        }
    }

    /// Handles the merged checks of a settled round.
    pub(super) fn handle_checked(&mut self, checked: &Arc<CheckedRound>) {
        let (mode, settled) = self.group.read(|state| (state.check_mode(), state.rounds.settled));
        self.checker.set_latest((mode != CheckMode::Off).then(|| Arc::clone(checked)));
        if checked.round >= settled {
            self.updates.awaiting_checks_us = None;
        }
    }

    pub(super) fn can_send_statuses(&self) -> bool {
        !self.updates.pending_statuses.is_empty() && self.updates.awaiting_checks_us.is_none()
    }

    /// Notifies the next followers of the settlement.
    pub(super) fn send_next_statuses(&mut self) {
        let nodes: Vec<NodeId> = self
            .updates
            .pending_statuses
            .drain(..self.updates.pending_statuses.len().min(MAX_UPDATES_PER_TICK))
            .collect();
        let warnings = self.updates.warnings.borrow().clone();
        let checked = self.checker.latest();
        let actions: Vec<StreamAction> = self
            .group
            .read(|state| nodes.iter().map(|node| stream_action(state, &warnings, checked.as_deref(), node)).collect());

        let welcome = self.changed_welcome(&nodes);
        let shared = self.hub.bulletins().facts();
        let now_us = self.now_us();
        for (node, action) in nodes.iter().zip(actions) {
            match action {
                StreamAction::SendStatus(mut status) => {
                    self.send_changed_welcome(node, welcome.as_ref());
                    if let Some(from) = self.followers.same_key(node, now_us).or_else(|| shared.same_key(node)) {
                        let same_key = Warning { other_machine: Some(from.into()), ..Warning::about_same_key(None) };
                        status.warning = Warning::join([Some(same_key), status.warning]);
                    }
                    let _sent = self.followers.send_status(node, *status);
                }
                StreamAction::AwaitWarning => self.updates.awaiting_warnings.push(*node),
                StreamAction::Close(refusal) => self.close(node, refusal),
            }
        }
    }

    /// Notes what a welcome says now. Attached followers learn of a policy change at once, because it may apply only two
    /// rounds after the last settlement.
    pub(super) fn update_welcome(&mut self, content: WelcomeContent) {
        let before = std::mem::replace(&mut self.updates.welcome_content, content);
        if before != content {
            self.updates.welcome_version += 1;
        }
        if content.policies_differ(&before) {
            self.updates.pending_policy_changes = self.followers.nodes().into();
        }
    }

    /// Notifies the next followers of a policy change.
    pub(super) fn send_next_policy_changes(&mut self) {
        let nodes: Vec<NodeId> = self
            .updates
            .pending_policy_changes
            .drain(..self.updates.pending_policy_changes.len().min(MAX_UPDATES_PER_TICK))
            .collect();
        let welcome = self.changed_welcome(&nodes);
        for node in &nodes {
            self.send_changed_welcome(node, welcome.as_ref());
        }
    }

    /// The welcome for those nodes that do not have its current content; `None` when all have it.
    fn changed_welcome(&self, nodes: &[NodeId]) -> Option<Welcome> {
        let has_changed = nodes.iter().any(|node| {
            self.followers.welcome_version(node).is_some_and(|version| version != self.updates.welcome_version)
        });
        if !has_changed {
            return None;
        }

        let spread_ms = self.spread_ms();
        let now_ms = system_time_ms();
        Some(self.group.read(|state| state.welcome(spread_ms, now_ms, self.updates.public_url.clone())))
    }

    fn send_changed_welcome(&mut self, node: &NodeId, welcome: Option<&Welcome>) {
        if let Some(welcome) =
            welcome.filter(|_| self.followers.update_welcome_version(node, self.updates.welcome_version))
        {
            let _sent = self.followers.send(node, ToFollower::Welcome(welcome.clone()));
        }
    }

    /// Closes the streams of nodes that have left the queue.
    pub(super) fn close_departed(&mut self, nodes: &[NodeId]) {
        let warnings = self.updates.warnings.borrow().clone();
        let actions: Vec<(NodeId, StreamAction)> = self
            .group
            .read(|state| nodes.iter().map(|node| (*node, stream_action(state, &warnings, None, node))).collect());

        for (node, action) in actions {
            match action {
                StreamAction::Close(refusal) => self.close(&node, refusal),
                // The member has joined again since the event.
                StreamAction::SendStatus(_) | StreamAction::AwaitWarning => {}
            }
        }
    }

    /// Disconnects the followers whose version is no longer accepted.
    pub(super) fn close_outdated(&mut self) {
        let range = self.group.read(|state| state.settings.active.accept_versions.clone());
        let outdated = self.followers.iter().filter(|(_, link)| !range.accepts(link.version));
        let outdated: Vec<_> = outdated.map(|(node, link)| (*node, link.version)).collect();
        for (node, version) in outdated {
            self.report_outdated(node, version);
            self.close(&node, Some(HelloRejection::Outdated { accept: range.to_string() }));
        }
    }
}

fn stream_action(
    state: &State,
    warnings: &EarlyWarnings,
    checked: Option<&CheckedRound>,
    node: &NodeId,
) -> StreamAction {
    let status = match state.follower_status(node) {
        Ok(status) => status,
        Err(refusal) => return StreamAction::Close(refusal),
    };
    if warnings.round < state.rounds.settled && state.members.get(node).is_some_and(|member| state.is_missing(member)) {
        return StreamAction::AwaitWarning;
    }

    let warning = warnings.of(state, node);
    let checks = own_checks(state, checked, node);
    let report = views::state_report(node, checked, state).map(Box::new);
    StreamAction::SendStatus(Box::new(FollowerStatus { warning, checks, state: report, ..status }))
}
