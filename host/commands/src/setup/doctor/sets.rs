//! Names the earlier sets of validators with which fewer keys than today can forge a proof.

use api::directory::Directory;
use trust::KnownSet;

use super::Finding;
use crate::records::sets::withdraw_command;
use crate::text::pluralize;

/// Most sets that the finding names. The next run names further ones.
const NAMED_SETS: usize = 20;

pub(super) fn check(directory: &Directory) -> Option<Finding> {
    let present = directory.validators.set.len();
    let mut sets: Vec<KnownSet<'_>> = trust::known_sets(directory).collect();
    sets.retain(|set| !set.has_known_tenure() && (1..present).contains(&set.entry.keys.len()));
    if sets.is_empty() {
        return None;
    }

    let more = if sets.len() > NAMED_SETS { format!(" and {} more", sets.len() - NAMED_SETS) } else { String::new() };
    sets.truncate(NAMED_SETS);
    let names: Vec<String> =
        sets.iter().map(|set| format!("{} ({})", set.name, pluralize(&set.entry.keys.len(), "key", "keys"))).collect();

    let detail = format!(
        "fewer keys than the present {present} can forge older proofs, because it is unknown what these sets have signed: \
         {}{more}",
        names.join(", ")
    );
    let hint = format!(
        "on a validator, run `pingward record watch --once --json > check.jsonl`. On a super, save `pingward validators keys > check-keys.json`; \
         `pingward verify check.jsonl --keys check-keys.json` then names the sets that your records rely on. \
         Leave those out of `{}`; for them, this warning stays",
        withdraw_command(&sets)
    );
    Some(Finding::warning("validators", detail, hint))
}

#[cfg(test)]
mod tests {
    use kernel::model::records::{SetLimits, Span, Tenure, Validator};
    use kernel::{NodeId, State};

    use super::*;

    #[test]
    fn only_smaller_sets_with_keys_and_an_unknown_tenure_are_named() {
        let keys = |count: u8| (1..=count).map(|number| NodeId([number; 32])).collect::<Vec<_>>();
        let validator = |node| Validator { node, name: String::new(), address: String::new(), has_connected: true };
        let unknown = Tenure::unknown(9, 9, 0);
        let known = Tenure { records: Some(Span::of(1)), ..Tenure::default() };

        let mut state = State::default();
        state.records.for_test().validators.set = keys(3).into_iter().map(validator).collect();
        state.records.for_test().validators.sets = (1..).zip([1, 2, 3, 2, 1, 3].map(keys)).collect();
        let tenures = (1..).zip([unknown, unknown, unknown, known, Tenure::default()]).collect();
        state.records.for_test().validators.limits = Some(SetLimits { tenures, ..SetLimits::default() });

        let finding = check(&views::directory(&state, 0)).unwrap();
        assert!(finding.detail.ends_with(": 1 (1 key), 2 (2 keys)"), "{finding:?}");
    }
}
