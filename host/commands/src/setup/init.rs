//! `init`: writes the config and the key of a new node.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use clap::Args;
use config::{self, Config, PeerAddress, Role, parse_address, template};
use futures_util::future::join_all;
use kernel::{is_name, nearest};
use local::files::write_new;
use net::keys::NodeKey;
use serde_json::{Value, json};
use server::gitignore;

use super::{machine, obstacles};
use crate::block_on;
use crate::client::printable;
use crate::failure::Failure;
use crate::files::write_failure;
use crate::options::output::OutputOptions;
use crate::options::values::{assignment, name, role, server_name, service_path};
use crate::program::Program;
use crate::text::{note, pairs};

const DEFAULT_CLUSTER: &str = "lab";

/// Write a commented config and a key for a new node
///
/// Writes DIR/node.key, and DIR/node.toml with the chosen settings and some examples. `pingward config show` lists all
/// keys. It adds rules to DIR/.gitignore that keep keys, tokens and data out of Git, and overwrites no other file. It
/// warns of what would keep the node from starting, such as a port in use or an invalid policy.
///
/// A number at the end of the name (follower-2) sets the ports, so that nodes on one machine do not collide. A follower
/// uses connect_port 7100 + number and REST port 8080 + number, or any free ports if its name has no number. A
/// validator uses gRPC port 7200 + number and REST port 8200 + number, a bootstrap node 7300 + number and 8300 +
/// number. A super uses gRPC port 7001 and REST port 8080.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward init --role super --dir super-1
  pingward init --dir follower-1
  pingward init --role follower --dir f --rest 127.0.0.1:8090 --connect-port 7190 --super 10.0.0.1:7001
  pingward init --dir follower-2 --service-port 443 --service-tls --service-name mirror.example.org
  pingward init --role super --dir lab --set round.interval_ms=1000")]
pub struct Init {
    /// The node's role; the default is the role in the name of its folder
    #[arg(long, value_parser = role)]
    role: Option<Role>,
    /// The cluster's id; the default is the one that a super of --super reports, or else `lab`
    #[arg(long, value_name = "ID", value_parser = name)]
    cluster: Option<String>,
    /// A super to connect to; repeat for each one
    #[arg(long = "super", value_name = "[KEY@]HOST:PORT")]
    supers: Vec<String>,
    #[command(flatten)]
    node: NodeOptions,
    #[command(flatten)]
    output: OutputOptions,
}

// The options that `init` and `join` share.
#[derive(Clone, Debug, Default, Args)]
pub struct NodeOptions {
    /// The node's folder; created if it is missing
    #[arg(long, default_value = ".")]
    pub dir: PathBuf,
    /// The node's display name; the default is the folder's name
    #[arg(long, value_parser = name)]
    pub name: Option<String>,
    /// Address on which the node listens for other nodes; followers have none
    #[arg(long, value_name = "IP:PORT")]
    pub grpc: Option<String>,
    /// Address at which other nodes reach a super or validator, if it differs from --grpc
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_address)]
    pub advertise: Option<PeerAddress>,
    /// Address of the node's REST API
    #[arg(long, value_name = "IP:PORT")]
    pub rest: Option<String>,
    /// Source port of a follower; 0 = any free port
    #[arg(long, value_name = "PORT")]
    pub connect_port: Option<u16>,
    /// Port of a follower's service, which supers check at the address from which the follower connects
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    service_port: Option<u16>,
    /// Prefix for the paths of HTTP checks, such as /debian
    #[arg(long, value_name = "PATH", requires = "service_port", value_parser = service_path)]
    service_path: Option<String>,
    /// DNS name of the service, for the header Host and for TLS
    #[arg(long, value_name = "NAME", requires = "service_port", value_parser = server_name)]
    service_name: Option<String>,
    /// The service speaks HTTPS or TLS, even if the cluster's check does not demand it
    #[arg(long, requires = "service_port")]
    service_tls: bool,
    /// Set any other config key, with its value as in the file; repeatable
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE", value_parser = assignment)]
    set: Vec<(String, String)>,
}

impl NodeOptions {
    /// The config keys for which an option asks for another value than `file` has.
    pub fn differing_keys(&self, file: &toml::Table) -> Vec<String> {
        let named = [
            ("node.name", self.name.clone()),
            ("listen.grpc", self.grpc.clone()),
            ("listen.advertise", self.advertise.as_ref().map(ToString::to_string)),
            ("listen.rest", self.rest.clone()),
            ("follower.connect_port", self.connect_port.map(|port| port.to_string())),
            ("service.port", self.service_port.map(|port| port.to_string())),
            ("service.path", self.service_path.clone()),
            ("service.name", self.service_name.clone()),
            ("service.tls", self.service_tls.then(|| "true".into())),
        ];
        let mut wanted: BTreeMap<_, _> = named.into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
        wanted.extend(self.set.iter().map(|(key, value)| (key.as_str(), value.clone())));

        let has = |key: &str, text: &str| {
            let mut path = key.split('.');
            let found = path.next().and_then(|section| path.try_fold(file.get(section)?, toml::Value::get));
            let bare = format!("value = {text}").parse::<toml::Table>().unwrap_or_default();
            found.is_some_and(|found| found.as_str() == Some(text) || bare.get("value") == Some(found))
        };
        wanted.into_iter().filter(|(key, text)| !has(key, text)).map(|(key, _)| key.into()).collect()
    }
}

/// Everything that the files of a new node depend on.
pub struct NewNode {
    pub role: Role,
    pub cluster: String,
    pub supers: Vec<String>,
    /// The address by which others know this machine.
    pub own_ip: Option<IpAddr>,
    pub options: NodeOptions,
}

fn quoted(text: &str) -> String {
    // A JSON string is also a valid TOML string.
    Value::from(text).to_string()
}

impl Init {
    pub fn run(self, program: &Program) -> Result<(), Failure> {
        let file = self.node.dir.join("node.toml");
        if file.exists() {
            let message = format!("{} exists, and nothing is overwritten", file.display());
            return Err(Failure::new(message, "edit it, or name another folder with --dir DIR"));
        }

        let mut new = self.plan(program)?;
        // Options that do not make a valid config are rejected before anything is asked or written.
        let config = new.config()?;
        program.require_role(config.role)?;

        let lacks_address = config.grpc.ip().is_unspecified() && self.node.advertise.is_none();
        if !self.supers.is_empty() && (self.cluster.is_none() || lacks_address) {
            block_on(self.ask_supers(&config, &mut new))?;
        }

        let is_new_key = new.write_key()?;
        new.write_config()?;

        // The files exist even if the output fails, so the notes about them still follow.
        let printed = print_files(&config, self.output);
        if !is_new_key {
            note("kept the existing key");
        }

        let obstacles = obstacles::find(program, &new.config()?);
        for obstacle in &obstacles {
            note(&format!("warning: {}", obstacle.message));
            if let Some(hint) = &obstacle.hint {
                note(&format!("  hint: {hint}"));
            }
        }

        let next = if obstacles.is_empty() { "start it" } else { "correct that, then start it" };
        note(&format!("{next}: {}", start_command(&file)));
        printed
    }

    fn plan(&self, program: &Program) -> Result<NewNode, Failure> {
        let in_name = || folder_name(&self.node.dir)?.split('-').find_map(|word| role(word).ok());
        let only_role = if let [role] = program.roles { Some(*role) } else { None };
        let role = self.role.or_else(in_name).or(only_role).ok_or_else(|| {
            Failure::usage("the node's role is missing", format!("add --role with one of {}", Role::NAMES.join(", ")))
        })?;

        let cluster = self.cluster.clone().unwrap_or_else(|| DEFAULT_CLUSTER.into());
        // A super whose entry is in cluster.supers has its address from there.
        let names_supers = !self.supers.is_empty() || self.node.set.iter().any(|(key, _)| key == "cluster.supers");
        let own_ip = net::addresses::only_ip().filter(|_| !names_supers);
        Ok(NewNode { role, cluster, supers: self.supers.clone(), own_ip, options: self.node.clone() })
    }

    /// Learns the cluster's id and this machine's address. People also prepare nodes before any super runs.
    async fn ask_supers(&self, config: &Config, new: &mut NewNode) -> Result<(), Failure> {
        let key = NodeKey::generate().map_err(anyhow::Error::new)?;
        match machine::first_answer(&key, &config.supers, &[]).await {
            Ok((_, description)) => {
                let entries = config.supers.iter().map(|to| net::addresses::is_own_address(to, key.id(), config.grpc));
                let names_itself = join_all(entries).await.contains(&true);
                new.own_ip = if names_itself { None } else { Some(description.seen_as.ip()) };

                if self.cluster.is_none()
                    && let Some(cluster) = description.cluster
                {
                    note(&format!("the super belongs to the cluster `{}`", cluster.id));
                    new.cluster = cluster.id;
                }
            }
            Err(error) => {
                note(&format!("note: {}\nnote: using cluster.id = \"{}\"", printable(&error.to_string()), new.cluster))
            }
        }
        Ok(())
    }
}

/// Prints the files and the public key of a node.
pub fn print_files(config: &Config, output: OutputOptions) -> Result<(), Failure> {
    let node = NodeKey::load(&config.key_file).map_err(anyhow::Error::new)?.id().to_string();
    let file = config.file.display().to_string();
    let key_file = config.key_file.display().to_string();

    let answer = json!({ "config": file, "key": key_file, "node": node });
    output.print_new_key(&answer, |_| pairs(&[("config", file), ("key", key_file), ("node", node)]))
}

impl NewNode {
    /// The config that the node will have in this environment.
    pub fn config(&self) -> Result<Config, Failure> {
        Ok(config::parse(&self.options.dir.join("node.toml"), &self.text()?, &config::environment())?)
    }

    /// Creates the key unless it exists, and hides the node's secrets from Git. Returns whether the key is new.
    pub fn write_key(&self) -> Result<bool, Failure> {
        let config = self.config()?;
        gitignore::write(&config, &self.text()?)
            .map_err(|error| write_failure(&gitignore::path_of(&config), &error))?;
        Ok(NodeKey::load_or_create_for(&config.key_file, &config.data_dir).map_err(anyhow::Error::new)?.1)
    }

    pub fn write_config(&self) -> Result<(), Failure> {
        let file = self.options.dir.join("node.toml");
        write_new(&file, self.text()?.as_bytes()).map_err(|error| {
            Failure::new(format!("cannot be written: {error}"), "check the folder and its permissions")
                .at(file.display().to_string())
        })
    }

    /// The address for other nodes, if they cannot use the one on which the node listens.
    fn advertise(&self) -> Result<Option<String>, Failure> {
        let grpc = self.options.grpc.as_ref().and_then(|grpc| grpc.parse::<SocketAddr>().ok());
        let found = grpc.filter(|grpc| grpc.ip().is_unspecified() && grpc.port() != 0).zip(self.own_ip);
        match (&self.options.advertise, self.role.trusted()) {
            (Some(_), None) => Err(Failure::usage("only a super or a validator takes --advertise", "leave it out")),
            (Some(address), Some(_)) => Ok(Some(address.to_string())),
            (None, role) => Ok(role.and(found).map(|(grpc, ip)| SocketAddr::new(ip, grpc.port()).to_string())),
        }
    }

    fn text(&self) -> Result<String, Failure> {
        let name = self
            .options
            .name
            .clone()
            .or_else(|| folder_name(&self.options.dir))
            .unwrap_or_else(|| self.role.name().into());
        let number = name
            .rsplit_once('-')
            .and_then(|(_, number)| number.parse::<u16>().ok())
            .filter(|number| (1..100).contains(number));

        let mut values = BTreeMap::from([
            ("node.role", quoted(self.role.name())),
            ("node.name", quoted(&name)),
            ("cluster.id", quoted(&self.cluster)),
        ]);

        let rest = match (&self.options.rest, self.role, number) {
            (Some(rest), _, _) => rest.clone(),
            (None, Role::Super, _) => "127.0.0.1:8080".into(),
            (None, Role::Follower, number) => format!("127.0.0.1:{}", number.map_or(0, |number| 8_080 + number)),
            (None, Role::Validator, number) => format!("127.0.0.1:{}", number.map_or(0, |number| 8_200 + number)),
            (None, Role::Bootstrap, number) => format!("127.0.0.1:{}", number.map_or(0, |number| 8_300 + number)),
        };
        values.insert("listen.rest", quoted(&rest));
        values.extend(self.advertise()?.map(|address| ("listen.advertise", quoted(&address))));

        if self.role != Role::Follower && self.options.connect_port.is_some() {
            return Err(Failure::usage("only a follower takes --connect-port", "leave it out"));
        }
        if self.role != Role::Follower && self.options.service_port.is_some() {
            return Err(Failure::usage("only a follower takes --service-port", "leave it out"));
        }

        values.extend(self.options.service_port.map(|port| ("service.port", port.to_string())));
        values.extend(self.options.service_path.as_deref().map(|path| ("service.path", quoted(path))));
        values.extend(self.options.service_name.as_deref().map(|name| ("service.name", quoted(name))));
        if self.options.service_tls {
            values.insert("service.tls", "true".into());
        }

        match self.role {
            Role::Super => {
                values.insert("listen.grpc", quoted(self.options.grpc.as_deref().unwrap_or("127.0.0.1:7001")));
                if !self.supers.is_empty() {
                    values.insert("cluster.supers", self.named_supers());
                }
            }
            Role::Follower => {
                if self.options.grpc.is_some() {
                    return Err(Failure::usage(
                        "a follower takes no --grpc: other nodes do not connect to it",
                        "leave it out",
                    ));
                }
                values.insert("cluster.supers", self.named_supers());
                let port = self.options.connect_port.unwrap_or_else(|| number.map_or(0, |number| 7_100 + number));
                values.insert("follower.connect_port", port.to_string());
            }
            Role::Validator | Role::Bootstrap => {
                let base_port = if self.role == Role::Validator { 7_200 } else { 7_300 };
                let grpc = format!("127.0.0.1:{}", base_port + number.unwrap_or(1));
                values.insert("listen.grpc", quoted(self.options.grpc.as_deref().unwrap_or(&grpc)));
                values.insert("cluster.supers", self.named_supers());
            }
        }

        for (key, value) in &self.options.set {
            let (key, value) = self.checked_entry(key, value)?;
            values.insert(key, value);
        }
        Ok(template::render(self.role, values))
    }

    /// Checks one `--set KEY=VALUE` against the keys of this role, and writes its value as TOML.
    fn checked_entry(&self, key: &str, value: &str) -> Result<(&'static str, String), Failure> {
        let entries = || config::schema::schema().iter().filter(|entry| entry.roles.contains(&self.role));
        let entry = entries().find(|entry| entry.name == key).ok_or_else(|| {
            let message = format!("--set {key}: a {} has no such key", self.role);
            Failure::usage(message, "`pingward config show` lists the keys")
                .suggesting(nearest(key, entries().map(|entry| entry.name.as_str())))
        })?;

        let value = if entry.kind.is_bare(value) { value.to_owned() } else { quoted(value) };
        if format!("value = {value}").parse::<toml::Table>().is_err() {
            // The value is not shown, because a command may contain a secret.
            let message = format!("--set {key}: the key takes {}", entry.kind.expected());
            return Err(Failure::usage(message, "write the value as in node.toml, and put KEY=VALUE in single quotes"));
        }
        Ok((entry.name.as_str(), value))
    }

    /// The supers as a TOML array.
    fn named_supers(&self) -> String {
        let supers: Vec<String> = self.supers.iter().map(|address| quoted(address)).collect();
        let supers = if supers.is_empty() { vec![quoted("127.0.0.1:7001")] } else { supers };
        format!("[{}]", supers.join(", "))
    }
}

pub fn folder_name(dir: &Path) -> Option<String> {
    let name = dir.file_name()?.to_str()?;
    is_name(name).then(|| name.to_string())
}

/// The command that starts the node of a config file. The Debian package has a service for each folder of its own.
pub fn start_command(file: &Path) -> String {
    let is_packaged = |folder: &&Path| {
        folder.parent() == Some(Path::new("/var/lib/pingward"))
            && ["/lib", "/usr/lib"].iter().any(|root| Path::new(root).join("systemd/system/pingward@.service").exists())
    };
    match file.parent().filter(is_packaged).and_then(Path::file_name) {
        Some(name) => format!("sudo systemctl enable --now pingward@{}", name.display()),
        None => format!("pingward run --config {}", file.display()),
    }
}

#[cfg(test)]
mod tests {
    use kernel::model::checks::Service;

    use super::*;
    use crate::version::Build;

    const PROGRAM: Program = Program {
        name: "pingward",
        build: Build { commit: None, target: "", has_profiler: false, engine: None },
        roles: &Role::ALL,
        run_node: |_, _| panic!("`init` runs no node"),
        check_policy: None,
    };

    fn init(role: Role, dir: &Path) -> Init {
        Init {
            role: Some(role),
            cluster: None,
            supers: Vec::new(),
            node: NodeOptions { dir: dir.into(), ..NodeOptions::default() },
            output: OutputOptions { output: crate::options::output::Format::Table },
        }
    }

    #[test]
    fn each_section_of_the_guide_can_be_appended() {
        let guide = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
        let pages = std::fs::read_dir(guide).unwrap().map(|entry| entry.unwrap().path()).filter(|path| path.is_file());
        let text: String = pages.map(|page| std::fs::read_to_string(page).unwrap()).collect();

        // A block that begins with `[node]` is a whole file.
        let blocks = text.split("```").filter_map(|block| block.strip_prefix("toml\n"));
        let sections: Vec<_> = blocks.filter(|block| block.starts_with('[') && !block.starts_with("[node]")).collect();
        assert!(!sections.is_empty());

        for role in Role::ALL {
            let written = init(role, Path::new("node-1")).plan(&PROGRAM).unwrap().text().unwrap();
            for section in &sections {
                assert_eq!(format!("{written}{section}").parse::<toml::Table>().err(), None, "{role}: {section}");
            }
        }
    }

    #[test]
    fn init_writes_a_config_that_starts_and_a_private_key() {
        let dir = tempfile::tempdir().unwrap();
        for (role, folder) in [(Role::Super, "super-1"), (Role::Follower, "follower-2"), (Role::Follower, "any")] {
            let at = dir.path().join(folder);
            init(role, &at).run(&PROGRAM).unwrap();

            let config = config::load(&at.join("node.toml"), &[]).unwrap_or_else(|error| panic!("{error}"));
            assert_eq!((config.role, config.name.as_str(), config.warnings.len()), (role, folder, 0));
            assert!(NodeKey::load(&config.key_file).is_ok());
            assert!(std::fs::read_to_string(&config.file).unwrap().lines().count() <= 45, "choices need space too");
            assert!(config.grpc.ip().is_loopback() && config.rest.ip().is_loopback(), "{folder} is open to others");

            let ports = (config.rest.port(), config.connect_port);
            let expected = match folder {
                "super-1" => (8_080, 7_101),
                "follower-2" => (8_082, 7_102),
                _ => (0, 0),
            };
            assert_eq!(ports, expected, "{folder}");
        }
    }

    #[test]
    fn init_overwrites_nothing() {
        let dir = tempfile::tempdir().unwrap();
        init(Role::Super, dir.path()).run(&PROGRAM).unwrap();
        let before =
            (std::fs::read(dir.path().join("node.toml")).unwrap(), std::fs::read(dir.path().join("node.key")).unwrap());

        let failure = init(Role::Follower, dir.path()).run(&PROGRAM).unwrap_err();
        assert!(failure.message.ends_with("exists, and nothing is overwritten"), "{failure}");
        let after =
            (std::fs::read(dir.path().join("node.toml")).unwrap(), std::fs::read(dir.path().join("node.key")).unwrap());
        assert_eq!(before, after);

        std::fs::remove_file(dir.path().join("node.toml")).unwrap();
        init(Role::Follower, dir.path()).run(&PROGRAM).unwrap();
        assert_eq!(std::fs::read(dir.path().join("node.key")).unwrap(), before.1, "an existing key is kept");
    }

    #[test]
    fn options_set_the_keys_of_the_file() {
        let dir = tempfile::tempdir().unwrap();
        let set = |key: &str, value: &str| (key.to_string(), value.to_string());
        let mut options = init(Role::Super, &dir.path().join("a"));
        options.node = NodeOptions {
            grpc: Some("0.0.0.0:7009".into()),
            set: vec![
                set("round.interval_ms", "1000"),
                set("node.storage", "memory"),
                set("policy.ban.config", "{ warn = 1 }"),
            ],
            ..options.node
        };

        let text = options.plan(&PROGRAM).unwrap().text().unwrap();
        let config = config::parse(Path::new("a/node.toml"), &text, &[]).unwrap();
        assert_eq!(
            (config.grpc.port(), config.settings.interval_ms, config.storage),
            (7_009, 1_000, config::Storage::Memory)
        );

        for (key, value, expected) in [
            ("round.interval", "1", "did you mean `round.interval_ms`?"),
            ("notify.command", "page me", "the key takes a list of a program and its arguments"),
        ] {
            options.node.set = vec![set(key, value)];
            let failure = options.plan(&PROGRAM).unwrap().text().unwrap_err();
            assert!(failure.is_usage_error && failure.to_string().contains(expected), "{failure}");
        }

        options.node.set = vec![set("round.interval_ms", "1")];
        assert!(options.run(&PROGRAM).unwrap_err().message.contains("out of bounds"));
        assert!(!dir.path().join("a").exists(), "a rejected init writes no files");

        let mut wrong = init(Role::Super, dir.path());
        wrong.node.connect_port = Some(1);
        assert!(wrong.plan(&PROGRAM).unwrap().text().unwrap_err().is_usage_error);
    }

    #[test]
    fn only_a_follower_declares_a_service() {
        let node = NodeOptions {
            service_port: Some(443),
            service_path: service_path("debian/").ok(),
            service_name: server_name("Mirror.example.org").ok(),
            service_tls: true,
            ..NodeOptions::default()
        };
        let config = |role| Init { node: node.clone(), ..init(role, Path::new("")) }.plan(&PROGRAM).unwrap().config();

        let service = config(Role::Follower).unwrap().service.unwrap();
        assert!(service.scheme.is_some());
        assert_eq!(Ok(Service { scheme: None, ..service }), Service::new(443, "/debian", "mirror.example.org"));
        assert!(config(Role::Super).unwrap_err().is_usage_error);
    }

    #[test]
    fn the_folder_names_the_role() {
        let role = |dir: &str| {
            Init { role: None, ..init(Role::Super, Path::new(dir)) }.plan(&PROGRAM).map(|new| new.role).ok()
        };
        let expected = [Some(Role::Validator), Some(Role::Follower), None];
        assert_eq!(["nodes/validator-2", "my-follower", "superb"].map(role), expected);
    }

    #[test]
    fn options_are_compared_with_an_existing_config() {
        let file =
            "[node]\nname = 'a'\n[service]\nport = 80\n[cluster]\nsupers = ['s:1']\n".parse::<toml::Table>().unwrap();
        let set = vec![("cluster.supers".to_owned(), r#"["s:1"]"#.to_owned())];
        let same = NodeOptions { name: Some("a".into()), service_port: Some(80), set, ..NodeOptions::default() };
        assert_eq!(same.differing_keys(&file), [""; 0]);
        let other = NodeOptions { service_port: Some(81), rest: Some("127.0.0.1:1".into()), ..same };
        assert_eq!(other.differing_keys(&file), ["listen.rest", "service.port"]);
    }
}
