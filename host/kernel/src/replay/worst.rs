//! The worst standing in which two runs differ for a member.
//!
//! A comparison of only the last standings would hide a ban that is over.

use crate::model::members::Member;
use crate::{RoundId, Standing};

crate::named_enum! {
    /// One of two runs that are compared.
    #[derive(PartialOrd, Ord)]
    pub enum Side {
        /// The real cluster, or the baseline of a backtest.
        Baseline = "baseline",
        /// The policy that is tried.
        Candidate = "candidate",
    }
}

/// A standing that a member had on one side, while it had a better one on the other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WorstStanding {
    pub standing: Standing,
    pub side: Side,
    /// In a shadow, the first round in which the sides differed in this way. In a backtest, the round in which the
    /// standing began.
    pub round: RoundId,
    /// Why the member got the standing. May be empty.
    pub reason: String,
}

impl WorstStanding {
    /// Compares a member's standings on both sides after a round. If they differ, the worse one replaces a milder
    /// `worst`, or an equal one of the baseline.
    pub(super) fn update(
        worst: &mut Option<Self>,
        round: RoundId,
        baseline: Option<&Member>,
        candidate: Option<&Member>,
    ) {
        let (Some(baseline), Some(candidate)) = (baseline, candidate) else { return };
        let (side, member) = match severity(baseline.imposed_standing()).cmp(&severity(candidate.imposed_standing())) {
            core::cmp::Ordering::Less => (Side::Candidate, candidate),
            core::cmp::Ordering::Greater => (Side::Baseline, baseline),
            core::cmp::Ordering::Equal => return,
        };

        // Of two equal standings, the reader wants to know the candidate's.
        let standing = member.imposed_standing();
        if worst.as_ref().is_none_or(|known| (severity(known.standing), known.side) < (severity(standing), side)) {
            *worst = Some(Self { standing, side, round, reason: member.profile.reason.clone() });
        }
    }
}

/// Orders the standings from the best to the worst.
pub const fn severity(standing: Standing) -> u8 {
    match standing {
        Standing::Good => 0,
        Standing::Probation => 1,
        Standing::Warned => 2,
        Standing::Suspended => 3,
        Standing::Banned => 4,
    }
}
