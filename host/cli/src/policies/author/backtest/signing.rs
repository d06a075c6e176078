//! Runs signing policies on the records in a super's history, and reports their verdicts.

use std::cmp::Reverse;
use std::num::NonZeroUsize;

use commands::failure::Failure;
use commands::progress::progress_bar;
use commands::text::NONE;
use kernel::model::records::{RecordFault, Verdict};
use kernel::replay::backtest::signing::{NeedsMembers, PastBatch, SigningScore, VerdictCounts};
use kernel::{NodeId, RoundId, State};
use serde_json::{Value, json};

use super::candidates::Candidate;
use super::document::{Document, Section};
use super::history::History;
use super::plot::Plot;
use super::runner::{in_parallel, machine_fault};
use super::{ACTIVE, Results};

/// Batches that are in memory at a time.
const BATCHES: usize = 32;

pub struct SigningReport {
    cluster: String,
    rounds: (u64, u64),
    /// The baseline comes first. `None` stands for the sealed verdicts.
    policies: Vec<(Option<Candidate>, SigningScore)>,
    /// What a dry run has to say about the candidate's config.
    pub config_notes: Vec<String>,
}

pub fn run(
    mut history: History,
    state: State,
    policies: Vec<Option<Candidate>>,
    threads: Option<NonZeroUsize>,
) -> Result<SigningReport, Failure> {
    let first = history.first_round();
    let mut report = SigningReport {
        cluster: state.group.cluster.to_string(),
        rounds: (first, first + history.rounds() - 1),
        policies: policies.into_iter().map(|policy| (policy, SigningScore::default())).collect(),
        config_notes: Vec::new(),
    };

    // Settling the members takes most of the time, and only the facts about authors need it.
    let mut candidates = report.policies.iter().filter_map(|(policy, _)| policy.as_ref());
    let reads_authors = candidates.any(|policy| policy.row.description.reads_authors);
    if !report.score(&mut history, state, reads_authors, threads)? {
        let state = history.start_state()?;
        report.score(&mut history, state, true, threads)?;
    }
    Ok(report)
}

impl SigningReport {
    /// Scores all batches after `state`. Returns `false` if that fails because it does not settle the members.
    fn score(
        &mut self,
        history: &mut History,
        mut state: State,
        settles_members: bool,
        threads: Option<NonZeroUsize>,
    ) -> Result<bool, Failure> {
        for (_, score) in &mut self.policies {
            *score = SigningScore::default();
        }

        let bar = progress_bar("rounds", history.rounds());
        let mut batches = Vec::new();
        while let Some((index, command)) = history.next_entry()? {
            if settles_members {
                batches.extend(PastBatch::replay(&mut state, index, &command));
            } else {
                match PastBatch::replay_without_members(&mut state, RoundId(self.rounds.1), index, &command) {
                    Ok(batch) => batches.extend(batch),
                    Err(NeedsMembers) => return Ok(false),
                }
            }

            if batches.len() == BATCHES {
                self.add(&std::mem::take(&mut batches), threads)?;
            }
            bar.set_position(state.rounds.settled.0.saturating_sub(history.first_round()));
        }

        self.add(&batches, threads)?;
        Ok(true)
    }

    fn add(&mut self, batches: &[PastBatch], threads: Option<NonZeroUsize>) -> Result<(), Failure> {
        let mut results: Vec<Vec<(Vec<Verdict>, Option<RecordFault>)>> = vec![Vec::new(); batches.len()];
        in_parallel(batches.iter().zip(&mut results).collect(), threads, |(batch, result)| {
            for (candidate, _) in &self.policies {
                // A policy can be costly, and the baseline has reported its faults.
                if let Some((verdicts, _)) = result.first().filter(|_| self.is_baseline(candidate.as_ref())) {
                    result.push((verdicts.clone(), None));
                    continue;
                }
                result.push(match candidate {
                    Some(candidate) => batch
                        .evaluate(&candidate.policy, &candidate.row.config)
                        .map_err(|fault| machine_fault(&fault))?,
                    None => (batch.verdicts.clone(), None),
                });
            }
            Ok(())
        })?;

        for (batch, result) in batches.iter().zip(&results) {
            for ((_, score), (verdicts, fault)) in self.policies.iter_mut().zip(result) {
                score.add(batch, verdicts, result.first().map_or(verdicts, |(baseline, _)| baseline));
                if score.first_fault.is_none() {
                    score.first_fault.clone_from(fault);
                }
            }
        }
        Ok(())
    }

    fn is_baseline(&self, policy: Option<&Candidate>) -> bool {
        let baseline = self.policies.first().and_then(|(baseline, _)| baseline.as_ref());
        baseline.map(|it| it.digest) == policy.map(|it| it.digest)
    }

    fn notes(&self) -> Vec<String> {
        let mut notes = self.config_notes.clone();
        if self.records() == 0 {
            notes.push("no record was sealed in these rounds".into());
        }

        for (policy, score) in &self.policies {
            if let Some(fault) = &score.first_fault {
                notes.push(format!("{} first failed on {fault}", label(policy.as_ref())));
            }
        }
        notes
    }

    fn records(&self) -> u64 {
        self.policies.first().map_or(0, |(_, score)| score.total.signed + score.total.refused)
    }
}

fn label(policy: Option<&Candidate>) -> String {
    policy.map_or(ACTIVE, |policy| &policy.label).into()
}

/// The authors with the most changed verdicts.
fn changed_authors(score: &SigningScore, limit: usize) -> impl Iterator<Item = (&NodeId, &VerdictCounts)> {
    let changes = |counts: &VerdictCounts| counts.newly_refused + counts.newly_signed;
    let mut authors: Vec<_> = score.authors.iter().filter(|(_, counts)| changes(counts) > 0).collect();
    authors.sort_by_key(|(_, counts)| Reverse(changes(counts)));
    authors.into_iter().take(limit)
}

fn reason(verdict: &Verdict) -> Option<&str> {
    if let Verdict::Refused(reason) = verdict { Some(reason) } else { None }
}

impl Results for SigningReport {
    fn json(&self, limit: usize) -> Value {
        let counts = |counts: &VerdictCounts| {
            json!({
                "signed": counts.signed, "refused": counts.refused,
                "newly_signed": counts.newly_signed, "newly_refused": counts.newly_refused,
            })
        };

        let mut results = self.policies.iter().map(|(policy, score)| {
            let authors = changed_authors(score, limit)
                .map(|(author, row)| json!({ "author": author.to_string(), "verdicts": counts(row) }));
            let records = score.changed.iter().take(limit).map(|record| {
                json!({
                    "sequence": record.sequence, "digest": record.digest.to_string(),
                    "author": record.author.to_string(), "verdict": record.verdict.name(),
                    "reason": reason(&record.verdict),
                })
            });

            json!({
                "label": label(policy.as_ref()), "policy": policy.as_ref().map(Candidate::json),
                "verdicts": counts(&score.total), "reasons": score.reasons,
                "authors": authors.collect::<Value>(), "records": records.collect::<Value>(),
            })
        });

        json!({
            "notes": self.notes(),
            "source": { "cluster": self.cluster }, "first_round": self.rounds.0, "last_round": self.rounds.1,
            "records": self.records(), "baseline": results.next(), "candidates": results.collect::<Value>(),
        })
    }

    fn document(&self, limit: usize) -> Document {
        let section = |title: &str, headings: &[&'static str]| Section {
            title: title.into(),
            headings: headings.into(),
            ..Section::default()
        };

        let mut totals = section("Verdicts", &["policy", "signed", "refused", "newly signed", "newly refused"]);
        let mut reasons = section("Reasons of refusals", &["policy", "records", "reason"]);
        let mut authors = section(
            "Authors with the most changes",
            &["policy", "author", "signed", "refused", "newly signed", "newly refused"],
        );
        let mut records =
            section("First changed records", &["policy", "sequence", "digest", "author", "verdict", "reason"]);

        let cells = |row: &VerdictCounts| {
            [row.signed, row.refused, row.newly_signed, row.newly_refused].map(|count| count.to_string())
        };
        let short = |id: String| id.trim_start_matches("sha256:").chars().take(8).collect::<String>();

        let mut facts = vec![
            ("history", self.cluster.clone()),
            ("records", format!("{} in the rounds {} to {}", self.records(), self.rounds.0, self.rounds.1)),
        ];
        let mut bars = Vec::new();

        for (at, (policy, score)) in self.policies.iter().enumerate() {
            let summary =
                policy.as_ref().map_or_else(|| format!("{ACTIVE}: what the validators sealed"), Candidate::summary);
            facts.push((if at == 0 { "baseline" } else { "candidate" }, summary));

            let label = label(policy.as_ref());
            let total = score.total;
            totals.rows.push([label.clone()].into_iter().chain(cells(&total)).collect());
            reasons.rows.extend(
                score.reasons.iter().map(|(reason, count)| vec![label.clone(), count.to_string(), reason.clone()]),
            );

            for (author, row) in changed_authors(score, limit) {
                authors.rows.push([label.clone(), short(author.to_string())].into_iter().chain(cells(row)).collect());
            }
            for record in score.changed.iter().take(limit) {
                records.rows.push(vec![
                    label.clone(),
                    record.sequence.to_string(),
                    short(record.digest.to_string()),
                    short(record.author.to_string()),
                    record.verdict.name().into(),
                    reason(&record.verdict).unwrap_or(NONE).into(),
                ]);
            }

            let refused = total.refused - total.newly_refused;
            let signed = total.signed - total.newly_signed;
            bars.push((label, [total.newly_refused, refused, total.newly_signed, signed]));
        }

        totals
            .plots
            .push(Plot::Bars { parts: ["newly refused", "still refused", "newly signed", "still signed"], bars });
        Document { facts, notes: self.notes(), sections: vec![totals, reasons, authors, records] }
    }
}
