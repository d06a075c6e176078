//! Chooses the rounds of a dry run, which is a [shadow](super::shadow) of past rounds.
//!
//! A dry run shows what an activation would do, so it covers only rounds that the active policy has decided. The
//! candidate begins with the memory that the active policy has built up, as after a real activation. If the candidate
//! misreads that memory, its decisions differ in the dry run too.

use crate::RoundId;

/// The result of a dry run with fewer rounds than this has a note that they are few.
pub const FEW_ROUNDS: u64 = 30;

/// The first round of a dry run, if the active policy has decided the rounds from `since` to `last`. `None` if it
/// has decided no round yet.
pub fn first_round(since: RoundId, last: RoundId, has_memory: bool) -> Option<RoundId> {
    if since > last {
        return None;
    }
    if !has_memory {
        return Some(since);
    }

    // The memory may have been empty at first. The earlier half of the rounds fills it, and the later half tests it.
    Some(since.plus(last.since(since).div_ceil(2)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_dry_run_begins_within_the_time_of_the_active_policy() {
        let first = |last, has_memory| first_round(RoundId(11), RoundId(last), has_memory).map(|round| round.0);

        assert_eq!([first(10, false), first(11, false), first(50, false)], [None, Some(11), Some(11)]);
        assert_eq!([first(10, true), first(11, true), first(12, true)], [None, Some(11), Some(12)]);
        assert_eq!(first(50, true), Some(31));
    }
}
