//! Verifies that the authors of a command's records have signed them, before they pay a fee.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::order::{Order, SubmittedRecord};
use super::record::Forward;
use crate::base::envelope::{FORWARD_TYPE, verify};
use crate::{ClusterId, Digest, NodeId};

pub(super) struct Authors<'a> {
    /// The super that proposed the command.
    pub(super) via: Option<NodeId>,
    forwards: &'a [Forward],
    /// The digests that each forward covers, once it is verified; none if its signature is invalid.
    covered: BTreeMap<u16, Vec<Digest>>,
}

impl<'a> Authors<'a> {
    pub(super) fn new(order: &'a Order) -> Self {
        Self { via: order.via, forwards: &order.forwards, covered: BTreeMap::new() }
    }

    /// Whether the author has signed the record, for this cluster and with this expiry.
    pub(super) fn has_signed(&mut self, submitted: &SubmittedRecord, cluster: &ClusterId) -> bool {
        let SubmittedRecord { record, forward: index, expires_ms } = submitted;
        if !record.has_header(cluster, *expires_ms) {
            return false;
        }
        if record.signature.is_some() {
            return record.is_signed();
        }
        let forward = self.forwards.get(usize::from(*index)).filter(|forward| forward.ingress == record.author);
        let Some(forward) = forward else { return false };
        let covered = self.covered.entry(*index).or_insert_with(|| {
            let is_valid = verify(&forward.ingress, FORWARD_TYPE, &forward.payload, &forward.signature);
            forward.decode_payload().ok().filter(|_| is_valid).map(|payload| payload.digests).unwrap_or_default()
        });
        covered.contains(&record.digest())
    }
}
