use api::text::format_utc;
use kernel::model::settings::page::PageChange;
use kernel::{Operation, Settings};

use super::*;
use crate::alerts::Wording as _;
use crate::test_cluster::TestCluster;

impl OutageWatch {
    fn alerts(&self) -> Vec<Alert> {
        self.facts.iter().map(|facts| facts.alert().about(&facts.about)).collect()
    }
}

/// A network of 20 providers with `size` nodes each. The first providers have these numbers of failing nodes.
fn parts(size: u64, failing: &[u64]) -> Parts {
    let part = |group, total, failing| Part {
        group,
        expected: total,
        banned_by_operator: 0,
        failing,
        banned: 0,
        up: total - failing,
        total,
        since_ms: None,
    };
    let mut parts = Parts::from([(NETWORK.to_owned(), part(None, 20 * size, failing.iter().sum()))]);
    for (number, failing) in failing.iter().copied().enumerate() {
        let value = format!("host{number}");
        let key = format!("provider={value}");
        let group = GroupCount { label: "provider".into(), value, up: size - failing, total: size };
        parts.insert(key, part(Some(group), size, failing));
    }
    parts
}

/// Evaluates equal rounds, and returns the number of alerts after each one.
fn play(watch: &mut OutageWatch, parts: &Parts, rounds: usize) -> String {
    let after_round = |_| {
        watch.evaluate(parts, CALM_ROUNDS);
        watch.alerts().len().to_string()
    };
    (0..rounds).map(after_round).collect()
}

fn restart(watch: &OutageWatch) -> OutageWatch {
    OutageWatch::resume(serde_json::from_str(&serde_json::to_string(watch.open()).unwrap()).unwrap())
}

#[test]
fn a_group_has_one_alert_until_it_has_recovered_for_some_rounds() {
    let watch = &mut OutageWatch::default();
    assert_eq!(play(watch, &parts(500, &[125]), 3), "000");
    assert_eq!(play(watch, &parts(500, &[500]), 3), "011");
    assert_eq!(watch.alerts()[0].summary, "large outage: provider host0: 0 of 500 up");
    assert!(watch.alerts()[0].hint.starts_with("`pingward nodes --state not_up --label provider=host0`"));

    assert_eq!(play(watch, &parts(500, &[51]), 12), "111111111111");
    assert_eq!(play(watch, &parts(500, &[0]), 9), "111111111");
    assert!(watch.is_ending(&watch.alerts()[0]) && watch.alerts()[0].hint.contains("bans lift --label provider=host0"));
    assert_eq!(play(watch, &parts(500, &[500]), 1), "1");
    assert!(!watch.is_ending(&watch.alerts()[0]));
    assert_eq!(play(watch, &parts(500, &[50]), 11), "11111111100");
}

#[test]
fn parts_that_fail_together_share_an_alert_and_a_later_one_has_its_own() {
    let watch = &mut OutageWatch::default();
    assert_eq!(play(watch, &parts(500, &[200, 100, 100]), 1), "0");
    assert_eq!(play(watch, &parts(500, &[500, 500, 400]), 1), "1");
    assert_eq!(play(watch, &parts(500, &[500, 500, 400, 300]), 5), "11111");
    let summary = "large outage: 1700 of 10000 nodes are down; provider host0: 0 of 500 up; provider host1: 0 of 500 up; \
                   provider host2: 100 of 500 up; and 1 other group";
    assert_eq!(watch.alerts()[0].summary, summary);

    assert_eq!(play(watch, &parts(500, &[0, 500]), 12), "111111111111");
    assert_eq!(play(watch, &parts(500, &[0, 500, 0, 0, 500]), 2), "12");
    assert_eq!(Vec::from_iter(watch.alerts().iter().map(|alert| &alert.about)), [NETWORK, "provider=host4"]);
}

#[test]
fn a_long_outage_does_not_hide_that_a_recovered_part_fails_again() {
    let watch = &mut OutageWatch::default();
    assert_eq!(play(watch, &parts(500, &[500, 400]), 2), "01");
    assert_eq!(play(watch, &parts(500, &[0, 400]), 10), "1111111111");
    assert_eq!(play(watch, &parts(500, &[500, 400]), 2), "12");
    assert_eq!(
        Vec::from_iter(watch.alerts().iter().map(|alert| &alert.about)),
        ["provider=host0", "provider=host0 (again)"]
    );
    assert_eq!(watch.alerts()[1].summary, "large outage (again): provider host0: 0 of 500 up");
}

#[test]
fn an_alert_outlasts_the_day_for_which_dead_nodes_are_expected() {
    let after_a_day = |total| {
        let mut parts = parts(500, &[500]);
        parts.values_mut().for_each(|part| (part.expected, part.failing) = (part.up, 0));
        parts.get_mut("provider=host0").unwrap().total = total;
        parts
    };
    let watch = &mut OutageWatch::default();
    assert_eq!(play(watch, &parts(500, &[500]), 2), "01");
    assert_eq!(play(watch, &after_a_day(500), 11), "11111111111");

    let restarted = &mut restart(watch);
    assert_eq!(play(restarted, &after_a_day(500), 11), "11111111111");
    assert_eq!(play(restarted, &after_a_day(0), 10), "1111111110", "the operator has dropped the nodes");
}

#[test]
fn ordinary_failures_small_groups_and_small_networks_cause_no_alert() {
    for parts in [parts(500, &[18; 20]), parts(19, &[19]), parts(20, &[9]), parts(2, &[2; 20])] {
        assert_eq!(play(&mut OutageWatch::default(), &parts, 3), "000", "{parts:?}");
    }
    assert_eq!(play(&mut OutageWatch::default(), &parts(5, &[5, 5, 5, 3]), 3), "011");
}

#[test]
fn a_restart_keeps_all_parts_of_an_alert_with_their_sizes() {
    let watch = &mut OutageWatch::default();
    assert_eq!(play(watch, &parts(500, &[490, 490, 490]), 6), "011111");

    let mut after_a_day = parts(500, &[490, 490, 490]);
    after_a_day.values_mut().for_each(|part| (part.expected, part.failing) = (part.up, 0));
    for parts in [after_a_day, parts(500, &[0, 100])] {
        let restarted = &mut restart(watch);
        assert_eq!(play(restarted, &parts, 12), "111111111111");
        assert_eq!(restarted.alerts()[0].about, NETWORK);
    }
}

#[test]
fn the_alert_has_the_time_at_which_most_of_the_group_failed() {
    let mut cluster = TestCluster::new(Settings::default(), 200);
    let provider = cluster.nodes[..20].to_vec();
    for node in provider.iter().copied() {
        assert!(cluster.operate(Operation::SetLabels { node, labels: vec![("provider".into(), "Host7".into())] }));
    }
    let page = PageChange { group_by: Some("provider".into()), ..PageChange::default() };
    assert!(cluster.operate(Operation::SetPage(Box::new(page))));

    let mut watch = OutageWatch::default();
    let mut settle = |cluster: &mut TestCluster| {
        cluster.settle(0);
        watch.update(&cluster.state)
    };
    cluster.down.insert(provider[0]);
    (0..3).for_each(|_| assert_eq!(settle(&mut cluster), []));

    let since = format_utc(cluster.state.rounds.settled_ms);
    cluster.down.extend(provider);
    (0..2).for_each(|_| assert_eq!(settle(&mut cluster), []));
    let alerts = settle(&mut cluster);
    assert_eq!(alerts[0].alert().summary, format!("large outage: provider Host7: 0 of 20 up (since {since})"));
    assert_eq!(OutageWatch::default().update(&cluster.state), alerts, "a super that starts agrees at once");
}

#[test]
fn the_alert_says_if_a_policys_bans_are_its_cause() {
    let mut parts = parts(5, &[5; 4]);
    parts.get_mut(NETWORK).unwrap().banned = 20;
    let watch = &mut OutageWatch::default();
    assert_eq!(play(watch, &parts, 2), "01");
    assert!(watch.alerts()[0].summary.ends_with("because of bans"), "{:?}", watch.alerts());
}

/// Settles rounds, and returns the number of alerts after each one.
fn settle(watch: &mut OutageWatch, cluster: &mut TestCluster, rounds: usize) -> String {
    let after_round = |_| {
        cluster.settle(0);
        watch.update(&cluster.state).len().to_string()
    };
    (0..rounds).map(after_round).collect()
}

#[test]
fn an_operators_ban_is_no_outage_and_hides_none() {
    let cluster = &mut TestCluster::new(Settings::default(), 60);
    let watch = &mut OutageWatch::default();
    assert_eq!(settle(watch, cluster, 1), "0");
    assert!(cluster.operate(Operation::BanNodes { nodes: cluster.nodes[..12].to_vec(), rounds: 50 }));
    assert_eq!(settle(watch, cluster, 5), "00000");

    cluster.down.extend(cluster.nodes[20..31].to_vec());
    assert_eq!(settle(watch, cluster, 3), "001");
    assert!(watch.alerts()[0].summary.starts_with("large outage: 11 of 48 nodes are down"), "{:?}", watch.alerts());
}

#[test]
fn banning_the_failed_nodes_ends_the_alert() {
    let cluster = &mut TestCluster::new(Settings::default(), 70);
    let watch = &mut OutageWatch::default();
    let failed = cluster.nodes[..40].to_vec();
    cluster.down.extend(failed.clone());
    assert!(settle(watch, cluster, 3).ends_with('1'));

    assert!(cluster.operate(Operation::BanNodes { nodes: failed, rounds: 50 }));
    assert!(settle(watch, cluster, 12).ends_with('0'));
}

#[test]
fn nodes_get_a_few_rounds_to_return_from_a_lifted_ban() {
    let cluster = &mut TestCluster::new(Settings::default(), 70);
    let watch = &mut OutageWatch::default();
    let banned = cluster.nodes[..12].to_vec();
    assert!(cluster.operate(Operation::BanNodes { nodes: banned.clone(), rounds: 50 }));
    assert_eq!(settle(watch, cluster, 4), "0000");

    assert!(cluster.operate(Operation::LiftNodes(banned.clone())));
    assert_eq!(settle(watch, cluster, 4), "0000");

    cluster.down.extend(banned);
    assert!(settle(watch, cluster, 4).ends_with('1'));
}

/// A network of 100 nodes without groups.
fn network(failing: u64) -> Parts {
    let mut parts = parts(5, &[]);
    let network = parts.get_mut(NETWORK).unwrap();
    (network.failing, network.up) = (failing, 100 - failing);
    parts
}

#[test]
fn an_outage_that_doubles_gets_a_further_alert_that_ends_with_the_first() {
    let watch = &mut OutageWatch::default();
    assert_eq!(play(watch, &network(11), 6), "011111");
    assert_eq!(play(watch, &network(21), 3), "111");

    let watch = &mut restart(watch);
    assert_eq!(play(watch, &network(22), 6), "122222");
    assert_eq!(watch.alerts()[1].summary, "large outage (again): 22 of 100 nodes are down");
    assert_ne!(watch.alerts()[0].about, watch.alerts()[1].about);
    assert_eq!(watch.alerts()[1].labels, [("rank", "2".to_owned())]);

    assert_eq!(play(watch, &network(43), 3), "222");
    assert_eq!(play(watch, &network(11), 11), "22222222222");
    assert_eq!(watch.alerts()[1].summary, "large outage (again): 11 of 100 nodes are down");
    assert_eq!(play(watch, &network(0), 10), "2222222220");
}

#[test]
fn an_alert_that_has_just_begun_takes_in_no_outage_of_twice_its_size() {
    let watch = &mut OutageWatch::default();
    assert_eq!(play(watch, &network(11), 2), "01");
    assert_eq!(play(watch, &network(35), 3), "122");

    let watch = &mut OutageWatch::default();
    assert_eq!(play(watch, &parts(500, &[130]), 2), "01");
    assert_eq!(play(watch, &parts(500, &[130, 500, 500]), 3), "122");
}

#[test]
fn the_remains_of_an_outage_do_not_hide_the_next_one() {
    let watch = &mut OutageWatch::default();
    assert_eq!(play(watch, &network(40), 2), "01");
    assert_eq!(play(watch, &network(8), 9), "111111111");
    assert_eq!(play(watch, &network(40), 3), "111", "a short recovery is the same outage");

    assert_eq!(play(watch, &network(8), 10), "1111111111");
    assert_eq!(play(watch, &network(35), 3), "122");
}

#[test]
fn a_file_without_the_number_of_failing_nodes_repeats_no_alert() {
    let file = r#"[{"about":"","parts":{"":{"size":100,"calm_rounds":0}},"gathering_rounds":0}]"#;
    let watch = &mut OutageWatch::resume(serde_json::from_str(file).unwrap());
    assert_eq!(play(watch, &network(11), 10), "1111111111");
    assert_eq!(play(watch, &network(22), 2), "12");
}
