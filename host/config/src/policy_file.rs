//! A file for `policy apply`. It has the keys of a `node.toml`, but needs none except those of one policy.

use std::collections::BTreeMap;
use std::path::Path;

use kernel::Settings;
use kernel::model::policies::Slot;

use crate::read::Values;
use crate::schema::{Scope, schema};
use crate::{ConfigError, PolicySource, build};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyFile {
    /// The slots that the file names, at least one.
    pub policies: BTreeMap<Slot, PolicySource>,
    /// The cluster settings that it names, each with its value as the cluster writes it.
    pub settings: Vec<(&'static str, String)>,
    /// Its other keys, which only a node reads.
    pub node_keys: Vec<&'static str>,
}

impl PolicyFile {
    /// No variable overrides a key, so the same file means the same on every machine.
    pub fn parse(path: &Path, source: &str) -> Result<Self, ConfigError> {
        let mut values = Values::read(path, source, &[]);
        let policies = build::named_policies(&mut values);
        let mut file = Self { policies, settings: Vec::new(), node_keys: Vec::new() };

        // Settings are not checked against each other, because the cluster has values for those that the file omits.
        let mut settings = Settings::default();
        for key in schema().iter().filter(|key| !key.name.starts_with("policy.")) {
            let Some((value, _)) = values.configured(&key.name) else { continue };
            if key.scope != Scope::Cluster {
                file.node_keys.push(&key.name);
            } else if let Err(error) = settings.set_unchecked(&key.name, &value.to_bare_string()) {
                values.report(&key.name, format!("`{}`: {error}", key.name), "");
            } else {
                file.settings.extend(settings.value(&key.name).map(|value| (key.name.as_str(), value)));
            }
        }

        if values.problems.is_empty() { Ok(file) } else { Err(ConfigError::new(values.problems)) }
    }
}
