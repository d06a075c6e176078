//! Services and their checks as JSON.

use std::borrow::Cow;
use std::collections::BTreeMap;

use kernel::model::checks::{CheckCounts, CheckMode, CheckOutcome, CheckResult, HostReason, Service};
use kernel::{NodeId, RoundId, Seat};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use wire::message::{CheckLine, OwnChecks};

use crate::json::non_empty;
use crate::members::StateView;
use crate::typed::Typed;

/// One super's check of a member's service.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CheckView {
    /// The super's display name, or its seat if the name is not known.
    pub observer: String,
    /// The super's seat; null on a follower.
    pub seat: Option<u8>,
    /// `passed`, `failed`, or `unknown` if the check does not count.
    #[schema(value_type = String)]
    pub outcome: Typed<CheckOutcome>,
    /// The reason's code: up to 1,000 from the check component, above that from the super. Null if there is no reason,
    /// and on a follower.
    pub reason_code: Option<u16>,
    /// The name of a reason from the super, such as `refused`, `timeout` or `no_route`; otherwise null.
    pub reason: Option<Cow<'static, str>>,
    /// The reason with its value and limit, such as `3 days behind, limit 6 h`; null if there is none.
    pub text: Option<String>,
    /// The check's number, such as an age or a block height; 0 if it has none. Null on a follower.
    pub value: Option<i64>,
    /// Time from connecting to the end of the reply, µs; null if there was no exchange.
    pub duration_us: Option<u32>,
}

impl CheckView {
    /// Describes a result. `name` is that of the super, and `reasons` are the texts of the component that checked.
    pub fn of(seat: Seat, name: Option<String>, result: CheckResult, reasons: &[String]) -> Self {
        let CheckResult { verdict, duration_us } = result;
        Self {
            observer: name.unwrap_or_else(|| format!("seat {}", seat.0)),
            seat: Some(seat.0),
            outcome: verdict.outcome.into(),
            reason_code: Some(verdict.reason).filter(|code| *code != 0),
            reason: HostReason::from_code(verdict.reason).map(|reason| reason.name().into()),
            text: non_empty(&verdict.text(reasons)),
            value: Some(verdict.value),
            duration_us: Some(duration_us).filter(|us| *us > 0),
        }
    }

    /// A sentence for the node's owner; `None` unless the check failed.
    pub fn warning(&self) -> Option<String> {
        let text = self.text.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
        (self.outcome == CheckOutcome::Failed).then(|| format!("its service failed the check{text}"))
    }

    /// Outcome, reason and duration in one line, such as `failed: answered 404 (1.2 ms)`.
    pub fn summary(&self) -> String {
        let text = self.text.as_ref().map(|text| format!(": {text}")).unwrap_or_default();
        let duration = self.duration_us.map(|us| format!(" ({:.1} ms)", f64::from(us) / 1_000.0)).unwrap_or_default();
        format!("{}{text}{duration}", self.outcome)
    }
}

impl From<&CheckLine> for CheckView {
    fn from(line: &CheckLine) -> Self {
        Self {
            observer: line.observer.clone(),
            outcome: line.outcome.into(),
            reason_code: Some(line.reason).filter(|code| *code != 0),
            text: non_empty(&line.text),
            duration_us: Some(line.duration_us).filter(|us| *us > 0),
            ..Self::default()
        }
    }
}

/// The checks of one member in a round, or its spot check.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MemberChecks {
    /// The round. For a spot check, the last settled one.
    pub round: u64,
    /// The time of a spot check, ms since 1970; null for the checks of a round. A spot check changes neither pay nor strikes.
    pub spot_ms: Option<u64>,
    /// `enforce` if a failed check made the member down; `observe` if only policies could read the result.
    /// For a listed member, the check decides in both modes.
    #[schema(value_type = String)]
    pub mode: Typed<CheckMode>,
    /// `passed` if it passed the check of any super, or else `failed` if it failed any, and otherwise `unknown`.
    #[schema(value_type = String)]
    pub outcome: Typed<CheckOutcome>,
    /// Whether an enforced failure had an excuse, which the member's explanation names. Null on a follower.
    pub excused: Option<bool>,
    /// The check of each super that the member was connected to. Every super checks a listed member.
    pub supers: Vec<CheckView>,
}

impl MemberChecks {
    /// Whether a failed check made the member down. That of a listed member does so in any mode.
    pub fn is_enforced(&self, is_listed: bool) -> bool {
        is_listed || self.mode == CheckMode::Enforce
    }

    /// Describes the results of the supers. `name` returns the name of the super on a seat.
    pub fn of(
        (round, mode, is_excused): (RoundId, CheckMode, bool),
        results: &[(Seat, CheckResult)],
        name: impl Fn(Seat) -> Option<String>,
        reasons: &[String],
    ) -> Self {
        let outcome = CheckOutcome::merge(results.iter().map(|(_, result)| result.verdict.outcome));
        let supers = results.iter().map(|(seat, result)| CheckView::of(*seat, name(*seat), *result, reasons)).collect();

        Self {
            round: round.0,
            spot_ms: None,
            mode: mode.into(),
            outcome: outcome.into(),
            excused: Some(is_excused),
            supers,
        }
    }

    /// The checks that a follower received with its standing after `round`.
    pub fn own(round: RoundId, own: &OwnChecks) -> Self {
        let mode = if own.is_enforced { CheckMode::Enforce } else { CheckMode::Observe };
        Self {
            round: round.0,
            spot_ms: None,
            mode: mode.into(),
            outcome: CheckOutcome::merge(own.lines.iter().map(|line| line.outcome)).into(),
            excused: None,
            supers: own.lines.iter().map(CheckView::from).collect(),
        }
    }

    /// The first check that has the merged outcome; `None` if no super checked the member.
    pub fn deciding(&self) -> Option<&CheckView> {
        self.supers.iter().find(|check| check.outcome == self.outcome)
    }

    /// The reason of a failed check; `None` unless the merged outcome is a failure.
    pub fn failure(&self) -> Option<&str> {
        self.deciding().filter(|check| check.outcome == CheckOutcome::Failed)?.text.as_deref()
    }

    /// A failed check, even if the member has passed at another super.
    pub fn any_failure(&self) -> Option<&CheckView> {
        self.supers.iter().find(|check| check.outcome == CheckOutcome::Failed)
    }

    /// Why no check counts; `None` if one does, or if no super checked the member.
    pub fn unknown_reason(&self) -> Option<&str> {
        self.deciding().filter(|check| check.outcome == CheckOutcome::Unknown)?.text.as_deref()
    }
}

/// A spot check that an operator asked for, and the member's situation after it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeChecked {
    /// Public key of the member.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Its display name; null if it has none.
    pub name: Option<String>,
    /// The result.
    pub check: CheckView,
    /// Whether the cluster has stored the result. Otherwise the member's place in the pool is left to the rounds.
    pub stored: bool,
    /// Whether the member gets traffic.
    pub in_pool: bool,
    /// Its state, whose cause says why a member that passed gets no traffic.
    #[serde(flatten)]
    pub state: StateView,
    /// The estimated earliest end of its ban or suspension, ms since 1970; null if it has neither.
    pub excluded_until_ms: Option<u64>,
}

/// The checks of all members in a round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RoundChecks {
    /// `observe` or `enforce`.
    #[schema(value_type = String)]
    pub mode: Typed<CheckMode>,
    /// Number of members that passed the check of a super.
    pub passed: u32,
    /// Number of members that failed a check, and passed none.
    pub failed: u32,
    /// Number of members that were not checked, or whose checks do not count.
    pub unknown: u32,
}

impl From<&CheckCounts> for RoundChecks {
    fn from(&CheckCounts { mode, passed, failed, unknown }: &CheckCounts) -> Self {
        Self { mode: mode.into(), passed, failed, unknown }
    }
}

/// The state of the cluster's checks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChecksStatus {
    /// `observe` or `enforce`.
    #[schema(value_type = String)]
    pub mode: Typed<CheckMode>,
    /// Name of the active check component; null if the slot `check` is empty, so that nobody is checked.
    pub policy_name: Option<String>,
    /// The results of the last settled round; null if it had no checks.
    pub last: Option<RoundChecks>,
    /// Number of endpoints in the pool.
    pub pool: usize,
}

/// A service as a follower declares it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ServiceView {
    /// The port.
    pub port: u16,
    /// The prefix of HTTP paths, such as `/debian`; null if there is none.
    pub path: Option<String>,
    /// The name for the header `Host` and for TLS; null if there is none.
    pub name: Option<String>,
    /// Whether it speaks TLS even if the network's check does not demand that.
    pub tls: bool,
}

impl From<&Service> for ServiceView {
    fn from(service: &Service) -> Self {
        let path = non_empty(&service.path);
        let name = non_empty(&service.name);
        Self { port: service.port, path, name, tls: service.scheme.is_some() }
    }
}

/// The endpoint that an operator approved for a member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ApprovedEndpoint {
    /// Public key of the member.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// `host:port` with the prefix of paths; null after a withdrawal.
    pub endpoint: Option<String>,
    /// The name for the header `Host` and for TLS; null if there is none.
    pub server_name: Option<String>,
}

/// The result of a follower's `health_command`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HealthView {
    /// Whether the last run succeeded. Otherwise the follower answers no pings.
    pub ok: bool,
    /// Why the last run failed; null if it succeeded.
    pub why: Option<String>,
    /// The number that the command printed, which pongs carry as `data`; null if it printed none, and `data` is then 0.
    pub data: Option<u64>,
    /// The readings that the command printed; null if it failed, or without the token of this node.
    #[schema(value_type = Option<BTreeMap<String, f64>>)]
    pub readings: Option<BTreeMap<String, serde_json::Number>>,
    /// Why output that looks like a reading is not sent, or not kept by the supers.
    #[serde(default)]
    pub warnings: Vec<String>,
}

/// The endpoint at which supers check a member, and which the pool publishes.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct EndpointBody {
    /// `HOST:PORT` or `HOST:PORT/PATH`. The host is a DNS name or an IP address, with IPv6 in brackets.
    pub endpoint: String,
    /// The name for the header `Host` and for TLS; the default is the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Accept an `endpoint` that seems to contain a key. It becomes public.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub declare_public: bool,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}
