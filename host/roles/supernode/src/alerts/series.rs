//! The series behind the alerts of a super.

use kernel::model::policies::Slot;
use kernel::rules::time::clock::OwnClock;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use rest::metrics::{Label, Series};

use super::{Health, Leader};
use crate::metrics::{ByNode, gauge_value};

impl Health {
    /// Adds the series about supers, validators and this node's clock. `diverged` and `stuck` are known only to the
    /// leader.
    pub fn add_to(&self, series: &mut Series) {
        // A super that waits to be added to a cluster knows nothing about it.
        if self.members.is_empty() {
            return;
        }

        self.add_group(series);
        self.add_validators(series);
        self.copies.add_to(series);
        self.add_problems(series);
        self.add_times(series);
        self.add_policies(series);
        self.add_config_files(series);
        self.add_forgeries(series);
        self.checks.add_to(series);

        // Validators report only to the leader, so the reports on another super are outdated.
        if self.leads {
            self.add_statement_problems(series);
        }
    }

    fn add_group(&self, series: &mut Series) {
        let (voters, answering) = self.voters();
        series.add_gauge("group_members", "Supers in the cluster", Some(self.members.len()));
        series.add_gauge("group_voters", "Supers that vote", Some(voters));
        series.add_gauge("group_voters_answering", "Voting supers that answer", answering);

        let has_leader = self.leadership() != Leader::Unknown;
        let help = "1 if this super knows a leader that answers and has a majority";
        series.add_gauge("has_leader", help, Some(u32::from(has_leader)));

        let help = "1 if the round trip to another super is too long for cluster.heartbeat_ms";
        series.add_gauge("group_too_distant", help, Some(u32::from(self.distant_member.is_some())));
        let help = "1 while this super is too slow for its rounds";
        series.add_gauge("overloaded", help, Some(u32::from(self.overload.facts().is_some())));

        let lags = Family::<ByNode, Gauge>::default();
        let answers = Family::<ByNode, Gauge>::default();
        for member in &self.members {
            let label = ByNode { node: member.key.to_string(), name: member.name.clone() };
            if let Some(lag) = member.lag {
                lags.get_or_create(&label).set(gauge_value(lag));
            }
            if let Some(is_answering) = member.reachable {
                answers.get_or_create(&label).set(i64::from(is_answering || member.copying));
            }
        }

        series.add("group_lag_entries", "Log entries that a super has not yet received", lags);
        series.add("group_answers", "1 if a super answers or copies a snapshot, 0 if not", answers);
    }

    fn add_validators(&self, series: &mut Series) {
        series.add_gauge("validators", "Validators in the active set", Some(self.validators.len()));

        let help = "Validators in the active set with a stream to this super";
        series.add_gauge("validators_connected", help, Some(self.connected_validators()));

        let help = "Signatures that seal a batch of records";
        series.add_gauge("validators_quorum", help, (!self.validators.is_empty()).then_some(self.quorum));
    }

    fn add_problems(&self, series: &mut Series) {
        let help = "Batches of records without enough signatures, as seen by the leader; needs an operator if above 0";
        series.add_gauge("records_stuck_batches", help, self.leads.then_some(self.stuck_batches.len()));

        let help = "Supers whose state differs from that of the majority, as seen by the leader; needs an operator if \
                    above 0";
        series.add_gauge("diverged_supers", help, self.leads.then_some(self.diverged_supers()));

        let help = "Members that this super refuses for capacity or for their port, and that answer no other super";
        series.add_gauge(
            "members_refused",
            help,
            Some(self.refused_members.as_ref().map_or(0, |waiting| waiting.count)),
        );
        let help = "Paths (IPv4, IPv6, names) on which this super doubts its own link";
        series.add_gauge("link_doubted_paths", help, Some(self.doubted_paths.present().count()));

        let help = "Outages of a large part of the network, or of sizeable groups of its members";
        series.add_gauge("large_outages", help, Some(self.large_outages.len()));

        let help = "1 while payouts wait for an admin's confirmation, after a restore or the return of old data";
        series.add_gauge("restore_unconfirmed", help, Some(i64::from(self.payout_hold.is_some())));
        let help = "1 while nodes expect another cluster of the same name at this super";
        series.add_gauge("other_cluster", help, Some(i64::from(self.other_cluster.is_some())));
    }

    fn add_times(&self, series: &mut Series) {
        let age = ConstGauge::new(self.settled_ago.as_secs_f64());
        series.add_seconds("settled_age", "Time since this super last received a settled round", age);

        if self.clock != OwnClock::Unknown {
            let help = "Difference between this clock and the cluster's time; 0 within the tolerance";
            let offset = ConstGauge::new(self.clock.off_ms().unwrap_or(0) as f64 / 1_000.0);
            series.add_seconds("clock_offset", help, offset);
        }
        series.add_seconds("round_interval", "Length of a round", ConstGauge::new(self.interval.as_secs_f64()));
    }

    fn add_policies(&self, series: &mut Series) {
        let held = Family::<Label, Gauge>::default();
        for slot in Slot::ALL.into_iter().filter(|slot| *slot != Slot::Check) {
            held.get_or_create(&[("slot", slot.name())]).set(self.held_slots.contains(&slot).into());
        }
        series.add("moves_held", "1 while suspensions or bans by a slot's policy wait for an operator", held);

        let failing = Family::<Label, Gauge>::default();
        for slot in Slot::ALL {
            let is_failing = self.failing_policies.iter().any(|policy| policy.slot == slot);
            failing.get_or_create(&[("slot", slot.name())]).set(is_failing.into());
        }
        series.add("policy_failing", "1 after a recent fault of a slot's policy", failing);

        let help = "1 while nodes are up, but none earns any more";
        series.add_gauge("pay_stopped", help, Some(u32::from(self.stopped_pay.is_some())));
    }

    fn add_config_files(&self, series: &mut Series) {
        let unapproved = Family::<Label, Gauge>::default();
        for slot in Slot::ALL {
            let is_waiting = self.config_files.waiting.iter().any(|policy| policy.slot == slot);
            unapproved.get_or_create(&[("slot", slot.name())]).set(is_waiting.into());
        }
        series.add(
            "policy_unapproved",
            "1 while the policy in a super's config file waits for approvers, supers or validators",
            unapproved,
        );

        let help = "1 while an edit of a policy or cluster setting in a super's config file is rejected or held";
        series.add_gauge("config_not_applied", help, Some(i64::from(self.config_files.not_applied.is_some())));
        let help = "1 while this super's config file is invalid, or has an edit that needs a restart";
        series.add_gauge("config_not_loaded", help, Some(i64::from(self.config_files.not_loaded.is_some())));
    }

    fn add_forgeries(&self, series: &mut Series) {
        let forged = Family::<ByNode, Gauge>::default();
        for row in &self.forgeries {
            let count = row.forgery.as_ref().map_or(0, |forgery| gauge_value(forgery.count));
            forged.get_or_create(&ByNode { node: row.node.to_string(), name: row.name.clone() }).set(count);
        }

        let help = "Requests that a super proposed without their authors' signatures; needs an operator if above 0";
        series.add("forged_commands", help, forged);
    }

    fn add_statement_problems(&self, series: &mut Series) {
        let problems = Family::<Label, Gauge>::default();
        for (kind, is_difference) in [("refused", true), ("unchecked", false)] {
            let failed = self.audit_reports.iter().filter(|(_, report)| report.problem.is_some());
            let count = failed.filter(|(_, report)| report.is_difference == is_difference).count();
            problems.get_or_create(&[("kind", kind)]).set(gauge_value(count as u64));
        }
        let help = "Validators that derive other results than the leader (refused) or cannot check rounds (unchecked)";
        series.add("statement_problems", help, problems);
    }
}
