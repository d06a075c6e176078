//! Sets the labels of many members at once, as JSON.

use std::collections::BTreeMap;

use kernel::{Digest, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::SkippedRows;
use crate::typed::Typed;

/// Labels for many members.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LabelTableBody {
    /// One row for each member. A row that cannot be used is skipped, and counted in the answer. It can stop all
    /// other rows; see `refused`.
    pub rows: Vec<LabelRowBody>,
    /// The keys of the table's labels, like the header of a file. Only a table without rows needs them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<String>,
    /// Also remove the labels that `keys` and the rows name from all members without a row.
    #[serde(default)]
    pub remove_others: bool,
    /// Only return what would change.
    #[serde(default)]
    pub dry_run: bool,
    /// The `preview_digest` of a dry run. The request is refused with `changed` if it would make other changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub preview_digest: Option<Typed<Digest>>,
    /// The reason for the change log.
    #[serde(default)]
    pub reason: String,
}

/// The labels of one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LabelRowBody {
    /// Its key, at least 8 digits of it, its name, or the URL of a listed member.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// The labels to set, as texts or numbers, such as `{"bytes": 6000000000}`; null removes one. Other labels stay.
    #[schema(value_type = Object)]
    pub labels: BTreeMap<String, Option<LabelValue>>,
}

/// A number is treated like its text.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "a label's value must be a text or a number")]
pub enum LabelValue {
    /// Any label.
    Text(String),
    /// A label that policies can read as a number.
    Number(serde_json::Number),
}

impl From<&LabelValue> for String {
    fn from(value: &LabelValue) -> Self {
        match value {
            LabelValue::Text(text) => text.clone(),
            LabelValue::Number(number) => number.to_string(),
        }
    }
}

/// What a table of labels has changed, or would change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LabelsSet {
    /// Whether this is only a preview.
    pub dry_run: bool,
    /// Whether an earlier request with the same `Idempotency-Key` has set the labels. `changed` is then its number, and
    /// `changes` is empty.
    pub repeated: bool,
    /// Number of members whose labels change.
    pub changed: u64,
    /// Number of rows that equal their members.
    pub unchanged: u64,
    /// Number of members without a row that keep one of these labels.
    pub others: u64,
    /// Each member that changes.
    pub changes: Vec<LabelChangeView>,
    /// The rows that change nothing, by reason.
    pub skipped: Vec<SkippedRows>,
    /// Whether the skipped rows stop all others, because a member could keep an old number or lose a label by mistake.
    /// Without `dry_run`, such a request fails with `malformed`.
    #[serde(default)]
    pub refused: bool,
    /// The labels of the request that a policy reads as numbers.
    #[serde(default)]
    pub number_labels: Vec<String>,
    /// Remarks for people, for example that numbers are rounded.
    #[serde(default)]
    pub notes: Vec<String>,
    /// Is the same for two requests with the same changes.
    pub preview_digest: String,
}

/// A member whose labels change. The labels of its list are left out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LabelChangeView {
    /// The member's key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Its display name; null if it has none.
    pub name: Option<String>,
    /// Its labels before.
    pub from: BTreeMap<String, String>,
    /// Its labels afterwards.
    pub to: BTreeMap<String, String>,
}
