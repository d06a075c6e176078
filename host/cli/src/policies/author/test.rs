//! `pingward policy test`: runs a policy's test cases, and shows differences and faults.

use std::path::{Path, PathBuf};

use authoring::{Case, CaseError, CaseResult};
use clap::Args;
use commands::client::printable;
use commands::failure::Failure;
use commands::files::read_text;
use commands::options::output::{Format, OutputOptions};
use commands::options::values::slot;
use commands::text::{note, pluralize, print};
use kernel::Settings;
use kernel::model::policies::Slot;
use policy::Engine;
use serde_json::json;

use super::capture::MAX_CASES_BYTES;
use super::check::explain_self_test_fault;
use super::component::{create_engine, read_component, read_config, slot_of};
use super::fault::{cases_folder, explain_fault};

const CASES_FILE: &str = "cases.toml";

/// Run a policy's test cases, and show where its decisions differ from the expected ones
///
/// Each case is a small cluster whose rounds are settled like real ones, with guardrails and probation. For a signing
/// policy, each case is a batch of records, which is reviewed as on a validator. For a check, each case lists
/// replies of services, and nothing is sent. Cases are TOML: `policy new` writes examples, and `pingward policy capture`
/// writes a recorded round as a case. If a reward or ban policy fails unexpectedly, the fewest members that cause the
/// fault are shown, and written as a case in the project, or beside the component.
///
/// When all cases pass, a reward or ban policy is rehearsed as in `pingward policy check`, with the config and the
/// settings of the first case that expects no fault. A fault in the rehearsal fails the command.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy test my-ban-rule      # build the project, and run its cases
  pingward policy test my-ban.wasm --cases cases.toml
  pingward policy test my-ban.wasm --cases ban-round-812.toml --policy-config '{\"ban\":5}'")]
pub struct Test {
    /// The component file, builtin:NAME, or a project's folder, which is built first
    file: PathBuf,
    /// The file with the cases; the default is cases.toml in the project, or beside the component
    #[arg(long, value_name = "FILE")]
    cases: Option<PathBuf>,
    /// The policy's slot; the default is the slot that the component was built for
    #[arg(long, value_parser = slot)]
    slot: Option<Slot>,
    /// Use this config instead of the cases' own: JSON or TOML, or a file with it
    #[arg(long = "policy-config", value_name = "JSON|TOML|FILE|-")]
    config: Option<String>,
    #[command(flatten)]
    output: OutputOptions,
}

impl Test {
    pub fn run(self) -> Result<(), Failure> {
        let bytes = read_component(&self.file)?;
        let file = self.cases.unwrap_or_else(|| cases_folder(&self.file).join(CASES_FILE));
        let cases = read_cases(&file)?;
        let config = self.config.as_deref().map(read_config).transpose()?;

        let engine = create_engine()?;
        let slot = match self.slot {
            Some(slot) => slot,
            None => slot_of(&engine, &bytes, &self.file)?,
        };

        let runner =
            CaseRunner { engine: &engine, slot, bytes: &bytes, source: &self.file, config, output: self.output };
        let is_table = self.output.output == Format::Table;
        let rehearsed = cases.iter().find(|case| case.suits_rehearsal()).cloned();
        let report = runner.run(file, cases, |_| is_table)?;
        if Slot::OF_ROUNDS.contains(&slot) && report.failed() == 0 {
            match rehearsed {
                Some(case) => runner.rehearse(&report.file, case)?,
                None => note("note: the policy was not rehearsed, because every case expects a fault"),
            }
        }

        if !is_table {
            let rows: Vec<_> = report.results.iter().map(result_json).collect();
            print(&format!("{:#}\n", json!({ "slot": slot.name(), "failed": report.failed(), "cases": rows })))?;
        }
        report.require_passed()?;
        if is_table {
            print(&format!("{}, all as expected\n", pluralize(&report.total(), "case", "cases")))?;
        }
        Ok(())
    }
}

/// The results of a file with cases.
#[derive(Debug)]
pub struct CaseReport {
    file: PathBuf,
    results: Vec<CaseResult>,
}

impl CaseReport {
    pub fn total(&self) -> usize {
        self.results.len()
    }

    pub fn failed(&self) -> usize {
        self.results.iter().filter(|result| !result.passed()).count()
    }

    pub fn require_passed(&self) -> Result<(), Failure> {
        if self.failed() == 0 {
            return Ok(());
        }

        let message = format!("not as expected: {} of {}", self.failed(), pluralize(&self.total(), "case", "cases"));
        Err(Failure::new(message, "fix the policy, or the case's expectations").at(self.file.display().to_string()))
    }
}

/// Runs the cases of the project in `dir` on its component, and shows those that fail. `None` if it has no cases.
pub fn run_project_cases(
    engine: &Engine,
    dir: &Path,
    slot: Slot,
    bytes: &[u8],
    output: OutputOptions,
) -> Result<Option<CaseReport>, Failure> {
    let file = dir.join(CASES_FILE);
    if !config::paths::may_exist(&file) {
        return Ok(None);
    }

    let cases = read_cases(&file)?;
    let runner = CaseRunner { engine, slot, bytes, source: dir, config: None, output };
    runner.run(file, cases, |result| !result.passed()).map(Some)
}

fn read_cases(file: &Path) -> Result<Vec<Case>, Failure> {
    let text = read_text(file, "the cases", MAX_CASES_BYTES as u64, "name a file with test cases: --cases FILE")?;
    authoring::cases(&text).map_err(|error| case_failure(&error, file))
}

struct CaseRunner<'a> {
    engine: &'a Engine,
    slot: Slot,
    bytes: &'a [u8],
    /// The component's file or project, as the user named it.
    source: &'a Path,
    /// Replaces the config of each case.
    config: Option<String>,
    output: OutputOptions,
}

impl CaseRunner<'_> {
    /// Runs the cases, which come from `file`. Prints each result that `is_shown` selects, and explains unexpected faults.
    fn run(
        &self,
        file: PathBuf,
        cases: Vec<Case>,
        is_shown: impl Fn(&CaseResult) -> bool,
    ) -> Result<CaseReport, Failure> {
        let mut results = Vec::new();
        for case in cases {
            let result = self.run_case(&file, case)?;
            if is_shown(&result) {
                self.output.explain(&result_text(&result))?;
            }
            if let Some(failing) = &result.failed_call {
                explain_fault(self.engine, self.bytes, self.source, failing, self.output)?;
            }
            results.push(result);
        }
        Ok(CaseReport { file, results })
    }

    /// Fails if the policy has a fault in a rehearsal with the config and the settings of `case`.
    fn rehearse(&self, file: &Path, case: Case) -> Result<(), Failure> {
        let case = self.configured(case);
        let found = case.rehearse(self.engine, self.slot, self.bytes).map_err(|error| case_failure(&error, file))?;
        let Some(fault) = found else { return Ok(()) };

        let hint = format!(
            "correct the policy or its config; if your cluster has other limits, add them to `settings` of the case `{}`",
            printable(case.name())
        );
        Err(Failure::new(printable(&fault.to_string()), hint).at(self.source.display().to_string()))
    }

    fn configured(&self, case: Case) -> Case {
        match &self.config {
            Some(config) => case.with_config(config.clone()),
            None => case,
        }
    }

    fn run_case(&self, file: &Path, case: Case) -> Result<CaseResult, Failure> {
        let error = match self.configured(case).run(self.engine, self.slot, self.bytes) {
            Ok(result) => return Ok(result),
            Err(error) => error,
        };

        if let CaseError::Refused { config, findings, .. } = &error {
            let settings = Settings::default();
            let call = (self.slot, config.as_str(), &settings);
            explain_self_test_fault(self.engine, call, self.bytes, self.source, findings, self.output)?;
            if self.config.is_none() && config != "{}" {
                let hint = "the config is from the case; use another one with `--policy-config JSON`, such as \
                            `--policy-config '{}'`";
                return Err(Failure { hint: Some(hint.into()), ..case_failure(&error, file) });
            }
        }
        Err(case_failure(&error, file))
    }
}

/// The reason why cases cannot run, with the position in their file.
fn case_failure(error: &CaseError, file: &Path) -> Failure {
    let file = file.display();
    let location =
        error.position().map_or_else(|| file.to_string(), |(line, column)| format!("{file}:{line}:{column}"));
    let message = printable(&error.to_string());
    match error.hint() {
        Some(hint) => Failure::new(message, hint).at(location),
        None => Failure::plain(error.to_string()).at(location),
    }
}

fn result_json(result: &CaseResult) -> serde_json::Value {
    json!({
        "name": result.name, "passed": result.passed(), "differences": result.differences,
        "faults": result.faults, "log": result.log, "omitted_log_lines": result.omitted_log_lines,
        "fuel": result.fuel,
    })
}

fn result_text(result: &CaseResult) -> String {
    let mut text = if result.passed() {
        // A case with a fault passes only if it expects the fault.
        let fault = result.faults.first().map_or_else(String::new, |fault| format!(" (failed as expected in {fault})"));
        format!("ok    {}{}\n", printable(&result.name), printable(&fault))
    } else {
        format!("DIFF  {}\n", printable(&result.name))
    };

    for line in &result.differences {
        text.push_str(&format!("      {}\n", printable(line)));
    }
    if let Some(fuel) = result.fuel {
        text.push_str(&format!("      fuel: {fuel}\n"));
    }
    if result.omitted_log_lines > 0 {
        let lines = pluralize(&result.omitted_log_lines, "earlier log line", "earlier log lines");
        text.push_str(&format!("      {lines} left out; to see an earlier round, end the case there\n"));
    }
    for line in &result.log {
        text.push_str(&format!("      log: {}\n", printable(line)));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omitted_log_lines_are_counted() {
        let text = |omitted_log_lines| {
            result_text(&CaseResult {
                name: "a case".into(),
                differences: Vec::new(),
                faults: Vec::new(),
                log: vec!["the last line".into()],
                omitted_log_lines,
                fuel: None,
                failed_call: None,
            })
        };

        assert_eq!(text(0), "ok    a case\n      log: the last line\n");
        assert!(text(80).contains("80 earlier log lines left out"));
    }
}
