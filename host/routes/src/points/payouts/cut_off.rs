//! The cut-off of a payout: which part of each member's earned points is older than a time.
//!
//! That part is the balance minus the income since then, as `earnings` reports it. For example, a member with 100
//! points who earned 30 since the cut-off is paid 70. So a claim takes the oldest points first, and a returned row
//! counts as old. So do the points that a restore has issued again, unless its backup shows that they are later: a payout
//! that the cluster has lost may have paid them, and must take them when it is closed again.
//!
//! Later rounds and penalties change balance and income alike, so the difference stays right while the command is in
//! flight.

use std::sync::Arc;

use api::period::parse_time;
use api::points::MembersAndPoints;
use api::problem::{Code, Problem};
use api::text::format_utc;
use kernel::model::points::{CutOff, Payout, PayoutError};
use kernel::{MemberNumber, NodeId, Points, Rejection, State as Cluster};
use rest::store_failed;
use store::{Caveat, Earner};
use supernode::SuperPart;

use super::bad_field;
use crate::App;
use crate::points::earnings::parse_zone;

/// Parses the fields `until` and `tz` to ms since 1970.
pub fn parse(until: Option<&str>, zone: Option<&str>) -> Result<Option<u64>, Problem> {
    let Some(until) = until else {
        return zone.map_or(Ok(None), |_| Err(bad_field("tz", "a time zone needs a cut-off in `until`")));
    };
    // A day or a month stands for its end.
    let is_end = true;
    let time_ms = parse_zone(zone.unwrap_or("UTC")).and_then(|(_, zone)| parse_time("until", until, &zone, is_end));
    time_ms.map(Some).map_err(|problem| Problem { code: Code::BadJson, ..problem })
}

/// Computes the cut-off, and the points that members have earned after it and keep.
pub async fn compute(app: &App, until_ms: u64) -> Result<(CutOff, MembersAndPoints), Problem> {
    let part = Arc::clone(&app.part);
    app.capacity.history.run(app.capacity_timeout(), move || read(&part, until_ms)).await?
}

fn read(part: &SuperPart, until_ms: u64) -> Result<(CutOff, MembersAndPoints), Problem> {
    // Opening a reader first writes the store's queued results. This unused reader does most of that work, so that the
    // reader below holds the lock of the state only briefly.
    drop(part.store.earnings_reader().map_err(store_failed)?);

    // No command is applied under this lock, so the balances and the history end with the same command.
    let (history, payout_count, balances, is_restore_later) = part.group.read(|state| -> Result<_, Problem> {
        check_time(state, until_ms)?;
        let balances = positive_balances(state);
        let history = part.store.earnings_reader().map_err(store_failed)?;
        Ok((history, state.ledger.payouts.len() as u32, balances, state.has_recovered_only_after(until_ms)))
    })?;

    let earners: Vec<_> =
        balances.iter().map(|balance| Earner { node: balance.node, member: Some(balance.number) }).collect();
    let since = history.earnings(&earners, &[until_ms, u64::MAX]).map_err(store_failed)?.ok_or_else(|| {
        refusal("history has too many single rounds or movements since then", "choose a later time, or no cut-off")
    })?;
    since.caveats.iter().flatten().try_for_each(check_caveat)?;

    // The state describes only the last restore.
    let restores = since.caveats.iter().flatten().filter(|caveat| matches!(caveat, Caveat::Restored { .. })).count();
    let are_reissued_old = restores > 1 || !is_restore_later;

    let mut limits = Vec::with_capacity(balances.len());
    let mut later = MembersAndPoints::default();
    for (Balance { number, earned, .. }, periods) in balances.into_iter().zip(&since.income) {
        let old: i64 = if are_reissued_old { periods.iter().map(|income| income.reissued).sum() } else { 0 };
        let income = periods.iter().map(|income| views::amounts(income).points).sum::<i64>() - old;
        limits.push((number, Points(earned.0.saturating_sub(income))));
        if income > 0 {
            later.members += 1;
            later.points = later.points.saturating_add(income.min(earned.0));
        }
    }

    Ok((CutOff::new(until_ms, payout_count, limits), later))
}

/// The earned points of a member.
struct Balance {
    node: NodeId,
    number: MemberNumber,
    earned: Points,
}

fn positive_balances(state: &Cluster) -> Vec<Balance> {
    let mut balances = Vec::new();
    for (node, member) in state.members.iter() {
        if member.hot.earned > Points::ZERO {
            balances.push(Balance { node: *node, number: member.profile.number, earned: member.hot.earned });
        }
    }
    balances
}

fn refusal(why: &str, hint: &str) -> Problem {
    Problem::new(Code::BadCutOff, format!("until: {why}")).hint(hint)
}

fn check_time(state: &Cluster, until_ms: u64) -> Result<(), Problem> {
    // History is complete only up to the cluster's time. The kernel checks this too, but at a later time.
    if until_ms > state.clock.stamp_ms {
        return Err(Rejection::Payout(PayoutError::FutureCutOff { now_ms: state.clock.stamp_ms }).into());
    }

    // A payout that was returned as a whole has paid nothing, so its period can be closed again.
    let paid = state.ledger.payouts.values().filter(|payout| payout.has_paid());
    let Some(last) = paid.max_by_key(|payout| ordered_end_ms(state, payout)) else { return Ok(()) };

    let end_ms = ordered_end_ms(state, last);
    if end_ms > until_ms {
        return Err(refusal(
            &format!("the payout {} has paid what was earned before {}", last.name, format_utc(end_ms)),
            "choose a later time; if that payout was a mistake, return it first",
        ));
    }
    Ok(())
}

fn ordered_end_ms(state: &Cluster, payout: &Payout) -> u64 {
    state.clock.ordered_ms(payout.index, payout.end_ms())
}

/// Refuses a cut-off if the income since then is not known exactly.
fn check_caveat(caveat: &Caveat) -> Result<(), Problem> {
    match caveat {
        // A restore takes points from the balances and from history alike, and a rewind only changes their dates.
        Caveat::Open | Caveat::Restored { .. } | Caveat::Rewound => Ok(()),
        Caveat::DividedSum | Caveat::DividedByOwner => Err(refusal(
            "history has only the total of the rounds around this time",
            "choose the end of a day in UTC, or a more recent time",
        )),
        Caveat::Deleted { until_ms } => Err(refusal(
            &format!("history before {} is deleted", format_utc(*until_ms)),
            "choose a later time, or no cut-off",
        )),
    }
}
