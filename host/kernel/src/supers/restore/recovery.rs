//! Applies decisions again that followed a backup. They come from a later state of the cluster, in the surviving files of a super.
//!
//! Each step is a command, so that an audit derives the same state. Steps carry no signatures of owners or approvers. They are
//! therefore accepted only between the restore and the first leader.
//!
//! Invariant: no point that the later state has paid out can be paid out again, unless a [`Finding`] says so.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::cmp::Reverse;

use minicbor::{Decode, Encode};

use super::report::{Finding, RestoreReport, Subject};
use crate::base::limits::RETURNED_ROWS;
use crate::members::Hot;
use crate::members::admission::{FormerMember, KeyStatus};
use crate::members::owner::OwnerChange;
use crate::members::owner::key::OwnerKey;
use crate::operator::operate::Decision;
use crate::points::address::PayoutAddress;
use crate::points::ledger::Account;
use crate::points::payout::{Payout, PayoutRow, rows_digest};
use crate::policies::approval::Approvers;
use crate::policies::decide::Slot;
use crate::{
    ChangeSubject, ClusterEvent, Effects, LedgerLine, LineKind, NodeId, Operation, Points, Rejection, Reply,
    SettingChange, State,
};

/// The settings that are applied again. They keep data private, which cannot wait for an admin.
const PRIVACY: [&str; 2] = ["cluster.admission", "payouts.hide_addresses"];

/// One step; see [`Operation::Recover`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Recovery {
    /// The time of the later state, ms since 1970, and its differences that no step applies.
    #[n(0)]
    Begin(#[n(0)] u64, #[n(1)] Vec<Finding>),
    /// The owner and the payout address of a key. A key that is no member gets them when it joins.
    #[n(1)]
    Owner(#[n(0)] NodeId, #[n(1)] Option<OwnerKey>, #[n(2)] Option<PayoutAddress>),
    /// A key is expelled or replaced.
    #[n(2)]
    Key(#[n(0)] NodeId, #[n(1)] KeyStatus),
    #[n(3)]
    Approvers(#[n(0)] Approvers),
    #[n(4)]
    Setting(#[n(0)] SettingChange),
    #[n(5)]
    Payout(#[n(0)] Payout, #[n(1)] Vec<PayoutRow>),
    /// As [`Operation::ReturnPayout`].
    #[n(6)]
    Return(#[n(0)] String, #[n(1)] Vec<(u32, PayoutRow)>),
}

impl State {
    /// Whether this state is that of `backup`, or came after it.
    pub fn continues(&self, backup: &Self) -> bool {
        if self.meta.cluster == backup.meta.cluster {
            return self.meta.applied >= backup.meta.applied;
        }
        // A first attempt may have restored an older backup, whose decisions would replace newer ones.
        let is_older = |it: &RestoreReport| it.recovered_until_ms.unwrap_or(it.backup_ms) < backup.meta.stamp_ms;
        self.ancestors().contains(&backup.meta.cluster.genesis) && !self.unconfirmed_restore().is_some_and(is_older)
    }

    /// The operations that follow the restore of this state. `later` [continues](State::continues) it, and `rows_of` reads
    /// the rows of a payout of `later`.
    pub fn plan_recovery<E>(
        &self,
        later: &Self,
        mut rows_of: impl FnMut(&Payout) -> Result<Vec<PayoutRow>, E>,
    ) -> Result<Vec<Operation>, E> {
        let mut steps = Vec::from([Recovery::Begin(later.meta.stamp_ms, self.lost_changes(later))]);
        // Owners come before keys, because the owner decides whether a wallet follows a replaced key.
        steps.extend(self.changed_owners(later));
        let mut keys: Vec<_> = later
            .key_statuses()
            .filter(|(key, _)| later.check_key(key).is_err() && later.check_key(key) != self.check_key(key))
            .map(|(key, status)| (*key, status.clone()))
            .collect();
        // The new key of a replacement may have been replaced or expelled afterwards.
        keys.sort_by_cached_key(|(key, _)| Reverse(later.key_chain(key).count()));
        let announced = later.meta.key_replacements.iter().flatten().filter(|(old, _)| later.check_key(old).is_ok());
        keys.extend(announced.map(|&(old, by)| (old, KeyStatus::Replaced { time_ms: later.meta.stamp_ms, by })));
        steps.extend(keys.into_iter().map(|(key, status)| Recovery::Key(key, status)));
        let approvers = later.meta.approvers.clone().filter(|list| self.meta.approvers.as_ref() != Some(list));
        steps.extend(approvers.map(Recovery::Approvers));
        steps.extend(self.settings_changed_in(later).filter(|it| PRIVACY.contains(&&*it.key)).map(Recovery::Setting));
        let known: BTreeMap<_, _> = self.payouts.values().map(|it| ((&it.name, it.digest), it)).collect();
        for payout in later.payouts.values() {
            let known = known.get(&(&payout.name, payout.digest));
            if known.is_some_and(|known| known.returned == payout.returned) {
                continue;
            }
            let rows = rows_of(payout)?;
            let is_new = |at: usize| payout.is_returned(at) && !known.is_some_and(|known| known.is_returned(at));
            let returned: Vec<_> = (0_u32..)
                .zip(&rows)
                .filter(|(at, _)| is_new(*at as usize))
                .map(|(at, row)| (at, row.clone()))
                .collect();
            steps.extend(known.is_none().then(|| Recovery::Payout(payout.clone(), rows)));
            // The next payout may have paid the returned points, so they must be back before it.
            steps.extend(returned.chunks(RETURNED_ROWS).map(|rows| Recovery::Return(payout.name.clone(), rows.into())));
        }
        Ok(steps.into_iter().map(|step| Operation::Recover(Box::new(step))).collect())
    }

    /// The owner and the payout address of a member, also of a removed one.
    fn owner_and_address(&self, key: &NodeId) -> Option<(Option<&OwnerKey>, Option<&PayoutAddress>)> {
        match self.members.get(key) {
            Some(member) => Some((member.profile.owner().and_then(|data| data.key.as_ref()), member.payout_address())),
            None => self.former_member(key).map(|former| (former.owner.as_ref(), former.payout_address.as_ref())),
        }
    }

    /// Those of these keys of `later` that are no members of this state, under any key.
    fn new_keys<'a>(&self, later: &Self, keys: impl Iterator<Item = &'a NodeId>) -> Vec<NodeId> {
        let known: BTreeSet<NodeId> = self.members.keys().map(|key| later.latest_key(key)).collect();
        keys.filter(|key| !known.contains(*key)).copied().collect()
    }

    fn changed_owners(&self, later: &Self) -> Vec<Recovery> {
        let step = |key: NodeId| {
            let (owner, address) = later.owner_and_address(&later.latest_key(&key))?;
            let (old_owner, old_address) = self.owner_and_address(&key).unwrap_or_default();
            let differs = (owner.map(|it| it.key), address) != (old_owner.map(|it| it.key), old_address);
            differs.then(|| Recovery::Owner(key, owner.cloned(), address.cloned()))
        };
        // A member may have come and gone since the backup.
        let removed = later.wallets.keys().filter(|key| later.former_member(key).is_some());
        self.members
            .keys()
            .copied()
            .chain(self.new_keys(later, later.members.keys().chain(removed)))
            .filter_map(step)
            .collect()
    }

    fn settings_changed_in(&self, later: &Self) -> impl Iterator<Item = SettingChange> + use<> {
        let pairs = self.latest_settings().entries().into_iter().zip(later.latest_settings().entries());
        pairs.filter(|(old, new)| old != new).map(|(_, (key, value))| SettingChange { key: key.into(), value })
    }

    fn lost_changes(&self, later: &Self) -> Vec<Finding> {
        let mut findings = Vec::new();
        let mut lose = |subject, name: String| Finding::add(&mut findings, subject, false, name);
        self.new_keys(later, later.members.keys()).iter().for_each(|key| lose(Subject::Joins, key.to_string()));
        for key in self.members.keys().filter(|key| !self.is_retired(key) && later.is_retired(&later.latest_key(key))) {
            lose(Subject::Retirements, key.to_string());
        }
        for (key, status) in later.key_statuses().chain(self.key_statuses()) {
            let is_admitted = matches!(status, KeyStatus::Admitted(_)) && self.key_status(key) != Some(status);
            let is_back =
                self.check_key(key).is_err() && later.members.contains_key(key) && later.check_key(key).is_ok();
            if is_admitted || is_back {
                lose(Subject::Admissions, key.to_string());
            }
        }
        for paid in later.meta.compensated.0.iter().filter(|paid| !self.meta.compensated.0.contains(paid)) {
            lose(Subject::Compensations, format!("after round {}", paid.round));
        }
        for SettingChange { key, value } in self.settings_changed_in(later).filter(|it| !PRIVACY.contains(&&*it.key)) {
            lose(Subject::Settings, format!("{key} = {value}"));
        }
        for slot in Slot::ALL.into_iter().filter(|slot| self.slot(*slot).row.active != later.slot(*slot).row.active) {
            lose(Subject::Policies, slot.to_string());
        }
        if later.unconfirmed_restore().is_some() {
            lose(Subject::Restores, later.meta.cluster.to_string());
        }
        findings
    }

    /// Applies a step, and reports it. A step that does not fit this state is reported as not applied.
    pub(crate) fn recover(
        &mut self,
        step: &Recovery,
        decision: Decision<'_>,
        fx: &mut Effects,
    ) -> Result<Reply, Rejection> {
        if self.meta.leader.is_some() || self.unconfirmed_restore().is_none() {
            return Err(Rejection::AlreadyFounded);
        }
        let (subject, name, is_applied) = match step {
            Recovery::Begin(until_ms, findings) => {
                if let Some(report) = self.restore_report() {
                    report.recovered_until_ms = Some(*until_ms);
                    report.findings.extend_from_slice(findings);
                }
                return Ok(Reply::Done);
            }
            Recovery::Owner(node, owner, address) => {
                self.recover_owner(*node, owner.clone(), address.clone(), fx);
                (Subject::Owners, node.to_string(), true)
            }
            Recovery::Key(old, KeyStatus::Replaced { by, .. }) => {
                (Subject::KeyReplacements, old.to_string(), self.recover_key(*old, *by, fx))
            }
            Recovery::Key(node, status) => {
                // The restore has taken all members out of the queue.
                self.set_key_status(*node, Some(status.clone()), fx);
                decision.log_change(ChangeSubject::Expulsion(*node), String::new(), "expelled".into(), fx);
                (Subject::Expulsions, node.to_string(), true)
            }
            Recovery::Approvers(list) => {
                let from = self.meta.approvers.replace(list.clone()).unwrap_or_default().describe();
                decision.log_change(ChangeSubject::Approvers, from, list.describe(), fx);
                (Subject::Approvers, format!("version {}", list.version), true)
            }
            Recovery::Setting(change) => {
                let is_applied = self.change_settings(core::slice::from_ref(change), decision, fx).is_ok();
                (Subject::Settings, format!("{} = {}", change.key, change.value), is_applied)
            }
            Recovery::Payout(payout, rows) => {
                (Subject::Payouts, payout.name.clone(), self.recover_payout(payout, rows, decision, fx))
            }
            Recovery::Return(name, rows) => {
                // A payout that could not be applied may have the name of another one.
                let is_lost = |it: &Finding| (it.subject, it.is_applied) == (Subject::Payouts, false);
                let fits = self.unconfirmed_restore().is_some_and(|report| !report.findings.iter().any(is_lost));
                (Subject::Returns, name.clone(), fits && self.return_payout(name, rows, decision, fx).is_ok())
            }
        };
        if let Some(report) = self.restore_report() {
            Finding::add(&mut report.findings, subject, is_applied, name);
        }
        Ok(Reply::Done)
    }

    fn recover_owner(
        &mut self,
        node: NodeId,
        owner: Option<OwnerKey>,
        address: Option<PayoutAddress>,
        fx: &mut Effects,
    ) {
        let now_ms = self.meta.stamp_ms;
        if let Some(key) = owner.as_ref().map(|owner| owner.key) {
            self.set_owner(node, key, fx);
            fx.events.push(ClusterEvent::Owner { node, now_ms, change: OwnerChange::OwnerSet(key) });
        }
        if let Some(member) = self.members.get_mut(&node) {
            let data = member.profile.owner.get_or_insert_default();
            (data.key, data.payout_address) = (owner, address);
            fx.store_profile(node, member);
        } else {
            let former = FormerMember { removed_ms: now_ms, owner, payout_address: address };
            self.change_wallet(node, |wallet| wallet.former = Some(Box::new(former)), fx);
        }
    }

    fn recover_key(&mut self, old: NodeId, new: NodeId, fx: &mut Effects) -> bool {
        if !self.is_free_key(&new) {
            return false;
        }
        if self.members.contains_key(&old) {
            self.replace_key(old, new, fx);
        } else {
            self.set_key_status(old, Some(KeyStatus::Replaced { time_ms: self.meta.stamp_ms, by: new }), fx);
        }
        true
    }

    /// A row takes the points that its member has. The rest was earned after the backup, so the treasury issues it again.
    fn recover_payout(
        &mut self,
        payout: &Payout,
        rows: &[PayoutRow],
        decision: Decision<'_>,
        fx: &mut Effects,
    ) -> bool {
        if self.payout(&payout.name).is_some()
            || rows_digest(rows) != payout.digest
            || payout.paid.points.0 > self.meta.issuable()
        {
            return false;
        }
        let mut due = BTreeMap::new();
        for row in rows {
            let points = due.entry(self.latest_key(&row.node)).or_insert(Points::ZERO);
            *points = points.plus(row.points);
        }
        for (node, points) in due {
            let (kind, to, issued) = match self.members.get_mut(&node) {
                Some(member) => {
                    let lacking = points.minus(member.hot.earned);
                    (LineKind::Compensation, Account::Earned(node), self.meta.issue(&mut member.hot, lacking))
                }
                None => (LineKind::Payout, Account::Paid, self.meta.issue(&mut Hot::default(), points)),
            };
            let line = self.ledger_line(kind, Account::Treasury, to, issued, self.meta.stamp_ms);
            let reason = format!("earned after the restored backup, and paid by {}", payout.name);
            fx.add_line(LedgerLine { reason, ..line });
        }
        let (number, round) = (self.payouts.len() as u32 + 1, self.meta.settled);
        self.pay_rows(Payout { number, round, index: fx.index, returned: None, ..payout.clone() }, rows.into(), fx);
        decision.log_change(ChangeSubject::Payout(payout.name.clone()), String::new(), payout.paid.describe(), fx);
        true
    }
}

#[cfg(test)]
mod tests;
