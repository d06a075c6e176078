//! The health command, with which a follower tests its own service. See `reference/followers.md#health-command`.
//!
//! A task runs the command and publishes the latest [`Health`]. The role only reads that value, so no ping waits for a
//! command, and the simulation starts no process.

mod object;
mod output;
mod runner;

use api::checks::HealthView;
use api::members::reading_numbers;
use config::{CommandLine, HealthConfig};
use kernel::model::members::ReadingNames;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::watch;
use tokio::time::sleep;

pub use output::Output;
pub use runner::{HealthFailure, HealthRunner, Printed};

/// The latest result of the health command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Health {
    /// The first run has not ended.
    #[default]
    Pending,
    Passing(Output),
    Failing(HealthFailure),
}

impl Health {
    pub const fn is_passing(&self) -> bool {
        matches!(self, Self::Passing(_))
    }

    /// Why the follower answers no pings, in words that anybody may read; `None` if it answers.
    pub fn problem(&self) -> Option<String> {
        match self {
            Self::Pending => Some("the health command has not ended yet".into()),
            Self::Passing(_) => None,
            Self::Failing(failure) => Some(failure.public_text()),
        }
    }

    /// Like [`Self::problem`], with what the command printed. Only the node's owner may read it.
    pub fn problem_for_owner(&self) -> Option<String> {
        if let Self::Failing(failure) = self { Some(failure.to_string()) } else { self.problem() }
    }

    /// What anybody may read. `kept` has the cluster's readings, if a super has named them.
    pub(crate) fn public_view(&self, kept: Option<&ReadingNames>) -> HealthView {
        HealthView {
            ok: self.is_passing(),
            why: self.problem(),
            data: self.output().and_then(|output| output.data),
            readings: None,
            warnings: self.output().map(|output| output.warnings(kept)).unwrap_or_default(),
        }
    }

    /// Like [`Self::public_view`], with what the command printed.
    pub(crate) fn view_for_owner(&self, kept: Option<&ReadingNames>) -> HealthView {
        let readings = self.output().map(|output| reading_numbers(&output.readings));
        HealthView { why: self.problem_for_owner(), readings, ..self.public_view(kept) }
    }

    const fn output(&self) -> Option<&Output> {
        if let Self::Passing(output) = self { Some(output) } else { None }
    }
}

/// Runs the command again and again, and logs each change of its result.
pub(crate) async fn monitor(
    command: CommandLine,
    config: HealthConfig,
    health: watch::Sender<Health>,
    failures: Counter,
) {
    tracing::info!(%command, "running the health command; connecting as soon as it passes");
    let mut runner = HealthRunner::new(command, config.timeout);
    let mut has_passed = false;
    let mut logged_failure = None::<HealthFailure>;
    let mut logged_warnings = Vec::<String>::new();

    loop {
        let latest = match runner.run().await {
            Ok(output) => {
                if logged_failure.take().is_some() || !has_passed {
                    tracing::info!(data = output.data, "the health command passes; answering pings");
                }
                has_passed = true;

                let warnings = output.warnings(None);
                for why in warnings.iter().filter(|why| !logged_warnings.contains(*why)) {
                    tracing::warn!(why = why.as_str(), "ignoring output of the health command");
                }
                logged_warnings = warnings;
                Health::Passing(output)
            }
            Err(failure) => {
                failures.inc();
                if !logged_failure.as_ref().is_some_and(|logged| logged.is_like(&failure)) {
                    let effect = if has_passed { "answering no pings" } else { "not connecting" };
                    tracing::warn!(why = failure.to_string(), "{effect} until the health command passes");
                    logged_failure = Some(failure.clone());
                }
                Health::Failing(failure)
            }
        };

        health.send_if_modified(|health| std::mem::replace(health, latest) != *health);
        sleep(config.interval).await;
    }
}
