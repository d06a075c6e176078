//! The lengths are those that fail2ban's `jail.conf` gives for `bantime.multipliers`.
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]

use pingward_sdk::testing::{Cluster, describe};

use super::*;

/// Lets the member miss rounds until it is banned, and then return. Returns the ban's minutes.
fn serve_ban(cluster: &mut Cluster, config: &str) -> u64 {
    for _ in 0..5 {
        assert_ne!(cluster.standing(0), Standing::Banned);
        cluster.judge::<Jail>(config, "-").unwrap();
    }
    assert_eq!(cluster.standing(0), Standing::Banned);

    let length_ms = u64::from(cluster.until[0]) * cluster.round.interval_ms;
    cluster.round.now_ms += length_ms;
    cluster.end_ban(0);
    length_ms / MINUTE_MS
}

#[test]
fn bans_double_until_they_last_ten_hours_and_forty_minutes() {
    let mut cluster = Cluster::new(1);
    assert_eq!([(); 9].map(|()| serve_ban(&mut cluster, "{}")), [10, 20, 40, 80, 160, 320, 640, 640, 640]);
}

#[test]
fn the_steep_factors_lead_from_a_minute_to_two_days() {
    let config = r#"{"ban_minutes":1,"factors":[1,5,30,60,300,720,1440,2880]}"#;
    let mut cluster = Cluster::new(1);
    assert_eq!([(); 9].map(|()| serve_ban(&mut cluster, config)), [1, 5, 30, 60, 300, 720, 1_440, 2_880, 2_880]);
}

#[test]
fn after_a_good_month_bans_grow_from_the_start_again() {
    let mut cluster = Cluster::new(1);
    assert_eq!([(); 3].map(|()| serve_ban(&mut cluster, "{}")), [10, 20, 40]);

    cluster.round.now_ms += 29 * DAY_MS;
    assert_eq!(serve_ban(&mut cluster, "{}"), 80);

    cluster.round.now_ms += 30 * DAY_MS;
    assert_eq!([(); 3].map(|()| serve_ban(&mut cluster, "{}")), [10, 20, 40]);
}

#[test]
fn only_recent_misses_without_an_excuse_count() {
    let mut cluster = Cluster::new(1);
    for seen in "-+-+-m?-".chars() {
        cluster.judge::<Jail>("{}", &seen.to_string()).unwrap();
    }
    assert_eq!((cluster.standing(0), cluster.members.strikes[0]), (Standing::Good, 4));

    cluster.round.now_ms += 10 * MINUTE_MS;
    cluster.judge::<Jail>("{}", "-").unwrap();
    assert_eq!((cluster.standing(0), cluster.members.strikes[0]), (Standing::Good, 1));
}

#[test]
fn factors_must_rise() {
    for factors in ["[]", "[2,2]", "[0]", "[1,1000001]", "3", r#"["1"]"#] {
        assert!(describe::<Jail>(&format!(r#"{{"factors":{factors}}}"#)).unwrap_err().contains("rising whole numbers"));
    }
}
