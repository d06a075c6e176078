use super::*;
use crate::base::limits::{IDEMPOTENCY_KEY_MS, RECEIPTS};
use crate::model::members::{OwnerAction, OwnerRequest};
use crate::model::points::receipts::content_digest;
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{
    Amount, Claim, Command, Compensation, Digest, Operation, Points, Rejection, Reply, RoundId, Settings, Transfer,
    testing,
};

const MINUTE: u64 = 60_000;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Claim,
    Transfer,
    Owner,
}

const KINDS: [Kind; 3] = [Kind::Claim, Kind::Transfer, Kind::Owner];

/// A cluster whose member A has earned points and points in its wallet. All its sequences from 1 on are free.
fn cluster() -> World {
    cluster_at(FeatureLevel::NEWEST)
}

fn cluster_at(level: FeatureLevel) -> World {
    let mut world = World::at_level(level, Settings::default(), &[]);
    for name in ["A", "B"] {
        world.apply(Command::Join(world.join(name))).reply.unwrap();
        let line = Compensation { node: node(name), points: Points(1_000), round: RoundId(0), reason: String::new() };
        world.operate("", Operation::Compensate(vec![line])).reply.unwrap();
    }

    let Command::Claim(claim) = sign(&world, Kind::Claim, (1, 1_000), None, MINUTE) else { unreachable!() };
    world.apply(Command::Claim(Claim { node: node("B"), ..claim })).reply.unwrap();
    world
}

/// A request of A. Requests with different `amount`s ask for different things.
fn sign(world: &World, kind: Kind, (sequence, amount): (u64, u64), key: Option<&str>, valid_ms: u64) -> Command {
    let a = node("A");
    let now_ms = world.now_ms;
    let key = key.map(|key| Digest::of(key.as_bytes()));
    let expires_ms = now_ms + valid_ms;
    let digest = content_digest(&(sequence, amount, expires_ms));

    match kind {
        Kind::Claim => {
            let claim = testing::claim(a, sequence, Amount::Exactly(amount), now_ms);
            Command::Claim(Claim { expires_ms, digest, key, ..claim })
        }
        Kind::Transfer => {
            let transfer = testing::transfer(a, node("C"), sequence, amount, now_ms);
            Command::Transfer(Transfer { expires_ms, digest, key, ..transfer })
        }
        Kind::Owner => {
            let start_ms = Some(crate::transcripts::world::START_MS + (10_000 + amount) * MINUTE);
            let action = OwnerAction::DeclareMaintenance { start_ms, duration_ms: MINUTE };
            let request = testing::owner_request(a, sequence, action, now_ms);
            Command::Owner(Box::new(OwnerRequest { expires_ms, key, ..request }))
        }
    }
}

/// The reply, and whether the request had an effect.
fn apply(world: &mut World, command: Command) -> (Result<Reply, Rejection>, bool) {
    let outcome = world.apply(command);
    (outcome.reply, outcome.writes.len() > 1)
}

fn send(world: &mut World, kind: Kind, request: (u64, u64), key: Option<&str>) -> (Result<Reply, Rejection>, bool) {
    world.settle(&SimulatedRound::default());
    let command = sign(world, kind, request, key, 10 * MINUTE);
    apply(world, command)
}

#[test]
fn a_repeat_gets_the_first_answer_after_later_requests() {
    for kind in KINDS {
        let mut world = cluster();
        let original = sign(&world, kind, (1, 5), None, MINUTE);
        let first = apply(&mut world, original.clone()).0.unwrap();
        for sequence in 2..=RECEIPTS as u64 {
            assert!(send(&mut world, kind, (sequence, 5 + sequence), None).1, "{kind:?}");
        }

        assert_eq!(apply(&mut world, original.clone()), (Ok(first.clone()), false), "{kind:?}");
        assert_eq!(send(&mut world, kind, (1, 5), None), (Ok(first), false), "{kind:?}, signed again");

        let stale = |next| (Err(Rejection::StaleSequence { next }), false);
        assert_eq!(send(&mut world, kind, (1, 4), None), stale(RECEIPTS as u64 + 1), "{kind:?}, another request");
        send(&mut world, kind, (99, 2), None).0.unwrap();
        assert_eq!(apply(&mut world, original), stale(100), "{kind:?}, beyond the limit of receipts");
    }
}

#[test]
fn an_idempotency_key_identifies_a_request_with_a_new_sequence_for_a_day() {
    for kind in KINDS {
        let mut world = cluster();
        let first = send(&mut world, kind, (1, 5), Some("x")).0.unwrap();
        let now_ms = world.now_ms;
        assert!(send(&mut world, kind, (2, 6), Some("y")).1);
        assert_eq!(send(&mut world, kind, (3, 5), Some("x")), (Ok(first), false), "{kind:?}");
        assert_eq!(send(&mut world, kind, (3, 7), Some("x")), (Err(Rejection::KeyUsed { now_ms }), false), "{kind:?}");

        world.now_ms += IDEMPOTENCY_KEY_MS;
        assert!(send(&mut world, kind, (3, 7), Some("x")).1, "{kind:?}");
    }
}

#[test]
fn the_idempotency_key_of_a_transfer_outlasts_its_receipt() {
    for (level, is_repeated) in [(FeatureLevel(9), true), (FeatureLevel::NEWEST, false)] {
        let mut world = cluster_at(level);
        send(&mut world, Kind::Transfer, (1, 5), Some("x")).0.unwrap();
        let refusal = Rejection::AnswerDropped { now_ms: world.now_ms };
        for sequence in 2..RECEIPTS as u64 + 5 {
            send(&mut world, Kind::Transfer, (sequence, 5), None).0.unwrap();
        }

        let (reply, has_effect) = send(&mut world, Kind::Transfer, (100, 5), Some("x"));
        assert_eq!(has_effect, is_repeated);
        assert!(is_repeated || reply == Err(refusal), "{reply:?}");

        world.now_ms += IDEMPOTENCY_KEY_MS;
        assert!(send(&mut world, Kind::Transfer, (101, 5), Some("x")).1);
    }
}

#[test]
fn sequences_in_nanoseconds_work_and_a_higher_one_is_always_free() {
    for kind in KINDS {
        let mut world = cluster();
        let too_high = Rejection::OutOfBounds { what: "sequence".into(), min: 1, max: SEQUENCE_MAX };
        assert_eq!(send(&mut world, kind, (u64::MAX, 2), None), (Err(too_high), false), "{kind:?}");

        let nanoseconds = 1_800_000_000_000_000_000;
        for (sequence, amount) in [nanoseconds, nanoseconds + 1, SEQUENCE_MAX, SEQUENCE_MAX + 1].into_iter().zip(2..) {
            assert!(send(&mut world, kind, (sequence, amount), None).1, "{kind:?} {sequence}");
        }
    }
}

#[test]
fn a_locked_key_starts_again_and_no_earlier_request_can_be_replayed() {
    for kind in KINDS {
        let mut world = cluster_at(FeatureLevel::FOUR);
        let earlier = sign(&world, kind, (50, 2), None, SIGNED_EXPIRY_MS);
        let locking = sign(&world, kind, (u64::MAX, 3), None, MINUTE);
        assert!(apply(&mut world, earlier.clone()).1 && apply(&mut world, locking.clone()).1);
        assert_eq!(send(&mut world, kind, (60, 4), None).0, Err(Rejection::StaleSequence { next: u64::MAX }));

        world.raise_level(FeatureLevel::NEWEST);
        world.now_ms += 1;
        let Err(Rejection::ExpiresTooEarly { earliest_ms }) = apply(&mut world, earlier.clone()).0 else {
            panic!("{kind:?}")
        };

        let new = sign(&world, kind, (1, 4), None, earliest_ms - world.now_ms);
        assert!(apply(&mut world, new).1, "{kind:?}");
        assert!(!apply(&mut world, earlier).1 && !apply(&mut world, locking).1, "{kind:?}");
    }
}
