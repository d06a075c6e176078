//! Accounts stay complete when their rounds are deleted, and when their members are removed.

use std::sync::LazyLock;

use kernel::model::points::Account;
use kernel::{Command, Leave, LineKind, NodeId, Operation, RoundId, RowWrite};
use test_support::seeds;

use super::player::{Player, Step};
use super::reads::{BEFORE_ALL_LINES, read_all_pages};
use super::{PLENTY, commit};
use crate::state::rows::day::DAY_MS;
use crate::{AccountLine, Disk, Earner, LineKey, Seek, StatementLimits, Store};

/// A limit for history that holds a few rounds.
pub(super) const SMALL: u64 = 60_000;

/// Nine days of a cluster.
pub(super) fn nine_days() -> (Player, Vec<Step>) {
    static PLAYED: LazyLock<(Player, Vec<Step>)> = LazyLock::new(|| {
        let (mut player, mut steps) = Player::with_members(11, 40);
        for _ in 0..900 {
            player.now_ms += DAY_MS / 100;
            steps.push(player.step());
        }
        (player, steps)
    });
    PLAYED.clone()
}

/// [`nine_days`] with all history and with a [`SMALL`] one, for tests that only read.
static STORES: LazyLock<[Store; 2]> =
    LazyLock::new(|| [PLENTY, SMALL].map(|bytes| stored(&nine_days().1, bytes, StatementLimits::default())));

pub(super) fn stored(steps: &[Step], history_bytes: u64, limits: StatementLimits) -> Store {
    let store = Store::open(&Disk::memory(), history_bytes).unwrap().with_statement_limits(limits);
    steps.chunks(seeds(28, 7, 7)).for_each(|batch| commit(&store, batch).unwrap());
    store
}

pub(super) fn account(store: &Store, player: &Player, node: NodeId) -> Vec<AccountLine> {
    let number = player.state.members.get(&node).map(|member| member.profile.number);
    read_all_pages(BEFORE_ALL_LINES, |seek| {
        store.continue_account(seek, |seek| store.lines(node, number, seek, 3)).unwrap().unwrap()
    })
}

pub(super) fn earned(lines: &[AccountLine], node: NodeId) -> i64 {
    let is_earned = |account| i64::from(account == Account::Earned(node));
    lines.iter().map(|item| (is_earned(item.line.to) - is_earned(item.line.from)) * item.line.points.0).sum()
}

fn richest(player: &Player) -> NodeId {
    *player.state.members.iter().max_by_key(|(_, member)| member.hot.earned).unwrap().0
}

#[test]
fn each_day_has_the_same_points_after_its_rounds_are_deleted() {
    let (player, _) = nine_days();
    let [full, small] = &*STORES;
    assert!(small.oldest_round().unwrap() > Some(RoundId(150)));
    assert_eq!(small.lines_since().unwrap(), full.lines_since().unwrap());

    let by_day = |lines: &[AccountLine]| {
        let mut sums = std::collections::BTreeMap::new();
        for AccountLine { line, .. } in lines {
            *sums.entry((line.now_ms / DAY_MS, line.kind.name(), line.policy)).or_insert(0) += line.points.0;
        }
        sums
    };

    let mut sums = 0;
    for (node, member) in player.state.members.iter().step_by(seeds(20, 5, 5)) {
        let lines = account(small, &player, *node);
        assert_eq!(earned(&lines, *node), member.hot.earned.0);
        assert_eq!(by_day(&lines), by_day(&account(full, &player, *node)));
        for item in &lines {
            let (start, end) = small.line_keys_between(item.line.now_ms, item.line.now_ms + 1).unwrap();
            assert!(start < LineKey::of_line(&item.line) && LineKey::of_line(&item.line) <= end);
            sums += usize::from(item.first_round.is_some_and(|first| first < item.line.round));
        }
    }
    assert!(sums > 10, "{sums}");
}

#[test]
fn a_position_from_before_rounds_were_added_up_expires_or_gives_the_right_sum() {
    let (player, _) = nine_days();
    let [before, after] = &*STORES;

    let mut expired_at_claims = 0;
    let mut continued = 0;
    for (node, member) in player.state.members.iter().step_by(seeds(20, 5, 5)) {
        let page = |store: &Store, position, limit| {
            let read = |seek| store.lines(*node, Some(member.profile.number), seek, limit);
            store.continue_account(Some(Seek::After(position)), read).unwrap()
        };

        let mut position = BEFORE_ALL_LINES;
        let mut sum = 0;
        while let Some(crate::Page { items, next: Some(next), .. }) = page(before, position, 1) {
            (position, sum) = (next, sum + earned(&items, *node));
            if let Some(rest) = page(after, position, 1_000) {
                assert_eq!(sum + earned(&rest.items, *node), member.hot.earned.0);
                continued += 1;
            } else {
                expired_at_claims += items.iter().filter(|item| item.line.part != u32::MAX).count();
            }
        }
    }
    assert!(expired_at_claims > 0 && continued > 0, "{expired_at_claims}, {continued}");
}

#[test]
fn old_days_are_deleted_by_age_and_by_size() {
    let (player, steps) = nine_days();
    let defaults = StatementLimits::default();
    let age = |store: &Store| (player.state.clock.stamp_ms - store.lines_since().unwrap().unwrap().now_ms) / DAY_MS;
    let [full, all] = &*STORES;

    let three = stored(&steps, SMALL, StatementLimits { days: 3, ..defaults });
    let last_deleted = RoundId(three.lines_since().unwrap().unwrap().round.unwrap().0 - 1);
    let last_deleted = full.round(last_deleted).unwrap().unwrap();
    assert!(age(&three) < 4 && player.state.clock.stamp_ms - last_deleted.now_ms >= 3 * DAY_MS);

    let bytes = |store: &Store| {
        let reader = redb::ReadableDatabase::begin_read(&store.database).unwrap();
        crate::disk::file_format::read_history_size(&reader).unwrap().statements.unwrap()
    };
    // Subtotals are deleted first, and take most of the space.
    let max_bytes = bytes(all) / 8;
    let part = stored(&steps, SMALL, StatementLimits { max_bytes, ..defaults });
    assert!((max_bytes / 2..=max_bytes).contains(&bytes(&part)), "{} of {max_bytes}", bytes(&part));
    assert!(age(&part) < age(all));

    let none = stored(&steps, SMALL, StatementLimits { days: 0, ..defaults });
    assert_eq!(none.lines_since().unwrap(), none.rounds_since().unwrap());
    assert_eq!(bytes(&none), 0);
}

#[test]
fn a_removed_member_keeps_its_rewards() {
    let (mut player, mut steps) = nine_days();
    let node = richest(&player);
    let number = player.state.members[&node].profile.number;

    steps.push(player.apply(Command::Leave(Leave { node, now_ms: 0 })));
    let lift = player.operation(Operation::LiftNodes(vec![node]));
    steps.push(player.apply(lift));
    steps.push(player.settle());

    let claim = player.claim_of(node, kernel::Amount::All, node);
    steps.push(player.apply(claim));
    player.now_ms += DAY_MS;
    steps.extend((0..10).map(|_| player.settle()));

    let remove = player.operation(Operation::RemoveMember(node));
    steps.push(player.apply(remove));
    assert!(!player.state.members.contains_key(&node));

    let in_one_commit = Store::open(&Disk::memory(), SMALL).unwrap();
    commit(&in_one_commit, &steps).unwrap();
    for store in [stored(&steps, SMALL, StatementLimits::default()), in_one_commit] {
        let lines = account(&store, &player, node);
        assert!(lines.iter().any(|item| item.line.kind == LineKind::Reward));
        assert_eq!(earned(&lines, node), 0, "all rewards were claimed");
        let income = store.earnings(&[Earner { node, member: None }], &[0, u64::MAX]).unwrap().unwrap().income[0][0];
        let rewards = lines.iter().filter(|item| item.line.kind == LineKind::Reward).map(|item| item.line.points.0);
        assert_eq!(income.rewards, rewards.sum::<i64>());
        assert_eq!(store.past_members(&[number]).unwrap(), [Some(node)]);
        assert!(store.has_past_account(node).unwrap() && !store.has_past_account(NodeId([9; 32])).unwrap());
    }
}

#[test]
fn a_dropped_policy_outlives_its_rounds_and_its_component_does_not() {
    let (mut player, steps) = nine_days();
    let store = stored(&steps, SMALL, StatementLimits::default());
    let (digest, row) = player.state.policies.iter().map(|(digest, row)| (*digest, row.clone())).next().unwrap();

    let mut step = player.settle();
    step.writes.extend([RowWrite::Policy(digest, None), RowWrite::Component(row.component, None)]);
    commit(&store, &[step]).unwrap();
    assert_eq!(
        store.past_component(row.component).unwrap().as_ref(),
        Some(&player.state.policies.components[&row.component])
    );

    (0..100).for_each(|_| commit(&store, &[player.settle()]).unwrap());
    assert_eq!(store.past_component(row.component).unwrap(), None);
    assert_eq!(store.past_policy(digest).unwrap().map(|past| past.config), Some(row.config));
}

#[test]
fn a_dropped_component_takes_its_compressed_size_and_leaves_nothing_behind() {
    let (mut player, steps) = nine_days();
    let store = stored(&steps, u64::MAX, StatementLimits::default());
    let third = |at: u32| kernel::Digest::of(&at.to_le_bytes()).0.into_iter().chain([0; 64]);
    let component: Vec<u8> = (0..12_000).flat_map(third).collect();
    let digest = kernel::Digest::of(&component);

    let pieces = |store: &Store| {
        let table = store.reader().unwrap().open_table(crate::disk::tables::KEYFRAME_PIECES).unwrap();
        redb::ReadableTableMetadata::len(&table).unwrap()
    };
    let before = pieces(&store);
    let mut step = player.settle();
    step.writes
        .extend([RowWrite::Component(digest, Some(component.clone().into())), RowWrite::Component(digest, None)]);
    commit(&store, &[step]).unwrap();

    assert_eq!(store.past_component(digest).unwrap().as_deref(), Some(&component[..]));
    let added = pieces(&store) - before;
    assert!((300..component.len() as u64 / 2_000).contains(&added), "{added} pieces");

    let transaction = store.database.begin_write().unwrap();
    crate::state::rows::past_component::drop_up_to(&store.database, &transaction, player.state.group.applied, &mut 0)
        .unwrap();
    transaction.commit().unwrap();
    assert_eq!((store.past_component(digest).unwrap(), pieces(&store)), (None, before));
}

#[test]
fn history_has_a_large_component_once_before_and_after_its_upload_is_deleted() {
    let (mut player, steps) = Player::with_members(3, 2);
    let mut store = stored(&steps, u64::MAX, StatementLimits::default());
    let third = |at: u32| kernel::Digest::of(&at.to_le_bytes()).0.into_iter().chain([0; 64]);
    let bytes: Vec<u8> = (0..50_000).flat_map(third).collect();
    let component = kernel::Digest::of(&bytes);

    let before = store.history_bytes().unwrap();
    for (piece, offset) in bytes.chunks(250_000).zip((0..).step_by(250_000)) {
        let chunk = kernel::Chunk { component, size: bytes.len() as u32, offset, bytes: piece.to_vec() };
        commit(&store, &[player.apply(Command::Chunk(chunk)), player.settle()]).unwrap();
    }
    let upload = store.history_bytes().unwrap() - before;

    let mut step = player.settle();
    step.writes.push(RowWrite::Component(component, None));
    commit(&store, &[step]).unwrap();
    assert!(store.history_bytes().unwrap() < before + upload * 11 / 10);
    assert_eq!(store.past_component(component).unwrap().as_deref(), Some(&bytes[..]));

    // The first piece of the upload is deleted.
    let first_piece = kernel::LogIndex(steps.last().unwrap().entry.index.0 + 1);
    while crate::state::rows::entry::is_stored(&store.reader().unwrap(), first_piece).unwrap() {
        let span = crate::disk::file_format::read_history_size(&store.reader().unwrap()).unwrap().span;
        store.history_max_bytes = (span - 1_000) / 3 * 4;
        store.shrink().unwrap();
    }
    assert_eq!(store.past_component(component).unwrap().as_deref(), Some(&bytes[..]));

    store.history_max_bytes = SMALL;
    store.shrink().unwrap();
    assert_eq!(store.past_component(component).unwrap(), None);
}
