//! Builds a [`Config`] from the values: derives the fields that depend on several keys, and checks keys against each
//! other.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::Path;

use kernel::Settings;
use kernel::model::checks::{CheckMode, Service, Transport};
use kernel::model::policies::Slot;
use kernel::rules::records::budget::MEMORY_BYTES;

use crate::keys::{self, Key};
use crate::read::Values;
use crate::schema::{Scope, schema};
use crate::{
    Component, Config, ConfigError, ConfigProblem, PeerAddress, PolicySource, Role, Storage, TlsFiles, parse_address,
    paths, warnings,
};

impl Config {
    /// The defaults of a role, for nodes that run inside another process without a file. They listen on loopback, on
    /// any free port.
    pub fn in_memory(role: Role, name: &str, data_dir: &Path) -> Self {
        let values = Values::default();
        let defaults = Self::from_values(role, &values);
        let free = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));

        Self {
            name: name.into(),
            data_dir: data_dir.into(),
            storage: Storage::Memory,
            key_file: data_dir.join(&defaults.key_file),
            grpc: free,
            rest: free,
            supers: Vec::new(),
            connect_port: 0,
            policies: policies(&values),
            default_policies: policies(&values),
            settings: Settings::of_new_cluster(),
            ..defaults
        }
    }

    /// The policy of a slot; `None` if the config leaves the slot to its default.
    pub fn named_policy(&self, slot: Slot) -> Option<&PolicySource> {
        self.policies.get(&slot).filter(|source| self.default_policies.get(&slot) != Some(source))
    }
}

pub fn build(values: &mut Values) -> Result<Config, ConfigError> {
    if values.is_set(&keys::ROLE) {
        let config = derive(values);
        check(values, &config);
        if values.problems.is_empty() {
            return Ok(config);
        }
    } else if !values.has_syntax_error && !values.is_rejected(&keys::ROLE) {
        let message = format!("{} is missing; it is the only key without a default", keys::ROLE);
        let hint = "write, in a section [node]: role = \"super\", or \"follower\", \"validator\", \"bootstrap\"";
        values.report(keys::ROLE.name, message, hint);
    }

    Err(ConfigError::new(std::mem::take(&mut values.problems)))
}

/// The policies of the slots for which the values set a key. Each one is what a super would make of the same section.
pub fn named_policies(values: &mut Values) -> BTreeMap<Slot, PolicySource> {
    let mut named = policies(values);
    named.retain(|slot, _| names_policy(values, *slot));
    require_check_component(values, &named);

    let missing = component_paths(&named).filter(|(_, path)| !paths::may_exist(path));
    let missing: Vec<ConfigProblem> = missing.map(|(slot, path)| missing_or_builtin(values, slot, path)).collect();
    values.problems.extend(missing);

    if named.is_empty() && values.problems.is_empty() {
        let hint = "write a section such as [policy.ban], with the keys `component` and `config`";
        values.report("policy", "the file names no policy".into(), hint);
    }
    named
}

fn derive(values: &mut Values) -> Config {
    let role = values.get(&keys::ROLE);
    let mut config = Config::from_values(role, values);
    config.file.clone_from(&values.file);
    config.notify.folder = values.folder().into();
    if config.name.is_empty() {
        config.name = role.name().into();
    }

    // The default super is only for a node that has no other way to a cluster.
    let uses_bootstrap = keys::JOINING_ROLES.contains(&role) && values.is_set(&keys::BOOTSTRAP);
    if (role == Role::Super || uses_bootstrap) && !values.is_set(&keys::SUPERS) {
        config.supers.clear();
    }

    // Other nodes fetch records from validators, so a validator stores all records unless the config sets a limit.
    if role == Role::Validator && !values.is_set(&keys::KEEP_BYTES) {
        config.records.keep_bytes = 0;
    }
    if role == Role::Follower && config.storage == Storage::Memory && !values.is_set(&keys::KEEP_BYTES) {
        config.records.keep_bytes = MEMORY_BYTES;
    }

    apply_settings(values, &mut config);
    config.advertise = advertise(values);

    config.policies = policies(values);
    config.default_policies = policies(values);
    config.default_policies.retain(|slot, _| !names_policy(values, *slot));

    config.service = service(values);
    config.tls = tls(values);

    config.warnings = [warnings::of_keys(values, role), values.warnings.clone()].concat();
    if role == Role::Super {
        config.warnings.extend(mode_without_component(values, &config));
        config.missing_components = missing_components(values, &config);
    }

    config
}

/// Applies the cluster settings to the defaults, in the order of the table. The ping timeout is checked against the
/// interval, so the interval must be set first.
fn apply_settings(values: &mut Values, config: &mut Config) {
    config.settings = Settings::of_new_cluster();
    for entry in schema().iter().filter(|entry| entry.scope == Scope::Cluster) {
        let Some(text) = values.configured(&entry.name).map(|(value, _)| value.to_bare_string()) else { continue };
        match config.settings.set(&entry.name, &text) {
            Ok(()) => config.configured_settings.push((entry.name.clone(), text)),
            Err(error) => values.report(&entry.name, error.to_string(), ""),
        }
    }
    config.settings.fit_periods(&Settings::default(), |key| values.configured(key).is_some());
}

fn advertise(values: &mut Values) -> Option<PeerAddress> {
    let text = values.get(&keys::ADVERTISE);
    if text.is_empty() {
        return None;
    }

    let hint = match parse_address(&text) {
        Ok(address) if address.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) => {
            "write the name or the IP address that other machines use for this one".into()
        }
        Ok(address) => return Some(PeerAddress { key: None, ..address }),
        Err(hint) => hint.to_string(),
    };

    values.report(keys::ADVERTISE.name, format!("{} is not an address to connect to", keys::ADVERTISE), &hint);
    None
}

/// The keys of a slot's component and of its config.
const fn policy_keys(slot: Slot) -> (Key<Option<Component>>, Key<String>) {
    match slot {
        Slot::Reward => (keys::REWARD_COMPONENT, keys::REWARD_CONFIG),
        Slot::Ban => (keys::BAN_COMPONENT, keys::BAN_CONFIG),
        Slot::Signing => (keys::SIGNING_COMPONENT, keys::SIGNING_CONFIG),
        Slot::Check => (keys::CHECK_COMPONENT, keys::CHECK_CONFIG),
    }
}

fn names_policy(values: &Values, slot: Slot) -> bool {
    let (component_key, config_key) = policy_keys(slot);
    values.is_set(&component_key) || values.is_set(&config_key)
}

fn policies(values: &Values) -> BTreeMap<Slot, PolicySource> {
    let policy = |slot| {
        let (component_key, config_key) = policy_keys(slot);
        let component = values.get(&component_key);
        // The default config is valid only for the default component. Other components get an empty config.
        let has_config = values.is_set(&config_key) || component == Values::default().get(&component_key);
        let config = if has_config { values.get(&config_key) } else { "{}".into() };
        Some((slot, PolicySource { component: component?, config }))
    };

    Slot::ALL.into_iter().filter_map(policy).collect()
}

fn service(values: &mut Values) -> Option<Service> {
    let port = values.get(&keys::SERVICE_PORT);
    let path = values.get(&keys::SERVICE_PATH);
    let name = values.get(&keys::SERVICE_NAME);

    for (key, value, read_alone) in [
        (keys::SERVICE_PATH, &path, Service::new(port, &path, "")),
        (keys::SERVICE_NAME, &name, Service::new(port, "", &name)),
    ] {
        match read_alone {
            Err(error) if port != 0 => values.report(key.name, format!("{key} is `{value}`"), &error.to_string()),
            Err(_) if !value.is_empty() => {
                report_missing(values, &key, &keys::SERVICE_PORT, "add the port of the service, such as port = 80");
            }
            Ok(_) | Err(_) => {}
        }
    }

    let scheme = values.get(&keys::SERVICE_TLS).then_some(Transport::Https);
    if scheme.is_some() && port == 0 {
        report_missing(
            values,
            &keys::SERVICE_TLS,
            &keys::SERVICE_PORT,
            "add the port of the service, such as port = 443",
        );
    }

    Service::new(port, &path, &name).ok().map(|service| Service { scheme, ..service })
}

fn tls(values: &mut Values) -> Option<TlsFiles> {
    let hint = "TLS needs the certificate and its private key; if one file has both, name it twice";
    match (values.get(&keys::TLS_CERT), values.get(&keys::TLS_KEY)) {
        (Some(cert), Some(key)) => return Some(TlsFiles { cert, key }),
        (Some(_), None) => report_missing(values, &keys::TLS_CERT, &keys::TLS_KEY, hint),
        (None, Some(_)) => report_missing(values, &keys::TLS_KEY, &keys::TLS_CERT, hint),
        (None, None) => {}
    }
    None
}

fn report_missing<G, M>(values: &mut Values, given: &Key<G>, missing: &Key<M>, hint: &str) {
    if !values.is_rejected(missing) {
        values.report(given.name, format!("{given} needs {missing}"), hint);
    }
}

/// This is no error, because a running cluster can get its component from a command.
fn mode_without_component(values: &Values, config: &Config) -> Option<String> {
    let mode = config.settings.check_mode();
    let effect = if mode == CheckMode::Enforce { "no member is up or paid" } else { "no checks run" };
    (mode != CheckMode::Off && !config.policies.contains_key(&Slot::Check)).then(|| {
        format!(
            "{}`checks.mode` is \"{mode}\", but [policy.check] names no component; {effect} until the cluster has one",
            values.location("checks.mode")
        )
    })
}

fn missing_components(values: &Values, config: &Config) -> Vec<ConfigProblem> {
    let missing = component_paths(&config.policies).filter(|(_, path)| !paths::may_exist(path) || path.is_dir());
    missing.map(|(slot, path)| missing_component(values, slot, path)).collect()
}

fn component_paths(policies: &BTreeMap<Slot, PolicySource>) -> impl Iterator<Item = (Slot, &Path)> {
    policies.iter().filter_map(|(slot, source)| match &source.component {
        Component::File(path) => Some((*slot, path.as_path())),
        Component::Builtin(_) => None,
    })
}

fn missing_component(values: &Values, slot: Slot, path: &Path) -> ConfigProblem {
    let key = policy_keys(slot).0;
    let (message, hint) = if path.is_dir() {
        (format!("{key}: {} is a folder", path.display()), Component::FOLDER_HINT)
    } else {
        let hint = "paths are relative to the folder of this file; the default is a `builtin:` component";
        (format!("{key}: there is no file {}", path.display()), hint)
    };
    ConfigProblem { location: values.location(key.name), message, hint: hint.into() }
}

/// This is apart from [`missing_component`], so that the follower's program does not link all built-in components.
fn missing_or_builtin(values: &Values, slot: Slot, path: &Path) -> ConfigProblem {
    let mut problem = missing_component(values, slot, path);
    if let Some(question) = path.file_name().and_then(|name| crate::builtin::suggestion(&name.to_string_lossy())) {
        problem.hint = format!("{question} If not: paths are relative to the folder of this file");
    }
    problem
}

fn check(values: &mut Values, config: &Config) {
    if config.cluster_id.is_empty() {
        let message = format!("{} is empty", keys::CLUSTER_ID);
        values.report(keys::CLUSTER_ID.name, message, "give the cluster a name, such as \"lab\"");
    }
    if config.role != Role::Super && config.supers.is_empty() && config.bootstrap.is_empty() {
        let message = format!("{} is empty, and a {} must know a super", keys::SUPERS, config.role);
        values.report(keys::SUPERS.name, message, "name one, such as [\"127.0.0.1:7001\"]");
    }

    if config.role == Role::Follower {
        check_connect_port(values, config);
    } else {
        check_listen_addresses(values, config);
    }
    if config.role == Role::Super {
        check_service_checks(values, config);
    }
}

fn check_listen_addresses(values: &mut Values, config: &Config) {
    if config.auto_join && config.grpc.ip().is_unspecified() && values.get(&keys::ADVERTISE).is_empty() {
        let message = format!("{} needs the address at which other nodes reach this one", keys::AUTO_JOIN);
        values.report(keys::AUTO_JOIN.name, message, "set listen.advertise, such as \"super-1:7001\"");
    }

    if ports_conflict(config.grpc, config.rest) {
        let key = if values.is_set(&keys::REST) { keys::REST } else { keys::GRPC };
        let message = format!("{} {} and {} {} are the same port", keys::GRPC, config.grpc, keys::REST, config.rest);
        values.report(key.name, message, "give each its own port");
    }
}

/// Whether two listen addresses conflict. An unspecified IP address, such as `0.0.0.0`, includes all others.
fn ports_conflict(a: SocketAddr, b: SocketAddr) -> bool {
    let is_any_unspecified = a.ip().is_unspecified() || b.ip().is_unspecified();
    a.port() != 0 && a.port() == b.port() && (a.ip() == b.ip() || is_any_unspecified)
}

fn require_check_component(values: &mut Values, policies: &BTreeMap<Slot, PolicySource>) {
    if values.get(&keys::CHECK_CONFIG) != "{}" && !policies.contains_key(&Slot::Check) {
        let hint = "name the component, such as component = \"builtin:check-http\"";
        report_missing(values, &keys::CHECK_CONFIG, &keys::CHECK_COMPONENT, hint);
    }
}

fn check_service_checks(values: &mut Values, config: &Config) {
    require_check_component(values, &config.policies);

    if config.check_filter.ports.is_empty() {
        let message = format!("{} is empty, so every check would fail", keys::ALLOW_PORTS);
        let hint = "list the ports of the services, or leave the key out; `checks.mode` switches checks off";
        values.report(keys::ALLOW_PORTS.name, message, hint);
    }
}

fn check_connect_port(values: &mut Values, config: &Config) {
    let port = config.connect_port;
    if config.service.as_ref().is_some_and(|service| service.port == port) {
        let message = format!("{} {port} is also {}", keys::SERVICE_PORT, keys::CONNECT_PORT);
        let hint = format!("name the port that the service listens on, or change {}", keys::CONNECT_PORT);
        values.report(keys::SERVICE_PORT.name, message, &hint);
    }

    // A follower does not listen on `listen.grpc`, so the default of that key is no conflict.
    let grpc = values.is_set(&keys::GRPC).then_some((keys::GRPC, config.grpc));
    for (key, address) in [(keys::REST, config.rest)].into_iter().chain(grpc) {
        if port != 0 && port == address.port() {
            let message = format!("{} {port} is the port of {key} {address}", keys::CONNECT_PORT);
            let hint = "one port cannot do both: change one of them, or use 0 for any free port";
            values.report(keys::CONNECT_PORT.name, message, hint);
        }
    }
}
