//! An admin vouches for sets of validators that no known super has signed. A set can make any record valid, so the
//! change log names that admin.
//!
//! An old disk, or a change that was never committed, can give one version to two different sets. The cluster keeps the
//! keys that it knows, unless the admin chooses the imported ones.

use crate::base::limits::TENURE_KEYS;
use crate::model::records::{EarlierSets, RecordFacts, SetId};
use crate::{ChangeSubject, Decision, Effects, Feature, NodeId, Rejection, Reply, State};

/// A known set for which saved keys list other validators.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyConflict {
    pub set: SetId,
    pub known: Vec<NodeId>,
    pub saved: Vec<NodeId>,
}

impl KeyConflict {
    /// A set without keys conflicts with none, because directories omit the keys of unused and withdrawn sets.
    pub fn between(known: &[EarlierSets], saved: &[EarlierSets]) -> Vec<Self> {
        let mut conflicts = Vec::new();
        for incarnation in saved {
            let Some(known) = known.iter().find(|known| known.genesis == incarnation.genesis) else { continue };
            for (version, saved) in &incarnation.sets {
                let known = known.keys_of(*version).unwrap_or_default();
                if !known.is_empty() && !saved.is_empty() && known != saved.as_slice() {
                    let set = SetId { genesis: incarnation.genesis, version: *version };
                    conflicts.push(Self { set, known: known.to_vec(), saved: saved.clone() });
                }
            }
        }
        conflicts
    }
}

impl State {
    /// Returns the number of new sets. Known sets get no tenure, because a wrong one would void real proofs.
    pub(crate) fn import_sets(
        &mut self,
        sets: &[EarlierSets],
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let mut sets = sets.to_vec();
        for new in &mut sets {
            if let Some((limits, known)) = new.limits.as_mut().zip(self.records.validators.earlier_of(new.genesis)) {
                known.sets.iter().for_each(|(version, _)| _ = limits.tenures.remove(version));
            }
        }

        let Some(facts) = self.new_record_facts(RecordFacts { sets, ..RecordFacts::default() }) else {
            return Ok(Reply::Changed { count: 0 });
        };
        let admin = if self.has(Feature::IncarnationEnds) { Some(decision) } else { None };
        self.add_record_facts_by(&facts, admin, effects)?;

        let count: u64 = facts.sets.iter().map(|incarnation| incarnation.sets.len() as u64).sum();
        decision.log_change(ChangeSubject::ImportedSets, String::new(), count.to_string(), effects);
        Ok(Reply::Changed { count })
    }

    /// Like [`Self::import_sets`], but the imported keys win each [`KeyConflict`].
    pub(crate) fn import_and_replace_sets(
        &mut self,
        sets: &[EarlierSets],
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let conflicts = KeyConflict::between(self.records.validators.earlier_sets(), sets);
        if conflicts.is_empty() {
            return self.import_sets(sets, decision, effects);
        }

        // A rejection must change nothing, so the space for both steps is checked before the first one.
        let new = self.new_record_facts(RecordFacts { sets: sets.to_vec(), ..RecordFacts::default() });
        let replacements: usize = conflicts.iter().map(|conflict| conflict.saved.len() + 2 * TENURE_KEYS).sum();
        self.records.validators.check_keys(replacements + new.map_or(0, |facts| facts.count_keys()))?;
        let reply = self.import_sets(sets, decision, effects)?;

        for conflict in conflicts {
            self.replace_set_keys(&conflict, sets);
            let KeyConflict { set, known, saved } = conflict;
            decision.log_change(ChangeSubject::SetKeys(set), keys_text(&known), keys_text(&saved), effects);
        }
        self.publish_keys(effects);
        Ok(reply)
    }

    /// The known tenure says what the other keys have sealed, so the imported one replaces it, or the set stays open.
    fn replace_set_keys(&mut self, conflict: &KeyConflict, imported: &[EarlierSets]) {
        let SetId { genesis, version } = conflict.set;
        let limits = imported.iter().find(|it| it.genesis == genesis).and_then(|it| it.limits.as_ref());
        let tenure = limits.and_then(|limits| limits.tenures.get(&version));

        let earlier =
            self.records.validators_mut().earlier_of_mut(genesis).expect("a conflict is about a known incarnation");
        for (_, keys) in earlier.sets.iter_mut().filter(|(known, _)| *known == version) {
            keys.clone_from(&conflict.saved);
        }
        if earlier.is_reopened(version) {
            return;
        }

        let tenures = &mut earlier.limits.get_or_insert_default().tenures;
        tenures.remove(&version);
        tenures.extend(tenure.map(|tenure| (version, *tenure)));
    }
}

fn keys_text(keys: &[NodeId]) -> String {
    keys.iter().map(ToString::to_string).collect::<Vec<_>>().join(" ")
}
