//! Lists of members without a follower, and labels, as JSON.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use kernel::model::members::{Member, SyncSummary};
use kernel::rules::members::list::rows::InputRow;
use kernel::rules::members::list::sync::RowEffect;
use kernel::{Digest, NodeId};
use serde::{Deserialize, Deserializer, Serialize};
use utoipa::ToSchema;

use super::ListLabelChange;
use super::label_table::LabelValue;
use crate::sentences::Sentence;
use crate::typed::Typed;

/// The lists of a network.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Lists {
    /// In order of name. A list exists while the cluster knows one of its members.
    pub lists: Vec<ListView>,
    /// The keys of the labels that the active policies read.
    #[serde(default)]
    pub policy_label_keys: BTreeSet<String>,
    /// The keys of the labels that operators have set for any member.
    #[serde(default)]
    pub operator_label_keys: BTreeSet<String>,
}

/// One list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListView {
    /// Its name.
    pub name: String,
    /// Number of members on it.
    pub members: u64,
    /// Number of those that served in the last round.
    pub up: u64,
    /// Number of those that have an owner.
    pub claimed: u64,
    /// Number of further members whose rows have left it, and that are not forgotten yet.
    pub dropped: u64,
    /// The keys of the labels that its members have from their rows, including the dropped members.
    #[serde(default)]
    pub label_keys: BTreeSet<String>,
}

/// The row of a listed member. Such a member runs no follower: supers only check its endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListMembership {
    /// The name of the list.
    pub name: String,
    /// The id of the row.
    pub id: String,
    /// Whether the row has left the list.
    pub dropped: bool,
}

impl ListMembership {
    /// `None` unless the member is listed.
    pub fn of(member: &Member) -> Option<Self> {
        let entry = member.list_entry()?;
        Some(Self { name: entry.list.clone(), id: entry.id.clone(), dropped: entry.is_dropped })
    }
}

/// The labels of a member, by key.
pub fn labels_of(member: &Member) -> BTreeMap<String, String> {
    member.labels().into_iter().map(|(key, value)| (key.into(), value.into())).collect()
}

/// All rows of a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SyncListBody {
    /// The rows. One that cannot be used is skipped, and counted in the answer.
    pub rows: Vec<ListRowBody>,
    /// Only return what would change.
    #[serde(default)]
    pub dry_run: bool,
    /// Accept that the list becomes empty, or loses more than a fifth of its members.
    #[serde(default)]
    pub allow_shrink: bool,
    /// Accept new URLs that seem to contain a key. They become public. Otherwise their rows are skipped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub declare_public: bool,
    /// The `preview_digest` of a dry run. The request is refused with `changed` if it would make other changes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub preview_digest: Option<Typed<Digest>>,
    /// The reason for the change log.
    #[serde(default)]
    pub reason: String,
}

/// One row of a list.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ListRowBody {
    /// Such as `https://mirror.example.org/debian` or `ntp://time.example.org`.
    pub url: String,
    /// Identifies the member within the list, so that it keeps its history under a new URL. The default is host and path.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// At most 8, such as `{"country": "DE"}`. A number is treated like its text.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty", deserialize_with = "read_labels")]
    pub labels: BTreeMap<String, String>,
}

fn read_labels<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, String>, D::Error> {
    let labels = BTreeMap::<String, LabelValue>::deserialize(from)?;
    Ok(labels.into_iter().map(|(key, value)| (key, String::from(&value))).collect())
}

fn read_label_changes<'de, D: Deserializer<'de>>(from: D) -> Result<BTreeMap<String, Option<String>>, D::Error> {
    let labels = BTreeMap::<String, Option<LabelValue>>::deserialize(from)?;
    Ok(labels.into_iter().map(|(key, value)| (key, value.as_ref().map(String::from))).collect())
}

impl From<ListRowBody> for InputRow {
    fn from(ListRowBody { url, id, labels }: ListRowBody) -> Self {
        Self { url, id, labels: labels.into_iter().collect() }
    }
}

impl From<InputRow> for ListRowBody {
    fn from(InputRow { url, id, labels }: InputRow) -> Self {
        Self { url, id, labels: labels.into_iter().collect() }
    }
}

/// What a sync has changed, or would change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListSynced {
    /// The name of the list.
    pub list: String,
    /// Whether this is only a preview.
    pub dry_run: bool,
    /// Whether an earlier request with the same `Idempotency-Key` has made the sync. The numbers are then those of that
    /// request, and `changes` and `label_changes` are empty.
    #[serde(default)]
    pub repeated: bool,
    /// Number of members on the list afterwards.
    pub members: u64,
    /// Number of new members.
    pub added: u64,
    /// Number of dropped members whose rows are back.
    pub returned: u64,
    /// Number of members with another URL or other labels.
    pub changed: u64,
    /// Number of members whose rows are gone.
    pub dropped: u64,
    /// Number of rows that equal their members.
    pub unchanged: u64,
    /// Each member that changes.
    pub changes: Vec<ListChange>,
    /// The values of labels that disappear, by key.
    #[serde(default)]
    pub label_changes: Vec<ListLabelChange>,
    /// The rows that change nothing, by reason.
    pub skipped: Vec<SkippedRows>,
    /// The ids of the members that keep their URL and labels, because their rows are skipped. These rows need a correction.
    #[serde(default)]
    pub not_updated: Vec<String>,
    /// What an operator should know first.
    pub warnings: Vec<String>,
    /// Is the same for two syncs with the same changes.
    pub preview_digest: String,
}

/// A member that a sync changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListChange {
    /// `added`, `returned`, `changed` or `dropped`.
    #[schema(value_type = String)]
    pub kind: Typed<RowEffect>,
    /// The member's key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Its display name; null if it has none.
    pub name: Option<String>,
    /// The URL of its row.
    pub url: String,
}

/// The rows that are skipped for one reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SkippedRows {
    /// `other_scheme`, `bad_url`, `bad_id`, `bad_label`, `has_tls_twin`, `repeated_url`, `repeated_id`, `endpoint_taken`,
    /// `claimed_elsewhere`, `moves_claimed`, `taken_over`, `id_in_use`, `banned_server`, `moves_banned`, `moves_history`, `expelled`,
    /// `retired` or `key_in_url`. A table of labels has `unknown_node`, `ambiguous_name`, `repeated_node`,
    /// `bad_label` and `no_number`.
    pub reason: Cow<'static, str>,
    /// The reason in words.
    pub text: String,
    /// Number of rows.
    pub count: u64,
    /// Their positions in `rows` of the request, from 0.
    pub rows: Vec<u64>,
}

impl SkippedRows {
    /// Groups rows by their reasons.
    pub fn all_of<S: Ord + Sentence>(skipped: &[(usize, S)], code: impl Fn(&S) -> &'static str) -> Vec<Self> {
        let mut groups = BTreeMap::<&S, Vec<u64>>::new();
        skipped.iter().for_each(|(at, skip)| groups.entry(skip).or_default().push(*at as u64));

        let view = |(skip, rows): (&S, Vec<u64>)| Self {
            reason: code(skip).into(),
            text: skip.sentence(),
            count: rows.len() as u64,
            rows,
        };
        groups.into_iter().map(view).collect()
    }
}

impl ListSynced {
    /// Describes a sync by its numbers alone.
    pub fn of_summary(list: &str, summary: &SyncSummary) -> Self {
        let SyncSummary { members, added, returned, changed, dropped, unchanged, digest } = *summary;
        let list = list.into();
        let preview_digest = digest.to_string();
        Self { list, members, added, returned, changed, dropped, unchanged, preview_digest, ..Self::default() }
    }
}

/// The first owner of a listed member.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FirstOwnerBody {
    /// The public key that the member's server has at `/.well-known/pingward-owner`, 64 hex digits.
    #[schema(value_type = String)]
    pub owner: Typed<NodeId>,
    /// The reason for the change log.
    #[serde(default)]
    pub reason: String,
}

/// A change of a member's labels.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LabelsBody {
    /// The labels to set; null removes one. Other labels stay. A member has at most 8 besides those of its list.
    #[serde(deserialize_with = "read_label_changes")]
    pub labels: BTreeMap<String, Option<String>>,
    /// The reason for the change log.
    #[serde(default)]
    pub reason: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_as_a_label_is_its_text() {
        let row: ListRowBody = serde_json::from_str(r#"{"url":"a","labels":{"tier":1}}"#).unwrap();
        let change: LabelsBody = serde_json::from_str(r#"{"labels":{"tier":1,"old":null}}"#).unwrap();
        assert_eq!((&*row.labels["tier"], change.labels["tier"].as_deref()), ("1", Some("1")));
    }
}
