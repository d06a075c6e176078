//! The table of all config keys. Parsing, checks, suggestions, environment overrides and the file that `init` writes
//! use it, so no key can be missing in one of them.

use std::sync::OnceLock;

use kernel::checks::service::NAME_BYTES;
use kernel::machine::settings::{SettingKey, Settings};
use kernel::policies::decide::Slot;

use super::Role;

/// The type of a key's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One of these words.
    Word(&'static [&'static str]),
    /// Empty, or 1 to 32 characters of `a-z`, `0-9` and `-`.
    Name,
    /// A path, relative to the config file's folder.
    Path,
    /// Empty, or a path.
    OptionalPath,
    /// `ip:port` to listen on.
    Listen,
    /// A list of `host:port` or `<64 hex>@host:port`.
    Addresses,
    /// A list of origins of web pages, or `*`.
    Origins,
    /// A list of IP addresses and networks.
    Networks,
    /// A list of ports and ranges of ports.
    Ports,
    /// Empty, or the secret URL of a webhook.
    Webhook,
    /// Empty, or the URL of a REST API.
    PublicUrl,
    /// A list of a program and its arguments.
    Command,
    /// A list of kinds of notifications.
    Notifications,
    /// A port; 0 = any free port.
    Port,
    /// Printable ASCII text of at most this many characters.
    Printable(usize),
    /// `true` or `false`.
    Switch,
    /// A whole number within bounds.
    Number {
        /// The smallest valid value.
        min: u64,
        /// The largest valid value.
        max: u64,
    },
    /// A cluster setting, a number or a switch; the kernel checks it.
    Setting(&'static SettingKey),
    /// A range of protocol versions.
    Versions,
    /// `builtin:NAME` or a path.
    Component {
        /// Whether the text may be empty, for a slot without a policy.
        is_optional: bool,
    },
    /// A table that the policy receives as JSON.
    Json,
}

impl Kind {
    /// The accepted values in words, for error messages.
    #[must_use]
    pub fn expected(self) -> String {
        match self {
            Self::Word(words) => words.iter().map(|word| format!("\"{word}\"")).collect::<Vec<_>>().join(", "),
            Self::Name => "a name: 1 to 32 characters of a-z, 0-9 and -".into(),
            Self::Path | Self::OptionalPath => "a path as text".into(),
            Self::Listen => "an address to listen on, such as \"127.0.0.1:7001\"".into(),
            Self::Addresses => {
                "a list of addresses, such as [\"10.0.0.1:7001\"] or [\"<64 hex>@10.0.0.1:7001\"]".into()
            }
            Self::Origins => "a list of origins, such as [\"https://dash.example.org\"]".into(),
            Self::Networks => "a list of IP addresses and networks, such as [\"10.0.0.5\", \"10.1.0.0/16\"]".into(),
            Self::Ports => "a list of ports and ranges, such as [443, \"8000-8999\"]".into(),
            Self::Webhook | Self::PublicUrl => "a URL that begins with https:// or http://".into(),
            Self::Command => "a list of a program and its arguments, such as [\"./page.sh\", \"night\"]".into(),
            Self::Notifications => "a list of kinds of notifications, such as [\"warning\", \"banned\"]".into(),
            Self::Port => "a port, 1 to 65535, or 0 for any free one".into(),
            Self::Printable(longest) => format!("text of at most {longest} printable ASCII characters"),
            Self::Switch => "true or false".into(),
            Self::Number { min, max } => format!("a whole number, {min} to {max}"),
            Self::Setting(key) if key.is_bool => "true or false".into(),
            Self::Setting(key) => format!("a whole number, {} to {}", key.min, key.max),
            Self::Versions => "a range of versions, such as \">=0.1, <0.2\"".into(),
            Self::Component { .. } => "\"builtin:NAME\" or a path to a .wasm file".into(),
            Self::Json => "a table of whole numbers, text, true/false, lists and tables".into(),
        }
    }
}

impl Kind {
    /// Whether `value` can be written to the file as it is: it has quotes already, or this kind needs none.
    #[must_use]
    pub fn is_bare(self, value: &str) -> bool {
        let is_quoted = value.starts_with(['"', '\'']);
        is_quoted || !super::read::is_text(self)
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

impl Scope {
    /// The words that `init` appends to the key's description.
    #[must_use]
    pub const fn description(self) -> &'static str {
        match self {
            Self::Node => "node setting",
            Self::Cluster => "cluster setting",
        }
    }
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
    /// A short description for the file that `init` writes.
    pub doc: String,
    /// Whether it applies to the node or to the cluster.
    pub scope: Scope,
    /// The roles that read it.
    pub roles: &'static [Role],
}

impl ConfigKey {
    /// The section, such as `policy.reward`.
    #[must_use]
    pub fn section(&self) -> &str {
        self.name.rsplit_once('.').map_or("", |(section, _)| section)
    }

    /// The name inside its section.
    #[must_use]
    pub fn key(&self) -> &str {
        self.name.rsplit_once('.').map_or(self.name.as_str(), |(_, key)| key)
    }
}

const ALL: &[Role] = &Role::ALL;
const SUPER: &[Role] = &[Role::Super];
const FOLLOWER: &[Role] = &[Role::Follower];
const VALIDATOR: &[Role] = &[Role::Validator];
/// Roles that accept connections from other nodes.
const LISTENING_ROLES: &[Role] = &[Role::Super, Role::Validator, Role::Bootstrap];
/// Roles that accept users' records and store sealed ones.
const RECORD_ROLES: &[Role] = &[Role::Follower, Role::Validator];
/// Roles whose addresses the cluster stores.
const TRUSTED_ROLES: &[Role] = &[Role::Super, Role::Validator];
/// Roles that send notifications.
const NOTIFYING_ROLES: &[Role] = &[Role::Super, Role::Follower];
/// Roles that may join through a bootstrap node.
pub const JOINING_ROLES: &[Role] = &[Role::Follower, Role::Validator];

/// Every key, in the order of the file.
#[must_use]
pub fn schema() -> &'static [ConfigKey] {
    static SCHEMA: OnceLock<Vec<ConfigKey>> = OnceLock::new();
    SCHEMA.get_or_init(build)
}

/// Each section with its description, in the order of the file.
pub const SECTIONS: &[(&str, &str)] = &[
    ("node", "this process"),
    ("listen", "the addresses that this node listens on"),
    ("cluster", "the cluster that this node belongs to, and the addresses of its supers"),
    ("round", "the round: pings, turns, and when a round is suspect"),
    ("guard", "when disagreement of supers makes a round suspect, and when an operator must confirm a loss of members"),
    ("checks", "checks of the members' services: what they do, and what this super may dial"),
    ("guardrails", "limits on new members and on the decisions of policies"),
    ("policy_limits", "resource limits of a policy"),
    ("records", "users' records: how they are ordered and signed, and what a node stores"),
    ("statements", "balances and standings that the validators derive and sign"),
    ("forecast", "the constants of the forecast of failures; `pingward forecast learn` fits them to your network"),
    ("follower", "the port that a follower connects from, the address that it reports, and its health command"),
    ("service", "the service that supers check, at the address from which this follower connects"),
    (
        "policy.reward",
        "the policy that pays members; read when the cluster is created, and after changes if there is only one super",
    ),
    ("policy.ban", "the policy that warns, suspends and bans members; read at the same times as policy.reward"),
    ("policy.signing", "the policy that decides which records are signed; read at the same times as policy.reward"),
    ("policy.check", "the component that checks the members' services; read at the same times as policy.reward"),
    ("notify", "hooks for notifications: a follower reports on itself, the leading super on all members"),
    ("rest", "the REST interface: what it shows, and the web pages and proxies that use it"),
    ("history", "how much history is stored"),
];

fn build() -> Vec<ConfigKey> {
    let mut entries = Vec::new();
    let mut node = |name: &str, kind: Kind, default: Option<&str>, roles: &'static [Role], doc: &str| {
        entries.push(ConfigKey {
            name: name.into(),
            kind,
            default: default.map(Into::into),
            doc: doc.into(),
            scope: Scope::Node,
            roles,
        });
    };
    node("node.role", Kind::Word(&Role::NAMES), None, ALL, "what this node does; the only key without a default");
    node("node.name", Kind::Name, Some("\"\""), ALL, "display name, need not be unique; empty = the name of the role");
    node("node.data_dir", Kind::Path, Some("\"data\""), ALL, "folder for the node's data; relative to this file");
    node(
        "node.storage",
        Kind::Word(&["disk", "memory"]),
        Some("\"disk\""),
        ALL,
        "`memory` writes nothing to disk; a super then creates a new cluster at each start",
    );
    node(
        "node.key_file",
        Kind::Path,
        Some("\"node.key\""),
        ALL,
        "private key of this node, created at the first start with mode 0600; relative to this file",
    );
    node("listen.grpc", Kind::Listen, Some("\"127.0.0.1:7001\""), LISTENING_ROLES, "gRPC address, for other nodes");
    node(
        "listen.advertise",
        Kind::Printable(kernel::base::limits::REASON_BYTES),
        Some("\"\""),
        TRUSTED_ROLES,
        "`host:port` at which other nodes reach listen.grpc; empty = a super's own entry in cluster.supers, or listen.grpc",
    );
    node(
        "listen.max_followers",
        Kind::Number { min: 1, max: kernel::base::limits::SUPER_FOLLOWERS },
        Some("20000"),
        SUPER,
        "most followers of this super; further ones go to other supers. Each needs one open file",
    );
    node("listen.rest", Kind::Listen, Some("\"127.0.0.1:8080\""), ALL, "REST address, for people and programs");
    node("cluster.id", Kind::Name, Some("\"lab\""), ALL, "name of the cluster; nodes of other clusters are rejected");
    node(
        "cluster.supers",
        Kind::Addresses,
        Some("[\"127.0.0.1:7001\"]"),
        ALL,
        "the supers, each `host:port` or `<64 hex>@host:port` to pin its key. A super without data \
         creates a cluster if this key is missing or lists only that super; otherwise it waits to be added",
    );
    node(
        "cluster.auto_join",
        Kind::Switch,
        Some("false"),
        TRUSTED_ROLES,
        "the nodes in cluster.supers and cluster.validators join without a token or a command. If all supers are \
         empty, the first one in the list creates the cluster",
    );
    node(
        "cluster.validators",
        Kind::Addresses,
        Some("[]"),
        SUPER,
        "the validators that cluster.auto_join admits, each as its listen.advertise, or with `<64 hex>@` before it",
    );
    node(
        "cluster.bootstrap",
        Kind::Addresses,
        Some("[]"),
        JOINING_ROLES,
        "bootstrap nodes, which send the addresses of the supers, so that cluster.supers can be left out. Each is \
         `host:port` or `<64 hex>@host:port`",
    );
    node(
        "cluster.heartbeat_ms",
        Kind::Number { min: 20, max: 5_000 },
        Some("50"),
        SUPER,
        "heartbeat interval of the leader, ms. It must be longer than the round-trip time between supers, \
         and the same on all supers. The election timeout is 6 to 12 times as long",
    );
    entries.push(ConfigKey {
        name: Settings::ACCEPT_VERSIONS.into(),
        kind: Kind::Versions,
        default: Some(format!("\"{}\"", Settings::default().accept_versions)),
        doc: "protocol versions of nodes that may connect".into(),
        scope: Scope::Cluster,
        roles: SUPER,
    });
    entries.extend(Settings::KEYS.iter().map(|key| ConfigKey {
        name: key.name.into(),
        kind: if key.words.is_empty() { Kind::Setting(key) } else { Kind::Word(key.words) },
        default: Some(match key.text(key.default) {
            number if key.words.is_empty() => number,
            word => format!("\"{word}\""),
        }),
        doc: key.doc.into(),
        scope: Scope::Cluster,
        roles: SUPER,
    }));
    let mut node = |name: String, kind: Kind, default: &str, roles: &'static [Role], doc: &str| {
        entries.push(ConfigKey {
            name,
            kind,
            default: Some(default.into()),
            doc: doc.into(),
            scope: Scope::Node,
            roles,
        });
    };
    node(
        "checks.allow_networks".into(),
        Kind::Networks,
        "[]",
        SUPER,
        "private and special addresses that this super may check, such as [\"10.1.0.0/16\"]; empty = only public \
         addresses. Members can make this super send requests to these networks",
    );
    node(
        "checks.allow_ports".into(),
        Kind::Ports,
        "[53, 80, 123, 443, \"1024-65535\"]",
        SUPER,
        "ports and ranges that this super may check; a service on another port fails",
    );
    node(
        "records.keep".into(),
        Kind::Word(&["all", "none"]),
        "\"all\"",
        RECORD_ROLES,
        "`all` stores sealed records on this node, `none` fetches each one on request",
    );
    node(
        "records.keep_bytes".into(),
        Kind::Number { min: 0, max: 1 << 50 },
        "1_073_741_824",
        RECORD_ROLES,
        "disk space for sealed records, bytes; the oldest are deleted first; 0 = no limit, the default of a validator",
    );
    node(
        "records.keep_days".into(),
        Kind::Number { min: 0, max: 36_500 },
        "0",
        RECORD_ROLES,
        "days after which sealed records are deleted; 0 = never",
    );
    node(
        "records.raw".into(),
        Kind::Word(&["operator", "open"]),
        "\"operator\"",
        RECORD_ROLES,
        "who may submit unsigned bodies, which this node signs and pays for: only its `operator`, by \
         token or socket, or anyone (`open`)",
    );
    node(
        "records.streams".into(),
        Kind::Number { min: 1, max: 10_000 },
        "64",
        VALIDATOR,
        "nodes that may stream all sealed records from this node at the same time",
    );
    node(
        "statements.accept_until_round".into(),
        Kind::Number { min: 0, max: 1_000_000_000_000 },
        "0",
        VALIDATOR,
        "accept the supers' results up to this round without a check, to continue after a difference or a gap in history",
    );
    node(
        "follower.connect_port".into(),
        Kind::Port,
        "7101",
        FOLLOWER,
        "source port of this follower's connections, declared in its hello; 0 = any free port",
    );
    node(
        "follower.address".into(),
        Kind::Printable(kernel::base::limits::PONG_ADDRESS_CHARS),
        "\"\"",
        FOLLOWER,
        "the address that this follower's pongs report, for information only; empty = listen.rest",
    );
    node(
        "follower.health_command".into(),
        Kind::Command,
        "[]",
        FOLLOWER,
        "program and arguments that test the service; runs in this file's folder. While it fails, the follower answers \
         no pings. A whole number that it prints becomes the `data` of pongs",
    );
    node(
        "follower.health_interval_ms".into(),
        Kind::Number { min: 100, max: 3_600_000 },
        "5_000",
        FOLLOWER,
        "pause between two runs of the health command, ms",
    );
    node(
        "follower.health_timeout_ms".into(),
        Kind::Number { min: 100, max: 600_000 },
        "10_000",
        FOLLOWER,
        "time after which the health command is killed and has failed, ms",
    );
    node(
        "service.port".into(),
        Kind::Number { min: 0, max: u16::MAX.into() },
        "0",
        FOLLOWER,
        "port of the service; 0 = none. The cluster publishes the address of a service that passes its checks",
    );
    node(
        "service.path".into(),
        Kind::Printable(NAME_BYTES),
        "\"\"",
        FOLLOWER,
        "prefix for the paths of HTTP checks, such as \"/debian\"",
    );
    node(
        "service.name".into(),
        Kind::Printable(NAME_BYTES),
        "\"\"",
        FOLLOWER,
        "DNS name for the header `Host` and for TLS, such as \"mirror.example.org\"; supers never resolve it",
    );
    for slot in Slot::ALL {
        let (component, config) = match slot {
            Slot::Reward => ("\"builtin:reward-flat\"", "{ points_per_round = 10 }"),
            Slot::Ban => ("\"builtin:ban-strikes\"", "{ warn = 2, suspend = 3, ban = 5, ban_rounds = 60 }"),
            Slot::Signing => ("\"builtin:sign-basic\"", "{ max_bytes = 65536 }"),
            Slot::Check => ("\"\"", "{}"),
        };
        let is_optional = slot == Slot::Check;
        let doc = if is_optional {
            "`builtin:check-http`, `builtin:check-tcp`, `builtin:check-ntp`, or a .wasm file relative to this one; empty \
             = none"
        } else {
            "`builtin:NAME`, or a .wasm file relative to this one"
        };
        node(format!("policy.{slot}.component"), Kind::Component { is_optional }, component, SUPER, doc);
        node(format!("policy.{slot}.config"), Kind::Json, config, SUPER, "config that the component receives as JSON");
    }
    node(
        "notify.webhook".into(),
        Kind::Webhook,
        "\"\"",
        NOTIFYING_ROLES,
        "URL that notifications are posted to as JSON, such as the webhook of a chat; empty = none",
    );
    node(
        "notify.command".into(),
        Kind::Command,
        "[]",
        NOTIFYING_ROLES,
        "program and arguments that get notifications as JSON on standard input; runs in this file's folder",
    );
    node(
        "notify.kinds".into(),
        Kind::Notifications,
        "[]",
        NOTIFYING_ROLES,
        "kinds of notifications to send, such as [\"banned\", \"objection\", \"alert\"]; empty = all",
    );
    node(
        "rest.public_url".into(),
        Kind::PublicUrl,
        "\"\"",
        SUPER,
        "URL at which the owners of nodes reach this super's API and console; followers store it, and notifications \
         link to it. Empty = `listen.rest` at the advertised host, unless only this machine can reach it",
    );
    node(
        "rest.tls_cert".into(),
        Kind::OptionalPath,
        "\"\"",
        ALL,
        "PEM file with the certificate of `listen.rest` and its chain, relative to this file; empty = no TLS. A reload \
         reads it again",
    );
    node("rest.tls_key".into(), Kind::OptionalPath, "\"\"", ALL, "PEM file with the private key of that certificate");
    node(
        "rest.public".into(),
        Kind::Switch,
        "true",
        ALL,
        "answer reads without a token; false = only health checks, the console's files and signed requests",
    );
    node(
        "rest.admin_token".into(),
        Kind::Switch,
        "true",
        ALL,
        "accept the token in data_dir/admin.token, which has all rights; false = only the admin socket and, on a \
         super, named operators. A reload applies it",
    );
    node(
        "rest.public_addresses".into(),
        Kind::Switch,
        "false",
        SUPER,
        "show nodes' ip, port and address to everyone; false = to operators only",
    );
    node(
        "rest.public_inputs".into(),
        Kind::Switch,
        "false",
        SUPER,
        "give everyone the components of policies and their inputs for all members, as `explain --reproduce` needs \
         them; false = operators only. A request can take seconds of processor time",
    );
    node(
        "rest.allowed_origins".into(),
        Kind::Origins,
        "[]",
        ALL,
        "origins whose web pages may read the public routes of this node in a browser, such as \
         \"https://dash.example.org\"; \"*\" = all. Pages of other origins can never change anything",
    );
    node(
        "rest.trusted_proxies".into(),
        Kind::Networks,
        "[]",
        ALL,
        "addresses and networks of the proxies in front of this node. Only their headers `Forwarded` and \
         `X-Forwarded-*` are used, and the limit of connections per address applies to their clients instead",
    );
    node(
        "history.max_bytes".into(),
        Kind::Number { min: 1 << 20, max: 1 << 50 },
        "1_073_741_824",
        SUPER,
        "disk space for settled rounds, bytes; the oldest are deleted first",
    );
    node(
        "history.statements_days".into(),
        Kind::Number { min: 0, max: 36_500 },
        "731",
        SUPER,
        "days for which the entries of accounts are stored, even if their rounds are deleted; the rewards of such \
         rounds become one entry per day",
    );
    node(
        "history.statements_max_bytes".into(),
        Kind::Number { min: 1 << 20, max: 1 << 50 },
        "1_073_741_824",
        SUPER,
        "disk space for entries of accounts whose rounds are deleted, bytes; the oldest are deleted first",
    );
    entries
}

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
