//! The directory: the addresses of supers and validators, and the keys of all validator sets, signed by a super. See
//! `protocol.md#identity`. The crate `trust` decides whether to believe it.

mod imports;
mod sets;

use std::collections::BTreeSet;

use config::PeerAddress;
use kernel::{ClusterId, Genesis, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::records::{RecordFeeView, RecordRange};

pub use self::imports::{ImportedSets, SetChange, SetChangeKind, SetConflict};
pub use self::sets::{EarlierEntry, EndEntry, SetEntry, SetName, SetStatus, SpanView, TenureEntry, TenureView};

/// A directory is valid for this time after it was signed, ms.
pub const VALID_MS: u64 = 7 * 24 * 3_600_000;
/// Maximum size of a directory, bytes. The limits on keys, tenures and ranges of records keep it below this.
pub const BYTES: usize = 4 << 20;

/// The signed content. Its type is `application/vnd.pingward.directory+json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Directory {
    /// The cluster, as `id#genesis`.
    pub cluster: String,
    /// The log index that the directory reflects; a newer directory has a higher one.
    pub version: u64,
    /// When it was signed, ms since 1970. It is valid for 7 days.
    pub time_ms: u64,
    /// The supers.
    pub supers: Vec<SuperEntry>,
    /// The validators and their keys.
    pub validators: ValidatorSet,
    /// Earlier incarnations of a cluster that was restored from a backup, as `id#genesis`, latest last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ancestors: Vec<String>,
    /// Whether only members and validators get records; absent if every key does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub closed: bool,
}

/// A super.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SuperEntry {
    /// The public key, 64 hex digits.
    pub node: String,
    /// Its display name.
    pub name: String,
    /// The gRPC address, `host:port`.
    pub address: String,
    /// The number of its seat.
    pub seat: u8,
}

/// The set of validators.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ValidatorSet {
    /// Version of the set; 0 = the cluster never had validators.
    pub version: u64,
    /// Number of signatures that seal a batch.
    pub quorum: u64,
    /// The current validators.
    pub set: Vec<ValidatorEntry>,
    /// The keys of this set and of earlier ones. A certificate is checked against the version that it names.
    pub sets: Vec<SetEntry>,
    /// What the ended sets among them have sealed; their other proofs are invalid. Saved keys may lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tenures: Option<Vec<TenureEntry>>,
    /// The sets of earlier cluster incarnations, to verify the records that they sealed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<EarlierEntry>,
    /// The records that all these sets have sealed, without those that are given up. Nodes find their gaps with it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub sealed: Vec<RecordRange>,
    /// The sealed records that all validators have deleted by their limits, or whose loss an admin has accepted, or
    /// whose set is withdrawn.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub given_up: Vec<RecordRange>,
    /// The cluster's time without its unconfirmed jumps, ms since 1970. Nodes measure the age of records by it. Saved
    /// keys may lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub confirmed_ms: Option<u64>,
    /// Whether the super reached no majority, so that `sealed` may lack newer records. Only nodes receive this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cut_off: bool,
    /// The price of a record. Saved keys may lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub record_fee: Option<RecordFeeView>,
}

/// A validator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ValidatorEntry {
    /// The public key, 64 hex digits.
    pub node: String,
    /// Its display name.
    pub name: String,
    /// The gRPC address, `host:port`.
    pub address: String,
}

impl Directory {
    /// Whether the directory's cluster was restored, directly or indirectly, from a backup of `cluster`.
    pub fn is_restored_from(&self, cluster: &str) -> bool {
        self.ancestors.iter().any(|ancestor| ancestor == cluster)
    }

    /// Whether `cluster` is the directory's own incarnation or an earlier one. That need not be an ancestor, because
    /// restoring an older backup abandons the incarnations after it, but not their records.
    pub fn has_incarnation(&self, cluster: &str) -> bool {
        let has_sets = self.validators.earlier.iter().any(|entry| entry.cluster == cluster);
        cluster == self.cluster || self.is_restored_from(cluster) || has_sets
    }

    /// The keys of the supers.
    pub fn super_keys(&self) -> BTreeSet<NodeId> {
        self.supers.iter().filter_map(|entry| NodeId::parse(&entry.node).ok()).collect()
    }

    /// The addresses of the supers, with pinned keys.
    pub fn super_addresses(&self) -> Vec<PeerAddress> {
        self.supers.iter().filter_map(|entry| pinned_address(&entry.node, &entry.address)).collect()
    }

    /// The addresses of the validators, with pinned keys.
    pub fn validator_addresses(&self) -> Vec<PeerAddress> {
        self.validators.set.iter().filter_map(|entry| pinned_address(&entry.node, &entry.address)).collect()
    }

    /// The earlier incarnations that have had validators, the oldest first.
    pub fn earlier_incarnations(&self) -> Vec<Genesis> {
        self.validators.earlier.iter().filter_map(|entry| parse_genesis(&entry.cluster)).collect()
    }
}

fn pinned_address(node: &str, address: &str) -> Option<PeerAddress> {
    let key = NodeId::parse(node).ok()?;
    let address = config::parse_address(address).ok()?;
    Some(PeerAddress { key: Some(key), ..address })
}

/// Whether `named`, either `id#genesis` or only the id, means this cluster.
pub fn same_cluster(named: &str, ours: &ClusterId) -> bool {
    named == ours.id || named == ours.to_string()
}

/// Whether `named`, with or without a genesis, has this cluster id.
pub fn same_cluster_id(named: &str, id: &str) -> bool {
    named.split('#').next() == Some(id)
}

/// Parses a genesis, alone or as `id#genesis`.
pub fn parse_genesis(text: &str) -> Option<Genesis> {
    let with_id = if text.contains('#') { text.to_owned() } else { format!("any#{text}") };
    with_id.parse::<ClusterId>().ok().map(|cluster| cluster.genesis)
}
