//! The cluster's settings as JSON.

use std::borrow::Cow;
use std::collections::BTreeMap;

use kernel::{SettingKey, Settings, State};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::{Difference, Unit};

/// The cluster's settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SettingsView {
    /// Version of the settings, which increases with each change.
    pub version: u64,
    /// The active settings, by key.
    #[schema(value_type = Object)]
    pub settings: BTreeMap<Cow<'static, str>, Value>,
    /// The active settings that have a unit, in words: `30 %`, `1 min 40 s`, `64 MiB`. If 0 stands for a derived value,
    /// this is the derived value.
    pub readable: BTreeMap<String, String>,
    /// The next change; null if there is none.
    pub next: Option<SettingsNext>,
    /// The next narrower range of accepted versions; null if there is none.
    pub next_versions: Option<VersionsNext>,
}

/// A scheduled range of accepted protocol versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VersionsNext {
    /// The first round in which it applies.
    pub round: u64,
    /// The range of versions.
    pub accept_versions: String,
}

/// A scheduled change of settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct SettingsNext {
    /// The first round in which it applies.
    pub round: u64,
    /// Only the keys that change.
    #[schema(value_type = Object)]
    pub settings: BTreeMap<Cow<'static, str>, Value>,
    /// The same keys, with their old and new values.
    pub diff: Vec<Difference>,
}

impl SettingsView {
    /// Reads the settings from the state.
    pub fn of(state: &State) -> Self {
        let active = &state.meta.settings;
        let settings = values(active);
        let next = state.meta.settings_next.as_ref().map(|(round, next)| {
            let mut changed = values(next);
            changed.retain(|key, value| settings.get(key) != Some(value));
            SettingsNext { round: round.0, settings: changed, diff: Difference::of_settings(active, next) }
        });

        let versions = state.meta.versions_next.as_ref();
        let next_versions =
            versions.map(|(round, range)| VersionsNext { round: round.0, accept_versions: range.to_string() });

        let in_words =
            |key: &SettingKey| Some((key.name.into(), readable(key.name, active.number(key.name)?, active)?));
        let readable = Settings::KEYS.iter().filter_map(in_words).collect();

        Self { version: state.meta.settings_version, settings, readable, next, next_versions }
    }
}

fn values(settings: &Settings) -> BTreeMap<Cow<'static, str>, Value> {
    settings.entries().into_iter().map(|(key, text)| (key.into(), value(key, &text))).collect()
}

/// The JSON value of a setting's text.
pub(super) fn value(key: &str, text: &str) -> Value {
    match text {
        // A reading may have the name `true`.
        _ if key == Settings::READING_NAMES => text.into(),
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        digits => digits.parse::<u64>().map_or_else(|_| text.into(), Value::from),
    }
}

/// A setting's number in words, beside the other settings; `None` if it has no unit.
pub(super) fn readable(key: &str, number: u64, others: &Settings) -> Option<String> {
    let unit = Unit::of_key(key)?;
    let effective = match (key, number) {
        ("round.ping_timeout_ms", 0) => Settings { ping_timeout_ms: 0, ..others.clone() }.timeout_ms(),
        ("checks.timeout_ms", 0) => Settings { checks_timeout_ms: 0, ..others.clone() }.check_timeout_ms(),
        ("guardrails.ban_rounds_max", 0) => Settings { ban_rounds_max: 0, ..others.clone() }.longest_ban_rounds(),
        ("statements.rounds" | "guardrails.notice_rounds" | "guardrails.maintenance_minutes", 0) => {
            return Some("none".into());
        }
        _ => number,
    };

    Some(unit.readable(effective, others.interval_ms))
}

/// The settings that are numbers, booleans or words: all except `cluster.accept_versions` and `readings.names`.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SettingKeys {
    /// One entry for each setting.
    pub settings: Vec<SettingKeyView>,
}

/// The meaning and the bounds of a setting.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SettingKeyView {
    /// The key, such as `round.interval_ms`.
    pub name: Cow<'static, str>,
    /// What it means, with its unit.
    pub meaning: Cow<'static, str>,
    /// `rounds`, `ms`, `minutes`, `days`, `bp` (hundredths of a percent), `milli` (thousandths) or `bytes`; null for
    /// counts, booleans and words.
    pub unit: Option<Cow<'static, str>>,
    /// Smallest value; booleans are 0 and 1. If the default is 0, the value 0 is valid as well.
    pub min: u64,
    /// Largest value.
    pub max: u64,
    /// The value of a new cluster.
    pub default: u64,
    /// The values of a setting that is a word, such as `checks.mode`; otherwise empty. `min`, `max` and `default` are then
    /// positions in this list.
    pub words: Vec<String>,
}

impl SettingKeys {
    /// The settings of this release.
    pub fn all() -> Self {
        let view = |key: &SettingKey| SettingKeyView {
            name: key.name.into(),
            meaning: key.doc.into(),
            unit: Unit::of_key(key.name).map(|unit| unit.name().into()),
            min: key.min,
            max: key.max,
            default: key.default,
            words: key.words.iter().map(ToString::to_string).collect(),
        };
        Self { settings: Settings::KEYS.iter().map(view).collect() }
    }
}
