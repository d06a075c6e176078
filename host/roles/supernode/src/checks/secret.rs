//! Loads this super's secret for checks, and examines how a new check uses it.

use config::{Config, SecretFileError, read_secret};
use kernel::checks::secret::PLACEHOLDER;
use policy::PreparedPolicy;

use super::Checker;
use crate::policy_manager::sample_request;

impl Checker {
    /// An unreadable file also ends the use of the earlier secret, because the services may no longer accept it.
    pub(super) fn load_secret(&self, config: &Config) {
        let secret = config.check_secret_file.as_deref().map(read_secret).transpose().unwrap_or_else(|error| {
            tracing::error!(%error, hint = SecretFileError::HINT, "checks that need the secret do not count");
            None
        });
        self.inner.context.engine.prober.set_secret(secret);
    }

    /// Warns an operator who stages this check if this super lacks its credential.
    pub async fn secret_warnings(&self, check: PreparedPolicy, config: &str) -> Vec<String> {
        let Some(request) = sample_request(check, config).await else { return Vec::new() };
        if !self.inner.context.engine.prober.lacks_secret_for(&request) {
            return Vec::new();
        }

        vec![format!(
            "the check uses {PLACEHOLDER}, but this super has no secret, so its checks would not count; set \
             `checks.secret_file` to a readable file on each super, and reload them"
        )]
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kernel::policies::interface::Slot;
    use kernel::{AuthMethod, FeatureLevel, Settings, testing};
    use local::tasks::Tasks;
    use net::keys::NodeKey;

    use crate::group::{self, Disks};
    use crate::policy_manager::PolicyManager;

    #[tokio::test]
    async fn a_check_with_a_secret_or_two_requests_needs_level_8() {
        let tasks = Tasks::new();
        let disks = Disks::memory();
        let node = NodeKey::from_seed(&[1; 32]).id();
        let store = Arc::new(disks.open(1 << 20).unwrap());
        let creation = testing::creation(node, Settings::default(), 0);
        let (group, _) = group::open_single(&disks, store, creation, Arc::default(), &tasks).await.unwrap();
        let policies = PolicyManager::new(group.clone(), node, policy::Engine::new().unwrap());

        let component = config::builtin::find("check-http").unwrap().component;
        let two_requests = format!(r#"{{"files":{{"/a":"{:064}"}},"max_age":1}}"#, 0);
        let stage =
            |config| policies.stage_candidate(Slot::Check, component.into(), config, false, AuthMethod::Socket, None);

        for (level, is_accepted) in [(FeatureLevel::SEVEN, false), (FeatureLevel::EIGHT, true)] {
            group.propose(testing::raise_level(level, group.now_ms())).await.unwrap().unwrap();
            stage("{}").await.unwrap().unwrap();
            assert_eq!(stage(r#"{"path":"/{secret}"}"#).await.is_ok(), is_accepted);
            assert_eq!(stage(&two_requests).await.is_ok(), is_accepted);
        }
        tasks.kill();
    }
}
