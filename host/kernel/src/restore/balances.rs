//! The balances after a restore: the sum of all [branches](super::branches), less the points of all payouts.
//!
//! Invariant: each point that the backup or the files know of is in one balance or in one payout. The exception is a point that
//! both sides of a fork have spent, and that no wallet can give back. The report lists it as a conflict.

use std::collections::BTreeSet;

use crate::model::members::Member;
use crate::model::points::Account;
use crate::model::restore::{Corrections, Difference, Recovery, Subject, Totals};
use crate::{NodeId, Points, State};

/// Adds the income of members that the backup has and the files lack, for states without a common root. It is a lower bound,
/// because a member's later income in the files hides as much of it.
pub(super) fn add_missing_income(corrections: &mut Corrections, files: &State, backup: &State) {
    let income = |member: &Member| member.hot.earned.plus(member.hot.claimed);
    for (node, member) in backup.members.iter() {
        let joined_ms = member.profile.joined_ms;
        let mut keys = member.former_keys().iter().map(|(key, _)| key).chain([node]);
        let in_files = keys.find_map(|key| files.members.get(&files.latest_key(key)));
        let known = match in_files.filter(|other| other.profile.joined_ms == joined_ms) {
            Some(other) => income(other).plus(other.hot.penalties.minus(member.hot.penalties).max(Points::ZERO)),
            None if !files.root_knows(joined_ms) => corrections.get(Account::Treasury, Account::Earned(*node)),
            // The files knew the member, and have removed it.
            None => continue,
        };
        corrections.add(Account::Treasury, Account::Earned(*node), income(member).minus(known));
    }

    // The points of a member that came and went unknown to the files are in its wallet.
    for (key, wallet) in backup.ledger.wallets.iter().filter(|(key, _)| files.owner_and_address(key).is_none()) {
        if wallet.former.as_ref().is_some_and(|former| !files.root_knows(former.removed_ms)) {
            let known = corrections.get(Account::Treasury, Account::Wallet(*key)).max(files.wallet_balance(key));
            corrections.add(Account::Treasury, Account::Wallet(*key), wallet.balance.minus(known));
        }
    }
}

/// The steps that give each account of `now` its `unpaid` points, and the conflicts. `sources` are the files and the backup.
pub(super) fn plan(
    now: &State,
    unpaid: &Totals,
    corrections: &mut Corrections,
    sources: [&State; 2],
) -> (Vec<Recovery>, Vec<Difference>) {
    let mut due = Totals::default();
    for (account, points) in unpaid.iter() {
        due.add(present_account(now, account, sources), points);
    }
    let conflicts = cover_overdrafts(&mut due, corrections, sources);

    let mut steps = Vec::new();
    for (node, member) in now.members.iter() {
        let earned = member.hot.earned;
        let due = due.get(Account::Earned(*node));
        if earned < due {
            steps.push(Recovery::Credit(*node, due.minus(earned)));
        } else if earned > due {
            steps.push(Recovery::Deduction(*node, earned.minus(due)));
        }
    }

    let keys: BTreeSet<NodeId> =
        due.iter().filter_map(|(it, _)| holder(it)).chain(now.ledger.wallets.keys().copied()).collect();
    for key in keys {
        let balance = due.get(Account::Wallet(key));
        if balance != now.wallet_balance(&key) {
            steps.push(Recovery::Wallet(key, balance));
        }
    }
    (steps, conflicts)
}

const fn holder(account: Account) -> Option<NodeId> {
    match account {
        Account::Earned(key) | Account::Wallet(key) => Some(key),
        Account::Treasury | Account::Paid => None,
    }
}

/// Earned points follow a replaced key. Without a member, they go to a wallet, as at a removal.
fn present_account(now: &State, account: Account, sources: [&State; 2]) -> Account {
    let Account::Earned(key) = account else { return account };
    let node = now.latest_key(&key);
    if now.members.contains_key(&node) {
        return Account::Earned(node);
    }
    let owner = sources.into_iter().find_map(|state| state.owner_and_address(&node)?.0);
    Account::Wallet(owner.map_or(node, |owner| owner.key))
}

/// An account is below zero if both sides of a fork have spent the same points, as when an owner repeats a lost claim. The
/// wallet that got them gives them back. Returns the rest, which the treasury bears.
fn cover_overdrafts(due: &mut Totals, corrections: &mut Corrections, sources: [&State; 2]) -> Vec<Difference> {
    let mut conflicts = Vec::new();
    let overdrawn: Vec<_> = due.iter().filter(|(_, points)| *points < Points::ZERO).collect();
    for (account, balance) in overdrawn {
        let mut debt = Points::ZERO.minus(balance);
        due.add(account, debt);
        for key in sources.into_iter().filter_map(|state| last_receiver(state, account)) {
            // The wallet keeps the points that it had on both sides.
            let [in_files, in_backup] = sources.map(|state| state.wallet_balance(&key));
            let spare = due.get(Account::Wallet(key)).minus(in_files.min(in_backup));
            let taken = spare.max(Points::ZERO).min(debt);
            due.subtract(Account::Wallet(key), taken);
            corrections.add(Account::Wallet(key), account, taken);
            debt = debt.minus(taken);
        }

        corrections.add(Account::Treasury, account, debt);
        if let Some(key) = holder(account).filter(|_| debt > Points::ZERO) {
            conflicts.push(Difference::lost(Subject::Conflicts, key, "paid or spent twice").with_points(debt));
        }
    }
    conflicts
}

/// The wallet to which an account has last moved points.
pub(super) fn last_receiver(state: &State, account: Account) -> Option<NodeId> {
    match account {
        Account::Earned(node) => {
            let claim = state.members.get(&node).and_then(|member| member.profile.claim.as_ref()?.request);
            let (owner, _) = state.owner_and_address(&node)?;
            Some(claim.map(|(_, to)| to).or(owner.map(|owner| owner.key)).unwrap_or(node))
        }
        Account::Wallet(key) if state.latest_key(&key) != key => Some(state.latest_key(&key)),
        Account::Wallet(key) => state.ledger.wallets.get(&key)?.transfer.as_ref()?.to,
        Account::Treasury | Account::Paid => None,
    }
}

#[cfg(test)]
mod tests;
