//! Starts, advances and finishes the walks of a super.

use std::sync::Arc;

use super::{Action, AnnouncedRound, FinishedWalk, Machine, Observer, RoundChecks};
use crate::model::rounds::{Bits, OpenRound};
use crate::observe::rounds::lone::Surroundings;
use crate::observe::rounds::walk::{PingOut, Timing, Walk, WalkStart, contacts, holdings_digest_after};
use crate::{NodeId, RoundId, State, Term};

/// Walks that may be open at once. The previous one may still wait for its last answers.
const MAX_OPEN_WALKS: usize = 2;
/// Number of ping orders that are stored. Two rounds may be open, and a new leader may open both again.
const MAX_ORDERS: usize = 4;
/// Most rejected handshakes that one report adds. The grace period depends only on whether there were any.
const MAX_REJECTIONS: usize = 1_000;

/// An open walk, with the leader that receives its partial report.
#[derive(Debug)]
pub(super) struct OpenWalk<C> {
    pub(super) walk: Walk,
    leader: NodeId,
    /// `None` if the round has no checks, and once they are reported.
    checks: Option<C>,
}

impl<C: RoundChecks> OpenWalk<C> {
    /// When this walk must advance next, µs; `None` once it is reported.
    pub(super) fn due_us(&self) -> Option<u64> {
        self.walk.next_due_us().or_else(|| self.checks.as_ref().map(C::deadline_us))
    }

    fn is_ready_to_report(&self, now_us: u64) -> bool {
        let has_ended = |checks: &C| now_us >= checks.deadline_us() || checks.is_complete(now_us);
        !self.walk.is_reported() && self.walk.is_over() && self.checks.as_ref().is_none_or(has_ended)
    }
}

impl<C: RoundChecks> Observer<C> {
    /// Sends the pings that are due, and reports the walks that have ended. `now_us` is the time before the driver passed
    /// in the waiting messages.
    pub fn advance_walks(&mut self, machine: &impl Machine<Checks = C>, now_us: u64) {
        let mailbox_lag_us = self.oldest_message_us.take().map_or(0, |at_us| now_us.saturating_sub(at_us));
        let mut pings = Vec::new();

        for at in 0..self.walks.len() {
            let Some(open_walk) = self.walks.get_mut(at) else { break };
            let walk = &mut open_walk.walk;

            // The driver may be on time while a ping or its answer waits in the mailbox, an outbox or a socket. Such a
            // delay must be known before the ping counts as missed.
            let stream_lags = walk.silent_members(now_us).map(|node| machine.stream_lag_us(node));
            walk.handle_lag(now_us, stream_lags.fold(mailbox_lag_us, u64::max));

            walk.tick(now_us, &mut pings);
            let open = walk.open();
            let next_within_ms = walk.next_ping_within_ms(now_us);
            let to_action = |PingOut { node, nonce }| Action::Ping { node, open, nonce, next_within_ms };
            self.actions.extend(pings.drain(..).map(to_action));

            if open_walk.is_ready_to_report(now_us) {
                self.finish_walk(machine, at);
            }
        }
    }

    /// The members of a recent round, in the order of their first pings. It must stay secret until the round is settled.
    pub fn ping_order(&self, round: RoundId) -> Option<&Arc<[NodeId]>> {
        self.orders.iter().rfind(|(ordered, _)| *ordered == round).map(|(_, nodes)| nodes)
    }

    /// The checks that are not reported yet, for a driver that carries them out in its own loop.
    pub fn checks(&mut self) -> impl Iterator<Item = &mut C> {
        self.walks.iter_mut().filter_map(|open_walk| open_walk.checks.as_mut())
    }

    /// Ends all walks without a report, because the super stops.
    pub fn abandon_walks(&mut self) {
        self.walks.clear();
    }

    /// Makes room for a walk of this term.
    pub(super) fn end_old_walks(&mut self, machine: &impl Machine<Checks = C>, term: Term) {
        while let Some(oldest) = self.walks.front() {
            // A walk of an earlier term needs no report, because its observations would not be used.
            let needs_report = !oldest.walk.is_reported() && oldest.walk.open().term >= term;
            if needs_report && self.walks.len() < MAX_OPEN_WALKS {
                return;
            }

            if needs_report {
                self.finish_walk(machine, 0);
            }
            if let Some(mut ended) = self.walks.pop_front() {
                // Followers may have left because of its lag, so the next report must contain that.
                if !ended.walk.is_reported() {
                    self.availability.note_lag(ended.walk.own_lag_us());
                }
                self.carry = ended.walk.carry();
            }
        }
    }

    pub(super) fn start_walk(
        &mut self,
        machine: &mut impl Machine<Checks = C>,
        round: AnnouncedRound,
        queue: Arc<[NodeId]>,
    ) {
        let AnnouncedRound { open, leader, waited_us } = round;

        // A super whose seat is newer than the round does not participate in it.
        let Some(row) = self.seat(machine).filter(|row| row.takes_part(&open)) else { return };
        let Some(secret) = machine.secret() else { return };

        let (cluster, timing, contacts, holdings_digest) = machine.read(|state| {
            let contacts = contacts(state, &queue, row.seat, |node| machine.source(node));
            let timing = Timing::of(&state.settings.active);
            (state.group.cluster.to_string(), timing, contacts, holdings_digest_after(state, &open))
        });
        let reading_names = machine.read(|state| state.reading_names().clone());
        let checks = start_checks(machine, &open, &queue, secret);

        // The preparations take a while in a large network, which must not make the first pings late.
        let now_us = machine.now_us();
        let mut walk = Walk::new(WalkStart {
            cluster,
            open,
            seat: row.seat,
            queue,
            timing,
            secret,
            now_us,
            initial_lag_us: waited_us,
            repeated_lag_us: self.availability.pending_lag_us(),
            open_since_ms: self.open_since_ms,
            was_open_at_start: self.availability.open_since_us().is_some_and(|since_us| since_us < now_us),
            was_cut_off: self.availability.lost_followers(),
            spread_ms: machine.spread_ms(),
            carry: core::mem::take(&mut self.carry),
            contacts,
            holdings_digest,
            reading_names,
        });

        // Streams and excuses outlast a round, so each walk must learn of them.
        machine.followers().for_each(|node| walk.attach(&node));
        self.excused.retain(|_, until_us| *until_us > now_us);
        self.excused.keys().for_each(|node| walk.excuse_member(node));

        self.orders.push_back((open.round, walk.order().collect()));
        if self.orders.len() > MAX_ORDERS {
            self.orders.pop_front();
        }

        self.walks.push_back(OpenWalk { walk, leader, checks });
        self.shorten_walks(machine);
    }

    /// Shortens the open walks if a shorter interval is active or scheduled. Otherwise an operator who has set rounds of a
    /// day by mistake would wait a day for the correction.
    pub(super) fn shorten_walks(&mut self, machine: &mut impl Machine<Checks = C>) {
        let now_us = machine.now_us();
        let shortest = machine.read(Timing::shortest);
        let end_us = now_us.saturating_add(shortest.interval_us);

        // Even if all walks are over, the leader must open the next round early.
        let mut wakes_leader = shortest.interval_us < self.timing.interval_us;
        for OpenWalk { walk, checks, .. } in &mut self.walks {
            wakes_leader |= walk.shorten(now_us, &shortest);

            // A member without a check earns nothing, so checks that would end too late begin again at the new pace.
            if checks.as_ref().is_some_and(|checks| checks.deadline_us() > end_us && !checks.is_complete(now_us)) {
                *checks = start_checks(machine, &walk.open(), walk.queue(), walk.secret());
                wakes_leader = true;
            }
        }

        if wakes_leader {
            self.actions.push_back(Action::WakeLeader);
        }
    }

    /// Builds the partial report of a walk. The walk stays until the next one opens, because messages still arrive.
    fn finish_walk(&mut self, machine: &impl Machine<Checks = C>, at: usize) {
        let Some(OpenWalk { walk, leader, checks }) = self.walks.get_mut(at) else { return };
        let leader = *leader;

        // A follower whose handshake was rejected is absent through no fault of its own.
        let rejected = machine.rejected_handshakes();
        (self.rejected_handshakes..rejected).take(MAX_REJECTIONS).for_each(|_| walk.count_refusal());
        self.rejected_handshakes = rejected;

        // The pings and the checks each test this super's link, and the report has the results of both.
        let mut partial = machine.read(|state| walk.build_partial(|node, address| has_address(state, node, address)));
        let mut doubts = walk.doubts().clone();
        let own_lag_us = walk.own_lag_us();
        if let Some(checks) = checks.take() {
            let (results, doubts_of_checks) = machine.finish_checks(checks);
            partial.checks = Some(results);
            doubts_of_checks.iter().for_each(|(path, state)| doubts.add(path, state));
        }

        // The only working member has no witnesses, so other evidence must show whether the link works.
        let surroundings = Surroundings {
            now_us: machine.now_us(),
            validator_messages_us: machine.validator_messages_us(),
            has_route: &|ip| machine.has_route(ip),
        };
        let void_pings = machine.read(|state| {
            self.lone_watch.review(state, walk.queue(), &surroundings, &mut partial, &mut doubts);
            partial.coarsen_times();
            count_void_pings(state, walk.queue(), &partial.void)
        });

        // After a cut, the followers that have not returned yet need time to reconnect.
        let has_reconnected = self.availability.note_walk_end(walk.lost_followers());
        if has_reconnected {
            self.begin_grace_period(machine);
        }
        partial.open_since_ms = self.open_since_ms;

        self.availability.note_lag(own_lag_us);
        self.availability.note_report(partial.open.round, partial.lag_ms.saturating_mul(1_000));
        let finished = FinishedWalk { leader, partial, doubts, void_pings, has_reconnected };
        self.actions.push_back(Action::Report(Box::new(finished)));
    }
}

/// Starts the checks of a round, so that they end with its pings; `None` if the round has no checks.
fn start_checks<M: Machine>(
    machine: &mut M,
    open: &OpenRound,
    queue: &Arc<[NodeId]>,
    secret: [u8; 16],
) -> Option<M::Checks> {
    let (plan, shortest) = machine.read(|state| (state.check_plan(open.round), Timing::shortest(state)));
    let mut plan = plan?;
    plan.interval_us = plan.interval_us.min(shortest.interval_us);
    plan.timeout_us = plan.timeout_us.min(plan.interval_us / 2);
    Some(machine.start_checks(plan, open, queue, secret))
}

fn has_address(state: &State, node: &NodeId, address: &str) -> bool {
    state.members.get(node).is_some_and(|member| member.profile.address.as_deref() == Some(address))
}

fn count_void_pings(state: &State, queue: &[NodeId], void: &Bits) -> usize {
    let is_listed = |node: &NodeId| state.members.get(node).is_some_and(|member| member.is_listed());
    queue.iter().enumerate().filter(|(at, node)| void.get(*at) && !is_listed(node)).count()
}
