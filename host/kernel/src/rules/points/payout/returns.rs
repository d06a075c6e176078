//! Returns: rows of a payout go back to the earned points of their members, because their transfer failed or the payout was a
//! mistake. The rows stay stored, and the summary marks them.
//!
//! The state has no rows, so the command carries them. `apply` lets no position return twice, and no more points return than
//! were paid. An audit compares the returned points with the stored rows.

use std::collections::BTreeSet;

use crate::base::limits::RETURNED_ROWS;
use crate::model::members::owner::OwnerData;
use crate::model::members::{OwnerKey, Retirement};
use crate::model::points::{Account, Payout, PayoutAddress, PayoutError, PayoutRow, Share};
use crate::{
    ChangeSubject, Decision, Effects, Feature, Ip, LedgerLine, LineKind, NodeId, Points, Rejection, Reply, State,
};

impl Payout {
    /// Whether the row at a position, from 0, was returned.
    pub fn is_returned(&self, position: usize) -> bool {
        self.returned.as_ref().is_some_and(|returned| returned.contains(position))
    }

    /// The number of the newest payout at the time of this one's last return. Only a later payout can pay those points.
    /// `None` without a return, and for returns below feature level 7.
    pub fn returned_after(&self) -> Option<u32> {
        self.returned.as_ref()?.after
    }

    pub(super) fn mark_returned(&mut self, position: usize, points: Points, after: Option<u32>) {
        let returned = self.returned.get_or_insert_default();
        returned.add(position, points);
        returned.after = after;
    }

    /// Whether it has a row that is not returned.
    pub fn has_paid(&self) -> bool {
        self.net_share().members > 0
    }
}

impl State {
    /// What a return of these rows, in ascending order of position, would move. Rows that are returned already do not count.
    pub fn plan_return(&self, name: &str, rows: &[(u32, PayoutRow)]) -> Result<Share, Rejection> {
        let payout = self.payout(name).ok_or(Rejection::Payout(PayoutError::Unknown))?;
        let is_valid = |(position, row): &(u32, PayoutRow)| {
            *position < payout.paid.members
                && row.points > Points::ZERO
                && PayoutAddress::parse(row.address.as_str()).is_ok()
        };

        let mut share = Share::default();
        let mut removed = BTreeSet::new();
        for (_, row) in rows.iter().filter(|(position, _)| !payout.is_returned(*position as usize)) {
            share.add(row.points);
            let node = self.latest_key(&row.node);
            if !self.members.contains_key(&node) {
                removed.insert(node);
            }
        }

        if !rows.iter().all(is_valid)
            || !rows.is_sorted_by(|earlier, later| earlier.0 < later.0)
            || share.points > payout.net_share().points
        {
            return Err(Rejection::Payout(PayoutError::WrongRows));
        }

        let limit = self.settings.active.known_members();
        if !removed.is_empty() && (self.members.len() + removed.len()) as u64 > limit {
            let what = format!("the table of members, which must take the removed ones again: at most {limit}");
            return Err(Rejection::Full { what });
        }
        Ok(share)
    }

    /// A restore that repeats a return passes its [`Payout::returned_after`].
    pub(crate) fn return_payout(
        &mut self,
        name: &str,
        rows: &[(u32, PayoutRow)],
        after: Option<u32>,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        // The payout's own size limits the rows, because `plan_return` accepts each position once.
        let is_whole = self.has(Feature::AtomicPlans);
        if !is_whole && rows.len() > RETURNED_ROWS {
            return Err(Rejection::OutOfBounds { what: "rows".into(), min: 0, max: RETURNED_ROWS as u64 });
        }

        let share = self.plan_return(name, rows)?;
        let mut payout = self.payout(name).cloned().ok_or(Rejection::Payout(PayoutError::Unknown))?;
        let returned = if is_whole { Some(share) } else { None };
        if share.members == 0 {
            return Ok(Reply::Payout { payout: Box::new(payout), is_new: false, returned });
        }

        let after = after.or(self.has(Feature::ReturnOrder).then_some(self.ledger.payouts.len() as u32));
        for (position, row) in rows {
            if !payout.is_returned(*position as usize) {
                payout.mark_returned(*position as usize, row.points, after);
                self.return_row(&payout, row, effects);
            }
        }

        self.ledger.note_credit(Some(effects.index));
        self.ledger.book_payout(payout.clone());
        decision.log_change(ChangeSubject::PayoutReturn(payout.name.clone()), String::new(), share.describe(), effects);
        Ok(Reply::Payout { payout: Box::new(payout), is_new: true, returned })
    }

    fn return_row(&mut self, payout: &Payout, row: &PayoutRow, effects: &mut Effects) {
        let node = self.latest_key(&row.node);
        let level = self.settings.level;
        if !self.members.contains_key(&node) {
            self.recreate_member(node, row);
        }

        let Some(member) = self.members.get_mut(&node) else { return };
        // The totals of a member that was removed since the payout began at zero again.
        let was_paid = member.profile.joined <= payout.round;
        self.ledger.take_back_payment(&mut member.hot, row.points, was_paid);
        member.store_claimed(level);

        let to = Account::Earned(node);
        let line = self.ledger_line(LineKind::PayoutReturn, Account::Paid, to, row.points, self.clock.stamp_ms);
        effects.add_line(LedgerLine { reason: payout.name.clone(), ..line });
    }

    /// Makes a removed key a member that has just left, with the last known owner and address.
    fn recreate_member(&mut self, node: NodeId, row: &PayoutRow) {
        self.add_absent_member(node, row.name.clone(), Ip::V4([0; 4]));
        let retired_ms = self.ledger.wallets.get(&node).and_then(|wallet| wallet.retired_ms);
        let Some(member) = self.members.get_mut(&node) else { return };
        member.profile.owner = Some(Box::new(OwnerData {
            key: row.owner.map(OwnerKey::new),
            payout_address: Some(row.address.clone()),
            retirement: retired_ms.map(|time_ms| Retirement { time_ms, reason: String::new(), paid: Points::ZERO }),
            ..OwnerData::default()
        }));

        // Those at the removal are newer than those of the row.
        self.restore_owner(node);
    }
}
