//! Who a payout pays, and how its rows are booked.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{check_name, rows_digest};
use crate::base::hasher::Hasher;
use crate::base::limits::{MEMBERS, PAYOUTS, POINTS};
use crate::model::members::Member;
use crate::model::points::{Account, CutOff, Payout, PayoutAddress, PayoutError, PayoutRequest, PayoutRow, Share};
use crate::{
    ChangeSubject, ClusterEvent, Decision, Digest, Effects, Feature, LedgerLine, LineKind, LogIndex, Mode, NodeId,
    Points, Rejection, Reply, State,
};

/// What closing a payout would do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PayoutPlan {
    /// Nothing, because the name is closed already. The store has the rows.
    Closed(Payout),
    /// It would store these rows, and pay those that are not marked as returned.
    New(Payout, Vec<PayoutRow>),
}

/// What the members of one address could get from a payout.
#[derive(Default)]
struct AddressTotal {
    points: Points,
    has_leaver: bool,
}

impl AddressTotal {
    /// A member that left would never reach the minimum, so its address needs none.
    fn meets(&self, minimum: Points) -> bool {
        self.points >= minimum || self.has_leaver
    }
}

/// For each row, the points of the earlier rows with the same address.
pub(crate) fn points_before(rows: &[PayoutRow]) -> Vec<Option<Points>> {
    let mut sums: BTreeMap<&PayoutAddress, Points> = BTreeMap::new();
    let mut all = Vec::with_capacity(rows.len());
    for row in rows {
        let before = sums.get(&row.address).copied();
        sums.insert(&row.address, row.points.plus(before.unwrap_or(Points::ZERO)));
        all.push(before);
    }
    all
}

impl State {
    /// The members that a payout considers, in ascending order of key, each with the points that it may pay.
    fn payable(&self, until: Option<&CutOff>) -> impl Iterator<Item = (&NodeId, &Member, Points)> + use<'_> {
        let limits = until.map(CutOff::limits);
        self.members.iter().filter_map(move |(node, member)| {
            let limit = match &limits {
                Some(limits) => *limits.get(&member.profile.summary().number)?,
                None => member.hot.earned,
            };
            Some((node, member, limit.min(member.hot.earned)))
        })
    }

    /// What a close must have in common with its preview, which planned `rows`. `None` below feature level 6, where a close
    /// cannot carry it.
    ///
    /// With a cut-off, these are the rows. Without one, each round adds points. The digest then covers everything else that can
    /// give an address more: the addresses, expulsions, compensations, returns and other payouts.
    pub fn payout_digest(&self, until: Option<&CutOff>, rows: &[PayoutRow]) -> Option<Digest> {
        if until.is_some() && self.has(Feature::PayoutRowsDigest) {
            return Some(rows_digest(rows));
        }
        if !self.has(Feature::PayoutDigest) {
            return None;
        }

        let mut hasher = Hasher::default();
        hasher.update((self.ledger.payouts.len() as u64).to_be_bytes());
        hasher.update(self.ledger.last_credit.map_or(0, |index| index.0).to_be_bytes());
        for (node, member, _) in self.payable(until) {
            if let Some(address) = self.accepted_address(member).filter(|_| self.check_key(node).is_ok()) {
                hasher.update(member.profile.summary().number.0.to_be_bytes());
                hasher.update((address.as_str().len() as u32).to_be_bytes());
                hasher.update(address.as_str().as_bytes());
            }
        }
        Some(hasher.finish())
    }

    fn check_new_payout(&self, request: &PayoutRequest) -> Result<(), Rejection> {
        self.check_hold().map_err(Rejection::Payout)?;
        self.require_after(request)?;
        if self.ledger.payouts.len() >= PAYOUTS {
            return Err(Rejection::Full { what: format!("the list of payouts: at most {PAYOUTS}") });
        }

        let until = request.until.as_ref();
        let now_ms = self.clock.stamp_ms;
        if until.is_some_and(|until| until.limits.len() as u64 > MEMBERS) {
            return Err(Rejection::OutOfBounds { what: "members".into(), min: 0, max: MEMBERS });
        }
        if until.is_some_and(|until| until.time_ms > now_ms) {
            return Err(Rejection::Payout(PayoutError::FutureCutOff { now_ms }));
        }
        if until.is_some_and(|until| until.payouts as usize != self.ledger.payouts.len()) {
            return Err(Rejection::Payout(PayoutError::Changed));
        }
        Ok(())
    }

    /// What closing a payout would do now. A name that is closed stays so, whatever the other terms.
    pub fn plan_payout(&self, request: &PayoutRequest) -> Result<PayoutPlan, Rejection> {
        check_name(&request.name)?;
        let out_of_bounds = || Rejection::OutOfBounds { what: "minimum".into(), min: 0, max: POINTS as u64 };
        let minimum = i64::try_from(request.minimum).ok().filter(|points| *points <= POINTS);
        let minimum = Points(minimum.ok_or_else(out_of_bounds)?);

        if let Some(closed) = self.payout(&request.name) {
            return Ok(PayoutPlan::Closed(closed.clone()));
        }
        self.check_new_payout(request)?;
        if let Some((_, payout, rows)) = self.requested_close(request) {
            return Ok(PayoutPlan::New(self.with_unpayable_rows_returned(payout, rows), rows.into()));
        }

        let [mut paid, mut without_address, mut below_minimum, mut expelled] = [Share::default(); 4];
        let mut candidates = Vec::new();
        let mut totals: BTreeMap<&PayoutAddress, AddressTotal> = BTreeMap::new();
        for (node, member, points) in self.payable(request.until.as_ref()).filter(|(.., points)| points.0 > 0) {
            match self.accepted_address(member) {
                None => without_address.add(points),
                // An expulsion is how an operator keeps money from the thief of a key. An admission takes it back.
                Some(_) if self.check_key(node).is_err() => expelled.add(points),
                Some(address) => {
                    let total = totals.entry(address).or_default();
                    total.points = total.points.plus(points);
                    total.has_leaver |= member.hot.queue_state.is_out() || member.retirement().is_some();
                    candidates.push((node, member, address, points));
                }
            }
        }

        // Leaving an address out only raises the others' shares of a budget, so one pass finds all amounts of 0.
        let sharing = totals.values().filter(|total| total.meets(minimum)).map(|total| total.points);
        let least_payable = self.least_payable(request.price.as_ref(), sharing.fold(Points::ZERO, Points::plus));
        let mut rows = Vec::new();
        for (node, member, address, points) in candidates {
            let is_below = if self.has(Feature::MinimumPerAddress) {
                totals.get(address).is_some_and(|total| total.points < least_payable || !total.meets(minimum))
            } else {
                points < minimum
            };
            if is_below {
                below_minimum.add(points);
                continue;
            }

            paid.add(points);
            let name = member.profile.name.clone();
            let owner = member.owner_key();
            rows.push(PayoutRow { node: *node, name, owner, address: address.clone(), points, points_before: None });
        }

        if request.digest.is_some_and(|digest| Some(digest) != self.payout_digest(request.until.as_ref(), &rows)) {
            return Err(Rejection::Payout(PayoutError::Changed));
        }
        if let Some(price) = &request.price {
            price.check(paid.points.0.unsigned_abs()).map_err(|error| Rejection::Payout(PayoutError::Price(error)))?;
            let sums = points_before(&rows);
            rows.iter_mut().zip(sums).for_each(|(row, before)| row.points_before = before);
        }

        let payout = Payout {
            number: self.ledger.payouts.len() as u32 + 1,
            name: request.name.clone(),
            index: LogIndex(0),
            round: self.rounds.settled,
            time_ms: self.clock.stamp_ms,
            minimum,
            paid,
            without_address,
            below_minimum,
            expelled,
            digest: rows_digest(&rows),
            until_ms: request.until.as_ref().map(|until| until.time_ms),
            price: request.price.clone(),
            returned: None,
        };
        Ok(PayoutPlan::New(payout, rows))
    }

    pub(crate) fn close_payout(
        &mut self,
        request: &PayoutRequest,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        // A simulation has other amounts than the preview, and may have refused an earlier payout.
        let simulated = (effects.mode == Mode::Simulated)
            .then(|| self.assume_same_books(PayoutRequest { digest: None, ..request.clone() }));
        let (payout, rows) = match self.plan_payout(simulated.as_ref().unwrap_or(request))? {
            PayoutPlan::Closed(payout) => {
                return Ok(Reply::Payout { payout: Box::new(payout), is_new: false, returned: None });
            }
            PayoutPlan::New(payout, rows) => (Box::new(Payout { index: effects.index, ..payout }), rows),
        };

        self.pay_rows((*payout).clone(), rows, effects);
        let to = payout.net_share().describe();
        decision.log_change(ChangeSubject::Payout(payout.name.clone()), String::new(), to, effects);
        effects.events.push(ClusterEvent::Payout(payout.clone()));
        Ok(Reply::Payout { payout, is_new: true, returned: None })
    }

    /// Takes the points of each row that is not returned from its member, which must have them, and stores the payout.
    pub(crate) fn pay_rows(&mut self, payout: Payout, rows: Vec<PayoutRow>, effects: &mut Effects) {
        let level = self.settings.level;
        for (_, row) in rows.iter().enumerate().filter(|(position, _)| !payout.is_returned(*position)) {
            let node = self.latest_key(&row.node);
            let Some(member) = self.members.get_mut(&node) else { continue };
            member.store_claimed(level);
            self.ledger.pay_out(&mut member.hot, row.points);

            let from = Account::Earned(node);
            let line = self.ledger_line(LineKind::Payout, from, Account::Paid, row.points, self.clock.stamp_ms);
            effects.add_line(LedgerLine { reason: payout.name.clone(), ..line });
        }

        effects.add_payout_rows(payout.number, Arc::from(rows));
        self.ledger.book_payout(payout);
    }
}
