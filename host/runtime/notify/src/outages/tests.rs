use api::members::{Cause, CauseKind, ListMembership, NodeDetail};
use kernel::Standing;
use serde_json::json;

use super::*;
use crate::Kind;
use crate::Kind::{Down, Gone, Up};

fn key(number: usize) -> NodeId {
    (1..=u8::MAX).filter_map(|byte| NodeId::checked([byte; 32]).ok()).nth(number).unwrap()
}

/// A node after these rounds: `.` served, `x` failed, `m` maintenance, `s` served while suspended, `d` dropped,
/// `r` runs again after a ban, and waits for its first round.
fn reading(node: NodeId, rounds: &str, interval_ms: u64) -> Reading {
    let served = rounds.trim_end_matches(['x', 'm']).len() as u64;
    let failed = rounds.len() as u64 - served;
    let outage = OutageView {
        round: served + 1,
        from_ms: served * interval_ms,
        until_ms: None,
        duration_ms: failed * interval_ms,
        cause: Cause::new(CauseKind::FailedCheck, Some("answered 404")),
        present_cause: None,
        doubtful: false,
        maintenance: rounds.ends_with('m'),
        never_served: served == 0,
        count: 1,
    };

    let mut detail =
        NodeDetail { outage: (failed > 0).then_some(outage), outage_confirmed: failed > 1, ..NodeDetail::default() };
    detail.node.name = Some("attic".into());
    detail.node.url = Some("https://a.example/".into());
    detail.node.list = Some(ListMembership { name: "mirrors".into(), id: "a".into(), dropped: false });
    detail.node.state.state_since_ms = Some(rounds.trim_end_matches('.').len() as u64 * interval_ms);
    detail.node.state.state = Some(match rounds.chars().next_back() {
        Some('x' | 'r') => NodeState::Down,
        Some('m') => NodeState::Maintenance,
        Some('s') => NodeState::Suspended,
        Some('d') => NodeState::Dropped,
        _ => NodeState::Up,
    });

    Reading::of_detail(node, &detail)
}

/// Plays the rounds of each node that the sender has not seen yet. The sender restarts before each one.
fn play(reported: &mut ReportedOutages, nodes: &[&str], interval_ms: u64) -> Vec<Notification> {
    let keys: Vec<NodeId> = (0..nodes.len()).map(key).collect();
    let mut all = Vec::new();
    for number in reported.last_round().number + 1..=nodes[0].len() as u64 {
        *reported = serde_json::from_value(json!(reported)).unwrap();
        let pairs = keys.iter().zip(nodes);
        let readings: Vec<_> =
            pairs.map(|(key, rounds)| reading(*key, &rounds[..number as usize], interval_ms)).collect();
        all.extend(reported.update(&readings, Round { number, time_ms: number * interval_ms, interval_ms }));
    }
    all
}

/// The round and the kind of each notification.
fn sent(nodes: &[&str], interval_ms: u64) -> Vec<(u64, Kind)> {
    let all = play(&mut ReportedOutages::default(), nodes, interval_ms);
    all.iter().map(|one| (one.time_ms / interval_ms, one.kind)).collect()
}

fn texts(rounds: &str) -> Vec<String> {
    let all = play(&mut ReportedOutages::default(), &[rounds], 1_000);
    all.iter().map(|one| one.text.split_once(") ").unwrap().1.into()).collect()
}

#[test]
fn an_outage_and_its_end_are_reported_once() {
    let cure = CauseKind::FailedCheck.cure();
    let down = format!("is down: it failed its check: answered 404. The outage began at 1970-01-01 00:00:01Z. {cure}");
    assert_eq!(texts(".xxxxxx....."), [down.as_str(), "is back after 6 s (state: up)"]);
    assert_eq!(sent(&[".xx...."], 1_000), [(4, Down), (5, Up)]);
}

#[test]
fn a_node_whose_ban_was_lifted_is_back_only_when_it_serves() {
    assert_eq!(sent(&[".xxxrrr"], 1_000), [(4, Down)]);
    let texts = texts(".xxxrrr...");
    assert!(texts.len() == 2 && texts[1].ends_with("(state: up)"), "{texts:?}");
}

#[test]
fn single_misses_and_maintenance_wake_nobody() {
    assert_eq!(sent(&[".x.x.x..mmmmm..."], 1_000), []);
    assert_eq!(sent(&[".xxxmmmmxx..."], 1_000), [(4, Down), (12, Up)]);
}

#[test]
fn a_row_that_never_passed_is_reported_once() {
    let texts = texts("xxxxxxxxxx...");
    assert!(texts[0].contains("answered 404. It has never served."), "{texts:?}");
    assert_eq!(texts[1..], ["serves for the first time (state: up)"]);
}

#[test]
fn the_json_has_the_row_the_url_and_the_outage() {
    let all = json!(play(&mut ReportedOutages::default(), &[".xxx..."], 1_000));
    for (one, state) in [(&all[0], "down"), (&all[1], "up")] {
        assert_eq!([&one["list"]["name"], &one["list"]["id"], &one["url"]], ["mirrors", "a", "https://a.example/"]);
        assert_eq!([&one["kind"], &one["state"]], [state; 2]);
    }
    assert_eq!(all[1]["outage"]["until_ms"], 4_000);
}

#[test]
fn a_fault_that_shows_in_two_rounds_is_reported_in_one() {
    let nodes = [".xxxxxx.....", "..xxxxxx...."];
    assert_eq!(sent(&nodes, 1_000), [(5, Down), (5, Down), (10, Up), (10, Up)]);
    assert_eq!(sent(&nodes, LONG_ROUND_MS), [(4, Down), (4, Down), (9, Up), (9, Up)]);
}

#[test]
fn a_lone_change_does_not_wait_for_a_long_round() {
    assert_eq!(sent(&[".xxxx.."], LONG_ROUND_MS), [(3, Down), (6, Up)]);
}

#[test]
fn a_node_that_leaves_while_it_is_down_gets_an_end() {
    assert_eq!(texts(".xxxddd")[1..], ["is dropped, which ends its outage"]);
    assert_eq!(sent(&["...ddd"], 1_000), []);

    let reported = &mut ReportedOutages::default();
    play(reported, &[".xxx"], 1_000);
    reported.replace_key(key(0), key(1));

    assert_eq!(reported.forget(key(0), 9_000), None);
    let end = reported.forget(key(1), 9_000).unwrap();
    assert!(end.kind == Gone && end.text.ends_with("is no longer in the network, which ends its outage"), "{end:?}");
    assert_eq!(reported.nodes().count(), 0);
}

#[test]
fn a_node_that_flaps_falls_silent_and_its_last_word_is_true() {
    let flapping = "....xxx".repeat(20);
    let broken = texts(&(flapping.clone() + "xxxxxxxxxxxx"));
    assert_eq!(broken.len(), 7);
    assert!(broken[6].contains("It keeps failing, so the next message comes when it has served for 10 s"));

    let repaired = texts(&(flapping + "............"));
    assert_eq!(repaired[7..], ["is back, and has served since 1970-01-01 00:02:20Z (state: up)"]);

    assert_eq!([5, 6, u32::MAX].map(|outages| proof_ms(outages, 1_000)), [20_000, 40_000, STEADY_MS]);
    assert_eq!(
        sent(&[&"xx........".repeat(6)], 3_600_000).len(),
        12,
        "hours of service between outages are no flapping"
    );
}

#[test]
fn the_end_of_a_suspension_is_no_news_even_if_it_outlasts_the_outage() {
    for rounds in [".xxx..", ".xxxss"] {
        let is_symptom = |reported: &mut ReportedOutages, rounds: &str, standing| {
            play(reported, &[rounds], 1_000);
            let reading = reading(key(0), rounds, 1_000);
            let notification =
                reported.annotate(reading.subject(0).standing(standing, None, None, None), &reading).unwrap();
            assert!(notification.list.is_some() && notification.url.is_some());
            notification.is_symptom
        };

        let reported = &mut ReportedOutages::default();
        assert!(is_symptom(reported, ".xxx", Standing::Suspended));
        assert!(is_symptom(reported, rounds, Standing::Good));
        assert!(!is_symptom(reported, rounds, Standing::Suspended), "no outage explains this one");
    }

    assert!(texts(".xxxss")[1].ends_with(", but suspended, without traffic or pay until the ban policy ends that"));
}

#[test]
fn bans_of_one_outage_share_a_message_and_a_second_ban_has_no_text() {
    let reported = &mut ReportedOutages::default();
    let mut messages = Vec::new();
    for number in 2..12 {
        let rounds = format!(".{}", "x".repeat(number - 1));
        let readings = [0, 1, 2].map(|node| reading(key(node), &rounds, 1_000));

        // A guardrail allows one ban in each round, and the first node is banned again.
        let banned = number.checked_sub(6).filter(|at| *at < 4).map(|at| &readings[at % 3]);
        let ban =
            banned.and_then(|it| reported.annotate(it.subject(0).standing(Standing::Banned, None, None, None), it));
        assert!(ban.is_none_or(|ban| ban.is_symptom));

        let round = Round { number: number as u64, time_ms: number as u64 * 1_000, interval_ms: 1_000 };
        messages.push(reported.update(&readings, round).iter().map(|sent| sent.kind).collect::<Vec<_>>());
    }

    messages.retain(|kinds| !kinds.is_empty());
    assert_eq!(messages, [[Down; 3], [Kind::Banned; 3]]);
}

#[test]
fn an_old_outage_that_an_upgrade_finds_has_neither_a_beginning_nor_an_end() {
    let reported = &mut ReportedOutages::default();
    play(reported, &[".x"], 1_000);
    let old = Reading { has_left_long_ago: true, ..reading(key(0), ".xx", 1_000) };
    assert_eq!(reported.update(&[old], Round { number: 3, time_ms: 3_000, interval_ms: 1_000 }), []);
    assert_eq!(play(reported, &[".xxx...."], 1_000), []);
}
