use super::*;

fn set_mode(mode: &str) -> Vec<SettingChange> {
    vec![SettingChange { key: "checks.mode".into(), value: mode.into() }]
}

fn approve(member: &str, endpoint: &str) -> Operation {
    Operation::ApproveEndpoint { node: node(member), endpoint: Endpoint::parse(endpoint, "").ok() }
}

/// The endpoint or the reason for each member of the queue, if all connect from `source`.
fn targets(world: &World, source: IpAddr) -> Vec<String> {
    let targets = Targets::of(&world.state, &world.state.members.queue);
    let text = |at| match targets.select(at, Some(source)) {
        Ok(target) => target.endpoint.to_string(),
        Err(verdict) => HostReason::from_code(verdict.reason).unwrap().name().into(),
    };
    (0..world.state.members.queue.len()).map(text).collect()
}

#[test]
fn a_failing_service_leaves_the_pool_is_not_paid_and_is_banned_with_the_reason() {
    let mut world = World::with_checks("enforce", "ABC");
    assert_eq!(world.pooled(), "");
    world.check_round("ppp");
    assert_eq!(world.pooled(), "ABC");

    let earned = world.state.members[&node("B")].hot.earned;
    world.check_round("pfp");
    assert!(world.pooled() == "AC" && world.state.members[&node("B")].has_answered());

    let writes = (0..5).flat_map(|_| world.check_round("pfp").writes).collect::<Vec<_>>();
    let member = &world.state.members[&node("B")];
    assert_eq!((member.hot.standing, member.hot.earned), (Standing::Banned, earned));
    assert!(!member.is_missing_despite_ban(&world.state));
    let ban = writes.into_iter().find_map(|write| if let RowWrite::Ban(ban) = write { Some(ban) } else { None });
    assert_eq!(ban.unwrap().grounds.unwrap().checks.unwrap().texts, ["answered 404"]);
}

#[test]
fn void_checks_and_suspect_rounds_change_neither_pool_nor_strikes() {
    let mut world = World::with_checks("enforce", "ABC");
    for letters in ["ppp", "vvv", "fff", "fff", "fff", "fff"] {
        world.check_round(letters);
        assert_eq!(world.pooled(), "ABC", "{letters}");
    }
    assert!(world.state.rounds.suspect && world.state.members.values().all(|member| member.hot.strikes == 0));

    world.operate("", Operation::AcceptRound).reply.unwrap();
    world.check_round("fff");
    assert!(world.pooled().is_empty() && world.state.members.values().all(|member| member.hot.strikes == 1));
}

#[test]
fn a_goodbye_or_a_ban_leaves_the_pool_at_once() {
    let mut world = World::with_checks("enforce", "ABC");
    world.check_round("ppp");
    world.apply(Command::Leave(Leave { node: node("A"), now_ms: world.now_ms })).reply.unwrap();
    world.operate("", Operation::Ban { node: node("B"), rounds: 9 }).reply.unwrap();
    assert_eq!(world.pooled(), "C");
    world.check_round("fpp");
    assert_eq!(world.state.members[&node("A")].hot.strikes, 0);
}

#[test]
fn the_pool_lists_only_the_endpoint_that_was_checked() {
    let mut world = World::with_pool("observe", "ABC");
    world.declare("A", service(9_000)).reply.unwrap();
    assert_eq!(world.pooled(), "BC");
    world.check_round("ppp");
    assert_eq!(world.pooled(), "BC", "this round may have opened before the change");

    let mut partial = checked(0, "ppp");
    partial.checks.as_mut().unwrap().unpublished = vec![0];
    world.settle_partial(partial);
    assert_eq!(world.pooled(), "BC", "it passed at an address that the report does not name");

    world.check_round("ppp");
    assert_eq!(world.pooled(), "ABC");
}

#[test]
fn results_do_not_outlast_a_time_without_checks() {
    let mut world = World::with_checks("observe", "AB");
    for mode in ["off", "observe"] {
        world.operate("", Operation::ChangeSettings(set_mode(mode))).reply.unwrap();
        assert_eq!(world.state.check_plan(world.state.rounds.settled.plus(2)).is_some(), mode != "off");
        world.check_round("pp");
        assert_eq!(world.pooled(), "");
    }
}

#[test]
fn a_follower_is_checked_where_it_connects_from_unless_an_operator_approves() {
    let mut world = World::with_checks("enforce", "ABCD");
    world.declare("A", service(8_001)).reply.unwrap();
    world.declare("C", None).reply.unwrap();
    assert_eq!(targets(&world, LOOPBACK), ["endpoint_taken", "127.0.0.1:8001", "no_service", "127.0.0.1:8003"]);
    assert_eq!(targets(&world, "::1".parse().unwrap())[3], "[::1]:8003");

    let trial = |member, port| world.state.trial_endpoint(&node(member), service(port).as_ref(), LOOPBACK).is_ok();
    assert_eq!(
        [trial("A", 8_001), trial("B", 8_001), trial("C", 8_003), trial("C", 9_000)],
        [false, true, false, true]
    );

    world.operate("", approve("C", "mirror.example.org:80/debian")).reply.unwrap();
    world.operate("", approve("A", "127.0.0.1:8003")).reply.unwrap();
    assert_eq!(
        targets(&world, LOOPBACK),
        ["127.0.0.1:8003", "127.0.0.1:8001", "mirror.example.org:80/debian", "endpoint_taken"]
    );

    let refused = world.operate("", approve("B", "mirror.example.org:80/debian")).reply;
    assert_eq!(refused, Err(Rejection::EndpointTaken { node: node("C") }));
    world.operate("", approve("C", "none")).reply.unwrap();
    assert_eq!(targets(&world, LOOPBACK)[2], "no_service");
}

#[test]
fn a_member_that_is_gone_does_not_keep_its_endpoint() {
    let mut world = World::with_checks("enforce", "ABC");
    world.declare("C", service(8_000)).reply.unwrap();
    (0..5).for_each(|_| drop(world.check_round("ppv")));
    assert_eq!(targets(&world, LOOPBACK)[2], "endpoint_taken");
    world.check_round("-pv");
    assert_eq!(targets(&world, LOOPBACK), ["endpoint_taken", "127.0.0.1:8001", "127.0.0.1:8000"]);
}

#[test]
fn a_check_that_keeps_failing_stays() {
    let mut world = World::with_checks("enforce", "AB");
    world.activate_check("check:2");
    world.check_round("pp");
    assert_eq!(world.state.slot(Slot::Check).row.active, Some(policy("check:2")));
    (0..6).for_each(|_| drop(world.check_round("tt")));
    assert_eq!(world.state.slot(Slot::Check).row.target(), Some(policy("check:2")));
    world.check_round("pp");
    assert_eq!(world.pooled(), "AB");
}

#[test]
fn the_preview_counts_the_members_that_enforce_would_hit() {
    let preview = |world: &World| {
        let effects = world.state.preview_settings(&set_mode("enforce")).unwrap();
        effects.into_iter().map(|effect| (effect.members, effect.text)).next()
    };

    let mut world = World::with_checks("observe", "ABCD");
    world.check_round("pppp");
    assert_eq!(preview(&world), None);

    world.declare("D", None).reply.unwrap();
    world.check_round("pfff");
    let text = "3 of 4 nodes would no longer be up: 2 failed their last check, 1 declares no service.";
    assert_eq!(preview(&world), Some((3, text.into())));

    let mut unchecked = World::with_checks("off", "A");
    unchecked.settle(&SimulatedRound::default());
    let ending = "Nobody is paid until a node passes. Set `observe` first to see the results.";
    assert!(preview(&unchecked).unwrap().1.ends_with(ending));
}

#[test]
fn below_level_5_nothing_about_checks_enters_the_state() {
    let [mut world, mut earlier] = [(); 2].map(|()| World::at_level(FeatureLevel::FOUR, Settings::default(), &[]));
    world.declare("A", service(80)).reply.unwrap();
    earlier.declare("A", None).reply.unwrap();
    assert_eq!(world.state.digest(), earlier.state.digest());
    assert!(world.stage("check", false).reply.is_err() && world.operate("", approve("A", "a.org:80")).reply.is_err());

    world.raise_level(FeatureLevel::FIVE);
    let invalid = Service { path: "/a; }".into(), ..service(80).unwrap() };
    assert!(matches!(world.declare("A", Some(invalid)).reply, Err(Rejection::Malformed { .. })));
    world.declare("A", service(80)).reply.unwrap();
    assert_eq!(world.state.members[&node("A")].profile.declared_service(), service(80).as_ref());
    assert_eq!(world.state.check_plan(RoundId(1)), None);
}
