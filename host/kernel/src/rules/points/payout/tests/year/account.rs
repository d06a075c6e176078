//! The test's own books of one node. They follow each point from its income to its payout or claim, the oldest first.

use std::collections::BTreeMap;

use crate::NodeId;
use crate::model::access::signed::tests::id;

/// Points that were earned at one time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lot {
    pub time_ms: u64,
    pub points: i64,
    /// The rate of the last payout that left them waiting, or from which they were returned.
    pub rate: Option<&'static str>,
}

/// The row of a node in one payout.
#[derive(Clone, Debug)]
pub(super) struct Payment {
    pub lots: Vec<Lot>,
    pub address: String,
    pub is_returned: bool,
}

/// A node, through all its keys, owners and removals. Keys are numbers for [`id`].
#[derive(Clone, Default)]
pub(super) struct Account {
    pub key: u8,
    pub owner: Option<u8>,
    pub address: Option<String>,
    pub is_expelled: bool,
    /// The time and the points of each reward and compensation that the cluster's history has.
    pub income: Vec<(u64, i64)>,
    /// The points that are neither claimed nor paid, oldest first.
    pub unpaid: Vec<Lot>,
    pub claimed: i64,
    /// The points that claims have taken since the last restore.
    pub claimed_lots: Vec<Lot>,
    /// By the name of the payout, in the order of the names.
    pub payments: BTreeMap<String, Payment>,
}

pub(super) fn sum(lots: &[Lot]) -> i64 {
    lots.iter().map(|lot| lot.points).sum()
}

impl Account {
    pub fn node(&self) -> NodeId {
        id(self.key)
    }

    pub fn earn(&mut self, time_ms: u64, points: i64) {
        self.income.push((time_ms, points));
        if points > 0 {
            self.unpaid.push(Lot { time_ms, points, rate: None });
        }
    }

    pub fn income_since(&self, from_ms: u64) -> i64 {
        self.income.iter().filter(|(ms, _)| *ms >= from_ms).map(|(_, points)| points).sum()
    }

    /// The points from before a time that are neither claimed nor paid.
    pub fn due(&self, until_ms: u64) -> i64 {
        self.unpaid.iter().filter(|lot| lot.time_ms < until_ms).map(|lot| lot.points).sum()
    }

    pub fn take_oldest(&mut self, mut points: i64) -> Vec<Lot> {
        let mut taken = Vec::new();
        for lot in &mut self.unpaid {
            let part = lot.points.min(points);
            if part > 0 {
                taken.push(Lot { points: part, ..*lot });
            }
            lot.points -= part;
            points -= part;
        }

        assert_eq!(points, 0, "the cluster has moved points that key {} never had", self.key);
        self.unpaid.retain(|lot| lot.points > 0);
        taken
    }

    pub fn claim(&mut self, points: i64) {
        let lots = self.take_oldest(points);
        self.claimed += points;
        self.claimed_lots.extend(lots);
    }

    pub fn take_back(&mut self, payout: &str, rate: &'static str) {
        let payment = self.payments.get_mut(payout).unwrap();
        payment.is_returned = true;
        self.unpaid.extend(payment.lots.iter().map(|lot| Lot { rate: Some(rate), ..*lot }));
        // Claims count as having taken the oldest points, also of those that come back later.
        let claimed = sum(&self.claimed_lots);
        self.unpaid.append(&mut self.claimed_lots);
        self.unpaid.sort_by_key(|lot| lot.time_ms);
        self.claimed_lots = self.take_oldest(claimed);
    }

    pub fn paid(&self) -> i64 {
        self.payments.values().filter(|payment| !payment.is_returned).map(|payment| sum(&payment.lots)).sum()
    }

    pub fn last_paid_address(&self) -> Option<&str> {
        self.payments.values().rfind(|payment| !payment.is_returned).map(|payment| payment.address.as_str())
    }
}
