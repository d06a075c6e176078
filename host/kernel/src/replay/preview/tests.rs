use super::*;
use crate::base::format::format_utc;
use crate::model::members::OwnerAction;
use crate::transcripts::world::{SimulatedRound, World, node, policy};
use crate::{Command, FeatureLevel, Join, Leave, Operation};

/// A cluster that has paid 10 points to each of five members in a round of 10 s.
fn cluster() -> World {
    cluster_at(FeatureLevel::NEWEST)
}

fn cluster_at(level: FeatureLevel) -> World {
    let mut world = World::at_level(level, Settings::default(), &["flat", "strikes"]);
    for name in ["A", "B", "C", "D", "E"] {
        let join = Join { ip: crate::Ip::V4([10, 0, 0, 1]), ..world.join(name) };
        world.apply(Command::Join(join));
    }
    world.settle(&SimulatedRound::default());
    world.settle(&SimulatedRound::default());
    world
}

fn change(setting: &str, value: &str) -> Vec<SettingChange> {
    Vec::from([SettingChange { key: setting.into(), value: value.into() }])
}

/// The number of affected members by setting, and the texts of the effects.
fn effects(world: &World, setting: &str, value: &str) -> (Vec<(&'static str, u64)>, String) {
    let effects = world.state.preview_settings(&change(setting, value)).unwrap();
    let text: Vec<String> = effects.iter().map(|effect| effect.text.clone()).collect();
    (effects.iter().map(|effect| (effect.setting, effect.members)).collect(), text.join("\n"))
}

#[test]
fn effects_count_the_affected_members() {
    let mut world = cluster();
    world.state.members.get_mut(&node("A")).unwrap().hot.rtt_us = 90_000;
    for (setting, value, members, expected) in [
        ("guardrails.points_member", "0", 5, "50 points for 5 nodes, and this limit allows 0"),
        ("guardrails.points_member", "9", 5, "this limit allows 45"),
        ("cluster.accept_versions", ">=0.2, <0.3", 5, "5 of 5 nodes speak 0.1 and are excluded from round 4 on"),
        ("round.interval_ms", "3600000", 5, "A round takes 1 h instead of 10 s."),
        ("round.interval_ms", "60000", 5, "makes 72000 points a day instead of 432000."),
        ("round.interval_ms", "9000", 5, "50 points in a round to 5 nodes. The same in every round makes 480000"),
        ("round.ping_timeout_ms", "50", 1, "1 of 5 nodes took longer than 50 ms"),
        ("guardrails.members", "3", 2, "The queue has 5 nodes and this limit is 3"),
        ("guardrails.group_members", "4", 5, "1 network has more than 4 nodes, 5 in all"),
        ("policy_limits.log_bytes", "0", 5, "A policy that exceeds this limit decides nothing"),
        ("policy_limits.deadline_ms", "1", 5, "A policy that exceeds this limit decides nothing"),
    ] {
        let (affected, text) = effects(&world, setting, value);
        assert_eq!(affected, [(setting, members)], "{setting} {value}: {text}");
        assert!(text.contains(expected), "{setting} {value}: {text}");
    }
}

#[test]
fn a_harmless_change_has_no_effects() {
    let world = cluster();
    for (setting, value) in [
        ("guardrails.points_member", "10"),
        ("guardrails.points_member", "5000"),
        ("cluster.accept_versions", ">=0.1, <0.3"),
        ("round.interval_ms", "10000"),
        ("round.ping_timeout_ms", "50"),
        ("round.require_declared_port", "true"),
        ("guardrails.members", "5"),
        ("guardrails.group_members", "5"),
        ("policy_limits.log_bytes", "1000000"),
        ("policy_limits.state_bytes", "0"),
        ("round.grace_rounds", "5"),
    ] {
        assert_eq!(effects(&world, setting, value), (Vec::new(), String::new()), "{setting} {value}");
    }

    let empty = World::create(Settings::default(), &["flat", "strikes"]);
    assert_eq!(effects(&empty, "guardrails.points_member", "0").0, []);
}

#[test]
fn a_fuel_limit_is_compared_with_the_last_usage() {
    let mut world = cluster();
    world.state.policies.for_test().usage.as_mut().unwrap().ban_fuel = 5_000_000;
    let (affected, text) = effects(&world, "policy_limits.fuel_base", "1000000");
    assert_eq!(affected, [("policy_limits.fuel_base", 5)]);
    assert!(text.contains("The ban policy last used 5000000 units of fuel, and this limit allows 1100000"), "{text}");
    assert_eq!(effects(&world, "policy_limits.fuel_base", "5000000").0, []);
}

#[test]
fn effects_that_cannot_be_undone_are_reported() {
    let mut world = cluster();
    world.operate("", Operation::Ban { node: node("A"), rounds: 10_000 });
    let (affected, text) = effects(&world, "guardrails.ban_rounds_max", "60");
    assert_eq!(affected, [("guardrails.ban_rounds_max", 1)]);
    assert!(
        text.starts_with("1 ban ends in round ") && text.ends_with(" does not restore it. This affects a."),
        "{text}"
    );

    // The ban keeps its length in time, so only the pay is named.
    for interval_ms in ["3600000", "5000"] {
        let (affected, text) = effects(&world, "round.interval_ms", interval_ms);
        assert_eq!(affected, [("round.interval_ms", 5)], "{text}");
    }
}

#[test]
fn a_new_length_of_rounds_shows_the_pay_per_day_before_anybody_is_paid() {
    let empty = World::create(Settings::default(), &["flat"]);
    assert_eq!(
        effects(&empty, "round.interval_ms", "60000").1,
        "A round takes 1 min instead of 10 s. One point in each round makes 1440 points a day instead of 8640."
    );
}

#[test]
fn a_new_length_of_rounds_shows_the_dates_of_scheduled_changes() {
    const DAY_MS: u64 = 86_400_000;
    let mut world = cluster();
    world.operate("", Operation::ChangeSettings(change("guardrails.notice_rounds", "8641"))).reply.unwrap();
    (0..2).for_each(|_| drop(world.settle(&SimulatedRound::default())));

    // Both changes wait for the notice, which ends in a day.
    let round = world.state.rounds.settled.plus(8_641);
    world.stage("flat:5", true).reply.unwrap();
    world.operate("", Operation::Activate { slot: Slot::Reward, policy: policy("flat:5"), round: None }).reply.unwrap();
    world.operate("", Operation::ChangeSettings(change("cluster.accept_versions", ">=0.2, <0.3"))).reply.unwrap();
    let old_ms = world.state.rounds.settled_ms + DAY_MS;
    assert_eq!(world.state.round_start_ms(round), old_ms);

    // A longer interval does not extend the current round of 10 s.
    for (interval, wait_ms, wait, notice) in
        [("5000", DAY_MS / 2, "12 h", "12 h 5 s"), ("20000", 2 * DAY_MS - 10_000, "1 d 23 h", "2 d 20 s")]
    {
        let new_ms = world.state.rounds.settled_ms + wait_ms;
        let new = format_utc(new_ms);
        let old = format_utc(old_ms);
        let dates =
            format!("keeps its round {round}, which begins at about {new} (in {wait}) instead of {old} (in 1 d).");
        let (_, text) = effects(&world, "round.interval_ms", interval);
        assert_eq!(
            text.lines().skip(1).collect::<Vec<_>>(),
            [
                format!("The scheduled change of the reward policy {dates}"),
                format!("The scheduled range of accepted versions {dates}"),
                format!("The notice of `guardrails.notice_rounds` lasts {notice} instead of 1 d 10 s."),
            ]
        );

        let mut changed = world.clone();
        changed.operate("", Operation::ChangeSettings(change("round.interval_ms", interval))).reply.unwrap();
        assert_eq!(changed.state.round_start_ms(round), new_ms, "the date moves before the interval applies");
    }
}

#[test]
fn members_with_points_are_counted_if_the_level_forgets_them() {
    for (level, forgotten) in [(FeatureLevel::FOUR, 0), (FeatureLevel(14), 2), (FeatureLevel::NEWEST, 0)] {
        let mut world = cluster_at(level);
        for name in ["A", "B"] {
            world.apply(Command::Leave(Leave { node: node(name), now_ms: world.now_ms })).reply.unwrap();
        }
        (0..30).for_each(|_| drop(world.settle(&SimulatedRound::default())));

        let changes = [change("guardrails.forget_days", "1"), change("round.interval_ms", "3600000")].concat();
        let effects = world.state.preview_settings(&changes).unwrap();
        let removal = effects.iter().find(|effect| effect.setting == "guardrails.forget_days");
        assert_eq!(removal.map_or(0, |effect| effect.members), forgotten, "{effects:?}");

        world.operate("", Operation::ChangeSettings(changes)).reply.unwrap();
        (0..2).for_each(|_| drop(world.settle(&SimulatedRound::default())));
        assert_eq!(world.state.members.len() as u64, 5 - forgotten);
    }
}

/// Has a banned member, one that left with points, one that left without, and one whose address is not that of Ethereum.
fn cluster_with_cases(level: FeatureLevel) -> World {
    let settings = Settings { interval_ms: 3_600_000, forget_days: 3, ..Settings::default() };
    let mut world = World::at_level(level, settings, &["flat"]);
    for name in ["A", "B", "C", "D"] {
        world.apply(Command::Join(world.join(name))).reply.unwrap();
    }

    let address = OwnerAction::SetPayoutAddress { address: Some("account 1".into()) };
    world.apply(world.owner_request(node("A"), address)).reply.unwrap();
    (0..2).for_each(|_| drop(world.settle(&SimulatedRound::default())));

    world.apply(Command::Join(world.join("E"))).reply.unwrap();
    world.settle(&SimulatedRound::default());
    world.apply(Command::Leave(Leave { node: node("B"), now_ms: world.now_ms })).reply.unwrap();
    world.apply(Command::Leave(Leave { node: node("E"), now_ms: world.now_ms })).reply.unwrap();
    world.settle(&SimulatedRound { down: [node("E")].into(), ..SimulatedRound::default() });
    world.operate("", Operation::Ban { node: node("C"), rounds: 500 }).reply.unwrap();
    (0..30).for_each(|_| drop(world.settle(&SimulatedRound::default())));
    world
}

#[test]
fn the_preview_names_whom_a_form_of_addresses_stops_paying_or_removes() {
    // At the newest level, the points of B wait with either form.
    let mut world = cluster_with_cases(FeatureLevel(14));
    let (affected, text) = effects(&world, "payouts.addresses", "ethereum");
    assert_eq!(affected, [("payouts.addresses", 1)]);
    assert!(text.starts_with("1 node has a payout address of another form") && text.ends_with(" a."), "{text}");

    let changes = [change("payouts.addresses", "ethereum"), change("guardrails.forget_days", "1")].concat();
    world.operate("", Operation::ChangeSettings(changes)).reply.unwrap();
    (0..2).for_each(|_| drop(world.settle(&SimulatedRound::default())));
    let (affected, text) = effects(&world, "payouts.addresses", "any");
    assert_eq!(affected, [("payouts.addresses", 1)]);
    assert!(text.contains("is forgotten, and 30 earned points go to wallets") && text.ends_with(" b."), "{text}");
}

#[test]
fn every_setting_that_changes_a_member_has_a_preview() {
    let world = cluster_with_cases(FeatureLevel::NEWEST);
    let after_two_rounds = |changes: Vec<SettingChange>| {
        let mut world = world.clone();
        world.operate("", Operation::ChangeSettings(changes)).reply.ok()?;
        for _ in 0..2 {
            world.apply_quickly(Command::Settle(Box::new(world.settlement(&SimulatedRound::default()))));
        }

        let state = &world.state;
        let fate = |member: &Member| (member.hot.earned, member.hot.until, state.accepted_address(member).cloned());
        Some(state.members.values().map(fate).collect::<Vec<_>>())
    };

    let unchanged = after_two_rounds(change("guardrails.forget_days", "3"));
    let mut harmful = 0;
    for key in Settings::KEYS {
        for changes in [key.min, key.max].map(|value| change(key.name, &key.text(value))) {
            let Ok(effects) = world.state.preview_settings(&changes) else { continue };
            if effects.is_empty() {
                assert_eq!(after_two_rounds(changes.clone()), unchanged, "{changes:?}");
            }
            harmful += usize::from(effects.iter().any(|effect| !effect.nodes.is_empty()));
        }
    }
    assert_eq!(harmful, 3, "a shorter ban, an earlier removal, and another form of addresses");
}

#[test]
fn an_invalid_change_is_refused_and_leaves_the_state_unchanged() {
    let world = cluster();
    let before = world.state.clone();
    assert!(matches!(world.state.preview_settings(&change("no.such", "1")), Err(Rejection::Setting { .. })));
    assert!(matches!(world.state.preview_settings(&[]), Err(Rejection::OutOfBounds { .. })));
    assert!(world.state == before);
}

#[test]
fn the_time_until_a_change_applies_is_computed() {
    let mut world = cluster();
    let settled = world.state.rounds.settled;
    let now_ms = world.now_ms;
    let applies = |world: &World, round| world.state.applies_in_ms(RoundId(settled.0 + round), now_ms + 4_000);
    assert_eq!([1, 2, 3].map(|round| applies(&world, round)), [0, 6_000, 16_000]);
    world.operate("", Operation::ChangeSettings(change("round.interval_ms", "1000")));
    assert_eq!(applies(&world, 2), 3_000, "a shorter interval ends the current round early");
}

#[test]
fn the_loss_of_a_reading_that_a_policy_reads_is_an_effect() {
    let mut world = cluster();
    world.state.settings.for_test().active.set("readings.names", "temp,wind").unwrap();
    let (policy, row) = world.state.active(Slot::Reward).unwrap();
    let mut row = row.clone();
    row.description.extra = vec!["reading.temp".into(), "reading.rain".into()];
    assert_eq!(world.state.unkept_readings(&row.description), ["rain"]);
    world.state.policies.for_test().by_digest.insert(policy, row);

    let effects = |names| world.state.preview_settings(&change("readings.names", names)).unwrap();
    assert_eq!(effects("temp"), []);
    assert_eq!(effects("wind")[0].text, "the reward policy reads temp, which every node would lack from then on");
}
