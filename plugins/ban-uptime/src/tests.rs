#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]

use pingward_sdk::testing::{Cluster, describe};

use super::*;

const HOUR_MS: u64 = 3_600_000;

fn member(interval_ms: u64) -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.round.interval_ms = interval_ms;
    cluster
}

/// Runs a round for each letter, and returns the standing after the last one.
fn run(cluster: &mut Cluster, config: &str, seen: &str) -> Standing {
    for letter in seen.chars() {
        cluster.judge::<Uptime>(config, &letter.to_string()).unwrap();
    }
    cluster.standing(0)
}

#[test]
fn the_limits_are_times_at_any_length_of_a_round() {
    for (window, interval_ms) in [("50s", 500), ("1000s", 10_000), ("100h", HOUR_MS)] {
        let config = format!(r#"{{"window":"{window}"}}"#);
        let mut cluster = member(interval_ms);

        assert_eq!(run(&mut cluster, &config, &("+".repeat(150) + &"-".repeat(10))), Standing::Good);
        assert_eq!(run(&mut cluster, &config, "-"), Standing::Warned);
        assert_eq!(run(&mut cluster, &config, &"-".repeat(9)), Standing::Warned);
        assert_eq!(run(&mut cluster, &config, "-"), Standing::Banned);
        assert_eq!(u64::from(cluster.until[0]) * interval_ms, HOUR_MS);
    }
}

#[test]
fn time_away_counts_once_and_only_since_the_last_fresh_start() {
    let mut cluster = member(HOUR_MS);
    let mut back_after = |total_hours: i64, seen| {
        cluster.set_column(extra::AWAY_MS, &[total_hours * HOUR_MS as i64]);
        (run(&mut cluster, "{}", seen), cluster.members.strikes[0])
    };

    assert_eq!(back_after(100, "++++++++++"), (Standing::Good, 0));
    assert_eq!(back_after(103, "?++"), (Standing::Warned, 3));
    assert_eq!(back_after(105, "+"), (Standing::Banned, 5));
}

#[test]
fn downtime_leaves_the_window() {
    let mut cluster = member(HOUR_MS);
    assert_eq!(run(&mut cluster, "{}", &format!("---{}", "+".repeat(21))), Standing::Warned);
    assert_eq!(run(&mut cluster, "{}", "+"), Standing::Good);
    assert_eq!(cluster.members.strikes, [2]);
}

#[test]
fn the_stored_downtime_is_never_above_the_real_one() {
    for (window_ms, round_ms) in [(10_000, 500), (100_000, 700), (24 * HOUR_MS, HOUR_MS), (10_000, HOUR_MS)] {
        let mut block = [0; window::BYTES as usize];
        let mut history = Vec::new();
        for round in 0..2_000_u32 {
            history.push(round.wrapping_mul(2_654_435_761) >> 29 < 3);
            let period = Period { ms: round_ms, rounds: 1, is_down: history[round as usize] };
            let stored = window::record(&mut block, window_ms, period).down_ms;

            let in_window = |(age, _): (u64, _)| window_ms.saturating_sub(age * round_ms).min(round_ms);
            let real: u64 = (0..).zip(history.iter().rev()).filter(|(_, is_down)| **is_down).map(in_window).sum();
            assert!(stored <= real && real - stored <= window_ms / 48 + 48, "{window_ms} {round}: {stored} {real}");
        }
    }
}

#[test]
fn a_dead_new_member_is_banned_but_not_before_its_tenth_round() {
    let mut cluster = member(HOUR_MS);
    assert_eq!(run(&mut cluster, "{}", "---------"), Standing::Good);
    assert_eq!(run(&mut cluster, "{}", "-"), Standing::Banned);
    // The host may defer a ban, so the policy must ask again.
    assert_eq!(run(&mut cluster, "{}", "+"), Standing::Banned);
}

#[test]
fn unknown_suspect_and_excused_rounds_change_nothing() {
    let mut cluster = member(HOUR_MS);
    run(&mut cluster, "{}", "+++++++---");
    let memory = cluster.memory.clone();
    assert_eq!(run(&mut cluster, "{}", &"?m".repeat(30)), Standing::Warned);

    cluster.round.suspect = true;
    assert_eq!(run(&mut cluster, "{}", &"-+".repeat(30)), Standing::Warned);
    assert_eq!(cluster.memory, memory);
}

#[test]
fn a_jump_of_the_clock_counts_as_one_round() {
    let mut cluster = member(10_000);
    run(&mut cluster, "{}", &"+".repeat(20));
    cluster.round.now_ms += 1_000 * HOUR_MS;
    cluster.round.elapsed_ms = 1_000 * HOUR_MS;
    assert_eq!((run(&mut cluster, "{}", "-"), cluster.members.strikes[0]), (Standing::Good, 1));
}

#[test]
fn only_another_window_discards_the_memory() {
    let schema = |config| describe::<Uptime>(config).unwrap().memory_schema;
    assert_eq!(schema("{}"), schema(r#"{"window":"24h","ban_below":"50%"}"#));
    assert_ne!(schema("{}"), schema(r#"{"window":"1h"}"#));
}

#[test]
fn percentages_are_read_as_people_write_them() {
    let read = |value: &str| Share::read(&mut Config::parse(&format!(r#"{{"a":{value}}}"#)).unwrap(), "a", 0);
    for (value, shown) in
        [(r#""80%""#, "80 %"), (r#"" 99.95 % ""#, "99.95 %"), (r#""100.0%""#, "100 %"), (r#""0%""#, "0 %")]
    {
        assert_eq!(read(value).unwrap().to_string(), shown);
    }

    for wrong in ["80", "0.8", r#""80""#, r#""%""#, r#""-1%""#, r#""100.1%""#, r#""1.00001%""#, r#""9999999999%""#] {
        assert!(read(wrong).unwrap_err().contains("must be a percentage"), "{wrong}");
    }
}

#[test]
fn a_bad_config_is_refused_with_the_reason() {
    for (config, start) in [
        (r#"{"ban_below":"95%"}"#, "`warn_below` (90 %) is under `ban_below` (95 %)"),
        (r#"{"ban_below":"0.8%"}"#, "`ban_below` is 0.8 %; it may be 3 % to 100 %"),
        (r#"{"window":"1s"}"#, "`window` is 1 s; it may be 10 s to 365 days"),
        (r#"{"ban_for":"31d"}"#, "`ban_for` is 31 days; it may be at most 30 days"),
        (r#"{"windw":"1d"}"#, "unknown key `windw`; did you mean `window`?"),
    ] {
        let why = describe::<Uptime>(config).unwrap_err();
        assert!(why.starts_with(start), "{why}");
    }
}

#[test]
fn no_warning_is_announced_where_a_ban_comes_first() {
    let reasons = describe::<Uptime>(r#"{"warn_below":"80%","ban_below":"80%"}"#).unwrap().reasons;
    assert!(reasons.iter().any(|reason| reason.ends_with("is under 90 %; a ban follows below 80 %")), "{reasons:?}");
    assert!(!reasons.iter().any(|reason| reason.contains("warn")), "{reasons:?}");
}
