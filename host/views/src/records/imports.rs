//! What an import of saved keys has changed.

use api::directory::{ImportedSets, SetChange, SetChangeKind, SetConflict};
use kernel::NodeId;
use kernel::model::records::{EarlierSets, SetId, Tenure};
use kernel::rules::records::set_import::KeyConflict;

/// Compares a cluster's earlier sets before and after the import of the `saved` ones.
pub fn imported_sets(
    changed: u64,
    before: &[EarlierSets],
    after: &[EarlierSets],
    saved: &[EarlierSets],
) -> ImportedSets {
    let mut sets = Vec::new();
    for new in after {
        let unknown = EarlierSets::new(new.genesis, Vec::new());
        let old = before.iter().find(|old| old.genesis == new.genesis).unwrap_or(&unknown);
        for &(version, _) in &new.sets {
            let set = SetId { genesis: new.genesis, version };
            sets.extend(changes_of(version, old, new).map(|change| SetChange { set: set.to_string(), change }));
        }
    }

    let conflicts = KeyConflict::between(after, saved).into_iter().map(|conflict| SetConflict {
        set: conflict.set.to_string(),
        known: key_texts(&conflict.known),
        saved: key_texts(&conflict.saved),
    });
    ImportedSets { changed, sets, conflicts: conflicts.collect() }
}

fn changes_of(version: u64, old: &EarlierSets, new: &EarlierSets) -> impl Iterator<Item = SetChangeKind> + use<> {
    let old_keys = old.keys_of(version);
    let new_keys = new.keys_of(version).unwrap_or_default();
    let is_added = old_keys.is_none_or(|keys| keys.is_empty() && !new_keys.is_empty());
    // A node's directory omits the keys of a set that the import has withdrawn.
    let is_replaced = !is_added && !new_keys.is_empty() && old_keys != Some(new_keys);

    let is_ended = old_keys.is_some() && tenure(old, version).is_none() && tenure(new, version).is_some();
    let is_newest = new.sets.last().is_some_and(|(newest, _)| *newest == version);
    let has_other_end = old.end.map(|end| end.time_ms) != new.end.map(|end| end.time_ms);

    let changes = [
        (SetChangeKind::Added, is_added),
        (SetChangeKind::Replaced, is_replaced),
        (SetChangeKind::Ended, is_ended && !new.is_reopened(version)),
        (SetChangeKind::Reopened, !old.is_reopened(version) && new.is_reopened(version)),
        (SetChangeKind::Withdrawn, !old.is_withdrawn(version) && new.is_withdrawn(version)),
        (SetChangeKind::Reinstated, old.is_withdrawn(version) && !new.is_withdrawn(version)),
        (SetChangeKind::EndMoved, is_newest && !old.sets.is_empty() && has_other_end),
    ];
    changes.into_iter().filter(|(_, applies)| *applies).map(|(change, _)| change)
}

fn tenure(sets: &EarlierSets, version: u64) -> Option<&Tenure> {
    sets.limits.as_ref()?.tenures.get(&version)
}

fn key_texts(keys: &[NodeId]) -> Vec<String> {
    keys.iter().map(ToString::to_string).collect()
}

#[cfg(test)]
mod tests {
    use kernel::Genesis;
    use kernel::model::records::{IncarnationEnd, SetLimits, Withdrawal};

    use super::*;

    const GENESIS: Genesis = Genesis([7; 16]);

    /// Sets from version 1 on, each with one key.
    fn sets(keys: &[u8], withdrawn: u64) -> EarlierSets {
        let withdrawals = [(withdrawn, Withdrawal { is_withdrawn: true, decided_ms: 1 })].into();
        let limits = Some(SetLimits { withdrawals, ..SetLimits::default() });
        let sets = (1..).zip(keys.iter().map(|key| vec![NodeId([*key; 32])])).collect();
        EarlierSets { limits, ..EarlierSets::new(GENESIS, sets) }
    }

    #[test]
    fn every_change_is_named_with_its_set() {
        use SetChangeKind::{Added, EndMoved, Ended, Reinstated, Reopened, Replaced, Withdrawn};
        let before = [sets(&[1, 2, 3, 4, 5, 6], 1)];
        let mut after = sets(&[1, 2, 9, 4, 5, 6, 7], 2);
        after.limits.as_mut().unwrap().tenures = [(4, Tenure::UNLIMITED), (6, Tenure::default())].into();
        after.reopened = Some([4].into());
        after.end = Some(IncarnationEnd::of_restore(0));

        let result = imported_sets(1, &before, &[after], &[]);
        let expected =
            [(1, Reinstated), (2, Withdrawn), (3, Replaced), (4, Reopened), (6, Ended), (7, Added), (7, EndMoved)];
        let expected = expected.map(|(version, change)| SetChange { set: format!("{GENESIS}:{version}"), change });
        assert_eq!(result.sets, expected);
    }

    #[test]
    fn other_keys_are_a_conflict_and_no_change() {
        let known = [sets(&[1, 2], 1)];
        let result = imported_sets(0, &known, &known, &[sets(&[1, 9], 1)]);

        let [known, saved] = [2, 9].map(|key| vec![NodeId([key; 32]).to_string()]);
        assert_eq!(result.conflicts, [SetConflict { set: format!("{GENESIS}:2"), known, saved }]);
        assert!(result.sets.is_empty());
    }
}
