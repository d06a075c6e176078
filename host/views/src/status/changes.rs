//! The change log, with names in place of keys and digests.

use std::collections::{BTreeMap, BTreeSet};

use api::json::{non_empty, operator_name};
use api::policies::{Difference, PolicyParts};
use api::status::{ChangeKind, ChangeView, NamedNode, ReplacedPolicy};
use kernel::model::policies::PolicyRow;
use kernel::rules::policies::NEUTRAL;
use kernel::{AuthMethod, ChangeLogEntry, ChangeSubject, Digest, NodeId, PolicyStep, Settings, State};
use serde_json::Value;

use self::sentences::Sentence;
use crate::name_of;

mod sentences;

const PUNCTUATION: [char; 3] = [',', ';', ':'];

/// What the views of some changes need from the state. Comparing policies is too slow to do it while the state is locked.
#[derive(Clone, Debug)]
pub struct ChangeContext {
    settings: Settings,
    /// The nodes that the cluster knows, by the key that a change has.
    nodes: BTreeMap<NodeId, KnownNode>,
    policies: BTreeMap<Digest, Option<PolicyRow>>,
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

const fn replaces_policy(subject: Option<&ChangeSubject>) -> bool {
    matches!(subject, Some(ChangeSubject::Policy(_, PolicyStep::Scheduled { .. } | PolicyStep::Returned(_))))
}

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
    pub kind: ChangeKind,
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

/// Converts a change from history or from an event.
pub fn change_view(change: &ChangeLogEntry, context: &ChangeContext) -> ChangeView {
    let heading = ChangeHeading::of(change);
    let (text, diff) = context.describe(change, &heading);
    let ChangeHeading { topic, kind, author, routine, subject, .. } = heading;
    let replaced = context.replaced(change, subject.as_ref()).map(Box::new);

    let policy = if let Some(ChangeSubject::Policy(slot, step)) = subject { Some((slot, step)) } else { None };
    let (slot, step) = policy.unzip();
    let keys: BTreeSet<NodeId> = ChangeContext::keys_in(change).collect();

    ChangeView {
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
