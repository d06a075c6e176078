//! The history of a member continues under a new key.

use std::collections::BTreeMap;

use kernel::base::envelope::{KEY_REPLACEMENT_TYPE, OWNER_TYPE, TRANSFER_TYPE};
use kernel::model::points::Account;
use kernel::{Amount, Command, Compensation, LineKind, LogIndex, NodeId, Operation, Points, RoundId, RowWrite};

use super::player::{Player, Step};
use super::reads::{BEFORE_ALL_MOVES, read_all_pages};
use super::statements::{SMALL, account, earned, stored};
use super::{PLENTY, commit};
use crate::state::rows::day::DAY_MS;
use crate::{Disk, Earner, LastApplied, LineKey, LogPosition, Seek, SpoolLocation, StatementLimits, Store};

/// A member that was paid, banned and had a claim under each of three keys.
struct Story {
    player: Player,
    steps: Vec<Step>,
    keys: [NodeId; 3],
    /// The settlements that replaced the first two keys.
    replaced_at: Vec<LogIndex>,
}

impl Story {
    fn new() -> Self {
        let (player, steps) = Player::with_members(5, 10);
        let keys = [0, 81, 82].map(|member| player.member_key(member));
        let owner = player.member_key(80);
        let mut story = Self { player, steps, keys, replaced_at: Vec::new() };
        (0..150).for_each(|_| story.steps.push(story.player.step()));

        let first = keys[0];
        story.accept(|player| {
            player.signed(OWNER_TYPE, &format!(r#""node":"{first}","owner":"{owner}""#), &[first, owner])
        });

        for (at, node) in keys.into_iter().enumerate() {
            let payment = Compensation { node, points: Points(50), round: RoundId(1), reason: "outage".into() };
            story.accept(|player| player.operation(Operation::Compensate(vec![payment])));
            story.accept(|player| player.claim_of(node, Amount::Exactly(7), node));
            story.accept(|player| player.operation(Operation::Ban { node, rounds: 100 }));
            story.accept(|player| player.operation(Operation::LiftNodes(vec![node])));

            if let Some(&new) = keys.get(at + 1) {
                let fields = format!(r#""node":"{node}","new_key":"{new}""#);
                story.accept(|player| player.signed(KEY_REPLACEMENT_TYPE, &fields, &[owner, new]));
                story.replaced_at.push(LogIndex(story.player.state.group.applied.0 + 1));
            }
            (0..3).for_each(|_| story.steps.push(story.player.settle()));
        }
        story
    }

    fn accept(&mut self, command: impl FnOnce(&mut Player) -> Command) {
        let command = command(&mut self.player);
        let step = self.player.apply(command);
        assert!(step.accepted, "{:?}", step.entry);
        self.steps.push(step);
    }

    /// The story as it is stored by small commits, by the queue of a replica that catches up, and by a snapshot.
    fn stores(&self) -> [Store; 3] {
        let [queued, installed] = [(); 2].map(|()| Store::open(&Disk::memory(), PLENTY).unwrap());
        for Step { entry, writes, .. } in &self.steps {
            let applied = Some(LogPosition { term: 1, index: entry.index.0 });
            let commands = vec![(entry.index, entry.command.clone().into())];
            queued.queue(commands, writes.clone(), &LastApplied { applied, ..LastApplied::default() }, 0).unwrap();
        }

        let (last, snapshot) = queued.snapshot(&SpoolLocation::memory()).unwrap();
        installed.install(&snapshot, &self.player.state.group.cluster, last.applied).unwrap();
        [stored(&self.steps, PLENTY, StatementLimits::default()), queued, installed]
    }

    fn writes(&self) -> impl Iterator<Item = &RowWrite> {
        self.steps.iter().flat_map(|step| &step.writes)
    }
}

#[test]
fn a_new_key_has_the_account_the_moves_and_the_bans_of_the_old_ones() {
    let story = Story::new();
    let keys @ [first, second, last] = story.keys;
    let state = &story.player.state;
    let member = &state.members[&last];
    let mut moves = Vec::new();
    let mut bans = Vec::new();
    for write in story.writes() {
        if let RowWrite::Move(row) = write
            && keys.contains(&row.node)
        {
            moves.push((**row).clone());
        } else if let RowWrite::Ban(row) = write
            && keys.contains(&row.moved.node)
        {
            bans.push((**row).clone());
        }
    }
    assert!(keys.iter().all(|key| bans.iter().any(|ban| ban.moved.node == *key)));

    for store in story.stores() {
        assert_eq!(store.load().unwrap(), *state);
        assert_eq!(read_all_pages(BEFORE_ALL_MOVES, |seek| store.moves(Some(last), seek, 2).unwrap()), moves);
        assert_eq!((&store.bans_of(&last).unwrap(), store.bans_of(&first).unwrap()), (&bans, vec![]));

        let lines = account(&store, &story.player, last);
        assert_eq!(earned(&lines, last), member.hot.earned.0);
        let earner = Earner { node: last, member: Some(member.profile.number) };
        let income = store.earnings(&[earner], &[0, u64::MAX]).unwrap().unwrap().income[0][0];
        assert!(income.compensations >= 150, "those of all three keys");
        assert_eq!(super::earnings::sum(&income), member.hot.earned.0 + state.ledger.wallets[&last].balance.0);
        let moved_wallet = (Account::Wallet(first), Account::Wallet(second));
        assert_eq!(lines.iter().filter(|item| (item.line.from, item.line.to) == moved_wallet).count(), 1);

        let mut backwards = Vec::new();
        let mut seek = Some(LineKey { index: LogIndex(u64::MAX), part: 0 });
        while let Some(before) = seek {
            let page = store.lines(last, Some(member.profile.number), Some(Seek::Before(before)), 2).unwrap();
            (backwards, seek) = ([page.items, backwards].concat(), page.previous);
        }
        assert_eq!(backwards, lines);

        let of_old_key = account(&store, &story.player, first);
        assert!(of_old_key.iter().all(|item| item.line.kind != LineKind::Reward), "no reward is in two accounts");

        let key_at = |index: LogIndex| store.former_keys_at(index).unwrap();
        let only = |key| BTreeMap::from([(member.profile.number, key)]);
        assert_eq!(key_at(story.replaced_at[0]), only(first));
        assert_eq!(key_at(LogIndex(story.replaced_at[0].0 + 1)), only(second));
        assert_eq!(key_at(LogIndex(story.replaced_at[1].0 + 1)), BTreeMap::new());
        assert_eq!(store.past_members(&[member.profile.number]).unwrap(), [None], "the member was not removed");
    }
}

#[test]
fn later_lines_of_an_old_key_are_not_in_the_account_of_the_new_one() {
    let mut story = Story::new();
    let [first, _, last] = story.keys;
    story.accept(|player| player.claim_of(last, Amount::Exactly(20), player.member_key(80)));
    let owner = story.player.member_key(80);
    let fields = format!(r#""to":"{first}","amount":9"#);
    story.accept(|player| player.signed(TRANSFER_TYPE, &fields, &[owner]));

    let store = stored(&story.steps, PLENTY, StatementLimits::default());
    let has_gift =
        |node| account(&store, &story.player, node).iter().any(|item| item.line.from == Account::Wallet(owner));
    assert_eq!((has_gift(first), has_gift(last)), (true, false));
}

#[test]
fn a_replacement_is_deleted_with_the_history_around_it() {
    let mut story = Story::new();
    story.player.now_ms += DAY_MS;
    let store = stored(&story.steps, SMALL, StatementLimits { days: 0, ..StatementLimits::default() });
    (0..400).for_each(|_| commit(&store, &[story.player.settle()]).unwrap());
    assert_eq!(store.former_keys_at(LogIndex(0)).unwrap(), BTreeMap::new());
    let size = crate::disk::file_format::read_history_size(&store.reader().unwrap()).unwrap();
    assert_eq!(size.statements, Some(0));
}
