//! Connects the kernel's [`Observer`] with this machine: answers its questions, and carries out its actions.

use std::sync::Arc;
use std::time::{Duration, Instant};

use kernel::model::checks::PartialChecks;
use kernel::model::rounds::OpenRound;
use kernel::observe::checks::walk::CheckPlan;
use kernel::observe::rounds::guard::is_lagging;
use kernel::observe::rounds::link::Doubts;
use kernel::observe::rounds::observer::{Action, FinishedWalk, Machine, Observer};
use kernel::{Ip, NodeId, State};
use local::tasks::Tasks;
use net::listen::Gate;
use wire::message::Ping;

use super::follower_links::FollowerLinks;
use super::hello::Reception;
use super::link_watch::Contact;
use crate::checks::{Checker, RunningChecks};
use crate::group::Group;
use crate::metrics::PingOutcome;
use crate::records::hub::Hub;
use crate::rounds::main_loop::{Supernode, elapsed_us};

/// The parts of a super that its observer asks about.
pub(super) struct ThisMachine<'a> {
    group: &'a Group,
    followers: &'a FollowerLinks,
    reception: &'a Reception,
    checker: &'a Checker,
    gate: &'a Gate,
    hub: &'a Hub,
    tasks: &'a Tasks,
    started: Instant,
}

impl Machine for ThisMachine<'_> {
    type Checks = RunningChecks;

    fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.group.read(read)
    }

    fn is_voter(&self) -> bool {
        self.group.is_voter() && self.group.exclusion().is_none()
    }

    fn now_us(&self) -> u64 {
        elapsed_us(self.started, Instant::now())
    }

    fn now_ms(&self) -> u64 {
        self.group.now_ms()
    }

    fn followers(&self) -> impl Iterator<Item = NodeId> {
        self.followers.iter().map(|(node, _)| *node)
    }

    fn source(&self, node: &NodeId) -> Option<Ip> {
        self.followers.ip(node).map(Into::into)
    }

    fn stream_lag_us(&self, node: &NodeId) -> u64 {
        let lag = self.followers.lag(node).unwrap_or(Duration::ZERO);
        u64::try_from(lag.as_micros()).unwrap_or(u64::MAX)
    }

    fn spread_ms(&self) -> u64 {
        self.group.read(|state| self.reception.load(self.followers, state.settings.active.interval_ms).spread_ms(state))
    }

    fn rejected_handshakes(&self) -> u64 {
        self.gate.overloaded()
    }

    fn has_route(&self, to: Ip) -> bool {
        net::addresses::has_route(to.into())
    }

    fn validator_messages_us(&self) -> Vec<u64> {
        let arrivals = self.group.read(|state| self.hub.last_messages(state));
        arrivals.into_iter().map(|arrival| elapsed_us(self.started, arrival)).collect()
    }

    fn secret(&mut self) -> Option<[u8; 16]> {
        let mut secret = [0; 16];
        if let Err(error) = getrandom::fill(&mut secret) {
            self.tasks.fail(format!("cannot generate the secret of a round: {error}"));
            return None;
        }
        Some(secret)
    }

    fn start_checks(
        &mut self,
        plan: CheckPlan,
        open: &OpenRound,
        queue: &Arc<[NodeId]>,
        secret: [u8; 16],
    ) -> RunningChecks {
        self.checker.start(plan, open, queue, secret, self.started, self.gate.open_connections())
    }

    fn finish_checks(&self, checks: RunningChecks) -> (PartialChecks, Doubts) {
        checks.finish_with_doubts()
    }
}

impl Supernode {
    /// Calls the observer, and carries out the actions that result.
    pub(super) fn observe<T>(
        &mut self,
        call: impl FnOnce(&mut Observer<RunningChecks>, &mut ThisMachine<'_>) -> T,
    ) -> T {
        let mut machine = ThisMachine {
            group: &self.group,
            followers: &self.followers,
            reception: &self.reception,
            checker: &self.checker,
            gate: &self.gate,
            hub: &self.hub,
            tasks: &self.tasks,
            started: self.started,
        };
        let result = call(&mut self.observer, &mut machine);

        while let Some(action) = self.observer.next_action() {
            self.carry_out(action);
        }
        result
    }

    fn carry_out(&mut self, action: Action) {
        match action {
            Action::Ping { node, open, nonce, next_within_ms } => {
                self.metrics.pings.inc();
                // A follower that does not read loses its stream and misses its turn.
                let ping = Ping { round: open.round, term: open.term, nonce, next_within_ms };
                let _sent = self.followers.ping(&node, ping, self.tick_us, self.observer.timing().timeout_us);
            }
            Action::Report(finished) => {
                self.count_walk(&finished);
                let signed = self.key.sign_partial(finished.partial.payload());
                self.submit_report(finished.leader, finished.partial.open, signed);
            }
            Action::Open => {
                self.metrics.open.set(1);
                tracing::debug!(since_ms = self.observer.open_since_ms(), "open for attaching");
            }
            Action::Close => {
                self.metrics.open.set(0);
                self.disconnect_followers();
            }
            Action::AnswerHellos => self.answer_waiting_hellos(),
            Action::WakeLeader => self.leading.wake(self.now_us()),
        }
    }

    fn disconnect_followers(&mut self) {
        let nodes = self.followers.nodes();
        if !nodes.is_empty() {
            tracing::warn!(followers = nodes.len(), "not participating in rounds; disconnecting followers");
        }
        for node in nodes {
            self.close(&node, None);
        }
    }

    /// Updates the metrics, the alerts and the log with the result of a walk.
    fn count_walk(&self, finished: &FinishedWalk) {
        let FinishedWalk { partial, doubts, void_pings, has_reconnected, .. } = finished;

        let is_reached = partial.answered.count() > 0 || !self.hub.streams().is_empty();
        let contact = Contact { has_pinged: partial.pinged.count() > 0, is_reached };
        self.link_watch.note_round(doubts, contact, self.group.now_ms());
        if *has_reconnected {
            tracing::info!(
                "followers answer again after this super was disconnected; they have a grace period to reconnect"
            );
        }

        if let Some(checks) = &partial.checks {
            self.metrics.checks.count(&checks.columns);
            if let Some(fault) = &checks.fault {
                tracing::warn!(
                    round = partial.open.round.0, policy = %checks.policy, kind = fault.kind.name(), fault.message,
                    "check component failed; the affected checks do not count"
                );
            }
        }

        self.metrics.loop_lag_ms.set(i64::try_from(partial.lag_ms).unwrap_or(i64::MAX));
        let is_lagging = self.group.read(|state| is_lagging(partial.lag_ms, &state.settings.active));
        self.load_watch.note_round(is_lagging.then_some(partial.lag_ms));

        let missed = partial.pinged.count().saturating_sub(partial.answered.count());
        (0..missed).for_each(|_| self.metrics.count_ping(PingOutcome::Missed));
        (0..*void_pings).for_each(|_| self.metrics.count_ping(PingOutcome::Void));
    }
}
