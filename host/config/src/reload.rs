//! Which changes of the config file apply to a running node.

use crate::schema::schema;
use crate::{Config, Role, keys};

/// Keys of [`Config`] that apply without a restart.
const RELOADED: [&str; 5] = [
    keys::VALIDATORS.name,
    keys::ALLOW_NETWORKS.name,
    keys::ALLOW_PORTS.name,
    keys::SECRET_FILE.name,
    keys::ADMIN_TOKEN.name,
];

impl Config {
    /// Copies the admin token's switch and the TLS certificate from `new`. Turning TLS on or off needs a restart.
    pub fn adopt_access(&mut self, new: &Self) {
        self.admin_token = new.admin_token;
        if self.tls.is_some() && new.tls.is_some() {
            self.tls.clone_from(&new.tls);
        }
    }

    /// The keys whose new value applies only after a restart.
    pub fn keys_needing_restart(&self, new: &Self) -> Vec<&'static str> {
        let mut keys = self.changed_node_settings(new);
        keys.retain(|key| schema().iter().any(|entry| entry.name == *key && entry.roles.contains(&self.role)));
        // A running super knows its group from the log, and reloads the list of the supers that may join.
        keys.retain(|key| self.role != Role::Super || *key != keys::SUPERS.name);
        keys
    }

    /// The node settings whose value differs in `new`, except those that every reload applies.
    pub(crate) fn changed_node_settings(&self, new: &Self) -> Vec<&'static str> {
        let service = |config: &Self| config.service.clone().unwrap_or_default();
        let old_service = service(self);
        let new_service = service(new);
        // A reload replaces a certificate, but does not switch TLS on or off.
        let switches_tls = self.tls.is_some() != new.tls.is_some();

        let mut keys = self.compare_fields(new);
        keys.extend([
            (keys::ADVERTISE.name, self.advertise != new.advertise),
            (keys::SERVICE_PORT.name, old_service.port != new_service.port),
            (keys::SERVICE_PATH.name, old_service.path != new_service.path),
            (keys::SERVICE_NAME.name, old_service.name != new_service.name),
            (keys::SERVICE_TLS.name, old_service.scheme != new_service.scheme),
            (keys::TLS_CERT.name, switches_tls),
            (keys::TLS_KEY.name, switches_tls),
        ]);

        keys.into_iter().filter(|(key, differs)| *differs && !RELOADED.contains(key)).map(|(key, _)| key).collect()
    }
}
