//! Converts one value from TOML or text to the type of its key, or reports why it is invalid.

use std::convert::Infallible;
use std::fmt;
use std::net::SocketAddr;
use std::ops::Range;

use kernel::base::id::{NodeId, ParseIdError, is_name};
use kernel::base::text::trim_copied;
use kernel::machine::settings::Settings;
use toml::Spanned;
use toml::de::DeValue;

use super::checks::{PortsError, parse_ports};
use super::notify::{WebhookUrl, parse_kind};
use super::read::{is_text, nearest, type_name};
use super::schema::Kind;
use super::web::{NetworkError, parse_network, parse_origin};
use super::{PeerAddress, json, parse_public_url};

/// An entry of a list of ports, in words.
const PORTS: &str = "a port or a range of ports";

/// A value that is valid for its key's [`Kind`].
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A word, a name, a path, printable text, a range of versions or a component.
    Text(String),
    /// An address to listen on.
    Listen(SocketAddr),
    /// Addresses of nodes.
    Addresses(Vec<PeerAddress>),
    /// A list of texts, such as origins of web pages or the words of a command.
    Texts(Vec<String>),
    /// A number or a port.
    Number(u64),
    Switch(bool),
    /// Canonical JSON: keys sorted, no spaces.
    Json(String),
}

/// Prints the value as TOML; tables are printed as JSON.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => write!(f, "{}", serde_json::Value::from(text.as_str())),
            Self::Listen(address) => write!(f, "\"{address}\""),
            Self::Addresses(addresses) => {
                let all: Vec<String> = addresses.iter().map(|address| format!("\"{address}\"")).collect();
                write!(f, "[{}]", all.join(", "))
            }
            Self::Texts(texts) => {
                let all: Vec<String> =
                    texts.iter().map(|text| serde_json::Value::from(text.as_str()).to_string()).collect();
                write!(f, "[{}]", all.join(", "))
            }
            Self::Number(number) => number.fmt(f),
            Self::Switch(on) => on.fmt(f),
            Self::Json(json) => f.write_str(json),
        }
    }
}

/// Why a value is invalid.
pub struct ValueProblem {
    /// The byte range in the parsed text.
    pub span: Range<usize>,
    /// The message, which follows the key's name.
    pub message: String,
    /// How to fix it; may be empty.
    pub hint: String,
}

/// Reads a TOML value.
pub fn from_toml(kind: Kind, value: &Spanned<DeValue<'_>>) -> Result<Value, Vec<ValueProblem>> {
    let problem = |message: String, hint: String| vec![ValueProblem { span: value.span(), message, hint }];
    let type_error = || {
        let message = format!("is {}, expected {}", type_name(value.get_ref()), kind.expected());
        problem(message, type_hint(kind, value.get_ref()))
    };
    if is_text(kind) {
        let text = value.get_ref().as_str().ok_or_else(type_error)?;
        return text_value(kind, text).map_err(|(message, hint)| problem(message, hint));
    }
    match (kind, value.get_ref()) {
        (Kind::Switch, DeValue::Boolean(on)) => Ok(Value::Switch(*on)),
        (Kind::Setting(key), DeValue::Boolean(on)) if key.is_bool => Ok(Value::Switch(*on)),
        (Kind::Port | Kind::Number { .. } | Kind::Setting(_), DeValue::Integer(integer)) if !is_switch(kind) => {
            let text = integer.as_str();
            let number = i128::from_str_radix(text, integer.radix()).map_err(|_| type_error())?;
            number_value(kind, number).map_err(|(message, hint)| problem(message, hint))
        }
        (Kind::Addresses, DeValue::Array(list)) => {
            read_entries(kind, list, "an address", parse_address).map(Value::Addresses)
        }
        (Kind::Origins, DeValue::Array(list)) => read_entries(kind, list, "an origin", parse_origin).map(Value::Texts),
        (Kind::Networks, DeValue::Array(list)) => {
            read_entries(kind, list, "an IP address or a network", network_text).map(Value::Texts)
        }
        (Kind::Ports, DeValue::Array(list)) => read_entries(kind, list, PORTS, ports_text).map(Value::Texts),
        (Kind::Command, DeValue::Array(list)) => {
            read_entries(kind, list, "text", |word| Ok::<_, Infallible>(word.to_owned())).map(Value::Texts)
        }
        (Kind::Notifications, DeValue::Array(list)) => read_entries(kind, list, "a kind", parse_kind).map(Value::Texts),
        (Kind::Json, DeValue::Table(_)) => {
            let mut problems = Vec::new();
            let tree = json_value(value, &mut problems);
            if problems.is_empty() { Ok(Value::Json(json::canonical_text(&tree))) } else { Err(problems) }
        }
        (
            Kind::Addresses
            | Kind::Origins
            | Kind::Networks
            | Kind::Ports
            | Kind::Command
            | Kind::Notifications
            | Kind::Port
            | Kind::Switch
            | Kind::Number { .. }
            | Kind::Setting(_)
            | Kind::Json
            | Kind::Word(_)
            | Kind::Name
            | Kind::Path
            | Kind::OptionalPath
            | Kind::Webhook
            | Kind::PublicUrl
            | Kind::Listen
            | Kind::Printable(_)
            | Kind::Versions
            | Kind::Component { .. },
            _,
        ) => Err(type_error()),
    }
}

/// Reads the entries of a list, or reports all that are invalid. `expected` is an entry in words.
fn read_entries<T, E: fmt::Display>(
    kind: Kind,
    list: &[Spanned<DeValue<'_>>],
    expected: &str,
    parse: fn(&str) -> Result<T, E>,
) -> Result<Vec<T>, Vec<ValueProblem>> {
    let (mut entries, mut problems) = (Vec::new(), Vec::new());
    for item in list {
        let port = item.get_ref().as_integer().filter(|_| kind == Kind::Ports).map(ToString::to_string);
        let parsed = match port.as_deref().or_else(|| item.get_ref().as_str()) {
            Some(text) => {
                parse(text).map_err(|hint| (format!("has an entry that is not {expected}: `{text}`"), hint.to_string()))
            }
            None => Err((
                format!("has an entry that is {}", type_name(item.get_ref())),
                format!("expected {}", kind.expected()),
            )),
        };
        match parsed {
            Ok(entry) => entries.push(entry),
            Err((message, hint)) => problems.push(ValueProblem { span: item.span(), message, hint }),
        }
    }
    if problems.is_empty() { Ok(entries) } else { Err(problems) }
}

/// Checks an IP address or a network, and returns it as it is written.
fn network_text(text: &str) -> Result<String, NetworkError> {
    parse_network(text).map(|_| text.trim().into())
}

/// Checks a port or a range of ports, and returns it as it is written.
fn ports_text(text: &str) -> Result<String, PortsError> {
    parse_ports(text).map(|_| text.trim().into())
}

/// Reads the text of an environment variable.
pub fn from_text(kind: Kind, text: &str) -> Result<Value, (String, String)> {
    // The arguments of a command may contain a secret.
    let shown = if kind == Kind::Command { "the command".into() } else { format!("`{text}`") };
    let expected = || (format!("{shown} is not valid, expected {}", kind.expected()), String::new());
    if is_text(kind) {
        return text_value(kind, text);
    }
    let is_toml_list = text.trim_start().starts_with('[');
    match kind {
        Kind::Addresses if !is_toml_list => split_entries(text, "an address", parse_address).map(Value::Addresses),
        Kind::Origins if !is_toml_list => split_entries(text, "an origin", parse_origin).map(Value::Texts),
        Kind::Networks if !is_toml_list => {
            split_entries(text, "an IP address or a network", network_text).map(Value::Texts)
        }
        Kind::Ports if !is_toml_list => split_entries(text, PORTS, ports_text).map(Value::Texts),
        Kind::Notifications if !is_toml_list => split_entries(text, "a kind", parse_kind).map(Value::Texts),
        Kind::Json => match json::canonical(text) {
            Ok(json) => Ok(Value::Json(json)),
            // The text may also be a TOML table. If it is neither, report the JSON error.
            Err(json_error) => toml_text(kind, text)
                .map_err(|_| (json_error.to_string(), format!("expected {} as JSON", kind.expected()))),
        },
        Kind::Addresses
        | Kind::Origins
        | Kind::Networks
        | Kind::Ports
        | Kind::Command
        | Kind::Notifications
        | Kind::Port
        | Kind::Switch
        | Kind::Number { .. }
        | Kind::Setting(_) => toml_text(kind, text).map_err(|problem| problem.unwrap_or_else(expected)),
        Kind::Word(_)
        | Kind::Name
        | Kind::Path
        | Kind::OptionalPath
        | Kind::Webhook
        | Kind::PublicUrl
        | Kind::Listen
        | Kind::Printable(_)
        | Kind::Versions
        | Kind::Component { .. } => Err(expected()),
    }
}

/// Reads entries that are separated by commas. `expected` is an entry in words.
fn split_entries<T, E: fmt::Display>(
    text: &str,
    expected: &str,
    parse: fn(&str) -> Result<T, E>,
) -> Result<Vec<T>, (String, String)> {
    let entries = text.split(',').map(str::trim).filter(|entry| !entry.is_empty());
    entries
        .map(|entry| parse(entry).map_err(|hint| (format!("`{entry}` is not {expected}"), hint.to_string())))
        .collect()
}

/// Parses text as a TOML value. The error is `None` if the text is not TOML.
fn toml_text(kind: Kind, text: &str) -> Result<Value, Option<(String, String)>> {
    let value = DeValue::parse(text.trim()).map_err(|_| None)?;
    from_toml(kind, &value)
        .map_err(|problems| problems.into_iter().next().map(|problem| (problem.message, problem.hint)))
}

fn is_switch(kind: Kind) -> bool {
    matches!(kind, Kind::Switch) || matches!(kind, Kind::Setting(key) if key.is_bool)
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
        (Kind::Addresses | Kind::Origins | Kind::Networks | Kind::Ports, DeValue::String(text)) => {
            format!("write a list: [\"{text}\"]")
        }
        _ => String::new(),
    }
}

fn number_value(kind: Kind, number: i128) -> Result<Value, (String, String)> {
    let (min, max, accepts_zero) = match kind {
        Kind::Port => (1, u64::from(u16::MAX), true),
        Kind::Number { min, max } => (min, max, false),
        // If the default of a setting is 0, the cluster computes its value. Such a setting accepts 0 even if its
        // minimum is higher.
        Kind::Setting(key) => (key.min, key.max, key.default == 0),
        Kind::Word(_)
        | Kind::Name
        | Kind::Path
        | Kind::OptionalPath
        | Kind::Webhook
        | Kind::PublicUrl
        | Kind::Listen
        | Kind::Addresses
        | Kind::Origins
        | Kind::Networks
        | Kind::Ports
        | Kind::Command
        | Kind::Notifications
        | Kind::Printable(_)
        | Kind::Switch
        | Kind::Versions
        | Kind::Component { .. }
        | Kind::Json => (0, u64::MAX, false),
    };
    match u64::try_from(number) {
        Ok(value) if (min..=max).contains(&value) || (accepts_zero && value == 0) => Ok(Value::Number(value)),
        Ok(_) | Err(_) => Err((format!("is {number}, out of bounds"), format!("expected {}", kind.expected()))),
    }
}

fn text_value(kind: Kind, text: &str) -> Result<Value, (String, String)> {
    let expected = || format!("expected {}", kind.expected());
    let invalid = || Err((format!("is `{text}`"), expected()));
    match kind {
        Kind::Word(words) => {
            if words.contains(&text) {
                return Ok(Value::Text(text.into()));
            }
            let near = nearest(text, words.iter().copied());
            Err((format!("is `{text}`"), near.map_or_else(expected, |near| format!("did you mean \"{near}\"?"))))
        }
        Kind::Name if text.is_empty() || is_name(text) => Ok(Value::Text(text.into())),
        Kind::Path if !text.is_empty() => Ok(Value::Text(text.into())),
        Kind::OptionalPath => Ok(Value::Text(text.into())),
        Kind::Printable(longest) if text.len() <= longest && text.bytes().all(|b| (b' '..=b'~').contains(&b)) => {
            Ok(Value::Text(text.into()))
        }
        Kind::Webhook => match WebhookUrl::parse(text) {
            Err(hint) if !text.is_empty() => Err(("is not the URL of a webhook".into(), hint.to_string())),
            Ok(_) | Err(_) => Ok(Value::Text(text.into())),
        },
        Kind::PublicUrl if text.is_empty() => Ok(Value::Text(String::new())),
        // The message leaves the text out, because it may contain a password.
        Kind::PublicUrl => {
            parse_public_url(text).map(Value::Text).map_err(|hint| ("is not a valid URL".into(), hint.to_string()))
        }
        Kind::Listen => match trim_copied(text).parse() {
            Ok(address) => Ok(Value::Listen(address)),
            Err(_) if text.starts_with("localhost:") => Err((
                format!("is `{text}`"),
                format!("use an IP address: \"{}\"", text.replace("localhost", "127.0.0.1")),
            )),
            Err(_) => invalid(),
        },
        Kind::Versions => match Settings::default().set(Settings::ACCEPT_VERSIONS, text) {
            Ok(()) => Ok(Value::Text(text.into())),
            Err(_) => invalid(),
        },
        Kind::Component { is_optional } if (is_optional || !text.is_empty()) && text != "builtin:" => {
            Ok(Value::Text(text.into()))
        }
        Kind::Name
        | Kind::Path
        | Kind::Printable(_)
        | Kind::Component { .. }
        | Kind::Addresses
        | Kind::Origins
        | Kind::Networks
        | Kind::Ports
        | Kind::Command
        | Kind::Notifications
        | Kind::Port
        | Kind::Switch
        | Kind::Number { .. }
        | Kind::Setting(_)
        | Kind::Json => invalid(),
    }
}

/// Why a text is not the address of a node. The message says how to fix the text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    #[error("remove {0}://")]
    HasScheme(String),
    #[error("the key before @: {0}")]
    InvalidKey(#[source] ParseIdError),
    #[error("write host:port, such as 10.0.0.1:7001")]
    MissingPort,
    #[error("the port is a number, 1 to 65535")]
    InvalidPort,
    #[error("put an IPv6 address in brackets: [{host}]:{port}")]
    MissingBrackets { host: String, port: u16 },
    #[error("the host is a name or an IP address")]
    InvalidHost,
}

/// Reads `host:port` or `<64 hex>@host:port`, also with spaces or quotes around it.
pub fn parse_address(text: &str) -> Result<PeerAddress, AddressError> {
    let text = trim_copied(text);
    if let Some((before, _)) = text.split_once("://") {
        // A pinned key can precede the scheme.
        let scheme = before.rsplit_once('@').map_or(before, |(_, scheme)| scheme);
        return Err(AddressError::HasScheme(scheme.into()));
    }
    let (key, rest) = match text.split_once('@') {
        Some((key, rest)) => {
            let key = NodeId::parse(key).map_err(AddressError::InvalidKey)?;
            (Some(key), rest.trim_start())
        }
        None => (None, text),
    };
    let (host, port) = rest.rsplit_once(':').ok_or(AddressError::MissingPort)?;
    let port = port.parse().ok().filter(|port| *port != 0).ok_or(AddressError::InvalidPort)?;
    let without_brackets = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
    if without_brackets.is_none() && host.contains(':') {
        return Err(AddressError::MissingBrackets { host: host.into(), port });
    }
    let host = without_brackets.unwrap_or(host);
    let is_valid = |c: char| c.is_ascii_alphanumeric() || ".-_:%".contains(c);
    if host.is_empty() || host.len() > 253 || !host.chars().all(is_valid) {
        return Err(AddressError::InvalidHost);
    }
    Ok(PeerAddress { key, host: host.into(), port })
}

fn json_value(value: &Spanned<DeValue<'_>>, problems: &mut Vec<ValueProblem>) -> serde_json::Value {
    let mut reject = |message: &str, hint: &str| {
        problems.push(ValueProblem { span: value.span(), message: message.into(), hint: hint.into() });
        serde_json::Value::Null
    };
    match value.get_ref() {
        DeValue::String(text) => text.as_ref().into(),
        DeValue::Boolean(on) => (*on).into(),
        DeValue::Integer(integer) => match i64::from_str_radix(integer.as_str(), integer.radix()) {
            Ok(number) => number.into(),
            Err(_) => reject("has a number beyond 64 bits", "use a smaller number"),
        },
        DeValue::Float(_) => reject(
            "has a number with a fraction; policies get whole numbers only",
            "use a smaller unit, such as basis points",
        ),
        DeValue::Datetime(_) => reject("has a date", "write it as text, or as a number of ms"),
        DeValue::Array(list) => serde_json::Value::Array(list.iter().map(|item| json_value(item, problems)).collect()),
        DeValue::Table(table) => serde_json::Value::Object(
            table.iter().map(|(key, value)| (key.get_ref().to_string(), json_value(value, problems))).collect(),
        ),
    }
}
