use super::*;
use crate::base::limits::REFUSED_WAIT_MS;
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, Leave, Operation, Settings};

fn hello(world: &World, name: &str) -> Hello {
    let join = world.join(name);
    let cluster = world.state.group.cluster.to_string();
    Hello { source_port: join.port, join, cluster, port_taken: false, busy_ms: None, advertises_loopback: true }
}

#[test]
fn a_hello_is_refused_for_the_first_check_that_fails() {
    let mut settings = Settings::default();
    settings.set_unchecked("guardrails.members", "2").unwrap();
    let mut world = World::create(settings, &[]);
    for name in ["A", "B"] {
        let join = world.join(name);
        world.apply(Command::Join(join));
    }
    world.settle(&SimulatedRound::default());
    world.operate("by hand", Operation::Ban { node: node("A"), rounds: 5 });

    let mut hello = hello(&world, "A");
    let good = hello.clone();
    hello.cluster = "lab#00000000000000000000000000000000".into();
    hello.join.version = ProtocolVersion { major: 9, minor: 0 };
    hello.source_port += 1;
    hello.port_taken = true;
    hello.busy_ms = Some(700);

    let code = |hello: &Hello| world.state.check_hello(hello).map_err(|refusal| refusal.code());
    assert_eq!(code(&hello), Err("wrong_cluster"));
    hello.cluster = "lab".into();
    assert_eq!(code(&hello), Err("outdated"));
    hello.join.version = good.join.version;
    assert_eq!(code(&hello), Err("banned"));
    hello.join.node = node("C");
    assert_eq!(code(&hello), Err("port_mismatch"));
    hello.source_port = good.source_port;
    assert_eq!(code(&hello), Err("port_taken"));
    hello.port_taken = false;
    assert_eq!(code(&hello), Err("busy"));
    hello.busy_ms = None;
    assert_eq!(code(&hello), Err("full"));

    hello.join.node = node("super");
    assert_eq!(code(&hello), Err("wrong_role"));
    hello.join.node = node("B");
    hello.join.software = "new\nline".into();
    assert_eq!(code(&hello), Err("malformed"));
}

#[test]
fn a_node_that_is_refused_at_capacity_gets_a_retry_time() {
    for (interval_ms, retry_ms) in [(1_000, 10_000), (10_000, 100_000), (3_600_000, REFUSED_WAIT_MS)] {
        let mut settings = Settings::default();
        settings.set_unchecked("guardrails.members", "1").unwrap();
        settings.set_unchecked("round.interval_ms", &interval_ms.to_string()).unwrap();
        let mut world = World::create(settings, &[]);
        let join = world.join("A");
        world.apply(Command::Join(join));
        world.settle(&SimulatedRound::default());

        let refusal = world.state.check_hello(&hello(&world, "B")).unwrap_err();
        assert_eq!(refusal, HelloRejection::Full { what: "the queue: 1 members".into(), retry_ms });
    }
}

#[test]
fn a_ban_names_the_earliest_return() {
    let mut world = World::create(Settings::default(), &[]);
    let join = world.join("A");
    world.apply(Command::Join(join));
    world.settle(&SimulatedRound::default());
    world.operate("too loud", Operation::Ban { node: node("A"), rounds: 5 });
    let refusal = world.state.check_hello(&hello(&world, "A")).unwrap_err();
    let until_ms = world.now_ms + 5 * world.state.settings.active.interval_ms;
    assert_eq!(refusal, HelloRejection::Banned { until: RoundId(6), until_ms, reason: "too loud".into() });
}

#[test]
fn only_new_data_of_a_member_goes_through_the_log() {
    let mut world = World::create(Settings::default(), &[]);
    let first = hello(&world, "A");
    assert_eq!(world.state.check_hello(&first), Ok(true));
    world.apply(Command::Join(first.join.clone()));
    assert_eq!(world.state.check_hello(&first), Ok(false));
    world.settle(&SimulatedRound::default());
    assert_eq!(world.state.check_hello(&first), Ok(false));

    let mut newer = first.clone();
    newer.join.software = "0.2.0".into();
    assert_eq!(world.state.check_hello(&newer), Ok(true));

    world.apply(Command::Leave(Leave { node: node("A"), now_ms: world.now_ms }));
    assert_eq!(world.state.check_hello(&first), Ok(true), "a goodbye is cancelled through the log");
}

#[test]
fn hellos_of_a_member_are_limited_per_round() {
    let mut world = World::create(Settings::default(), &[]);
    let mut hello = hello(&world, "A");
    world.apply(Command::Join(hello.join.clone()));
    for n in 1..HELLOS_ROUND {
        hello.join.software = format!("0.1.{n}");
        assert_eq!(world.state.check_hello(&hello), Ok(true));
        world.apply(Command::Join(hello.join.clone()));
    }

    let retry_ms = world.state.settings.active.interval_ms;
    let same = hello.clone();
    let unsupported = ProtocolVersion { major: 9, minor: 9 };
    hello.join.software = "0.2.0".into();
    assert_eq!(world.state.check_hello(&hello), Err(HelloRejection::SlowDown { retry_ms }));
    assert_eq!(world.state.check_hello(&same), Ok(false), "a hello without new data needs no log entry");

    let outdated = ReportOutdated { node: node("A"), version: unsupported, now_ms: world.now_ms };
    assert!(!world.state.should_log_outdated(&node("A"), unsupported));
    assert_eq!(world.apply(Command::ReportOutdated(outdated)).reply, Err(Rejection::SlowDown));

    world.settle(&SimulatedRound::default());
    assert_eq!(world.state.check_hello(&hello), Ok(true));
    assert!(world.state.should_log_outdated(&node("A"), unsupported));
    world.apply(Command::ReportOutdated(outdated));
    assert!(!world.state.should_log_outdated(&node("A"), unsupported), "logged once");
    assert!(!world.state.should_log_outdated(&node("B"), unsupported), "not a member");
}

#[test]
fn without_the_port_check_any_port_is_accepted() {
    let mut settings = Settings::default();
    settings.set_unchecked("round.require_declared_port", "false").unwrap();
    let world = World::create(settings, &[]);
    let hello = Hello { source_port: 1, port_taken: true, ..hello(&world, "A") };
    assert_eq!(world.state.check_hello(&hello), Ok(true));
}
