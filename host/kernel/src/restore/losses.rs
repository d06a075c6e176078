//! Lists what a later state had, and the recovered cluster lacks.
//!
//! Each table and each row is taken apart without `..`, so a new field does not compile until this file compares it, or says
//! why it need not.

use std::collections::BTreeSet;

use crate::base::format::{format_utc, pluralize};
use crate::model::members::owner::OwnerData;
use crate::model::members::service::ServiceData;
use crate::model::members::{AdmissionError, Hot, KeyStatus, Member, Profile};
use crate::model::points::Wallet;
use crate::model::policies::Slot;
use crate::model::restore::{Difference, Subject};
use crate::state::access::Access;
use crate::state::approvals::Approvals;
use crate::state::group::Group;
use crate::state::members::Members;
use crate::state::points::Ledger;
use crate::state::policies::Policies;
use crate::state::records::Records;
use crate::state::settings::ClusterSettings;
use crate::{Digest, NodeId, SettingChange, State};

struct Comparison<'a> {
    now: &'a State,
    later: &'a State,
    lost: Vec<Difference>,
}

/// The losses of `now`, which is recovered from `later`, in the order of their subjects. The plan for the
/// [memories](super::memory) has already found `lost_memories`.
pub(super) fn between(now: &State, later: &State, lost_memories: Vec<Difference>) -> Vec<Difference> {
    // Each field of the state is named in this file, so that a new one does not compile until a restore considers it.
    let State {
        members,
        ledger,
        policies,
        records,
        // `compare_single_values` has these.
        group: _,
        access: _,
        approvals: _,
        settings: _,
        // The new incarnation has its own time and history, and rounds continue from the backup.
        clock: _,
        restores: _,
        rounds: _,
        checks: _,
        // The list of an earlier restore is carried over below. Requests and paid keys are compared with their subjects.
        attachments: _,
    } = later;
    let Ledger {
        wallets,
        payouts,
        // These are among the paid keys.
        compensated: _,
        unknown_lines_through: _,
        // These follow from the accounts and the rounds.
        treasury: _,
        issued: _,
        last_credit: _,
        statement: _,
        holdings_digest: _,
    } = &**ledger;
    let Policies {
        by_digest: policies,
        slots,
        // A component matters only through its policy.
        components: _,
        uploads: _,
        unused_components: _,
        // These follow from the policies.
        tariff: _,
        tariff_policy: _,
        usage: _,
        changes: _,
    } = &**policies;
    let Records {
        validators,
        contents,
        // The newest set stays open, and the recovery has added the tenures of the others.
        tenure: _,
        keys_changed_at: _,
        // A sealed batch stays with the nodes that store it, and the lost records count for no quota.
        batches: _,
        index: _,
        counters: _,
        usage: _,
        changes: _,
    } = &**records;

    let mut it = Comparison { now, later, lost: lost_memories };
    it.compare_single_values();
    members.iter().for_each(|(node, member)| it.compare_member(&now.latest_key(node), member));
    let keys: BTreeSet<&NodeId> = wallets.keys().chain(now.ledger.wallets.keys()).collect();
    keys.into_iter().for_each(|key| it.compare_wallet(key, wallets.get(key).cloned().unwrap_or_default()));

    for (slot, state) in Slot::ALL.into_iter().zip(slots) {
        let next = state.row.target();
        if next != now.slot(slot).row.target() {
            it.lose(Subject::Policies, slot, format!("it had the policy {}", describe_policy(later, next)));
        }
    }
    for (digest, row) in policies.iter().filter(|(digest, _)| !now.policies.contains_key(digest)) {
        it.lose(Subject::Policies, row.slot, format!("{} was staged", describe_policy(later, Some(*digest))));
    }

    for validator in validators.set.iter().filter(|it| now.records.validators.get(&it.node).is_none()) {
        it.lose(Subject::Validators, &validator.name, format!("{}@{}", validator.node, validator.address));
    }
    contents.keys().for_each(|batch| it.lose(Subject::Records, format!("batch {batch}"), "it was not sealed"));

    for payout in payouts.values().filter(|payout| !now.has_payout_with_returns(payout)) {
        let subject = if now.same_payout(payout).is_some() { Subject::Returns } else { Subject::Payouts };
        it.lose(subject, &payout.name, payout.paid.describe());
    }

    let is_new = |loss: &Difference| now.restore_differences().all(|known| known != loss);
    it.lost.extend(later.history_losses().into_iter().filter(is_new));
    it.carry_over_unconfirmed();
    it.lost.sort_by_key(|difference| difference.subject);
    it.lost
}

fn describe_policy(state: &State, policy: Option<Digest>) -> String {
    let Some(digest) = policy else { return "none".into() };
    state.policies.get(&digest).map_or_else(|| digest.to_string(), |row| format!("{} ({digest})", row.description.name))
}

impl Comparison<'_> {
    fn lose(&mut self, subject: Subject, name: impl ToString, detail: impl Into<String>) {
        self.lost.push(Difference::lost(subject, name, detail));
    }

    /// The losses of a restore that is not confirmed may still be open, and the later state no longer shows them.
    fn carry_over_unconfirmed(&mut self) {
        if self.later.unconfirmed_restore().is_none() {
            return;
        }

        let known: BTreeSet<_> = self.lost.iter().map(|it| (it.subject, it.name.clone())).collect();
        let is_new = |it: &&Difference| !it.is_applied && !known.contains(&(it.subject, it.name.clone()));
        for mut difference in self.later.restore_differences().filter(is_new).cloned() {
            // Only a restore below feature level 8 has lost points.
            if difference.subject == Subject::Points {
                difference.subject = Subject::Conflicts;
                difference.detail = "lost by an earlier restore, unless compensated or applied again since".into();
            }
            self.lost.push(difference);
        }

        let this = Difference::lost(Subject::Restores, &self.later.group.cluster, "");
        if self.now.restore_differences().all(|known| *known != this) {
            self.lost.push(this);
        }
    }

    fn compare_single_values(&mut self) {
        let now = self.now;
        let later = self.later;

        // The new incarnation has its own log and leader.
        let Group { seats, cluster: _, applied: _, term: _, leader: _, removed_seats: _, membership_index: _ } =
            &*later.group;
        // A repeated request makes its lost change again.
        let Access { permits, operators, forgeries: _, answered: _ } = &*later.access;
        let Approvals { approvers, requests } = &*later.approvals;
        let ClusterSettings {
            page,
            // These are compared through `latest_settings`.
            active: _,
            next: _,
            versions_next: _,
            version: _,
            // The new incarnation has its own level, rounds and config files.
            level: _,
            shortening: _,
            config_files: _,
            file_settings: _,
            file_owner: _,
        } = &*later.settings;
        let Members {
            key_replacements,
            // Each member is compared by itself, and these follow from the rows.
            by_key: _,
            numbers: _,
            next_number: _,
            queue: _,
            network_groups: _,
            group_indexes: _,
            network_members: _,
            index: _,
            changes: _,
            // Rounds continue from the backup, and the lost ones count for no uptime.
            joins: _,
            group_joins: _,
            pasts: _,
            calendar: _,
            away_clock_ms: _,
        } = &*later.members;

        let is_kept =
            |node| now.group.has_seat(node) || now.access.permits.iter().flatten().any(|it| it.used_by == Some(node));
        for holder in seats.iter().map(|row| &row.holder).filter(|holder| !is_kept(holder.node)) {
            self.lose(Subject::Supers, holder.display_name(), format!("{}@{}", holder.node, holder.address));
        }

        for paid in later.paid_keys() {
            if let Some(other) = now.find_paid_key(paid.key)
                && (other.round, other.now_ms) != (paid.round, paid.now_ms)
            {
                let detail = format!("the same lines were also paid at {}, and both count", format_utc(other.now_ms));
                self.lose(Subject::Conflicts, format!("the compensation of {}", format_utc(paid.now_ms)), detail);
            }
        }

        for permit in permits.iter().flatten().filter(|permit| !permit.is_spent) {
            let detail = format!("for a {}, until {}", permit.role, format_utc(permit.expires_ms));
            self.lose(Subject::Tokens, permit.digest, detail);
        }
        for operator in operators.iter().flatten() {
            self.lose(Subject::Operators, &operator.name, operator.role.to_string());
        }

        if let Some(list) = approvers.as_ref().filter(|list| now.approvals.approvers.as_ref() != Some(list)) {
            self.lose(Subject::Approvers, format!("version {}", list.version), list.describe());
        }
        for request in requests.iter().flatten() {
            self.lose(Subject::Requests, request.number, request.summary());
        }
        for (old, new) in key_replacements.iter().flatten().filter(|(old, new)| now.next_key(old) != Some(*new)) {
            self.lose(Subject::KeyReplacements, old, format!("by {new}"));
        }

        if *page != now.settings.page {
            self.lose(Subject::Settings, "the texts of the first page", "");
        }
        for SettingChange { key, value } in now.settings_changed_in(later) {
            self.lose(Subject::Settings, format!("{key} = {value}"), "");
        }
    }

    fn compare_member(&mut self, node: &NodeId, then: &Member) {
        let Some(now) = self.now.members.get(node) else {
            let Some(row) = then.list_row() else { return self.lose(Subject::Joins, node, then.profile.name.clone()) };
            let owner = then.owner_key().map(|key| format!(", and verify its owner {key}")).unwrap_or_default();
            return self.lose(Subject::Lists, node, format!("sync the list of {} again{owner}", row.endpoint));
        };

        let Profile {
            class,
            owner,
            service,
            list_entry,
            labels,
            operator_windows,
            // The node sends these with its next hello.
            name: _,
            version: _,
            software: _,
            ip: _,
            port: _,
            address: _,
            rest: _,
            network_group: _,
            // These go with the standing and with the earned points.
            reason: _,
            decided_by: _,
            claim: _,
            // These belong to the lost rounds.
            number: _,
            joined: _,
            joined_ms: _,
            goodbyes: _,
            hellos: _,
            returned_at: _,
            without_service_since: _,
            outages: _,
            restriction_changed_ms: _,
            last_ban: _,
            ban_terms: _,
        } = &*then.profile;

        if *class != now.profile.class {
            self.lose(Subject::Classes, node, format!("class {class}"));
        }
        if *list_entry != now.profile.list_entry {
            self.lose(Subject::Lists, node, "sync its list again");
        }
        if *operator_windows != now.profile.operator_windows {
            let count = then.operator_windows().len();
            self.lose(Subject::Maintenance, node, pluralize(&count, "window of an operator", "windows of operators"));
        }
        if *labels != now.profile.labels {
            self.lose(Subject::Labels, node, labels.clone().unwrap_or_default().to_string());
        }

        self.compare_hot(node, now, &then.hot);
        self.compare_service(node, now, service.as_deref().cloned().unwrap_or_default());
        self.compare_requests(node, now, owner.as_deref().cloned().unwrap_or_default());
    }

    fn compare_hot(&mut self, node: &NodeId, now: &Member, then: &Hot) {
        let Hot {
            standing,
            until,
            // The balances are merged, and the others are totals of what has left `earned`.
            earned: _,
            claimed: _,
            penalties: _,
            deductions: _,
            // The policy judges again, from the rounds that follow.
            strikes: _,
            probation_left: _,
            excluded_at: _,
            is_overridden: _,
            held_by: _,
            held_at: _,
            is_held: _,
            continues_exclusion: _,
            pending_ban: _,
            serves_ban: _,
            // These are observations of the lost rounds.
            queue_state: _,
            age: _,
            presence: _,
            trusted_up: _,
            last_up: _,
            last_pinged_by: _,
            left_at: _,
            rtt_us: _,
            data: _,
            absence: _,
            tally: _,
            is_unseen_since_outage: _,
            last_seen: _,
            passed_by: _,
            away: _,
        } = then;

        let was_excluded = standing.is_excluded() && (until.0 == 0 || *until > self.later.rounds.settled);
        let is_excluded =
            now.hot.standing.is_excluded() && (now.hot.until.0 == 0 || now.hot.until > self.now.rounds.settled);
        if was_excluded && !is_excluded {
            self.lose(Subject::Bans, node, format!("it was {standing}, and is no longer"));
        } else if is_excluded && !was_excluded {
            self.lose(Subject::Bans, node, format!("it is {} again", now.hot.standing));
        }
    }

    fn compare_service(&mut self, node: &NodeId, now: &Member, then: ServiceData) {
        let ServiceData {
            approved,
            // The node sends this with its next hello.
            declared: _,
            // These are results of checks.
            since: _,
            failure: _,
            patience_used: _,
            place: _,
            withdrawn: _,
            damping: _,
            resolved: _,
            resolved_ipv6: _,
            spot: _,
            certificate: _,
            backoff: _,
            has_passed: _,
            legacy_failure: _,
            relapses: _,
            former_place: _,
        } = then;

        if approved.as_ref() != now.profile.approved_endpoint() {
            self.lose(
                Subject::Endpoints,
                node,
                approved.map_or_else(|| "none".into(), |endpoint| endpoint.to_string()),
            );
        }
    }

    fn compare_requests(&mut self, node: &NodeId, now: &Member, then: OwnerData) {
        let OwnerData {
            windows,
            retirement,
            objection,
            earlier_objections,
            // These are compared through `has_other_owner`, and as the statuses of the former keys.
            key: _,
            payout_address: _,
            former_keys: _,
            // No signature for the earlier incarnation is valid, so nothing can be replayed.
            sequence: _,
            action: _,
            expires_ms: _,
            requests: _,
            receipts: _,
        } = then;

        if self.now.has_other_owner(self.later, node) {
            self.lose(Subject::Owners, node, "");
        }
        if windows != now.windows() {
            self.lose(Subject::Maintenance, node, pluralize(&windows.len(), "window", "windows"));
        }
        if retirement.is_some() && now.retirement().is_none() {
            self.lose(Subject::Retirements, node, "");
        }

        for objection in earlier_objections.into_iter().flatten().chain(objection) {
            let is_known =
                now.objections().any(|own| (own.time_ms, &own.answer) == (objection.time_ms, &objection.answer));
            if !is_known {
                self.lose(Subject::Objections, node, format!("{}: {}", objection.status(), objection.reason));
            }
        }
    }

    fn compare_wallet(&mut self, key: &NodeId, then: Wallet) {
        let Wallet {
            status,
            retired_ms,
            former,
            // The balances are merged.
            balance: _,
            // A signed transfer is not valid in the new incarnation.
            transfer: _,
            empty_since_ms: _,
        } = then;

        if retired_ms.is_some() && !self.now.is_retired(key) {
            self.lose(Subject::Retirements, key, "");
        }
        if former.is_some() && self.now.has_other_owner(self.later, key) {
            self.lose(Subject::Owners, key, "");
        }

        let is_new_status = status.as_deref() != self.now.key_status(key);
        let is_refused_alike = self.now.check_key(key) == self.later.check_key(key);
        match status.as_deref() {
            Some(KeyStatus::Admitted(terms)) if is_new_status => {
                self.lose(Subject::Admissions, key, format!("admitted{}", terms.describe()));
            }
            _ if is_refused_alike => {}
            Some(KeyStatus::Expelled { .. }) => self.lose(Subject::Expulsions, key, ""),
            Some(KeyStatus::Replaced { by, .. }) => self.lose(Subject::KeyReplacements, key, format!("by {by}")),
            Some(KeyStatus::Admitted(_)) | None if self.now.check_key(key) == Err(AdmissionError::Expelled) => {
                self.lose(Subject::Admissions, key, "its expulsion was taken back");
            }
            Some(KeyStatus::Admitted(_)) | None => {}
        }
    }
}
