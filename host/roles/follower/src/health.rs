//! The health command, with which a follower tests its own service. See `reference/followers.md#health-command`.
//!
//! A task runs the command and publishes the latest [`Health`]. The role only reads that value, so no ping waits for a
//! command, and the simulation starts no process.

mod runner;

use api::view::HealthView;
use config::{CommandLine, HealthConfig};
use prometheus_client::metrics::counter::Counter;
pub use runner::{HealthFailure, HealthRunner};
use tokio::sync::watch;
use tokio::time::sleep;

/// The latest result of the health command.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Health {
    /// The first run has not ended.
    #[default]
    Pending,
    Passing {
        /// The number that the command printed.
        data: Option<u64>,
    },
    Failing(HealthFailure),
}

impl Health {
    pub const fn is_passing(&self) -> bool {
        matches!(self, Self::Passing { .. })
    }

    /// Why the follower answers no pings, in words that anybody may read; `None` if it answers.
    pub fn problem(&self) -> Option<String> {
        match self {
            Self::Pending => Some("the health command has not ended yet".into()),
            Self::Passing { .. } => None,
            Self::Failing(failure) => Some(failure.public_text()),
        }
    }

    /// Like [`Self::problem`], with what the command printed. Only the node's owner may read it.
    pub fn problem_for_owner(&self) -> Option<String> {
        if let Self::Failing(failure) = self { Some(failure.to_string()) } else { self.problem() }
    }
}

impl From<&Health> for HealthView {
    fn from(health: &Health) -> Self {
        let data = if let Health::Passing { data } = health { *data } else { None };
        Self { ok: health.is_passing(), why: health.problem(), data }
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

    loop {
        let latest = match runner.run().await {
            Ok(data) => {
                if logged_failure.take().is_some() || !has_passed {
                    tracing::info!(data, "the health command passes; answering pings");
                }
                has_passed = true;
                Health::Passing { data }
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
