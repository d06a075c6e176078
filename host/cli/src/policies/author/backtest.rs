//! `pingward policy backtest`: what policies would have done over a cluster's history or an uptime trace.
//!
//! The policies run in this process. [`kernel::replay::backtest`] simulates and counts; these modules read, schedule
//! and print.

mod active_rounds;
mod candidates;
mod document;
pub(crate) mod dry_run;
mod history;
mod html;
mod period;
mod plot;
mod report;
mod runner;
mod signing;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use clap::Args;
use commands::client::printable;
use commands::failure::Failure;
use commands::files::{Destination, Existing};
use commands::options::connection::ConnectionOptions;
use commands::options::duration::duration_ms;
use commands::options::values::assignment;
use commands::text::{note, pluralize};
use kernel::Command;
use kernel::model::policies::Slot;
use kernel::replay::backtest::{Run, Score, Step};
use kernel::replay::simulation::Rules;
use serde_json::Value;

use super::overrides::apply_settings;
use crate::policies::trace::{self, TraceOptions};
use candidates::{Candidate, Library};
use document::Document;
use history::History;
use report::{Report, Source};

pub use dry_run::DryRun;
pub use history::{fetch, no_rounds};
pub use period::PeriodOptions;

/// The name of the baseline that consists of the cluster's real decisions.
const ACTIVE: &str = "active";
/// A member is back soon within an hour, or within this many rounds if they take longer.
const SOON_ROUNDS: u64 = 10;
const HOUR_MS: u64 = 3_600_000;

/// Show what policies would have done over a super's history or an uptime trace
///
/// Each policy decides in a simulated cluster of its own, with and without the guard. The result has points, warnings,
/// suspensions and bans, the nodes that are treated differently, and whether the excluded nodes came back. Signing
/// policies judge the stored records. The policies run on this machine, and the cluster does not change.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy backtest my-ban.wasm --config super-1/node.toml --from 7d
  pingward policy backtest 'my-ban.wasm={\"limit\":2}' my-ban.wasm=mild.json --html report.html
  pingward policy backtest my-ban.wasm --trace uptime.csv      # columns: node,time,status
  pingward policy backtest my-ban.wasm --trace log.csv --node-column host,port --status-column code --up 200-399")]
pub struct Backtest {
    /// A component file or builtin:NAME; add =JSON or =FILE for its config
    #[arg(required = true, value_name = "CANDIDATE")]
    candidates: Vec<String>,
    /// The policy to compare with, written like a candidate; `active` is what the cluster decided, or for a trace the
    /// default policies
    #[arg(long, value_name = "active|CANDIDATE", default_value = ACTIVE)]
    baseline: String,
    #[command(flatten)]
    period: PeriodOptions,
    /// An excluded node that is up within this time was back soon; the default is 1h, but at least 10 rounds
    #[arg(long, value_name = "DURATION", value_parser = duration_ms)]
    soon: Option<u64>,
    /// Simulate an operator who accepts held moves at once, and in a trace also a lasting loss of many nodes
    #[arg(long)]
    accept: bool,
    /// Also write a report with plots to this file
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Most nodes, authors or records to list for each policy; the default is 5, in HTML 100, and in JSON all
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
    /// Number of threads; the default is one for each core
    #[arg(long, value_name = "N")]
    threads: Option<NonZeroUsize>,
    #[command(flatten)]
    connection: ConnectionOptions,
    /// Use an uptime trace instead of a super's history: CSV, or the JSON of Prometheus or Gatus
    #[arg(long, value_name = "FILE", help_heading = "Trace", conflicts_with_all = ["config", "api", "token_file"])]
    trace: Option<PathBuf>,
    #[command(flatten)]
    trace_options: TraceOptions,
    /// Change a cluster setting from its default, such as guardrails.moves_rounds=24; repeatable
    #[arg(long, value_name = "KEY=VALUE", help_heading = "Trace", value_parser = assignment)]
    set: Vec<(String, String)>,
}

/// The results of a backtest. Lists have at most `limit` entries for each policy.
trait Results {
    fn json(&self, limit: usize) -> Value;
    fn document(&self, limit: usize) -> Document;
}

impl Backtest {
    pub fn run(self) -> Result<(), Failure> {
        if let Some(file) = &self.html {
            check_report_file(file)?;
        }

        let results = match &self.trace {
            Some(file) => self.on_trace(file)?,
            None => self.on_history()?,
        };

        // The report comes first, because printing ends early if the reader closes the pipe.
        let written = match &self.html {
            Some(file) => self.write_html(file, results.as_ref()),
            None => Ok(()),
        };
        let text = |_: &Value| results.document(self.limit.unwrap_or(5)).text();
        written.and(self.connection.output.print(&results.json(self.limit.unwrap_or(usize::MAX)), text))
    }

    fn write_html(&self, file: &Path, results: &dyn Results) -> Result<(), Failure> {
        let page = html::page(&results.document(self.limit.unwrap_or(100)));
        Destination::find(file, Existing::ReplaceOwn(html::REPORT))?.write(page.as_bytes())?;
        note(&format!("wrote {}", file.display()));
        Ok(())
    }

    fn on_history(&self) -> Result<Box<dyn Results>, Failure> {
        if self.trace_options != TraceOptions::default() || !self.set.is_empty() {
            let hint = "add --trace CSV, or leave them out: history has its own rounds and settings";
            return Err(Failure::usage(
                "--snapshots, --interval, --rows, --set and the options for columns are for a trace",
                hint,
            ));
        }

        let api = self.connection.operator_api().map_err(|failure| Failure {
            hint: failure.hint.map(|hint| format!("{hint}; without a cluster, use --trace CSV")),
            ..failure
        })?;
        let mut history = History::open(&api, &self.period.filter())?.ok_or_else(no_rounds)?;

        let library = Library::new(history.settings(), Some(api))?;
        let policies = self.load(&library)?;
        let state = history.start_state()?;

        if has_signing_policy(&policies) {
            return Ok(Box::new(signing::run(history, state, policies, self.threads)?));
        }

        let score = self.empty_score(history.rounds(), history.settings().interval_ms);
        let runs = Vec::from_iter(policies.iter().map(|policy| match policy {
            Some(policy) => {
                Run::on_history(state.clone(), policy.row(), history.settings(), self.rules(), score.clone())
            }
            None => Run::recorded(state.clone(), score.clone()),
        }));
        let plan = runner::Plan { rounds: history.rounds(), threads: self.threads, compares_guard: true };

        let mut unchecked_rounds = 0;
        let readings = policies.iter().flatten().flat_map(|policy| policy.row.description.readings());
        let mut rounds_without: BTreeMap<String, u64> = readings.map(|name| (name, 0)).collect();
        let mut steps = history.steps(state.clone()).inspect(|step| {
            if let Ok(Step::Entry(entry)) = step
                && let Command::Settle(settle) = &entry.command
            {
                unchecked_rounds += u64::from(settle.report.checks.is_none());
                for (name, rounds) in &mut rounds_without {
                    *rounds += u64::from(settle.report.readings.column(name).is_none());
                }
            }
        });
        let runs = plan.run(runs, &mut steps, &library)?;
        drop(steps);
        note_missing_checks(&policies, unchecked_rounds, "choose rounds with checks with --from and --to");
        for (name, rounds) in rounds_without.iter().filter(|(_, rounds)| **rounds > 0) {
            note(&format!(
                "a policy needs the reading `{name}`, but readings.names lacked it in {}, so no node had it; choose other \
                 rounds with --from and --to, or use --trace",
                pluralize(rounds, "round", "rounds")
            ));
        }

        let source = Source::History { cluster: state.group.cluster.to_string(), first_round: history.first_round() };
        Ok(Box::new(Report::new(source, policies, &runs, self.accept)))
    }

    fn on_trace(&self, path: &Path) -> Result<Box<dyn Results>, Failure> {
        if self.set.iter().any(|(key, _)| key == "round.interval_ms") {
            return Err(Failure::usage(
                "--set cannot change the rounds of a trace",
                "use --interval, such as --interval 5m",
            ));
        }

        let file = trace::read(path, &self.trace_options, &self.period.filter())?;
        period::check_end(&self.period.filter(), file.rounds.skipped() + file.rounds.count())?;

        let settings = apply_settings(file.trace.settings(), &self.set)?;
        // A cluster with readings has a lower limit on its members.
        settings.check().map_err(|error| {
            Failure::new(format!("no cluster can run this trace: {error}"), "export fewer nodes, or fewer columns")
        })?;
        let library = Library::new(&settings, None)?;
        let policies = self.load(&library)?;
        if has_signing_policy(&policies) {
            let hint = "use the history of a super instead: --config FILE";
            return Err(Failure::usage("a signing policy judges records, and a trace has none", hint));
        }

        for policy in policies.iter().flatten() {
            if let Some(name) = policy.row.description.readings().find(|name| !file.trace.reading_names.contains(name))
            {
                let near = kernel::nearest(&name, file.trace.reading_names.iter());
                let near = near.map(|near| format!("the trace has `reading.{near}`; ")).unwrap_or_default();
                return Err(Failure::new(
                    format!("{} needs the reading `{name}`, but the trace has none", printable(&policy.label)),
                    format!(
                        "{near}use a CSV file with a row for each node and time, and name a column `reading.{name}`"
                    ),
                ));
            }
        }

        let defaults = library.default_policies()?;
        let count = file.rounds.count();
        let mut rounds = file.rounds.iter();
        let first = rounds.next().transpose()?.unwrap_or_default();

        let score = self.empty_score(count, settings.interval_ms);
        let run = |policy: &Option<Candidate>| {
            let active = defaults.each_ref().map(|default| {
                policy.as_ref().filter(|policy| policy.slot() == default.slot()).unwrap_or(default).row()
            });
            Run::on_trace((&file.trace, &first), settings.clone(), &active, self.rules(), score.clone())
        };

        let plan = runner::Plan { rounds: count, threads: self.threads, compares_guard: true };
        let mut steps = (0..count).map(move |_| Ok(Step::TraceRound { following: rounds.next().transpose()? }));
        let runs = plan.run(policies.iter().map(run).collect(), &mut steps, &library)?;
        drop(steps);

        let advice = "use the history of a super instead of a trace";
        note_missing_checks(&policies, count, advice);
        if let Some(policy) = policies.iter().flatten().find(|policy| policy.reads_labels_or_owners()) {
            note(&format!("{} reads labels or owners, but the nodes had none; {advice}", printable(&policy.label)));
        }

        let source = Source::Trace { file: Box::new(file), settings: self.set.clone() };
        Ok(Box::new(Report::new(source, policies, &runs, self.accept)))
    }

    /// Loads the baseline, followed by the candidates. `None` stands for the active policies.
    fn load(&self, library: &Library) -> Result<Vec<Option<Candidate>>, Failure> {
        let baseline = if self.baseline == ACTIVE { None } else { Some(library.load(&self.baseline)?) };
        let has_baseline = baseline.is_some();
        let mut policies = vec![baseline];
        for text in &self.candidates {
            policies.push(Some(library.load(text)?));
        }

        let mut slots = policies.iter().flatten().map(Candidate::slot);
        if let Some(first) = slots.next()
            && let Some(other) = slots.find(|slot| *slot != first)
            && (has_baseline || has_signing_policy(&policies))
        {
            let message = format!("a {first} policy cannot be compared with a {other} policy");
            return Err(Failure::usage(message, "run one backtest for each slot"));
        }

        candidates::number_equal_labels(&mut policies);
        Ok(policies)
    }

    fn empty_score(&self, rounds: u64, interval_ms: u64) -> Score {
        Score::new(rounds, self.soon.unwrap_or(HOUR_MS.max(SOON_ROUNDS * interval_ms)))
    }

    fn rules(&self) -> Rules {
        Rules { accepts: self.accept, ..Rules::default() }
    }
}

fn has_signing_policy(policies: &[Option<Candidate>]) -> bool {
    policies.iter().flatten().any(|policy| policy.slot() == Slot::Signing)
}

/// Without this note, a policy that had no results to read would look mild or harsh for no visible reason.
fn note_missing_checks(policies: &[Option<Candidate>], unchecked_rounds: u64, advice: &str) {
    if let Some(policy) = policies.iter().flatten().find(|policy| policy.reads_checks() && unchecked_rounds > 0) {
        let label = printable(&policy.label);
        let rounds = pluralize(&unchecked_rounds, "round", "rounds");
        note(&format!("{label} reads the results of checks, but {rounds} had none, so they were unknown; {advice}"));
    }
}

/// Checks before the long work that the report can be written, and that it replaces only an earlier report.
fn check_report_file(file: &Path) -> Result<(), Failure> {
    Destination::find(file, Existing::ReplaceOwn(html::REPORT))?.check_writable()
}
