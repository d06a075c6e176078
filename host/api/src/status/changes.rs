//! The change log as JSON, with names in place of keys and digests.

mod sentences;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use kernel::model::policies::{PolicyRow, Slot};
use kernel::rules::policies::NEUTRAL;
use kernel::{AuthMethod, ChangeLogEntry, ChangeSubject, Digest, NodeId, PolicyStep, Settings, State};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::json::{name_of, non_empty, operator_name};
use crate::paging::HistoryLinks;
use crate::policies::{Difference, PolicyParts};
use crate::typed::Typed;
use sentences::Sentence;

/// The values of `topic` in a change.
pub const CHANGE_TOPICS: [&str; 6] = ["policies", "settings", "nodes", "points", "access", "cluster"];

/// An entry of the change log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangeView {
    /// Log index of the change.
    pub index: u64,
    /// Number of this change among those with the same log index.
    pub part: u32,
    /// Time of the change, ms since 1970.
    pub time_ms: u64,
    /// Who made the change: an operator (`token`, `socket`, `file`, `console`), or `cluster` for an automatic change.
    pub by: Cow<'static, str>,
    /// The named operator whose token made the change; null for all other changes.
    pub operator: Option<String>,
    /// Public key of the super that received an operator's request; null for other changes, and before feature level 5.
    #[serde(rename = "super")]
    pub via: Option<String>,
    /// Display name of that super; null if it has none, or has left the group.
    pub super_name: Option<String>,
    /// What changed.
    pub what: String,
    /// The value before; null if there was none.
    pub from: Option<String>,
    /// The value after; null if there is none.
    pub to: Option<String>,
    /// Why it changed; null if no reason was given.
    pub reason: Option<String>,
    /// Who made the change, for people: the operator's name, or else `admin token`, `admin socket`, `config file`,
    /// `console` or `cluster`.
    pub author: String,
    /// The change as one line for people, such as `banned home-1 (6a1ae8e9) through round 599`.
    pub text: String,
    /// `policies`, `settings`, `nodes`, `points`, `access` or `cluster`.
    pub topic: Cow<'static, str>,
    /// What happened. Later releases can add kinds.
    ///
    /// Policies: `staged`, `approved`, `shadow`, `activation`, `rollback`, `automatic_rollback`, `cancelled`,
    /// `moves_accepted`, `builtin`, `file_policy`, `approvers`. Releases before 0.6.0 stored a rollback as an activation.
    /// Settings: `setting`. Nodes: `ban`, `lift`, `objection`, `removal`, `class`, `endpoint`, `admission`, `expulsion`,
    /// `key_replaced`, `maintenance`. Points: `compensation`, `payout`. Access: `operator`, `token`, `request`. Cluster:
    /// `super`, `validator`, `presence`, `batch`, `forgery`, `time`, `feature_level`, `restore`, `other`.
    pub kind: Cow<'static, str>,
    /// Whether this is only bookkeeping of a super that starts or reads its config file.
    pub routine: bool,
    /// The slot of a change of policies; otherwise null.
    #[schema(value_type = Option<String>)]
    pub slot: Option<Typed<Slot>>,
    /// The first round of the new policy, for an activation or a rollback; otherwise null.
    pub round: Option<u64>,
    /// The name of a payout that was closed or returned; otherwise null.
    pub payout: Option<String>,
    /// The nodes that `text` names.
    pub nodes: Vec<NamedNode>,
    /// The values that a setting or a change of the active policy changed. Empty for other changes, and if a
    /// policy is no longer stored.
    pub diff: Vec<Difference>,
    /// The policy that was active when an activation or a rollback was scheduled. Null for other changes, if the slot
    /// was neutral, and if the policy is no longer stored.
    pub replaced: Option<Box<ReplacedPolicy>>,
}

/// The policy whose digest is in `from` of a change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReplacedPolicy {
    /// The policy's name, from its own description.
    pub name: String,
    /// SHA-256 of the component's bytes.
    #[schema(value_type = String)]
    pub component: Typed<Digest>,
    /// The policy's config.
    #[schema(value_type = Object)]
    pub config: Value,
}

/// A node that a text names.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NamedNode {
    /// The node's current public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The words that stand for the node in the text.
    pub label: String,
}

/// A page of the change log.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Changes {
    /// The changes, oldest first.
    pub changes: Vec<ChangeView>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: HistoryLinks,
}

/// What the views of some changes need from the state. Comparing policies is too slow to do it while the state is locked.
#[derive(Clone, Debug)]
pub struct ChangeContext {
    settings: Settings,
    /// The nodes that the cluster knows, by the key that a change has.
    nodes: BTreeMap<NodeId, KnownNode>,
    policies: BTreeMap<Digest, Option<PolicyRow>>,
}

/// The facts behind a [`NamedNode`]. Its texts are made later, because most events are never read.
#[derive(Clone, Debug)]
struct KnownNode {
    latest_key: NodeId,
    name: Option<String>,
}

impl KnownNode {
    fn read(key: &NodeId, state: &State) -> Option<Self> {
        let latest_key = state.latest_key(key);
        let validator = state.records.validators.get(&latest_key);
        let is_super = state.group.seats.iter().any(|row| row.holder.node == latest_key);
        if !is_super && validator.is_none() && !state.members.contains_key(&latest_key) {
            return None;
        }

        let name = name_of(state, &latest_key).or_else(|| non_empty(&validator?.name));
        Some(Self { latest_key, name })
    }
}

impl ChangeContext {
    /// Reads the nodes and the policies that the changes name.
    pub fn read(changes: &[ChangeLogEntry], state: &State) -> Self {
        let mut nodes = BTreeMap::new();
        let mut policies = BTreeMap::new();
        for change in changes {
            for key in Self::keys_in(change).chain(change.via) {
                nodes.extend(KnownNode::read(&key, state).map(|node| (key, node)));
            }
            for digest in words_of(change).filter_map(digest_in) {
                policies.entry(digest).or_insert_with(|| state.policies.get(&digest).cloned());
            }
        }

        Self { settings: state.settings.active.clone(), nodes, policies }
    }

    /// The keys that a change names.
    pub fn keys_in(change: &ChangeLogEntry) -> impl Iterator<Item = NodeId> {
        words_of(change).filter_map(key_in)
    }

    /// The `text` and the `diff` of a change's view.
    pub fn describe(&self, change: &ChangeLogEntry, heading: &ChangeHeading<'_>) -> (String, Vec<Difference>) {
        let diff = self.diff(change, heading.subject.as_ref());
        let text = match (&heading.subject, diff.first()) {
            (Some(ChangeSubject::Setting(_)), Some(difference)) => format!("set {}", difference.text),
            _ => self.with_labels(&heading.sentence),
        };
        (text, diff)
    }

    fn named_node(&self, key: &NodeId) -> Option<NamedNode> {
        let KnownNode { latest_key, name } = self.nodes.get(key)?;
        let label = match name {
            Some(name) => format!("{name} ({})", key.short()),
            None => key.short(),
        };
        Some(NamedNode { node: latest_key.into(), name: name.clone(), label })
    }

    /// Adds the policies that the state has dropped.
    pub fn complete<E>(&mut self, past_policy: impl Fn(Digest) -> Result<Option<PolicyRow>, E>) -> Result<(), E> {
        for (digest, row) in self.policies.iter_mut().filter(|(_, row)| row.is_none()) {
            *row = past_policy(*digest)?;
        }
        Ok(())
    }

    fn policy(&self, word: &str) -> Option<&PolicyRow> {
        self.policies.get(&digest_in(word)?)?.as_ref()
    }

    /// The text with labels in place of keys and digests.
    fn with_labels(&self, text: &str) -> String {
        let label = |word: &str| {
            if let Some(key) = key_in(word) {
                return Some(self.named_node(&key).map_or_else(|| key.short(), |node| node.label));
            }

            let short = digest_in(word).and_then(|_| word.strip_prefix("sha256:")?.get(..8))?;
            Some(self.policy(word).map_or_else(|| short.into(), |row| format!("{} ({short})", row.description.name)))
        };

        let mut labelled = String::with_capacity(text.len());
        for word in text.split_inclusive(' ') {
            let bare = word.trim_end_matches(' ').trim_end_matches(PUNCTUATION);
            labelled.push_str(label(bare).as_deref().unwrap_or(bare));
            labelled.push_str(word.strip_prefix(bare).unwrap_or_default());
        }
        labelled
    }

    fn diff(&self, change: &ChangeLogEntry, subject: Option<&ChangeSubject>) -> Vec<Difference> {
        if !matches!(subject, Some(ChangeSubject::Setting(_))) && !replaces_policy(subject) {
            return Vec::new();
        }

        let from = change.from.as_str();
        let to = change.to.as_str();
        // Rows of earlier releases lack the interval of their time.
        let interval_ms = change.interval_ms.unwrap_or(self.settings.interval_ms);
        let others = Settings { interval_ms, ..self.settings.clone() };
        if let Some(ChangeSubject::Setting(key)) = subject {
            return vec![Difference::of_setting(key, (from, &others), (to, &others))];
        }

        let old = self.policy(from);
        let new = self.policy(to);
        // A policy that is no longer stored must not look like an empty slot.
        let is_complete = old.is_some() && (new.is_some() || to == NEUTRAL);
        if !is_complete {
            return Vec::new();
        }

        // The log shows every value in full; only previews shorten them.
        let diff = Difference::of_policies(old.map(PolicyParts::from), new.map(PolicyParts::from), &others);
        diff.into_iter().map(|difference| Difference { short_text: None, obsolete: false, ..difference }).collect()
    }

    fn replaced(&self, change: &ChangeLogEntry, subject: Option<&ChangeSubject>) -> Option<ReplacedPolicy> {
        let row = self.policy(&change.from).filter(|_| replaces_policy(subject))?;
        Some(ReplacedPolicy {
            name: row.description.name.clone(),
            component: row.component.into(),
            config: serde_json::from_str(&row.config).unwrap_or_else(|_| Value::String(row.config.clone())),
        })
    }
}

const fn replaces_policy(subject: Option<&ChangeSubject>) -> bool {
    matches!(subject, Some(ChangeSubject::Policy(_, PolicyStep::Scheduled { .. } | PolicyStep::Returned(_))))
}

const PUNCTUATION: [char; 3] = [',', ';', ':'];

fn words_of(change: &ChangeLogEntry) -> impl Iterator<Item = &str> {
    let texts = [&change.subject, &change.from, &change.to];
    texts.into_iter().flat_map(|text| text.split(' ')).map(|word| word.trim_end_matches(PUNCTUATION))
}

fn key_in(word: &str) -> Option<NodeId> {
    (word.len() == 64).then(|| NodeId::parse_unchecked(word).ok())?
}

fn digest_in(word: &str) -> Option<Digest> {
    word.starts_with("sha256:").then(|| word.parse().ok())?
}

/// The fields of a [`ChangeView`] that need no [`ChangeContext`], so that a filter can test them first.
#[derive(Clone, Debug)]
pub struct ChangeHeading<'a> {
    /// As [`ChangeView::topic`].
    pub topic: &'static str,
    /// As [`ChangeView::kind`].
    pub kind: &'static str,
    /// As [`ChangeView::author`].
    pub author: &'a str,
    /// As [`ChangeView::routine`].
    pub routine: bool,
    subject: Option<ChangeSubject>,
    /// The text, with complete keys and digests.
    sentence: String,
}

impl<'a> ChangeHeading<'a> {
    /// Classifies a change.
    pub fn of(change: &'a ChangeLogEntry) -> Self {
        let subject = change.about();
        let Sentence { topic, kind, text } = Sentence::of(subject.as_ref(), change);

        let method = change.by.map_or("cluster", |by| match by {
            AuthMethod::Token => "admin token",
            AuthMethod::Socket => "admin socket",
            AuthMethod::File => "config file",
            AuthMethod::Console => "console",
        });
        let routine = matches!(
            (&subject, change.by),
            (Some(ChangeSubject::Policy(_, PolicyStep::Builtin | PolicyStep::InFile)), _)
                | (Some(ChangeSubject::Policy(_, PolicyStep::Staged)), Some(AuthMethod::File))
        );
        Self { topic, kind, author: change.operator.as_deref().unwrap_or(method), routine, subject, sentence: text }
    }
}

impl ChangeView {
    /// Converts a change from history or from an event.
    pub fn of(change: &ChangeLogEntry, context: &ChangeContext) -> Self {
        let heading = ChangeHeading::of(change);
        let (text, diff) = context.describe(change, &heading);
        let ChangeHeading { topic, kind, author, routine, subject, .. } = heading;
        let replaced = context.replaced(change, subject.as_ref()).map(Box::new);

        let policy = if let Some(ChangeSubject::Policy(slot, step)) = subject { Some((slot, step)) } else { None };
        let (slot, step) = policy.unzip();
        let keys: BTreeSet<NodeId> = ChangeContext::keys_in(change).collect();

        Self {
            index: change.index.0,
            part: change.part,
            time_ms: change.now_ms,
            by: change.by.map_or("cluster", operator_name).into(),
            operator: change.operator.clone(),
            via: change.via.map(|node| node.to_string()),
            super_name: change.via.and_then(|node| context.nodes.get(&node)?.name.clone()),
            what: change.subject.clone(),
            from: non_empty(&change.from),
            to: non_empty(&change.to),
            reason: non_empty(&change.reason),
            author: author.into(),
            text,
            topic: topic.into(),
            kind: kind.into(),
            routine,
            slot: slot.map(Into::into),
            round: if let Some(PolicyStep::Scheduled { round, .. } | PolicyStep::Returned(round)) = step {
                Some(round.0)
            } else {
                None
            },
            payout: if let Some(ChangeSubject::Payout(name) | ChangeSubject::PayoutReturn(name)) = subject {
                Some(name)
            } else {
                None
            },
            nodes: keys.iter().filter_map(|key| context.named_node(key)).collect(),
            diff,
            replaced,
        }
    }
}
