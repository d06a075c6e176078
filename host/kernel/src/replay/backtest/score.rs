//! The result of a run: what the policy decided, and what became of the members that it excluded.
//!
//! A [`Score`] has one row for each member, a [`MemberScore`], and [`Sample`]s for plots. An exclusion stays *open*
//! until a [`Sighting`] of the member shows whether it came back. [`Exclusions`] counts these results.

use std::collections::BTreeMap;

use crate::model::members::Member;
use crate::model::policies::{Fault, Slot};
use crate::model::rounds::Presence;
use crate::replay::simulation::record;
use crate::{MemberNumber, Move, NodeId, Outcome, Points, RoundId, RoundRecord, RowWrite, Standing, State};

/// Maximum number of samples: about one for each pixel of a plot.
const MAX_SAMPLES: u64 = 1_000;
/// Most stays of one standing that are stored for a member. The last one also counts the rounds of all later ones.
const MAX_STAYS: usize = 32;
/// In `Score::row_of_number`, marks a member number that has no row yet.
const NO_ROW: u32 = u32::MAX;

/// What the history or the trace knows about a node in a round, even if the simulated cluster does not ping it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sighting {
    Up,
    Down,
    Unknown,
    /// Unknown, because the real cluster had banned the node.
    InRealBan,
}

impl From<Presence> for Sighting {
    fn from(presence: Presence) -> Self {
        match presence {
            Presence::Up => Self::Up,
            Presence::Down => Self::Down,
            Presence::Unknown => Self::Unknown,
        }
    }
}

/// Suspensions or bans, by what the member did afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Exclusions {
    /// All of them.
    pub total: u64,
    /// The member was up at the exclusion, or within [`Score::soon_ms`] after it.
    pub back_soon: u64,
    /// The member was still down after `soon_ms`, and up later.
    pub back_later: u64,
    /// The member was still down after `soon_ms`, and never up again.
    pub never_back: u64,
}

impl Exclusions {
    /// Exclusions after which the member was not observed for long enough.
    pub const fn unknown(&self) -> u64 {
        self.total - self.back_soon - self.back_later - self.never_back
    }

    const fn add(&mut self, other: &Self) {
        self.total += other.total;
        self.back_soon += other.back_soon;
        self.back_later += other.back_later;
        self.never_back += other.never_back;
    }
}

/// The result for one member, or the sum of all.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct MemberScore {
    /// Display name; may be empty.
    pub name: String,
    /// Points paid, minus points taken.
    pub points: Points,
    /// Moves to warned.
    pub warnings: u64,
    /// Moves to suspended.
    pub suspensions: Exclusions,
    /// Moves to banned.
    pub bans: Exclusions,
    /// Time before the end of a ban, or in a suspension while the member was observed.
    pub excluded_ms: u64,
    /// The part of that time in which the member was up.
    pub excluded_up_ms: u64,
    /// Time in which the member was not pinged because of a real ban. Its simulated points for it are unknown.
    pub unseen_ms: u64,
    /// Time in a suspension while nobody observed the member. An answer might have ended the suspension, so this time
    /// is not a part of `excluded_ms`.
    pub unseen_suspended_ms: u64,
    /// The first round that the member ended excluded, with the reason.
    pub first_exclusion: Option<(RoundId, String)>,
    /// Its first warnings, suspensions and bans, in the order of time.
    pub(super) stays: Vec<Stay>,
    open: Vec<OpenExclusion>,
}

/// A suspension or ban after which it is not yet known whether the member is back soon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct OpenExclusion {
    standing: Standing,
    /// The last time at which a return counts as soon.
    soon_until_ms: u64,
}

/// Consecutive rounds that a member ended with one standing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Stay {
    pub standing: Standing,
    pub rounds: u64,
    pub first: RoundId,
    /// The reason in the first round.
    pub reason: String,
}

/// The sightings that can change the results of a member's exclusions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    /// The member has been up since its last exclusion.
    Nothing,
    /// The member counts as never back, so only a sighting as up changes its results.
    Return,
    /// An exclusion is open, so any sighting can decide it.
    Any,
}

impl MemberScore {
    /// Whether the member may have been excluded for longer than `excluded_ms`.
    pub const fn is_exclusion_partly_unknown(&self) -> bool {
        self.unseen_ms > 0 || self.unseen_suspended_ms > 0
    }

    fn note_standing(&mut self, standing: Standing, round: RoundId, member: &Member) {
        let is_full = self.stays.iter().filter(|stay| stay.standing == standing).count() >= MAX_STAYS;
        match self.stays.iter_mut().rfind(|stay| stay.standing == standing) {
            Some(stay) if is_full || stay.first.plus(stay.rounds) == round => stay.rounds += 1,
            _ => self.stays.push(Stay { standing, rounds: 1, first: round, reason: member.profile.reason.clone() }),
        }
    }

    /// Adds a sighting of a member that has not been up since its last exclusion.
    fn note_sighting(&mut self, sighting: Sighting, now_ms: u64) -> Awaited {
        let Self { open, bans, suspensions, .. } = self;
        open.retain(|exclusion| {
            let counts = if exclusion.standing == Standing::Banned { &mut *bans } else { &mut *suspensions };
            let is_decided = match sighting {
                Sighting::Up => {
                    // A later sighting leaves the result unknown: the member may have been back while nobody looked.
                    counts.back_soon += u64::from(now_ms <= exclusion.soon_until_ms);
                    true
                }
                Sighting::Down if now_ms >= exclusion.soon_until_ms => {
                    counts.never_back += 1;
                    true
                }
                Sighting::Down | Sighting::Unknown | Sighting::InRealBan => false,
            };
            !is_decided
        });

        // The member is back after all, so its exclusions that counted as `never_back` become `back_later`.
        if sighting == Sighting::Up {
            for exclusions in [bans, suspensions] {
                exclusions.back_later += core::mem::take(&mut exclusions.never_back);
            }
            return Awaited::Nothing;
        }
        if open.is_empty() { Awaited::Return } else { Awaited::Any }
    }
}

/// One or more consecutive rounds, for plots. It has their extremes, so that a short outage stays visible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Sample {
    /// The last of the rounds.
    pub round: RoundId,
    /// Its time.
    pub now_ms: u64,
    /// Fewest members that were up; `None` if no member was observed.
    pub up: Option<u32>,
    /// Most members that were excluded.
    pub excluded: u32,
    /// Most members that were excluded although they were up.
    pub excluded_up: u32,
    /// Points of all rounds since the start.
    pub points: Points,
    /// Whether one of the rounds was suspect.
    pub suspect: bool,
}

/// The result of a run.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Score {
    /// A member that is up within this time after its exclusion was back soon.
    pub soon_ms: u64,
    /// The time of the first round.
    pub first_ms: Option<u64>,
    /// Settled rounds.
    pub rounds: u64,
    /// Rounds that the guard did not trust.
    pub suspect_rounds: u64,
    /// Most suspect rounds in a row.
    pub longest_suspect_run: u32,
    /// Rounds in which the guardrails held moves.
    pub held_rounds: u64,
    /// Rounds in which the guardrails deferred bans.
    pub deferred_rounds: u64,
    /// Failed calls of policies.
    pub faults: u64,
    /// The last of them, with its round and slot.
    pub last_fault: Option<(RoundId, Slot, Fault)>,
    /// The round in which faults of the policy ended the run.
    pub failed_round: Option<RoundId>,
    /// The course over time.
    pub samples: Vec<Sample>,
    rounds_per_sample: u64,
    rows: Vec<MemberScore>,
    /// One entry for each row. With it, a round need not read the rows of most members.
    awaited: Vec<Awaited>,
    row_of_key: BTreeMap<NodeId, u32>,
    /// A faster index. A member that was forgotten returns with another number, but keeps its row.
    row_of_number: Vec<u32>,
}

impl Score {
    /// An empty score for a run of `rounds` rounds.
    pub fn new(rounds: u64, soon_ms: u64) -> Self {
        Self { soon_ms, rounds_per_sample: rounds.div_ceil(MAX_SAMPLES).max(1), ..Self::default() }
    }

    /// All members, in ascending order of key.
    pub fn members(&self) -> impl Iterator<Item = (&NodeId, &MemberScore)> {
        self.row_of_key.iter().filter_map(|(node, row)| Some((node, self.rows.get(*row as usize)?)))
    }

    /// One member; `None` if the run never had it.
    pub fn member(&self, node: &NodeId) -> Option<&MemberScore> {
        self.rows.get(*self.row_of_key.get(node)? as usize)
    }

    /// The number of members that were excluded at some time.
    pub fn excluded_members(&self) -> u64 {
        self.rows.iter().filter(|row| row.first_exclusion.is_some()).count() as u64
    }

    /// The sum of all members.
    pub fn total(&self) -> MemberScore {
        let mut total = MemberScore::default();
        for row in &self.rows {
            total.points = total.points.plus(row.points);
            total.warnings += row.warnings;
            total.suspensions.add(&row.suspensions);
            total.bans.add(&row.bans);
            total.excluded_ms = total.excluded_ms.saturating_add(row.excluded_ms);
            total.excluded_up_ms = total.excluded_up_ms.saturating_add(row.excluded_up_ms);
            total.unseen_ms = total.unseen_ms.saturating_add(row.unseen_ms);
            total.unseen_suspended_ms = total.unseen_suspended_ms.saturating_add(row.unseen_suspended_ms);
        }
        total
    }

    /// Adds the round that a command settled, if any. `state` is the state after it.
    pub(super) fn add_round(&mut self, state: &State, outcome: &Outcome, sighting: impl Fn(&NodeId) -> Sighting) {
        let Some(record) = record(outcome) else { return };
        for write in &outcome.writes {
            if let RowWrite::Move(moved) = write {
                self.add_move(state, moved);
            }
        }
        for (old, new) in outcome.replaced_keys() {
            let row = self.row_of_key.remove(&old);
            self.row_of_key.extend(row.map(|row| (new, row)));
        }

        let mut sample = self.add_members(state, sighting);
        sample.points = self.samples.last().map_or(Points::ZERO, |last| last.points);
        for (number, points) in record.members.iter().zip(&record.points).filter(|(_, points)| **points != 0) {
            sample.points = sample.points.plus(Points(*points));
            if let Some(row) = self.row_by_number(*number) {
                row.points = row.points.plus(Points(*points));
            }
        }

        self.add_sample(sample);
        self.add_totals(record);
        self.longest_suspect_run = self.longest_suspect_run.max(state.rounds.suspect_rounds);
    }

    fn add_move(&mut self, state: &State, moved: &Move) {
        let soon_until_ms = moved.now_ms.saturating_add(self.soon_ms);
        let Some(at) = state.members.get(&moved.node).map(|member| self.position(&moved.node, member)) else { return };
        let (Some(row), Some(awaited)) = (self.rows.get_mut(at), self.awaited.get_mut(at)) else { return };

        let imposed = state.imposed_by(moved);
        match imposed {
            Standing::Warned => row.warnings += 1,
            Standing::Suspended => row.suspensions.total += 1,
            Standing::Banned => row.bans.total += 1,
            Standing::Good | Standing::Probation => {}
        }

        if moved.to.is_excluded() {
            row.open.push(OpenExclusion { standing: imposed, soon_until_ms });
            *awaited = Awaited::Any;
        }
    }

    /// Adds the time of the last settled round to each member. Returns the round's sample, without points.
    fn add_members(&mut self, state: &State, sighting: impl Fn(&NodeId) -> Sighting) -> Sample {
        let round = state.rounds.settled;
        let now_ms = state.rounds.settled_ms;
        let interval_ms = state.settings.active.interval_ms;

        let mut up = 0;
        let mut is_observed = false;
        let mut excluded = 0;
        let mut excluded_up = 0;
        for (node, member) in state.members.iter() {
            let at = self.position(node, member);
            let (Some(row), Some(awaited)) = (self.rows.get_mut(at), self.awaited.get_mut(at)) else { continue };
            let hot = &member.hot;
            let seen = if hot.presence == Presence::Unknown { sighting(node) } else { hot.presence.into() };
            let is_up = seen == Sighting::Up;
            up += u32::from(is_up);
            is_observed |= hot.presence != Presence::Unknown;

            let is_awaited = match *awaited {
                Awaited::Nothing => false,
                Awaited::Return => is_up,
                Awaited::Any => true,
            };
            if is_awaited {
                *awaited = row.note_sighting(seen, now_ms);
            }
            if seen == Sighting::InRealBan && hot.standing != Standing::Banned {
                row.unseen_ms += interval_ms;
            }

            let standing = member.standing_in_force(round);
            if !matches!(standing, Standing::Good | Standing::Probation) {
                row.note_standing(standing, round, member);
            }

            let is_suspended = hot.standing == Standing::Suspended && hot.queue_state.is_queued();
            let is_banned = hot.standing == Standing::Banned && round <= hot.until;
            let is_excluded = is_suspended || is_banned;
            if !is_excluded {
                continue;
            }
            row.first_exclusion.get_or_insert_with(|| (round, member.profile.reason.clone()));

            // An answer can end a suspension, but not a ban, even if that ban is served as a suspension.
            let has_fixed_end = member.imposed_standing() == Standing::Banned && round <= hot.until;
            let is_unseen = matches!(seen, Sighting::Unknown | Sighting::InRealBan);
            if is_unseen && !has_fixed_end {
                row.unseen_suspended_ms += interval_ms;
                continue;
            }
            row.excluded_ms += interval_ms;
            row.excluded_up_ms += if is_up { interval_ms } else { 0 };
            excluded += 1;
            excluded_up += u32::from(is_up);
        }

        let up = is_observed.then_some(up);
        Sample { round, now_ms, up, excluded, excluded_up, points: Points::ZERO, suspect: state.rounds.suspect }
    }

    fn add_sample(&mut self, mut sample: Sample) {
        let extends_last_sample = !self.rounds.is_multiple_of(self.rounds_per_sample);
        if extends_last_sample && let Some(last) = self.samples.pop() {
            sample.up = sample.up.into_iter().chain(last.up).min();
            sample.excluded = sample.excluded.max(last.excluded);
            sample.excluded_up = sample.excluded_up.max(last.excluded_up);
            sample.suspect |= last.suspect;
        }
        self.samples.push(sample);
    }

    fn add_totals(&mut self, record: &RoundRecord) {
        self.first_ms.get_or_insert(record.now_ms);
        self.rounds += 1;
        self.suspect_rounds += u64::from(record.guard_result.is_suspect());
        self.held_rounds += u64::from(record.held > 0);
        self.deferred_rounds += u64::from(record.deferred > 0);

        for call in &record.slots {
            let Some(fault) = &call.fault else { continue };
            self.faults += 1;
            self.last_fault = Some((record.round, call.slot, fault.clone()));
        }
    }

    /// The position of a member's row, which is created if necessary.
    #[inline]
    fn position(&mut self, node: &NodeId, member: &Member) -> usize {
        let known = self.row_of_number.get(member.profile.summary().number.0 as usize).filter(|row| **row != NO_ROW);
        known.copied().unwrap_or_else(|| self.add_number(node, member)) as usize
    }

    /// Maps a new member number to the row of the member's key, which is created if necessary. Returns its position.
    #[cold]
    fn add_number(&mut self, node: &NodeId, member: &Member) -> u32 {
        let row = *self.row_of_key.entry(*node).or_insert_with(|| {
            self.rows.push(MemberScore { name: member.profile.name.clone(), ..MemberScore::default() });
            self.awaited.push(Awaited::Nothing);
            self.rows.len() as u32 - 1
        });

        let number = member.profile.number.0 as usize;
        self.row_of_number.resize(self.row_of_number.len().max(number + 1), NO_ROW);
        if let Some(place) = self.row_of_number.get_mut(number) {
            *place = row;
        }
        row
    }

    fn row_by_number(&mut self, number: MemberNumber) -> Option<&mut MemberScore> {
        self.rows.get_mut(*self.row_of_number.get(number.0 as usize)? as usize)
    }
}
