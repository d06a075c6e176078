//! The series that follow from the cluster's state.

use api::members::{MemberSummary, NodeState};
use api::status::HealthState;
use kernel::model::policies::Slot;
use kernel::{Digest, Standing, State};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use rest::metrics::{Label, Series};

use super::{TwoLabels, gauge_value};

/// Figures from the cluster's state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StateFigures {
    /// The last settled round.
    pub settled_round: u64,
    /// The Raft term of the last leader. Elections without a winner do not change it.
    pub leader_term: u64,
    /// Suspect rounds in a row, up to the last settled round.
    pub consecutive_suspect_rounds: u32,
    /// Rounds from one statement to the next; `None` if the cluster makes no statements.
    pub statement_interval: Option<u64>,
    /// The round of the last sealed statement; `None` before the first one.
    pub statement_round: Option<u64>,
    /// Members in the queue.
    pub queue: usize,
    /// All points issued so far.
    pub issued: i64,
    /// Members by standing, in the order of [`Standing::ALL`].
    pub members: [u64; Standing::ALL.len()],
    /// Members with at least one strike.
    pub members_with_strikes: u64,
    /// The policies of the slots: slot, `active`, `scheduled` or `shadow`, the number of supers that have acknowledged
    /// the policy, and whether it can run here.
    pub policies: Vec<(Slot, &'static str, usize, bool)>,
}

impl StateFigures {
    /// Reads the figures; `None` on a super that waits to be added to a cluster.
    pub fn of(state: &State, is_prepared: impl Fn(&Digest) -> bool) -> Option<Self> {
        if !state.is_created() {
            return None;
        }

        let mut figures = Self {
            settled_round: state.rounds.settled.0,
            leader_term: state.group.term.0,
            consecutive_suspect_rounds: state.rounds.suspect_rounds,
            statement_interval: state.statement_rounds(),
            statement_round: state.ledger.statement.map(|statement| statement.round.0),
            queue: state.members.queue.len(),
            issued: state.ledger.issued.0,
            ..Self::default()
        };

        for member in state.members.values() {
            if let Some(count) =
                figures.members.get_mut(usize::from(member.standing_in_force(state.rounds.settled).code()))
            {
                *count += 1;
            }
            figures.members_with_strikes += u64::from(member.hot.strikes > 0);
        }

        for slot in Slot::ALL {
            let row = &state.slot(slot).row;
            let scheduled = row.scheduled.and_then(|scheduled| scheduled.policy);
            let shadow = row.shadow.map(|shadow| shadow.policy);
            for (place, policy) in [("active", row.active), ("scheduled", scheduled), ("shadow", shadow)] {
                if let Some((digest, policy)) = policy.and_then(|digest| Some((digest, state.policies.get(&digest)?))) {
                    figures.policies.push((slot, place, policy.ready_seats.len(), is_prepared(&digest)));
                }
            }
        }

        Some(figures)
    }

    /// Adds the series of these figures.
    pub fn add_to(&self, series: &mut Series) {
        series.add_gauge("settled_round", "The last settled round", Some(self.settled_round));
        let help = "Raft term of the last leader; it changes whenever a leader is elected";
        series.add_gauge("leader_term", help, Some(self.leader_term));
        let help = "Suspect rounds in a row, up to the last settled round";
        series.add_gauge("consecutive_suspect_rounds", help, Some(self.consecutive_suspect_rounds));

        series.add_gauge("statement_interval_rounds", "Rounds from one statement to the next", self.statement_interval);
        let age = self.statement_round.map(|round| self.settled_round.saturating_sub(round));
        series.add_gauge("statement_age_rounds", "Rounds settled since the round of the last sealed statement", age);

        series.add_gauge("queue", "Members in the queue", Some(self.queue));
        series.add_gauge("issued_points", "All points issued so far", Some(self.issued));

        let members = Family::<Label, Gauge>::default();
        for (standing, count) in Standing::ALL.into_iter().zip(self.members) {
            members.get_or_create(&[("standing", standing.name())]).set(gauge_value(count));
        }
        series.add("members", "Members by standing, in the queue or not", members);

        let help = "Members with at least one strike";
        series.add_gauge("members_with_strikes", help, Some(self.members_with_strikes));

        let ready = Family::<TwoLabels, Gauge>::default();
        let prepared = Family::<TwoLabels, Gauge>::default();
        for (slot, place, supers, is_prepared) in &self.policies {
            let labels = [("slot", slot.name()), ("place", *place)];
            ready.get_or_create(&labels).set(gauge_value(*supers as u64));
            prepared.get_or_create(&labels).set(i64::from(*is_prepared));
        }
        series.add("policy_ready", "Supers that have acknowledged a slot's active or scheduled policy", ready);
        series.add("policy_prepared", "1 if a slot's active or scheduled policy can run on this super", prepared);
    }
}

/// Adds the states of the members, and the verdict on the network.
pub fn add_summary(series: &mut Series, summary: &MemberSummary) {
    let nodes = Family::<[(&'static str, String); 2], Gauge>::default();
    for state in NodeState::ALL {
        let count = summary.states.get(&state).copied().unwrap_or(0);
        nodes
            .get_or_create(&[("state", state.code()), ("counts_as", state.counts_as().code())])
            .set(gauge_value(count));
    }
    series.add("nodes", "Members by state; neither an excuse nor a ban lowers the sum that counts as down", nodes);

    let health = Family::<Label, Gauge>::default();
    for state in HealthState::ALL {
        health.get_or_create(&[("state", state.name())]).set((state == summary.health.state).into());
    }
    series.add("network_health", "1 for the verdict on the health of the network, 0 for the others", health);
}
