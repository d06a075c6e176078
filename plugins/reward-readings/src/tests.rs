#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]

use pingward_sdk::Standing;
use pingward_sdk::extra::NO_NUMBER;
use pingward_sdk::testing::{Cluster, describe};

use super::*;
use crate::number::Millionths;

/// Sets a reading of each member. A text that is no number is a missing reading.
fn set(cluster: &mut Cluster, name: &str, readings: &str) {
    let values = readings.split(' ').map(|text| Millionths::parse(text).map_or(NO_NUMBER, |number| number.0));
    cluster.set_column(&extra::reading(name), &values.collect::<Vec<_>>());
}

/// Members with these temperatures, in the same cell.
fn cell(temperatures: &str) -> Cluster {
    let count = temperatures.split(' ').count();
    let mut cluster = Cluster::new(count as u32);
    set(&mut cluster, "temp", temperatures);
    cluster.set_column("label.cell", &vec![1; count]);
    cluster
}

/// Settles a round in which all members answer.
fn pay(cluster: &mut Cluster, config: &str) -> Vec<i64> {
    let seen = "+".repeat(cluster.round.population as usize);
    cluster.settle::<Readings>(config, &seen).unwrap()
}

fn reasons(cluster: &Cluster, config: &str) -> Vec<String> {
    let texts = describe::<Readings>(config).unwrap().reasons;
    cluster.reasons.iter().map(|reason| texts[usize::from(reason.code()) - 1].clone()).collect()
}

#[test]
fn the_bounds_are_exact_and_part_of_the_range() {
    let config = r#"{"readings":{"temp":{"min":"-3.5","max":40}}}"#;
    let mut cluster = cell("-3.500001 -3.5 40 40.000001 none");

    assert_eq!(pay(&mut cluster, config), [0, 10, 10, 0, 0]);
    let plausible = "reported plausible readings";
    assert_eq!(
        reasons(&cluster, config),
        ["`temp` is below -3.5", plausible, plausible, "`temp` is above 40", "reported no reading `temp`"]
    );
}

#[test]
fn a_reading_far_from_the_median_of_five_earns_nothing() {
    assert_eq!(pay(&mut cell("14.999999 15 20 25 25.000001"), "{}"), [0, 10, 10, 10, 0]);
    assert_eq!(pay(&mut cell("20 20 20 70"), "{}"), [10; 4]);
    // The median of an even number of readings is the mean of the middle two.
    assert_eq!(pay(&mut cell("15.4 15.5 20 21 25.5 25.6"), "{}"), [0, 10, 10, 10, 10, 0]);
}

#[test]
fn only_valid_readings_of_paid_members_count_towards_the_five() {
    assert_eq!(pay(&mut cell("20 20 20 70 81 none"), "{}"), [10, 10, 10, 10, 0, 0]);

    let mut cluster = cell("20 20 20 70 20 20 20");
    cluster.members.standing[4] = Standing::Suspended.code();
    assert_eq!(cluster.settle::<Readings>("{}", "+++++-?").unwrap(), [10, 10, 10, 10, 0, 0, 0]);
    assert_eq!(reasons(&cluster, "{}")[4..], ["is suspended", "did not answer", "was not observed"]);
}

#[test]
fn each_label_has_its_own_median_and_members_without_one_are_not_compared() {
    let mut cluster = cell("0 30 0 0 30 0 0 30 0 0 30 0 30 0 30");
    cluster.set_column("label.cell", &[2, 1, 0].repeat(5));
    assert_eq!(pay(&mut cluster, "{}"), [vec![10; 12], vec![0, 0, 10]].concat());
}

#[test]
fn a_reading_is_stuck_only_if_configured_and_until_it_changes() {
    let config = r#"{"readings":{"temp":{"stuck_after":"30s"}}}"#;
    let mut cluster = cell("0");
    let mut earned = Vec::new();
    // A round without the reading neither counts nor restarts the time.
    for temperature in ["0", "0", "none", "0", "0", "0", "-0.1", "0"] {
        set(&mut cluster, "temp", temperature);
        earned.extend(pay(&mut cluster, config));
    }
    assert_eq!(earned, [10, 10, 0, 10, 0, 0, 10, 10]);

    let mut cluster = cell("0");
    cluster.round.interval_ms = 3_600_000;
    assert!((0..1_000).all(|_| pay(&mut cluster, "{}") == [10]));
}

#[test]
fn each_reading_has_its_own_history_and_the_first_flaw_is_the_reason() {
    let config = r#"{"readings":{"hum":{"stuck_after":"20s"},"pm25":{"min":0},"temp":{"stuck_after":"10s"}}}"#;
    let mut cluster = Cluster::new(4);
    set(&mut cluster, "pm25", "7 7 7 -1");
    for (hum, temp) in [("1 1 1 1", "1 1 1 1"), ("2 1 2 2", "2 2 1 1"), ("3 1 3 3", "3 3 1 1")] {
        set(&mut cluster, "hum", hum);
        set(&mut cluster, "temp", temp);
        pay(&mut cluster, config);
    }

    let flaws = ["`hum` has not changed for 20 s", "`temp` has not changed for 10 s", "`pm25` is below 0"];
    assert_eq!(reasons(&cluster, config)[1..], flaws);
    assert_eq!(cluster.members.earned, [30, 20, 10, 0]);
}

#[test]
fn the_memory_outlasts_new_limits_but_not_other_readings() {
    let schema = |name: &str, limit: &str| {
        let config = format!(r#"{{"readings":{{"{name}":{{"stuck_after":"{limit}"}}}}}}"#);
        describe::<Readings>(&config).unwrap().memory_schema
    };
    assert_eq!(schema("temp", "1h"), schema("temp", "2h"));
    assert_ne!(schema("temp", "1h"), schema("hum", "1h"));
    assert_eq!(describe::<Readings>("{}").unwrap().memory_bytes, 0);
}

#[test]
fn the_largest_config_and_extreme_readings_cause_no_fault() {
    let extreme = "8999999999.999999";
    let rule = format!(r#"{{"min":"-{extreme}","max":"{extreme}","max_deviation":"{extreme}","stuck_after":"1s"}}"#);
    let rules: Vec<String> = (0..8).map(|number| format!(r#""r{number:031}":{rule}"#)).collect();
    let config = format!(r#"{{"label":"{}","readings":{{{}}}}}"#, "l".repeat(32), rules.join(","));
    assert!(describe::<Readings>(&config).unwrap().reasons.iter().all(|reason| reason.len() <= 200));

    let mut cluster = cell("0 0 0 0 0");
    cluster.set_column("reading.temp", &[i64::MAX, i64::MAX, i64::MAX, NO_NUMBER + 1, 0]);
    assert_eq!(pay(&mut cluster, r#"{"readings":{"temp":{"max_deviation":"1"}}}"#), [10, 10, 10, 0, 0]);
}

#[test]
fn numbers_are_read_and_written_exactly() {
    for text in ["0", "-0.5", "100", "21.4", "0.000001", "-9000000000"] {
        assert_eq!(Millionths::parse(text).unwrap().to_string(), text);
    }
    for text in ["", "-", ".5", "1,5", "1.-5", "1e3", "0.0000001", "9000000000.000001", "99999999999999999999"] {
        assert_eq!(Millionths::parse(text), None, "{text}");
    }
}

#[test]
fn an_invalid_config_says_what_to_write() {
    for (config, expected) in [
        (r#"{"readings":{}}"#, "a table of 1 to 8 readings"),
        (r#"{"readings":{"pm2.5":{}}}"#, "reading `pm2.5`: its name must begin with a letter"),
        (r#"{"readings":{"temp":5}}"#, "its checks must be a table"),
        (r#"{"readings":{"temp":{"min":-3.5}}}"#, "reading `temp`: `min` must be a number in quotes"),
        (r#"{"readings":{"temp":{"min":"2","max":"1.5"}}}"#, "`min` (2) is above `max` (1.5)"),
        (r#"{"readings":{"temp":{"max_deviation":"-1"}}}"#, "must be 0 or more"),
        (r#"{"readings":{"temp":{"stuck_after":60}}}"#, "a duration with its unit"),
        (r#"{"readings":{"temp":{"mni":"1"}}}"#, "unknown key `mni`"),
        (r#"{"label":"a=b"}"#, "`label` must begin with a letter"),
    ] {
        let error = describe::<Readings>(config).unwrap_err();
        assert!(error.contains(expected), "{config}: {error}");
    }
}
