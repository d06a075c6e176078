//! What the validators have told this process, as a part of the cluster's condition.

use std::collections::{BTreeMap, BTreeSet};

use kernel::records::copies::Copies;
use kernel::{NodeId, State, Term};

use super::Health;
use super::copies::CopiesHealth;
use crate::statements::AuditReports;

pub(super) struct ValidatorReadings<'a> {
    /// The validators that are connected.
    pub streams: BTreeSet<NodeId>,
    /// Lacks the validators for which that is unknown.
    pub is_disk_low: BTreeMap<NodeId, bool>,
    pub copies: Copies,
    pub audit_reports: &'a AuditReports,
    /// The current term, if this super leads.
    pub own_term: Option<Term>,
}

impl Health {
    pub(super) fn with_validators(self, state: &State, readings: &ValidatorReadings<'_>) -> Self {
        let ValidatorReadings { streams, is_disk_low, copies, audit_reports, own_term } = readings;
        let set = state.validators.set.iter();
        let low_disks = set.clone().filter(|row| is_disk_low.get(&row.node) == Some(&true));

        let checking = set.clone().filter(|_| state.statement_rounds().is_some());
        // Validators report only to the leader, so the reports on another super, or of another term, are outdated.
        let report = |node: &NodeId| audit_reports.of_term(node, (*own_term)?);
        let reports = checking.clone().filter_map(|row| Some((row.display_name(), report(&row.node)?)));
        let unreported = checking.filter(|row| report(&row.node).is_none());

        Self {
            low_disks: low_disks.map(|row| row.display_name()).collect(),
            has_unknown_disk: set.clone().any(|row| !is_disk_low.contains_key(&row.node)),
            validators: set.map(|row| (row.display_name(), streams.contains(&row.node))).collect(),
            copies: CopiesHealth::of(state, copies),
            audit_reports: reports.collect(),
            unreported_validators: unreported.map(|row| row.display_name()).collect(),
            ..self
        }
    }
}
