//! Chooses the [steps](Recovery) that bring a restored cluster close to a later state, which has survived in the files of a super.
//!
//! The steps come in phases, and each phase compares with the state that the earlier ones have left. Whatever still differs
//! at the end is [listed as lost](super::losses).
//!
//! After a [fork](super::branches), the later state lacks a part of the backup. Nothing then shows which of two decisions is the
//! newer one. So the backup's decisions stay, and the later state only adds members, protections, payouts and points.

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::branches::{self, BRANCH_ROWS};
use super::report::PREVIOUS_FOLDER;
use super::{balances, memory, seals};
use crate::base::limits::{COMPENSATIONS, LIST_CHANGE_ROWS, RETURNED_ROWS};
use crate::model::members::{ListChange, ListRow, Member, OwnerKey, Retirement};
use crate::model::points::{Account, PaidLine, Payout, PayoutAddress, PayoutRow};
use crate::model::records::IncarnationEnd;
use crate::model::restore::{Branch, ClaimAgain, Corrections, Difference, Recovery, Subject, Totals};
use crate::model::settings::Purpose;
use crate::rules::standing::ban::length::rounds_of_same_time;
use crate::{Join, NodeId, Operation, Points, SettingChange, Settings, State, Super};

/// Lost changes in one step.
const LOSSES_STEP: usize = 1_000;

/// Compares the restored state with the later one.
type Phase = fn(&State, &State) -> Vec<Recovery>;

/// The phases of a recovery, in their order.
struct Phases {
    before_payouts: &'static [Phase],
    after_payouts: &'static [Phase],
}

/// For a later state that includes the backup.
const PHASES_WITHOUT_FORK: Phases = Phases {
    before_payouts: &[begin, changed_keys, changed_lists, new_members, changed_owners, changed_rules],
    after_payouts: &[claims, compensation_keys, changed_members, removals, signers],
};

const PHASES_AFTER_FORK: Phases = Phases {
    before_payouts: &[changed_keys, missing_rows, new_members, missing_owners, stricter_rules],
    after_payouts: &[claims, compensation_keys, signers],
};

/// What has survived in the data folder of a super.
pub struct SurvivingFiles {
    /// A state that [complements](State::complements) the backup.
    pub state: State,
    /// The rows of its payouts that the backup lacks, by number.
    pub payout_rows: BTreeMap<u32, Vec<PayoutRow>>,
}

impl State {
    /// Completes this state, which a restore has just made from `backup`. It has the newest feature level, however old
    /// the backup and the files are.
    ///
    /// With `keeps_supers`, the other supers of the newer state may rejoin. `rows_of` reads the rows of a payout of the backup, and `apply` must apply an operation to this state.
    pub fn recover_from<E>(
        &mut self,
        backup: &Self,
        files: Option<SurvivingFiles>,
        keeps_supers: bool,
        rows_of: impl FnMut(&Payout) -> Result<Vec<PayoutRow>, E>,
        apply: impl FnMut(&mut Self, Operation) -> Result<(), E>,
    ) -> Result<(), E> {
        let mut recoverer = Recoverer { state: self, backup, rows_of, apply };
        if keeps_supers {
            let newest = files.as_ref().map_or(backup, |files| &files.state);
            let others = recoverer.state.other_supers_of(newest);
            recoverer.run(others.into_iter().map(Recovery::Super).collect())?;
        }

        let sources: Vec<&Self> = files.iter().map(|files| &files.state).chain([backup]).collect();
        let seal_steps = seals::keep_latest(&sources);
        recoverer.run(seal_steps)?;

        let mut paid = recoverer.paid_in_backup()?;
        let backup_branches = backup.branches(paid.clone());
        let Some(SurvivingFiles { state: later, payout_rows }) = files else {
            return recoverer.run(store_branches(backup_branches, backup.corrections()));
        };

        let phases = if later.includes(backup) { PHASES_WITHOUT_FORK } else { PHASES_AFTER_FORK };
        recoverer.run_phases(phases.before_payouts, &later)?;
        let paid_later = recoverer.recover_payouts(&later, payout_rows, &mut paid)?;
        recoverer.run_phases(phases.after_payouts, &later)?;

        let validator_steps = returning_validators(recoverer.state, backup, &later);
        recoverer.run(validator_steps)?;

        let overdrafts = recoverer.recover_balances(&later, backup_branches, paid_later, &paid)?;

        let (memory_steps, lost_memories) = memory::plan(recoverer.state, backup, &later);
        recoverer.run(memory_steps)?;

        let losses = super::losses::between(recoverer.state, &later, lost_memories);
        let lost = [describe_fork(backup, &later), overdrafts, losses].concat();
        recoverer.run(lost.chunks(LOSSES_STEP).map(|part| Recovery::Lost(part.into())).collect())
    }

    /// The supers of an earlier state and those that it awaited, except the one that has restored this one.
    pub fn other_supers_of(&self, earlier: &Self) -> Vec<Super> {
        let holders = earlier.group.seats.iter().map(|row| &row.holder).chain(earlier.awaited_supers());
        holders.filter(|holder| !self.group.has_seat(holder.node)).cloned().collect()
    }

    /// Whether this state has a payout of another state with all its returns.
    pub(super) fn has_payout_with_returns(&self, payout: &Payout) -> bool {
        let positions = 0..payout.paid.members as usize;
        self.same_payout(payout).is_some_and(|own| {
            payout.returned.is_none() || positions.into_iter().all(|at| own.is_returned(at) || !payout.is_returned(at))
        })
    }

    fn missing_returns(&self, payout: &Payout, rows: &[PayoutRow]) -> Vec<Recovery> {
        let Some(own) = self.same_payout(payout) else { return Vec::new() };
        let mut missing = Vec::new();
        for (at, row) in (0_u32..).zip(rows) {
            if payout.is_returned(at as usize) && !own.is_returned(at as usize) {
                missing.push((at, row.clone()));
            }
        }

        let chunks = missing.chunks(RETURNED_ROWS);
        chunks.map(|rows| Recovery::Return(own.name.clone(), rows.into(), payout.returned_after())).collect()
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

/// Applies steps to a restored state. The fields are the arguments of [`State::recover_from`].
struct Recoverer<'a, R, A> {
    state: &'a mut State,
    backup: &'a State,
    rows_of: R,
    apply: A,
}

impl<E, R, A> Recoverer<'_, R, A>
where
    R: FnMut(&Payout) -> Result<Vec<PayoutRow>, E>,
    A: FnMut(&mut State, Operation) -> Result<(), E>,
{
    fn run(&mut self, steps: Vec<Recovery>) -> Result<(), E> {
        for step in steps {
            (self.apply)(self.state, Operation::Recover(Box::new(step)))?;
        }
        Ok(())
    }

    fn run_phases(&mut self, phases: &[Phase], later: &State) -> Result<(), E> {
        for phase in phases {
            let steps = phase(self.state, later);
            self.run(steps)?;
        }
        Ok(())
    }

    fn paid_in_backup(&mut self) -> Result<Totals, E> {
        let mut paid = Totals::default();
        for payout in self.backup.ledger.payouts.values() {
            let rows = (self.rows_of)(payout)?;
            paid.add_all(&paid_by(Some(payout), &rows));
        }
        Ok(paid)
    }

    /// Adds the missing payouts and returns. Updates `paid`, the points that the restored state has paid out, and returns
    /// those that `later` has paid out.
    fn recover_payouts(
        &mut self,
        later: &State,
        mut payout_rows: BTreeMap<u32, Vec<PayoutRow>>,
        paid: &mut Totals,
    ) -> Result<Totals, E> {
        let mut paid_later = Totals::default();
        for payout in later.ledger.payouts.values() {
            let rows = match self.backup.same_payout(payout) {
                Some(known) => (self.rows_of)(known)?,
                None => payout_rows.remove(&payout.number).unwrap_or_default(),
            };

            paid_later.add_all(&paid_by(Some(payout), &rows));
            paid.subtract_all(&paid_by(self.state.same_payout(payout), &rows));
            if self.state.same_payout(payout).is_none() {
                let is_name_taken = self.state.payout(&payout.name).is_some();
                let name = if is_name_taken { payout.second_name() } else { payout.name.clone() };
                self.run(Vec::from([Recovery::Payout(Payout { name, ..payout.clone() }, rows.clone())]))?;
            }

            // The next payout may have paid returned points, so they must be back before it.
            let steps = self.state.missing_returns(payout, &rows);
            self.run(steps)?;
            paid.add_all(&paid_by(self.state.same_payout(payout), &rows));
        }
        Ok(paid_later)
    }

    /// Corrects the balances, and stores the branches. Returns the overdrafts.
    fn recover_balances(
        &mut self,
        later: &State,
        backup_branches: Vec<Branch>,
        paid_later: Totals,
        paid: &Totals,
    ) -> Result<Vec<Difference>, E> {
        let backup = self.backup;
        let mut branches = later.branches(paid_later);
        let mut corrections = later.corrections();
        if later.shares_root_with(backup) {
            branches = branches::merge(backup_branches, branches);
            corrections.merge(&backup.corrections());
        } else {
            balances::add_missing_income(&mut corrections, later, backup);
        }

        let mut unpaid = corrections.totals();
        for branch in &branches {
            unpaid.add_all(&branch.added);
        }
        unpaid.subtract_all(paid);

        let (steps, overdrafts) = balances::plan(self.state, &unpaid, &mut corrections, [later, backup]);
        self.run(steps)?;
        self.run(store_branches(branches, corrections))?;
        Ok(overdrafts)
    }
}

/// The points of the rows that are not returned; none without a payout.
fn paid_by(payout: Option<&Payout>, rows: &[PayoutRow]) -> Totals {
    let mut paid = Totals::default();
    for (position, row) in rows.iter().enumerate() {
        if payout.is_some_and(|payout| !payout.is_returned(position)) {
            paid.add(Account::Earned(row.node), row.points);
        }
    }
    paid
}

/// Beyond the limit, none is stored, so the new incarnation becomes the first branch.
fn store_branches(branches: Vec<Branch>, corrections: Corrections) -> Vec<Recovery> {
    let rows: usize = branches.iter().map(|branch| 1 + branch.added.iter().len()).sum();
    if rows + corrections.rows() > BRANCH_ROWS {
        return Vec::new();
    }
    branches.into_iter().map(Recovery::Branch).chain([Recovery::Corrections(corrections)]).collect()
}

fn describe_fork(backup: &State, later: &State) -> Vec<Difference> {
    let mut details = Vec::new();
    if !later.includes(backup) {
        details.push("it lacks a part of the backup, so the backup's decisions stay where both differ");
    }
    if later.has_split_log_with(backup) {
        details.push("it has continued the backup's log in another way, so the points of only one side count");
    }
    if !later.shares_root_with(backup) {
        details.push("an earlier restore did not store its balances, so points that it lost may still be missing");
    }
    details.into_iter().map(|detail| Difference::lost(Subject::Conflicts, PREVIOUS_FOLDER, detail)).collect()
}

fn begin(_: &State, later: &State) -> Vec<Recovery> {
    Vec::from([Recovery::Begin(later.clock.stamp_ms, Vec::new())])
}

/// Expulsions and replacements. After them, a member has the same key in both states.
fn changed_keys(now: &State, later: &State) -> Vec<Recovery> {
    let mut keys = Vec::new();
    for (key, status) in later.key_statuses() {
        let is_refused_later = later.check_key(key).is_err() && later.check_key(key) != now.check_key(key);
        if is_refused_later && now.latest_key(key) == *key {
            keys.push((key, status));
        }
    }

    // The new key of a replacement may have been replaced or expelled afterwards.
    keys.sort_by_cached_key(|(key, _)| Reverse(later.key_chain(key).count()));

    let mut steps: Vec<_> = keys.into_iter().map(|(key, status)| Recovery::Key(*key, status.clone())).collect();
    let announced = later.members.key_replacements.iter().flatten().filter(|(old, _)| now.next_key(old).is_none());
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
        let (Some(entry), Some(row)) = (then.list_entry(), then.list_row()) else { continue };
        let member = now.members.get(node);

        let changes = lists.entry(&entry.list).or_default();
        let has_row = member.and_then(Member::list_row).as_ref() == Some(&row);
        let is_dropped = member.is_none_or(Member::is_dropped);
        if entry.is_dropped && !(has_row && is_dropped) {
            if !has_row {
                changes.came_and_went.push(row);
            }
            changes.dropped.push(*node);
        } else if !entry.is_dropped && (!has_row || is_dropped) {
            changes.rows.push(row);
        }
    }

    let mut steps = Vec::new();
    for (list, changes) in &lists {
        steps.extend(changes.came_and_went.chunks(LIST_CHANGE_ROWS).map(|rows| list_step(list, &[], rows)));
        steps.extend(changes.dropped.chunks(LIST_CHANGE_ROWS).map(|nodes| list_step(list, nodes, &[])));
    }
    for (list, changes) in &lists {
        steps.extend(changes.rows.chunks(LIST_CHANGE_ROWS).map(|rows| list_step(list, &[], rows)));
    }
    steps
}

/// The listed members that only the other side of a fork has. They come as dropped rows, which keep their points.
fn missing_rows(now: &State, later: &State) -> Vec<Recovery> {
    let mut steps = Vec::new();
    for (node, then) in later.members.iter().filter(|(node, _)| !now.members.contains_key(&now.latest_key(node))) {
        if let (Some(entry), Some(row)) = (then.list_entry(), then.list_row()) {
            steps.extend([list_step(&entry.list, &[], &[row]), list_step(&entry.list, &[*node], &[])]);
        }
    }
    steps
}

fn list_step(list: &str, dropped: &[NodeId], rows: &[ListRow]) -> Recovery {
    Recovery::List(ListChange { list: list.into(), dropped: dropped.into(), rows: rows.into() })
}

fn new_members(now: &State, later: &State) -> Vec<Recovery> {
    let mut steps = Vec::new();
    for (key, member) in later.members.iter() {
        let node = now.latest_key(key);
        let profile = &member.profile;
        if now.members.contains_key(&node) || member.is_listed() {
            continue;
        }

        let join = Join {
            node,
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
        steps.push(Recovery::Member(join, member.former_keys().into()));
        steps.extend(retirement_of_removed(now, node));
    }
    steps
}

fn retirement_of_removed(state: &State, node: NodeId) -> Option<Recovery> {
    let time_ms = state.ledger.wallets.get(&node)?.retired_ms?;
    Some(Recovery::Retirement(node, Retirement { time_ms, reason: String::new(), paid: Points::ZERO }))
}

fn changed_owners(now: &State, later: &State) -> Vec<Recovery> {
    // A member may have come and gone since the backup.
    let keys: BTreeSet<&NodeId> = later.members.keys().chain(later.ledger.wallets.keys()).collect();

    let mut steps = Vec::new();
    for key in keys {
        if let Some((owner, address)) = later.owner_and_address(key)
            && now.has_other_owner(later, key)
        {
            steps.push(Recovery::Owner(*key, owner.cloned(), address.cloned()));
        }
    }
    steps
}

/// The owners and addresses of the members that have neither.
fn missing_owners(now: &State, later: &State) -> Vec<Recovery> {
    let mut steps = changed_owners(now, later);
    steps.retain(|step| matches!(step, Recovery::Owner(key, ..) if now.owner_and_address(key) == Some((None, None))));
    steps
}

fn changed_rules(now: &State, later: &State) -> Vec<Recovery> {
    let approvers = later.approvals.approvers.clone().filter(|list| now.approvals.approvers.as_ref() != Some(list));
    let settings = now.settings_changed_in(later).filter(is_privacy_setting);
    approvers.map(Recovery::Approvers).into_iter().chain(settings.map(Recovery::Setting)).collect()
}

fn is_privacy_setting(change: &SettingChange) -> bool {
    Settings::keys_for(Purpose::Privacy).any(|key| key.name == change.key)
}

/// A higher version of the approvers, and settings that are more private.
fn stricter_rules(now: &State, later: &State) -> Vec<Recovery> {
    let mut steps = changed_rules(now, later);
    steps.retain(|step| {
        if let Recovery::Setting(change) = step {
            return later.latest_settings().is_more_private(&change.key, &now.latest_settings());
        }
        later.next_approvers_version() > now.next_approvers_version()
    });
    steps
}

/// The state has only the total of a member's claims, and the wallet of the last one. The [`balances`] correct the rest.
fn claims(now: &State, later: &State) -> Vec<Recovery> {
    let mut steps = Vec::new();
    for (node, member, then) in now.common_members(later) {
        let points = then.claimed().minus(member.claimed());
        if points > Points::ZERO
            && let Some(to) = balances::last_receiver(later, Account::Earned(node))
        {
            steps.push(Recovery::Claim(ClaimAgain { node, to, points, last: then.profile.claim.clone() }));
        }
    }
    steps
}

fn compensation_keys(now: &State, later: &State) -> Vec<Recovery> {
    let missing = later.paid_keys().filter(|paid| now.find_paid_key(paid.key).is_none());
    let mut steps: Vec<Recovery> = missing.copied().map(Recovery::CompensationKey).collect();

    let missing = later.paid_lines().iter().filter(|line| now.paid_lines().binary_search(line).is_err());
    let lines: Vec<PaidLine> = missing.copied().collect();
    steps.extend(lines.chunks(COMPENSATIONS).map(|lines| Recovery::PaidLines(lines.into())));

    if later.unknown_lines_through() > now.unknown_lines_through() {
        steps.extend(later.unknown_lines_through().map(Recovery::UnknownLines));
    }
    steps
}

/// What owners and operators have decided about the members of both states.
fn changed_members(now: &State, later: &State) -> Vec<Recovery> {
    let mut steps = Vec::new();
    for (node, member, then) in now.common_members(later) {
        if member.windows() != then.windows() {
            steps.push(Recovery::Maintenance(node, then.windows().into()));
        }
        if member.operator_windows() != then.operator_windows() {
            steps.push(Recovery::OperatorMaintenance(node, then.operator_windows().into()));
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
        steps.extend(changed_ban(node, (member, now), (then, later)));
    }

    // An endpoint is free for another member only after its approval is withdrawn.
    steps.sort_by_key(|step| matches!(step, Recovery::Endpoint(_, Some(_))));
    steps
}

/// An operator's ban, or the early end of an exclusion. The ban policy makes its own decisions again.
fn changed_ban(node: NodeId, (member, now): (&Member, &State), (then, later): (&Member, &State)) -> Option<Recovery> {
    let settled = later.rounds.settled;
    if let Some(ban) = then.active_ban(settled).filter(|_| then.profile.decided_by.is_none()) {
        let is_new = (member.hot.standing, member.first_ban_end()) != (then.hot.standing, then.first_ban_end());
        // The restored cluster has the backup's length of rounds.
        let [old_ms, new_ms] = [later, now].map(|state| state.settings.active.interval_ms);
        let rounds = rounds_of_same_time(ban.until.since(settled), old_ms, new_ms);
        return is_new.then(|| Recovery::Ban(node, rounds, ban.reason.into()));
    }

    let would_still_last = member.hot.standing.is_excluded() && member.hot.until > settled;
    if would_still_last && !then.hot.standing.is_excluded() { Some(Recovery::Lift(node)) } else { None }
}

fn removals(now: &State, later: &State) -> Vec<Recovery> {
    let mut steps = Vec::new();
    for node in now.members.keys().filter(|node| !later.members.contains_key(node)) {
        steps.extend(retirement_of_removed(later, *node).filter(|_| !now.is_retired(node)));
        steps.push(Recovery::Removal(*node));
    }
    steps
}

/// The records stay on the nodes that store them, but only these sets prove them.
fn signers(now: &State, later: &State) -> Vec<Recovery> {
    // This end applies if the later state's time is ahead of the backup's, and of the clock.
    let end = IncarnationEnd::of_restore(later.clock.stamp_ms);
    let facts = later.record_facts().with_end(later.group.cluster.genesis, Some(end));
    now.new_record_facts(facts).map(Recovery::Records).into_iter().collect()
}

/// After a fork, either side may have removed a validator for a reason, so only those of both sides return.
fn returning_validators(now: &State, backup: &State, later: &State) -> Vec<Recovery> {
    let mut set = later.records.validators.set.clone();
    set.retain(|it| {
        !now.group.has_seat(it.node) && (later.includes(backup) || backup.records.validators.get(&it.node).is_some())
    });
    if set.is_empty() { Vec::new() } else { Vec::from([Recovery::Validators(set)]) }
}
