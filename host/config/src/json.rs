//! The canonical form of a policy's config: JSON with sorted keys and no spaces. It has whole numbers, text, booleans,
//! lists and objects. The host hashes this form and passes it to the component. So equal configs have equal bytes and
//! identify the same policy.

use kernel::base::limits::CONFIG_BYTES;
use serde_json::{Map, Value};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::value::json_value;

/// Why a text is not a valid policy config.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JsonError {
    /// Invalid JSON.
    #[error("this is not JSON: {0}")]
    Syntax(String),
    #[error("this is not TOML: {0}")]
    Toml(String),
    /// A value of TOML that policies do not get, in words.
    #[error("the config {0}")]
    TomlValue(String),
    #[error("a policy's config is a JSON object, such as {{\"warn\":2}}")]
    NotAnObject,
    /// A fraction, a null, or a number beyond 64 bits.
    #[error("`{path}` is {found}; a policy's config has whole numbers, text, booleans, lists and objects")]
    UnsupportedValue {
        /// The path inside the object, such as `a.b[1]`.
        path: String,
        /// The type of the value, in words.
        found: &'static str,
    },
    /// Longer than [`CONFIG_BYTES`].
    #[error("the config has {0} bytes; the limit is {max}", max = CONFIG_BYTES)]
    TooLong(usize),
}

/// Converts a whole config to its canonical form.
pub fn canonical(text: &str) -> Result<String, JsonError> {
    ConfigInput::parse(text)?.whole()
}

/// A config as an operator wrote it. With a component it is the whole config, and without one a patch of the active config.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigInput(Value);

impl ConfigInput {
    /// Reads JSON, or TOML as in `node.toml`: a table in braces, or its lines.
    pub fn parse(text: &str) -> Result<Self, JsonError> {
        match Self::from_json(text) {
            Err(JsonError::Syntax(why)) => Self::from_json(&toml_as_json(text).ok_or(JsonError::Syntax(why))??),
            read => read,
        }
    }

    /// Like [`Self::parse`], for JSON only.
    fn from_json(json: &str) -> Result<Self, JsonError> {
        let input = Self(parse_json(json)?);
        // A value that is invalid in both uses is reported now, while the caller knows where the text came from.
        input.apply_to("{}")?;
        Ok(input)
    }

    pub fn is_empty(&self) -> bool {
        self.0.as_object().is_some_and(Map::is_empty)
    }

    /// The canonical form of this input as a whole config, in which `null` has no meaning.
    pub fn whole(&self) -> Result<String, JsonError> {
        checked_text(&self.0)
    }

    /// The canonical form of the JSON `config` after this input as a merge patch (RFC 7386): `null` removes a key,
    /// objects are merged, and any other value replaces the old one.
    pub fn apply_to(&self, config: &str) -> Result<String, JsonError> {
        let mut config = parse_json(config)?;
        json_patch::merge(&mut config, &self.0);
        checked_text(&config)
    }
}

/// `None` if the text is not meant as TOML. An empty file is valid TOML, but more likely a mistake.
fn toml_as_json(text: &str) -> Option<Result<String, JsonError>> {
    let text = text.trim();
    let first_sign = text.find(['=', ':']).and_then(|at| text.get(at..=at));
    let parsed = if text.starts_with('{') {
        DeValue::parse(text)
    } else {
        DeTable::parse(text).map(|table| Spanned::new(table.span(), DeValue::Table(table.into_inner())))
    };

    let table = match parsed {
        Ok(table) if text.contains('=') => table,
        Err(error) if first_sign == Some("=") => return Some(Err(JsonError::Toml(error.message().into()))),
        Ok(_) | Err(_) => return None,
    };

    let mut problems = Vec::new();
    let json = json_value(&table, &mut problems).to_string();
    Some(match problems.first() {
        Some((_, why)) => Err(JsonError::TomlValue(format!("{}; {}", why.message, why.hint))),
        None => Ok(json),
    })
}

fn parse_json(json: &str) -> Result<Value, JsonError> {
    // The input may be longer than the canonical form, because it can have spaces and escaped characters.
    if json.len() > 4 * CONFIG_BYTES {
        return Err(JsonError::TooLong(json.len()));
    }
    serde_json::from_str(json).map_err(|error| JsonError::Syntax(error.to_string()))
}

fn checked_text(config: &Value) -> Result<String, JsonError> {
    if !config.is_object() {
        return Err(JsonError::NotAnObject);
    }
    check("", config)?;

    let text = canonical_text(config);
    if text.len() > CONFIG_BYTES { Err(JsonError::TooLong(text.len())) } else { Ok(text) }
}

fn check(path: &str, value: &Value) -> Result<(), JsonError> {
    let unsupported = |found| Err(JsonError::UnsupportedValue { path: path.trim_start_matches('.').into(), found });
    match value {
        Value::Null => unsupported("null"),
        Value::Number(number) if number.as_i64().is_none() => {
            unsupported("written with a point or an exponent, or beyond 64 bits")
        }
        Value::Bool(_) | Value::Number(_) | Value::String(_) => Ok(()),
        Value::Array(list) => list.iter().enumerate().try_for_each(|(i, item)| check(&format!("{path}[{i}]"), item)),
        Value::Object(map) => map.iter().try_for_each(|(key, item)| check(&format!("{path}.{key}"), item)),
    }
}

/// Writes a value with sorted keys and no spaces.
pub fn canonical_text(value: &Value) -> String {
    let mut out = String::new();
    write(value, &mut out);
    out
}

fn write(value: &Value, out: &mut String) {
    let mut list = |open, close, items: &mut dyn Iterator<Item = (Option<&String>, &Value)>| {
        out.push(open);
        for (i, (key, item)) in items.enumerate() {
            if i > 0 {
                out.push(',');
            }
            if let Some(key) = key {
                out.push_str(&Value::from(key.as_str()).to_string());
                out.push(':');
            }
            write(item, out);
        }
        out.push(close);
    };

    match value {
        Value::Array(items) => list('[', ']', &mut items.iter().map(|item| (None, item))),
        Value::Object(map) => {
            // The order of serde_json's map depends on a feature that any dependency may enable.
            let mut items: Vec<_> = map.iter().collect();
            items.sort_by(|a, b| a.0.cmp(b.0));
            list('{', '}', &mut items.into_iter().map(|(key, item)| (Some(key), item)));
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => out.push_str(&value.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ACTIVE: &str = r#"{"ban":1440,"headers":{"a":"1","b":"2"},"rules":[1,2]}"#;

    #[test]
    fn a_patch_changes_only_the_keys_that_it_names() {
        for (patch, expected) in [
            ("{}", ACTIVE),
            ("ban = 5", r#"{"ban":5,"headers":{"a":"1","b":"2"},"rules":[1,2]}"#),
            (r#"{"ban":null,"rules":[3]}"#, r#"{"headers":{"a":"1","b":"2"},"rules":[3]}"#),
            (r#"{"headers":{"a":null,"c":"3"}}"#, r#"{"ban":1440,"headers":{"b":"2","c":"3"},"rules":[1,2]}"#),
        ] {
            assert_eq!(ConfigInput::parse(patch).unwrap().apply_to(ACTIVE).unwrap(), expected, "{patch}");
        }
    }

    #[test]
    fn null_and_invalid_values_never_reach_a_policy() {
        assert!(ConfigInput::parse(r#"{"ban":null}"#).unwrap().whole().is_err());
        for invalid in ["null", "[1]", r#"{"rules":[null]}"#, r#"{"ban":1.5}"#] {
            assert!(ConfigInput::parse(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn the_size_limit_applies_to_the_patched_config() {
        let half = |key: &str| serde_json::json!({ key: "x".repeat(CONFIG_BYTES / 2) }).to_string();
        let patched = ConfigInput::parse(&half("a")).unwrap().apply_to(&half("b"));
        assert!(matches!(patched, Err(JsonError::TooLong(_))));
    }
}
