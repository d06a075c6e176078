use super::*;
use crate::model::members::Terms;
use crate::model::policies::Slot;
use crate::transcripts::world::{SimulatedRound, World, node, policy};
use crate::{AuthMethod, Command, OperateIf, Outcome, SettingChange, Settings};

fn cluster() -> World {
    let mut world = World::create(Settings::default(), &["flat", "strikes"]);
    let join = world.join("A");
    world.apply(Command::Join(join));
    world.settle(&SimulatedRound::default());
    world
}

fn decide(world: &mut World, tag: Digest, operation: Operation) -> Outcome {
    let operate =
        Operate { by: AuthMethod::Token, reason: "why".into(), now_ms: world.now_ms, operation, author: None };
    world.apply(Command::OperateIf(OperateIf { tag, operate }))
}

fn set(value: &str) -> Operation {
    Operation::ChangeSettings(vec![SettingChange { key: "round.interval_ms".into(), value: value.into() }])
}

#[test]
fn a_decision_is_refused_if_its_subject_has_changed() {
    let mut world = cluster();
    let read = world.state.settings_tag();
    assert!(decide(&mut world, read, set("5000")).reply.is_ok());
    let current = world.state.settings_tag();
    assert_ne!(read, current, "a scheduled change changes the tag");

    // Two decisions with the same tag: the second is refused and changes nothing.
    let before = world.state.settings.next.clone();
    let second = decide(&mut world, read, set("7000"));
    assert_eq!(second.reply, Err(Rejection::Changed { tag: current }));
    assert_eq!((world.state.settings.next.clone(), second.events), (before, Vec::new()));

    // Setting the old value again, some rounds later, gives a new version.
    for _ in 0..3 {
        world.settle(&SimulatedRound::default());
    }
    let read = world.state.settings_tag();
    let version = world.state.settings.version;
    assert!(decide(&mut world, read, set("6000")).reply.is_ok());
    for _ in 0..3 {
        world.settle(&SimulatedRound::default());
    }

    let current = world.state.settings_tag();
    assert!(decide(&mut world, current, set("5000")).reply.is_ok());
    for _ in 0..3 {
        world.settle(&SimulatedRound::default());
    }

    assert!(world.state.settings.version > version);
    assert_eq!(
        decide(&mut world, read, set("8000")).reply,
        Err(Rejection::Changed { tag: world.state.settings_tag() })
    );
}

#[test]
fn rounds_alone_change_no_tag() {
    let mut world = cluster();
    let tags = |world: &World| {
        let state = &world.state;
        (state.settings_tag(), state.policies_tag(), state.member_tag(&node("A")))
    };

    let before = tags(&world);
    for _ in 0..5 {
        world.settle(&SimulatedRound::default());
    }
    assert_eq!(tags(&world), before);
}

#[test]
fn policies_and_classes_have_separate_tags() {
    let mut world = cluster();
    let settings = world.state.settings_tag();
    let policies = world.state.policies_tag();
    let class = world.state.member_tag(&node("A")).unwrap();
    let set_class = |class| Operation::SetClass { node: node("A"), class };

    assert_eq!(decide(&mut world, settings, set_class(2)).reply, Err(Rejection::Changed { tag: class }));
    assert!(decide(&mut world, class, set_class(2)).reply.is_ok());
    assert_eq!((world.state.settings_tag(), world.state.policies_tag()), (settings, policies));
    let current = world.state.member_tag(&node("A")).unwrap();
    assert_eq!(decide(&mut world, class, set_class(3)).reply, Err(Rejection::Changed { tag: current }));
    assert_eq!(world.state.members[&node("A")].profile.class, 2);

    let active = world.state.slot(Slot::Ban).row.active.unwrap();
    world.stage("tyrant", true);
    let staged = world.state.policies_tag();
    assert_ne!(staged, policies, "a new candidate changes the tag");
    let activate = |policy| Operation::Activate { slot: Slot::Ban, policy, round: None };
    assert_eq!(decide(&mut world, policies, activate(active)).reply, Err(Rejection::Changed { tag: staged }));
    assert!(decide(&mut world, staged, activate(policy("tyrant"))).reply.is_ok());
}

#[test]
fn a_conditional_decision_needs_a_subject_with_a_tag() {
    let mut world = cluster();
    let tag = world.state.settings_tag();
    let refused = decide(&mut world, tag, Operation::AcceptRound).reply;
    assert!(matches!(refused, Err(Rejection::Malformed { .. })), "{refused:?}");
    let unknown = decide(&mut world, tag, Operation::SetClass { node: node("Z"), class: 1 }).reply;
    assert_eq!(unknown, Err(Rejection::UnknownNode));
}

#[test]
fn a_ban_that_was_previewed_before_another_one_is_refused() {
    let mut world = cluster();
    let ban = |rounds| Operation::Ban { node: node("A"), rounds };
    let previewed = world.state.member_tag(&node("A")).unwrap();
    world.settle(&SimulatedRound::default());
    assert!(decide(&mut world, previewed, ban(1_000)).reply.is_ok(), "a round alone is no change");

    let current = world.state.member_tag(&node("A")).unwrap();
    let until = world.state.members[&node("A")].hot.until;
    for stale in [ban(1), Operation::LiftNodes(vec![node("A")])] {
        assert_eq!(decide(&mut world, previewed, stale).reply, Err(Rejection::Changed { tag: current }));
    }
    assert_eq!(world.state.members[&node("A")].hot.until, until);

    world.settle(&SimulatedRound::default());
    assert!(decide(&mut world, current, ban(1)).reply.is_ok());
}

#[test]
fn an_admission_does_not_take_back_an_expulsion_that_its_preview_lacked() {
    let mut world = cluster();
    let admit = || Operation::Admit { node: node("Z"), terms: Terms::default() };
    let previewed = world.state.key_tag(&node("Z"));
    world.operate("it cheats", Operation::Expel(node("Z")));

    let current = world.state.key_tag(&node("Z"));
    assert_eq!(decide(&mut world, previewed, admit()).reply, Err(Rejection::Changed { tag: current }));
    assert!(decide(&mut world, current, admit()).reply.is_ok());
}

#[test]
fn a_ban_accepts_no_tag_while_an_earlier_release_may_apply_it() {
    let mut world = World::at_level(Feature::LastBans.level(), Settings::default(), &["flat", "strikes"]);
    let join = world.join("A");
    world.apply(Command::Join(join));

    let tag = world.state.member_tag(&node("A")).unwrap();
    let refused = decide(&mut world, tag, Operation::Ban { node: node("A"), rounds: 5 }).reply;
    assert!(matches!(refused, Err(Rejection::Malformed { .. })), "{refused:?}");
}
