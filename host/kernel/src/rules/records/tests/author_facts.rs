//! The facts about authors, and their counters.

use super::*;
use crate::base::envelope::{KEY_REPLACEMENT_TYPE, OWNER_TYPE, RETIREMENT_TYPE};
use crate::base::limits::{AUTHOR_COUNTERS, AUTHOR_COUNTERS_DROPPED, AUTHOR_DAY_MS};
use crate::model::access::signed::tests::id;
use crate::model::records::{AuthorFacts, Usage, UsageKey};
use crate::model::time::{AdjustTime, ClockOffsets};
use crate::{FeatureLevel, Genesis, Restore, Standing};

const OWNER: u8 = 50;
const STRANGER: u8 = 60;

/// A cluster with the members 1, 2 and 3. The first two have the same owner.
fn network() -> World {
    let mut world = world(1, Settings::default());
    world.raise_level(FeatureLevel::NEWEST);
    for member in 1..=3 {
        world.join_key(member).unwrap();
    }
    world.settle(&SimulatedRound::default());

    for member in [1, 2] {
        set_owner(&mut world, member, [member, OWNER]);
    }
    world
}

fn set_owner(world: &mut World, member: u8, [old, new]: [u8; 2]) {
    let fields = format!(r#""node":"{}","sequence":{new},"owner":"{}""#, id(member), id(new));
    world.submit(OWNER_TYPE, &[old, new], &fields).unwrap();
}

/// Orders a batch with a body of three bytes for each author.
fn facts<const N: usize>(world: &mut World, authors: [NodeId; N]) -> [AuthorFacts; N] {
    let records = (world.state.records.counters.sequence..).zip(authors).map(|(nonce, author)| SubmittedRecord {
        record: Record::new(author, format!("{nonce}\nabc").into_bytes(), None),
        forward: 0,
        expires_ms: world.now_ms + 600_000,
    });
    let records = records.collect();
    let OrderResult::At { batch, .. } = order(world, records)[0] else { panic!("the batch was refused") };
    world.state.records.contents[&batch].authors.clone().unwrap().try_into().unwrap()
}

fn counts<const N: usize>(world: &mut World, authors: [u8; N]) -> [u64; N] {
    facts(world, authors.map(id)).map(|facts| facts.today.records)
}

#[test]
fn earlier_records_count_within_a_batch_and_across_open_batches() {
    let mut world = network();
    assert_eq!(counts(&mut world, [1, STRANGER, 1, 1, OWNER]), [0, 0, 1, 2, 0]);
    assert_eq!(counts(&mut world, [STRANGER, 1]), [1, 3]);
    seal(&mut world, 1, &[1; 5], &[1]).unwrap();
    assert_eq!(facts(&mut world, [id(1)])[0].today, Usage { records: 4, bytes: 12 }, "refused records count too");
}

#[test]
fn repeated_and_expired_records_do_not_count() {
    let mut world = network();
    order_bodies(&mut world, &["a", "a"]);
    order_bodies(&mut world, &["a", "bc"]);
    order(&mut world, vec![submitted(&key(100), "late", START_MS)]);
    assert_eq!(facts(&mut world, [super::id(&key(100))])[0].today, Usage { records: 2, bytes: 3 });
}

#[test]
fn members_and_owners_have_a_standing_until_their_membership_ends() {
    let mut world = network();
    let roles = |world: &mut World| {
        facts(world, [1, 3, OWNER, STRANGER].map(id)).map(|facts| (facts.is_member, facts.is_owner, facts.standing))
    };
    let good = Some(Standing::Good);
    let banned = Some(Standing::Banned);
    let stranger = (false, false, None);
    assert_eq!(roles(&mut world), [(true, false, good), (true, false, good), (false, true, good), stranger]);

    let first = world.state.records.contents[&1].clone();
    world.operate("spam", Operation::Ban { node: id(1), rounds: 9 }).reply.unwrap();
    world.operate("spam", Operation::Expel(id(3))).reply.unwrap();
    assert_eq!(roles(&mut world), [(true, false, banned), stranger, (false, true, good), stranger]);

    world.submit(RETIREMENT_TYPE, &[OWNER], &format!(r#""node":"{}","sequence":1"#, id(2))).unwrap();
    assert_eq!(roles(&mut world)[2], (false, true, banned));

    world.operate("", Operation::RetryBatch(1)).reply.unwrap();
    assert_eq!(world.state.records.contents[&1], first, "the facts of a batch never change");
}

#[test]
fn neither_a_join_nor_a_new_key_nor_a_new_owner_renews_the_count() {
    let mut world = network();
    counts(&mut world, [1, 1, OWNER, STRANGER]);
    world.join_key(STRANGER).unwrap();
    let fields = format!(r#""node":"{}","sequence":1,"new_key":"{}""#, id(1), id(8));
    world.submit(KEY_REPLACEMENT_TYPE, &[OWNER, 8], &fields).unwrap();
    set_owner(&mut world, 2, [OWNER, 51]);
    world.settle(&SimulatedRound::default());

    // A thief of the old key cannot use up the quota of the new one.
    assert_eq!(counts(&mut world, [1, 1, 8, OWNER, 51, STRANGER]), [2, 3, 2, 1, 1, 1]);
    assert_eq!(facts(&mut world, [1, 8, OWNER].map(id)).map(|facts| facts.is_stranger()), [true, false, false]);
}

#[test]
fn counts_start_again_at_midnight() {
    let mut world = network();
    counts(&mut world, [1, 2]);
    world.now_ms = START_MS.next_multiple_of(AUTHOR_DAY_MS) - 1;
    assert_eq!(counts(&mut world, [1]), [1]);

    world.now_ms += 1;
    assert_eq!(counts(&mut world, [1]), [0]);
    world.now_ms -= 1;
    assert_eq!(counts(&mut world, [1]), [1], "a late stamp does not bring back the old day");
    assert_eq!(world.state.records.usage.iter().count(), 1);
}

#[test]
fn counts_return_with_a_clock_that_was_wrong() {
    let mut world = network();
    counts(&mut world, [1, 1]);
    for (days, expected) in [(400, 0), (-400, 2)] {
        let now_ms = world.now_ms;
        let after = world.state.clock.time_changed_at();
        let jump_ms = days * AUTHOR_DAY_MS as i64;
        let adjust = AdjustTime { now_ms, after, jump_ms, clocks: ClockOffsets::default() };
        world.apply(Command::AdjustTime(adjust)).reply.unwrap();
        world.now_ms = world.state.clock.stamp_ms;
        assert_eq!(counts(&mut world, [1]), [expected]);
    }
    assert_eq!(world.state.records.usage.iter().count(), 1, "the wrong day is dropped");
}

#[test]
fn a_restore_keeps_the_counts() {
    let mut world = network();
    counts(&mut world, [1, 1]);
    let founder = world.state.group.seats[0].holder.clone();
    let restore = Restore { genesis: Genesis([9; 16]), founder, now_ms: world.now_ms, level: FeatureLevel::NEWEST };
    world.apply(Command::Restore(Box::new(restore))).reply.unwrap();
    add_validator(&mut world, 1).unwrap();
    assert_eq!(counts(&mut world, [1]), [2]);
}

#[test]
fn a_flood_of_keys_resets_no_count_and_affects_no_member() {
    let mut world = network();
    counts(&mut world, [1, OWNER, STRANGER]);

    // These keys would share their counter with member 3.
    let prefix = id(3).0;
    let flooder = |number: usize| {
        let mut key = prefix;
        key[24..].copy_from_slice(&(number as u64).to_be_bytes());
        NodeId(key)
    };

    let day = world.now_ms / AUTHOR_DAY_MS;
    let row = |number| RowWrite::Usage(UsageKey { day, author: flooder(number) }, Some(Usage::of_body(b"")));
    world.stored_rows.store(&(4..AUTHOR_COUNTERS).map(row).collect::<Vec<_>>());
    world.restore([]);

    let shared = facts(&mut world, [0, 1, 2, 3, 1, 0].map(flooder)).map(|facts| facts.today.records);
    assert_eq!(shared, [0, 0, 1, 2, 3, 1], "only the first key gets its own counter");
    assert_eq!(world.state.records.usage.iter().count(), AUTHOR_COUNTERS + 1);
    assert_eq!(counts(&mut world, [1, OWNER, STRANGER, 3]), [1, 1, 1, 0]);

    set_owner(&mut world, 1, [OWNER, 51]);
    set_owner(&mut world, 1, [51, 52]);
    assert_eq!(
        world.state.records.usage.get(UsageKey { day, author: id(51) }),
        None,
        "a former owner shares a counter"
    );
    assert_eq!(counts(&mut world, [OWNER, 51, 52]), [2, 2, 2]);

    let before = world.state.records.usage.iter().count();
    world.now_ms += AUTHOR_DAY_MS;
    assert_eq!(facts(&mut world, [1, 2].map(flooder)).map(|facts| facts.today.records), [0, 0]);
    assert_eq!(world.state.records.usage.iter().count(), before - AUTHOR_COUNTERS_DROPPED + 2);
}

#[test]
fn under_a_quota_strangers_cannot_use_up_the_capacity_for_records() {
    for (name, has_reserve) in [("quota", true), ("sign", false)] {
        let mut world = World::create(Settings { digests: 8, ..Settings::default() }, &[]);
        world.raise_level(FeatureLevel::NEWEST);
        world.stage(name, true);
        world.operate("", testing::PolicyUpload::native(name).activation()).reply.unwrap();
        add_validator(&mut world, 1).unwrap();
        world.join_key(1).unwrap();

        counts(&mut world, [60, 61, 62, 63, 64, 65]);
        assert_eq!(matches!(order_bodies(&mut world, &["a"])[0], OrderResult::Refused(_)), has_reserve);
        assert_eq!(counts(&mut world, [1]), [0]);
    }
}
