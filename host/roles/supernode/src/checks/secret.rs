//! Loads this super's secret for checks, and examines how a new check uses it.

use config::{Config, SecretFileError, read_secret};
use kernel::observe::checks::secret::PLACEHOLDER;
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
    pub(super) async fn secret_warning(&self, check: PreparedPolicy, config: &str) -> Option<String> {
        let request = sample_request(check, config).await?;
        if !self.inner.context.engine.prober.lacks_secret_for(&request) {
            return None;
        }

        Some(format!(
            "the check uses {PLACEHOLDER}, but this super has no secret, so its checks would not count; set \
             `checks.secret_file` to a readable file on each super, and reload them"
        ))
    }
}
