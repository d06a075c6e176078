//! Pages of history match a list of all rows that were written.

use kernel::model::points::Account;
use kernel::{
    ChangeLogEntry, Command, FeatureLevel, LedgerLine, LineKind, LogIndex, MemberNumber, Move, NodeId, RoundId,
    RoundRecord, RowWrite, Standing,
};
use test_support::seeds;

use super::player::Player;
use super::{PLENTY, commit};
use crate::{Disk, LineKey, MoveKey, Page, Seek, Since, Store};

/// All rows of history that were ever written.
#[derive(Default)]
struct Model {
    rounds: Vec<RoundRecord>,
    moves: Vec<Move>,
    lines: Vec<LedgerLine>,
    changes: Vec<ChangeLogEntry>,
    settlements: Vec<Command>,
}

fn store_and_model() -> (Store, Model, Player) {
    let store = Store::open(&Disk::memory(), PLENTY).unwrap();
    let (mut player, mut steps) = Player::with_members(11, 40);
    let mut model = Model::default();
    steps.extend((0..900).map(|_| player.step()));

    for batch in steps.chunks(seeds(70, 7, 7)) {
        commit(&store, batch).unwrap();
        for step in batch {
            if step.accepted && matches!(step.entry.command, Command::Settle(_)) {
                model.settlements.push(step.entry.command.clone());
            }
            for write in step.writes.clone() {
                match write {
                    RowWrite::Round(row) => model.rounds.push(*row),
                    RowWrite::Move(row) => model.moves.push(*row),
                    RowWrite::Line(row) => model.lines.push(row),
                    RowWrite::Change(row) => model.changes.push(row),
                    RowWrite::Meta(_)
                    | RowWrite::Outage(_)
                    | RowWrite::PastOwner(_)
                    | RowWrite::Ban(_)
                    | RowWrite::Profile(..)
                    | RowWrite::Hot(..)
                    | RowWrite::Pasts(..)
                    | RowWrite::Wallet(..)
                    | RowWrite::Slot(..)
                    | RowWrite::Policy(..)
                    | RowWrite::Component(..)
                    | RowWrite::Upload(..)
                    | RowWrite::Memory { .. }
                    | RowWrite::Validators(_)
                    | RowWrite::Batch(..)
                    | RowWrite::Contents(..)
                    | RowWrite::Usage(..)
                    | RowWrite::Payout(_)
                    | RowWrite::PayoutRows(..)
                    | RowWrite::Attachment(..)
                    | RowWrite::Answered(..) => {}
                }
            }
        }
    }

    model.moves.sort_by_key(MoveKey::of);
    (store, model, player)
}

/// Reads all pages after `first` and returns their items. Reading from the newest page backwards gives the same ones.
pub(super) fn read_all_pages<T, K: Copy>(first: K, mut read: impl FnMut(Option<Seek<K>>) -> Page<T, K>) -> Vec<T>
where
    T: std::fmt::Debug + PartialEq,
{
    let mut items = Vec::new();
    let mut seek = Some(Seek::After(first));
    loop {
        let page = read(seek);
        items.extend(page.items);
        match page.next {
            Some(next) => seek = Some(Seek::After(next)),
            None => break,
        }
    }

    let mut backwards = Vec::new();
    let mut seek = None;
    loop {
        let mut page = read(seek);
        page.items.append(&mut backwards);
        backwards = page.items;
        match page.previous {
            Some(previous) => seek = Some(Seek::Before(previous)),
            None => break,
        }
    }

    assert_eq!(backwards, items);
    items
}

/// Sorts before the keys of all lines and changes.
pub(super) const BEFORE_ALL_LINES: LineKey = LineKey { index: LogIndex(0), part: 0 };
/// Sorts before the keys of all moves.
pub(super) const BEFORE_ALL_MOVES: MoveKey = MoveKey { round: RoundId(0), index: LogIndex(0), node: NodeId([0; 32]) };

#[test]
fn rounds_are_read_in_pages_and_one_by_one() {
    let (store, model, player) = store_and_model();
    assert!(model.rounds.len() > 200);
    let heads: Vec<RoundRecord> = model.rounds.iter().map(crate::state::rows::round::head).collect();
    assert_eq!(read_all_pages(RoundId(0), |seek| store.rounds(seek, 7).unwrap()), heads);

    let newest = store.rounds(None, 5).unwrap();
    assert_eq!((newest.items.as_slice(), newest.next), (&heads[heads.len() - 5..], None));
    assert_eq!(newest.previous, Some(newest.items[0].round));
    assert_eq!(
        store.rounds_since().unwrap(),
        Some(Since { round: Some(heads[0].round), now_ms: heads[0].now_ms }),
        "nothing was deleted"
    );

    for (record, command) in model.rounds.iter().zip(&model.settlements) {
        assert_eq!(store.round(record.round).unwrap().as_ref(), Some(record));
        assert_eq!(store.round_members(record.round).unwrap().as_ref(), Some(&record.members));
        for (at, number) in record.members.iter().enumerate() {
            let part = store.round_of_members(record.round, &[*number]).unwrap().unwrap();
            assert_eq!((part.members.as_slice(), part.points.first()), ([*number].as_slice(), record.points.get(at)));
            assert_eq!(part.facts_of(*number), record.facts_of(*number));
        }
        let settle = store.settlement(record.round).unwrap().unwrap();
        assert_eq!(&Command::Settle(Box::new(settle)), command);
    }
    assert_eq!(store.oldest_round().unwrap(), Some(RoundId(1)));
    assert_eq!(store.round(player.state.rounds.settled.next()).unwrap(), None);
}

#[test]
fn moves_are_filtered_by_node() {
    let (store, model, player) = store_and_model();
    assert!(model.moves.len() > 50, "{}", model.moves.len());
    assert_eq!(read_all_pages(BEFORE_ALL_MOVES, |seek| store.moves(None, seek, 3).unwrap()), model.moves);

    let newest = store.moves(None, None, 4).unwrap();
    assert_eq!((newest.items.as_slice(), newest.next), (&model.moves[model.moves.len() - 4..], None));
    let oldest = &model.moves[0];
    assert_eq!(store.moves_since().unwrap().map(|since| since.now_ms), Some(oldest.now_ms));

    for member in 0..20 {
        let node_id = player.member_key(member);
        let expected: Vec<Move> = model.moves.iter().filter(|row| row.node == node_id).cloned().collect();
        assert_eq!(read_all_pages(BEFORE_ALL_MOVES, |seek| store.moves(Some(node_id), seek, 2).unwrap()), expected);
        let newest = store.moves(Some(node_id), None, 1).unwrap().items;
        assert_eq!(newest.last(), expected.last());
    }

    for standing in [Standing::Warned, Standing::Banned] {
        let expected: Vec<Move> = model.moves.iter().filter(|row| row.to == standing).cloned().collect();
        assert_eq!(read_all_pages(BEFORE_ALL_MOVES, |seek| store.moves_to(standing, seek, 2).unwrap()), expected);
    }
}

#[test]
fn changes_are_read_in_pages() {
    let (store, model, _) = store_and_model();
    assert!(model.changes.len() > 20);
    assert_eq!(read_all_pages(BEFORE_ALL_LINES, |seek| store.changes(seek, 3).unwrap()), model.changes);
    assert_eq!(store.changes(None, 1).unwrap().items.last(), model.changes.last());
    let since = store.changes_since().unwrap().unwrap();
    let first = &model.changes[0];
    let round = model.rounds.iter().rfind(|record| record.index < first.index).map(|record| record.round);
    assert_eq!(since, Since { round, now_ms: first.now_ms });
}

#[test]
fn the_lines_of_an_account_add_up_to_its_balance() {
    let (store, model, player) = store_and_model();
    let mut rewards = 0;
    for (node_id, member) in player.state.members.iter().step_by(seeds(16, 1, 1)) {
        let number = Some(member.profile.number);
        let lines = read_all_pages(BEFORE_ALL_LINES, |seek| store.lines(*node_id, number, seek, 3).unwrap());
        assert!(lines.is_sorted_by_key(|item| LineKey::of_line(&item.line)));

        let balance = |account: Account| -> i64 {
            let sign = |line: &LedgerLine| i64::from(line.to == account) - i64::from(line.from == account);
            lines.iter().map(|item| sign(&item.line) * item.line.points.0).sum()
        };
        assert_eq!(balance(Account::Earned(*node_id)), member.hot.earned.0, "{node_id}");
        let wallet = player.state.ledger.wallets.get(node_id).map_or(0, |wallet| wallet.balance.0);
        assert_eq!(balance(Account::Wallet(*node_id)), wallet, "{node_id}");

        let plain: Vec<&LedgerLine> =
            lines.iter().map(|item| &item.line).filter(|line| line.part != u32::MAX).collect();
        let touches = |account: Account| account == Account::Earned(*node_id) || account == Account::Wallet(*node_id);
        let expected: Vec<&LedgerLine> =
            model.lines.iter().filter(|line| touches(line.from) || touches(line.to)).collect();
        assert_eq!(plain, expected);
        rewards += lines.iter().filter(|item| matches!(item.line.kind, LineKind::Reward | LineKind::Deduction)).count();

        let newest = store.lines(*node_id, number, None, 4).unwrap();
        assert_eq!(newest.items.as_slice(), &lines[lines.len().saturating_sub(4)..]);
    }
    assert!(rewards > 0);
}

#[test]
fn the_keys_of_a_period_enclose_its_lines() {
    let (store, model, _) = store_and_model();
    let first = &model.rounds[50];
    let last = &model.rounds[120];
    for (from_ms, to_ms) in [(first.now_ms, last.now_ms), (0, last.now_ms + 1), (first.now_ms - 1, u64::MAX)] {
        let (start, end) = store.line_keys_between(from_ms, to_ms).unwrap();
        for line in &model.lines {
            if (from_ms..to_ms).contains(&line.now_ms) {
                let key = LineKey::of_line(line);
                assert!(start < key && key <= end, "{key:?} is not between {start:?} and {end:?}");
            }
        }

        let earlier_ms = model.rounds[49].now_ms;
        for line in model.lines.iter().filter(|line| line.now_ms < earlier_ms && earlier_ms < from_ms) {
            assert!(LineKey::of_line(line) <= start, "the period does not begin with the oldest line");
        }
    }
}

/// 2,500 rounds in which nobody earns points.
fn idle_history(level: FeatureLevel) -> (Store, Player) {
    let store = Store::open(&Disk::memory(), PLENTY).unwrap();
    let (mut player, steps) = Player::with_members_at(level, 1, 2);
    commit(&store, &steps).unwrap();
    let idle: Vec<_> = (0..2_500).map(|_| player.settle()).collect();
    commit(&store, &idle).unwrap();
    (store, player)
}

#[test]
fn an_account_without_points_is_one_page() {
    let (store, player) = idle_history(FeatureLevel::NEWEST);
    for seek in [None, Some(Seek::After(BEFORE_ALL_LINES))] {
        let page = store.lines(player.member_key(0), Some(MemberNumber(0)), seek, 100).unwrap();
        assert!(page.items.is_empty() && page.next.is_none() && page.previous.is_none(), "{page:?}");
    }
}

#[test]
fn without_subtotals_one_page_of_an_account_reads_a_limited_number_of_rounds() {
    let (store, player) = idle_history(FeatureLevel::FOUR);

    let mut pages = 0;
    let mut after = BEFORE_ALL_LINES;
    while let Some(next) = {
        let page = store.lines(player.member_key(0), Some(MemberNumber(0)), Some(Seek::After(after)), 100).unwrap();
        assert!(page.items.is_empty(), "without a policy there are no rewards");
        pages += 1;
        page.next
    } {
        after = next;
    }
    assert_eq!(pages, 3, "one page reads a thousand rounds");

    let newest = store.lines(player.member_key(0), Some(MemberNumber(0)), None, 100).unwrap();
    assert!(newest.items.is_empty() && newest.previous.is_some(), "older rounds were not read yet");
}
