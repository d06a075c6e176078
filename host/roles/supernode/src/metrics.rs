//! The series of a super: its pings, the rounds, the checks and the policies.

pub mod backup;
mod checks;
pub mod forecast;
mod state;

use api::problem::Code;
use api::standing::cause_names;
use kernel::Standing;
use kernel::model::members::HelloRejection;
use kernel::model::policies::{FaultKind, Slot};
use kernel::replay::history_reach::Reach;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::{ConstGauge, Gauge};
use prometheus_client::metrics::histogram::Histogram;
use rest::metrics::{Label, Series, seconds};

use checks::CheckMetrics;

pub use state::{StateFigures, add_summary};

/// Two labels, `node` and `name`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub(crate) struct ByNode {
    pub(crate) node: String,
    pub(crate) name: String,
}

/// The usual problems of claims. A request can also fail with any general problem of the API, whose series begins then.
const CLAIM_PROBLEMS: [Code; 11] = [
    Code::Overclaim,
    Code::NothingToPay,
    Code::StaleSequence,
    Code::SlowDown,
    Code::WrongSigner,
    Code::BadSignature,
    Code::Expired,
    Code::UnknownNode,
    Code::Malformed,
    Code::NoLeader,
    Code::OutcomeUnknown,
];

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
    const ALL: [Self; 7] =
        [Self::Kept, Self::Missed, Self::Void, Self::Late, Self::StaleNonce, Self::OutOfTurn, Self::Malformed];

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
        metrics.create_series();
        metrics
    }

    /// Prometheus sees no increase in a series that begins at 1, so alerts and panels would miss the first event.
    fn create_series(&self) {
        for outcome in PingOutcome::ALL {
            self.pongs.get_or_create(&[("outcome", outcome.name())]).inc_by(0);
        }
        for code in HelloRejection::CODES {
            self.refusals.get_or_create(&[("code", code)]).inc_by(0);
        }
        for outcome in CLAIM_PROBLEMS.map(|code| code.row().code).into_iter().chain(["paid", "repeated"]) {
            self.claims.get_or_create(&[("outcome", outcome)]).inc_by(0);
        }

        for cause in cause_names(u8::MAX) {
            self.suspect_rounds.get_or_create(&[("cause", cause)]).inc_by(0);
        }
        for standing in Standing::ALL {
            self.standing_changes.get_or_create(&[("to", standing.name())]).inc_by(0);
        }

        for kind in ["held", "deferred", "clamped"] {
            self.count_limited_decisions(kind, 0);
        }

        for slot in Slot::OF_ROUNDS {
            let label = ("slot", slot.name());
            for family in [&self.policy_calls, &self.policy_fuel, &self.shadow_rounds, &self.shadow_faults] {
                family.get_or_create(&[label]).inc_by(0);
            }
            for kind in ["paid", "placed"] {
                self.shadow_differences.get_or_create(&[label, ("kind", kind)]).inc_by(0);
            }
            drop(self.policy_seconds.get_or_create(&[label]));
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

    /// Counts a settled round. `causes` are bits of [`kernel::model::rounds::cause`]; 0 = a trusted round.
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

pub(crate) fn gauge_value(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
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
