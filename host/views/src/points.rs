//! Accounts, their entries, and sums of earnings.

use api::json::{non_empty, nonzero_round};
use api::points::{AccountView, Amounts, EntryView};
use kernel::model::members::Member;
use kernel::model::points::{Account, Wallet};
use kernel::{NodeId, State};
use store::{AccountLine, signed_points};

use crate::{name_of, successor};

/// Converts the sums of the store.
pub fn amounts(sums: &store::Income) -> Amounts {
    let store::Income { rewards, deductions, penalties, compensations, .. } = *sums;
    let points = [deductions, penalties, compensations].into_iter().fold(rewards, i64::saturating_add);
    Amounts { rewards, deductions, penalties, compensations, points }
}

/// The balances of a key; `None` if the cluster does not know the key.
pub fn account_view(key: &NodeId, state: &State) -> Option<AccountView> {
    let member = state.members.get(key);
    let wallet = state.ledger.wallets.get(key);
    if member.is_none() && wallet.is_none() {
        return None;
    }

    let next = |member: &Member| member.profile.claim.as_ref().map_or(1, |last| last.sequence.saturating_add(1));
    let next_transfer = |wallet: &Wallet| wallet.transfer.as_ref().map_or(1, |last| last.sequence.saturating_add(1));

    Some(AccountView {
        key: key.to_string(),
        name: name_of(state, key),
        earned: member.map(|member| member.hot.earned.0),
        wallet: Some(wallet.map_or(0, |wallet| wallet.balance.0)),
        balance: None,
        claimed: member.map(|member| member.hot.claimed.0),
        claimed_to_wallets: member.map(|member| member.claimed().0),
        paid_out: member.map(|member| member.paid_out().0),
        penalties: member.map(|member| member.hot.penalties.0),
        next_sequence: member.map(next),
        next_transfer_sequence: wallet.map(next_transfer),
        owner: member.and_then(Member::owner_key).map(Into::into),
        successor: successor(key, state).map(Into::into),
    })
}

/// The treasury's balance.
pub fn treasury_view(state: &State) -> AccountView {
    AccountView {
        key: "treasury".into(),
        name: None,
        earned: None,
        wallet: None,
        balance: Some(state.ledger.treasury.0),
        claimed: None,
        claimed_to_wallets: None,
        paid_out: None,
        penalties: None,
        next_sequence: None,
        next_transfer_sequence: None,
        owner: None,
        successor: None,
    }
}

/// Converts a movement of a key, or of the treasury for `None`. The text of a reward's reason is in the policy's
/// description.
pub fn entry_view(item: &AccountLine, key: Option<NodeId>, state: &State) -> EntryView {
    let is_own = |account| match key {
        Some(key) => account == Account::Earned(key) || account == Account::Wallet(key),
        None => account == Account::Treasury,
    };

    let line = &item.line;
    let code = item.code;
    let sum = item.first_round.map(|first| format!("sum of rounds {first} to {}", line.round));
    let row = line.policy.and_then(|digest| state.policies.get(&digest));
    let policy_reason = match row {
        Some(row) if code != 0 => row.description.reasons.get(usize::from(code) - 1).cloned(),
        _ => None,
    };

    EntryView {
        index: line.index.0,
        part: line.part,
        round: nonzero_round(line.round),
        first_round: item.first_round.map(|round| round.0),
        time_ms: line.now_ms,
        kind: line.kind.into(),
        from: line.from.to_string(),
        to: line.to.to_string(),
        points: line.points.0,
        amount: signed_points(line, is_own),
        policy: line.policy.map(Into::into),
        reason: non_empty(&line.reason).or(sum).or(policy_reason),
    }
}
