use super::*;
use crate::model::access::signed::tests::id;
use crate::model::members::Terms;
use crate::model::policies::Slot;
use crate::transcripts::world::{World, node};
use crate::{AuthMethod, Author, Command, FeatureLevel, Genesis, Operate, Outcome, Restore, RowWrite};

fn add(name: &str, role: OperatorRole, token: &str) -> Operation {
    Operation::AddOperator { name: name.into(), role, digest: Digest::of(token.as_bytes()), valid_ms: Some(60_000) }
}

/// Applies a decision of an operator whose token equals its name.
fn decide(world: &mut World, name: &str, operation: Operation) -> Outcome {
    let author = Some(Author { operator: Some((name.into(), Digest::of(name.as_bytes()))), via: None });
    let operate = Operate { by: AuthMethod::Token, reason: String::new(), now_ms: world.now_ms, operation, author };
    let mut command = Command::Operate(operate);
    command.set_via(node("super"));
    world.apply(command)
}

fn with_operators() -> World {
    let mut world = World::with_keys(&[1]);
    for role in OperatorRole::ALL {
        world.operate("", add(role.name(), role, role.name())).reply.unwrap();
    }
    world
}

#[test]
fn each_role_decides_only_its_part() {
    let endpoint = crate::model::checks::Endpoint::parse("mirror.example.org:80", "").ok();
    for (operation, needed) in [
        (Operation::Ban { node: id(1), rounds: 2 }, OperatorRole::Operator),
        (Operation::Expel(id(1)), OperatorRole::Operator),
        (Operation::Admit { node: id(2), terms: Terms::default() }, OperatorRole::Operator),
        (Operation::Admit { node: id(2), terms: Terms { endpoint, ..Terms::default() } }, OperatorRole::Admin),
        (Operation::AcceptMoves(Slot::Ban), OperatorRole::Admin),
        (add("second", OperatorRole::Admin, "second"), OperatorRole::Admin),
    ] {
        let mut world = with_operators();
        for role in OperatorRole::ALL {
            let refusal = (role < needed).then_some(Rejection::Operator(OperatorError::Forbidden(needed)));
            assert_eq!(decide(&mut world, role.name(), operation.clone()).reply.err(), refusal, "{role} {operation:?}");
        }
    }
}

#[test]
fn the_change_log_names_the_operator_and_the_super() {
    let outcome = decide(&mut with_operators(), "operator", Operation::SetClass { node: id(1), class: 2 });
    let line = outcome.writes.into_iter().find_map(|w| if let RowWrite::Change(line) = w { Some(line) } else { None });
    assert_eq!(line.map(|line| (line.operator, line.via)), Some((Some("operator".into()), Some(node("super")))));
}

#[test]
fn a_revoked_replaced_or_expired_token_decides_nothing() {
    let mut world = with_operators();
    let invalid = Err(Rejection::Operator(OperatorError::InvalidToken));
    let exists = Err(Rejection::Operator(OperatorError::Exists));
    assert_eq!(world.operate("", add("admin", OperatorRole::Admin, "admin")).reply, Ok(Reply::Changed { count: 0 }));
    assert_eq!(world.operate("", add("admin", OperatorRole::Admin, "new")).reply, exists);
    assert_eq!(world.operate("", add("other", OperatorRole::Admin, "auditor")).reply, exists);

    world.operate("", Operation::RevokeOperator("admin".into())).reply.unwrap();
    world.operate("", add("admin", OperatorRole::Admin, "new")).reply.unwrap();
    assert_eq!(decide(&mut world, "admin", Operation::AcceptRound).reply, invalid);

    world.now_ms += 60_000;
    assert_eq!(decide(&mut world, "operator", Operation::Expel(id(1))).reply, invalid);
    world.operate("", add("operator", OperatorRole::Operator, "renewed")).reply.unwrap();

    let founder = world.state.group.seats[0].holder.clone();
    let restore = Restore { genesis: Genesis([9; 16]), founder, now_ms: world.now_ms, level: FeatureLevel::NEWEST };
    world.apply(Command::Restore(Box::new(restore))).reply.unwrap();
    assert_eq!(world.state.operators().count(), 0, "a token may have been revoked after the backup");
}

#[test]
fn no_token_outlives_the_token_that_created_it() {
    let mut world = with_operators();
    let end_ms = world.state.operators().find_map(|operator| operator.expires_ms);
    for (creator, name) in [("admin", "child"), ("child", "grandchild")] {
        let role = OperatorRole::Admin;
        let digest = Digest::of(name.as_bytes());
        let add = Operation::AddOperator { name: name.into(), role, digest, valid_ms: None };
        decide(&mut world, creator, add).reply.unwrap();
    }

    let permit = Operation::IssuePermit { digest: Digest::of(b"p"), role: TrustedRole::Super, valid_ms: 3_600_000 };
    decide(&mut world, "grandchild", permit).reply.unwrap();
    assert!(world.state.operators().all(|operator| operator.expires_ms == end_ms));
    assert_eq!(world.state.permits(0).next().map(|permit| permit.expires_ms), end_ms);

    assert_eq!(world.operate("", Operation::RevokeOperator("admin".into())).reply, Ok(Reply::Changed { count: 3 }));
    assert_eq!((world.state.operators().count(), world.state.permits(0).count()), (2, 0));
}

fn add_admin(name: &str, token: &str, valid_ms: Option<u64>) -> Operation {
    Operation::AddOperator {
        name: name.into(),
        role: OperatorRole::Admin,
        digest: Digest::of(token.as_bytes()),
        valid_ms,
    }
}

fn named(world: &World, name: &str) -> NamedOperator {
    world.state.operators().find(|operator| operator.name == name).unwrap().clone()
}

#[test]
fn an_admin_renews_their_own_token_and_keeps_those_that_it_has_created() {
    let mut world = with_operators();
    decide(&mut world, "admin", add_admin("child", "child", None)).reply.unwrap();
    let old = named(&world, "admin");
    let child = named(&world, "child");
    world.now_ms += 30_000;

    let exists = Err(Rejection::Operator(OperatorError::Exists));
    assert_eq!(decide(&mut world, "admin", add("admin", OperatorRole::Auditor, "new")).reply, exists);
    assert_eq!(decide(&mut world, "admin", add_admin("admin", "child", None)).reply, exists);
    assert_eq!(decide(&mut world, "child", add_admin("admin", "new", None)).reply, exists);
    let shorter = decide(&mut world, "admin", add_admin("admin", "new", Some(1_000))).reply;
    assert!(matches!(shorter, Err(Rejection::Malformed { .. })), "{shorter:?}");

    decide(&mut world, "admin", add_admin("admin", "new", None)).reply.unwrap();
    let renewed = named(&world, "admin");
    assert_eq!((renewed.digest, renewed.expires_ms), (Digest::of(b"new"), Some(renewed.added_ms + 60_000)));
    assert!(renewed.expires_ms > old.expires_ms && renewed.creator.is_none());
    assert_eq!(named(&world, "child"), child);

    let invalid = Err(Rejection::Operator(OperatorError::InvalidToken));
    assert_eq!(decide(&mut world, "admin", Operation::AcceptRound).reply, invalid);
}

#[test]
fn a_renewed_token_still_ends_with_its_creator() {
    let mut world = with_operators();
    decide(&mut world, "admin", add_admin("child", "child", None)).reply.unwrap();
    world.now_ms += 30_000;

    decide(&mut world, "child", add_admin("child", "new", None)).reply.unwrap();
    assert_eq!(named(&world, "child").expires_ms, named(&world, "admin").expires_ms);

    decide(&mut world, "admin", add_admin("admin", "renewed", None)).reply.unwrap();
    let child = named(&world, "child");
    assert!(child.expires_ms.unwrap() - child.added_ms > 30_000, "the early renewal has shortened the validity");
    assert_eq!(world.operate("", Operation::RevokeOperator("admin".into())).reply, Ok(Reply::Changed { count: 2 }));
}

#[test]
fn an_earlier_level_renews_no_token() {
    let mut world = World::at_level(FeatureLevel(11), crate::Settings::default(), &[]);
    world.operate("", add_admin("admin", "admin", None)).reply.unwrap();
    let reply = decide(&mut world, "admin", add_admin("admin", "new", None)).reply;
    assert_eq!(reply, Err(Rejection::Operator(OperatorError::Exists)));
}
