//! The open walks of a super: the current one, and the previous one until its last pings are answered or late. In a
//! walk, a super pings each member of a round's queue: see [`kernel::round::walk`].

use std::sync::Arc;

use kernel::round::guard::is_lagging;
use kernel::round::lone::Surroundings;
use kernel::round::walk::{Timing, Walk, WalkStart, contacts, holdings_digest_after};
use kernel::round::{Bits, OpenRound};
use kernel::{Feature, NodeId, RoundId, State, Term};

use crate::checks::RunningChecks;
use crate::metrics::PingOutcome;
use crate::rounds::main_loop::{PingOrder, Supernode};

/// Walks that may be open at once. The previous one may still wait for its last answers.
const MAX_OPEN_WALKS: usize = 2;
/// Number of ping orders that are stored. Two rounds may be open, and a new leader may open both again.
const MAX_ORDERS: usize = 4;

/// A delay also voids the turns of listed members, but they get no pings.
fn count_void_pings(state: &State, queue: &[NodeId], void: &Bits) -> usize {
    let is_listed = |node: &NodeId| state.members.get(node).is_some_and(|member| member.is_listed());
    queue.iter().enumerate().filter(|(at, node)| void.get(*at) && !is_listed(node)).count()
}

/// An open walk, with the leader that receives its partial report.
pub(super) struct OpenWalk {
    pub(super) walk: Walk,
    pub(super) leader: NodeId,
    pub(super) is_reported: bool,
    /// `None` if the round has no checks, and once they are reported.
    checks: Option<RunningChecks>,
}

impl OpenWalk {
    /// When the loop must act for this walk next, µs; `None` once it is reported.
    pub(super) fn due_us(&self) -> Option<u64> {
        self.walk.next_due_us().or_else(|| self.checks.as_ref().map(RunningChecks::deadline_us))
    }

    pub(super) fn is_ready_to_report(&self) -> bool {
        !self.is_reported && self.walk.is_over() && self.checks.as_ref().is_none_or(RunningChecks::is_over)
    }
}

impl Supernode {
    /// Starts a walk, unless this super does not participate in the round.
    pub(super) fn open_walk(&mut self, open: OpenRound, leader: NodeId, queue: Arc<[NodeId]>, waited_us: u64) {
        while let Some(front) = self.walks.front() {
            // A walk of an earlier term needs no report, because its observations would not be used.
            let is_over = front.is_reported || front.walk.open().term < open.term;
            if !is_over && self.walks.len() < MAX_OPEN_WALKS {
                break;
            }
            if !is_over {
                self.finish_walk(0);
            }
            self.carry = self.walks.pop_front().map(|mut open_walk| open_walk.walk.carry()).unwrap_or_default();
        }

        // A super whose seat is newer than the round does not participate in it.
        let Some(row) = self.seat_row().filter(|row| row.takes_part(&open)) else { return };
        let mut secret = [0; 16];
        if let Err(error) = getrandom::fill(&mut secret) {
            self.tasks.fail(format!("cannot generate the secret of a round: {error}"));
            return;
        }

        let (cluster, timing, contacts, holdings_digest) = self.group.read(|state| {
            let contacts = contacts(state, &queue, row.seat, |node| self.followers.ip(node).map(Into::into));
            (
                state.meta.cluster.to_string(),
                Timing::of(&state.meta.settings),
                contacts,
                holdings_digest_after(state, &open),
            )
        });
        let checks = self.checker.start(&open, &queue, secret, self.started, self.gate.open_connections());

        let now_us = self.now_us();
        let mut walk = Walk::new(WalkStart {
            cluster,
            open,
            seat: row.seat,
            queue,
            timing,
            secret,
            now_us,
            initial_lag_us: waited_us.max(self.availability.pending_lag_us()),
            open_since_ms: self.open_since_ms,
            was_open_at_start: self.availability.open_since_us().is_some_and(|since_us| since_us < now_us),
            was_cut_off: self.availability.lost_followers(),
            spread_ms: self.spread_ms(),
            carry: std::mem::take(&mut self.carry),
            contacts,
            holdings_digest,
        });

        for (node, _) in self.followers.iter() {
            walk.attach(node);
        }
        self.excused.retain(|_, until_us| *until_us > now_us);
        self.excused.keys().for_each(|node| walk.excuse_member(node));

        self.orders.push_back(PingOrder { round: open.round, nodes: walk.order().collect() });
        while self.orders.len() > MAX_ORDERS {
            self.orders.pop_front();
        }

        self.walks.push_back(OpenWalk { walk, leader, is_reported: false, checks });
        self.shorten_walks();
    }

    /// Shortens the open walks if a shorter interval is active or scheduled.
    pub(super) fn shorten_walks(&mut self) {
        let now_us = self.now_us();
        let shortest = self.group.read(Timing::shortest);
        let end_us = now_us.saturating_add(shortest.interval_us);

        // If all walks are over, the leader must open the next round early.
        let mut wakes_leader = shortest.interval_us < self.timing.interval_us;
        for open_walk in &mut self.walks {
            wakes_leader |= open_walk.walk.shorten(now_us, &shortest);
            wakes_leader |= open_walk.checks.as_mut().is_some_and(|checks| checks.shorten(end_us));
        }

        if wakes_leader && self.leader_rounds.is_some() {
            self.leader_due_us = Some(now_us);
        }
    }

    /// Ends a walk and sends its signed report to the leader.
    pub(super) fn finish_walk(&mut self, at: usize) {
        let last_messages = self.group.read(|state| self.hub.last_messages(state));
        let surroundings = Surroundings {
            now_us: self.now_us(),
            validator_messages_us: last_messages.into_iter().map(|arrival| self.to_us(arrival)).collect(),
            has_route: &|ip| net::addresses::has_route(ip.into()),
        };

        let Some(open_walk) = self.walks.get_mut(at) else { return };
        open_walk.is_reported = true;

        let rejected = self.gate.overloaded();
        // The limit saves work. The exact number matters little, because the grace period depends only on whether there
        // were any.
        (self.rejected_handshakes..rejected).take(1_000).for_each(|_| open_walk.walk.count_refusal());
        self.rejected_handshakes = rejected;

        let mut partial = self.group.read(|state| {
            open_walk.walk.build_partial(|node, address| {
                let member = state.members.get(node);
                member.is_some_and(|member| member.profile.address.as_deref() == Some(address))
            })
        });
        let (checks, doubts) = open_walk.checks.take().map(RunningChecks::finish_with_doubts).unzip();
        let mut doubts = doubts.unwrap_or_default();
        open_walk.walk.doubts().iter().for_each(|(path, state)| doubts.add(path, state));
        partial.checks = checks;

        let queue = open_walk.walk.queue();
        self.group.read(|state| self.lone_watch.review(state, queue, &surroundings, &mut partial, &mut doubts));
        let void_pings = self.group.read(|state| count_void_pings(state, queue, &partial.void));

        // The alert promises an excuse that earlier levels do not give.
        if self.level.has(Feature::LinkDoubts) {
            self.link_watch.note_round(&doubts);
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

        partial.coarsen_times(self.group.read(|state| state.meta.level));
        if self.availability.note_walk_end(open_walk.walk.lost_followers()) {
            self.open_since_ms = self.group.now_ms().max(self.open_since_ms + 1);
            tracing::info!(
                "followers answer again after this super was disconnected; they have a grace period to reconnect"
            );
        }
        // The report contains the value from the start of the walk, which may have changed since.
        partial.open_since_ms = self.open_since_ms;

        let lag_ms = i64::try_from(partial.lag_ms).unwrap_or(i64::MAX);
        self.metrics.loop_lag_ms.set(lag_ms);
        let is_lagging = self.group.read(|state| is_lagging(partial.lag_ms, &state.meta.settings));
        self.load_watch.note_round(is_lagging.then_some(partial.lag_ms));
        let missed = partial.pinged.count().saturating_sub(partial.answered.count());
        (0..missed).for_each(|_| self.metrics.count_ping(PingOutcome::Missed));
        (0..void_pings).for_each(|_| self.metrics.count_ping(PingOutcome::Void));

        let open = partial.open;
        let leader = open_walk.leader;
        self.availability.note_report(open.round, partial.lag_ms.saturating_mul(1_000));
        let signed = self.key.sign_partial(partial.payload());
        self.submit_report(leader, open, signed);
    }

    /// Publishes the ping order of a settled round, which does not have to be secret any more.
    pub(super) fn publish_order(&self, round: RoundId) {
        if let Some(order) = self.orders.iter().rev().find(|order| order.round == round) {
            self.order.send_replace(order.clone());
        }
    }

    pub(super) fn newest_walk(&mut self) -> Option<&mut Walk> {
        self.walks.back_mut().map(|open_walk| &mut open_walk.walk)
    }

    /// The walk of a round and term, or else the newest walk.
    pub(super) fn walk_of(&mut self, round: (RoundId, Term)) -> Option<&mut Walk> {
        let at =
            self.walks.iter().position(|open_walk| (open_walk.walk.open().round, open_walk.walk.open().term) == round);
        let at = at.or_else(|| self.walks.len().checked_sub(1))?;
        self.walks.get_mut(at).map(|open_walk| &mut open_walk.walk)
    }
}
