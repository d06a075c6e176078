//! Decides which sealed records a node keeps: the newest ones that fit its limits on age and bytes.
//!
//! A batch stays if it is young enough, and if it fits the byte limit together with all newer batches. A node remembers
//! the size and the time of the newest batch that it has deleted, its [`Edge`]. It downloads deleted batches again only
//! when its limits would keep that batch. So it never downloads and deletes in a loop, and a raised limit takes effect.
//!
//! Each restore of a backup begins a new *incarnation* of the cluster. Their records share the limits, the newest first.

use minicbor::{Decode, Encode};

use crate::base::limits::{RECORD_BODY, RECORD_RANGES};
use crate::model::records::RecordSet;
use crate::{Effects, Feature, Rejection, Reply, State};

const DAY_MS: u64 = 24 * 3_600_000;
/// About the most space that a record takes, with its header, its indexes and a certificate of its own.
const LARGEST_RECORD_BYTES: u64 = RECORD_BODY as u64 + 2_048;

/// A node's limits at one moment. The default keeps everything.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    pub bytes: Option<u64>,
    /// Batches that were ordered before this time are too old, ms since 1970.
    pub older_than_ms: Option<u64>,
    /// Whether the node has an age limit, but does not know the time. Then no batch expires, and none is downloaded again.
    pub awaits_time: bool,
}

/// The newest batch that a node has deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Edge {
    /// The space that it needs together with all newer batches of its incarnation.
    #[n(0)]
    pub total_bytes: u64,
    #[n(1)]
    pub ordered_ms: u64,
}

impl Limits {
    /// `None` means no limit. `confirmed_ms` is the cluster's [confirmed time](crate::model::time::ClusterTime::confirmed_ms), if known.
    pub fn new(bytes: Option<u64>, days: Option<u64>, confirmed_ms: Option<u64>) -> Self {
        let older_than_ms =
            days.zip(confirmed_ms).map(|(days, now_ms)| now_ms.saturating_sub(days.saturating_mul(DAY_MS)));
        Self { bytes, older_than_ms, awaits_time: days.is_some() && confirmed_ms.is_none() }
    }

    /// Whether a batch stays. `total_bytes` is its space together with that of all newer batches.
    pub fn keeps(self, total_bytes: u64, ordered_ms: u64) -> bool {
        self.bytes.is_none_or(|limit| total_bytes <= limit)
            && self.older_than_ms.is_none_or(|limit| ordered_ms >= limit)
    }

    /// Whether this number of records would all stay, whatever their sizes. They were ordered after `since_ms`, if known.
    pub fn keeps_backlog(self, records: u64, since_ms: Option<u64>) -> bool {
        records == 0 || self.keeps(records.saturating_mul(LARGEST_RECORD_BYTES), since_ms.unwrap_or(0))
    }

    /// Whether the node should download its deleted batches again. Releases before 0.11.0 have stored no edge.
    pub fn wants_back(self, edge: Option<Edge>) -> bool {
        match edge {
            Some(edge) => !self.awaits_time && self.keeps(edge.total_bytes, edge.ordered_ms),
            None => self == Self::default(),
        }
    }

    /// The limits for the older incarnations, after a newer one has taken `stored_bytes`. If the newer one has deleted a
    /// batch, that batch's space counts as taken too: older records must not stay in place of newer ones.
    #[must_use]
    pub fn left_by(self, stored_bytes: u64, edge: Option<Edge>) -> Self {
        let taken = edge.map_or(stored_bytes, |edge| edge.total_bytes);
        Self { bytes: self.bytes.map(|limit| limit.saturating_sub(taken)), ..self }
    }
}

/// The records that are beyond the limits of every validator, given what each has deleted. Only those are gone on
/// purpose. For a validator whose deletions are unknown, pass an empty set.
pub fn deleted_by_all(validators: impl IntoIterator<Item = RecordSet>) -> RecordSet {
    validators.into_iter().reduce(|all, deleted| all.intersection(&deleted)).unwrap_or_default()
}

impl State {
    /// Removes records from those that are *given up* as lost, because a validator stores them again.
    pub(crate) fn note_returned_records(
        &mut self,
        returned: &RecordSet,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        self.require(Feature::ReturnedRecords)?;
        let Some(past) = &mut self.records.validators_mut().past else { return Ok(Reply::Done) };

        // Taking records out of a range can split it.
        let given_up = past.given_up.clone().without(returned);
        if past.sealed.ranges().len() + given_up.ranges().len() > RECORD_RANGES {
            return Err(Rejection::Full { what: format!("the list of past records: at most {RECORD_RANGES} ranges") });
        }

        past.given_up = given_up;
        self.announce_validators(effects);
        Ok(Reply::Done)
    }
}
