//! Runs a follower's health command, and shows what it printed after a warning or an error.

use api::members::{reading_numbers, readings_text};
use config::{CommandLine, Config};
use follower::health::{HealthFailure, HealthRunner, Output, Printed};
use kernel::base::plain;

use super::{Finding, Verdict};

const CHECK: &str = "health";
/// The lines that are shown from the end of each output.
const SHOWN_LINES: usize = 20;

/// One run of the health command.
pub(super) struct HealthRun {
    result: Result<Output, HealthFailure>,
    printed: Printed,
}

impl HealthRun {
    /// `None` if the config has no health command.
    pub(super) async fn of(config: &Config) -> Option<Self> {
        let mut runner = HealthRunner::new(config.health.command.clone()?, config.health.timeout);
        let (result, printed) = runner.run_and_show().await;
        Some(Self { result, printed })
    }

    /// Takes the findings about the command out of `of_node`. A running follower also knows the cluster's readings, but
    /// its last run may have printed something else.
    pub(super) fn findings(self, of_node: &mut Vec<Finding>) -> Vec<Finding> {
        let mut findings = match &self.result {
            Ok(output) => {
                let mut findings = vec![Finding::ok(CHECK, describe_pass(output))];
                findings.extend(output.warnings(None).iter().map(|warning| lost_output(warning)));
                findings
            }
            Err(failure) => vec![Finding::problem(CHECK, failure.to_string(), failure_hint(failure))],
        };

        let mut of_last_run: Vec<Finding> = of_node.extract_if(.., |finding| finding.check == CHECK).collect();
        of_last_run.retain(|finding| findings.iter().all(|known| known.detail != finding.detail));

        let is_flawless =
            self.result.is_ok_and(|output| output.is_all_usable()) && self.printed.stderr.trim().is_empty();
        let first_bad = findings.iter().position(|finding| finding.verdict != Verdict::Ok);
        if let Some(finding) = findings.get_mut(first_bad.unwrap_or(0))
            && !(is_flawless && of_last_run.is_empty())
        {
            finding.printed = printed_lines(&self.printed);
        }

        for finding in of_last_run {
            findings.push(Finding { detail: format!("at the node's last run: {}", finding.detail), ..finding });
        }
        findings
    }
}

fn failure_hint(failure: &HealthFailure) -> String {
    match failure {
        HealthFailure::CannotRun(_) => format!("correct follower.health_command: {}", CommandLine::START_HINT),
        HealthFailure::Ended { .. } => "repair the service; the node answers no pings until then".into(),
        HealthFailure::TimedOut { .. } => "repair the service, or raise follower.health_timeout_ms".into(),
    }
}

fn describe_pass(output: &Output) -> String {
    match output.data {
        Some(data) => format!("the health command passes, and its data is {data}"),
        None if output.readings.is_empty() => "the health command passes".into(),
        None => format!(
            "the health command passes, with {}; supers keep the readings that readings.names lists",
            readings_text(&reading_numbers(&output.readings))
        ),
    }
}

/// The finding for a warning about the output of the health command.
pub(super) fn lost_output(warning: &str) -> Finding {
    let hint = "change what follower.health_command prints, or ask the operator about readings.names";
    Finding::warning(CHECK, plain::line(warning), hint)
}

/// The last lines of each output, each after the name of that output.
fn printed_lines(printed: &Printed) -> Vec<String> {
    let mut all = Vec::new();
    for (name, text) in [("stdout", &printed.stdout), ("stderr", &printed.stderr)] {
        let lines: Vec<&str> = text.lines().filter(|line| !line.trim().is_empty()).collect();
        let skipped = lines.len().saturating_sub(SHOWN_LINES);
        if skipped > 0 {
            all.push(format!("{name}: …"));
        }
        all.extend(lines.iter().skip(skipped).map(|line| format!("{name}: {}", plain::line(line))));
    }
    all
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use config::Role;

    use super::*;

    #[tokio::test]
    async fn the_health_command_runs() {
        let mut config = Config::in_memory(Role::Follower, "f", Path::new(""));
        assert!(HealthRun::of(&config).await.is_none());

        for (words, verdict, text, printed) in [
            (&["echo", "7"][..], Verdict::Ok, "its data is 7", ""),
            (&["echo", r#"{"temp":-3.5}"#], Verdict::Ok, "temp -3.5", ""),
            (&["echo", r#"{"temp":NaN}"#], Verdict::Ok, "passes", r#"stdout: {"temp":NaN}"#),
            (&["echo", "21.4"], Verdict::Warning, "not a whole number", "stdout: 21.4"),
            (&["sh", "-c", "echo no sensor >&2"], Verdict::Ok, "passes", "stderr: no sensor"),
            (&["sh", "-c", "echo down; false"], Verdict::Problem, "exited with code 1", "stdout: down"),
            (&["echo 7"], Verdict::Problem, "each argument separately", ""),
        ] {
            let words: Vec<String> = words.iter().map(ToString::to_string).collect();
            config.health.command = CommandLine::new(&words, Path::new(""));
            let finding = HealthRun::of(&config).await.unwrap().findings(&mut Vec::new()).pop().unwrap();
            assert!(finding.verdict == verdict && finding.text().contains(text), "{finding:?}");
            assert_eq!(finding.printed.concat(), printed);
        }
    }
}
