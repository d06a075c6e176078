use super::*;
use crate::base::envelope::{CLAIM_TYPE, KEY_REPLACEMENT_TYPE, MAINTENANCE_TYPE, OWNER_TYPE, RETIREMENT_TYPE};
use crate::model::access::signed::tests::{id, signed};
use crate::model::members::{AdmissionError, Terms};
use crate::model::policies::Slot;
use crate::transcripts::world::{SimulatedRound, World};
use crate::{Command, Operation, Reply, Standing};

const OWNER: u8 = 50;

fn about(node: u8, sequence: u64, field: &str, key: u8) -> String {
    format!(r#""node":"{}","sequence":{sequence},"{field}":"{}""#, id(node), id(key))
}

fn wrong_signer(key: u8) -> Result<Reply, Rejection> {
    Err(Rejection::Key(KeyError::WrongSigner(id(key))))
}

impl World {
    /// The members 1, 2 and 3, of which the first has an owner.
    fn with_owner() -> Self {
        let mut world = Self::with_keys(&[1, 2, 3]);
        world.submit(OWNER_TYPE, &[1, OWNER], &about(1, 1, "owner", OWNER)).unwrap();
        world
    }

    fn replace(&mut self, node: u8, sequence: u64, new_key: u8) -> Result<Reply, Rejection> {
        self.submit(KEY_REPLACEMENT_TYPE, &[OWNER, new_key], &about(node, sequence, "new_key", new_key))
    }

    fn round(&mut self, down: &[u8]) {
        self.settle(&SimulatedRound { down: down.iter().map(|n| id(*n)).collect(), ..SimulatedRound::default() });
    }
}

#[test]
fn only_the_owner_claims_retires_and_changes_the_owner() {
    let mut world = World::with_owner();
    let of_1 = |fields: &str| format!(r#""node":"{}",{fields}"#, id(1));
    for signer in [1, 9] {
        assert_eq!(world.submit(CLAIM_TYPE, &[signer], &of_1(r#""sequence":5,"amount":1"#)), wrong_signer(OWNER));
        assert_eq!(world.submit(RETIREMENT_TYPE, &[signer], &of_1(r#""sequence":5"#)), wrong_signer(OWNER));
        assert_eq!(world.submit(OWNER_TYPE, &[signer, 8], &about(1, 5, "owner", 8)), wrong_signer(OWNER));
        assert_eq!(world.submit(KEY_REPLACEMENT_TYPE, &[signer, 8], &about(1, 5, "new_key", 8)), wrong_signer(OWNER));
    }
    assert_eq!(world.submit(OWNER_TYPE, &[9, OWNER], &about(2, 1, "owner", OWNER)), wrong_signer(2));
    assert_eq!(world.submit(MAINTENANCE_TYPE, &[9], &of_1(r#""sequence":5,"duration_ms":60000"#)), wrong_signer(OWNER));

    // The node's key cannot use up the sequence of the owner.
    world.submit(MAINTENANCE_TYPE, &[1], r#""sequence":9000000000000000000,"duration_ms":60000"#).unwrap();
    world.submit(CLAIM_TYPE, &[OWNER], &of_1(r#""sequence":1,"amount":5"#)).unwrap();
    assert_eq!(world.balance(OWNER), 5, "the owner's wallet costs no fee");
    world.submit(RETIREMENT_TYPE, &[OWNER], &of_1(r#""sequence":1"#)).unwrap();
    world.submit(CLAIM_TYPE, &[OWNER], &of_1(r#""sequence":2,"amount":"all""#)).unwrap();
    assert_eq!((world.balance(OWNER), world.balance(1)), (20, 0));
}

#[test]
fn requests_about_keys_have_no_effect_if_replayed_reordered_or_expired() {
    let mut world = World::with_owner();
    let sign = |world: &World, signers: [u8; 2], sequence| {
        signed(&world.state, OWNER_TYPE, &signers, &about(1, sequence, "owner", signers[1])).unwrap()
    };
    let first = sign(&world, [1, OWNER], 1);
    let skipped = sign(&world, [OWNER, 9], 1);
    let away = sign(&world, [OWNER, 51], 2);
    let back = sign(&world, [51, OWNER], 3);
    let late = sign(&world, [OWNER, 9], 4);

    let owner_after = |world: &mut World, command: &Command| {
        world.apply(command.clone());
        world.state.members[&id(1)].owner_key().unwrap()
    };
    let owners = [&back, &away, &first, &back, &away, &skipped, &first].map(|command| owner_after(&mut world, command));
    assert_eq!(owners, [OWNER, 51, 51, OWNER, OWNER, OWNER, OWNER].map(id));

    let replacement = signed(&world.state, KEY_REPLACEMENT_TYPE, &[OWNER, 8], &about(1, 5, "new_key", 8)).unwrap();
    world.now_ms += 3_600_000;
    world.round(&[]);
    for command in [late, replacement] {
        assert!(matches!(world.apply(command).reply, Err(Rejection::Expired { .. })));
    }
}

#[test]
fn a_new_key_keeps_everything_and_the_old_one_is_refused() {
    let mut world = World::with_keys(&[1, 2, 3]);
    world.submit(CLAIM_TYPE, &[1], r#""sequence":9000000000000000000,"amount":7"#).unwrap();
    world.submit(OWNER_TYPE, &[1, OWNER], &about(1, 1, "owner", OWNER)).unwrap();
    world.operate("", Operation::SetClass { node: id(1), class: 4 }).reply.unwrap();
    world.round(&[1]);
    let mut unchanged = World::with_keys(&[1, 2, 3]);
    unchanged.round(&[1]);

    let request = signed(&world.state, KEY_REPLACEMENT_TYPE, &[OWNER, 4], &about(1, 1, "new_key", 4)).unwrap();
    world.apply(request.clone()).reply.unwrap();
    assert_eq!(world.join_key(4), Err(Rejection::SlowDown), "the new key must not become a second member");
    assert_eq!(world.replace(1, 2, 5), Err(Rejection::Key(KeyError::Replacing(id(4)))));
    [&mut world, &mut unchanged].into_iter().for_each(|world| world.round(&[1]));

    let summary = |world: &World, key| {
        let member = &world.state.members[&id(key)];
        let mut memory = Vec::new();
        world.state.slot(Slot::Ban).memory.read(member.profile.number, &mut memory);
        let hot = &member.hot;
        (member.profile.number, hot.age, hot.standing, hot.strikes, memory, hot.earned.0 + hot.claimed.0)
    };
    assert_eq!(summary(&world, 4), summary(&unchanged, 1));
    assert_eq!((world.state.members[&id(4)].profile.class, world.balance(4), world.balance(1)), (4, 7, 0));
    assert!(world.state.members.queue.contains(&id(4)) && !world.state.members.contains_key(&id(1)));

    let replaced = Err(Rejection::Admission(AdmissionError::Replaced(id(4))));
    assert_eq!(world.apply(request).reply, Ok(Reply::Done));
    assert_eq!(world.submit(MAINTENANCE_TYPE, &[1], r#""sequence":5,"duration_ms":60000"#), replaced);

    world.now_ms += 400 * 86_400_000;
    (0..2).for_each(|_| world.round(&[]));
    assert_eq!(world.join_key(1), replaced);
    world.join_key(4).unwrap();
    world.submit(CLAIM_TYPE, &[OWNER], &format!(r#""node":"{}","sequence":1,"amount":"all""#, id(4))).unwrap();
}

#[test]
fn a_new_key_escapes_neither_a_ban_nor_an_expulsion() {
    let mut world = World::with_owner();
    world.operate("", Operation::Ban { node: id(1), rounds: 50 }).reply.unwrap();
    world.replace(1, 1, 4).unwrap();
    world.round(&[]);
    assert_eq!(world.state.members[&id(4)].hot.standing, Standing::Banned);
    assert!(matches!(world.join_key(4), Err(Rejection::Banned { .. })));

    world.replace(4, 2, 5).unwrap();
    world.operate("", Operation::Expel(id(4))).reply.unwrap();
    world.round(&[]);
    assert!(!world.state.members.contains_key(&id(5)));
    assert_eq!(world.replace(4, 3, 5), Err(Rejection::Admission(AdmissionError::Expelled)));
}

#[test]
fn a_new_key_must_be_unused_and_comes_at_most_three_times_a_day() {
    let mut world = World::with_owner();
    assert_eq!(world.replace(1, 1, 2), Err(Rejection::Key(KeyError::KeyInUse)));
    let without_owner = world.submit(KEY_REPLACEMENT_TYPE, &[2, 8], &about(2, 1, "new_key", 8));
    assert_eq!(without_owner, Err(Rejection::Key(KeyError::NoOwner)));

    for (old, new) in [(1, 4), (4, 5), (5, 6)] {
        world.replace(old, new.into(), new).unwrap();
        world.round(&[]);
    }
    assert_eq!(world.replace(6, 7, 1), Err(Rejection::Key(KeyError::KeyInUse)));
    assert!(matches!(world.replace(6, 7, 7), Err(Rejection::Key(KeyError::TooOften(_)))));

    world.now_ms += SIGNED_EXPIRY_MS;
    world.round(&[]);
    world.replace(6, 7, 7).unwrap();
}

#[test]
fn an_owner_that_the_key_never_accepted_cannot_take_its_wallet() {
    let mut world = World::with_keys(&[1]);
    world.submit(CLAIM_TYPE, &[1], &format!(r#""sequence":1,"amount":11,"to":"{}""#, id(7))).unwrap();
    let terms = Terms { owner: Some(id(OWNER)), ..Terms::default() };
    world.operate("", Operation::Admit { node: id(7), terms }).reply.unwrap();
    world.join_key(7).unwrap();
    world.replace(7, 1, 8).unwrap();
    world.round(&[]);
    assert_eq!((world.balance(7), world.balance(8)), (10, 0));
}
