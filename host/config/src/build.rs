//! Builds a [`Config`] from the values by key: applies defaults, resolves paths, and checks keys against each other.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use ipnet::IpNet;
use kernel::checks::CheckMode;
use kernel::checks::filter::{Filter, Network};
use kernel::checks::service::Service;
use kernel::machine::settings::Settings;
use kernel::policies::decide::Slot;
use toml::de::DeValue;

use super::checks::parse_ports;
use super::problem::{ConfigProblem, SourceLocation};
use super::schema::{ConfigKey, JOINING_ROLES, Scope, schema};
use super::value::{Value, from_toml, parse_address};
use super::web::parse_network;
use super::{
    CommandLine, Component, Config, HealthConfig, NotifyConfig, PeerAddress, PolicySource, RecordsConfig, Role,
    Storage, TlsFiles, WebhookUrl,
};

type Values = BTreeMap<&'static str, (Value, SourceLocation)>;

struct ConfigBuilder<'a> {
    folder: &'a Path,
    values: &'a Values,
    problems: &'a mut Vec<ConfigProblem>,
    file: &'a Path,
}

/// Builds the config; `None` if the role is missing or invalid.
pub fn build(
    file: &Path,
    values: &Values,
    problems: &mut Vec<ConfigProblem>,
    warnings: &mut Vec<String>,
) -> Option<Config> {
    let folder = file.parent().unwrap_or(Path::new(""));
    let mut builder = ConfigBuilder { folder, values, problems, file };
    let role = builder.role()?;
    warnings.extend(unused_keys(role, values));
    let config = builder.config(role);
    builder.check(&config);
    warnings.extend(builder.mode_without_component(&config));
    let missing = if role == Role::Super { builder.missing_components(&config) } else { Vec::new() };
    Some(Config { missing_components: missing, ..config })
}

/// The default policy of each slot that has one.
pub fn default_policies() -> BTreeMap<Slot, PolicySource> {
    policies(&Values::new(), Path::new(""))
}

fn policies(values: &Values, folder: &Path) -> BTreeMap<Slot, PolicySource> {
    Slot::ALL.into_iter().filter_map(|slot| Some((slot, policy(slot, values, folder)?))).collect()
}

fn unused_keys(role: Role, values: &Values) -> impl Iterator<Item = String> {
    schema()
        .iter()
        .filter(move |entry| !entry.roles.contains(&role))
        .filter_map(|entry| values.get(entry.name.as_str()).map(|(_, location)| (entry, location)))
        .map(move |(entry, location)| format!("{location}`{}` is not read by a {role}", entry.name))
}

impl ConfigBuilder<'_> {
    fn role(&mut self) -> Option<Role> {
        let configured = self.values.get("node.role");
        let role = configured
            .and_then(|(value, _)| Role::ALL.into_iter().find(|role| *value == Value::Text(role.name().into())));
        // An invalid role, or a file that is not TOML, already has its own problem.
        if role.is_none()
            && self.problems.iter().all(|problem| {
                ["`node.role`", "not TOML", "only allowed within quotes"]
                    .iter()
                    .all(|text| !problem.message.contains(text))
            })
        {
            self.problems.push(ConfigProblem {
                location: SourceLocation::File(self.file.into()),
                message: "`node.role` is missing; it is the only key without a default".into(),
                hint: "write, in a section [node]: role = \"super\", or \"follower\", \"validator\", \"bootstrap\""
                    .into(),
            });
        }
        role
    }

    fn config(&mut self, role: Role) -> Config {
        let values = self.values;
        let text = |name| text(values, name);
        let name = Some(text("node.name")).filter(|name| !name.is_empty()).unwrap_or_else(|| role.name().into());
        let (settings, configured_settings) = self.settings();
        let is_set = |name: &str| values.contains_key(name);
        let uses_bootstrap = JOINING_ROLES.contains(&role) && is_set("cluster.bootstrap");
        let supers = if (role == Role::Super || uses_bootstrap) && !is_set("cluster.supers") {
            Vec::new()
        } else {
            addresses(values, "cluster.supers")
        };
        Config {
            file: self.file.into(),
            role,
            name,
            data_dir: self.folder.join(text("node.data_dir")),
            storage: if text("node.storage") == "memory" { Storage::Memory } else { Storage::Disk },
            key_file: self.folder.join(text("node.key_file")),
            grpc: listen_address(values, "listen.grpc"),
            advertise: self.advertise(),
            max_followers: number(values, "listen.max_followers"),
            rest: listen_address(values, "listen.rest"),
            cluster_id: text("cluster.id"),
            supers,
            auto_join: get(values, "cluster.auto_join") == Some(Value::Switch(true)),
            validators: addresses(values, "cluster.validators"),
            bootstrap: addresses(values, "cluster.bootstrap"),
            settings,
            configured_settings,
            policies: policies(values, self.folder),
            check_filter: check_filter(values),
            service: self.service(),
            health: HealthConfig {
                command: CommandLine::new(&texts(values, "follower.health_command"), self.folder),
                interval: Duration::from_millis(number(values, "follower.health_interval_ms")),
                timeout: Duration::from_millis(number(values, "follower.health_timeout_ms")),
            },
            connect_port: u16::try_from(number(values, "follower.connect_port")).unwrap_or_default(),
            address: text("follower.address"),
            tls: self.tls(),
            public_url: Some(text("rest.public_url")).filter(|url| !url.is_empty()),
            public_reads: get(values, "rest.public") != Some(Value::Switch(false)),
            admin_token: get(values, "rest.admin_token") != Some(Value::Switch(false)),
            public_inputs: get(values, "rest.public_inputs") == Some(Value::Switch(true)),
            public_addresses: get(values, "rest.public_addresses") == Some(Value::Switch(true)),
            allowed_origins: texts(values, "rest.allowed_origins"),
            trusted_proxies: networks(values, "rest.trusted_proxies"),
            history_max_bytes: number(values, "history.max_bytes"),
            statement_limits: store::StatementLimits {
                days: number(values, "history.statements_days"),
                max_bytes: number(values, "history.statements_max_bytes"),
            },
            heartbeat_ms: number(values, "cluster.heartbeat_ms"),
            accept_until_round: number(values, "statements.accept_until_round"),
            records: RecordsConfig {
                keep: text("records.keep") != "none",
                // Other nodes fetch records from validators, so a validator stores all records unless the config sets a
                // limit.
                keep_bytes: if role == Role::Validator && !is_set("records.keep_bytes") {
                    0
                } else {
                    number(values, "records.keep_bytes")
                },
                keep_days: number(values, "records.keep_days"),
                raw_open: text("records.raw") == "open",
                streams: number(values, "records.streams"),
            },
            notify: NotifyConfig {
                webhook: WebhookUrl::parse(&text("notify.webhook")).ok(),
                command: texts(values, "notify.command"),
                folder: self.folder.into(),
                kinds: texts(values, "notify.kinds"),
            },
            missing_components: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// Applies the cluster settings to the defaults, in the order of the table. The ping timeout is checked against the
    /// interval, so the interval must be set first.
    fn settings(&mut self) -> (Settings, Vec<(String, String)>) {
        let mut settings = Settings::default();
        let mut configured = Vec::new();
        for entry in schema().iter().filter(|entry| entry.scope == Scope::Cluster) {
            let Some((value, location)) = self.values.get(entry.name.as_str()) else { continue };
            let text = match value {
                Value::Text(text) => text.clone(),
                Value::Number(number) => number.to_string(),
                Value::Switch(on) => on.to_string(),
                Value::Listen(_) | Value::Addresses(_) | Value::Texts(_) | Value::Json(_) => continue,
            };
            match settings.set(&entry.name, &text) {
                Ok(()) => configured.push((entry.name.clone(), text)),
                Err(error) => self.problem(location, error.to_string(), ""),
            }
        }
        (settings, configured)
    }

    fn advertise(&mut self) -> Option<PeerAddress> {
        let text = Some(text(self.values, "listen.advertise")).filter(|text| !text.is_empty())?;
        let hint = match parse_address(&text) {
            Ok(address) if address.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) => {
                "write the name or the IP address that other machines use for this one".into()
            }
            Ok(address) => return Some(PeerAddress { key: None, ..address }),
            Err(hint) => hint.to_string(),
        };
        self.problem(
            &self.location("listen.advertise"),
            "`listen.advertise` is not an address to connect to".into(),
            &hint,
        );
        None
    }

    fn service(&mut self) -> Option<Service> {
        let port = u16::try_from(number(self.values, "service.port")).unwrap_or_default();
        let (path, name) = (text(self.values, "service.path"), text(self.values, "service.name"));
        for (key, value, read_alone) in [
            ("service.path", &path, Service::new(port, &path, "")),
            ("service.name", &name, Service::new(port, "", &name)),
        ] {
            let (message, hint) = match read_alone {
                Err(error) if port != 0 => (format!("`{key}` is `{value}`"), error.to_string()),
                Err(_) if !value.is_empty() && self.is_unreported("service.port") => {
                    (format!("`{key}` needs `service.port`"), "add the port of the service, such as port = 80".into())
                }
                Ok(_) | Err(_) => continue,
            };
            self.problem(&self.location(key), message, &hint);
        }
        Service::new(port, &path, &name).ok()
    }

    /// An invalid value looks like a missing one, but has its own problem already.
    fn is_unreported(&self, name: &str) -> bool {
        !self.problems.iter().any(|problem| problem.message.starts_with(&format!("`{name}`")))
    }

    fn problem(&mut self, location: &SourceLocation, message: String, hint: &str) {
        self.problems.push(ConfigProblem { location: location.clone(), message, hint: hint.into() });
    }

    /// The location that sets a key; the whole file if the key is not set.
    fn location(&self, name: &str) -> SourceLocation {
        self.values.get(name).map_or_else(|| SourceLocation::File(self.file.into()), |(_, location)| location.clone())
    }

    fn tls(&mut self) -> Option<TlsFiles> {
        let (cert, key) = (text(self.values, "rest.tls_cert"), text(self.values, "rest.tls_key"));
        let (given, missing) = match (cert.is_empty(), key.is_empty()) {
            (false, false) => return Some(TlsFiles { cert: self.folder.join(cert), key: self.folder.join(key) }),
            (true, true) => return None,
            (false, true) => ("rest.tls_cert", "rest.tls_key"),
            (true, false) => ("rest.tls_key", "rest.tls_cert"),
        };
        if self.is_unreported(missing) {
            let hint = "TLS needs the certificate and its private key; if one file has both, name it twice";
            self.problem(&self.location(given), format!("`{given}` needs `{missing}`"), hint);
        }
        None
    }

    /// Checks keys against each other.
    fn check(&mut self, config: &Config) {
        if config.cluster_id.is_empty() {
            let location = self.location("cluster.id");
            self.problem(&location, "`cluster.id` is empty".into(), "give the cluster a name, such as \"lab\"");
        }
        match config.role {
            Role::Super => {
                self.check_listen_addresses(config);
                self.check_service_checks(config);
            }
            Role::Follower => {
                self.check_supers(config);
                self.check_follower(config);
            }
            Role::Validator | Role::Bootstrap => {
                self.check_supers(config);
                self.check_listen_addresses(config);
            }
        }
    }

    fn check_listen_addresses(&mut self, config: &Config) {
        if config.auto_join && config.grpc.ip().is_unspecified() && text(self.values, "listen.advertise").is_empty() {
            let message = "`cluster.auto_join` needs the address at which other nodes reach this one".into();
            self.problem(
                &self.location("cluster.auto_join"),
                message,
                "set listen.advertise, such as \"super-1:7001\"",
            );
        }
        if ports_conflict(config.grpc, config.rest) {
            let name = if self.values.contains_key("listen.rest") { "listen.rest" } else { "listen.grpc" };
            let location = self.location(name);
            let message = format!("`listen.grpc` {} and `listen.rest` {} are the same port", config.grpc, config.rest);
            self.problem(&location, message, "give each its own port");
        }
    }

    fn check_service_checks(&mut self, config: &Config) {
        let has_config = get(self.values, "policy.check.config") != Some(Value::Json("{}".into()));
        if has_config && !config.policies.contains_key(&Slot::Check) && self.is_unreported("policy.check.component") {
            let message = "`policy.check.config` needs `policy.check.component`".into();
            let hint = "name the component, such as component = \"builtin:check-http\"";
            self.problem(&self.location("policy.check.config"), message, hint);
        }
        if config.check_filter.ports.is_empty() {
            let message = "`checks.allow_ports` is empty, so every check would fail".into();
            let hint = "list the ports of the services, or leave the key out; `checks.mode` switches checks off";
            self.problem(&self.location("checks.allow_ports"), message, hint);
        }
    }

    /// This is no error, because a running cluster can get its component from a command.
    fn mode_without_component(&self, config: &Config) -> Option<String> {
        let mode = config.settings.check_mode();
        let is_missing = mode != CheckMode::Off && !config.policies.contains_key(&Slot::Check);
        let effect = if mode == CheckMode::Enforce { "no member is up or paid" } else { "no checks run" };
        (is_missing && config.role == Role::Super).then(|| {
            format!(
                "{}`checks.mode` is \"{mode}\", but [policy.check] names no component; {effect} until the cluster has one",
                self.location("checks.mode")
            )
        })
    }

    fn missing_components(&self, config: &Config) -> Vec<ConfigProblem> {
        let files = config.policies.iter().filter_map(|(slot, source)| match &source.component {
            Component::File(path) => Some((format!("policy.{slot}.component"), path)),
            Component::Builtin(_) => None,
        });
        let missing = files.filter(|(_, path)| !path.is_file()).map(|(name, path)| ConfigProblem {
            location: self.location(&name),
            message: format!("`{name}`: there is no file {}", path.display()),
            hint: "paths are relative to the folder of this file; the default is a `builtin:` component".into(),
        });
        missing.collect()
    }

    fn check_supers(&mut self, config: &Config) {
        if config.supers.is_empty() && config.bootstrap.is_empty() {
            let location = self.location("cluster.supers");
            self.problem(
                &location,
                format!("`cluster.supers` is empty, and a {} must know a super", config.role),
                "name one, such as [\"127.0.0.1:7001\"]",
            );
        }
    }

    fn check_follower(&mut self, config: &Config) {
        if config.service.as_ref().is_some_and(|service| service.port == config.connect_port) {
            let message = format!("`service.port` {} is also `follower.connect_port`", config.connect_port);
            let hint = "name the port that the service listens on, or change `follower.connect_port`";
            self.problem(&self.location("service.port"), message, hint);
        }
        for (listen, address) in [("listen.rest", config.rest), ("listen.grpc", config.grpc)] {
            // A follower does not listen on `listen.grpc`, so the default of that key is no conflict.
            let is_configured = listen == "listen.rest" || self.values.contains_key(listen);
            if config.connect_port != 0 && config.connect_port == address.port() && is_configured {
                let location = self.location("follower.connect_port");
                let message =
                    format!("`follower.connect_port` {} is the port of `{listen}` {address}", config.connect_port);
                self.problem(
                    &location,
                    message,
                    "one port cannot do both: change one of them, or use 0 for any free port",
                );
            }
        }
    }
}

/// Whether two listen addresses conflict. An unspecified IP address, such as `0.0.0.0`, includes all others.
fn ports_conflict(a: SocketAddr, b: SocketAddr) -> bool {
    let is_any_unspecified = a.ip().is_unspecified() || b.ip().is_unspecified();
    a.port() != 0 && a.port() == b.port() && (a.ip() == b.ip() || is_any_unspecified)
}

fn check_filter(values: &Values) -> Filter {
    let network = |network: IpNet| Network { address: network.network(), prefix: network.prefix_len() };
    Filter {
        networks: networks(values, "checks.allow_networks").into_iter().map(network).collect(),
        ports: texts(values, "checks.allow_ports").iter().filter_map(|text| parse_ports(text).ok()).collect(),
        own: Vec::new(),
    }
}

fn policy(slot: Slot, values: &Values, folder: &Path) -> Option<PolicySource> {
    let text = Some(text(values, &format!("policy.{slot}.component"))).filter(|text| !text.is_empty())?;
    let component = match text.strip_prefix("builtin:") {
        Some(name) => Component::Builtin(name.into()),
        None => Component::File(folder.join(PathBuf::from(&text))),
    };
    let name = format!("policy.{slot}.config");
    // The default config is valid only for the default component. Other components get an empty config.
    let config = match (values.get(name.as_str()), values.contains_key(format!("policy.{slot}.component").as_str())) {
        (Some((Value::Json(json), _)), _) => json.clone(),
        (_, true) if default_text(&format!("policy.{slot}.component")) != text => "{}".into(),
        _ => match get(values, &name) {
            Some(Value::Json(json)) => json,
            Some(_) | None => "{}".into(),
        },
    };
    Some(PolicySource { component, config })
}

/// The configured value, or the default.
fn get(values: &Values, name: &str) -> Option<Value> {
    if let Some((value, _)) = values.get(name) {
        return Some(value.clone());
    }
    schema().iter().find(|entry| entry.name == name).and_then(default_of)
}

fn default_of(entry: &ConfigKey) -> Option<Value> {
    let value = DeValue::parse(entry.default.as_deref()?).ok()?;
    from_toml(entry.kind, &value).ok()
}

fn default_text(name: &str) -> String {
    text(&Values::new(), name)
}

fn text(values: &Values, name: &str) -> String {
    match get(values, name) {
        Some(Value::Text(text)) => text,
        Some(
            Value::Texts(_)
            | Value::Listen(_)
            | Value::Addresses(_)
            | Value::Number(_)
            | Value::Switch(_)
            | Value::Json(_),
        )
        | None => String::new(),
    }
}

fn number(values: &Values, name: &str) -> u64 {
    match get(values, name) {
        Some(Value::Number(number)) => number,
        Some(
            Value::Texts(_)
            | Value::Listen(_)
            | Value::Addresses(_)
            | Value::Text(_)
            | Value::Switch(_)
            | Value::Json(_),
        )
        | None => 0,
    }
}

fn addresses(values: &Values, name: &str) -> Vec<PeerAddress> {
    match get(values, name) {
        Some(Value::Addresses(addresses)) => addresses,
        Some(
            Value::Texts(_) | Value::Listen(_) | Value::Text(_) | Value::Number(_) | Value::Switch(_) | Value::Json(_),
        )
        | None => Vec::new(),
    }
}

fn texts(values: &Values, name: &str) -> Vec<String> {
    match get(values, name) {
        Some(Value::Texts(texts)) => texts,
        Some(
            Value::Listen(_)
            | Value::Addresses(_)
            | Value::Text(_)
            | Value::Number(_)
            | Value::Switch(_)
            | Value::Json(_),
        )
        | None => Vec::new(),
    }
}

fn networks(values: &Values, name: &str) -> Vec<IpNet> {
    // Each text was checked when it was read.
    texts(values, name).iter().filter_map(|text| parse_network(text).ok()).collect()
}

fn listen_address(values: &Values, name: &str) -> SocketAddr {
    match get(values, name) {
        Some(Value::Listen(address)) => address,
        Some(
            Value::Texts(_)
            | Value::Addresses(_)
            | Value::Text(_)
            | Value::Number(_)
            | Value::Switch(_)
            | Value::Json(_),
        )
        | None => SocketAddr::from(([127, 0, 0, 1], 0)),
    }
}

/// Keys whose default does not parse. Without this check, such a default would silently become 0 or empty.
#[cfg(test)]
pub fn unreadable_defaults() -> Vec<&'static str> {
    schema()
        .iter()
        .filter(|entry| entry.default.is_some() && default_of(entry).is_none())
        .map(|entry| entry.name.as_str())
        .collect()
}
