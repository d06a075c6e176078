//! What the ban policy will do to members if they stay away. See `protocol.md#early-warning`.
//!
//! The policy is run forward over rounds that have not happened. This works with every policy, because it needs no
//! knowledge of its thresholds. All members are in each call, because a policy may compare them.
//!
//! Invariant: nothing here changes the state.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::base::id::{Digest, NodeId};
use crate::base::standing::Standing;
use crate::machine::state::State;
use crate::members::owner::maintenance::{Window, covers_round};
use crate::members::{Member, QueueState};
use crate::operator::preview::format_duration;
use crate::policies::columns::{DecisionInputs, Inputs};
use crate::policies::decide::{Judgement, Policy, Slot, check_judgement, flag};
use crate::round::{Bits, Presence, Report, SeatReport, fact, rtt_code};

/// Maximum number of rounds that a policy is run forward.
pub const OUTLOOK_ROUNDS: u32 = 64;

/// A standing that a member will reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Threshold {
    /// Warned, suspended or banned.
    pub standing: Standing,
    /// Number of further misses in a row that lead to it.
    pub misses: u32,
    /// The member's strikes at that point.
    pub strikes: u16,
}

/// What happens to a member if it misses all rounds from now on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outlook {
    /// Its strikes now.
    pub strikes: u16,
    /// The standings that it reaches, each worse than the one before.
    pub thresholds: Vec<Threshold>,
    /// Number of rounds that were tried.
    pub rounds: u32,
    /// Length of a round, ms.
    pub interval_ms: u64,
}

impl Outlook {
    /// The early warning for a member that is missing; `None` if it will be neither suspended nor banned.
    #[must_use]
    pub fn warning(&self) -> Option<String> {
        let exclusions = self.thresholds.iter().filter(|threshold| threshold.standing.is_excluded());
        let last = exclusions.clone().next_back()?;
        // Some policies use strikes for a score. They count misses only if each miss adds one.
        let counts_misses = self.strikes > 0 && u32::from(self.strikes) + last.misses == u32::from(last.strikes);
        let count = if counts_misses {
            format!("{} of {} misses", self.strikes, last.strikes)
        } else {
            "the node is missing".into()
        };
        let steps: Vec<String> = exclusions
            .map(|step| format!("{} in about {}", step.standing, format_duration(self.time_ms(step))))
            .collect();
        Some(format!("{count}; if it stays away it is {}", steps.join(" and ")))
    }

    /// The time until a threshold, ms.
    #[must_use]
    pub fn time_ms(&self, threshold: &Threshold) -> u64 {
        u64::from(threshold.misses).saturating_mul(self.interval_ms)
    }
}

impl State {
    /// Whether a member was down in the last round, and that counted. Only such members get an early warning: most
    /// warnings to members that are back do not come true.
    #[must_use]
    pub fn is_missing(&self, member: &Member) -> bool {
        !self.meta.suspect && member.hot.queue_state == QueueState::Queued && member.hot.presence == Presence::Down
    }
}

/// The ban policy's inputs for the next round, if some members miss it and all others do as in the last round.
#[derive(Clone, Debug)]
pub struct Projection {
    /// The active ban policy.
    pub policy: Digest,
    inputs: Inputs,
    rows: Vec<Row>,
}

/// What the host knows about a member besides its columns.
#[derive(Clone, Debug)]
struct Row {
    node: NodeId,
    stays_away: bool,
    standing: Standing,
    probation_left: u32,
    /// Whether a guardrail has postponed a ban, which the policy does not request again.
    has_pending_ban: bool,
    maintenance: Vec<Window>,
}

impl Projection {
    /// Copies the inputs. `None` if there is no ban policy, or if `stays_away` selects no member of the queue.
    #[must_use]
    pub fn gather(state: &State, stays_away: impl Fn(&NodeId, &Member) -> bool) -> Option<Self> {
        let row = |(node, member): (&NodeId, &Member)| Row {
            node: *node,
            stays_away: member.hot.standing != Standing::Banned && stays_away(node, member),
            standing: member.hot.standing,
            probation_left: member.hot.probation_left,
            has_pending_ban: member.hot.pending_ban.is_some(),
            maintenance: member.windows().to_vec(),
        };
        let rows: Vec<Row> = state.queued().map(row).collect();
        if !rows.iter().any(|row| row.stays_away) {
            return None;
        }
        let now_ms = state.meta.settled_ms.saturating_add(state.meta.settings.interval_ms);
        let decision = DecisionInputs::gather(state, next_report(state, &rows), Vec::new(), now_ms);
        Some(Self { policy: decision.policy(Slot::Ban)?, inputs: decision.inputs(Slot::Ban)?, rows })
    }

    /// Runs the policy until all members that stay away are banned, for at most [`OUTLOOK_ROUNDS`]. Stops early at a
    /// fault, or if `has_time` returns `false` after a round.
    pub fn run(mut self, policy: &dyn Policy, mut has_time: impl FnMut() -> bool) -> BTreeMap<NodeId, Outlook> {
        let interval_ms = self.inputs.round.interval_ms;
        let away = self.rows.iter().zip(&self.inputs.members.strikes).filter(|(row, _)| row.stays_away);
        let mut outlooks: BTreeMap<_, _> = away
            .map(|(row, strikes)| (row.node, Outlook { strikes: *strikes, interval_ms, ..Outlook::default() }))
            .collect();
        for misses in 1..=OUTLOOK_ROUNDS {
            let is_valid = |answer: &Judgement| check_judgement(answer, self.rows.len(), policy.description()).is_ok();
            let Some(judgement) = policy.judge(&self.inputs.call()).result.ok().filter(is_valid) else { break };
            for (row, (code, strikes)) in self.rows.iter_mut().zip(judgement.standing.iter().zip(&judgement.strikes)) {
                let before = row.standing;
                row.judge(*code);
                let Some(outlook) = row.stays_away.then(|| outlooks.get_mut(&row.node)).flatten() else { continue };
                outlook.rounds = misses;
                if row.standing.is_worse_than(outlook.thresholds.last().map_or(before, |last| last.standing)) {
                    outlook.thresholds.push(Threshold { standing: row.standing, misses, strikes: *strikes });
                }
            }
            self.advance(judgement);
            if !self.rows.iter().any(|row| row.stays_away) || !has_time() {
                break;
            }
        }
        outlooks
    }

    /// Turns the inputs into those of the following round.
    fn advance(&mut self, judgement: Judgement) {
        let Inputs { round, members, memory, settings, .. } = &mut self.inputs;
        let settled_ms = round.now_ms;
        round.number += 1;
        round.now_ms = round.now_ms.saturating_add(round.interval_ms);
        round.seed = Digest::of(&round.seed.0);
        for (flags, row) in members.flags.iter_mut().zip(&self.rows) {
            let is_covered = covers_round(&row.maintenance, settings, settled_ms, round.now_ms);
            *flags = if is_covered { *flags | flag::MAINTENANCE } else { *flags & !flag::MAINTENANCE };
        }
        members.age.iter_mut().for_each(|age| *age = age.saturating_add(1));
        members.standing = self.rows.iter().map(|row| row.standing.code()).collect();
        (members.strikes, *memory) = (judgement.strikes, judgement.memory);

        let stays = |row: &Row| row.standing != Standing::Banned;
        if !self.rows.iter().all(stays) {
            let queue: Vec<usize> =
                self.rows.iter().enumerate().filter(|(_, row)| stays(row)).map(|(at, _)| at).collect();
            self.inputs = self.inputs.select_rows(&queue);
            self.rows.retain(stays);
        }
    }
}

impl Row {
    fn judge(&mut self, code: u8) {
        self.probation_left = self.probation_left.saturating_sub(1);
        let wanted = if self.has_pending_ban { Some(Standing::Banned) } else { Standing::from_policy(code) };
        self.standing = wanted.map_or(self.standing, |wanted| self.standing.after(wanted, self.probation_left == 0));
    }
}

/// A report in which the same supers ping each member as in the last round.
fn next_report(state: &State, rows: &[Row]) -> Report {
    let mut report =
        Report { round: state.meta.settled.next(), return_requests: Bits::zeros(rows.len()), ..Report::default() };
    let mut round_trips = Vec::with_capacity(rows.len());
    for ((_, Member { hot, .. }), row) in state.queued().zip(rows) {
        let presence = if row.stays_away { Presence::Down } else { hot.presence };
        let is_up = presence == Presence::Up;
        report.presence.push(presence.code());
        report.facts.push(if presence == Presence::Down { fact::MISSED } else { 0 });
        report.pinged.push(if presence == Presence::Unknown { 0 } else { hot.last_pinged_by });
        report.answered.push(if is_up { hot.last_pinged_by } else { 0 });
        report.data.push(if is_up { hot.data } else { 0 });
        round_trips.push(rtt_code(hot.rtt_us));
    }
    for row in &state.meta.seats {
        let measured = |(code, seats): (&u16, &u8)| if row.seat.is_in(*seats) { *code } else { 0 };
        report.seats.push(SeatReport {
            seat: row.seat,
            reported: true,
            lag_ms: 0,
            open_since_ms: row.open_since_ms,
            refused: 0,
            grace_until: row.grace_until,
            load_rounds: 0,
            rtt: round_trips.iter().zip(&report.answered).map(measured).collect(),
        });
    }
    report
}

/// Remembers which warnings were announced, so that one outage does not cause a message in every round.
#[derive(Debug, Default)]
pub struct AnnouncedWarnings(BTreeMap<NodeId, Standing>);

impl AnnouncedWarnings {
    /// Forgets the members that are back, or have left the queue.
    pub fn end_outages(&mut self, state: &State) {
        let is_away = |member: &Member| member.hot.queue_state.is_queued() && member.hot.presence != Presence::Up;
        self.0.retain(|node, _| state.members.get(node).is_some_and(is_away));
    }

    /// Notes an outlook. Returns whether it is the first warning of this outage, or the first that foresees a ban.
    pub fn announce(&mut self, node: NodeId, outlook: &Outlook) -> bool {
        let worst = outlook.thresholds.last().map_or(Standing::Good, |last| last.standing);
        let is_new = worst.is_worse_than(self.0.get(&node).copied().unwrap_or(Standing::Warned));
        if is_new {
            self.0.insert(node, worst);
        }
        is_new
    }
}

#[cfg(test)]
mod tests;
