use super::*;
use crate::transcripts::world::{World, node};
use crate::{AuthMethod, Command, Operate, Operation, Settings, Super, testing};

const UNKNOWN: Result<Reply, Rejection> = Err(Rejection::Permit(PermitError::Unknown));

fn digest(number: usize) -> Digest {
    Digest::of(&number.to_be_bytes())
}

fn applicant(name: &str, role: TrustedRole) -> Applicant {
    Applicant { node: node(name), role, name: String::new(), address: "10.0.0.9:7001".into() }
}

fn issue(world: &mut World, number: usize, role: TrustedRole) -> Result<Reply, Rejection> {
    world.operate("", Operation::IssuePermit { digest: digest(number), role, valid_ms: 60_000 }).reply
}

fn join(world: &mut World, number: usize, name: &str, role: TrustedRole) -> Result<Reply, Rejection> {
    world.operate("", Operation::UsePermit { digest: digest(number), applicant: applicant(name, role) }).reply
}

fn used_by(name: &str) -> Result<Reply, Rejection> {
    Err(Rejection::Permit(PermitError::Used(node(name))))
}

#[test]
fn a_permit_admits_one_validator_once() {
    let world = &mut World::create(Settings::default(), &[]);
    let role = TrustedRole::Validator;
    issue(world, 1, role).unwrap();
    assert_eq!(join(world, 1, "A", TrustedRole::Super), UNKNOWN);
    join(world, 1, "A", role).unwrap();
    assert!(world.state.records.validators.get(&node("A")).is_some());

    assert_eq!(join(world, 1, "B", role), used_by("A"));
    let taken = Rejection::Permit(PermitError::AddressTaken(node("A")));
    assert_eq!(world.state.check_listed(&applicant("B", role)), Err(taken));
    assert_eq!(world.state.check_listed(&applicant("A", TrustedRole::Super)), Err(Rejection::WrongRole));

    world.operate("", Operation::RemoveValidator(node("A"))).reply.unwrap();
    issue(world, 1, role).unwrap();
    assert_eq!(join(world, 1, "A", role), used_by("A"));
}

#[test]
fn a_super_can_retry_until_it_has_its_seat() {
    let world = &mut World::create(Settings::default(), &[]);
    let role = TrustedRole::Super;
    issue(world, 1, role).unwrap();
    join(world, 1, "A", role).unwrap();
    assert_eq!(join(world, 1, "B", role), used_by("A"));
    join(world, 1, "A", role).unwrap();

    let new = Super { node: node("A"), name: String::new(), address: "10.0.0.9:7001".into() };
    let supers = Vec::from([world.state.group.seats[0].holder.clone(), new]);
    world.apply(testing::update_supers(9, supers, world.now_ms)).reply.unwrap();
    assert_eq!(join(world, 1, "A", role), used_by("A"));
}

#[test]
fn permits_are_limited_in_number_and_time_and_can_be_revoked() {
    let world = &mut World::create(Settings::default(), &[]);
    let role = TrustedRole::Validator;
    (0..PERMITS).for_each(|number| drop(issue(world, number, role).unwrap()));
    assert!(matches!(issue(world, PERMITS, role), Err(Rejection::Full { .. })));

    world.operate("", Operation::RevokePermit(digest(0))).reply.unwrap();
    assert_eq!(join(world, 0, "A", role), UNKNOWN);

    world.now_ms += 60_000;
    assert_eq!(join(world, 1, "A", role), UNKNOWN);
    issue(world, PERMITS, role).unwrap();
    assert_eq!(world.state.access.permits.as_ref().map(Vec::len), Some(1));
}

#[test]
fn of_two_validators_at_a_listed_address_the_first_in_the_log_keeps_it() {
    let mut world = World::create(Settings::default(), &[]);
    let mut add = |name| {
        let operation = Operation::AddValidator(applicant(name, TrustedRole::Validator).to_validator());
        let by = AuthMethod::File;
        let now_ms = world.now_ms;
        world.apply(Command::Operate(Operate { by, reason: String::new(), now_ms, operation, author: None })).reply
    };
    add("A").unwrap();
    assert_eq!(add("B"), Err(Rejection::Permit(PermitError::AddressTaken(node("A")))));
}
