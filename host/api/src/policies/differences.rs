//! What changes if a policy replaces another one, or if settings change.

use std::collections::BTreeSet;

use kernel::base::format::abridged_list;
use kernel::base::plain;
use kernel::model::policies::{Description, PolicyRow};
use kernel::{Digest, Settings};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use utoipa::ToSchema;

use super::builtin_docs::{self, Docs};
use crate::settings;
use crate::units::Unit;

/// Maximum bytes of a value in a text. `old` and `new` are complete.
const VALUE_BYTES: usize = 80;
/// Maximum number of reasons in the description of a policy, which can have 1,000.
const MAX_REASONS: usize = 32;
/// The key of the difference between two components.
pub const COMPONENT_KEY: &str = "(component)";

/// A value that changes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Difference {
    /// The setting, or the key of the policy's config. The keys of nested tables are joined with dots. `(component)`
    /// stands for the code of the policy.
    pub key: String,
    /// The value before. For a key that was left out, this is its default, or null if that is not known.
    pub old: Value,
    /// The value after, in the same way.
    pub new: Value,
    /// One line for people, such as `ban: 5 → 40 (50 s → 6 min 40 s)`. Rounds are converted with the interval of that time.
    pub text: String,
    /// What the key means; null if that is not known.
    pub meaning: Option<String>,
    /// `text` without the hashes of two components, if their names or versions tell them apart; otherwise missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub short_text: Option<String>,
    /// Whether only the replaced kind of policy has this key; missing if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub obsolete: bool,
}

/// One side of a difference.
struct Side {
    value: Value,
    /// The value with its unit in words, if that says more than the number.
    readable: Option<String>,
    /// The text for a missing value.
    missing: &'static str,
}

impl Side {
    fn text(&self) -> String {
        let text = match &self.value {
            Value::Null => return self.missing.into(),
            Value::String(text) if !text.is_empty() => text.clone(),
            Value::String(_) | Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
                self.value.to_string()
            }
        };
        plain::shortened(&text, VALUE_BYTES)
    }
}

impl Difference {
    fn new(key: &str, old: Side, new: Side, meaning: Option<&str>) -> Self {
        let from = old.text();
        let to = new.text();
        let readable = match (old.readable, new.readable) {
            (None, None) => String::new(),
            (old, new) => format!(" ({} → {})", old.as_ref().unwrap_or(&from), new.as_ref().unwrap_or(&to)),
        };

        let text = format!("{}: {from} → {to}{readable}", plain::shortened(key, VALUE_BYTES));
        Self {
            key: key.into(),
            old: old.value,
            new: new.value,
            text,
            meaning: meaning.map(Into::into),
            ..Self::default()
        }
    }

    /// The difference of one setting, from its values as text. `before` and `after` have the other settings.
    pub fn of_setting(key: &str, (old, before): (&str, &Settings), (new, after): (&str, &Settings)) -> Self {
        let side = |text, others| {
            let value = settings::value(key, text);
            let readable = value.as_u64().and_then(|number| settings::readable(key, number, others));
            Side { value, readable, missing: "none" }
        };
        let meaning = Settings::KEYS.iter().find(|known| known.name == key).map(|known| known.doc);
        let meaning = if key == Settings::READING_NAMES { Some(Settings::READING_NAMES_DOC) } else { meaning };
        Self::new(key, side(old, before), side(new, after), meaning)
    }

    /// The settings that differ, in the order of their table.
    pub fn of_settings(before: &Settings, after: &Settings) -> Vec<Self> {
        let pairs = before.entries().into_iter().zip(after.entries()).filter(|(old, new)| old != new);
        pairs.map(|((key, old), (_, new))| Self::of_setting(key, (&old, before), (&new, after))).collect()
    }

    /// What changes if `new` replaces `old`. `None` is a slot without a policy.
    pub fn of_policies(old: Option<PolicyParts<'_>>, new: Option<PolicyParts<'_>>, settings: &Settings) -> Vec<Self> {
        let name = |policy: Option<PolicyParts<'_>>| policy.map(|policy| policy.description.name.clone());
        let is_same_name = name(old) == name(new);

        let mut differences = Vec::new();
        if old.map(|old| old.component) != new.map(|new| new.component) {
            let side = |policy: Option<PolicyParts<'_>>| Side {
                value: policy.map_or(Value::Null, |policy| policy.component_text().into()),
                readable: None,
                missing: "none",
            };
            let difference = Self::new(COMPONENT_KEY, side(old), side(new), Some("the code of the policy"));
            let titles = old.map(PolicyParts::title).zip(new.map(PolicyParts::title)).filter(|(old, new)| old != new);
            let short_text = titles.map(|(old, new)| format!("{COMPONENT_KEY}: {old} → {new}"));
            differences.push(Self { short_text, ..difference });
        }

        let Some(new) = new else { return differences };
        let old = old.map(|old| Config::of(old, settings.interval_ms)).unwrap_or_default();
        let new = Config::of(new, settings.interval_ms);

        // A key that only another kind of policy has does not return to a default: it no longer exists.
        let missing = if is_same_name { "default" } else { "none" };
        for key in old.values.keys().chain(new.values.keys()).collect::<BTreeSet<_>>() {
            let before = old.side(key, missing, settings);
            let after = new.side(key, missing, settings);
            if before.value != after.value {
                let obsolete = !is_same_name && after.value.is_null();
                let difference = Self::new(key, before, after, new.meaning(key).or_else(|| old.meaning(key)));
                differences.push(Self { obsolete, ..difference });
            }
        }

        differences
    }
}

/// The parts of a policy that people compare. It need not be staged.
#[derive(Clone, Copy, Debug)]
pub struct PolicyParts<'a> {
    /// SHA-256 of the component's bytes.
    pub component: Digest,
    /// The config, as JSON.
    pub config: &'a str,
    /// The policy's description of itself.
    pub description: &'a Description,
}

impl<'a> From<&'a PolicyRow> for PolicyParts<'a> {
    fn from(row: &'a PolicyRow) -> Self {
        Self { component: row.component, config: &row.config, description: &row.description }
    }
}

impl PolicyParts<'_> {
    /// Names the keys of this config that change because `new` leaves them out; `None` if there are none.
    pub fn reset_keys_note(self, new: PolicyParts<'_>, interval_ms: u64) -> Option<String> {
        if self.description.name != new.description.name {
            return None;
        }

        let before = Config::written(self.config);
        let written = Config::written(new.config);
        let defaults = Config::of(new, interval_ms).values;
        let mut reset = Vec::new();
        for (key, value) in &before {
            // An empty table that gets entries is not left out.
            let is_empty_table = value.as_object().is_some_and(Map::is_empty);
            if !written.contains_key(key) && !is_empty_table && defaults.get(key) != Some(value) {
                reset.push(format!("`{}`", plain::shortened(key, VALUE_BYTES)));
            }
        }

        let keys = abridged_list(&reset);
        match reset.len() {
            0 => None,
            1 => Some(format!("the config leaves out {keys}, so that key returns to its default")),
            _ => Some(format!("the config leaves out {keys}, so these keys return to their defaults")),
        }
    }

    fn title(self) -> String {
        format!("{} {}", self.description.name, self.description.version)
    }

    fn component_text(self) -> String {
        let digest = self.component.to_string();
        format!("{} [{}]", self.title(), digest.trim_start_matches("sha256:").get(..8).unwrap_or_default())
    }
}

/// A config with its known defaults, and without nested tables.
#[derive(Default)]
struct Config {
    values: Map<String, Value>,
    /// Set for this release's version of a builtin, whose keys and defaults are known.
    docs: Option<&'static Docs>,
    /// Set for every version of a builtin.
    texts: Option<&'static Docs>,
}

impl Config {
    fn of(policy: PolicyParts<'_>, interval_ms: u64) -> Self {
        let name = &policy.description.name;
        let docs = builtin_docs::of(name, &policy.component);
        let texts = builtin_docs::of_any_version(name, &policy.component);

        let mut config = Self { values: Map::new(), docs, texts };
        let mut table: Map<String, Value> = serde_json::from_str(policy.config).unwrap_or_default();
        for key in config.docs.iter().flat_map(|docs| docs.keys) {
            let default = key.default_at(interval_ms);
            // A written table replaces the whole default one.
            if default.as_object().is_some_and(|entries| !entries.is_empty()) {
                table.entry(key.key).or_insert(default);
            } else {
                config.values.insert(key.key.into(), default);
            }
        }
        config.add("", table);
        config
    }

    /// Only the keys that a config has itself.
    fn written(json: &str) -> Map<String, Value> {
        let mut config = Self::default();
        config.add("", serde_json::from_str(json).unwrap_or_default());
        config.values
    }

    /// The JSON parser limits the depth of tables, and so that of this recursion.
    fn add(&mut self, prefix: &str, table: Map<String, Value>) {
        for (key, value) in table {
            match value {
                // Each key of a table repeats the prefix, so a long one would multiply the size of the answer.
                Value::Object(inner) if !inner.is_empty() && prefix.len() + key.len() <= VALUE_BYTES => {
                    self.add(&format!("{prefix}{key}."), inner);
                }
                Value::Null
                | Value::Bool(_)
                | Value::Number(_)
                | Value::String(_)
                | Value::Array(_)
                | Value::Object(_) => drop(self.values.insert(format!("{prefix}{key}"), value)),
            }
        }
    }

    fn meaning(&self, key: &str) -> Option<&'static str> {
        let outer = key.split('.').next()?;
        self.texts?.keys.iter().find(|known| known.key == outer).map(|known| known.meaning)
    }

    fn unit(&self, key: &str) -> Option<Unit> {
        let documented = self.texts.and_then(|docs| docs.keys.iter().find(|known| known.key == key)?.unit);
        documented.or_else(|| Unit::of_key(key))
    }

    /// A number in words. If the cluster cuts the bans that a builtin asks for, this has both lengths.
    fn readable(&self, key: &str, number: u64, settings: &Settings) -> Option<String> {
        let text = self.unit(key)?.readable(number, settings.interval_ms);
        let longest = settings.longest_ban_rounds();
        if self.texts.is_some() && key == "ban_rounds" && number > longest {
            let longest = Unit::Rounds.readable(longest, settings.interval_ms);
            return Some(format!("{text}, but guardrails.ban_rounds_max cuts a ban to {longest}"));
        }
        Some(text)
    }

    fn side(&self, key: &str, missing: &'static str, settings: &Settings) -> Side {
        let value = self.values.get(key).cloned().unwrap_or_default();
        let readable = value.as_u64().and_then(|number| self.readable(key, number, settings));
        // All defaults of a documented policy are known, so a missing value is really none.
        Side { value, readable, missing: if self.docs.is_some() { "none" } else { missing } }
    }
}

/// What a policy does, and what its config means.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct PolicyAbout {
    /// What it does, in a sentence or two; null unless its component is built in.
    pub summary: Option<String>,
    /// The first 32 reasons that it can give for a decision. They state its rules with the values of its config.
    pub reasons: Vec<String>,
    /// All config keys of a built-in component. For other components, the keys that the config has.
    pub keys: Vec<ConfigKey>,
}

/// A key of a policy's config.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ConfigKey {
    /// The key.
    pub key: String,
    /// The value that applies: that of the config, or else the default.
    pub value: Value,
    /// The value in words, such as `6 min 40 s`; null if it has no known unit.
    pub readable: Option<String>,
    /// The value without the key; null if there is none, or if it is not known.
    pub default: Value,
    /// A valid value, for a key whose default does not show its form; otherwise absent.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub example: Value,
    /// `rounds`, `ms`, `minutes`, `days`, `bp`, `milli` or `bytes`; null if it is not known. A key of any policy can
    /// name its unit in its last word, as `ban_rounds` does.
    pub unit: Option<String>,
    /// What the key means; null unless the component is built in.
    pub meaning: Option<String>,
}

impl PolicyAbout {
    /// Describes a policy. Rounds are converted with the interval of `settings`.
    pub fn of(policy: PolicyParts<'_>, settings: &Settings) -> Self {
        let interval_ms = settings.interval_ms;
        let config = Config::of(policy, interval_ms);
        let written: Map<String, Value> = serde_json::from_str(policy.config).unwrap_or_default();

        let view = |key: &str, default: Value, example: &str| ConfigKey {
            key: key.into(),
            value: written.get(key).unwrap_or(&default).clone(),
            readable: config.side(key, "", settings).readable,
            default,
            example: serde_json::from_str(example).unwrap_or_default(),
            unit: config.unit(key).map(|unit| unit.name().into()),
            meaning: config.meaning(key).map(Into::into),
        };

        Self {
            summary: config.texts.map(|docs| docs.summary.into()),
            reasons: policy.description.reasons.iter().take(MAX_REASONS).cloned().collect(),
            keys: match config.docs {
                Some(docs) => {
                    docs.keys.iter().map(|key| view(key.key, key.default_at(interval_ms), key.example)).collect()
                }
                None => written.keys().map(|key| view(key, Value::Null, "null")).collect(),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use config::builtin;

    use super::*;

    fn texts(old: (&[u8], &str, &str), new: (&[u8], &str, &str)) -> Vec<String> {
        let describe = |name: &str| Description { name: name.into(), version: "1".into(), ..Description::default() };
        let before = describe(old.1);
        let after = describe(new.1);
        let old = PolicyParts { component: Digest::of(old.0), config: old.2, description: &before };
        let new = PolicyParts { component: Digest::of(new.0), config: new.2, description: &after };

        Difference::of_policies(Some(old), Some(new), &Settings::default())
            .into_iter()
            .map(|difference| difference.text)
            .collect()
    }

    #[test]
    fn a_key_that_is_left_out_has_the_default_of_a_builtin() {
        let strikes = |config| (builtin::BAN.component, "ban-strikes", config);
        let raised = ["ban: 5 → 40 (50 s → 6 min 40 s)"];
        assert_eq!(texts(strikes(builtin::BAN.config), strikes(r#"{"ban":40}"#)), raised);
        assert_eq!(texts(strikes("{}"), strikes(r#"{"ban":40}"#)), raised);
        assert_eq!(texts(strikes(r#"{"ban":6}"#), strikes("{}")), ["ban: 6 → 5 (1 min → 50 s)"]);
        assert!(texts(strikes(builtin::BAN.config), strikes("{}")).is_empty());
    }

    #[test]
    fn the_default_ban_is_shown_for_the_length_of_a_round() {
        let description = Description { name: "ban-strikes".into(), ..Description::default() };
        let policy =
            PolicyParts { component: Digest::of(builtin::BAN.component), config: "{}", description: &description };
        for (interval_ms, rounds, readable) in [(10_000, 60, "10 min"), (900_000, 4, "1 h"), (3_600_000, 1, "1 h")] {
            let key = PolicyAbout::of(policy, &Settings { interval_ms, ..Settings::default() }).keys.remove(3);
            assert_eq!([key.value.as_u64(), key.default.as_u64()], [Some(rounds); 2]);
            assert_eq!(key.readable.as_deref(), Some(readable));
        }
    }

    #[test]
    fn a_ban_beyond_the_limit_shows_both_lengths() {
        let strikes = |config| (builtin::BAN.component, "ban-strikes", config);
        assert_eq!(
            texts(strikes(r#"{"ban_rounds":259200}"#), strikes(r#"{"ban_rounds":345600}"#)),
            ["ban_rounds: 259200 → 345600 (30 d → 40 d, but guardrails.ban_rounds_max cuts a ban to 30 d)"]
        );
    }

    #[test]
    fn other_policies_get_units_from_their_keys() {
        let own = |config| (b"own".as_slice(), "ban-strikes", config);
        assert_eq!(
            texts(
                own(r#"{"ban":5,"limits":{"a":1,"share_bp":500}}"#),
                own(r#"{"limits":{"a":1,"share_bp":750},"wait_ms":1500}"#)
            ),
            [
                "ban: 5 → default",
                "limits.share_bp: 500 → 750 (5 % → 7.5 %)",
                "wait_ms: default → 1500 (default → 1.5 s)"
            ]
        );
    }

    #[test]
    fn another_component_comes_first() {
        let texts = texts((b"a", "first", r#"{"x":1}"#), (b"b", "second", r#"{"y":true}"#));
        assert_eq!(texts, ["(component): first 1 [ca978112] → second 1 [3e23e816]", "x: 1 → none", "y: none → true"]);
    }

    #[test]
    fn only_another_kind_of_policy_has_a_short_text_and_obsolete_keys() {
        let marks = |name: &str| {
            let describe =
                |name: &str| Description { name: name.into(), version: "1".into(), ..Description::default() };
            let old =
                PolicyParts { component: Digest::of(b"a"), config: r#"{"x":1}"#, description: &describe("first") };
            let new = PolicyParts { component: Digest::of(b"b"), config: "{}", description: &describe(name) };
            let differences = Difference::of_policies(Some(old), Some(new), &Settings::default());
            differences.into_iter().map(|difference| (difference.short_text, difference.obsolete)).collect::<Vec<_>>()
        };

        assert_eq!(marks("first"), [(None, false), (None, false)]);
        assert_eq!(marks("second"), [(Some("(component): first 1 → second 1".into()), false), (None, true)]);
    }

    #[test]
    fn a_text_stays_one_short_line() {
        let long = format!(r#"{{"a\nb":"\u001b[31m{}"}}"#, "x".repeat(1_000));
        let texts = texts((b"a", "own", "{}"), (b"a", "own", &long));
        assert!(texts[0].len() < 3 * VALUE_BYTES && !texts[0].contains(['\n', '\u{1b}']), "{texts:?}");
    }

    #[test]
    fn settings_have_units_and_derived_values() {
        let before = Settings::default();
        let after = Settings {
            ping_timeout_ms: 500,
            require_declared_port: 0,
            suspect_share_bp: 5_000,
            probation_rounds: 4,
            ban_rounds_max: 360,
            ..before.clone()
        };

        let texts: Vec<_> = Difference::of_settings(&before, &after).into_iter().map(|found| found.text).collect();
        assert_eq!(
            texts,
            [
                "round.ping_timeout_ms: 0 → 500 (2 s → 500 ms)",
                "round.require_declared_port: true → false",
                "round.suspect_share_bp: 3000 → 5000 (30 % → 50 %)",
                "guardrails.probation_rounds: 10 → 4 (1 min 40 s → 40 s)",
                "guardrails.ban_rounds_max: 0 → 360 (30 d → 1 h)",
            ]
        );
    }
}
