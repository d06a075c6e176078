//! The canonical form of a policy's config: JSON with sorted keys and no spaces. It has whole numbers, text, booleans,
//! lists and objects. The host hashes this form and passes it to the component. So equal configs have equal bytes and
//! identify the same policy.

use std::fmt;

use kernel::base::limits::CONFIG_BYTES;
use kernel::base::plain;
use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::{Map, Value};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::FILE_BYTES;
use crate::problem::{line_and_column, with_syntax_hint};
use crate::value::json_value;

/// Below this size, a float is exact enough to show which whole number was written.
const EXACT_FLOATS: f64 = 1e15;
/// How much of a key a message shows.
const KEY_BYTES: usize = 60;

/// How to give a policy a number with a fraction.
pub const FRACTION_HINT: &str = "put it in quotes if the policy reads it as text, or else use a smaller unit";

/// Why a text is not a valid policy config.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum JsonError {
    /// Invalid JSON.
    #[error("this is not JSON: {0}")]
    Syntax(String),
    /// The parser's message, with the key and its position.
    #[error("{0}")]
    RepeatedKey(String),
    #[error("the config is empty; write {{}} for a config without keys")]
    Empty,
    #[error("this is not TOML: {0}")]
    Toml(String),
    /// A value of TOML that policies do not get, in words.
    #[error("the config {0}")]
    TomlValue(String),
    #[error("a policy's config is a JSON object, such as {{\"warn\":2}}")]
    NotAnObject,
    /// It has the path inside the object, such as `a.b[1]`.
    #[error("`{0}` is null; a policy's config has whole numbers, text, booleans, lists and objects")]
    Null(String),
    /// A fraction or a number beyond 64 bits, with its path.
    #[error("`{0}` is a number with a fraction, or too large; {hint}", hint = FRACTION_HINT)]
    Fraction(String),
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
        // An empty text is valid TOML, but more likely the output of a command that failed.
        if text.trim().is_empty() {
            return Err(JsonError::Empty);
        }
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

/// `None` if the text is not meant as TOML.
fn toml_as_json(source: &str) -> Option<Result<String, JsonError>> {
    let text = source.trim();
    let parsed = if text.starts_with('{') {
        DeValue::parse(text)
    } else {
        DeTable::parse(text).map(|table| Spanned::new(table.span(), DeValue::Table(table.into_inner())))
    };

    let table = match parsed {
        Ok(table) => table,
        Err(_) if is_meant_as_json(text) => return None,
        Err(error) => {
            let at = error.span().map_or(text.len(), |span| span.start);
            let message = format!("{} {}", error.message(), position(source, at));
            return Some(Err(JsonError::Toml(with_syntax_hint(&message, text, line_and_column(text, at).0))));
        }
    };

    let mut problems = Vec::new();
    let json = json_value(&table, &mut problems).to_string();
    let Some((span, why)) = problems.first() else { return Some(Ok(json)) };
    Some(Err(JsonError::TomlValue(format!("{} {}; {}", position(source, span.start), why.message, why.hint))))
}

/// Decides whose error an invalid text gets: JSON has `:` after its first key, and TOML has `=`.
fn is_meant_as_json(text: &str) -> bool {
    let code = text.lines().map(str::trim_start).filter(|line| !line.starts_with('#') && !line.starts_with("//"));
    let first_sign = code.flat_map(str::chars).find(|c| matches!(c, ':' | '='));
    first_sign.map_or_else(|| text.starts_with('{'), |sign| sign == ':')
}

/// The position of a byte of the trimmed text, in the words of the parser of JSON.
fn position(source: &str, at: usize) -> String {
    let (line, column) = line_and_column(source, source.len() - source.trim_start().len() + at);
    format!("at line {line} column {column}")
}

fn parse_json(json: &str) -> Result<Value, JsonError> {
    // The input may be longer than the canonical form, because it can have spaces and escaped characters.
    if json.len() > 4 * CONFIG_BYTES {
        return Err(JsonError::TooLong(json.len()));
    }
    match serde_json::from_str(json) {
        Ok(StrictValue(value)) => Ok(value),
        Err(error) if error.is_data() => Err(JsonError::RepeatedKey(error.to_string())),
        Err(error) => Err(JsonError::Syntax(explain_error(json, &error))),
    }
}

/// Why a text is not the expected JSON. The parser's message alone hides a wrong format or curly quotes.
pub fn explain_error(text: &str, error: &serde_json::Error) -> String {
    if !error.is_syntax() {
        return error.to_string();
    }

    // The parser of TOML needs much memory for a large text.
    if text.len() as u64 <= FILE_BYTES && DeTable::parse(text).is_ok_and(|table| !table.get_ref().is_empty()) {
        return "the file is TOML, which is not accepted here".into();
    }
    with_syntax_hint(&error.to_string(), text, error.line())
}

/// Checks that a text is a sequence of JSON values in which no object has a key twice.
pub fn check_documents(text: &str) -> serde_json::Result<()> {
    serde_json::Deserializer::from_str(text).into_iter::<StrictValue>().try_for_each(|document| document.map(drop))
}

/// The value of a number such as `10.0`; `None` if it has a fraction, or may have lost digits.
pub fn whole_number(number: f64) -> Option<i64> {
    (number.fract() == 0.0 && number.abs() < EXACT_FLOATS).then_some(number as i64)
}

/// A value of JSON in which `10.0` is 10. It rejects a repeated key, whose first value serde_json would drop.
struct StrictValue(Value);

impl<'de> Deserialize<'de> for StrictValue {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(StrictVisitor).map(Self)
    }
}

struct StrictVisitor;

impl<'de> Visitor<'de> for StrictVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value of JSON")
    }

    fn visit_unit<E: de::Error>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<Value, E> {
        Ok(whole_number(value).map_or_else(|| Value::from(value), Value::from))
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let mut list = Vec::new();
        while let Some(StrictValue(item)) = items.next_element()? {
            list.push(item);
        }
        Ok(Value::Array(list))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Value, A::Error> {
        let mut object = Map::new();
        while let Some(key) = entries.next_key::<String>()? {
            if object.contains_key(&key) {
                let key = plain::shortened(&key, KEY_BYTES);
                return Err(de::Error::custom(format!("the key `{key}` is repeated")));
            }
            object.insert(key, entries.next_value::<StrictValue>()?.0);
        }
        Ok(Value::Object(object))
    }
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
    let name = path.trim_start_matches('.');
    match value {
        Value::Null => Err(JsonError::Null(name.into())),
        Value::Number(number) if number.as_i64().is_none() => Err(JsonError::Fraction(name.into())),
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
    fn curly_quotes_are_named() {
        for text in ["{\n\"a\": “b”}", "\nb = 1\na = “b”"] {
            assert!(canonical(text).unwrap_err().to_string().contains("curly quotes"), "{text}");
        }
    }

    #[test]
    fn toml_in_place_of_json_is_named() {
        let explained = |text: &str| explain_error(text, &serde_json::from_str::<Value>(text).unwrap_err());
        for text in ["[[mirror]]\nurl = \"http://a.example\"\n", "[node]\nrole = \"super\"\n", "points = 10"] {
            assert!(explained(text).starts_with("the file is TOML"), "{text}");
        }
        assert_eq!(explained("[1,]"), "trailing comma at line 1 column 4");
    }

    #[test]
    fn a_fraction_gets_the_advice_to_quote_it() {
        for text in [r#"{"min":-3.5}"#, "min = -3.5"] {
            assert!(canonical(text).unwrap_err().to_string().contains("put it in quotes"), "{text}");
        }
    }

    #[test]
    fn a_whole_number_may_have_a_point() {
        for text in [r#"{"a":[10.0,-0.0,1e3]}"#, "a = [10.0, -0.0, 1e3]", "{ a = [10.00, 0, 1_000.0] }"] {
            assert_eq!(canonical(text).unwrap(), r#"{"a":[10,0,1000]}"#, "{text}");
        }
        for text in [r#"{"a":9007199254740993.0}"#, "a = 9007199254740993.0", "a = nan", "a = inf", "a = 0.5"] {
            assert!(canonical(text).is_err(), "{text}");
        }
    }

    #[test]
    fn toml_with_only_comments_has_no_keys_but_an_empty_text_is_a_mistake() {
        assert_eq!(canonical("# note: all defaults\n").unwrap(), "{}");
        assert_eq!(canonical(" \n"), Err(JsonError::Empty));
    }

    #[test]
    fn a_mistake_has_its_line_and_column() {
        for (text, start, position) in [
            ("{\"a\":[{\"b\":1,\n\"b\":2}]}", "the key `b` is repeated", "at line 2 column "),
            ("\nb = 1\nb = 2", "this is not TOML: duplicate key", "at line 3 column 1"),
            ("# note: pay\n\na =\u{a0}10\n", "this is not TOML", "at line 3 column "),
            ("[[rules]]\npoints 10", "this is not TOML", "at line 2 column "),
            ("\n{ a = 1.5 }", "the config at", "at line 2 column 7"),
            ("{\n\"a\": 1,\n}", "this is not JSON: trailing comma", "at line 3 column 1"),
            ("// a = 1\n{\"a\": 1}", "this is not JSON", "at line 1 column 1"),
        ] {
            let error = canonical(text).unwrap_err().to_string();
            assert!(error.starts_with(start) && error.contains(position), "{text}: {error}");
        }
    }

    #[test]
    fn the_size_limit_applies_to_the_patched_config() {
        let half = |key: &str| serde_json::json!({ key: "x".repeat(CONFIG_BYTES / 2) }).to_string();
        let patched = ConfigInput::parse(&half("a")).unwrap().apply_to(&half("b"));
        assert!(matches!(patched, Err(JsonError::TooLong(_))));
    }
}
