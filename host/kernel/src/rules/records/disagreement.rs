//! Honest validators can get different verdicts: the depth at which a policy's stack overflows depends on the machine
//! code. No root may have a quorum then. The leader names the disputed records, and the next attempt refuses them.
//!
//! Invariant: a record is disputed only if two validators have reported different verdicts on it, and no quorum has
//! reported the same verdicts on the batch. Its refusal needs the signatures of a quorum, like any other.

use std::collections::{BTreeMap, BTreeSet};

use crate::NodeId;
use crate::model::records::Batch;
use crate::model::records::review::POLICY_FAULT;

/// The codes that each validator has reported for one attempt.
pub(super) type ReportedCodes = BTreeMap<NodeId, Vec<u16>>;

/// The records whose refusal lets a quorum agree. `None` if a quorum agrees already, or has not reported.
///
/// Only the quorum with the most similar verdicts counts, so wild verdicts spoil nothing while a quorum of the others reports.
pub(super) fn disputed_records(reported: &ReportedCodes, quorum: usize) -> Option<BTreeSet<u32>> {
    if reported.len() < quorum {
        return None;
    }

    let variants: BTreeSet<&Vec<u16>> = reported.values().collect();
    let candidates = variants.into_iter().map(|codes| {
        let mut nearest: Vec<Vec<u32>> = reported.values().map(|other| differences(codes, other)).collect();
        nearest.sort_by_key(Vec::len);
        nearest.into_iter().take(quorum).flatten().collect::<BTreeSet<u32>>()
    });
    candidates.min_by_key(BTreeSet::len).filter(|disputed| !disputed.is_empty())
}

fn differences(ours: &[u16], theirs: &[u16]) -> Vec<u32> {
    (0..).zip(ours.iter().zip(theirs)).filter(|(_, (our, their))| our != their).map(|(index, _)| index).collect()
}

impl Batch {
    /// Turns the policy's codes into those that a validator signs in this attempt.
    pub fn refuse_disputed(&self, codes: &mut [u16]) {
        for index in self.disputed.iter().flatten() {
            if let Some(code) = codes.get_mut(*index as usize) {
                *code = POLICY_FAULT;
            }
        }
    }
}
