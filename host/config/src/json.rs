//! The canonical form of a policy's config: JSON with sorted keys and no spaces. It has whole numbers, text, booleans,
//! lists and objects. The host hashes this form and passes it to the component. So equal configs have equal bytes and
//! identify the same policy.

use kernel::base::limits::CONFIG_BYTES;
use serde_json::Value;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::json_input::JsonInputError;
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

/// Converts a config to its canonical form. It is JSON, or TOML as in `node.toml`: a table in braces, or its lines.
pub fn canonical(text: &str) -> Result<String, JsonError> {
    match from_json(text) {
        Err(JsonError::Syntax(why)) => from_json(&toml_as_json(text).ok_or(JsonError::Syntax(why))??),
        read => read,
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

/// Like [`canonical`], for JSON only.
pub fn from_json(json: &str) -> Result<String, JsonError> {
    // The input may be longer than the canonical form, because it can have spaces and escaped characters.
    if json.len() > 4 * CONFIG_BYTES {
        return Err(JsonError::TooLong(json.len()));
    }

    let value: Value =
        serde_json::from_str(json).map_err(|error| JsonError::Syntax(JsonInputError::new(json, &error).to_string()))?;
    if !value.is_object() {
        return Err(JsonError::NotAnObject);
    }
    check("", &value)?;

    let text = canonical_text(&value);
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
