//! Payouts: an operator moves the earned points of members to the account `paid`, and pays for them outside of pingward. See
//! `protocol.md#payouts`.
//!
//! The state has a summary of each payout permanently, so a name is closed only once. The rows are too many for the state. The
//! store keeps them, and the summary has their digest.
//!
//! Invariant: each earned point is in at most one row of one payout.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use minicbor::{Decode, Encode};

use crate::base::hasher::Hasher;
use crate::base::limits::{PAYOUT_NAME_CHARS, PAYOUT_WAIT_DAYS, PAYOUTS, POINTS};
use crate::members::Member;
use crate::operator::operate::Decision;
use crate::points::address::PayoutAddress;
use crate::points::ledger::Account;
use crate::{
    ChangeSubject, ClusterEvent, Digest, Effects, LedgerLine, LineKind, LogIndex, NodeId, Points, Rejection, Reply,
    RoundId, RowWrite, Settings, State,
};

/// The summary of a payout.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Payout {
    /// Counts the payouts of a cluster, from 1.
    #[n(0)]
    pub number: u32,
    #[n(1)]
    pub name: String,
    /// Log index of the command that closed it; 0 in a preview.
    #[n(2)]
    pub index: LogIndex,
    /// The last settled round when it was closed.
    #[n(3)]
    pub round: RoundId,
    /// When it was closed, ms since 1970.
    #[n(4)]
    pub time_ms: u64,
    /// Members with fewer points kept them.
    #[n(5)]
    pub minimum: Points,
    /// The number of its rows, and their points.
    #[n(6)]
    pub paid: Share,
    /// The members that kept their points because they have no address.
    #[n(7)]
    pub without_address: Share,
    /// The members that kept their points because they have too few.
    #[n(8)]
    pub below_minimum: Share,
    /// The members that kept their points because they are expelled.
    #[n(9)]
    pub expelled: Share,
    /// See [`rows_digest`].
    #[n(10)]
    pub digest: Digest,
}

/// A number of members, and their earned points together. Members without points are not counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Share {
    #[n(0)]
    pub members: u32,
    #[n(1)]
    pub points: Points,
}

impl Share {
    fn add(&mut self, points: Points) {
        (self.members, self.points) = (self.members.saturating_add(1), self.points.plus(points));
    }
}

/// What one member got in a payout. The rows of a payout are in ascending order of key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PayoutRow {
    #[n(0)]
    pub node: NodeId,
    /// The member's name at that time; may be empty.
    #[n(1)]
    pub name: String,
    /// Its owner key at that time.
    #[n(2)]
    pub owner: Option<NodeId>,
    #[n(3)]
    pub address: PayoutAddress,
    /// Above zero.
    #[n(4)]
    pub points: Points,
}

/// SHA-256 over the rows. Each one adds its key, its owner key or else 32 zeros, its points in 8 bytes, and then its address
/// and its name, each after its length in 4 bytes. Numbers are big endian.
pub fn rows_digest<'a>(rows: impl IntoIterator<Item = &'a PayoutRow>) -> Digest {
    let (mut hasher, mut bytes) = (Hasher::default(), Vec::new());
    for row in rows {
        bytes.clear();
        bytes.extend_from_slice(&row.node.0);
        bytes.extend_from_slice(&row.owner.map_or([0; 32], |owner| owner.0));
        bytes.extend_from_slice(&row.points.0.to_be_bytes());
        for text in [row.address.as_str(), &row.name] {
            bytes.extend_from_slice(&(text.len() as u32).to_be_bytes());
            bytes.extend_from_slice(text.as_bytes());
        }
        hasher.update(&bytes);
    }
    hasher.finish()
}

/// What closing a payout would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PayoutPlan {
    /// Nothing, because the name is closed already. The store has the rows.
    Closed(Payout),
    /// It would pay these rows.
    New(Payout, Vec<PayoutRow>),
}

/// Checks the name of a payout, which is also part of addresses and of the names of files.
pub fn check_name(name: &str) -> Result<(), Rejection> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    if name.len() <= PAYOUT_NAME_CHARS
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(is_allowed)
    {
        return Ok(());
    }
    let what = format!(
        "the name: use 1 to {PAYOUT_NAME_CHARS} ASCII letters, digits, `-`, `_` or `.`, and begin with a letter or digit, \
         as in `2027-01`"
    );
    Err(Rejection::Malformed { what })
}

impl Member {
    /// Where its points are paid out; `None` if payouts leave it out.
    pub fn payout_address(&self) -> Option<&PayoutAddress> {
        self.profile.owner()?.payout_address.as_ref()
    }
}

/// Tells which absent members must stay for the next payout. Their removal would move their points to a wallet, which no
/// payout covers.
#[derive(Clone, Copy)]
pub(crate) struct PayoutWait {
    last_payout: RoundId,
    longest_rounds: u64,
}

impl PayoutWait {
    pub(crate) fn holds(self, member: &Member, settled: RoundId) -> bool {
        member.hot.earned > Points::ZERO
            && member.payout_address().is_some()
            && self.last_payout < member.hot.left_at
            && member.rounds_absent(settled) <= self.longest_rounds
    }
}

impl State {
    /// The payout with a name. Capitals make no difference, so that a name that is typed in another way is not closed again.
    pub fn payout(&self, name: &str) -> Option<&Payout> {
        self.payouts.values().rev().find(|payout| payout.name.eq_ignore_ascii_case(name))
    }

    /// The balance of [`Account::Paid`].
    pub fn paid_points(&self) -> Points {
        self.payouts.values().fold(Points::ZERO, |sum, payout| sum.plus(payout.paid.points))
    }

    pub(crate) fn payout_wait(&self, settings: &Settings) -> PayoutWait {
        PayoutWait {
            last_payout: self.payouts.values().next_back().map_or(RoundId(0), |payout| payout.round),
            longest_rounds: settings.rounds_in_days(PAYOUT_WAIT_DAYS),
        }
    }

    /// What closing a payout would do now. A name that is closed stays so, whatever the minimum.
    pub fn plan_payout(&self, name: &str, minimum: u64) -> Result<PayoutPlan, Rejection> {
        check_name(name)?;
        let out_of_bounds = || Rejection::OutOfBounds { what: "minimum".into(), min: 0, max: POINTS as u64 };
        let minimum = i64::try_from(minimum).ok().filter(|points| *points <= POINTS).ok_or_else(out_of_bounds)?;
        if let Some(closed) = self.payout(name) {
            return Ok(PayoutPlan::Closed(closed.clone()));
        }
        if self.payouts.len() >= PAYOUTS {
            return Err(Rejection::Full { what: format!("the list of payouts: at most {PAYOUTS}") });
        }
        let [mut paid, mut without_address, mut below_minimum, mut expelled] = [Share::default(); 4];
        let mut rows = Vec::new();
        for (node, member) in self.members.iter().filter(|(_, member)| member.hot.earned > Points::ZERO) {
            let points = member.hot.earned;
            match member.payout_address() {
                None => without_address.add(points),
                // An expulsion is how an operator keeps money from the thief of a key. An admission takes it back.
                Some(_) if self.check_key(node).is_err() => expelled.add(points),
                Some(_) if points.0 < minimum => below_minimum.add(points),
                Some(address) => {
                    paid.add(points);
                    let (name, owner) = (member.profile.name.clone(), member.owner_key());
                    rows.push(PayoutRow { node: *node, name, owner, address: address.clone(), points });
                }
            }
        }
        let payout = Payout {
            number: self.payouts.len() as u32 + 1,
            name: name.into(),
            index: LogIndex(0),
            round: self.meta.settled,
            time_ms: self.meta.stamp_ms,
            minimum: Points(minimum),
            paid,
            without_address,
            below_minimum,
            expelled,
            digest: rows_digest(&rows),
        };
        Ok(PayoutPlan::New(payout, rows))
    }

    pub(crate) fn close_payout(
        &mut self,
        name: &str,
        minimum: u64,
        decision: Decision<'_>,
        fx: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let (payout, rows) = match self.plan_payout(name, minimum)? {
            PayoutPlan::Closed(payout) => return Ok(Reply::Payout { payout: Box::new(payout), is_new: false }),
            PayoutPlan::New(payout, rows) => (Box::new(Payout { index: fx.index, ..payout }), rows),
        };
        for row in &rows {
            let Some(member) = self.members.get_mut(&row.node) else { continue };
            member.hot.earned = member.hot.earned.minus(row.points);
            member.hot.claimed = member.hot.claimed.plus(row.points);
            fx.store_hot(member.profile.summary().number);
            let from = Account::Earned(row.node);
            let line = self.ledger_line(LineKind::Payout, from, Account::Paid, row.points, payout.time_ms);
            fx.add_line(LedgerLine { reason: name.into(), ..line });
        }
        self.payouts.insert(payout.number, (*payout).clone());
        fx.writes.extend([RowWrite::Payout(payout.clone()), RowWrite::PayoutRows(payout.number, Arc::from(rows))]);
        let Share { members, points } = payout.paid;
        let plural = |count: i64| if count == 1 { "" } else { "s" };
        let to = format!("{points} point{} to {members} member{}", plural(points.0), plural(members.into()));
        decision.log_change(ChangeSubject::Payout(name.into()), String::new(), to, fx);
        fx.events.push(ClusterEvent::Payout(payout.clone()));
        Ok(Reply::Payout { payout, is_new: true })
    }
}

#[cfg(test)]
pub(crate) mod tests;
