//! Describes all config keys, those of a node and those of the cluster. Parsing, suggestions, environment overrides and
//! the manual's page of settings use this list, so no key can be missing in one of them.

use std::sync::LazyLock;

use kernel::{SettingKey, Settings};

use crate::{Role, keys};

/// The form of a key's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Text, which the file has in quotes and a variable has without them.
    Text(TextKind),
    List(ListKind),
    /// A port; 0 = any free port.
    Port,
    /// `true` or `false`.
    Switch,
    /// A whole number from `min` to `max`.
    Number {
        min: u64,
        max: u64,
    },
    /// A cluster setting that is a number; the kernel checks it against the others.
    Setting(&'static SettingKey),
    /// A table that the policy receives as JSON.
    Json,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextKind {
    /// One of these words.
    Word(&'static [&'static str]),
    /// Empty, or 1 to 32 characters of `a-z`, `0-9` and `-`.
    Name,
    /// A path, relative to the config file's folder.
    Path { may_be_empty: bool },
    /// `ip:port` to listen on.
    Listen,
    /// Empty, `ipv4`, `ipv6`, or an IP address.
    Source,
    /// Empty, or the secret URL of a webhook.
    Webhook,
    /// Empty, or the URL of a REST API.
    PublicUrl,
    /// Printable ASCII text of at most this many characters.
    Printable(usize),
    /// A range of protocol versions.
    Versions,
    /// `builtin:NAME` or a path.
    Component { may_be_empty: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ListKind {
    /// `host:port` or `<64 hex>@host:port`.
    Addresses,
    /// Origins of web pages, or `*`.
    Origins,
    /// IP addresses and networks.
    Networks,
    /// Ports and ranges of ports.
    Ports,
    /// A program and its arguments.
    Command,
    Notifications,
    /// Names of readings.
    Readings,
}

impl Kind {
    /// The accepted values in words, for error messages.
    pub fn expected(self) -> String {
        match self {
            Self::Text(kind) => kind.expected(),
            Self::List(kind) => kind.expected().into(),
            Self::Port => "a port, 1 to 65535, or 0 for any free one".into(),
            Self::Switch => "true or false".into(),
            Self::Number { min, max } | Self::Setting(&SettingKey { min, max, .. }) => {
                format!("a whole number, {min} to {max}")
            }
            Self::Json => "a table of whole numbers, text, true/false, lists and tables".into(),
        }
    }

    /// Whether `value` can be written to the file as it is: it has quotes already, or this kind needs none.
    pub fn is_bare(self, value: &str) -> bool {
        value.starts_with(['"', '\'']) || !matches!(self, Self::Text(_))
    }
}

impl TextKind {
    pub(crate) fn expected(self) -> String {
        match self {
            Self::Word(words) => words.iter().map(|word| format!("\"{word}\"")).collect::<Vec<_>>().join(", "),
            Self::Name => "a name: 1 to 32 characters of a-z, 0-9 and -".into(),
            Self::Path { .. } => "a path as text".into(),
            Self::Listen => "an address to listen on, such as \"127.0.0.1:7001\"".into(),
            Self::Source => "\"ipv4\", \"ipv6\", or an IP address of this machine without a port".into(),
            Self::Webhook | Self::PublicUrl => "a URL that begins with https:// or http://".into(),
            Self::Printable(longest) => format!("text of at most {longest} printable ASCII characters"),
            Self::Versions => "a range of versions, such as \">=0.1, <0.2\"".into(),
            Self::Component { .. } => "\"builtin:NAME\" or a path to a .wasm file".into(),
        }
    }
}

impl ListKind {
    pub(crate) const fn expected(self) -> &'static str {
        match self {
            Self::Addresses => "a list of addresses, such as [\"10.0.0.1:7001\"] or [\"<64 hex>@10.0.0.1:7001\"]",
            Self::Origins => "a list of origins, such as [\"https://dash.example.org\"]",
            Self::Networks => "a list of IP addresses and networks, such as [\"10.0.0.5\", \"10.1.0.0/16\"]",
            Self::Ports => "a list of ports and ranges, such as [443, \"8000-8999\"]",
            Self::Command => "a list of a program and its arguments, such as [\"./page.sh\", \"night\"]",
            Self::Notifications => "a list of kinds of notifications, such as [\"warning\", \"banned\"]",
            Self::Readings => "a list of names, such as [\"temp\", \"pm25\"]",
        }
    }
}

/// Whether a key applies to the node or to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Applies to this node only, and is set in its file.
    Node,
    /// Applies to the cluster. The file of its first super sets the initial value; `cluster set` changes it.
    Cluster,
}

/// One config key.
#[derive(Clone, Debug)]
pub struct ConfigKey {
    /// The full name with its section, such as `round.interval_ms`.
    pub name: String,
    /// The type and the bounds of its value.
    pub kind: Kind,
    /// The default as TOML; `None` if the key is required.
    pub default: Option<String>,
    /// A short description for the manual.
    pub doc: String,
    /// Whether it applies to the node or to the cluster.
    pub scope: Scope,
    /// The roles that read it.
    pub roles: &'static [Role],
}

impl ConfigKey {
    /// The section, such as `policy.reward`.
    pub fn section(&self) -> &str {
        self.name.rsplit_once('.').map_or("", |(section, _)| section)
    }

    /// The name inside its section.
    pub fn key(&self) -> &str {
        self.name.rsplit_once('.').map_or(self.name.as_str(), |(_, key)| key)
    }
}

/// Every key, in the order of the file.
pub fn schema() -> &'static [ConfigKey] {
    static SCHEMA: LazyLock<Vec<ConfigKey>> = LazyLock::new(|| {
        let mut all = keys::describe();
        // The cluster settings follow a node's keys in the section `cluster`, and precede them in other sections.
        let rest = all.split_off(all.iter().take_while(|key| key.name != keys::ALLOW_NETWORKS.name).count());
        all.into_iter().chain(cluster_keys()).chain(rest).collect()
    });
    &SCHEMA
}

fn cluster_keys() -> impl Iterator<Item = ConfigKey> {
    let describe = |name: &str, kind: Kind, default: String, doc: &str| ConfigKey {
        name: name.into(),
        kind,
        default: Some(if kind.is_bare(&default) { default } else { format!("\"{default}\"") }),
        doc: doc.into(),
        scope: Scope::Cluster,
        roles: &[Role::Super],
    };

    let default = Settings::default().accept_versions;
    let doc = "protocol versions of nodes that may connect";
    let versions = describe(Settings::ACCEPT_VERSIONS, Kind::Text(TextKind::Versions), default.to_string(), doc);

    let readings =
        describe(Settings::READING_NAMES, Kind::List(ListKind::Readings), "[]".into(), Settings::READING_NAMES_DOC);

    let numbers = Settings::KEYS.iter().map(move |key| {
        let kind = match key.words {
            [] if key.is_bool => Kind::Switch,
            [] => Kind::Setting(key),
            words => Kind::Text(TextKind::Word(words)),
        };
        describe(key.name, kind, key.text(key.default), key.doc)
    });
    std::iter::once(versions).chain(numbers).chain([readings])
}

/// Each section with its description, in the order of the file.
pub const SECTIONS: &[(&str, &str)] = &[
    ("node", "this process"),
    ("listen", "the addresses that this node listens on"),
    ("cluster", "the cluster that this node belongs to, and the addresses of its supers"),
    ("round", "the round: pings, turns, and when a round is suspect"),
    ("guard", "when disagreement of supers makes a round suspect, and when an operator must confirm a loss of members"),
    ("checks", "checks of the members' services: what they do, and what this super may dial"),
    ("readings", "the numbers that followers report, and that policies can read"),
    ("guardrails", "limits on new members and on the decisions of policies"),
    ("policy_limits", "resource limits of a policy"),
    ("records", "users' records: how they are ordered and signed, and what a node stores"),
    ("statements", "balances and standings that the validators derive and sign"),
    ("payouts", "the addresses to which owners are paid"),
    ("forecast", "the constants of the forecast of failures; `pingward forecast learn` fits them to your network"),
    ("follower", "the port that a follower connects from, the address that it reports, and its health command"),
    ("service", "the service that supers check, at the address from which this follower connects"),
    ("policy.reward", "the policy that pays members; an edit applies to the whole cluster at a start or reload"),
    ("policy.ban", "the policy that warns, suspends and bans members; edits apply as for policy.reward"),
    ("policy.signing", "the policy that decides which records are signed; edits apply as for policy.reward"),
    ("policy.check", "the component that checks the members' services; edits apply as for policy.reward"),
    ("notify", "hooks for notifications: a follower or validator reports on itself, the leading super on all members"),
    ("rest", "the REST interface: what it shows, and the web pages and proxies that use it"),
    ("history", "how much history is stored"),
    ("backup", "when a missing backup raises an alert"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_in_a_listed_section_once() {
        let mut names: Vec<&str> = schema().iter().map(|entry| entry.name.as_str()).collect();
        for entry in schema() {
            assert!(SECTIONS.iter().any(|(section, _)| *section == entry.section()), "{}", entry.name);
            assert!(!entry.doc.is_empty() && entry.default.is_some() != (entry.name == "node.role"), "{}", entry.name);
        }

        names.sort_unstable();
        let count = names.len();
        names.dedup();
        assert_eq!(names.len(), count);
    }
}
