use super::*;
use crate::model::access::signed::tests::id;
use crate::model::time::Rewind;
use crate::rules::points::payout::tests::with_address;
use crate::{LogIndex, Reply};

const DAY_MS: u64 = 86_400_000;
/// Rounds of a day.
const DAY: u64 = 1_440;
const INTERVAL_MS: u64 = DAY_MS / DAY;
const ROUND_BYTES: u64 = 3_000;

/// A history of the rounds from `oldest` to `newest`, which all have the same size.
fn usage(oldest: u64, newest: u64) -> HistoryUsage {
    let rounds = newest + 1 - oldest;
    HistoryUsage {
        oldest: RoundId(oldest),
        oldest_ms: (rounds > 0).then_some(oldest * INTERVAL_MS),
        newest: RoundId(newest),
        bytes: rounds * ROUND_BYTES,
        recent_round_bytes: (rounds > 3).then_some(ROUND_BYTES),
        share_percent: 75,
        keyframe_rounds: 256,
    }
}

/// The limit that holds this number of rounds.
const fn limit(rounds: u64) -> u64 {
    rounds * ROUND_BYTES * 4 / 3
}

const IDLE: HistoryDemand =
    HistoryDemand { settled: RoundId(0), interval_ms: INTERVAL_MS, statement_rounds: None, payout_rounds: None };
const SIGNING: HistoryDemand = HistoryDemand { statement_rounds: Some(360), ..IDLE };
const PAYING: HistoryDemand = HistoryDemand { payout_rounds: Some(32 * DAY), ..SIGNING };
const AUDIT: Need = Need { purpose: Purpose::Audit, rounds: 257 };
const STATEMENT: Need = Need { purpose: Purpose::Statement, rounds: 616 };
const PAYOUT: Need = Need { purpose: Purpose::Payout, rounds: 36 * DAY + 256 };

fn shortfall(usage: HistoryUsage, demand: HistoryDemand, capacity: u64) -> Option<Shortfall> {
    Reach::of(&usage, &demand, limit(capacity), false).shortfall
}

#[test]
fn a_full_history_is_compared_with_each_need() {
    let full = |rounds: u64, demand| shortfall(usage(100_001 - rounds, 100_000), demand, rounds);
    assert_eq!(full(257, IDLE), None);
    assert_eq!(full(256, IDLE), Some(Shortfall::LimitTooLow(vec![AUDIT])));
    assert_eq!(full(616, SIGNING), None);
    assert_eq!(full(615, SIGNING), Some(Shortfall::LimitTooLow(vec![STATEMENT])));
    assert_eq!(full(PAYOUT.rounds, PAYING), None);
    assert_eq!(full(PAYOUT.rounds - 1, PAYING), Some(Shortfall::LimitTooLow(vec![PAYOUT])));
    assert_eq!(full(300, PAYING), Some(Shortfall::LimitTooLow(vec![PAYOUT, STATEMENT])));
}

#[test]
fn a_young_cluster_gets_no_warning_until_a_tenth_of_a_low_limit_is_used() {
    for newest in [0, 1, DAY - 1] {
        assert_eq!(shortfall(usage(1, newest), PAYING, 10 * DAY), None, "{newest}");
    }
    let reach = Reach::of(&usage(1, DAY), &PAYING, limit(10 * DAY), false);
    assert_eq!((reach.is_complete, reach.rounds, reach.capacity_rounds), (true, DAY, Some(10 * DAY)));
    assert_eq!(reach.shortfall, Some(Shortfall::LimitTooLow(vec![PAYOUT])), "nine days before the first loss");
    assert_eq!(shortfall(usage(1, 20 * DAY), PAYING, 40 * DAY), None, "short, but complete and with enough space");
}

#[test]
fn the_rate_follows_growth_at_once_and_ignores_the_first_uploads() {
    let capacity = |usage| Reach::of(&usage, &IDLE, limit(100_000), false).capacity_rounds;
    assert_eq!(capacity(usage(1, 2)), None);
    assert_eq!(capacity(HistoryUsage { bytes: 5 << 20, ..usage(1, 20) }), Some(100_000));
    assert_eq!(capacity(HistoryUsage { recent_round_bytes: Some(4 * ROUND_BYTES), ..usage(1, 50_000) }), Some(25_000));
    let with_rare_commands = HistoryUsage { bytes: 2 * 20_000 * ROUND_BYTES, ..usage(1, 20_000) };
    assert_eq!(capacity(with_rare_commands), Some(50_000));
}

#[test]
fn the_recommended_limit_ends_the_alert_and_history_then_refills() {
    let short = usage(90_001, 100_000);
    let enough = Reach::of(&short, &PAYING, limit(10_000), false).sufficient_max_bytes.unwrap();
    assert_eq!(enough, 249 << 20);
    let raised = |usage| Reach::of(&usage, &PAYING, enough, true).shortfall;
    assert_eq!(raised(short), Some(Shortfall::Refilling(vec![PAYOUT])));
    assert_eq!(raised(usage(90_001, 90_000 + PAYOUT.rounds)), None);
}

#[test]
fn a_warning_does_not_flap_at_its_threshold() {
    let is_too_low = |rounds: u64, before| {
        Reach::of(&usage(1_001, 1_000 + rounds), &SIGNING, limit(rounds), before).is_limit_too_low()
    };
    assert_eq!([is_too_low(620, false), is_too_low(620, true), is_too_low(680, true)], [false, true, false]);
}

#[test]
fn a_limit_below_one_round_is_too_low_and_extreme_values_do_not_overflow() {
    let reach = Reach::of(&usage(8, 7), &IDLE, 1 << 20, false);
    assert_eq!((reach.since, reach.rounds, reach.sufficient_max_bytes), (None, 0, None));
    assert!(reach.is_limit_too_low());
    let huge = HistoryUsage { recent_round_bytes: Some(u64::MAX), ..usage(5, 9) };
    let demand = HistoryDemand { payout_rounds: Some(u64::MAX), ..PAYING };
    assert!(Reach::of(&huge, &demand, u64::MAX, true).is_limit_too_low());
}

#[test]
fn rounds_that_are_not_in_the_file_yet_count() {
    let reach = Reach::of(&usage(1, 0), &HistoryDemand { settled: RoundId(3), ..IDLE }, 1 << 20, false);
    assert_eq!((reach.since, reach.rounds, reach.is_complete, reach.shortfall), (None, 3, true, None));
}

/// A state on day `today`, with payouts on these days. Their log indexes are their numbers.
fn paid_on(days: &[u64], today: u64) -> State {
    let mut world = with_address();
    let mut state = world.state.clone();
    let reply = world.operate("", crate::testing::close_payout(&state, "any", 0)).reply;
    let Ok(Reply::Payout { payout, .. }) = reply else { panic!("{reply:?}") };

    for (number, day) in (1..).zip(days) {
        let index = LogIndex(u64::from(number));
        let round = RoundId(day * DAY);
        let time_ms = day * DAY_MS;
        state.ledger.for_test().payouts.insert(number, Payout { number, index, round, time_ms, ..(*payout).clone() });
    }
    (state.rounds.for_test().settled, state.settings.for_test().active.interval_ms) =
        (RoundId(today * DAY), INTERVAL_MS);
    state
}

fn period_days(state: &State) -> Option<u64> {
    HistoryDemand::of(state).payout_rounds.map(|rounds| rounds * state.settings.active.interval_ms / DAY_MS)
}

#[test]
fn the_payout_period_is_the_longer_of_the_usual_and_the_open_one() {
    for (days, today, expected, why) in [
        (&[400][..], 401, Some(31), "one payout shows no period"),
        (&[7, 14, 21], 22, Some(7), "weekly"),
        (&[7, 14, 21], 31, Some(10), "late"),
        (&[30, 60, 61], 62, Some(30), "an extra payout"),
        (&[30, 60, 67, 74, 81], 82, Some(7), "a change from months to weeks"),
        (&[7, 14], 114, Some(100), "very late"),
        (&[7, 14], 115, None, "the cluster has stopped paying"),
        (&[365, 730], 1_000, Some(365), "yearly"),
    ] {
        assert_eq!(period_days(&paid_on(days, today)), expected, "{why}");
    }
}

#[test]
fn a_month_is_assumed_before_the_first_payout_if_most_members_have_an_address() {
    let mut state = paid_on(&[], 500);
    assert_eq!(period_days(&state), None, "one of two members has an address");
    state.members.for_test().by_key.remove(&id(2));
    assert_eq!(period_days(&state), Some(31));
}

#[test]
fn a_jump_of_the_clock_and_longer_rounds_do_not_change_the_payout_period() {
    let mut state = paid_on(&[7, 14], 14);
    state.ledger.for_test().payouts.get_mut(&2).unwrap().time_ms += 3_650 * DAY_MS;
    assert_eq!(period_days(&state), Some(7), "the clock jumped before the second payout");

    state.ledger.for_test().payouts.get_mut(&1).unwrap().time_ms += 3_660 * DAY_MS;
    state.ledger.for_test().payouts.get_mut(&2).unwrap().time_ms = 14 * DAY_MS;
    let rewind = Rewind { index: LogIndex(2), from_ms: 3_667 * DAY_MS, to_ms: 7 * DAY_MS };
    state.clock.for_test().corrections.get_or_insert_default().rewinds.push(rewind);
    assert_eq!(period_days(&state), Some(7), "the time was set back after the first payout");

    state.settings.for_test().active.interval_ms *= 6;
    assert_eq!(period_days(&state), Some(7));
}
