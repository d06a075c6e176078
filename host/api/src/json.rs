//! Writes answers as JSON, and has the small conversions that many of them need.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use kernel::{AuthMethod, Ip, RoundId};
use serde::Serialize;
use serde_json::Value;

/// Why no value of a view fails to serialize. A `PathBuf` or a `u128` could, so a view has them as text.
const ALWAYS_JSON: &str = "a view has only texts, numbers of up to 64 bits, lists, and maps with text keys";

/// Converts a view to a JSON value.
pub fn to_json<T: Serialize>(view: &T) -> Value {
    serde_json::to_value(view).expect(ALWAYS_JSON)
}

/// Converts a view to one line of JSON, with its fields in the order of their declaration.
pub fn to_json_text<T: Serialize>(view: &T) -> String {
    serde_json::to_string(view).expect(ALWAYS_JSON)
}

/// The text; `None` if it is empty.
pub fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_string())
}

/// The round number; `None` for round 0, which stands for no round.
pub const fn nonzero_round(round: RoundId) -> Option<u64> {
    if round.0 == 0 { None } else { Some(round.0) }
}

/// Formats an IP address.
pub fn format_ip(ip: &Ip) -> String {
    match ip {
        Ip::V4(bytes) => IpAddr::V4(Ipv4Addr::from(*bytes)).to_string(),
        Ip::V6(bytes) => IpAddr::V6(Ipv6Addr::from(*bytes)).to_string(),
    }
}

/// The name of an operator's authentication method.
pub const fn operator_name(by: AuthMethod) -> &'static str {
    match by {
        AuthMethod::Token => "token",
        AuthMethod::Socket => "socket",
        AuthMethod::File => "file",
        AuthMethod::Console => "console",
    }
}
