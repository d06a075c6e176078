//! The series of a super: its pings, the rounds, the policies, and the condition of the cluster.

pub mod backup;
pub mod forecast;

use api::view::{HealthState, MemberSummary, NodeState, cause_names};
use kernel::history_reach::Reach;
use kernel::policies::decide::{FaultKind, Slot};
use kernel::{Digest, Standing, State};
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::Histogram;
use rest::metrics::{Label, Series, seconds};

use crate::alerts::Health;
use crate::checks::metrics::CheckMetrics;

/// The result of a ping, or of a message from a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PingOutcome {
    /// A valid answer in time: a pong, or a ping from the member with the same nonce.
    Kept,
    /// No valid answer in time.
    Missed,
    /// A ping that does not count, because the super itself was late.
    Void,
    /// A valid answer, but too late.
    Late,
    /// An answer to a ping of an earlier round, or a repeated answer.
    StaleNonce,
    /// A message whose nonce belongs to no current ping, or one more message than a member may send in a round.
    OutOfTurn,
    /// A message that cannot be decoded.
    Malformed,
}

impl PingOutcome {
    const fn name(self) -> &'static str {
        match self {
            Self::Kept => "kept",
            Self::Missed => "missed",
            Self::Void => "void",
            Self::Late => "late",
            Self::StaleNonce => "stale_nonce",
            Self::OutOfTurn => "out_of_turn",
            Self::Malformed => "malformed",
        }
    }
}

/// Two labels with their values.
pub(crate) type TwoLabels = [(&'static str, &'static str); 2];

/// Two labels, `node` and `name`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct BySuper {
    node: String,
    name: String,
}

/// The metrics that a super updates while it works.
#[derive(Debug)]
pub struct SuperMetrics {
    /// Pings sent.
    pub pings: Counter,
    pongs: Family<Label, Counter>,
    /// Open streams of followers.
    pub streams: Gauge,
    /// Batches of records that are ordered but not sealed.
    pub records_pending: Gauge,
    refusals: Family<Label, Counter>,
    /// The longest delay of the ping loop in the last round, ms.
    pub loop_lag_ms: Gauge,
    /// Supers whose state differs from that of the majority, as last seen by the leader.
    pub diverged: Gauge,
    pub checks: CheckMetrics,

    /// Rounds settled since the start of this process.
    pub rounds: Counter,
    round_members: Family<Label, Gauge>,
    suspect_rounds: Family<Label, Counter>,
    standing_changes: Family<Label, Counter>,
    policy_faults: Family<TwoLabels, Counter>,
    policy_seconds: Family<Label, Histogram, fn() -> Histogram>,
    policy_calls: Family<Label, Counter>,
    policy_fuel: Family<Label, Counter>,
    decisions_limited: Family<Label, Counter>,
    shadow_rounds: Family<Label, Counter>,
    shadow_differences: Family<TwoLabels, Counter>,
    shadow_faults: Family<Label, Counter>,
    /// Time from the merge of the partial reports to the applied settlement.
    pub settle_seconds: Histogram,
    /// Duration of one durable transaction.
    pub commit_seconds: Histogram,
    /// Commands in one durable transaction.
    pub commit_commands: Histogram,
    claims: Family<Label, Counter>,

    /// 1 while this node is the leader and may open rounds, otherwise 0.
    pub leading: Gauge,
    /// 1 while followers may connect to this super, otherwise 0.
    pub open: Gauge,
}

impl Default for SuperMetrics {
    fn default() -> Self {
        Self::new()
    }
}

impl SuperMetrics {
    /// Creates all metrics, at zero.
    pub fn new() -> Self {
        let metrics = Self {
            pings: Counter::default(),
            pongs: Family::default(),
            streams: Gauge::default(),
            records_pending: Gauge::default(),
            refusals: Family::default(),
            loop_lag_ms: Gauge::default(),
            diverged: Gauge::default(),
            checks: CheckMetrics::default(),
            rounds: Counter::default(),
            round_members: Family::default(),
            suspect_rounds: Family::default(),
            standing_changes: Family::default(),
            policy_faults: Family::default(),
            policy_seconds: Family::new_with_constructor(seconds),
            policy_calls: Family::default(),
            policy_fuel: Family::default(),
            decisions_limited: Family::default(),
            shadow_rounds: Family::default(),
            shadow_differences: Family::default(),
            shadow_faults: Family::default(),
            settle_seconds: seconds(),
            commit_seconds: seconds(),
            commit_commands: Histogram::new([1.0, 4.0, 16.0, 64.0, 256.0, 1_024.0]),
            claims: Family::default(),
            leading: Gauge::default(),
            open: Gauge::default(),
        };
        metrics.create_rare_counters();
        metrics
    }

    /// Prometheus sees no increase in a series that begins at 1, so an alert would miss the first event.
    fn create_rare_counters(&self) {
        for cause in cause_names(u8::MAX) {
            self.suspect_rounds.get_or_create(&[("cause", cause)]).inc_by(0);
        }
        for standing in Standing::ALL {
            self.standing_changes.get_or_create(&[("to", standing.name())]).inc_by(0);
        }
        // Validators run the signing policy, so a super counts no faults for it.
        for slot in [Slot::Reward, Slot::Ban, Slot::Check] {
            for kind in FaultKind::ALL {
                self.policy_faults.get_or_create(&[("slot", slot.name()), ("kind", kind.name())]).inc_by(0);
            }
        }
    }

    /// Counts the outcome of a ping, or of a message from a member.
    pub fn count_ping(&self, outcome: PingOutcome) {
        self.pongs.get_or_create(&[("outcome", outcome.name())]).inc();
    }

    /// Counts a rejected hello by the code of its refusal.
    pub fn count_rejection(&self, code: &'static str) {
        self.refusals.get_or_create(&[("code", code)]).inc();
    }

    /// Counts a settled round. `causes` are bits of [`kernel::round::cause`]; 0 = a trusted round.
    pub fn count_round(&self, causes: u8) {
        self.rounds.inc();
        for cause in cause_names(causes) {
            self.suspect_rounds.get_or_create(&[("cause", cause)]).inc();
        }
    }

    /// Records how many members were up, down and unknown in the last settled round.
    pub fn record_presence(&self, up: u32, down: u32, unknown: u32) {
        for (presence, members) in [("up", up), ("down", down), ("unknown", unknown)] {
            self.round_members.get_or_create(&[("presence", presence)]).set(members.into());
        }
    }

    /// Counts a change of a member's standing by the new standing.
    pub fn count_standing_change(&self, to: Standing) {
        self.standing_changes.get_or_create(&[("to", to.name())]).inc();
    }

    pub fn count_policy_fault(&self, slot: Slot, kind: FaultKind) {
        self.policy_faults.get_or_create(&[("slot", slot.name()), ("kind", kind.name())]).inc();
    }

    /// Counts a policy call for a settled round, with its fuel.
    pub fn count_policy_call(&self, slot: Slot, fuel: u64) {
        let slot = [("slot", slot.name())];
        self.policy_calls.get_or_create(&slot).inc();
        self.policy_fuel.get_or_create(&slot).inc_by(fuel);
    }

    /// Counts the decisions of a round that a guardrail changed. `kind` is `held`, `deferred` or `clamped`.
    pub fn count_limited_decisions(&self, kind: &'static str, decisions: u32) {
        self.decisions_limited.get_or_create(&[("kind", kind)]).inc_by(decisions.into());
    }

    /// Counts a round of a shadow policy, with the number of members to which it gave other points or another standing.
    pub fn count_shadow_round(&self, slot: Slot, paid: u32, placed: u32, failed: bool) {
        let label = ("slot", slot.name());
        self.shadow_rounds.get_or_create(&[label]).inc();
        for (kind, members) in [("paid", paid), ("placed", placed)] {
            self.shadow_differences.get_or_create(&[label, ("kind", kind)]).inc_by(members.into());
        }
        self.shadow_faults.get_or_create(&[label]).inc_by(failed.into());
    }

    /// Records the duration of a policy call.
    pub fn observe_policy_call(&self, slot: Slot, seconds: f64) {
        self.policy_seconds.get_or_create(&[("slot", slot.name())]).observe(seconds);
    }

    /// Counts an answered claim. `outcome` is `paid`, the code of its problem, or `repeated` if the claim was answered
    /// before.
    pub fn count_claim(&self, outcome: &'static str) {
        self.claims.get_or_create(&[("outcome", outcome)]).inc();
    }

    /// Adds the series of everything that this super has counted.
    pub fn add_counts(&self, series: &mut Series) {
        series.add("pings", "Pings sent", self.pings.clone());
        series.add("pongs", "Pings and answers by outcome", self.pongs.clone());
        series.add("streams", "Open streams of followers", self.streams.clone());
        let help = "Batches of records that are ordered but not sealed";
        series.add("records_pending_batches", help, self.records_pending.clone());
        series.add("refusals", "Rejected hellos by code", self.refusals.clone());
        series.add("loop_lag_ms", "Longest delay of the ping loop in the last round, ms", self.loop_lag_ms.clone());
        let lag = ConstGauge::new(self.loop_lag_ms.get() as f64 / 1_000.0);
        series.add_seconds("loop_lag", "Longest delay of the ping loop in the last round", lag);
        self.checks.add_to(series);
        series.add("rounds", "Rounds settled since the start of this process", self.rounds.clone());
        let help = "Members by the presence that policies got in the last round; an excused failure is unknown";
        series.add("round_members", help, self.round_members.clone());
        series.add("suspect_rounds", "Suspect rounds by cause", self.suspect_rounds.clone());
        series.add("standing_changes", "Changes of standing by new standing", self.standing_changes.clone());
        series.add("policy_faults", "Policy faults by slot and kind", self.policy_faults.clone());
        series.add_seconds("policy", "Duration of one policy call", self.policy_seconds.clone());
        series.add("policy_calls", "Policy calls of settled rounds, by slot", self.policy_calls.clone());
        series.add("policy_fuel", "Fuel used by the policies of settled rounds, by slot", self.policy_fuel.clone());
        let help = "Decisions that a guardrail changed: held, deferred or clamped";
        series.add("decisions_limited", help, self.decisions_limited.clone());
        series.add("shadow_rounds", "Rounds evaluated by a shadow policy, by slot", self.shadow_rounds.clone());
        let help = "Members that a shadow policy paid or placed differently, sum of all rounds";
        series.add("shadow_differences", help, self.shadow_differences.clone());
        series.add("shadow_faults", "Rounds in which a shadow policy failed", self.shadow_faults.clone());
        let help = "Time from the merge of the partial reports to the applied settlement";
        series.add_seconds("settle", help, self.settle_seconds.clone());
        series.add_seconds("commit", "Duration of one durable transaction", self.commit_seconds.clone());
        series.add("commit_commands", "Commands in one durable transaction", self.commit_commands.clone());
        series.add("claims", "Claims by outcome", self.claims.clone());
        series.add("leading", "1 while this node is the leader and may open rounds", self.leading.clone());
        series.add("open", "1 while this super participates in rounds and followers may connect", self.open.clone());
    }
}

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
            settled_round: state.meta.settled.0,
            leader_term: state.meta.term.0,
            consecutive_suspect_rounds: state.meta.suspect_rounds,
            statement_interval: state.statement_rounds(),
            statement_round: state.meta.statement.map(|statement| statement.round.0),
            queue: state.queue.len(),
            issued: state.meta.issued.0,
            ..Self::default()
        };
        for member in state.members.values() {
            if let Some(count) = figures.members.get_mut(usize::from(member.hot.standing.code())) {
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
        let (ready, prepared) = (Family::<TwoLabels, Gauge>::default(), Family::<TwoLabels, Gauge>::default());
        for (slot, place, supers, is_prepared) in &self.policies {
            let labels = [("slot", slot.name()), ("place", *place)];
            ready.get_or_create(&labels).set(gauge_value(*supers as u64));
            prepared.get_or_create(&labels).set(i64::from(*is_prepared));
        }
        series.add("policy_ready", "Supers that have acknowledged a slot's active or scheduled policy", ready);
        series.add("policy_prepared", "1 if a slot's active or scheduled policy can run on this super", prepared);
    }
}

impl Health {
    /// Adds the series about supers, validators and this node's clock. `diverged` and `stuck` are known only to the
    /// leader.
    pub fn add_to(&self, series: &mut Series) {
        // A super that waits to be added to a cluster knows nothing about it.
        if self.members.is_empty() {
            return;
        }
        let (voters, answering) = self.voters();
        series.add_gauge("group_members", "Supers in the cluster", Some(self.members.len()));
        series.add_gauge("group_voters", "Supers that vote", Some(voters));
        series.add_gauge("group_voters_answering", "Voting supers that answer", answering);
        let has_leader = self.leader.is_some() && self.lost_majority().is_none();
        let help = "1 if this super knows a leader that answers and has a majority";
        series.add_gauge("has_leader", help, Some(u32::from(has_leader)));
        let (lags, answers) = (Family::<BySuper, Gauge>::default(), Family::<BySuper, Gauge>::default());
        for member in &self.members {
            let label = BySuper { node: member.key.to_string(), name: member.name.clone() };
            if let Some(lag) = member.lag {
                lags.get_or_create(&label).set(gauge_value(lag));
            }
            if let Some(is_answering) = member.reachable {
                answers.get_or_create(&label).set(is_answering.into());
            }
        }
        series.add("group_lag_entries", "Log entries that a super has not yet received", lags);
        series.add("group_answers", "1 if a super answers, 0 if not", answers);
        series.add_gauge("validators", "Validators in the active set", Some(self.validators.len()));
        let connected = self.validators.iter().filter(|(_, is_connected)| *is_connected).count();
        let help = "Validators in the active set with a stream to this super";
        series.add_gauge("validators_connected", help, Some(connected));
        let help = "Signatures that seal a batch of records";
        series.add_gauge("validators_quorum", help, Some(self.quorum).filter(|_| !self.validators.is_empty()));
        let help = "Batches of records without enough signatures, as seen by the leader; needs an operator if above 0";
        series.add_gauge("records_stuck_batches", help, Some(self.stuck_batches.len()).filter(|_| self.leads));
        let help = "Supers whose state differs from that of the majority, as seen by the leader; needs an operator if \
                    above 0";
        series.add_gauge("diverged_supers", help, Some(self.diverged_supers()).filter(|_| self.leads));
        let help = "Members that this super refuses for capacity, and that answer no other super";
        series.add_gauge("members_refused", help, Some(self.refused_members.as_ref().map_or(0, |(count, _)| *count)));
        let help = "Paths (IPv4, IPv6, names) on which this super doubts its own link";
        series.add_gauge("link_doubted_paths", help, Some(self.doubted_paths.len()));
        let help = "1 while a restore from a backup waits for an admin's confirmation";
        series.add_gauge("restore_unconfirmed", help, Some(i64::from(self.is_restore_unconfirmed)));
        let age = ConstGauge::new(self.settled_ago.as_secs_f64());
        series.add_seconds("settled_age", "Time since this super last received a settled round", age);
        let help = "Difference between this clock and the cluster's time; 0 within the tolerance";
        let offset = ConstGauge::new(self.clock_off_ms.unwrap_or(0) as f64 / 1_000.0);
        series.add_seconds("clock_offset", help, offset);
        series.add_seconds("round_interval", "Length of a round", ConstGauge::new(self.interval.as_secs_f64()));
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
        series.add("policy_failing", "1 after a recent fault or automatic rollback of a slot's policy", failing);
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
        let forged = Family::<BySuper, Gauge>::default();
        for row in &self.forgeries {
            let count = row.forgery.as_ref().map_or(0, |forgery| gauge_value(forgery.count));
            forged.get_or_create(&BySuper { node: row.node.to_string(), name: row.name.clone() }).set(count);
        }
        let help = "Requests that a super proposed without their authors' signatures; needs an operator if above 0";
        series.add("forged_commands", help, forged);
        self.checks.add_to(series);
        // Validators report only to the leader, so the reports on another super are outdated.
        if self.leads {
            self.add_statement_problems(series);
        }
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

pub(crate) fn gauge_value(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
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

/// Adds the size of the stored history and its limit, in bytes, and how far back it reaches.
pub fn add_history(series: &mut Series, bytes: Option<u64>, max_bytes: u64, reach: Option<&Reach>) {
    series.add_gauge("history_bytes", "Disk space of the stored history, bytes", bytes);
    series.add_gauge("history_max_bytes", "Limit of the stored history, bytes", Some(max_bytes));
    let Some(reach) = reach else { return };
    series.add_gauge("history_rounds", "Rounds in the stored history", Some(reach.rounds));
    let help = "Rounds that history.max_bytes holds at the present rate";
    series.add_gauge("history_capacity_rounds", help, reach.capacity_rounds);
    let needs = Family::<Label, Gauge>::default();
    for need in &reach.needs {
        needs.get_or_create(&[("purpose", need.purpose.name())]).set(gauge_value(need.rounds));
    }
    series.add("history_needed_rounds", "Rounds of history that a payout period, a statement or an audit needs", needs);
    let help = "1 if history.max_bytes holds fewer rounds than are needed; needs an operator";
    series.add_gauge("history_short", help, Some(u32::from(reach.is_limit_too_low())));
}
