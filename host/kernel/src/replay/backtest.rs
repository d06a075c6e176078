//! Backtests: what a policy would have done over a cluster's history or an uptime trace.
//!
//! A [`Run`] is one policy in a [simulated](crate::replay::simulation) cluster of its own. The caller feeds it one
//! [`Step`] at a time, and its [`Score`] is the result. A [`Recording`] replays the real cluster once for all
//! runs. They only read its steps, so they can advance in parallel.
//! [`signing`] compares verdicts on stored records instead.
//!
//! Invariant: the same steps and policies give the same score on any machine.

use std::borrow::Cow;

use crate::model::members::QueueState;
use crate::model::policies::PolicyRow;
use crate::replay::shadow::Shadow;
use crate::replay::simulation::{Decide, Rules};
use crate::{Command, Digest, NodeId, Settings, State};
use recording::settles_suspect_round;
use score::Sighting;
use trace::TraceCluster;

mod comparison;
mod recording;
mod score;
pub mod signing;
mod trace;

pub use comparison::{ChangedMember, Comparison, DifferenceKind};
pub use recording::{RecordedEntry, Recording};
pub use score::{Exclusions, MemberScore, Sample, Score};
pub use trace::{ReportedValue, Trace, TraceRound};

/// The input of a run.
#[derive(Clone, Debug)]
pub enum Step {
    /// The next entry of history.
    Entry(Box<RecordedEntry>),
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
            Self::Entry(entry) => matches!(entry.command, Command::Settle(_)),
            Self::TraceRound { .. } => true,
        }
    }

    /// The number of members of which the step has a copy of its own.
    pub fn copied_members(&self) -> usize {
        match self {
            Self::Entry(entry) if self.is_round() => entry.after.members.len(),
            Self::Entry(_) | Self::TraceRound { .. } => 0,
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

    /// Lets a policy decide the rounds of history after `state`, within the [limits](Shadow::with_limits) of `latest`.
    pub fn on_history(
        state: State,
        (policy, row): (Digest, &PolicyRow),
        latest: &Settings,
        rules: Rules,
        score: Score,
    ) -> Self {
        let shadow = Shadow::begin(state, row.slot, policy, row).with_limits(latest);
        Self { cluster: Cluster::Shadow(Box::new(shadow)), rules, score }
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

    /// A run of recorded decisions has only a part of the state, as of its last round.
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
        !matches!(self.cluster, Cluster::Recorded(_)) && self.score.failed_round.is_none()
    }

    /// A copy that continues without the guard; call this before each step until it returns one. The guard makes no
    /// difference before the first suspect round, so until then one run gives the results with and without it.
    pub fn fork_without_guard(&self, next: &Step) -> Option<Self> {
        let is_suspect = match (next, &self.cluster) {
            (Step::Entry(entry), _) => settles_suspect_round(&entry.command),
            (Step::TraceRound { .. }, Cluster::Trace(cluster)) => cluster.is_next_round_suspect(),
            (Step::TraceRound { .. }, _) => false,
        };
        if !is_suspect {
            return None;
        }

        // The recorded decisions were made with the guard, so the copy must simulate its own.
        let cluster = if let (Cluster::Recorded(_), Step::Entry(entry)) = (&self.cluster, next) {
            Cluster::Shadow(Box::new(Shadow::with_policies_of_log(entry.before_first_suspect.clone()?)))
        } else {
            self.cluster.clone()
        };
        Some(Self { cluster, rules: Rules { ignores_guard: true, ..self.rules }, score: self.score.clone() })
    }

    /// Takes one step. A run ends when its policy has failed too often.
    pub fn advance(&mut self, step: &Step, decide: &mut Decide<'_>) {
        if self.score.failed_round.is_some() {
            return;
        }

        match (&mut self.cluster, step) {
            (Cluster::Recorded(state), Step::Entry(entry)) if step.is_round() => {
                **state = entry.after.clone();
                self.score.add_round(state, &entry.outcome, |node| recorded_sighting(state, node));
            }
            (Cluster::Shadow(shadow), Step::Entry(entry)) => {
                shadow.rules = self.rules;
                let followed = shadow.follow(
                    entry.index,
                    &entry.command,
                    |real| {
                        *real = entry.after.clone();
                        Cow::Borrowed(&entry.outcome)
                    },
                    decide,
                );
                let Some((_, outcome)) = followed else { return };
                self.score.add_round(&shadow.simulated, &outcome, |node| recorded_sighting(&shadow.real, node));
                self.score.failed_round = shadow.tally().failed_round();
            }
            (Cluster::Trace(cluster), Step::TraceRound { following }) => {
                cluster.settle(following.as_ref(), self.rules, decide, &mut self.score);
            }
            // The step changes no score, or does not belong to this run's kind of input.
            _ => {}
        }
    }
}

/// What the real cluster knows about a node after a settlement.
fn recorded_sighting(real: &State, node: &NodeId) -> Sighting {
    let Some(member) = real.members.get(node) else { return Sighting::Down };
    let hot = &member.hot;
    let settled = real.rounds.settled;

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
    let is_kept_out_by_ban = member.ban(settled).is_some() && !member.stays_away_after_ban(real);
    if is_kept_out_by_ban { Sighting::InRealBan } else { Sighting::Down }
}

#[cfg(test)]
mod tests;
