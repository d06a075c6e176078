//! The cluster's settings as JSON.

use std::borrow::Cow;
use std::collections::BTreeMap;

use kernel::{SettingKey, Settings};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use crate::change::Warning;
use crate::policies::Difference;
use crate::units::Unit;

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
    /// The active settings for which the cluster uses another value than the one that is set.
    #[serde(default)]
    pub in_use: Vec<ValueInUse>,
    /// The next change; null if there is none.
    pub next: Option<SettingsNext>,
    /// The next narrower range of accepted versions; null if there is none.
    pub next_versions: Option<VersionsNext>,
}

/// A setting for which the cluster uses another value than the one that is set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ValueInUse {
    /// The key of the setting.
    pub key: String,
    /// The value that is set.
    pub set: u64,
    /// The value that the cluster uses.
    pub used: u64,
    /// Both values and the reason, for people. The wording may change.
    pub text: String,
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
    /// The value of a key once its scheduled change applies, as a config file's value is compared. `None` if the super
    /// does not know the key.
    pub fn latest(&self, key: &str) -> Option<String> {
        if let Some(next) = self.next_versions.as_ref().filter(|_| key == Settings::ACCEPT_VERSIONS) {
            return Some(next.accept_versions.clone());
        }
        let value = self.next.as_ref().and_then(|next| next.settings.get(key)).or_else(|| self.settings.get(key))?;
        Some(value.as_str().map_or_else(|| value.to_string(), Into::into))
    }
}

/// The JSON value of a setting's text.
pub fn value(key: &str, text: &str) -> Value {
    match text {
        // A reading may have the name `true`.
        _ if key == Settings::READING_NAMES => text.into(),
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        digits => digits.parse::<u64>().map_or_else(|_| text.into(), Value::from),
    }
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

/// Settings to change, either all or none.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetBody {
    /// Values by key, such as `round.interval_ms`: a whole number, `true` or `false`, or text.
    #[schema(value_type = Object)]
    pub settings: BTreeMap<String, Value>,
    /// Reason for the change log, at most 200 characters.
    #[serde(default)]
    pub reason: String,
}

/// An accepted change of settings.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct SettingsChanged {
    /// The first round to which the whole change applies.
    pub round: u64,
    /// Always 0: policies keep their memory.
    pub memory_empty: u64,
    /// Estimated time until that round begins, ms.
    pub applies_in_ms: u64,
    /// Effects of the change on members; empty if there are none.
    pub warnings: Vec<Warning>,
    /// The named settings for which the cluster uses another value than the one that is set. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub in_use: Vec<ValueInUse>,
}

/// The effects that a change of settings would have.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct SettingsPreview {
    /// The settings that would change, compared with the latest ones, which may be scheduled and not active yet.
    pub diff: Vec<Difference>,
    /// Effects of the change on members; empty if there are none.
    pub warnings: Vec<Warning>,
    /// The named settings for which the cluster would use another value than the one that is set. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub in_use: Vec<ValueInUse>,
    /// Confirms that enforcing checks would make no member down; absent for any other change or result.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}

/// A setting's number in words, beside the other settings; `None` if it has no unit.
pub fn readable(key: &str, number: u64, others: &Settings) -> Option<String> {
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
