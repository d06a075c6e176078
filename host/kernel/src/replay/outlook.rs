//! What the cluster will do to members if they stay away. See `protocol.md#early-warning`.
//!
//! A [simulation](crate::replay::simulation) settles rounds that have not happened. This works with every policy,
//! because it needs no knowledge of its thresholds. Guard, guardrails, probation and maintenance apply as in a cluster.
//!
//! A [`Projection`] runs that simulation, and gives an [`Outlook`] for each member that stays away.
//! [`AnnouncedWarnings`] decides which outlooks are new enough for a message.
//!
//! Invariant: nothing here changes the state.

use std::collections::BTreeMap;

use crate::base::format::format_duration;
use crate::model::members::{Member, QueueState, ReadingColumns, Warning, WarningCause};
use crate::model::policies::{Policy, Slot};
use crate::model::rounds::partial::rtt_code;
use crate::model::rounds::{Bits, Presence, Report, SeatReport, fact};
use crate::observe::rounds::guard;
use crate::replay::simulation::{NextRound, Rules, SortedLookup, record};
use crate::{Digest, NodeId, RoundRecord, Standing, State};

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
    /// The time that these rounds take, ms.
    pub in_ms: u64,
}

/// What happens to a member if it misses all rounds from now on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outlook {
    /// Its strikes now.
    pub strikes: u16,
    /// The standings that it reaches, each worse than the one before.
    pub thresholds: Vec<Threshold>,
    /// The worst standing that the policy requests and a guardrail holds. Below feature level 13, time can end the
    /// hold, so it can be among the thresholds too.
    pub held: Option<Standing>,
    /// Number of rounds in which it was judged.
    pub rounds: u32,
    /// Whether the round after those is suspect.
    pub ends_suspect: bool,
    /// Whether it is down by its check, and not for a lack of answers.
    pub fails_check: bool,
}

impl Outlook {
    /// The early warning for a member that is missing; `None` if the policy will neither suspend nor ban it.
    pub fn warning(&self) -> Option<Warning> {
        let future = self.describe_future()?;
        let limit = self.exclusions().next_back().filter(|last| self.strikes_count_misses(last));
        let unit = if self.fails_check { "strikes" } else { "misses" };
        let text = match limit {
            Some(limit) => format!("{} of {} {unit}; {future}", self.strikes, limit.strikes),
            None if self.fails_check => future,
            None => format!("the node is missing; {future}"),
        };
        Some(Warning { text, causes: self.causes(), certificate: None, other_machine: None })
    }

    /// The thresholds at which the member is suspended or banned.
    fn exclusions(&self) -> impl DoubleEndedIterator<Item = &Threshold> {
        self.thresholds.iter().filter(|threshold| threshold.standing.is_excluded())
    }

    /// The exclusions and the hold in words; `None` if there are neither.
    fn describe_future(&self) -> Option<String> {
        let condition = if self.fails_check { "if its checks keep failing" } else { "if it stays away" };
        let mut parts = Vec::new();

        let steps: Vec<String> = self
            .exclusions()
            .map(|step| format!("{} in about {}", step.standing, format_duration(step.in_ms)))
            .collect();
        if !steps.is_empty() {
            parts.push(format!("{condition} it is {}", steps.join(" and ")));
        }

        if let Some(held) = self.lasting_hold() {
            parts.push(format!(
                "the ban policy wants it {held} {condition}, but a guardrail holds this for an operator"
            ));
        } else if self.held.is_some() {
            parts.push("an operator can allow this earlier".into());
        }

        if parts.is_empty() { None } else { Some(parts.join("; ")) }
    }

    /// Whether each further miss adds one strike, so that a text such as "2 of 5 misses" is true. Some policies use
    /// strikes as a score instead. During a hold, the misses go beyond the policy's limit.
    fn strikes_count_misses(&self, last: &Threshold) -> bool {
        self.held.is_none() && self.strikes > 0 && u32::from(self.strikes) + last.misses == u32::from(last.strikes)
    }

    fn causes(&self) -> Vec<WarningCause> {
        let mut causes = Vec::new();
        for step in self.exclusions() {
            causes.push(if step.standing == Standing::Banned { WarningCause::Ban } else { WarningCause::Suspension });
        }
        if self.held.is_some() {
            causes.push(WarningCause::Hold);
        }
        if self.fails_check {
            causes.push(WarningCause::FailedCheck);
        }
        causes
    }

    /// The held standing, if the member does not reach it within the outlook.
    pub fn lasting_hold(&self) -> Option<Standing> {
        self.held.filter(|held| self.thresholds.last().is_none_or(|last| held.is_worse_than(last.standing)))
    }
}

impl State {
    /// Whether a member was down in the last round, and the guard trusted that round. Only these members get an early
    /// warning: most warnings to members that are back do not come true.
    pub fn is_missing(&self, member: &Member) -> bool {
        !self.rounds.suspect && member.hot.queue_state == QueueState::Queued && member.hot.presence == Presence::Down
    }
}

/// A copy of a cluster in which some members miss every round, and all others do as in the last round.
#[derive(Clone, Debug)]
pub struct Projection {
    /// The active ban policy.
    pub policy: Digest,
    state: State,
    /// The members that stay away and are still in the queue, with their worst standing so far.
    away: BTreeMap<NodeId, Standing>,
    /// The readings of the last round, and the sorted keys of their members.
    readings: (ReadingColumns, Vec<NodeId>),
}

impl Projection {
    /// Copies the state. `None` if there is no ban policy, or if `stays_away` selects no member that will be judged.
    pub fn gather(state: &State, stays_away: impl Fn(&NodeId, &Member) -> bool) -> Option<Self> {
        let (policy, _) = state.active(Slot::Ban)?;
        let away = state.queued().filter(|(node, member)| will_be_judged(member) && stays_away(node, member));
        let away: BTreeMap<_, _> = away.map(|(node, member)| (*node, member.hot.standing)).collect();
        if away.is_empty() {
            return None;
        }
        Some(Self { policy, state: state.copy_for(Slot::Ban), away, readings: (ReadingColumns::default(), Vec::new()) })
    }

    /// Whether the policy requests a reading. The state has none, so the caller must [add them](Self::repeat_readings).
    pub fn needs_readings(&self) -> bool {
        self.state.policies.get(&self.policy).is_some_and(|row| row.description.readings().next().is_some())
    }

    /// Lets the members that stay up repeat these readings. `order` has the sorted keys of the columns' members.
    pub fn repeat_readings(&mut self, readings: ReadingColumns, order: Vec<NodeId>) {
        self.readings = (readings, order);
    }

    /// Settles rounds until all members that stay away are banned, at most [`OUTLOOK_ROUNDS`]. Stops early at a fault,
    /// a suspect round or a change of policy, or if `has_time` returns `false` after a round.
    pub fn run(mut self, policy: &dyn Policy, mut has_time: impl FnMut() -> bool) -> BTreeMap<NodeId, Outlook> {
        let mut outlooks = BTreeMap::new();
        for node in self.away.keys() {
            let outlook = self.state.members.get(node).map(initial_outlook).unwrap_or_default();
            outlooks.insert(*node, outlook);
        }

        let start_ms = self.state.rounds.settled_ms;
        let mut seed = self.state.rounds.settled_digest;
        for misses in 1..=OUTLOOK_ROUNDS {
            let report = self.next_report();
            if report.guard_result.is_suspect() {
                let away = outlooks.iter_mut().filter(|(node, _)| self.away.contains_key(node));
                away.for_each(|(_, outlook)| outlook.ends_suspect = true);
                break;
            }

            let index = self.state.group.applied;
            let now_ms = self.state.rounds.settled_ms.saturating_add(self.state.settings.active.interval_ms);
            let next = NextRound { index, report, now_ms, seed };
            let outcome = self.state.simulate_round(next, Rules::default(), &mut |inputs| {
                // Only the ban policy runs, because points do not matter for an outlook.
                let (settlement, _) = inputs.run(Some(policy), None, "");
                settlement
            });
            let Some(record) = record(&outcome) else { break };
            if record.slots.iter().any(|slot| slot.fault.is_some()) {
                break;
            }

            self.note_round(record, misses, now_ms.saturating_sub(start_ms), &mut outlooks);
            seed = Digest::of(&seed.0);
            let has_policy_changed = self.state.slot(Slot::Ban).row.active != Some(self.policy);
            if self.away.is_empty() || has_policy_changed || !has_time() {
                break;
            }
        }
        outlooks
    }

    /// Adds the results of a round to the outlooks, and drops the members from `away` that will not be judged again.
    fn note_round(&mut self, record: &RoundRecord, misses: u32, in_ms: u64, all: &mut BTreeMap<NodeId, Outlook>) {
        for (number, exception) in record.exceptions.iter().flatten() {
            if let Some(held) = exception.held_standing()
                && let Some(outlook) = self.state.members.numbers.get(number).and_then(|node| all.get_mut(node))
            {
                outlook.held = outlook.held.max(Some(held));
            }
        }

        self.away.retain(|node, worst| {
            let Some(member) = self.state.members.get(node) else { return false };
            let Some(outlook) = all.get_mut(node) else { return false };
            let standing = member.hot.standing;
            let strikes = member.hot.strikes;
            outlook.rounds = misses;
            if standing.is_worse_than(*worst) {
                *worst = standing;
                outlook.thresholds.push(Threshold { standing, misses, strikes, in_ms });
            }
            will_be_judged(member)
        });
    }

    /// A report in which the same supers ping each member as in the last round.
    fn next_report(&self) -> Report {
        let state = &self.state;
        let mut report = Report {
            round: self.state.rounds.settled.next(),
            term: self.state.rounds.settled_term,
            return_requests: Bits::zeros(state.members.queue.len()),
            ..Report::default()
        };

        let mut away = SortedLookup::new(self.away.iter());
        let mut round_trips = Vec::with_capacity(state.members.queue.len());
        for (at, (node, member)) in state.queued().enumerate() {
            let hot = &member.hot;
            let presence = if away.get(node).is_some() { Presence::Down } else { hot.presence };
            let is_up = presence == Presence::Up;

            report.presence.push(presence.code());
            report.facts.push(if presence == Presence::Down { fact::MISSED } else { 0 });
            report.pinged.push(if presence == Presence::Unknown { 0 } else { hot.last_pinged_by });
            report.answered.push(if is_up { hot.last_pinged_by } else { 0 });
            report.data.push(if is_up { hot.data } else { 0 });
            round_trips.push(rtt_code(hot.rtt_us));
            if member.asks_to_return(self.state.rounds.settled, presence) {
                report.return_requests.set(at);
            }
        }

        let (readings, order) = &self.readings;
        report.readings = readings.select(state.members.queue.len(), |at| {
            let node = state.members.queue.get(at).filter(|_| report.presence(at) == Presence::Up)?;
            order.binary_search(node).ok()
        });

        for row in &self.state.group.seats {
            let pings = round_trips.iter().zip(&report.answered);
            let rtt = pings.map(|(code, seats)| if row.seat.is_in(*seats) { *code } else { 0 }).collect();
            report.seats.push(SeatReport {
                seat: row.seat,
                reported: true,
                lag_ms: 0,
                open_since_ms: row.open_since_ms,
                refused: 0,
                grace_until: row.grace_until,
                load_rounds: 0,
                rtt,
            });
        }

        report.guard_result = guard::evaluate(&report, state);
        report
    }
}

fn initial_outlook(member: &Member) -> Outlook {
    Outlook {
        strikes: member.hot.strikes,
        fails_check: member.hot.presence == Presence::Down && (member.has_answered() || member.is_listed()),
        ..Outlook::default()
    }
}

fn is_in_outage(member: &Member) -> bool {
    member.hot.queue_state.is_queued() && member.hot.presence != Presence::Up
}

fn will_be_judged(member: &Member) -> bool {
    member.hot.queue_state == QueueState::Queued && member.imposed_standing() != Standing::Banned
}

/// Remembers which warnings were announced, so that one outage does not cause a message in every round.
#[derive(Debug, Default)]
pub struct AnnouncedWarnings(BTreeMap<NodeId, Standing>);

impl AnnouncedWarnings {
    /// Forgets the members that are back, or have left the queue.
    pub fn end_outages(&mut self, state: &State) {
        self.0.retain(|node, _| state.members.get(node).is_some_and(is_in_outage));
    }

    /// Notes an outlook. Returns whether it is the first warning of this outage, or the first that foresees a ban.
    pub fn announce(&mut self, node: NodeId, outlook: &Outlook) -> bool {
        let reached = outlook.thresholds.last().map_or(Standing::Good, |last| last.standing);
        let worst = outlook.lasting_hold().unwrap_or(reached);
        let is_new = worst.is_worse_than(self.0.get(&node).copied().unwrap_or(Standing::Warned));
        if is_new {
            self.0.insert(node, worst);
        }
        is_new
    }
}

#[cfg(test)]
mod tests;
