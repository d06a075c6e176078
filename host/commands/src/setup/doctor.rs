//! `doctor`: checks a node and its machine, and repairs file modes.

mod backup;
mod data_files;
mod differences;
mod files;
mod health;
mod history;
mod network;
mod service;
mod sets;
mod system;
mod url;

use std::fs::Permissions;
use std::io::IsTerminal as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use config::{self, Config, Role};
use serde::Serialize;
use serde_json::json;

use self::health::HealthRun;
use crate::client::printable;
use crate::failure::Failure;
use crate::options::output::{Format, OutputOptions};
use crate::text::{is_yes, note, pluralize, write_note};
use crate::{block_on, renaming};

/// Check a node and its machine, and say how to fix problems
///
/// It checks file modes, data files, history, disk, limits, ports, clock, versions and the service. For a running
/// super, it shows the age of the last backup, and the differences between the config file and the cluster.
///
/// The node may be running or not. A super calls back to check that its port can be reached from outside. For a
/// follower, the command runs the health command, and asks a super to check the service now. It changes nothing but file
/// modes, and shows these changes first. The exit code is 1 if a problem remains.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward doctor --config follower-1/node.toml
  pingward doctor --fix")]
pub struct Doctor {
    /// The node's config file
    #[arg(long, value_name = "FILE", default_value = "node.toml")]
    config: PathBuf,
    /// Repair file modes without asking
    #[arg(long)]
    fix: bool,
    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    Ok,
    /// The node works, but may get into trouble.
    Warning,
    /// The node cannot do its work.
    Problem,
}

/// The result of one check.
#[derive(Debug, Serialize)]
struct Finding {
    check: &'static str,
    verdict: Verdict,
    detail: String,
    /// The lines that a command has printed, if they may show the cause.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    printed: Vec<String>,
    hint: Option<String>,
    /// A file, and the mode that solves the problem.
    #[serde(skip)]
    repair: Option<(PathBuf, u32)>,
}

impl Finding {
    fn ok(check: &'static str, detail: impl Into<String>) -> Self {
        Self { check, verdict: Verdict::Ok, detail: detail.into(), printed: Vec::new(), hint: None, repair: None }
    }

    fn warning(check: &'static str, detail: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { verdict: Verdict::Warning, hint: Some(renaming::hint(&hint.into())), ..Self::ok(check, detail) }
    }

    fn problem(check: &'static str, detail: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { verdict: Verdict::Problem, ..Self::warning(check, detail, hint) }
    }

    fn text(&self) -> String {
        let verdict = match self.verdict {
            Verdict::Ok => "ok",
            Verdict::Warning => "warning",
            Verdict::Problem => "PROBLEM",
        };
        let hint = self.hint.as_ref().map(|hint| format!("{:20}hint: {}\n", "", printable(hint)));
        let printed: String = self.printed.iter().map(|line| format!("{:20}{line}\n", "")).collect();
        format!("{verdict:9}{:11}{}\n{printed}{}", self.check, printable(&self.detail), hint.unwrap_or_default())
    }
}

impl Doctor {
    pub fn run(self) -> Result<ExitCode, Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<ExitCode, Failure> {
        let config = config::load(&self.config, &config::environment())?;
        // This comes first, because the checks of the network need the key.
        self.repair(&config);

        let mut findings =
            vec![Finding::ok("config", format!("{}, a {} of `{}`", config.name, config.role, config.cluster_id))];
        findings
            .extend(config.warnings.iter().map(|warning| Finding::warning("config", warning, "correct or remove it")));
        findings.extend(files::check(&config));

        // A problem with these files would be reported twice.
        if findings.iter().all(|finding| finding.verdict != Verdict::Problem)
            && let Err(error) = server::check_start(&config).await
        {
            findings.push(Finding { verdict: Verdict::Problem, ..Finding::ok("config", error.to_string()) });
        }

        findings.extend(data_files::check(&config));
        findings.extend(system::check(&config).await);

        let health = if config.role == Role::Follower { HealthRun::of(&config).await } else { None };
        let mut of_network = network::check(&config).await?;
        findings.extend(health.into_iter().flat_map(|run| run.findings(&mut of_network)));
        findings.extend(of_network);

        let count = |verdict| findings.iter().filter(|finding| finding.verdict == verdict).count();
        let problems = count(Verdict::Problem);
        let warnings = count(Verdict::Warning);
        self.output.print(&json!({ "findings": findings, "problems": problems, "warnings": warnings }), |_| {
            let lines: String = findings.iter().map(Finding::text).collect();
            format!(
                "{lines}\n{}, {}\n",
                pluralize(&problems, "problem", "problems"),
                pluralize(&warnings, "warning", "warnings")
            )
        })?;
        Ok(if problems == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn repair(&self, config: &Config) {
        let can_ask = self.output.output == Format::Table && std::io::stdin().is_terminal();
        for finding in files::check(config).into_iter().filter(|_| self.fix || can_ask) {
            let Some((file, mode)) = finding.repair else { continue };
            note(&format!("{}; the repair is: chmod {mode:o} {}", finding.detail, file.display()));

            if !self.fix {
                write_note("Repair it? [y/N] ");
            }
            if self.fix || is_yes(&mut std::io::stdin().lock()) {
                match std::fs::set_permissions(&file, Permissions::from_mode(mode)) {
                    Ok(()) => note("repaired"),
                    Err(error) => note(&format!("the repair failed: {error}")),
                }
            }
        }
    }
}
