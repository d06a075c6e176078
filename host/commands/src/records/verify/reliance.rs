//! Which earlier sets of validators the valid proofs of a file rely on. Such a set may be much smaller than the present one.

use std::collections::BTreeMap;

use api::directory::{Directory, SetStatus, parse_genesis};
use api::json::to_json;
use kernel::model::records::SetId;
use serde::Serialize;
use serde_json::Value;
use trust::KnownSet;

use crate::records::sets::SetView;
use crate::text::pluralize;

/// The number of proofs of each set.
#[derive(Default)]
pub(super) struct Reliance(BTreeMap<SetId, u64>);

#[derive(Serialize)]
struct RelianceView {
    #[serde(flatten)]
    set: SetView,
    proofs: u64,
}

impl Reliance {
    pub(super) fn add(&mut self, set: SetId) {
        *self.0.entry(set).or_default() += 1;
    }

    /// One line for each earlier set. The nouns name the kind of proof.
    pub(super) fn lines(&self, keys: &Directory, one: &str, many: &str) -> Vec<String> {
        let is_single = self.0.values().sum::<u64>() == 1;
        let mut lines = Vec::new();
        for (set, count) in self.earlier_sets(keys) {
            let subject = if is_single { "it".into() } else { pluralize(&count, one, many) };
            let verb = if count == 1 { "relies" } else { "rely" };
            let size = pluralize(&set.entry.keys.len(), "validator", "validators");
            let state = match set.status {
                _ if set.is_reopened => "which an admin has reopened",
                SetStatus::Open if set.end_ms.is_some() => "which a restore has left open",
                SetStatus::Open => "which a restore has left without an end",
                _ if set.has_known_tenure() => "which has ended",
                _ => "which has ended, and whose tenure is unknown",
            };
            lines.push(format!("{subject} {verb} on the set {} ({size}), {state}", set.name));
        }

        if !lines.is_empty() && keys.validators.tenures.is_none() {
            lines.push("these keys list no tenures; save them from a super again".into());
        }
        lines
    }

    pub(super) fn to_json(&self, keys: &Directory) -> Value {
        let views = self.earlier_sets(keys).map(|(set, proofs)| RelianceView { set: SetView::of(&set), proofs });
        to_json(&views.collect::<Vec<_>>())
    }

    fn earlier_sets<'a>(&'a self, keys: &'a Directory) -> impl Iterator<Item = (KnownSet<'a>, u64)> {
        let current = parse_genesis(&keys.cluster);
        trust::known_sets(keys).filter(|set| set.status != SetStatus::Present).filter_map(move |set| {
            let id = SetId { genesis: set.name.genesis.or(current)?, version: set.name.version };
            Some((set, *self.0.get(&id)?))
        })
    }
}
