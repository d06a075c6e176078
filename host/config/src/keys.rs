//! The table of a node's keys, and the [`Config`] that it defines. The keys of the cluster are in the kernel's
//! [`Settings`].
//!
//! A row has these parts:
//! - The key and its default, as the file has them.
//! - The roles that read the key.
//! - A constant by which the code refers to the key, with its Rust type and its form (see `types.rs`).
//! - Where the value goes. `field` declares a field of the config, and `in` names one of a struct within it. Without
//!   either, `build.rs` combines the key with others.
//! - The description for users.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ipnet::IpNet;
use kernel::Settings;
use kernel::base::limits::{PONG_ADDRESS_CHARS, REASON_BYTES, SUPER_FOLLOWERS};
use kernel::model::checks::Service;
use kernel::model::checks::service::NAME_BYTES;
use kernel::model::policies::Slot;
use kernel::observe::checks::filter::{Filter, Network};
use toml::de::DeValue;

use crate::notify::Audience;
use crate::read::Values;
use crate::schema::{ConfigKey, Scope};
use crate::types::{self, Type, component, millis, number, printable};
use crate::value::{Value, from_toml};
use crate::{
    CommandLine, Component, ConfigProblem, HealthConfig, NotifyConfig, PeerAddress, PolicySource, RecordsConfig, Role,
    Storage, TlsFiles, WebhookUrl,
};

/// The default of `listen.max_followers`. It equals that of `guardrails.members`, so one super can serve a whole
/// cluster.
pub const DEFAULT_MAX_FOLLOWERS: u64 = 20_000;
/// The default of `history.max_bytes`. It holds a pay period of 200 nodes with default rounds: see `bench history`.
pub const DEFAULT_HISTORY_BYTES: u64 = 2 << 30;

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
const NOTIFYING_ROLES: &[Role] = &[Role::Super, Role::Follower, Role::Validator];
/// Roles that may join through a bootstrap node.
pub const JOINING_ROLES: &[Role] = &[Role::Follower, Role::Validator];

/// A key whose value has the type `T`. `Display` prints its name as messages quote it.
pub struct Key<T> {
    pub name: &'static str,
    /// TOML; empty if the key is required.
    default: &'static str,
    value_type: Type<T>,
}

impl<T> Key<T> {
    /// Converts the configured value, or else the default.
    pub fn convert(&self, configured: Option<&Value>, folder: &Path) -> T {
        let default = || from_toml(self.value_type.kind, &DeValue::parse(self.default).ok()?).ok();
        let converted =
            configured.cloned().or_else(default).and_then(|value| (self.value_type.convert)(&value, folder));
        // A configured value was checked when it was read. Defaults are constants, and every config converts them.
        converted.unwrap_or_else(|| unreachable!("the value of {self} does not have its type"))
    }
}

impl<T> fmt::Display for Key<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}`", self.name)
    }
}

macro_rules! keys {
    (
        derived { $($(#[$derived_doc:meta])* $derived:ident: $derived_type:ty,)* }
        $(
            $name:literal $(= $default:tt)?, $roles:ident, $key:ident: $type:ty = $value_type:expr,
            $(field $field:ident,)? $(in $part:ident.$member:ident,)? $doc:literal;
        )*
    ) => {
        $(pub const $key: Key<$type> =
            Key { name: $name, default: concat!($(stringify!($default))?), value_type: $value_type };)*

        /// A node's config. Every value is ready to use: paths are resolved, addresses parsed, bounds checked.
        #[derive(Clone, Debug)]
        pub struct Config {
            pub role: Role,
            $($(#[doc = concat!("The key `", $name, "`.")] pub $field: $type,)?)*
            $($(#[$derived_doc])* pub $derived: $derived_type,)*
        }

        impl Config {
            /// Sets the fields that the rows name, and leaves the others empty.
            pub(crate) fn from_values(role: Role, values: &Values) -> Self {
                let mut config = Self { role, $($($field: values.get(&$key),)?)* $($derived: Default::default(),)* };
                $($(config.$part.$member = values.get(&$key);)?)*
                config
            }

            /// The role's key and each key whose row names a field, and whether `other` has another value.
            pub(crate) fn compare_fields(&self, other: &Self) -> Vec<(&'static str, bool)> {
                vec![
                    (ROLE.name, self.role != other.role),
                    $($(($name, self.$field != other.$field),)? $(($name, self.$part.$member != other.$part.$member),)?)*
                ]
            }
        }

        pub fn describe() -> Vec<ConfigKey> {
            let rows = [$(($name, $key.value_type.kind, $key.default, $roles, $doc),)*];
            let describe = |(name, kind, default, roles, doc): (&str, _, &str, _, &str)| {
                let default = (!default.is_empty()).then(|| default.into());
                ConfigKey { name: name.into(), kind, default, doc: doc.into(), scope: Scope::Node, roles }
            };
            rows.into_iter().map(describe).collect()
        }
    };
}

keys! {
    derived {
        /// The config file; empty if the config was created in memory.
        file: PathBuf,
        /// The address at which other nodes reach `grpc`, if the config names one. It has no key.
        advertise: Option<PeerAddress>,
        /// Cluster settings: the defaults with the file's values applied.
        settings: Settings,
        /// The cluster settings that the file or the environment sets, as key and text.
        configured_settings: Vec<(String, String)>,
        /// The policy of each slot. The slot `check` has one only if the config names it.
        policies: BTreeMap<Slot, PolicySource>,
        /// The entries of `policies` for which neither the file nor the environment sets a key.
        default_policies: BTreeMap<Slot, PolicySource>,
        /// The addresses and ports that a super may dial for a check. The super adds its own addresses.
        check_filter: Filter,
        /// The service that a follower declares.
        service: Option<Service>,
        health: HealthConfig,
        /// Set if `rest` serves TLS. The files are not read here.
        tls: Option<TlsFiles>,
        records: RecordsConfig,
        notify: NotifyConfig,
        /// Missing component files. A running cluster has its policies in the log and does not need the files. Without
        /// them, a cluster cannot be created and `config check` fails.
        missing_components: Vec<ConfigProblem>,
        /// Warnings, such as a key that the role does not read.
        warnings: Vec<String>,
    }

    "node.role", ALL, ROLE: Role = types::ROLE,
        "what this node does; the only key without a default";
    "node.name" = "", ALL, NAME: String = types::NAME, field name,
        "display name, need not be unique; empty = the name of the role";
    "node.data_dir" = "data", ALL, DATA_DIR: PathBuf = types::PATH, field data_dir,
        "folder for the node's data; relative to this file";
    "node.storage" = "disk", ALL, STORAGE: Storage = types::STORAGE, field storage,
        "`memory` writes only keys, tokens and the admin socket; a super then creates a new cluster at each start";
    "node.key_file" = "node.key", ALL, KEY_FILE: PathBuf = types::PATH, field key_file,
        "private key of this node, created at the first start with mode 0600; relative to this file";

    "listen.grpc" = "127.0.0.1:7001", LISTENING_ROLES, GRPC: SocketAddr = types::LISTEN, field grpc,
        "gRPC address, for other nodes";
    "listen.advertise" = "", TRUSTED_ROLES, ADVERTISE: String = printable(REASON_BYTES),
        "`host:port` at which other nodes reach listen.grpc; empty = a super's own entry in cluster.supers, or \
         listen.grpc";
    "listen.max_followers" = 20000, SUPER, MAX_FOLLOWERS: u64 = number(1, SUPER_FOLLOWERS), field max_followers,
        "most followers of this super; further ones go to other supers. Each needs one open file";
    "listen.rest" = "127.0.0.1:8080", ALL, REST: SocketAddr = types::LISTEN, field rest,
        "REST address, for people and programs";

    "cluster.id" = "lab", ALL, CLUSTER_ID: String = types::NAME, field cluster_id,
        "name of the cluster; nodes of other clusters are rejected";
    "cluster.supers" = ["127.0.0.1:7001"], ALL, SUPERS: Vec<PeerAddress> = types::ADDRESSES, field supers,
        "the supers, each `host:port` or `<64 hex>@host:port` to pin its key. A super without data creates a cluster \
         if this key is missing or lists only that super; otherwise it waits to be added";
    "cluster.auto_join" = false, TRUSTED_ROLES, AUTO_JOIN: bool = types::SWITCH, field auto_join,
        "the nodes in cluster.supers and cluster.validators join without a token or a command. If all supers are \
         empty, the first one in the list creates the cluster";
    "cluster.validators" = [], SUPER, VALIDATORS: Vec<PeerAddress> = types::ADDRESSES, field validators,
        "the validators that cluster.auto_join admits, each as its listen.advertise, or with `<64 hex>@` before it";
    "cluster.bootstrap" = [], JOINING_ROLES, BOOTSTRAP: Vec<PeerAddress> = types::ADDRESSES, field bootstrap,
        "bootstrap nodes, which send the addresses of the supers, so that cluster.supers can be left out. Each is \
         `host:port` or `<64 hex>@host:port`";
    "cluster.heartbeat_ms" = 50, SUPER, HEARTBEAT: u64 = number(20, 5_000), field heartbeat_ms,
        "heartbeat interval of the leader, ms; the same on all supers. The election timeout is 1.5 to 2 s, or 9 to 12 \
         intervals if that is longer. Raise it only if supers are more than 400 ms apart, to half of that round trip";

    "checks.allow_networks" = [], SUPER,
        ALLOW_NETWORKS: Vec<Network> = types::CHECKED_NETWORKS, in check_filter.networks,
        "private and special addresses that this super may check, such as [\"10.1.0.0/16\"]; empty = only public \
         addresses. Members can make this super send requests to these networks";
    "checks.allow_ports" = [53, 80, 123, 443, "1024-65535"], SUPER,
        ALLOW_PORTS: Vec<RangeInclusive<u16>> = types::PORTS, in check_filter.ports,
        "ports and ranges that this super may check; a service on another port fails";
    "checks.secret_file" = "", SUPER, SECRET_FILE: Option<PathBuf> = types::OPTIONAL_PATH, field check_secret_file,
        "file with the credential that replaces `{secret}` in the requests of the check, relative to this file; empty = \
         none. Each checked node receives the credential. A reload reads it again";

    "records.keep" = "all", RECORD_ROLES, KEEP: bool = types::KEEP, in records.keep,
        "`all` stores sealed records on this node, `none` deletes them on a follower, which then fetches each one on request";
    "records.keep_bytes" = 1_073_741_824, RECORD_ROLES, KEEP_BYTES: u64 = number(0, 1 << 50), in records.keep_bytes,
        "disk space for sealed records, bytes; the oldest are deleted first; 0 = no limit, the default of a validator. \
         A follower takes less if its disk is low; in memory, its default is 32 MiB";
    "records.keep_days" = 0, RECORD_ROLES, KEEP_DAYS: u64 = number(0, 36_500), in records.keep_days,
        "days after which sealed records are deleted; 0 = never";
    "records.raw" = "operator", RECORD_ROLES, RAW: bool = types::RAW, in records.raw_open,
        "who may submit unsigned bodies, which this node signs and pays for: only its `operator`, by token or socket, \
         or anyone (`open`)";
    "records.streams" = 64, VALIDATOR, STREAMS: u64 = number(1, 10_000), in records.streams,
        "followers that stream records from this node at the same time; further ones take turns";

    "statements.accept_until_round" = 0, VALIDATOR,
        ACCEPT_UNTIL_ROUND: u64 = number(0, 1_000_000_000_000), field accept_until_round,
        "accept the supers' results up to this round without a check, to continue after a difference or a gap in \
         history";

    "follower.connect_port" = 7101, FOLLOWER, CONNECT_PORT: u16 = types::PORT, field connect_port,
        "source port of this follower's connections, declared in its hello; 0 = any free port";
    "follower.connect_from" = "", FOLLOWER, CONNECT_FROM: Option<IpAddr> = types::SOURCE, field connect_from,
        "source of this follower's connections, where supers check its service: \"ipv4\", \"ipv6\" or an address; empty = any";
    "follower.address" = "", FOLLOWER, ADDRESS: String = printable(PONG_ADDRESS_CHARS), field address,
        "the address that this follower's pongs report, for information only; empty = listen.rest";
    "follower.health_command" = [], FOLLOWER, HEALTH_COMMAND: Option<CommandLine> = types::COMMAND, in health.command,
        "program and arguments that test the service; runs in this file's folder. While it fails, the follower answers \
         no pings. A whole number that it prints becomes the `data` of pongs, and a flat JSON object their readings";
    "follower.health_interval_ms" = 5_000, FOLLOWER,
        HEALTH_INTERVAL: Duration = millis(100, 3_600_000), in health.interval,
        "pause between two runs of the health command, ms";
    "follower.health_timeout_ms" = 10_000, FOLLOWER, HEALTH_TIMEOUT: Duration = millis(100, 600_000), in health.timeout,
        "time after which the health command is killed and has failed, ms";

    "service.port" = 0, FOLLOWER, SERVICE_PORT: u16 = types::PORT_OR_NONE,
        "port of the service; 0 = none. The cluster publishes the address of a service that passes its checks";
    "service.path" = "", FOLLOWER, SERVICE_PATH: String = printable(NAME_BYTES),
        "prefix for the paths of HTTP checks, such as \"/debian\"";
    "service.name" = "", FOLLOWER, SERVICE_NAME: String = printable(NAME_BYTES),
        "DNS name for the header `Host` and for TLS, such as \"mirror.example.org\"; supers never resolve it";
    "service.tls" = false, FOLLOWER, SERVICE_TLS: bool = types::SWITCH,
        "the service speaks TLS, so it is checked and published as HTTPS even if the network's check uses HTTP";

    "policy.reward.component" = "builtin:reward-flat", SUPER, REWARD_COMPONENT: Option<Component> = component(false),
        "`builtin:NAME`, or a .wasm file relative to this one";
    "policy.reward.config" = { points_per_round = 10 }, SUPER, REWARD_CONFIG: String = types::JSON,
        "public config that the component receives as JSON";
    "policy.ban.component" = "builtin:ban-strikes", SUPER, BAN_COMPONENT: Option<Component> = component(false),
        "`builtin:NAME`, or a .wasm file relative to this one";
    "policy.ban.config" = { warn = 2, suspend = 3, ban = 5 }, SUPER, BAN_CONFIG: String = types::JSON,
        "public config that the component receives as JSON";
    "policy.signing.component" = "builtin:sign-basic", SUPER, SIGNING_COMPONENT: Option<Component> = component(false),
        "`builtin:NAME`, or a .wasm file relative to this one";
    "policy.signing.config" = { max_bytes = 65536 }, SUPER, SIGNING_CONFIG: String = types::JSON,
        "public config that the component receives as JSON";
    "policy.check.component" = "", SUPER, CHECK_COMPONENT: Option<Component> = component(true),
        "`builtin:check-http`, `builtin:check-tcp`, `builtin:check-ntp`, or a .wasm file relative to this one; empty = \
         none";
    "policy.check.config" = {}, SUPER, CHECK_CONFIG: String = types::JSON,
        "public config that the component receives as JSON; for a credential, see checks.secret_file";

    "notify.webhook" = "", NOTIFYING_ROLES, WEBHOOK: Option<WebhookUrl> = types::WEBHOOK, in notify.webhook,
        "URL that notifications are posted to as JSON, such as the webhook of a chat; empty = none";
    "notify.command" = [], NOTIFYING_ROLES, NOTIFY_COMMAND: Vec<String> = types::COMMAND_WORDS, in notify.command,
        "program and arguments that get notifications as JSON on standard input; runs in this file's folder";
    "notify.audience" = "programs", NOTIFYING_ROLES, NOTIFY_AUDIENCE: Audience = types::AUDIENCE, in notify.audience,
        "who reads the hooks: people get only messages with a text; programs also get each symptom of an outage at once, \
         in a message without a text";
    "notify.kinds" = [], NOTIFYING_ROLES, NOTIFY_KINDS: Vec<String> = types::NOTIFICATIONS, in notify.kinds,
        "kinds of notifications to send, such as [\"banned\", \"objection\", \"alert\"]; empty = all";

    "rest.public_url" = "", SUPER, PUBLIC_URL: Option<String> = types::PUBLIC_URL, field public_url,
        "URL at which the owners of nodes reach this super's API and console; followers store it, and notifications \
         link to it. Empty = `listen.rest` at the advertised host, unless only this machine can reach it";
    "rest.tls_cert" = "", ALL, TLS_CERT: Option<PathBuf> = types::OPTIONAL_PATH,
        "PEM file with the certificate of `listen.rest` and its chain, relative to this file; empty = no TLS. A reload \
         reads it again";
    "rest.tls_key" = "", ALL, TLS_KEY: Option<PathBuf> = types::OPTIONAL_PATH,
        "PEM file with the private key of that certificate";
    "rest.public" = true, ALL, PUBLIC_READS: bool = types::SWITCH, field public_reads,
        "answer reads without a token; false = only health checks, the console's files, signed requests, and reads of \
         a key about itself";
    "rest.admin_token" = true, ALL, ADMIN_TOKEN: bool = types::SWITCH, field admin_token,
        "accept the token in data_dir/admin.token, which has all rights; false = only the admin socket and, on a \
         super, named operators. A reload applies it";
    "rest.public_addresses" = false, SUPER, PUBLIC_ADDRESSES: bool = types::SWITCH, field public_addresses,
        "show nodes' ip, port and address to everyone; false = to operators only";
    "rest.public_inputs" = false, SUPER, PUBLIC_INPUTS: bool = types::SWITCH, field public_inputs,
        "give everyone the components of policies and their inputs for all members, as `explain --reproduce` needs \
         them, and all readings; false = operators only. A request can take seconds of processor time";
    "rest.allowed_origins" = [], ALL, ALLOWED_ORIGINS: Vec<String> = types::ORIGINS, field allowed_origins,
        "origins whose web pages may read the public routes of this node in a browser, and submit records that their \
         authors have signed, such as \"https://dash.example.org\"; \"*\" = all. They can change nothing else";
    "rest.trusted_proxies" = [], ALL, TRUSTED_PROXIES: Vec<IpNet> = types::NETWORKS, field trusted_proxies,
        "addresses and networks of the proxies in front of this node. Only their headers `Forwarded` and \
         `X-Forwarded-*` are used, and each of their clients gets a share of the limits of the API";

    "history.max_bytes" = 2_147_483_648, SUPER, HISTORY_BYTES: u64 = number(1 << 20, 1 << 50), field history_max_bytes,
        "disk space for settled rounds, bytes; the oldest are deleted first";
    "history.statements_days" = 731, SUPER, STATEMENT_DAYS: u64 = number(0, 36_500), field statement_days,
        "days for which the entries of accounts are stored, even if their rounds are deleted; the rewards of such \
         rounds become one entry per day";
    "history.statements_max_bytes" = 1_073_741_824, SUPER,
        STATEMENT_BYTES: u64 = number(1 << 20, 1 << 50), field statement_bytes,
        "disk space for entries of accounts whose rounds are deleted, bytes; the oldest are deleted first";

    "backup.max_age_hours" = 0, SUPER, BACKUP_HOURS: u64 = number(0, 87_600), field backup_max_age_hours,
        "raise the alert `backup_old` if the cluster's last complete backup is older than this, or if it has none; \
         0 = never";
}
