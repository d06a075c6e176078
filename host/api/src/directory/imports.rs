//! What an import of saved keys has changed, and where those keys contradict the cluster.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The result of an import of saved keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ImportedSets {
    /// Number of sets that were unknown, or lacked their keys.
    pub changed: u64,
    /// All changes of sets, the oldest set first. Empty in the answer to a repeated request.
    #[serde(default)]
    pub sets: Vec<SetChange>,
    /// The known sets for which the saved keys list other validators. The cluster's keys still count.
    #[serde(default)]
    pub conflicts: Vec<SetConflict>,
}

/// One change of a set of an earlier incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SetChange {
    /// The set, as `GENESIS:VERSION`.
    pub set: String,
    /// What has changed.
    pub change: SetChangeKind,
}

/// How an import has changed a set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SetChangeKind {
    /// The set was unknown, or lacked its keys.
    Added,
    /// The saved keys have replaced the known ones.
    Replaced,
    /// The set has got its tenure.
    Ended,
    /// Its tenure is lifted.
    Reopened,
    /// Its proofs are invalid.
    Withdrawn,
    /// Its withdrawal is undone.
    Reinstated,
    /// Its incarnation has another end. Only the newest set is listed, but the end applies to all.
    EndMoved,
}

/// Two lists of keys for one set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SetConflict {
    /// The set, as `GENESIS:VERSION`.
    pub set: String,
    /// The public keys that the cluster has, 64 hex digits each.
    pub known: Vec<String>,
    /// The public keys in the saved file.
    pub saved: Vec<String>,
}
