//! Applies a changed config file to a running super.

use config::Config;
use futures_util::future::BoxFuture;
use server::{NotLoaded, Replica};
use tokio_util::sync::CancellationToken;

use crate::SuperPart;
use crate::policy_manager::{PolicyError, ProposalResult, ReloadResult};

impl Replica for SuperPart {
    fn stopped(&self) -> CancellationToken {
        self.group.stopped()
    }

    fn wait_for_state(&self) {
        self.group.read(|_| ());
    }

    fn reload<'a>(&'a self, config: &'a Config) -> BoxFuture<'a, ()> {
        Box::pin(self.reload_and_log(config))
    }

    fn set_not_loaded(&self, not_loaded: Option<NotLoaded>) {
        self.policies.set_not_loaded(not_loaded);
    }
}

impl SuperPart {
    /// Applies changed policies and settings of a config, and retries policies that could not be prepared.
    pub async fn apply_config(&self, config: &Config) -> Result<ReloadResult, PolicyError> {
        self.checks.reload_authorities();
        self.policies.retry_failed().await?;
        self.policies.reload_file(config).await
    }

    async fn reload_and_log(&self, config: &Config) {
        self.listed.set(config);
        if self.checks.configure(config) {
            tracing::info!("the networks or ports of checks changed; they apply from the next round");
        }

        match self.apply_config(config).await {
            Ok(reload) => {
                let slots_with = |matches: fn(&ProposalResult) -> bool| {
                    let slots =
                        reload.slots.iter().filter(|(_, outcome)| matches(outcome)).map(|(slot, _)| slot.name());
                    slots.collect::<Vec<_>>().join(", ")
                };

                let scheduled = slots_with(|outcome| matches!(outcome, ProposalResult::Scheduled(_)));
                let waiting = slots_with(|outcome| matches!(outcome, ProposalResult::Waiting(_)));
                let refused = slots_with(|outcome| matches!(outcome, ProposalResult::Refused { .. }));
                tracing::info!(scheduled, waiting, refused, settings = reload.settings, "config file reloaded");
            }
            Err(error) => tracing::warn!(%error, "cannot apply the config file yet; retrying"),
        }
    }
}
