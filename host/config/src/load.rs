//! Loads a config file, either for use or for display.

use std::path::Path;

use crate::read::{self, Values};
use crate::schema::schema;
use crate::{Config, ConfigError, ConfigProblem, SourceLocation, build, input};

/// The environment variables of this process that override config keys, or may be meant to.
pub fn environment() -> Vec<(String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.to_string_lossy().into_owned())))
        .filter(|(name, _)| name.to_ascii_uppercase().starts_with(read::PREFIX))
        .collect()
}

/// Reads and checks a config file, with the overrides in `env`.
pub fn load(path: &Path, env: &[(String, String)]) -> Result<Config, ConfigError> {
    parse(path, &read_source(path)?, env)
}

/// Maximum size of a config file: several times the largest configs of all its policies.
pub const FILE_BYTES: u64 = 4 << 20;

fn read_source(path: &Path) -> Result<String, ConfigError> {
    let problem = |message: String, hint: String| {
        ConfigError::new(vec![ConfigProblem { location: SourceLocation::File(path.into()), message, hint }])
    };

    input::read_text(path, FILE_BYTES).map_err(|error| {
        let kind = error.kind();
        let hint = if let Some(hint) = input::text_hint(&error) {
            hint.into()
        } else if input::is_too_large(&error) {
            "name the node's config file, such as node.toml".into()
        } else if kind == std::io::ErrorKind::IsADirectory {
            format!("name the file: {}", path.join("node.toml").display())
        } else if kind == std::io::ErrorKind::NotFound {
            "write one with `pingward init --role super`, or name it with --config FILE".into()
        } else if kind == std::io::ErrorKind::PermissionDenied {
            crate::paths::FORBIDDEN_HINT.into()
        } else {
            "check the path and its permissions".into()
        };
        problem(format!("cannot be read: {error}"), hint)
    })
}

/// Like [`load`], for text that was already read.
pub fn parse(path: &Path, source: &str, env: &[(String, String)]) -> Result<Config, ConfigError> {
    build::build(&mut Values::read(path, source, env))
}

/// Like [`load`], but also checks that all component files exist, because a new cluster needs them.
pub fn load_complete(path: &Path, env: &[(String, String)]) -> Result<Config, ConfigError> {
    let config = load(path, env)?;
    if config.missing_components.is_empty() { Ok(config) } else { Err(ConfigError::new(config.missing_components)) }
}

/// A key with its value and its source, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectiveValue {
    /// The full name with its section.
    pub key: &'static str,
    /// The value as TOML.
    pub text: String,
    /// `default`, or the line or the variable that sets it.
    pub source: String,
}

/// Every key that the file's role reads, with its value and its source.
pub fn explain(path: &Path, env: &[(String, String)]) -> Result<Vec<EffectiveValue>, ConfigError> {
    let mut values = Values::read(path, &read_source(path)?, env);
    let role = build::build(&mut values)?.role;

    let explained = schema().iter().filter(|entry| entry.roles.contains(&role)).map(|entry| {
        let (text, source) = match values.configured(&entry.name) {
            Some((value, location)) => {
                (value.without_secrets(entry.kind).to_string(), location.to_string().trim_end_matches(": ").into())
            }
            None => (entry.default.clone().unwrap_or_default(), "default".into()),
        };
        EffectiveValue { key: &entry.name, text, source }
    });
    Ok(explained.collect())
}
