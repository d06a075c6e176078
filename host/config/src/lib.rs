//! The node's config: one TOML file, read and checked as a whole.
//!
//! [`load`] returns either a [`Config`] whose every value is usable, or all problems at once, each with its line and a
//! hint. Only [`schema`] defines the keys; the file that `init` writes comes from the same table.
//!
//! `PINGWARD_SECTION__KEY` overrides a key, for example `PINGWARD_ROUND__INTERVAL_MS=1000`. Variables without the
//! double underscore are ignored, because container platforms set such variables automatically.
//!
//! The crate also has what a config refers to and what its messages need: the [`builtin`] policies, programs
//! ([`CommandLine`]), JSON as people write it ([`json_input`]), times and amounts as [`text`], and the limited reading of
//! users' files ([`input`]).
//!
//! Invariant: no TOML type leaves this crate.
#![cfg_attr(
    test,
    allow(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::panic,
        clippy::indexing_slicing,
        reason = "a test that fails may panic"
    )
)]
#![forbid(unsafe_code)]

pub mod builtin;
pub mod input;
pub mod json;
pub mod json_input;
pub mod problem;
pub mod schema;
pub mod template;
pub mod text;

mod build;
mod checks;
mod command;
mod notify;
mod public_url;
mod read;
mod value;
mod web;

use std::collections::BTreeMap;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

pub use checks::HealthConfig;
pub use command::{CommandLine, ProcessGroup};
use ipnet::IpNet;
use kernel::base::id::NodeId;
use kernel::checks::filter::Filter;
use kernel::checks::service::Service;
use kernel::machine::settings::Settings;
use kernel::policies::decide::Slot;
use kernel::supers::permits::TrustedRole;
pub use notify::{Kind, NotifyConfig, WebhookUrl, WebhookUrlError};
pub use problem::{ConfigError, ConfigProblem, SourceLocation};
pub use public_url::{PUBLIC_URL_BYTES, PublicUrlError, parse_public_url};
pub use read::nearest;
pub use value::{AddressError, parse_address};

/// The default of `listen.max_followers`. It equals that of `guardrails.members`, so one super can serve a whole cluster.
pub const DEFAULT_MAX_FOLLOWERS: u64 = 20_000;

/// What a node does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Pings followers, settles rounds and stores the replicated state.
    Super,
    /// Answers pings and earns points.
    Follower,
    /// Evaluates, signs and stores records.
    Validator,
    /// Sends the addresses of supers and validators to new nodes.
    Bootstrap,
}

impl Role {
    /// All roles of this release.
    pub const ALL: [Self; 4] = [Self::Super, Self::Follower, Self::Validator, Self::Bootstrap];
    /// The words of all roles, in the order of [`Self::ALL`].
    pub const NAMES: [&'static str; 4] = ["super", "follower", "validator", "bootstrap"];

    /// The word for the role in config, commands and API.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Super => "super",
            Self::Follower => "follower",
            Self::Validator => "validator",
            Self::Bootstrap => "bootstrap",
        }
    }

    /// `None` for the roles that anybody may take.
    #[must_use]
    pub const fn trusted(self) -> Option<TrustedRole> {
        match self {
            Self::Super => Some(TrustedRole::Super),
            Self::Validator => Some(TrustedRole::Validator),
            Self::Follower | Self::Bootstrap => None,
        }
    }
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Where a node stores its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Storage {
    /// In `data_dir`.
    Disk,
    /// In memory only. A super then creates a new cluster at each start.
    Memory,
}

/// A node's address, optionally with the key that the node must prove.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerAddress {
    /// The pinned key; if `None`, the node trusts the first key that it sees there.
    pub key: Option<NodeId>,
    /// Host name or IP address; IPv6 without brackets.
    pub host: String,
    /// The port, never 0.
    pub port: u16,
}

impl fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(key) = self.key {
            write!(f, "{key}@")?;
        }
        if self.host.contains(':') {
            write!(f, "[{}]:{}", self.host, self.port)
        } else {
            write!(f, "{}:{}", self.host, self.port)
        }
    }
}

/// Where a policy's component is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Component {
    /// Built into the binary, by name.
    Builtin(String),
    File(PathBuf),
}

impl fmt::Display for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Builtin(name) => write!(f, "builtin:{name}"),
            Self::File(path) => path.display().fmt(f),
        }
    }
}

/// A policy as configured in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicySource {
    pub component: Component,
    /// Its config as canonical JSON (see [`json`]).
    pub config: String,
}

/// Which sealed records a node stores, and whose unsigned records it accepts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordsConfig {
    /// Whether sealed records are stored; if not, each one is fetched on request.
    pub keep: bool,
    /// Disk space for sealed records, bytes; the oldest are deleted first; 0 = no limit.
    pub keep_bytes: u64,
    /// Days after which sealed records are deleted; 0 = never.
    pub keep_days: u64,
    /// Whether anyone may submit raw bodies, which this node then signs and pays for.
    pub raw_open: bool,
    /// Nodes that may stream all sealed records from a validator at the same time.
    pub streams: u64,
}

impl Default for RecordsConfig {
    fn default() -> Self {
        Self { keep: true, keep_bytes: 1 << 30, keep_days: 0, raw_open: false, streams: 64 }
    }
}

/// The PEM files with which the REST address serves TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate and its chain.
    pub cert: PathBuf,
    pub key: PathBuf,
}

/// A node's config. Every value is ready to use: paths are resolved, addresses parsed, bounds checked.
#[derive(Clone, Debug)]
pub struct Config {
    /// The config file; empty if the config was created in memory.
    pub file: PathBuf,
    /// The node's role.
    pub role: Role,
    /// Its display name.
    pub name: String,
    /// The folder for the node's data.
    pub data_dir: PathBuf,
    /// Whether data is written to disk.
    pub storage: Storage,
    /// The file with the node's private key.
    pub key_file: PathBuf,
    /// gRPC address, for other nodes.
    pub grpc: SocketAddr,
    /// The address at which other nodes reach `grpc`, if the config names one. It has no key.
    pub advertise: Option<PeerAddress>,
    /// Most followers that a super attaches, if it may open enough files.
    pub max_followers: u64,
    /// REST address, for people and programs.
    pub rest: SocketAddr,
    /// Name of the cluster.
    pub cluster_id: String,
    /// The supers. Empty if a super's config does not name any, or if a node gets them from `bootstrap`.
    pub supers: Vec<PeerAddress>,
    /// Whether the nodes in `supers` and `validators` join without a token or a command.
    pub auto_join: bool,
    /// The validators that a super admits with `auto_join`.
    pub validators: Vec<PeerAddress>,
    /// Bootstrap nodes, which send the addresses of the supers, so that `supers` may be empty.
    pub bootstrap: Vec<PeerAddress>,
    /// Cluster settings: the defaults with the file's values applied.
    pub settings: Settings,
    /// The cluster settings that the file or the environment sets, as key and text.
    pub configured_settings: Vec<(String, String)>,
    /// The policy of each slot. The slot `check` has one only if the config names it.
    pub policies: BTreeMap<Slot, PolicySource>,
    /// The addresses and ports that a super may dial for a check. The super adds its own addresses.
    pub check_filter: Filter,
    /// The service that a follower declares.
    pub service: Option<Service>,
    /// How a follower tests its own service.
    pub health: HealthConfig,
    /// Source port of a follower; 0 = any free port. Its hello declares the port in use.
    pub connect_port: u16,
    /// The address that a follower's pongs report; empty = its REST address.
    pub address: String,
    /// Set if `rest` serves TLS. The files are not read here.
    pub tls: Option<TlsFiles>,
    /// The value of `rest.public_url`. [`Self::announced_url`] adds the default.
    pub public_url: Option<String>,
    /// Whether reads need no token.
    pub public_reads: bool,
    /// Whether the token in `data_dir/admin.token` is accepted.
    pub admin_token: bool,
    /// Whether everyone may see ip, port and address of nodes, or only operators.
    pub public_addresses: bool,
    /// Whether anonymous readers get the inputs and components of policies.
    pub public_inputs: bool,
    /// Origins whose web pages may read the public routes; `*` = all.
    pub allowed_origins: Vec<String>,
    /// The proxies whose headers about their clients are used.
    pub trusted_proxies: Vec<IpNet>,
    /// A validator accepts the supers' results up to this round without a check.
    pub accept_until_round: u64,
    /// Disk space for settled rounds, bytes.
    pub history_max_bytes: u64,
    /// How long a super stores the entries of accounts.
    pub statement_limits: store::StatementLimits,
    /// Heartbeat interval of the leader, ms.
    pub heartbeat_ms: u64,
    /// Which sealed records the node stores, and whose unsigned records it accepts.
    pub records: RecordsConfig,
    /// The hooks that receive the node's notifications.
    pub notify: NotifyConfig,
    /// Missing component files. A running cluster has its policies in the log and does not need the files. Without
    /// them, a cluster cannot be created and `config check` fails.
    pub missing_components: Vec<ConfigProblem>,
    /// Warnings, such as a key that the role does not read.
    pub warnings: Vec<String>,
}

impl Config {
    /// The defaults of a role, for nodes that run inside another process without a file. They listen on loopback, on
    /// any free port.
    #[must_use]
    pub fn in_memory(role: Role, name: &str, data_dir: &Path) -> Self {
        let free = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        Self {
            file: PathBuf::new(),
            role,
            name: name.into(),
            data_dir: data_dir.into(),
            storage: Storage::Memory,
            key_file: data_dir.join("node.key"),
            grpc: free,
            advertise: None,
            max_followers: DEFAULT_MAX_FOLLOWERS,
            rest: free,
            cluster_id: "lab".into(),
            supers: Vec::new(),
            auto_join: false,
            validators: Vec::new(),
            bootstrap: Vec::new(),
            settings: Settings::default(),
            configured_settings: Vec::new(),
            policies: build::default_policies(),
            check_filter: Filter::default(),
            service: None,
            health: HealthConfig::default(),
            connect_port: 0,
            address: String::new(),
            tls: None,
            public_url: None,
            public_reads: true,
            admin_token: true,
            public_addresses: false,
            public_inputs: false,
            allowed_origins: Vec::new(),
            trusted_proxies: Vec::new(),
            accept_until_round: 0,
            history_max_bytes: 1 << 30,
            statement_limits: store::StatementLimits::default(),
            heartbeat_ms: 50,
            records: RecordsConfig::default(),
            notify: NotifyConfig::default(),
            missing_components: Vec::new(),
            warnings: Vec::new(),
        }
    }
}

impl Config {
    /// Takes the settings of the REST address that a reload applies from `new`.
    pub fn adopt_access(&mut self, new: &Self) {
        self.admin_token = new.admin_token;
        if self.tls.is_some() && new.tls.is_some() {
            self.tls.clone_from(&new.tls);
        }
    }

    /// The node settings whose value differs in `new`. Changes to them apply only after a restart.
    #[must_use]
    pub fn changed_node_settings(&self, new: &Self) -> Vec<&'static str> {
        let service = |config: &Self| config.service.clone().unwrap_or_default();
        let (old_service, new_service) = (service(self), service(new));
        let keys = [
            ("node.role", self.role == new.role),
            ("node.name", self.name == new.name),
            ("node.data_dir", self.data_dir == new.data_dir),
            ("node.storage", self.storage == new.storage),
            ("node.key_file", self.key_file == new.key_file),
            ("listen.grpc", self.grpc == new.grpc),
            ("listen.advertise", self.advertise == new.advertise),
            ("listen.max_followers", self.max_followers == new.max_followers),
            ("cluster.auto_join", self.auto_join == new.auto_join),
            ("listen.rest", self.rest == new.rest),
            ("cluster.id", self.cluster_id == new.cluster_id),
            ("cluster.supers", self.supers == new.supers),
            ("follower.connect_port", self.connect_port == new.connect_port),
            ("follower.address", self.address == new.address),
            ("follower.health_command", self.health.command == new.health.command),
            ("follower.health_interval_ms", self.health.interval == new.health.interval),
            ("follower.health_timeout_ms", self.health.timeout == new.health.timeout),
            ("service.port", old_service.port == new_service.port),
            ("service.path", old_service.path == new_service.path),
            ("service.name", old_service.name == new_service.name),
            ("records.keep", self.records.keep == new.records.keep),
            ("records.keep_bytes", self.records.keep_bytes == new.records.keep_bytes),
            ("records.keep_days", self.records.keep_days == new.records.keep_days),
            ("records.raw", self.records.raw_open == new.records.raw_open),
            ("records.streams", self.records.streams == new.records.streams),
            ("notify.webhook", self.notify.webhook == new.notify.webhook),
            ("notify.command", self.notify.command == new.notify.command),
            ("notify.kinds", self.notify.kinds == new.notify.kinds),
            ("cluster.bootstrap", self.bootstrap == new.bootstrap),
            // A reload replaces a certificate, but does not switch TLS on or off.
            ("rest.tls_cert", self.tls.is_some() == new.tls.is_some()),
            ("rest.tls_key", self.tls.is_some() == new.tls.is_some()),
            ("rest.public_url", self.public_url == new.public_url),
            ("rest.public", self.public_reads == new.public_reads),
            ("rest.public_addresses", self.public_addresses == new.public_addresses),
            ("rest.public_inputs", self.public_inputs == new.public_inputs),
            ("rest.allowed_origins", self.allowed_origins == new.allowed_origins),
            ("rest.trusted_proxies", self.trusted_proxies == new.trusted_proxies),
            ("statements.accept_until_round", self.accept_until_round == new.accept_until_round),
            ("cluster.heartbeat_ms", self.heartbeat_ms == new.heartbeat_ms),
            ("history.max_bytes", self.history_max_bytes == new.history_max_bytes),
            ("history.statements_days", self.statement_limits.days == new.statement_limits.days),
            ("history.statements_max_bytes", self.statement_limits.max_bytes == new.statement_limits.max_bytes),
        ];
        keys.into_iter().filter(|(_, same)| !same).map(|(key, _)| key).collect()
    }
}

/// The environment variables of this process that override config keys.
#[must_use]
pub fn environment() -> Vec<(String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.to_string_lossy().into_owned())))
        .filter(|(name, _)| read::is_override(name))
        .collect()
}

/// Reads and checks a config file, with the overrides in `env`.
///
/// # Errors
/// [`ConfigError`] with all problems.
pub fn load(path: &Path, env: &[(String, String)]) -> Result<Config, ConfigError> {
    parse(path, &read_source(path)?, env)
}

/// Maximum size of a config file: several times the largest configs of all its policies.
const FILE_BYTES: u64 = 4 << 20;

fn read_source(path: &Path) -> Result<String, ConfigError> {
    let problem = |message: String, hint: String| {
        ConfigError::new(vec![ConfigProblem { location: SourceLocation::File(path.into()), message, hint }])
    };
    input::read_text(path, FILE_BYTES).map_err(|error| {
        let kind = error.kind();
        let hint = if let Some(hint) = input::text_hint(&error) {
            hint.into()
        } else if input::is_too_large(&error) {
            "name the node's config file, such as node.toml".into()
        } else if kind == std::io::ErrorKind::IsADirectory {
            format!("name the file: {}", path.join("node.toml").display())
        } else if kind == std::io::ErrorKind::NotFound {
            "write one with `pingward init --role super`, or name it with --config FILE".into()
        } else {
            "check the path and its permissions".into()
        };
        problem(format!("cannot be read: {error}"), hint)
    })
}

/// Like [`load`], for text that was already read.
///
/// # Errors
/// [`ConfigError`].
pub fn parse(path: &Path, source: &str, env: &[(String, String)]) -> Result<Config, ConfigError> {
    let mut reader = read::ConfigReader::default();
    reader.read_file(path, source);
    reader.read_environment(env);
    let read::ConfigReader { values, mut problems, mut warnings } = reader;
    match build::build(path, &values, &mut problems, &mut warnings) {
        Some(config) if problems.is_empty() => Ok(Config { warnings, ..config }),
        Some(_) | None => Err(ConfigError::new(problems)),
    }
}

/// Like [`load`], but also checks that all component files exist, because a new cluster needs them.
///
/// # Errors
/// [`ConfigError`], also for missing component files.
pub fn load_complete(path: &Path, env: &[(String, String)]) -> Result<Config, ConfigError> {
    let config = load(path, env)?;
    if config.missing_components.is_empty() { Ok(config) } else { Err(ConfigError::new(config.missing_components)) }
}

/// A key with its value and its source, for display.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EffectiveValue {
    /// The full name with its section.
    pub key: &'static str,
    /// The value as TOML.
    pub text: String,
    /// `default`, or the line or the variable that sets it.
    pub source: String,
}

/// Every key that the file's role reads, with its value and its source.
///
/// # Errors
/// The same as [`load`].
pub fn explain(path: &Path, env: &[(String, String)]) -> Result<Vec<EffectiveValue>, ConfigError> {
    let config = load(path, env)?;
    let source = read_source(path)?;
    let mut reader = read::ConfigReader::default();
    reader.read_file(path, &source);
    reader.read_environment(env);
    let keys = schema::schema().iter().filter(|entry| entry.roles.contains(&config.role));
    let explained = keys.map(|entry| match reader.values.get(entry.name.as_str()) {
        Some((value, location)) => EffectiveValue {
            key: &entry.name,
            text: match (&config.notify.webhook, value) {
                (Some(url), _) if entry.kind == schema::Kind::Webhook => format!("\"{url}\""),
                // The arguments of a command may contain a secret.
                (_, value::Value::Texts(words)) if entry.kind == schema::Kind::Command && words.len() > 1 => {
                    value::Value::Texts(words.iter().take(1).cloned().chain(["***".into()]).collect()).to_string()
                }
                _ => value.to_string(),
            },
            source: location.to_string().trim_end_matches(": ").into(),
        },
        None => EffectiveValue {
            key: &entry.name,
            text: entry.default.clone().unwrap_or_default(),
            source: "default".into(),
        },
    });
    Ok(explained.collect())
}

#[cfg(test)]
mod tests;
