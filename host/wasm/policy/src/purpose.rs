//! Chooses the limits and the answers of WASI with which a policy runs.
//!
//! A caller names its [`Purpose`] and the cluster's [`Environment`]. It cannot get a loaded policy without both.

use kernel::model::policies::{LimitSettings, WasiAnswers};
use kernel::{Answer, Digest, SlotDecision, State};

/// Time limit of a replayed or simulated call, ms. It is long, so that the result does not depend on this machine.
pub(crate) const REPLAY_DEADLINE_MS: u64 = 60_000;
/// Seven weeks. The engine adds a limit to its clock, so the highest number would overflow.
const NO_DEADLINE_MS: u64 = 1 << 32;
/// A replayed call gets this multiple of the cluster's fuel, because another version of the engine may count
/// differently.
const REPLAY_FUEL_FACTOR: u64 = 4;

/// Why a policy runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// A node makes a decision, or a command shows what a node would do. The cluster's limits apply unchanged.
    Live,
    /// A validator evaluates records, or a command shows what it would do. No round waits for the call, so only its fuel
    /// limits it. After a timeout, the batch could only be tried again without end.
    Signing,
    /// A super runs the ban policy forward for early warnings. No call may outlast the time for all of them.
    Outlook { time_ms: u64 },
    /// A command tries a call for which the cluster has recorded no answer. The call gets more time, but only the
    /// cluster's fuel: a policy that would run out of fuel in the cluster must do so here too.
    Simulation,
    /// An audit, `explain --replay` or a backtest repeats a call that the policy answered in the cluster. The call
    /// gets more time and more fuel.
    Replay,
}

impl Purpose {
    /// Only the policy that answered in a recorded round is replayed. Extra fuel for any other call would hide a fault.
    pub fn in_recorded_round<T>(policy: Option<Digest>, recorded: &SlotDecision<T>) -> Self {
        let has_answered = recorded.policy == policy && matches!(recorded.answer, Answer::Columns(_));
        if has_answered { Self::Replay } else { Self::Simulation }
    }

    /// The limits for this purpose, given those of the cluster.
    pub fn limits(self, cluster: LimitSettings) -> LimitSettings {
        match self {
            Self::Live => cluster,
            Self::Signing => LimitSettings { deadline_ms: NO_DEADLINE_MS, ..cluster },
            Self::Outlook { time_ms } => LimitSettings { deadline_ms: cluster.deadline_ms.min(time_ms), ..cluster },
            Self::Simulation => LimitSettings { deadline_ms: cluster.deadline_ms.max(REPLAY_DEADLINE_MS), ..cluster },
            Self::Replay => LimitSettings {
                fuel_base: cluster.fuel_base.saturating_mul(REPLAY_FUEL_FACTOR),
                fuel_member: cluster.fuel_member.saturating_mul(REPLAY_FUEL_FACTOR),
                ..Self::Simulation.limits(cluster)
            },
        }
    }
}

/// What a cluster has set for the calls of one policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Environment {
    /// Staging fixes these for the life of the policy.
    pub wasi_answers: WasiAnswers,
    /// The cluster's own limits, before a [`Purpose`] changes them.
    pub limits: LimitSettings,
}

impl Environment {
    /// The environment of a policy of `state`, or of one that this cluster stages now.
    pub fn of(state: &State, policy: &Digest) -> Self {
        Self { wasi_answers: state.wasi_answers(policy), limits: state.settings.active.policy_limits() }
    }

    /// Like [`Self::of`], with the limits that will apply when a candidate decides its first round.
    pub fn of_candidate(state: &State, policy: &Digest) -> Self {
        Self { limits: state.latest_settings().policy_limits(), ..Self::of(state, policy) }
    }

    /// The environment of a component outside of any cluster. It runs as if this release had staged it.
    pub const fn unstaged(limits: LimitSettings) -> Self {
        Self { wasi_answers: WasiAnswers::NEWEST, limits }
    }
}
