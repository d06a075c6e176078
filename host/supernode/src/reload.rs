//! Applies a changed config file to a running super.

use config::Config;
use futures_util::future::BoxFuture;
use server::{Reloaded, Replica};
use tokio_util::sync::CancellationToken;

use crate::SuperPart;
use crate::group::GroupError;
use crate::policy_manager::{PolicyError, ProposalResult, ReloadResult};

impl Replica for SuperPart {
    fn stopped(&self) -> CancellationToken {
        self.group.stopped()
    }

    fn wait_for_state(&self) {
        self.group.read(|_| ());
    }

    fn reload<'a>(&'a self, config: &'a Config, is_watched: bool) -> BoxFuture<'a, Reloaded> {
        Box::pin(self.reload_and_log(config, is_watched))
    }
}

impl SuperPart {
    /// Applies changed policies and settings of a config, and retries policies that could not be prepared.
    pub async fn apply_config(&self, config: &Config) -> Result<ReloadResult, PolicyError> {
        self.checks.reload_authorities();
        self.policies.retry_failed().await?;
        self.policies.apply_file(config).await
    }

    async fn reload_and_log(&self, config: &Config, is_watched: bool) -> Reloaded {
        self.listed.set(config);
        if self.checks.configure(config) {
            tracing::info!("the networks or ports of checks changed; they apply from the next round");
        }
        let is_in_group = self.group.members().is_ok_and(|members| members.len() > 1);
        let reloaded = if is_watched && is_in_group {
            self.policies.apply_file_edits(config).await
        } else {
            self.apply_config(config).await
        };
        let has_no_answer = matches!(reloaded, Err(PolicyError::Group(GroupError::NoLeader | GroupError::Unknown)));
        match reloaded {
            Ok(reload) => {
                for change in &reload.settings {
                    tracing::info!(change, "cluster setting changed; it applies from the round after the next one");
                }
                let slots_with = |matches: fn(&ProposalResult) -> bool| {
                    let slots =
                        reload.slots.iter().filter(|(_, outcome)| matches(outcome)).map(|(slot, _)| slot.name());
                    slots.collect::<Vec<_>>().join(", ")
                };
                let scheduled = slots_with(|outcome| matches!(outcome, ProposalResult::Scheduled(_)));
                let waiting = slots_with(|outcome| matches!(outcome, ProposalResult::Waiting(_)));
                let refused = slots_with(|outcome| matches!(outcome, ProposalResult::Refused { .. }));
                let (settings, settings_refused) = (reload.settings.len(), reload.settings_refused.is_some());
                tracing::info!(scheduled, waiting, refused, settings, settings_refused, "config file reloaded");
            }
            Err(error) => tracing::error!(%error, "cannot apply the config file"),
        }
        if has_no_answer { Reloaded::NoAnswer } else { Reloaded::Decided }
    }
}
