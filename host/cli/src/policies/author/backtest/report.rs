//! The results of ban and reward policies, and their JSON.

mod sections;

use api::policies::WorstStandingView;
use kernel::replay::backtest::{ChangedMember, Comparison, Exclusions, MemberScore, Score};
use kernel::{NodeId, RoundId};
use serde_json::{Value, json};

use super::candidates::Candidate;
use super::document::Document;
use super::runner::RunPair;
use super::{ACTIVE, Results};
use crate::policies::trace::TraceFile;

/// Where the rounds came from.
pub enum Source {
    History { cluster: String, first_round: u64 },
    Trace { file: Box<TraceFile>, settings: Vec<(String, String)> },
}

pub struct Report {
    source: Source,
    /// The baseline comes first.
    entries: Vec<Entry>,
    accepts: bool,
}

/// The results of one policy.
struct Entry {
    label: String,
    /// `None` for the active policies.
    policy: Option<Candidate>,
    guarded: Score,
    /// `None` if no round was suspect.
    unguarded: Option<Score>,
}

impl Entry {
    fn score(&self, has_guard: bool) -> &Score {
        self.unguarded.as_ref().filter(|_| !has_guard).unwrap_or(&self.guarded)
    }
}

impl Report {
    pub fn new(source: Source, policies: Vec<Option<Candidate>>, runs: &[RunPair], accepts: bool) -> Self {
        let active = if matches!(source, Source::History { .. }) { ACTIVE } else { "default" };
        let entries = policies.into_iter().zip(runs).map(|(policy, pair)| Entry {
            label: policy.as_ref().map_or(active, |policy| &policy.label).into(),
            policy,
            guarded: pair.guarded.score().clone(),
            unguarded: pair.unguarded.as_ref().map(|run| run.score().clone()),
        });
        Self { source, entries: entries.collect(), accepts }
    }

    /// The first score that covers the most rounds.
    fn longest(&self) -> Option<&Score> {
        self.entries.iter().rev().map(|entry| &entry.guarded).max_by_key(|score| score.rounds)
    }

    /// The comparison with the baseline; `None` for the baseline itself, and if one of the two ended early.
    fn comparison<'a>(&'a self, entry: &'a Entry, has_guard: bool) -> Option<Comparison<'a>> {
        let baseline = self.entries.first().filter(|baseline| !std::ptr::eq(*baseline, entry))?;
        Comparison::of(entry.score(has_guard), baseline.score(has_guard))
    }

    /// A round's number in the source.
    const fn round(&self, round: RoundId) -> u64 {
        match &self.source {
            Source::History { .. } => round.0,
            Source::Trace { file, .. } => round.0 + file.rounds.skipped(),
        }
    }

    /// The first and the last round.
    fn rounds(&self) -> (u64, u64) {
        let first = match &self.source {
            Source::History { first_round, .. } => *first_round,
            Source::Trace { .. } => self.round(RoundId(1)),
        };
        (first, first + self.longest().map_or(0, |score| score.rounds) - 1)
    }

    /// The times of the first and the last round, if they are real.
    fn times(&self) -> Option<(u64, u64)> {
        let score =
            self.longest().filter(|_| !matches!(&self.source, Source::Trace { file, .. } if !file.has_dates))?;
        Some((score.first_ms?, score.samples.last()?.now_ms))
    }

    /// How the source identifies a node.
    fn node(&self, node: &NodeId) -> String {
        match &self.source {
            Source::History { .. } => node.to_string(),
            Source::Trace { file, .. } => file.trace.name(node).into(),
        }
    }

    fn worst_standing(&self, member: &ChangedMember<'_>) -> Option<WorstStandingView> {
        let worst = member.worst_standing()?;
        Some(WorstStandingView { round: self.round(worst.round), ..WorstStandingView::from(&worst) })
    }

    fn score_json(&self, entry: &Entry, has_guard: bool, limit: usize) -> Value {
        let score = entry.score(has_guard);
        let total = score.total();
        let fault = score.last_fault.as_ref().map(|(round, _, fault)| {
            json!({ "round": self.round(*round), "kind": fault.kind.name(), "message": fault.message })
        });

        json!({
            "rounds": score.rounds, "suspect_rounds": score.suspect_rounds, "held_rounds": score.held_rounds,
            "deferred_rounds": score.deferred_rounds, "faults": score.faults, "fault": fault,
            "rollback_round": score.failed_round.map(|round| self.round(round)),
            "points": total.points.0, "warnings": total.warnings,
            "suspensions": exclusions_json(&total.suspensions), "bans": exclusions_json(&total.bans),
            "excluded_nodes": score.excluded_members(), "excluded_ms": total.excluded_ms,
            "excluded_up_ms": total.excluded_up_ms, "unseen_ms": total.unseen_ms,
            "unseen_suspended_ms": total.unseen_suspended_ms,
            "changes": self.comparison(entry, has_guard).map(|comparison| self.comparison_json(&comparison, limit)),
        })
    }

    fn comparison_json(&self, comparison: &Comparison<'_>, limit: usize) -> Value {
        let side = |member: &MemberScore| {
            let first = member.first_exclusion.as_ref();
            json!({
                "points": member.points.0, "warnings": member.warnings, "suspensions": member.suspensions.total,
                "bans": member.bans.total, "excluded_ms": member.excluded_ms, "unseen_ms": member.unseen_ms,
                "unseen_suspended_ms": member.unseen_suspended_ms,
                "first_excluded_round": first.map(|(round, _)| self.round(*round)),
                "reason": first.map(|(_, reason)| reason),
            })
        };

        let nodes = comparison.members.iter().take(limit).map(|member| {
            json!({
                "node": self.node(&member.node), "name": Some(member.name()).filter(|name| !name.is_empty()),
                "change": member.change.name(), "baseline": side(&member.baseline), "candidate": side(&member.candidate),
                "worst": self.worst_standing(member),
            })
        });

        json!({
            "newly_excluded": comparison.newly_excluded, "spared": comparison.spared,
            "paid_more": comparison.paid_more, "paid_less": comparison.paid_less,
            "changed_nodes": comparison.members.len(), "nodes": nodes.collect::<Value>(),
        })
    }
}

fn exclusions_json(exclusions: &Exclusions) -> Value {
    json!({
        "total": exclusions.total, "back_soon": exclusions.back_soon, "back_later": exclusions.back_later,
        "never_back": exclusions.never_back, "unknown": exclusions.unknown(),
    })
}

impl Results for Report {
    fn json(&self, limit: usize) -> Value {
        let source = match &self.source {
            Source::History { cluster, .. } => json!({ "cluster": cluster }),
            Source::Trace { file, settings } => {
                let mut source = file.summary.json();
                source.extend([
                    ("interval_ms".into(), file.trace.interval_ms.into()),
                    ("unknown_rounds".into(), file.rounds.unknown().into()),
                    ("settings".into(), settings.iter().cloned().collect()),
                ]);
                source.into()
            }
        };

        let mut results = self.entries.iter().map(|entry| {
            json!({
                "label": entry.label, "policy": entry.policy.as_ref().map(Candidate::json),
                "with_guard": self.score_json(entry, true, limit), "without_guard": self.score_json(entry, false, limit),
            })
        });

        let (first_round, last_round) = self.rounds();
        let (first_ms, last_ms) = self.times().unzip();
        json!({
            "source": source, "first_round": first_round, "last_round": last_round, "first_ms": first_ms,
            "last_ms": last_ms, "nodes": self.longest().map(|score| score.members().count()),
            "soon_ms": self.longest().map(|score| score.soon_ms), "accept": self.accepts,
            "baseline": results.next(), "candidates": results.collect::<Value>(), "notes": self.notes(),
        })
    }

    fn document(&self, limit: usize) -> Document {
        Document { facts: self.facts(), notes: self.notes(), sections: self.sections(limit) }
    }
}
