//! Chooses the [steps](Recovery) that bring a restored cluster close to a later state, which has survived in the files of a super.
//!
//! The steps come in phases, and each phase compares with the state that the earlier ones have left. Whatever still differs
//! at the end is [listed as lost](super::losses).
//!
//! Invariants, if every payout could be applied: the payouts and the wallets are those of the later state, and no member has more
//! earned points than it had there. So no point is paid or claimed a second time.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::cmp::Reverse;

use super::recovery::{ClaimAgain, Recovery};
use super::report::RestoreReport;
use crate::base::limits::{LIST_CHANGE_ROWS, RETURNED_ROWS};
use crate::members::Member;
use crate::members::list::rows::ListRow;
use crate::members::list::sync::ListChange;
use crate::members::owner::Retirement;
use crate::members::owner::key::OwnerKey;
use crate::points::address::PayoutAddress;
use crate::points::payout::{Payout, PayoutRow};
use crate::{Join, NodeId, Operation, Points, SettingChange, State};

/// The settings that are applied again. They keep data private, which cannot wait for an admin.
const PRIVACY: [&str; 2] = ["cluster.admission", "payouts.hide_addresses"];
/// Lost changes in one step.
const LOSSES_STEP: usize = 1_000;

/// Compares the restored state with the later one.
type Phase = fn(&State, &State) -> Vec<Recovery>;

impl State {
    /// Whether this state is that of `backup`, or came after it.
    pub fn continues(&self, backup: &Self) -> bool {
        if self.meta.cluster == backup.meta.cluster {
            return self.meta.applied >= backup.meta.applied;
        }
        let is_descendant = self.ancestors().contains(&backup.meta.cluster.genesis);
        // Both may come from restores of the same cluster, and this one from the later restore.
        let is_later_branch = self.meta.stamp_ms > backup.meta.stamp_ms
            && self.ancestors().iter().any(|genesis| backup.ancestors().contains(genesis));
        // A first attempt may have restored an older backup, whose decisions would replace newer ones.
        let is_older = |it: &RestoreReport| it.recovered_until_ms.unwrap_or(it.backup_ms) < backup.meta.stamp_ms;
        (is_descendant || is_later_branch) && !self.unconfirmed_restore().is_some_and(is_older)
    }

    /// Recovers this state, which a restore has just made, from `later`. That [continues](State::continues) the backup.
    ///
    /// `rows_of` reads the rows of a payout of `later`, and `apply` must apply an operation to this state.
    pub fn recover_from<E>(
        &mut self,
        later: &Self,
        mut rows_of: impl FnMut(&Payout) -> Result<Vec<PayoutRow>, E>,
        mut apply: impl FnMut(&mut Self, Operation) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut run = |state: &mut Self, steps: Vec<Recovery>| {
            steps.into_iter().try_for_each(|step| apply(state, Operation::Recover(Box::new(step))))
        };
        let before_payouts: [Phase; 5] = [changed_keys, changed_lists, new_members, changed_owners, changed_rules];
        let after_payouts: [Phase; 6] = [claims, changed_members, removals, deductions, changed_wallets, losses];
        run(self, Vec::from([Recovery::Begin(later.meta.stamp_ms, Vec::new())]))?;
        for phase in before_payouts {
            let steps = phase(self, later);
            run(self, steps)?;
        }
        // The next payout may have paid returned points, so they must be back before it.
        for payout in later.payouts.values() {
            if self.has_payout_with_returns(payout) {
                continue;
            }
            let rows = rows_of(payout)?;
            if self.same_payout(payout).is_none() {
                run(self, Vec::from([Recovery::Payout(payout.clone(), rows.clone())]))?;
            }
            let steps = self.missing_returns(payout, rows);
            run(self, steps)?;
        }
        for phase in after_payouts {
            let steps = phase(self, later);
            run(self, steps)?;
        }
        Ok(())
    }

    /// This state's copy of a payout of another state. Its number may differ.
    pub(super) fn same_payout(&self, payout: &Payout) -> Option<&Payout> {
        self.payout(&payout.name).filter(|own| own.digest == payout.digest)
    }

    /// Whether this state has a payout of another state with all its returns, so that a recovery needs none of its rows.
    pub fn has_payout_with_returns(&self, payout: &Payout) -> bool {
        let positions = 0..payout.paid.members as usize;
        self.same_payout(payout).is_some_and(|own| {
            payout.returned.is_none() || positions.into_iter().all(|at| own.is_returned(at) || !payout.is_returned(at))
        })
    }

    fn missing_returns(&self, payout: &Payout, rows: Vec<PayoutRow>) -> Vec<Recovery> {
        let Some(own) = self.same_payout(payout) else { return Vec::new() };
        let is_missing = |at: u32| payout.is_returned(at as usize) && !own.is_returned(at as usize);
        let missing: Vec<_> = (0..).zip(rows).filter(|(at, _)| is_missing(*at)).collect();
        let step =
            |rows: &[(u32, PayoutRow)]| Recovery::Return(payout.name.clone(), rows.into(), payout.returned_after());
        missing.chunks(RETURNED_ROWS).map(step).collect()
    }

    /// The owner and the payout address of a member, also of a removed one.
    pub(super) fn owner_and_address(&self, key: &NodeId) -> Option<(Option<&OwnerKey>, Option<&PayoutAddress>)> {
        match self.members.get(key) {
            Some(member) => Some((member.profile.owner().and_then(|data| data.key.as_ref()), member.payout_address())),
            None => self.former_member(key).map(|former| (former.owner.as_ref(), former.payout_address.as_ref())),
        }
    }

    /// Whether `later` knows another owner or payout address of a key.
    pub(super) fn has_other_owner(&self, later: &Self, key: &NodeId) -> bool {
        let Some((owner, address)) = later.owner_and_address(key) else { return false };
        let (own_owner, own_address) = self.owner_and_address(key).unwrap_or_default();
        (owner.map(|it| it.key), address) != (own_owner.map(|it| it.key), own_address)
    }

    pub(super) fn settings_changed_in(&self, later: &Self) -> impl Iterator<Item = SettingChange> + use<> {
        let pairs = self.latest_settings().entries().into_iter().zip(later.latest_settings().entries());
        pairs.filter(|(old, new)| old != new).map(|(_, (key, value))| SettingChange { key: key.into(), value })
    }

    /// The members of both states: the key, the member here, and the member in `later`.
    fn common_members<'a>(&'a self, later: &'a Self) -> impl Iterator<Item = (NodeId, &'a Member, &'a Member)> {
        self.members.iter().filter_map(|(node, member)| Some((*node, member, later.members.get(node)?)))
    }
}

/// Expulsions and replacements. After them, a member has the same key in both states.
fn changed_keys(now: &State, later: &State) -> Vec<Recovery> {
    let is_refused_later = |key: &NodeId| later.check_key(key).is_err() && later.check_key(key) != now.check_key(key);
    let mut keys: Vec<_> = later.key_statuses().filter(|(key, _)| is_refused_later(key)).collect();
    // The new key of a replacement may have been replaced or expelled afterwards.
    keys.sort_by_cached_key(|(key, _)| Reverse(later.key_chain(key).count()));
    let mut steps: Vec<_> = keys.into_iter().map(|(key, status)| Recovery::Key(*key, status.clone())).collect();
    let announced = later.meta.key_replacements.iter().flatten().filter(|(old, _)| now.next_key(old).is_none());
    steps.extend(announced.map(|&(old, new)| Recovery::NextKey(old, new)));
    steps
}

/// Dropped rows come first, because another list may have their servers now. A row that came and went is added and dropped.
fn changed_lists(now: &State, later: &State) -> Vec<Recovery> {
    #[derive(Default)]
    struct Changes {
        came_and_went: Vec<ListRow>,
        dropped: Vec<NodeId>,
        rows: Vec<ListRow>,
    }
    let mut lists = BTreeMap::<&str, Changes>::new();
    for (node, then) in later.members.iter() {
        let (Some(entry), Some(row), member) = (then.list_entry(), then.list_row(), now.members.get(node)) else {
            continue;
        };
        let changes = lists.entry(&entry.list).or_default();
        let has_row = member.and_then(Member::list_row).as_ref() == Some(&row);
        let is_dropped = member.is_none_or(Member::is_dropped);
        if entry.is_dropped && !(has_row && is_dropped) {
            changes.came_and_went.extend((!has_row).then_some(row));
            changes.dropped.push(*node);
        } else if !entry.is_dropped && (!has_row || is_dropped) {
            changes.rows.push(row);
        }
    }
    let step = |list: &str, dropped: &[NodeId], rows: &[ListRow]| {
        Recovery::List(ListChange { list: list.into(), dropped: dropped.into(), rows: rows.into() })
    };
    let mut steps = Vec::new();
    for (list, changes) in &lists {
        steps.extend(changes.came_and_went.chunks(LIST_CHANGE_ROWS).map(|rows| step(list, &[], rows)));
        steps.extend(changes.dropped.chunks(LIST_CHANGE_ROWS).map(|nodes| step(list, nodes, &[])));
    }
    for (list, changes) in &lists {
        steps.extend(changes.rows.chunks(LIST_CHANGE_ROWS).map(|rows| step(list, &[], rows)));
    }
    steps
}

fn new_members(now: &State, later: &State) -> Vec<Recovery> {
    let step = |(node, member): (&NodeId, &Member)| {
        let profile = &member.profile;
        let join = Join {
            node: *node,
            name: profile.name.clone(),
            version: profile.version,
            software: profile.software.clone(),
            ip: profile.ip,
            port: profile.port,
            rest: profile.rest.clone(),
            now_ms: profile.joined_ms,
            service: profile.declared_service().cloned(),
            invitation: None,
        };
        Recovery::Member(join, member.former_keys().into())
    };
    later
        .members
        .iter()
        .filter(|(node, member)| !now.members.contains_key(node) && !member.is_listed())
        .map(step)
        .collect()
}

fn changed_owners(now: &State, later: &State) -> Vec<Recovery> {
    // A member may have come and gone since the backup.
    let keys: BTreeSet<&NodeId> = later.members.keys().chain(later.wallets.keys()).collect();
    let step = |key: &NodeId| {
        let (owner, address) = later.owner_and_address(key)?;
        now.has_other_owner(later, key).then(|| Recovery::Owner(*key, owner.cloned(), address.cloned()))
    };
    keys.into_iter().filter_map(step).collect()
}

fn changed_rules(now: &State, later: &State) -> Vec<Recovery> {
    let approvers = later.meta.approvers.clone().filter(|list| now.meta.approvers.as_ref() != Some(list));
    let settings = now.settings_changed_in(later).filter(|change| PRIVACY.contains(&change.key.as_str()));
    approvers.map(Recovery::Approvers).into_iter().chain(settings.map(Recovery::Setting)).collect()
}

/// The state has only the total of a member's claims, and the wallet of the last one. [`changed_wallets`] corrects the rest.
fn claims(now: &State, later: &State) -> Vec<Recovery> {
    let step = |(node, member, later): (NodeId, &Member, &Member)| {
        let points = later.claimed().minus(member.claimed());
        let last = later.profile.claim.clone();
        let to = last.as_ref().and_then(|last| last.request).map(|(_, to)| to).or(later.owner_key()).unwrap_or(node);
        (points > Points::ZERO).then_some(Recovery::Claim(ClaimAgain { node, to, points, last }))
    };
    now.common_members(later).filter_map(step).collect()
}

/// What owners and operators have decided about the members of both states.
fn changed_members(now: &State, later: &State) -> Vec<Recovery> {
    let mut steps = Vec::new();
    for (node, member, then) in now.common_members(later) {
        if member.windows() != then.windows() {
            steps.push(Recovery::Maintenance(node, then.windows().into()));
        }
        if member.profile.class != then.profile.class {
            steps.push(Recovery::Class(node, then.profile.class));
        }
        if member.profile.labels != then.profile.labels {
            steps.push(Recovery::Labels(node, then.profile.labels.clone()));
        }
        if member.profile.approved_endpoint() != then.profile.approved_endpoint() {
            steps.push(Recovery::Endpoint(node, then.profile.approved_endpoint().cloned()));
        }
        if let (None, Some(retirement)) = (member.retirement(), then.retirement()) {
            steps.push(Recovery::Retirement(node, retirement.clone()));
        }
        steps.extend(changed_ban(node, member, then, later));
    }
    // An endpoint is free for another member only after its approval is withdrawn.
    steps.sort_by_key(|step| matches!(step, Recovery::Endpoint(_, Some(_))));
    steps
}

/// An operator's ban, or the early end of an exclusion. The ban policy makes its own decisions again.
fn changed_ban(node: NodeId, member: &Member, then: &Member, later: &State) -> Option<Recovery> {
    let settled = later.meta.settled;
    if let Some(ban) = then.active_ban(settled).filter(|_| then.profile.decided_by.is_none()) {
        let is_new = (member.hot.standing, member.hot.until) != (then.hot.standing, ban.until);
        return is_new.then(|| Recovery::Ban(node, ban.until.since(settled), ban.reason.into()));
    }
    let would_still_last = member.hot.standing.is_excluded() && member.hot.until > settled;
    (would_still_last && !then.hot.standing.is_excluded()).then_some(Recovery::Lift(node))
}

fn removals(now: &State, later: &State) -> Vec<Recovery> {
    let mut steps = Vec::new();
    for node in now.members.keys().filter(|node| !later.members.contains_key(node)) {
        let retired_ms = later.wallets.get(node).and_then(|wallet| wallet.retired_ms);
        if let Some(time_ms) = retired_ms.filter(|_| !now.is_retired(node)) {
            steps.push(Recovery::Retirement(*node, Retirement { time_ms, reason: "".into(), paid: Points::ZERO }));
        }
        steps.push(Recovery::Removal(*node));
    }
    steps
}

fn deductions(now: &State, later: &State) -> Vec<Recovery> {
    let step = |(node, member, later): (NodeId, &Member, &Member)| {
        (member.hot.earned > later.hot.earned)
            .then(|| Recovery::Deduction(node, member.hot.earned.minus(later.hot.earned)))
    };
    now.common_members(later).filter_map(step).collect()
}

fn changed_wallets(now: &State, later: &State) -> Vec<Recovery> {
    let keys: BTreeSet<&NodeId> = now.wallets.keys().chain(later.wallets.keys()).collect();
    let changed = keys.into_iter().filter(|key| now.wallet_balance(key) != later.wallet_balance(key));
    changed.map(|key| Recovery::Wallet(*key, later.wallet_balance(key))).collect()
}

fn losses(now: &State, later: &State) -> Vec<Recovery> {
    super::losses::between(now, later).chunks(LOSSES_STEP).map(|part| Recovery::Lost(part.into())).collect()
}
