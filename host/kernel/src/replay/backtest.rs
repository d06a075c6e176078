//! Backtests: what a policy would have done over a cluster's history or an uptime trace.
//!
//! A [`Run`] is one policy in a [simulated](crate::replay::simulation) cluster of its own. The caller feeds it one
//! [`Step`] at a time, and its [`Score`] is the result. Runs share nothing, so they can advance in parallel.
//! [`signing`] compares verdicts on stored records instead.
//!
//! Invariant: the same steps and policies give the same score on any machine.

mod comparison;
mod score;
pub mod signing;
mod trace;

pub use comparison::{ChangedMember, Comparison, DifferenceKind};
use score::Sighting;
pub use score::{Exclusions, MemberScore, Sample, Score};
use trace::TraceCluster;
pub use trace::{ReportedValue, Trace, TraceRound};

use crate::members::QueueState;
use crate::policies::PolicyRow;
use crate::replay::shadow::Shadow;
use crate::replay::simulation::{Decide, Rules};
use crate::{Command, Digest, LogIndex, NodeId, Settings, State};

/// The input of a run.
#[derive(Clone, Debug)]
pub enum Step {
    /// The next entry of history.
    Entry(LogIndex, Box<Command>),
    /// Settles the round of the trace that the run has already read, and reads the following one. The run reads one
    /// round ahead, because nodes join one round before they are pinged.
    TraceRound {
        /// The round after the one that this step settles. `None` at the end of the trace.
        following: Option<TraceRound>,
    },
}

impl Step {
    /// Whether the step tries to settle a round, and so needs policies.
    pub fn is_round(&self) -> bool {
        match self {
            Self::Entry(_, command) => matches!(**command, Command::Settle(_)),
            Self::TraceRound { .. } => true,
        }
    }
}

/// One policy on its way through history or a trace.
#[derive(Clone, Debug)]
pub struct Run {
    cluster: Cluster,
    rules: Rules,
    score: Score,
}

#[derive(Clone, Debug)]
enum Cluster {
    /// History with the decisions that the cluster really made. No policy runs.
    Recorded(Box<State>),
    /// History with simulated decisions.
    Shadow(Box<Shadow>),
    /// An uptime trace with simulated decisions.
    Trace(Box<TraceCluster>),
}

impl Run {
    /// Scores the decisions that the cluster really made after `state`.
    pub fn recorded(state: State, score: Score) -> Self {
        Self { cluster: Cluster::Recorded(Box::new(state)), rules: Rules::default(), score }
    }

    /// Lets a policy decide the rounds of history after `state`.
    pub fn on_history(state: State, (policy, row): (Digest, &PolicyRow), rules: Rules, score: Score) -> Self {
        Self { cluster: Cluster::Shadow(Box::new(Shadow::begin(state, row.slot, policy, row))), rules, score }
    }

    /// Lets policies decide the rounds of a trace, at most one for each slot. The steps bring the rounds after `first`.
    pub fn on_trace(
        (trace, first): (&Trace, &TraceRound),
        settings: Settings,
        policies: &[(Digest, &PolicyRow)],
        rules: Rules,
        score: Score,
    ) -> Self {
        Self { cluster: Cluster::Trace(Box::new(TraceCluster::new(trace, first, settings, policies))), rules, score }
    }

    /// The result so far.
    pub const fn score(&self) -> &Score {
        &self.score
    }

    pub fn state(&self) -> &State {
        match &self.cluster {
            Cluster::Recorded(state) => state,
            Cluster::Shadow(shadow) => &shadow.simulated,
            Cluster::Trace(cluster) => &cluster.state,
        }
    }

    /// The comparison with reality, if a policy is tried on history.
    pub fn shadow(&self) -> Option<&Shadow> {
        if let Cluster::Shadow(shadow) = &self.cluster { Some(shadow) } else { None }
    }

    /// Whether the active policies of [`Run::state`] decide the next round.
    pub const fn runs_policies(&self) -> bool {
        !matches!(self.cluster, Cluster::Recorded(_)) && self.score.rollback_round.is_none()
    }

    /// A copy that continues without the guard; `None` unless `next` settles a suspect round. The guard makes no
    /// difference before the first suspect round, so until then one run gives the results with and without it.
    pub fn fork_without_guard(&self, next: &Step) -> Option<Self> {
        let is_suspect = match (next, &self.cluster) {
            (Step::Entry(_, command), _) => {
                matches!(&**command, Command::Settle(settle) if settle.report.guard_result.is_suspect())
            }
            (Step::TraceRound { .. }, Cluster::Trace(cluster)) => cluster.is_next_round_suspect(),
            (Step::TraceRound { .. }, _) => false,
        };
        if !is_suspect {
            return None;
        }

        // The recorded decisions were made with the guard, so the copy must simulate its own.
        let cluster = match self.cluster.clone() {
            Cluster::Recorded(state) => Cluster::Shadow(Box::new(Shadow::with_policies_of_log(*state))),
            simulated @ (Cluster::Shadow(_) | Cluster::Trace(_)) => simulated,
        };
        Some(Self { cluster, rules: Rules { ignores_guard: true, ..self.rules }, score: self.score.clone() })
    }

    /// Takes one step. A run ends when its policy has failed too often.
    pub fn advance(&mut self, step: &Step, decide: &mut Decide<'_>) {
        if self.score.rollback_round.is_some() {
            return;
        }

        match (&mut self.cluster, step) {
            (Cluster::Recorded(state), Step::Entry(index, command)) => {
                let outcome = state.replay(*index, command);
                self.score.add_round(state, &outcome, |node| recorded_sighting(state, node));
            }
            (Cluster::Shadow(shadow), Step::Entry(index, command)) => {
                shadow.rules = self.rules;
                let Some((_, outcome)) = shadow.follow(*index, command, decide) else { return };
                self.score.add_round(&shadow.simulated, &outcome, |node| recorded_sighting(&shadow.real, node));
                self.score.rollback_round = shadow.tally().rollback_round();
            }
            (Cluster::Trace(cluster), Step::TraceRound { following }) => {
                cluster.settle(following.as_ref(), self.rules, decide, &mut self.score);
            }
            // The step does not belong to this run's kind of input.
            _ => {}
        }
    }
}

/// What the real cluster knows about a node after a settlement.
fn recorded_sighting(real: &State, node: &NodeId) -> Sighting {
    let Some(member) = real.members.get(node) else { return Sighting::Down };
    let hot = &member.hot;
    let settled = real.meta.settled;

    // A hello proves that the member is up, even before its first ping.
    let (settled_at_last_hello, _) = member.profile.hellos;
    let has_sent_hello_in_round = settled_at_last_hello.next() == settled;
    let has_joined = hot.queue_state == QueueState::Queued && has_sent_hello_in_round;
    if hot.last_up == settled || has_joined {
        return Sighting::Up;
    }
    if hot.queue_state.is_queued() {
        return hot.presence.into();
    }

    // The member is out of the queue, so nobody pings it. It may be up if it has only just left, or is outdated.
    if hot.left_at == settled || hot.queue_state == QueueState::OutOutdated {
        return Sighting::Unknown;
    }

    // A ban explains the absence until the member has had time to return. Any other absent member is down.
    let is_kept_out_by_ban = member.ban(settled).is_some() && !member.stays_away_after_ban(&real.meta);
    if is_kept_out_by_ban { Sighting::InRealBan } else { Sighting::Down }
}

#[cfg(test)]
mod tests;
