//! Keeps a check with a credential out of the log, which would publish it for good.

use kernel::model::policies::{LimitSettings, Slot};
use kernel::observe::checks::exposure::Credential;
use kernel::observe::checks::secret::PLACEHOLDER;
use policy::{Admitted, Finding};

use super::{PolicyError, PolicyManager, sample_request};

/// The admission check that a request can waive by declaring its config public.
pub const CREDENTIAL_CHECK: &str = "credential";

impl PolicyManager {
    /// Why this check must not be stored. Alerts and logs repeat the finding, so it quotes no value.
    pub(super) async fn find_new_credential(
        &self,
        check: &Admitted,
        config: &str,
        limits: LimitSettings,
    ) -> Result<Option<Finding>, PolicyError> {
        let Some(request) = sample_request(check.policy.clone(), config).await else {
            let message = "the check has built no request, so its headers cannot be examined".into();
            let hint = "try it with `pingward check URL`, and stage it again".into();
            return Ok(Some(Finding { check: "request", message, hint }));
        };
        let found = request.credentials();
        if found.is_empty() {
            return Ok(None);
        }

        let published = self.published_credentials(limits).await?;
        let Some(new) = found.iter().find(|credential| !published.contains(credential)) else { return Ok(None) };
        Ok(Some(Finding {
            check: CREDENTIAL_CHECK,
            message: format!("{new} seems to contain a credential, and would become public"),
            hint: format!(
                "write {PLACEHOLDER} in place of the credential, and put that into each super's `checks.secret_file`; if \
                 the value is no secret, declare it public when you stage the policy, before a config file names it"
            ),
        }))
    }

    /// The credentials of the checks that the cluster has. Refusing them again would hide nothing, and block other changes.
    async fn published_credentials(&self, limits: LimitSettings) -> Result<Vec<Credential>, PolicyError> {
        let stored: Vec<_> = self.inner.group.read(|state| {
            let checks = state.policies.values().filter(|row| row.slot == Slot::Check);
            checks
                .filter_map(|row| Some((state.policies.components.get(&row.component).cloned()?, row.config.clone())))
                .collect()
        });

        let mut credentials = Vec::new();
        for (bytes, config) in stored {
            // The loader may not have the policy yet, as just after a start.
            if let Ok(check) = self.admit_to_sandbox(Slot::Check, bytes, config.clone(), limits).await?
                && let Some(request) = sample_request(check.policy, &config).await
            {
                credentials.extend(request.credentials());
            }
        }
        Ok(credentials)
    }
}
