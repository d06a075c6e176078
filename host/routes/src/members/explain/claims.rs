//! A member's claims and penalties, and their sentences.

use api::members::explanation::{Claims, Explanation};
use api::points::EntryView;
use kernel::base::format::pluralize;
use kernel::model::members::Member;
use kernel::model::points::Account;
use kernel::{LineKind, NodeId, State};
use store::{AccountLine, Store, StoreError};

use super::sentences::because;
use super::spans::Sentence;

/// Maximum number of claims and penalties in an explanation.
const SHOWN: usize = 5;
/// Number of the account's latest lines that are searched. Rewards are not among them.
const SEARCHED: usize = 200;

/// The latest claims and penalties, newest first. Blocks the thread.
pub(super) fn read(store: &Store, node: NodeId) -> Result<Vec<AccountLine>, StoreError> {
    let lines = store.lines(node, None, None, SEARCHED)?.items.into_iter().rev();
    // An owner's key also has the claims for its other nodes.
    let own = lines.filter(|item| item.line.from == Account::Earned(node));
    Ok(own.filter(|item| matches!(item.line.kind, LineKind::Claim | LineKind::Penalty)).take(SHOWN).collect())
}

pub(super) fn view(lines: &[AccountLine], (node, member): (NodeId, &Member), state: &State) -> Claims {
    Claims {
        claimed: member.hot.claimed.0.saturating_sub(member.paid_out().0),
        penalties: member.hot.penalties.0,
        latest: lines.iter().map(|line| views::entry_view(line, Some(node), state)).collect(),
    }
}

pub(super) fn sentences(explanation: &Explanation) -> Vec<Sentence> {
    let Claims { claimed, penalties, latest } = &explanation.claims;

    let mut sums = Vec::new();
    if *claimed > 0 {
        sums.push(format!("Claims have taken {} of its balance so far.", points(*claimed)));
    }
    if *penalties > 0 {
        sums.push(format!("It has lost {} to penalties.", points(*penalties)));
    }

    sums.into_iter().map(Sentence::from).chain(latest.iter().map(entry_sentence)).collect()
}

fn entry_sentence(entry: &EntryView) -> Sentence {
    let amount = points(entry.points);
    let reason = because(entry.reason.as_ref());
    let what = if entry.kind == LineKind::Claim { "a claim took" } else { "a penalty cost" };
    Sentence::from("At ").time(entry.time_ms).text(format!(", {what} {amount}{reason}"))
}

fn points(count: i64) -> String {
    pluralize(&count, "point", "points")
}
