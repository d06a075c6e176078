//! The types that the table of keys uses. Each one pairs the form of a value with the Rust type of its field.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ipnet::IpNet;
use kernel::observe::checks::filter::Network;

use crate::checks::parse_ports;
use crate::notify::Audience;
use crate::schema::{Kind, ListKind, TextKind};
use crate::value::Value;
use crate::web::parse_network;
use crate::{CommandLine, Component, PeerAddress, Role, Storage, WebhookUrl, parse_address};

/// Converts a value, given the folder of the config file. Returns `None` only for a value of another kind.
type Convert<T> = fn(&Value, &Path) -> Option<T>;

pub struct Type<T> {
    pub kind: Kind,
    pub convert: Convert<T>,
}

const fn text<T>(kind: TextKind, convert: Convert<T>) -> Type<T> {
    Type { kind: Kind::Text(kind), convert }
}

const fn list<T>(kind: ListKind, convert: Convert<T>) -> Type<T> {
    Type { kind: Kind::List(kind), convert }
}

pub const fn number(min: u64, max: u64) -> Type<u64> {
    Type { kind: Kind::Number { min, max }, convert: |value, _| value.number() }
}

pub const fn millis(min: u64, max: u64) -> Type<Duration> {
    Type { kind: Kind::Number { min, max }, convert: |value, _| value.number().map(Duration::from_millis) }
}

pub const fn printable(longest: usize) -> Type<String> {
    text(TextKind::Printable(longest), |value, _| value.text().map(String::from))
}

/// `may_be_empty` is for a slot that needs no policy.
pub const fn component(may_be_empty: bool) -> Type<Option<Component>> {
    text(TextKind::Component { may_be_empty }, |value, folder| {
        value.optional(|text| match text.strip_prefix("builtin:") {
            Some(name) => Component::Builtin(name.into()),
            None => Component::File(folder.join(text)),
        })
    })
}

/// A family is its unspecified address.
pub fn parse_source(text: &str) -> Option<IpAddr> {
    match text.to_ascii_lowercase().as_str() {
        "ipv4" => Some(Ipv4Addr::UNSPECIFIED.into()),
        "ipv6" => Some(Ipv6Addr::UNSPECIFIED.into()),
        address => address.trim_matches(['[', ']']).parse().ok().map(|ip: IpAddr| ip.to_canonical()),
    }
}

pub const SWITCH: Type<bool> = Type { kind: Kind::Switch, convert: |value, _| value.switch() };
pub const PORT: Type<u16> = Type { kind: Kind::Port, convert: |value, _| value.number()?.try_into().ok() };
pub const PORT_OR_NONE: Type<u16> = Type { kind: Kind::Number { min: 0, max: u16::MAX as u64 }, ..PORT };
pub const JSON: Type<String> = Type { kind: Kind::Json, convert: |value, _| Some(value.to_string()) };

pub const ROLE: Type<Role> = text(TextKind::Word(&Role::NAMES), |value, _| value.choose(&Role::ALL));
pub const STORAGE: Type<Storage> =
    text(TextKind::Word(&["disk", "memory"]), |value, _| value.choose(&[Storage::Disk, Storage::Memory]));
pub const AUDIENCE: Type<Audience> = text(TextKind::Word(&Audience::NAMES), |value, _| value.choose(&Audience::ALL));
pub const KEEP: Type<bool> = text(TextKind::Word(&["all", "none"]), |value, _| value.choose(&[true, false]));
pub const RAW: Type<bool> = text(TextKind::Word(&["operator", "open"]), |value, _| value.choose(&[false, true]));
pub const NAME: Type<String> = text(TextKind::Name, |value, _| value.text().map(String::from));
pub const PATH: Type<PathBuf> =
    text(TextKind::Path { may_be_empty: false }, |value, folder| Some(folder.join(value.text()?)));
pub const OPTIONAL_PATH: Type<Option<PathBuf>> =
    text(TextKind::Path { may_be_empty: true }, |value, folder| value.optional(|path| folder.join(path)));
pub const LISTEN: Type<SocketAddr> = text(TextKind::Listen, |value, _| value.text()?.parse().ok());
pub const SOURCE: Type<Option<IpAddr>> = text(TextKind::Source, |value, _| Some(parse_source(value.text()?)));
pub const WEBHOOK: Type<Option<WebhookUrl>> =
    text(TextKind::Webhook, |value, _| Some(WebhookUrl::parse(value.text()?).ok()));
pub const PUBLIC_URL: Type<Option<String>> = text(TextKind::PublicUrl, |value, _| value.optional(str::to_owned));

pub const ADDRESSES: Type<Vec<PeerAddress>> = list(ListKind::Addresses, |value, _| value.parse_each(parse_address));
pub const ORIGINS: Type<Vec<String>> = list(ListKind::Origins, |value, _| value.texts());
pub const NETWORKS: Type<Vec<IpNet>> = list(ListKind::Networks, |value, _| value.parse_each(parse_network));
pub const CHECKED_NETWORKS: Type<Vec<Network>> = list(ListKind::Networks, |value, _| {
    value.parse_each(|text| parse_network(text).map(|net| Network { address: net.network(), prefix: net.prefix_len() }))
});
pub const PORTS: Type<Vec<RangeInclusive<u16>>> = list(ListKind::Ports, |value, _| value.parse_each(parse_ports));
pub const COMMAND_WORDS: Type<Vec<String>> = list(ListKind::Command, |value, _| value.texts());
pub const COMMAND: Type<Option<CommandLine>> =
    list(ListKind::Command, |value, folder| Some(CommandLine::new(&value.texts()?, folder)));
pub const NOTIFICATIONS: Type<Vec<String>> = list(ListKind::Notifications, |value, _| value.texts());
