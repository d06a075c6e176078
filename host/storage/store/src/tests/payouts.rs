//! Payouts outlive all history, and reach every copy of a store.

use std::io::{Seek as _, Write as _};

use kernel::base::envelope::PAYOUT_ADDRESS_TYPE;
use kernel::rules::points::payout::rows_digest;
use kernel::{Command, LineKind};

use super::PLENTY;
use super::player::{Player, Step};
use super::statements::{account, earned, nine_days, stored};
use crate::{Backup, Disk, LastApplied, LogPosition, SpoolLocation, StatementLimits, Store};

/// A request that sets a member's payout address.
pub(super) fn set_address(player: &mut Player, member: u64) -> Command {
    let node = player.member_key(member);
    player.signed(PAYOUT_ADDRESS_TYPE, &format!(r#""node":"{node}","address":"account-{}""#, member % 7), &[node])
}

pub(super) fn close(player: &mut Player, name: &str) -> Command {
    player.operation(kernel::testing::close_payout(&player.state, name, 1))
}

/// Three payouts between random commands. The second is closed twice.
fn with_payouts() -> (Player, Vec<Step>) {
    let (mut player, mut steps) = nine_days();
    for member in 0..30 {
        let command = set_address(&mut player, member);
        steps.push(player.apply(command));
    }
    for name in ["first", "second", "second", "third"] {
        let command = close(&mut player, name);
        steps.push(player.apply(command));
        steps.extend((0..60).map(|_| player.step()));
    }

    assert_eq!(player.state.ledger.payouts.len(), 3);
    assert!(player.state.ledger.payouts.values().all(|payout| payout.paid.members > 0));
    (player, steps)
}

#[test]
fn payouts_outlive_history_and_are_in_snapshots_keyframes_and_backups() {
    let (player, steps) = with_payouts();
    let state = &player.state;
    let mut emptied = stored(&steps, 0, StatementLimits { days: 0, max_bytes: 0 });
    emptied.shrink().unwrap();
    assert_eq!(emptied.lines_since().unwrap(), None);

    let [queued, installed, restored] = [(); 3].map(|()| Store::open(&Disk::memory(), PLENTY).unwrap());
    for Step { entry, writes, .. } in &steps {
        let applied = Some(LogPosition { term: 1, index: entry.index.0 });
        let commands = vec![(entry.index, entry.command.clone().into())];
        queued.queue(commands, writes.clone(), &LastApplied { applied, ..LastApplied::default() }, 0).unwrap();
    }

    let (last, snapshot) = emptied.snapshot(&SpoolLocation::memory()).unwrap();
    installed.install(&snapshot, &state.group.cluster, last.applied).unwrap();
    assert_eq!(installed.state_at(state.group.applied).unwrap().unwrap().ledger.payouts, state.ledger.payouts);

    let mut file = tempfile::tempfile().unwrap();
    file.write_all(&snapshot.read(0, snapshot.len() as usize).unwrap()).unwrap();
    file.rewind().unwrap();
    restored.restore_backup(&Backup::read(file).unwrap(), &()).unwrap();

    for store in [&emptied, &queued, &installed, &restored] {
        assert_eq!(store.load().unwrap(), *state);
        assert_eq!(store.state_digest().unwrap(), emptied.state_digest().unwrap());
        for payout in state.ledger.payouts.values() {
            assert_eq!(rows_digest(&store.all_payout_rows(payout.number).unwrap()), payout.digest);
        }
    }
}

#[test]
fn each_row_of_a_payout_is_a_line_of_its_account() {
    let (player, steps) = with_payouts();
    let store = stored(&steps, PLENTY, StatementLimits::default());
    for row in store.payout_rows(2, 0..5).unwrap() {
        let lines = account(&store, &player, row.node);
        assert_eq!(earned(&lines, row.node), player.state.members[&row.node].hot.earned.0);
        let paid = lines.iter().filter(|item| item.line.kind == LineKind::Payout && item.line.reason == "second");
        assert_eq!(paid.map(|item| item.line.points).collect::<Vec<_>>(), [row.points]);
    }
}
