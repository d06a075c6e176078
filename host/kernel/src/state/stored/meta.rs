//! Collects the single values of all parts in one stored row, and distributes them again.

use crate::{Meta, State};

impl State {
    /// The stored row of the single values.
    pub fn meta(&self) -> Meta {
        let Self {
            clock,
            settings,
            rounds,
            group,
            access,
            approvals,
            policies,
            records,
            members,
            checks,
            ledger,
            restores,
            ..
        } = self;
        Meta {
            stamp_ms: clock.stamp_ms,
            time: clock.corrections.clone(),
            settings: settings.active.clone(),
            settings_version: settings.version,
            settings_next: settings.next.clone(),
            file_settings: settings.file_settings.clone(),
            level: settings.level,
            versions_next: settings.versions_next.clone(),
            file_owner: settings.file_owner,
            config_files: settings.config_files.clone(),
            page: settings.page.clone(),
            shortening: settings.shortening,
            settled: rounds.settled,
            settled_ms: rounds.settled_ms,
            settled_term: rounds.settled_term,
            settled_digest: rounds.settled_digest,
            suspect: rounds.suspect,
            suspect_rounds: rounds.suspect_rounds,
            trusted: rounds.trusted,
            applied: group.applied,
            cluster: group.cluster.clone(),
            term: group.term,
            leader: group.leader,
            seats: group.seats.clone(),
            removed_seats: group.removed_seats.clone(),
            membership_index: group.membership_index,
            permits: access.permits.clone(),
            operators: access.operators.clone(),
            forgeries: access.forgeries.clone(),
            approvers: approvals.approvers.clone(),
            change_requests: approvals.requests.clone(),
            tariff: policies.tariff,
            tariff_policy: policies.tariff_policy,
            unused_components: policies.unused_components.clone(),
            policy_usage: policies.usage,
            records: records.counters,
            tenure: records.tenure,
            keys_changed_at: records.keys_changed_at,
            next_number: members.next_number,
            joins: members.joins,
            group_joins: members.group_joins.clone(),
            calendar: members.calendar.clone(),
            key_replacements: members.key_replacements.clone(),
            away_clock_ms: members.away_clock_ms,
            pool_renewal: checks.pool_renewal,
            usual_times: checks.usual_times.clone(),
            spot_checked: checks.spot_checked,
            treasury: ledger.treasury,
            issued: ledger.issued,
            compensated: ledger.compensated.clone(),
            holdings_digest: ledger.holdings_digest,
            statement: ledger.statement,
            last_credit: ledger.last_credit,
            unknown_lines_through: ledger.unknown_lines_through,
            restored: restores.history.clone(),
            last_backup_ms: restores.last_backup_ms,
            missing_rounds: restores.missing_rounds.clone(),
        }
    }

    pub(in crate::state) fn load_meta(&mut self, meta: Meta) {
        let Self {
            clock,
            settings,
            rounds,
            group,
            access,
            approvals,
            policies,
            records,
            members,
            checks,
            ledger,
            restores,
            ..
        } = self;
        clock.0.stamp_ms = meta.stamp_ms;
        clock.0.corrections = meta.time;

        settings.0.active = meta.settings;
        settings.0.version = meta.settings_version;
        settings.0.next = meta.settings_next;
        settings.0.file_settings = meta.file_settings;
        settings.0.level = meta.level;
        settings.0.versions_next = meta.versions_next;
        settings.0.file_owner = meta.file_owner;
        settings.0.config_files = meta.config_files;
        settings.0.page = meta.page;
        settings.0.shortening = meta.shortening;

        rounds.0.settled = meta.settled;
        rounds.0.settled_ms = meta.settled_ms;
        rounds.0.settled_term = meta.settled_term;
        rounds.0.settled_digest = meta.settled_digest;
        rounds.0.suspect = meta.suspect;
        rounds.0.suspect_rounds = meta.suspect_rounds;
        rounds.0.trusted = meta.trusted;

        group.0.applied = meta.applied;
        group.0.cluster = meta.cluster;
        group.0.term = meta.term;
        group.0.leader = meta.leader;
        group.0.seats = meta.seats;
        group.0.removed_seats = meta.removed_seats;
        group.0.membership_index = meta.membership_index;

        access.0.permits = meta.permits;
        access.0.operators = meta.operators;
        access.0.forgeries = meta.forgeries;

        approvals.0.approvers = meta.approvers;
        approvals.0.requests = meta.change_requests;

        policies.0.tariff = meta.tariff;
        policies.0.tariff_policy = meta.tariff_policy;
        policies.0.unused_components = meta.unused_components;
        policies.0.usage = meta.policy_usage;

        records.0.counters = meta.records;
        records.0.tenure = meta.tenure;
        records.0.keys_changed_at = meta.keys_changed_at;

        members.0.next_number = meta.next_number;
        members.0.joins = meta.joins;
        members.0.group_joins = meta.group_joins;
        members.0.calendar = meta.calendar;
        members.0.key_replacements = meta.key_replacements;
        members.0.away_clock_ms = meta.away_clock_ms;

        checks.0.pool_renewal = meta.pool_renewal;
        checks.0.usual_times = meta.usual_times;
        checks.0.spot_checked = meta.spot_checked;

        ledger.0.treasury = meta.treasury;
        ledger.0.issued = meta.issued;
        ledger.0.compensated = meta.compensated;
        ledger.0.holdings_digest = meta.holdings_digest;
        ledger.0.statement = meta.statement;
        ledger.0.last_credit = meta.last_credit;
        ledger.0.unknown_lines_through = meta.unknown_lines_through;

        restores.0.history = meta.restored;
        restores.0.last_backup_ms = meta.last_backup_ms;
        restores.0.missing_rounds = meta.missing_rounds;
    }
}
