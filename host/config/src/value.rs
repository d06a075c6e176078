//! Reads one value from TOML or text in the form that its key expects, or reports why it is invalid.

use std::fmt;
use std::net::SocketAddr;
use std::ops::Range;

use kernel::base::text::trim_copied;
use kernel::model::members::{is_printable, readings};
use kernel::{Settings, is_name};
use toml::Spanned;
use toml::de::DeValue;

use crate::checks::parse_ports;
use crate::notify::{WebhookUrl, parse_kind};
use crate::read::type_name;
use crate::schema::{Kind, ListKind, TextKind};
use crate::web::{parse_network, parse_origin};
use crate::{json, parse_address, parse_public_url};

/// A value that is valid for its key's [`Kind`].
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Text(String),
    /// A word, with its index among the words of its key.
    Word(usize, &'static str),
    Texts(Vec<String>),
    Number(u64),
    Switch(bool),
    /// Canonical JSON: keys sorted, no spaces.
    Json(String),
}

impl Value {
    pub fn text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }

    /// Converts a text for which empty means none.
    pub fn optional<T>(&self, convert: impl FnOnce(&str) -> T) -> Option<Option<T>> {
        self.text().map(|text| (!text.is_empty()).then(|| convert(text)))
    }

    /// The meaning of a word. `meanings` has the order of the key's words.
    pub fn choose<T: Copy>(&self, meanings: &[T]) -> Option<T> {
        if let Self::Word(index, _) = self { meanings.get(*index).copied() } else { None }
    }

    pub fn texts(&self) -> Option<Vec<String>> {
        if let Self::Texts(texts) = self { Some(texts.clone()) } else { None }
    }

    pub fn parse_each<T, E>(&self, parse: fn(&str) -> Result<T, E>) -> Option<Vec<T>> {
        self.texts()?.iter().map(|text| parse(text).ok()).collect()
    }

    pub const fn number(&self) -> Option<u64> {
        if let Self::Number(number) = self { Some(*number) } else { None }
    }

    pub const fn switch(&self) -> Option<bool> {
        if let Self::Switch(on) = self { Some(*on) } else { None }
    }

    /// The value as `cluster set` takes it: like TOML, but without quotes and brackets.
    pub fn to_bare_string(&self) -> String {
        match self {
            Self::Text(text) => text.clone(),
            Self::Word(_, word) => (*word).into(),
            Self::Texts(texts) => texts.join(","),
            Self::Number(_) | Self::Switch(_) | Self::Json(_) => self.to_string(),
        }
    }

    /// Hides the path of a webhook and the arguments of a command.
    pub fn without_secrets(&self, kind: Kind) -> Self {
        match (kind, self) {
            (Kind::Text(TextKind::Webhook), Self::Text(text)) => {
                Self::Text(WebhookUrl::parse(text).map(|url| url.to_string()).unwrap_or_default())
            }
            (Kind::List(ListKind::Command), Self::Texts(words)) if words.len() > 1 => {
                Self::Texts(words.iter().take(1).cloned().chain(["***".into()]).collect())
            }
            _ => self.clone(),
        }
    }
}

/// Prints the value as TOML; tables are printed as JSON.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(&quoted(text)),
            Self::Word(_, word) => f.write_str(&quoted(word)),
            Self::Texts(texts) => {
                write!(f, "[{}]", texts.iter().map(|text| quoted(text)).collect::<Vec<_>>().join(", "))
            }
            Self::Number(number) => number.fmt(f),
            Self::Switch(on) => on.fmt(f),
            Self::Json(json) => f.write_str(json),
        }
    }
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Why a value is invalid.
pub struct Invalid {
    /// The message, which follows the key's name.
    pub message: String,
    /// How to fix it; may be empty.
    pub hint: String,
}

fn invalid(message: impl Into<String>, hint: impl ToString) -> Invalid {
    Invalid { message: message.into(), hint: hint.to_string() }
}

/// The invalid parts of a TOML value, each with its byte range in the parsed text.
pub type InvalidParts = Vec<(Range<usize>, Invalid)>;

/// Reads a TOML value.
pub fn from_toml(kind: Kind, value: &Spanned<DeValue<'_>>) -> Result<Value, InvalidParts> {
    let found = value.get_ref();
    let read = match (kind, found) {
        (Kind::Text(kind), DeValue::String(text)) => read_text(kind, text),
        (Kind::Switch, DeValue::Boolean(on)) => Ok(Value::Switch(*on)),
        (Kind::Port | Kind::Number { .. } | Kind::Setting(_), DeValue::Integer(integer)) => {
            match i128::from_str_radix(integer.as_str(), integer.radix()) {
                Ok(number) => read_number(kind, number),
                Err(_) => Err(wrong_type(kind, found)),
            }
        }
        (Kind::List(kind), DeValue::Array(list)) => return read_list(kind, list),
        (Kind::Json, DeValue::Table(_)) => {
            let mut problems = Vec::new();
            let tree = json_value(value, &mut problems);
            return if problems.is_empty() { Ok(Value::Json(json::canonical_text(&tree))) } else { Err(problems) };
        }
        _ => Err(wrong_type(kind, found)),
    };

    read.map_err(|why| vec![(value.span(), why)])
}

/// Reads the text of an environment variable.
pub fn from_text(kind: Kind, text: &str) -> Result<Value, Invalid> {
    match kind {
        Kind::Text(kind) => read_text(kind, text),
        Kind::List(kind) if kind != ListKind::Command && !text.trim_start().starts_with('[') => {
            read_comma_list(kind, text)
        }
        Kind::Json => json::canonical(text)
            .map(Value::Json)
            .map_err(|error| invalid(error.to_string(), format!("expected {}, as JSON or TOML", kind.expected()))),
        Kind::List(_) | Kind::Port | Kind::Switch | Kind::Number { .. } | Kind::Setting(_) => {
            read_toml_text(kind, text)
        }
    }
}

/// Reads a text in the syntax of TOML, and reports only its first problem.
fn read_toml_text(kind: Kind, text: &str) -> Result<Value, Invalid> {
    let Ok(value) = DeValue::parse(text.trim()) else {
        return Err(not_toml(kind, text));
    };

    from_toml(kind, &value).map_err(|problems| match problems.into_iter().next() {
        Some((_, why)) => why,
        None => not_toml(kind, text),
    })
}

fn not_toml(kind: Kind, text: &str) -> Invalid {
    // The arguments of a command may contain a secret.
    let shown = if kind == Kind::List(ListKind::Command) { "the command".into() } else { format!("`{text}`") };
    invalid(format!("{shown} is not valid, expected {}", kind.expected()), "")
}

/// Reads entries that are separated by commas, or reports the first that is invalid.
fn read_comma_list(kind: ListKind, text: &str) -> Result<Value, Invalid> {
    let mut entries = Vec::new();
    for entry in text.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
        entries.push(read_entry(kind, entry, |what| format!("`{entry}` is not {what}"))?);
    }
    Ok(Value::Texts(entries))
}

/// Reads the entries of a list, or reports all that are invalid.
fn read_list(kind: ListKind, list: &[Spanned<DeValue<'_>>]) -> Result<Value, InvalidParts> {
    let mut entries = Vec::new();
    let mut problems = Vec::new();
    for item in list {
        let found = item.get_ref();
        let port = found.as_integer().filter(|_| kind == ListKind::Ports).map(ToString::to_string);
        let entry = match port.as_deref().or_else(|| found.as_str()) {
            Some(text) => read_entry(kind, text, |what| format!("has an entry that is not {what}: `{text}`")),
            None => Err(invalid(
                format!("has an entry that is {}", type_name(found)),
                format!("expected {}", kind.expected()),
            )),
        };
        match entry {
            Ok(entry) => entries.push(entry),
            Err(why) => problems.push((item.span(), why)),
        }
    }

    if problems.is_empty() { Ok(Value::Texts(entries)) } else { Err(problems) }
}

/// Checks an entry of a list, and returns it as it is shown. `message` gets what the entry should be, in words.
fn read_entry(kind: ListKind, text: &str, message: impl Fn(&str) -> String) -> Result<String, Invalid> {
    match kind {
        ListKind::Addresses => match parse_address(text) {
            Ok(address) => Ok(address.to_string()),
            Err(why) => Err(invalid(message("an address"), why)),
        },
        ListKind::Origins => parse_origin(text).map_err(|why| invalid(message("an origin"), why)),
        ListKind::Networks => match parse_network(text) {
            Ok(_) => Ok(text.trim().into()),
            Err(why) => Err(invalid(message("an IP address or a network"), why)),
        },
        ListKind::Ports => match parse_ports(text) {
            Ok(_) => Ok(text.trim().into()),
            Err(why) => Err(invalid(message("a port or a range of ports"), why)),
        },
        ListKind::Command => Ok(text.into()),
        ListKind::Readings if readings::is_name(text) => Ok(text.into()),
        ListKind::Readings => Err(invalid(message("a name"), readings::NAME_RULE)),
        ListKind::Notifications => parse_kind(text).map_err(|why| invalid(message("a kind"), why)),
    }
}

fn wrong_type(kind: Kind, found: &DeValue<'_>) -> Invalid {
    invalid(format!("is {}, expected {}", type_name(found), kind.expected()), type_hint(kind, found))
}

fn type_hint(kind: Kind, found: &DeValue<'_>) -> String {
    match (kind, found) {
        (Kind::Port | Kind::Number { .. } | Kind::Setting(_) | Kind::Switch, DeValue::String(text))
            if from_text(kind, text).is_ok() =>
        {
            format!("write {text} without quotes")
        }
        (Kind::Setting(key), DeValue::Float(_)) if key.name.ends_with("_bp") => {
            "basis points are hundredths of a percent: 30 % is 3000".into()
        }
        (Kind::Port | Kind::Number { .. } | Kind::Setting(_), DeValue::Float(float)) => {
            let whole = float.as_str().parse().ok().and_then(json::whole_number);
            whole.map(|number| format!("write {number} without a point")).unwrap_or_default()
        }
        (Kind::List(list), DeValue::String(text)) if !matches!(list, ListKind::Command | ListKind::Notifications) => {
            format!("write a list: [\"{text}\"]")
        }
        _ => String::new(),
    }
}

fn read_number(kind: Kind, number: i128) -> Result<Value, Invalid> {
    match u64::try_from(number) {
        Ok(value) if is_in_bounds(kind, value) => Ok(Value::Number(value)),
        Ok(_) | Err(_) => Err(invalid(format!("is {number}, out of bounds"), format!("expected {}", kind.expected()))),
    }
}

fn is_in_bounds(kind: Kind, value: u64) -> bool {
    match kind {
        Kind::Port => u16::try_from(value).is_ok(),
        Kind::Number { min, max } => (min..=max).contains(&value),
        // If the default of a setting is 0, the cluster computes its value. Such a setting accepts 0 even if its
        // minimum is higher.
        Kind::Setting(key) => (key.min..=key.max).contains(&value) || (key.default == 0 && value == 0),
        Kind::Text(_) | Kind::List(_) | Kind::Switch | Kind::Json => false,
    }
}

fn read_text(kind: TextKind, text: &str) -> Result<Value, Invalid> {
    let is_valid = match kind {
        TextKind::Name => text.is_empty() || is_name(text),
        TextKind::Path { may_be_empty } => may_be_empty || !text.is_empty(),
        TextKind::Printable(longest) => is_printable(text, longest),
        TextKind::Source => text.is_empty() || crate::types::parse_source(text).is_some(),
        TextKind::Versions => Settings::default().set(Settings::ACCEPT_VERSIONS, text).is_ok(),
        TextKind::Component { may_be_empty } => (may_be_empty || !text.is_empty()) && text != "builtin:",
        TextKind::Webhook | TextKind::PublicUrl if text.is_empty() => true,
        // These two messages leave the text out, because it may contain a secret.
        TextKind::Webhook => {
            WebhookUrl::parse(text).map_err(|hint| invalid("is not the URL of a webhook", hint))?;
            true
        }
        TextKind::PublicUrl => {
            return parse_public_url(text).map(Value::Text).map_err(|hint| invalid("is not a valid URL", hint));
        }
        TextKind::Word(words) => return read_word(words, text),
        TextKind::Listen => return read_listen_address(text),
    };

    if is_valid { Ok(Value::Text(text.into())) } else { Err(wrong_text(kind, text, None)) }
}

fn read_word(words: &'static [&'static str], text: &str) -> Result<Value, Invalid> {
    if let Some((index, word)) = words.iter().enumerate().find(|(_, word)| **word == text) {
        return Ok(Value::Word(index, word));
    }

    let hint = kernel::nearest(text, words.iter().copied()).map(|near| format!("did you mean \"{near}\"?"));
    Err(wrong_text(TextKind::Word(words), text, hint))
}

fn read_listen_address(text: &str) -> Result<Value, Invalid> {
    match trim_copied(text).parse::<SocketAddr>() {
        Ok(address) => Ok(Value::Text(address.to_string())),
        Err(_) if text.starts_with("localhost:") => {
            let hint = format!("use an IP address: \"{}\"", text.replace("localhost", "127.0.0.1"));
            Err(wrong_text(TextKind::Listen, text, Some(hint)))
        }
        Err(_) => Err(wrong_text(TextKind::Listen, text, None)),
    }
}

/// The default hint says what the kind expects.
fn wrong_text(kind: TextKind, text: &str, hint: Option<String>) -> Invalid {
    let hint = hint.unwrap_or_else(|| format!("expected {}", kind.expected()));
    invalid(format!("is `{text}`"), hint)
}

/// Converts TOML to JSON. Each invalid part becomes `null`, and is added to `problems`.
pub fn json_value(value: &Spanned<DeValue<'_>>, problems: &mut InvalidParts) -> serde_json::Value {
    let converted: Result<serde_json::Value, Invalid> = match value.get_ref() {
        DeValue::String(text) => Ok(serde_json::Value::String(text.to_string())),
        DeValue::Boolean(on) => Ok(serde_json::Value::Bool(*on)),
        DeValue::Integer(integer) => match i64::from_str_radix(integer.as_str(), integer.radix()) {
            Ok(number) => Ok(number.into()),
            Err(_) => Err(invalid("has a number beyond 64 bits", "use a smaller number")),
        },
        DeValue::Float(float) => match float.as_str().parse().ok().and_then(json::whole_number) {
            Some(number) => Ok(number.into()),
            None => Err(invalid("has a number with a fraction; policies get whole numbers only", json::FRACTION_HINT)),
        },
        DeValue::Datetime(_) => Err(invalid("has a date", "write it as text, or as a number of ms")),
        DeValue::Array(list) => {
            let items = list.iter().map(|item| json_value(item, problems));
            Ok(serde_json::Value::Array(items.collect()))
        }
        DeValue::Table(table) => {
            let fields = table.iter().map(|(key, value)| (key.get_ref().to_string(), json_value(value, problems)));
            Ok(serde_json::Value::Object(fields.collect()))
        }
    };

    match converted {
        Ok(json) => json,
        Err(why) => {
            problems.push((value.span(), why));
            serde_json::Value::Null
        }
    }
}
