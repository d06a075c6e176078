//! What the validators have told this process, and the alerts that follow from it.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::view::{AlertCode, lost_history_hint};
use kernel::records::copies::Copies;
use kernel::{NodeId, State, Term};

use super::copies::CopiesHealth;
use super::{Attention, Health};
use crate::findings::Findings;
use crate::records::hub::stuck_hint;
use crate::statements::AuditReports;

/// Validators try each super within ten seconds. One that has none for this long is out of their reach.
const AVOIDED_AFTER: Duration = Duration::from_secs(20);
/// What that alert is about.
const VALIDATORS_LINK: &str = "validators";

const MISSING_HINT: &str = "if they are down, start them. If they run, `pingward doctor` on them shows whether the network is \
                            at fault. Only one that is lost for good needs `pingward validators remove NODE`; `pingward \
                            validators list` shows all";
const TWIN_HINT: &str = "stop the copy; `pingward validators list` shows the address of the right machine";

pub(super) struct ValidatorReadings<'a> {
    /// The validators that are connected.
    pub streams: BTreeSet<NodeId>,
    /// Those whose key two machines seem to use.
    pub twins: BTreeSet<NodeId>,
    /// Lacks the validators for which that is unknown.
    pub is_disk_low: BTreeMap<NodeId, bool>,
    pub copies: Copies,
    pub audit_reports: &'a AuditReports,
    /// The current term, if this super leads.
    pub own_term: Option<Term>,
}

impl Health {
    pub(super) fn with_validators(self, state: &State, readings: &ValidatorReadings<'_>) -> Self {
        let ValidatorReadings { streams, twins, is_disk_low, copies, audit_reports, own_term } = readings;
        let set = state.validators.set.iter();
        let low_disks = set.clone().filter(|row| is_disk_low.get(&row.node) == Some(&true));

        let checking = set.clone().filter(|_| state.statement_rounds().is_some());
        // Validators report only to the leader, so the reports on another super, or of another term, are outdated.
        let report = |node: &NodeId| audit_reports.of_term(node, (*own_term)?);
        let reports = checking.clone().filter_map(|row| Some((row.display_name(), report(&row.node)?)));
        let unreported = checking.filter(|row| report(&row.node).is_none());

        Self {
            twin_validators: set
                .clone()
                .filter(|row| twins.contains(&row.node))
                .map(|row| row.display_name())
                .collect(),
            low_disks: low_disks.map(|row| row.display_name()).collect(),
            has_unknown_disk: set.clone().any(|row| !is_disk_low.contains_key(&row.node)),
            validators: set.map(|row| (row.display_name(), streams.contains(&row.node))).collect(),
            copies: CopiesHealth::of(state, copies),
            audit_reports: reports.collect(),
            unreported_validators: unreported.map(|row| row.display_name()).collect(),
            ..self
        }
    }

    pub(super) fn push_validator_alerts(&self, all: &mut Findings, attention: &Attention) {
        // Validators connect to all supers, but only the leader needs them.
        let twins = &self.twin_validators;
        let missing = self.validators.iter().filter(|(name, connected)| !connected || twins.contains(name));
        let missing: Vec<&str> = missing.map(|(name, _)| name.as_str()).collect();
        all.rule_out_others(AlertCode::ValidatorsMissing, self.leads || missing.is_empty());
        if self.leads && !missing.is_empty() {
            let connected = self.validators.len() - missing.len();
            let with_quorum =
                if self.stuck_batches.is_empty() { "records are still signed" } else { "but records wait" };
            let (degree, quorum, effect) = match connected.cmp(&self.quorum) {
                Ordering::Less => (2, "lost", "no record is signed"),
                Ordering::Equal => (1, "at_risk", with_quorum),
                Ordering::Greater => (0, "safe", with_quorum),
            };
            let (cause, hint) = match twins.first() {
                Some(twin) => {
                    (format!("; two machines seem to use the key of {twin}, and displace each other"), TWIN_HINT)
                }
                None => (String::new(), MISSING_HINT),
            };
            let summary = format!(
                "validators without a connection: {}{cause}; {connected} are connected, {} are needed: {effect}",
                missing.join(", "),
                self.quorum
            );
            let alert = AlertCode::ValidatorsMissing.alert(summary, hint);
            all.push(alert.graded(degree, "quorum", quorum));
        }

        all.rule_out_others(AlertCode::ValidatorDiskLow, !self.has_unknown_disk && self.low_disks.is_empty());
        if self.leads && !self.low_disks.is_empty() {
            all.push(AlertCode::ValidatorDiskLow.alert(
                format!("validators are running out of disk space: {}", self.low_disks.join(", ")),
                "free or add space there, because a validator with a full disk signs nothing. To delete its oldest \
                 records instead, lower its records.keep_bytes and restart it",
            ));
        }
        all.merge(&self.copies.findings(self.leads));

        for code in [AlertCode::StatementRefused, AlertCode::StatementUnchecked] {
            all.rule_out_others(code, true);
            // A validator reports only one problem, which can hide the other.
            for (name, report) in &self.audit_reports {
                all.note_node(code, name, name.clone(), report.problem.is_none());
            }
            self.unreported_validators.iter().for_each(|name| all.note_unknown(code, name));
        }
        for (name, report) in &self.audit_reports {
            let Some(problem) = &report.problem else { continue };
            let (code, hint) = if report.is_difference {
                (
                    AlertCode::StatementRefused,
                    "`pingward audit` repeats the check; it finds nothing if old data was put back. Once you have corrected the effects, the validator's operator \
                     sets statements.accept_until_round to the current round, and restarts it",
                )
            } else {
                (
                    AlertCode::StatementUnchecked,
                    "that validator's log has the cure; `pingward statement status` shows all validators",
                )
            };
            let hint = if self.has_lost_history { lost_history_hint().to_string() } else { hint.to_owned() };
            let alert = code.alert(format!("the validator {name} signs no statements: {problem}"), hint);
            all.push(alert.about(name).label("name", name));
        }

        // After a start, a batch is not known to be stuck until it has failed again.
        let has_tried_all = self.unsealed_batches.is_none_or(|(oldest, _)| attention.is_batch_of_this_leader(oldest));
        all.rule_out_others(AlertCode::BatchStuck, has_tried_all && self.stuck_batches.is_empty());
        // Without a quorum, the missing validators are the problem.
        if let Some(first) =
            self.stuck_batches.first().filter(|_| self.leads && self.connected_validators() >= self.quorum)
        {
            let message = format!("records do not get enough signatures; the oldest are in batch {first}");
            all.push(AlertCode::BatchStuck.alert(message, stuck_hint(self.has_lost_history)));
        }
    }

    /// A super that validators cannot reach does no harm until it leads, so nothing else would show it.
    pub(super) fn push_avoided_alert(&self, all: &mut Findings, attention: &Attention) {
        if self.accepted_ago.is_some_and(|ago| Some(ago) <= attention.avoided_for()) {
            return;
        }

        let has_lasted = attention.avoided_for().is_some_and(|time| time >= AVOIDED_AFTER);
        if has_lasted && self.doubted_paths.alerts().is_empty() {
            let alert = AlertCode::LinkDoubted.alert(
                "no validator reaches this super, although they reach others",
                "check this super's firewall and address; `pingward doctor` on a validator shows which supers it reaches. \
                 If that is intended, run `pingward rounds accept`",
            );
            all.push(alert.about(VALIDATORS_LINK));
        } else if self.connected_validators() == 0 && !self.validators.is_empty() {
            all.note_unknown(AlertCode::LinkDoubted, VALIDATORS_LINK);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::alerts::{Leader, TestSuper};

    #[test]
    fn a_super_without_validators_keeps_its_alert_until_one_returns_or_an_operator_accepts() {
        let cures: [fn(&mut Health); 2] =
            [|health| health.validators[0].1 = true, |health| health.accepted_ago = Some(Duration::ZERO)];
        for cure in cures {
            let mut node = TestSuper::new(Leader::Other);
            node.health.validators = vec![("v".into(), false)];
            node.health.has_other_super_quorum = true;
            node.health.doubted_paths.rule_out_others(AlertCode::LinkDoubted, true);
            assert!((0..3).all(|_| node.run(&[]).is_empty()));
            assert!(node.tracker.alerts()[0].summary.starts_with("no validator reaches"));

            cure(&mut node.health);
            assert_eq!((node.run(&[]).len(), node.tracker.alerts()), (1, vec![]));
        }
    }
}
