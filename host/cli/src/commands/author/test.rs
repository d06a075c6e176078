//! `pingward policy test`: runs a policy's test cases, and shows differences and faults.

use std::path::PathBuf;

use authoring::CaseError;
use clap::Args;
use commands::client::printable;
use commands::failure::Failure;
use commands::files::read_text;
use commands::options::output::{Format, OutputOptions};
use commands::options::values::slot;
use commands::text::{pluralize, print};
use kernel::Settings;
use kernel::policies::interface::Slot;
use serde_json::json;

use super::build::build_if_project;
use super::capture::MAX_CASES_BYTES;
use super::fault::explain_fault;
use crate::commands::author::check::explain_self_test_fault;
use crate::commands::author::component::{create_engine, read_component, read_config, slot_of};

/// Run a policy's test cases, and show where its decisions differ from the expected ones
///
/// Each case is a small cluster whose rounds are settled like real ones, with guardrails and probation. For a signing
/// policy, each case is a batch of records, which is reviewed as on a validator. For a check, each case lists
/// replies of services, and nothing is sent. Cases are TOML: `policy new` writes examples, and `pingward policy capture`
/// writes a recorded round as a case. If a reward or ban policy fails unexpectedly, the fewest members that cause the
/// fault are shown, and written as a case beside the component.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy test my-ban-rule      # build the project, and run its cases
  pingward policy test my-ban.wasm --cases cases.toml
  pingward policy test my-ban.wasm --cases ban-round-812.toml --policy-config '{\"ban\":5}'")]
pub struct Test {
    /// The component file, builtin:NAME, or a project's folder, which is built first
    file: PathBuf,
    /// The file with the cases; the default is cases.toml beside the component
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
        let component = build_if_project(&self.file)?;
        let bytes = read_component(&component)?;
        let file = self.cases.unwrap_or_else(|| component.with_file_name("cases.toml"));
        let location = file.display().to_string();
        let text = read_text(&file, "the cases", MAX_CASES_BYTES as u64, "name a file with test cases: --cases FILE")?;
        let config = self.config.as_deref().map(read_config).transpose()?;
        let cases = authoring::cases(&text).map_err(|error| case_failure(&error, &location))?;

        let engine = create_engine()?;
        let slot = match self.slot {
            Some(slot) => slot,
            None => slot_of(&engine, &bytes, &component)?,
        };

        let mut failed_count = 0;
        let mut rows = Vec::new();
        let count = cases.len();
        for case in cases {
            let case = match &config {
                Some(config) => case.with_config(config.clone()),
                None => case,
            };

            let result = match case.run(&engine, slot, &bytes) {
                Ok(result) => result,
                Err(error) => {
                    if let CaseError::Refused { config, findings, .. } = &error {
                        let settings = Settings::default();
                        let call = (slot, config.as_str(), &settings);
                        explain_self_test_fault(&engine, call, &bytes, &component, findings, self.output)?;
                        if self.config.is_none() && config != "{}" {
                            let hint = "the config is from the case; use another one with `--policy-config JSON`, such as \
                                        `--policy-config '{}'`";
                            return Err(Failure { hint: Some(hint.into()), ..case_failure(&error, &location) });
                        }
                    }
                    return Err(case_failure(&error, &location));
                }
            };

            if self.output.output == Format::Table {
                print(&result_text(&result))?;
            }
            if let Some(failing) = &result.failed_call {
                explain_fault(&engine, &bytes, &component, failing, self.output)?;
            }

            failed_count += usize::from(!result.passed());
            rows.push(json!({
                "name": result.name, "passed": result.passed(), "differences": result.differences,
                "faults": result.faults, "log": result.log, "omitted_log_lines": result.omitted_log_lines,
                "fuel": result.fuel,
            }));
        }

        if self.output.output == Format::Json {
            print(&format!("{:#}\n", json!({ "slot": slot.name(), "failed": failed_count, "cases": rows })))?;
        }
        match failed_count {
            0 if self.output.output == Format::Json => Ok(()),
            0 => print(&format!("{}, all as expected\n", pluralize(&count, "case", "cases"))),
            _ => Err(Failure::new(
                format!("not as expected: {failed_count} of {}", pluralize(&count, "case", "cases")),
                "fix the policy, or the case's expectations",
            )
            .at(location)),
        }
    }
}

/// The reason why cases cannot run, with the position in their file.
fn case_failure(error: &CaseError, file: &str) -> Failure {
    let location =
        error.position().map_or_else(|| file.to_string(), |(line, column)| format!("{file}:{line}:{column}"));
    let message = printable(&error.to_string());
    match error.hint() {
        Some(hint) => Failure::new(message, hint).at(location),
        None => Failure::plain(error.to_string()).at(location),
    }
}

fn result_text(result: &authoring::CaseResult) -> String {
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
            result_text(&authoring::CaseResult {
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
