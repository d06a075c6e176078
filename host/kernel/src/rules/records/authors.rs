//! Verifies that the authors of records have signed them: before they pay a fee, and before a validator signs them.

use std::collections::{BTreeMap, BTreeSet};

use crate::model::records::{Forward, ForwardPayload, SubmittedRecord};
use crate::{ClusterId, Digest};

pub(super) struct Authors<'a> {
    forwards: &'a [Forward],
    /// If set, only forwards for this cluster prove anything. `apply` relies on the cluster in each record's header.
    cluster: Option<&'a ClusterId>,
    /// The digests that each forward covers; none if it is invalid. A forward is verified at its first use, because
    /// records with a signature do not need it.
    covered: BTreeMap<u16, BTreeSet<Digest>>,
}

impl<'a> Authors<'a> {
    pub(super) const fn new(forwards: &'a [Forward], cluster: Option<&'a ClusterId>) -> Self {
        Self { forwards, cluster, covered: BTreeMap::new() }
    }

    /// Whether the author has signed the record, or a forward that names it.
    pub(super) fn has_signed(&mut self, submitted: &SubmittedRecord) -> bool {
        let SubmittedRecord { record, forward: index, .. } = submitted;
        let Some(forward) = self.forwards.get(usize::from(*index)).filter(|forward| forward.covers(record)) else {
            return record.is_signed();
        };

        let is_valid = |payload: &ForwardPayload| {
            self.cluster.is_none_or(|cluster| *cluster == payload.cluster) && forward.is_signed()
        };
        let digests = || forward.decode_payload().into_iter().filter(is_valid).flat_map(|payload| payload.digests);
        self.covered.entry(*index).or_insert_with(|| digests().collect()).contains(&record.digest())
    }
}
