//! Compares the scores of two runs, to find the members that a candidate policy treats differently than the baseline.

use core::cmp::{Ordering, Reverse};
use std::borrow::Cow;

use super::score::Stay;
use super::{MemberScore, Score};
use crate::replay::worst::{Side, WorstStanding};
use crate::{NodeId, RoundId, Standing};

crate::named_enum! {
    /// The most important difference for a member.
    #[derive(PartialOrd, Ord)]
    pub enum DifferenceKind {
        /// Only the candidate ever excludes it.
        NewlyExcluded = "newly_excluded",
        /// Only the baseline ever excludes it.
        Spared = "spared",
        /// The candidate pays it less.
        PaidLess = "paid_less",
        /// The candidate pays it more.
        PaidMore = "paid_more",
        /// Both exclude it, but they differ in the time or in the number of bans.
        ExcludedDifferently = "excluded_differently",
    }
}

/// A member with different results. A result is empty if the member never joined in that run.
#[derive(Clone, Debug)]
pub struct ChangedMember<'a> {
    pub node: NodeId,
    /// The most important difference.
    pub change: DifferenceKind,
    /// Its result under the baseline.
    pub baseline: Cow<'a, MemberScore>,
    /// Its result under the candidate.
    pub candidate: Cow<'a, MemberScore>,
}

impl ChangedMember<'_> {
    /// Display name; may be empty.
    pub fn name(&self) -> &str {
        if self.baseline.name.is_empty() { &self.candidate.name } else { &self.baseline.name }
    }

    /// The first ban that differs, or else the first suspension or warning. `None` if only its points differ.
    pub fn worst_standing(&self) -> Option<WorstStanding> {
        [Standing::Banned, Standing::Suspended, Standing::Warned].into_iter().find_map(|it| self.first_difference(it))
    }

    /// Pairs the member's stays with `standing` in both runs, in the order of time. Returns the harsher stay of the
    /// first pair that differs. Any stay is harsher than a missing one.
    fn first_difference(&self, standing: Standing) -> Option<WorstStanding> {
        let mut of_baseline = self.baseline.stays.iter().filter(|stay| stay.standing == standing);
        let mut of_candidate = self.candidate.stays.iter().filter(|stay| stay.standing == standing);
        loop {
            let (baseline, candidate) = (of_baseline.next(), of_candidate.next());
            let (side, stay) = match baseline.map(harshness).cmp(&candidate.map(harshness)) {
                Ordering::Less => (Side::Candidate, candidate?),
                Ordering::Greater => (Side::Baseline, baseline?),
                Ordering::Equal if baseline.is_none() => return None,
                Ordering::Equal => continue,
            };
            return Some(WorstStanding { standing, side, round: stay.first, reason: stay.reason.clone() });
        }
    }
}

/// The harsher stay begins earlier, or else lasts longer.
const fn harshness(stay: &Stay) -> (Reverse<RoundId>, u64) {
    (Reverse(stay.first), stay.rounds)
}

/// The differences between two scores.
#[derive(Clone, Debug, Default)]
pub struct Comparison<'a> {
    /// Members that only the candidate ever excludes.
    pub newly_excluded: u64,
    /// Members that only the baseline ever excludes.
    pub spared: u64,
    /// Members that get more points, unless the baseline's points are partly unknown.
    pub paid_more: u64,
    /// Members that get fewer points, unless the candidate's points are partly unknown.
    pub paid_less: u64,
    /// All members with a difference, by its kind and then by the difference in points.
    pub members: Vec<ChangedMember<'a>>,
}

impl<'a> Comparison<'a> {
    /// Compares two scores; `None` if they cover different rounds.
    pub fn of(candidate: &'a Score, baseline: &'a Score) -> Option<Self> {
        if candidate.rounds != baseline.rounds {
            return None;
        }

        let mut this = Self::default();
        let only_in_baseline = baseline.members().filter(|(node, _)| candidate.member(node).is_none());
        for (node, _) in candidate.members().chain(only_in_baseline) {
            let candidate = candidate.member(node).map(Cow::Borrowed).unwrap_or_default();
            let baseline = baseline.member(node).map(Cow::Borrowed).unwrap_or_default();
            let exclusion = match (candidate.first_exclusion.is_some(), baseline.first_exclusion.is_some()) {
                (true, false) => Some(DifferenceKind::NewlyExcluded),
                (false, true) => Some(DifferenceKind::Spared),
                _ => None,
            };
            // The lower sum proves nothing if it lacks rounds in which nobody pinged the member.
            let pay = match candidate.points.cmp(&baseline.points) {
                Ordering::Less if candidate.unseen_ms == 0 => Some(DifferenceKind::PaidLess),
                Ordering::Greater if baseline.unseen_ms == 0 => Some(DifferenceKind::PaidMore),
                Ordering::Less | Ordering::Greater | Ordering::Equal => None,
            };

            this.newly_excluded += u64::from(exclusion == Some(DifferenceKind::NewlyExcluded));
            this.spared += u64::from(exclusion == Some(DifferenceKind::Spared));
            this.paid_less += u64::from(pay == Some(DifferenceKind::PaidLess));
            this.paid_more += u64::from(pay == Some(DifferenceKind::PaidMore));

            let is_excluded_differently =
                candidate.excluded_ms != baseline.excluded_ms || candidate.bans.total != baseline.bans.total;
            let extent = is_excluded_differently.then_some(DifferenceKind::ExcludedDifferently);
            if let Some(change) = exclusion.or(pay).or(extent) {
                this.members.push(ChangedMember { node: *node, change, baseline, candidate });
            }
        }

        this.members.sort_by_cached_key(|member| {
            (member.change, Reverse(member.candidate.points.0.abs_diff(member.baseline.points.0)))
        });
        Some(this)
    }
}
