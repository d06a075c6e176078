#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]

use pingward_sdk::testing::{Cluster, describe};

use super::*;

fn config(rules: &str) -> String {
    format!(r#"{{"rules":[{rules}]}}"#)
}

fn refused(rules: &str) -> String {
    describe::<Table>(&config(rules)).unwrap_err()
}

#[test]
fn the_first_rule_that_matches_pays() {
    let config = config(r#"{"class":2,"max_rtt":"50ms","points":20},{"points":10}"#);
    let mut cluster = Cluster::new(6);
    cluster.members.class = vec![2, 2, 2, 1, 2, 2];
    cluster.members.rtt_us = vec![50_000, 50_001, 0, 1, 1, 1];
    assert_eq!(cluster.settle::<Table>(&config, "++++-?").unwrap(), [20, 10, 10, 10, 0, 0]);
}

#[test]
fn an_age_is_a_time_at_any_length_of_a_round() {
    for (interval_ms, rounds) in [(500, 7_200), (3_600_000, 1)] {
        let mut cluster = Cluster::new(2);
        cluster.round.interval_ms = interval_ms;
        cluster.members.age = vec![rounds - 1, rounds];
        assert_eq!(cluster.settle::<Table>(&config(r#"{"min_age":"1h","points":3}"#), "++").unwrap(), [0, 3]);
    }
}

#[test]
fn a_rule_behind_wider_rules_is_refused() {
    for (rules, start) in [
        (r#"{"points":1},{"class":2,"points":2}"#, "rule 2 can never match, because rule 1 matches"),
        (r#"{"max_rtt":"1s","points":1},{"max_rtt":"1000ms","class":1,"points":2}"#, "rule 2 can never match"),
        (r#"{"max_rtt":"50us","points":1}"#, "rule 1: it can never match, because supers report no round trip"),
        (r#"{"labels":{"a":"x,y"},"points":1},{"labels":{"a":"X","b":1},"points":2}"#, "rule 2 can never match"),
        (r#"{"min_labels":{"a":5},"points":1},{"min_labels":{"a":6},"points":2}"#, "rule 2 can never match"),
        (r#"{"min_labels":{"a":"5"},"points":1}"#, "rule 1: `a` in `min_labels` must be a whole number"),
        (r#"{"min_labels":{"a":1,"b":1,"c":1,"d":1},"points":1}"#, "rule 1: a table can have at most 3 labels"),
        (r#"{"min_age":"1d","points":1},{"min_age":"2d","points":2}"#, "rule 2 can never match"),
        (
            r#"{"standing":"good","points":1},{"standing":["warned","probation"],"points":2},{"points":3}"#,
            "rule 3 can never match, because rule 1 or rule 2 matches",
        ),
        (
            r#"{"max_value":4,"points":1},{"min_value":5,"points":2},{"min_value":0,"max_value":9,"points":3}"#,
            "rule 3 can never match, because rule 1 or rule 2 matches",
        ),
    ] {
        assert!(refused(rules).starts_with(start), "{}", refused(rules));
    }
}

#[test]
fn a_rule_with_members_of_its_own_is_accepted() {
    for rules in [
        r#"{"labels":{"a":"x"},"points":1},{"labels":{"a":"x,y"},"points":2},{"labels":{"b":"x"},"points":3}"#,
        r#"{"class":0,"points":1},{"points":2}"#,
        r#"{"max_rtt":"50ms","points":1},{"max_rtt":"51ms","points":2},{"points":0}"#,
        r#"{"min_age":"2d","points":1},{"min_age":"1d","points":2}"#,
        r#"{"max_value":4,"points":1},{"min_value":6,"points":2},{"min_value":0,"max_value":9,"points":3}"#,
        r#"{"max_value":4,"points":1},{"min_value":5,"points":2},{"points":3}"#,
    ] {
        assert_eq!(describe::<Table>(&config(rules)).err(), None, "{rules}");
    }
}

#[test]
fn a_bad_rule_is_refused_with_its_number() {
    for (rules, start) in [
        ("", "`rules` must be a list of 1 to 32 rules"),
        ("7", "rule 1: a rule must be a table"),
        (r#"{"class":1,"points":1},{"max_rt":"1s"}"#, "rule 2: unknown key `max_rt`; did you mean `max_rtt`?"),
        (r#"{"country":1}"#, "rule 1: unknown key `country`; a rule knows `class`, `labels`"),
        (r#"{"labels":"NZ","points":1}"#, "rule 1: `labels` must be a table"),
        (r#"{"labels":{"Country":"NZ"},"points":1}"#, "rule 1: the label `Country` must begin with a letter"),
        (r#"{"labels":{"country":" ,"},"points":1}"#, "rule 1: the label `country` needs a text"),
        (r#"{"labels":{"a":1,"b":1,"c":1,"d":1,"e":1,"f":1,"g":1,"h":1,"i":1}}"#, "rule 1: a table can read at most 8"),
        (r#"{"class":1}"#, "rule 1: `points` is missing"),
        (r#"{"max_rtt":50,"points":1}"#, "rule 1: `max_rtt` must be a duration such as \"50ms\""),
        (r#"{"standing":"suspended","points":1}"#, "rule 1: a suspended member is never paid"),
        (r#"{"standing":[],"points":1}"#, "rule 1: `standing` must be"),
        (r#"{"min_value":2,"max_value":-1,"points":1}"#, "rule 1: it can never match, because `min_value` (2)"),
        (r#"{"points":1001}"#, "rule 1: `points` is 1001, above `max_points` (1000)"),
    ] {
        assert!(refused(rules).starts_with(start), "{}", refused(rules));
    }

    assert!(describe::<Table>(r#"{"max_points":5000,"rules":[{"points":5000}]}"#).is_ok());
}

#[test]
fn the_largest_table_fits_the_limits_for_reasons() {
    let rule = |class: u32| {
        format!(
            r#"{{"class":{class},"max_rtt":"315359999999999us","standing":["good","warned","probation"],
            "min_age":"315359999999999us","min_value":-9000000000000000000,"max_value":9000000000000000000,"points":1000}}"#
        )
    };

    let rules: Vec<String> = (0..32).map(|index| rule(u32::MAX - index)).collect();
    let reasons = describe::<Table>(&config(&rules.join(","))).unwrap().reasons;
    assert!(reasons.len() <= 1_000 && reasons.iter().all(|text| text.len() <= REASON_BYTES));
}

#[test]
fn a_reason_leaves_out_the_invisible_characters_of_a_label() {
    let reasons = describe::<Table>(&config("{\"labels\":{\"city\":\"a\u{200c}b\"},\"points\":1}")).unwrap().reasons;
    assert!(reasons.iter().any(|text| text.contains("ab")) && !reasons.concat().contains('\u{200c}'), "{reasons:?}");
}

#[test]
fn a_fee_that_the_host_would_ignore_is_refused() {
    for key in ["record_fee", "record_fee_kib"] {
        let with = |value: &str| describe::<Table>(&format!(r#"{{"{key}":{value}}}"#));
        assert!(with("1000").is_ok());

        for wrong in ["1001", "-1", "0.5"] {
            assert!(with(wrong).unwrap_err().contains(key), "{wrong}");
        }
    }
}
