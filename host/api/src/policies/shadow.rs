//! Differences between a simulated policy and the active one, as JSON.

use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use kernel::model::policies::{FaultKind, Slot};
use kernel::replay::shadow::{MemberDifference, RoundDifference, Shadow, ShadowTotals, Stop, StopReason, Tally};
use kernel::replay::worst::{Side, WorstStanding, severity};
use kernel::{Digest, NodeId, RoundId, Standing};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::action::ActionKind;
use crate::json::non_empty;
use crate::typed::Typed;

/// One shadow, as the API shows it.
#[derive(Clone, Debug)]
pub struct ShadowStatus {
    /// The shadowed policy.
    pub policy: Digest,
    /// The last round that it processed.
    pub settled: RoundId,
    /// Whether earlier rounds are missing: this super joined later, or its history does not reach back.
    pub is_partial: bool,
    /// Whether the shadow waits for a policy that is not compiled on this super.
    pub is_waiting: bool,
    /// How its decisions differ from the real ones.
    pub tally: Arc<Tally>,
    /// Display names of the members in `tally`, if they have one.
    pub names: Arc<BTreeMap<NodeId, String>>,
    /// The differences in the most recent rounds, oldest first.
    pub recent: VecDeque<RoundDifference>,
}

/// Maximum number of members in one answer.
const MAX_MEMBERS: usize = 1_000;

/// The differences between a simulated policy and the active one.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ShadowView {
    /// Digest of the simulated policy.
    #[schema(value_type = String)]
    pub policy: Typed<Digest>,
    /// The last settled round when the simulation began.
    pub since_round: u64,
    /// The last simulated round.
    pub round: u64,
    /// Number of simulated rounds.
    pub rounds: u64,
    /// Number of simulated rounds that were suspect. No ban policy is called in them.
    pub suspect_rounds: u64,
    /// Number of rounds in which a member's points or standing differed.
    pub rounds_otherwise: u64,
    /// The first round in which a member's points or standing differed; null if there is none.
    pub first_difference: Option<u64>,
    /// Number of members whose points or standing ever differed.
    pub members_otherwise: u64,
    /// Totals of the active policies.
    pub active: SumsView,
    /// Totals of the simulation.
    pub shadow: SumsView,
    /// The simulated policy's last fault; null if there was none.
    pub fault: Option<ShadowFault>,
    /// The round in which the policy had `policy_limits.return_faults` faults within ten rounds. The simulation stops there.
    pub returned: Option<u64>,
    /// Where and why the comparison has ended early; null if it has not.
    #[serde(default)]
    pub stopped: Option<ShadowStop>,
    /// Whether this super missed rounds at the start of the simulation.
    pub late: bool,
    /// Whether the simulation waits for a policy that this super has not prepared.
    pub waits: bool,
    /// Members whose points or standing differed, at most 1,000. Those with the worst standings come first.
    pub members: Vec<DiffersView>,
    /// The last rounds, oldest first.
    pub recent: Vec<ShadowRound>,
}

/// The early end of a comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShadowStop {
    /// The comparison ends with this round.
    pub round: u64,
    /// `faults`, `not_replayable`, `not_compiled` or `time_limit`.
    #[schema(value_type = String)]
    pub reason: Typed<StopReason>,
    /// The reason and its remedy, for people.
    pub message: String,
}

impl From<Stop> for ShadowStop {
    fn from(stop: Stop) -> Self {
        let dry_run = ActionKind::DryRunPolicy;
        let message = match stop.reason {
            StopReason::Faults => "the policy failed too often".into(),
            StopReason::NotReplayable => {
                "the next round cannot be replayed from the history; try again with later rounds".into()
            }
            StopReason::NotCompiled => {
                format!("this super has not compiled a policy of the next round; {dry_run} compiles it")
            }
            StopReason::TimeLimit => format!("the super's time for a dry run is over; {dry_run} has no limit"),
        };
        Self { round: stop.round.0, reason: stop.reason.into(), message }
    }
}

/// Totals of all simulated rounds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SumsView {
    /// Points issued, minus points taken.
    pub points: i64,
    /// Number of moves to `warned`.
    pub warned: u64,
    /// Number of moves to `suspended`.
    pub suspended: u64,
    /// Number of moves to `banned`.
    pub banned: u64,
    /// Number of decisions that a guardrail paused or deferred.
    pub held: u64,
    /// Number of decisions clamped to a limit.
    pub clamped: u64,
    /// Number of faults in the slot.
    pub faults: u64,
}

/// A fault of a simulated policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShadowFault {
    /// The round in which it failed.
    pub round: u64,
    /// Kind of the fault, as in `GET /v1/rounds/{round}`.
    #[schema(value_type = String)]
    pub kind: Typed<FaultKind>,
    /// Description for people.
    pub message: String,
}

/// A member whose points or standing differ in the simulation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DiffersView {
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// The first round in which its points or standing differed.
    pub first_difference: u64,
    /// Its real standing; null if the cluster has forgotten the member.
    #[schema(value_type = Option<String>)]
    pub standing: Option<Typed<Standing>>,
    /// Its simulated standing.
    #[schema(value_type = Option<String>)]
    pub shadow_standing: Option<Typed<Standing>>,
    /// Reason for the simulated standing.
    pub shadow_reason: Option<String>,
    /// The worst standing that differed, even if the member has recovered; null if only its points differed.
    pub worst: Option<WorstStandingView>,
    /// Points that the member got since the first difference.
    pub points: i64,
    /// Points that the member would have got in the simulation since the first difference.
    pub shadow_points: i64,
    /// Number of rounds in which the member was banned in reality, but not in the simulation. It was not pinged in
    /// these rounds, so its simulated points for them are unknown.
    pub unseen_rounds: u64,
}

/// A standing that a member had under one of two policies, while it had a better one under the other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct WorstStandingView {
    /// The standing. A ban that a listed member serves as a suspension is `banned`.
    #[schema(value_type = String)]
    pub standing: Typed<Standing>,
    /// `candidate` if it had this standing under the simulated policy, `baseline` if under the other one.
    #[schema(value_type = String)]
    pub side: Typed<Side>,
    /// The first round with this difference.
    pub round: u64,
    /// Reason for the standing; null if there is none.
    pub reason: Option<String>,
}

impl From<&WorstStanding> for WorstStandingView {
    fn from(worst: &WorstStanding) -> Self {
        Self {
            standing: worst.standing.into(),
            side: worst.side.into(),
            round: worst.round.0,
            reason: non_empty(&worst.reason),
        }
    }
}

impl WorstStandingView {
    /// Such as `banned by the candidate in round 7: too many misses`. `sides` names the baseline and the candidate.
    pub fn text(&self, [baseline, candidate]: [&str; 2]) -> String {
        let side = if self.side == Side::Candidate { candidate } else { baseline };
        let reason = self.reason.as_ref().map(|reason| format!(": {reason}")).unwrap_or_default();
        format!("{} {side} in round {}{reason}", self.standing, self.round)
    }
}

/// The differences in one round.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ShadowRound {
    /// Round number.
    pub round: u64,
    /// Number of members whose points differed.
    pub paid_otherwise: u32,
    /// Number of members whose standing differs after the round.
    pub placed_otherwise: u32,
    /// Points issued, minus points taken.
    pub points: i64,
    /// The same total in the simulation.
    pub shadow_points: i64,
    /// Why the simulated policy failed; null if it did not.
    pub fault: Option<String>,
}

impl ShadowView {
    /// Converts a running simulation.
    pub fn from_simulation(simulation: &ShadowStatus) -> Self {
        let name = |node: &NodeId| simulation.names.get(node).map_or("", String::as_str);
        Self {
            round: simulation.settled.0,
            late: simulation.is_partial,
            waits: simulation.is_waiting,
            recent: simulation.recent.iter().map(ShadowRound::of).collect(),
            ..Self::of(&simulation.tally, simulation.policy, &name)
        }
    }

    /// Converts a dry run.
    pub fn from_dry_run(run: &Shadow) -> Self {
        Self { round: run.settled().0, ..Self::of(run.tally(), run.policy(), &|node| run.name(node)) }
    }

    fn of<'a>(tally: &'a Tally, policy: Digest, name: &dyn Fn(&NodeId) -> &'a str) -> Self {
        let mut members: Vec<(&NodeId, &MemberDifference)> = tally.members.iter().collect();
        members.sort_by_key(|(_, row)| {
            let points = row.real_points.minus(row.simulated_points).0;
            let worst = row.worst.as_ref().map(|worst| severity(worst.standing));
            (Reverse(worst), row.real == row.simulated, Reverse(points.unsigned_abs()))
        });

        Self {
            policy: policy.into(),
            since_round: tally.since.0,
            round: 0,
            rounds: tally.rounds,
            suspect_rounds: tally.suspect,
            rounds_otherwise: tally.differing_rounds,
            first_difference: tally.first.map(|round| round.0),
            members_otherwise: tally.differing_members,
            active: SumsView::of(&tally.real),
            shadow: SumsView::of(&tally.simulated),
            fault: tally.fault.as_ref().map(|(round, fault)| ShadowFault {
                round: round.0,
                kind: fault.kind.into(),
                message: fault.message.clone(),
            }),
            returned: tally.failed_round().map(|round| round.0),
            stopped: tally.stop.map(Into::into),
            late: false,
            waits: false,
            members: members
                .into_iter()
                .take(MAX_MEMBERS)
                .map(|(node, row)| DiffersView::of(node, name(node), row))
                .collect(),
            recent: Vec::new(),
        }
    }
}

impl SumsView {
    const fn of(sums: &ShadowTotals) -> Self {
        Self {
            points: sums.points.0,
            warned: sums.warned,
            suspended: sums.suspended,
            banned: sums.banned,
            held: sums.held,
            clamped: sums.clamped,
            faults: sums.faults,
        }
    }
}

impl DiffersView {
    fn of(node: &NodeId, name: &str, row: &MemberDifference) -> Self {
        Self {
            node: node.into(),
            name: non_empty(name),
            first_difference: row.first.0,
            standing: row.real.map(Into::into),
            shadow_standing: row.simulated.map(Into::into),
            shadow_reason: non_empty(&row.reason),
            worst: row.worst.as_ref().map(Into::into),
            points: row.real_points.0,
            shadow_points: row.simulated_points.0,
            unseen_rounds: row.unobserved_rounds,
        }
    }
}

impl ShadowRound {
    fn of(round: &RoundDifference) -> Self {
        Self {
            round: round.round.0,
            paid_otherwise: round.differing_points,
            placed_otherwise: round.differing_standings,
            points: round.real_points.0,
            shadow_points: round.simulated_points.0,
            fault: round.fault.as_ref().map(ToString::to_string),
        }
    }
}

/// The simulation in a slot.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ShadowOf {
    /// Name of the slot.
    #[schema(value_type = String)]
    pub slot: Typed<Slot>,
    /// The differences from the active policy, as computed by this super. Null if no policy is simulated, or the
    /// simulation has not started here.
    pub shadow: Option<ShadowView>,
}

/// The policy to simulate.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ShadowBody {
    /// Digest of a staged policy; null ends the simulation.
    #[serde(default)]
    #[schema(value_type = Option<String>)]
    pub digest: Option<Typed<Digest>>,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}
