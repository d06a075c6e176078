use kernel::base::limits::{RECORD_RANGES, TENURE_KEYS, VALIDATOR_KEYS};
use kernel::{Genesis, State};
use views::directory;

use super::*;

const GENESIS: Genesis = Genesis([7; 16]);

/// A state with this number of sets of one key each.
fn state_with(sets: u64, limits: SetLimits) -> State {
    let mut state = State::default();
    state.group.for_test().cluster = ClusterId { id: "lab".into(), genesis: GENESIS };
    state.records.for_test().validators.version = sets;
    state.records.for_test().validators.sets = (1..=sets).map(|version| (version, vec![NodeId([9; 32])])).collect();
    state.records.for_test().validators.limits = Some(limits);
    state
}

/// A tenure of the greatest length, which differs from those of other versions.
fn longest_tenure(version: u64) -> Tenure {
    let span = Some(Span { first: (1 << 52) + version, last: u64::MAX });
    Tenure { records: span, batches: span, rounds: span, times_ms: span, is_unknown: true }
}

#[test]
fn the_largest_directories_fit_the_limit_of_released_nodes() {
    let most_sets = VALIDATOR_KEYS as u64;
    let most_tenures = most_sets / (1 + TENURE_KEYS as u64);
    let decided_ms = 9_999_999_999_999;

    let upgraded = (1..most_sets).map(|version| (version, longest_tenure(0))).collect();
    let all_used = (1..most_tenures).map(|version| (version, longest_tenure(version))).collect();
    let decided =
        (1..most_sets).map(|version| (version, Withdrawal { is_withdrawn: version % 2 == 0, decided_ms })).collect();
    let states = [
        state_with(most_sets, SetLimits { tenures: upgraded, ..SetLimits::default() }),
        state_with(most_tenures, SetLimits { tenures: all_used, ..SetLimits::default() }),
        state_with(most_sets, SetLimits { withdrawals: decided, ..SetLimits::default() }),
    ];

    for mut state in states {
        let numbers = (0..RECORD_RANGES as u64).map(|range| 1_000_000_000 + 2 * range);
        let sealed = numbers.map(|number| (Genesis([1; 16]), number..=number)).collect();
        state.records.for_test().validators.past = Some(PastRecords { sealed, ..PastRecords::default() });

        // The envelope has the payload in base64, and a signature.
        let payload = serde_json::to_vec(&directory(&state, u64::MAX)).unwrap();
        assert!(payload.len().div_ceil(3) * 4 + 1_000 < 4 << 20, "{} bytes", payload.len());
    }
}

#[test]
fn a_later_incarnation_learns_the_limits_from_a_directory() {
    let tenures = [(1, Tenure::unknown(5, 2, 9)), (2, Tenure::unknown(5, 2, 9)), (3, Tenure::default())].into();
    let withdrawals =
        (1..=3).map(|version| (version, Withdrawal { is_withdrawn: version > 1, decided_ms: 8 })).collect();
    let limits = SetLimits { tenures, withdrawals };

    let text = serde_json::to_string(&directory(&state_with(4, limits.clone()), 0)).unwrap();
    let directory: Directory = serde_json::from_str(&text).unwrap();
    let sizes: Vec<usize> = directory.validators.sets.iter().map(|set| set.keys.len()).collect();
    assert_eq!(sizes, [1, 0, 0, 1]);
    assert_eq!(record_facts(&directory).sets[0].limits, Some(limits));
}

#[test]
fn a_directory_without_tenures_limits_its_ended_sets_to_its_records() {
    let mut directory = directory(&state_with(2, SetLimits::default()), 0);
    directory.validators.tenures = None;
    directory.validators.sealed = vec![RecordRange { genesis: GENESIS.to_string(), first: 1, last: 7 }];

    let limits = record_facts(&directory).sets.remove(0).limits.unwrap();
    assert_eq!(limits.tenures, [(1, Tenure::unknown(7, 7, u64::MAX))].into());
}
