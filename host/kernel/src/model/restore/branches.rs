//! The totals of each incarnation's part of the past.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};

use crate::model::points::Account;
use crate::{Genesis, LogIndex, Points, Term};

/// Points by account. A member's total includes its paid points, so a payout or a return changes no total.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct Totals(#[n(0)] BTreeMap<Account, Points>);

impl Totals {
    pub(crate) fn get(&self, account: Account) -> Points {
        self.0.get(&account).copied().unwrap_or_default()
    }

    /// The accounts whose total is not zero.
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (Account, Points)> {
        self.0.iter().map(|(account, points)| (*account, *points))
    }

    pub(crate) fn add(&mut self, account: Account, points: Points) {
        let sum = self.get(account).plus(points);
        if sum == Points::ZERO {
            self.0.remove(&account);
        } else {
            self.0.insert(account, sum);
        }
    }

    pub(crate) fn subtract(&mut self, account: Account, points: Points) {
        self.add(account, Points::ZERO.minus(points));
    }

    pub(crate) fn add_all(&mut self, other: &Self) {
        other.iter().for_each(|(account, points)| self.add(account, points));
    }

    pub(crate) fn subtract_all(&mut self, other: &Self) {
        other.iter().for_each(|(account, points)| self.subtract(account, points));
    }
}

/// What one incarnation has added to the totals, up to a log index. The first branch of a state also has all that came before it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Branch {
    #[n(0)]
    pub genesis: Genesis,
    #[n(1)]
    pub until: LogIndex,
    #[n(2)]
    pub added: Totals,
    /// The time up to which the restore that began it knew the cluster's past, ms since 1970; `None` without a report.
    #[n(3)]
    pub restored_until_ms: Option<u64>,
    /// The term at that log index; `None` below feature level 10.
    #[n(4)]
    pub term: Option<Term>,
}

/// The points that restores have moved beyond the sum of the branches, by payer and receiver. They belong to no branch,
/// because two restores of the same files make the same correction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[cbor(transparent)]
pub struct Corrections(#[n(0)] pub(crate) BTreeMap<(Account, Account), Points>);

impl Corrections {
    pub(crate) fn rows(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn get(&self, from: Account, to: Account) -> Points {
        self.0.get(&(from, to)).copied().unwrap_or_default()
    }

    /// Ignores points below zero, so that a correction only grows.
    pub(crate) fn add(&mut self, from: Account, to: Account, points: Points) {
        if points > Points::ZERO {
            self.0.insert((from, to), self.get(from, to).plus(points));
        }
    }

    pub(crate) fn totals(&self) -> Totals {
        let mut totals = Totals::default();
        for (&(from, to), points) in &self.0 {
            totals.subtract(from, *points);
            totals.add(to, *points);
        }
        totals.0.remove(&Account::Treasury);
        totals
    }
}
