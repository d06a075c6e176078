//! Configures and starts nodes.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::slice::from_ref;

use serde_json::Value;

use super::{Process, free_address, free_port, program, run, run_ok, stretched, try_get, until, wait_until_paid};

/// A node in its own folder, with `node.toml`, key and data.
#[derive(Clone, Debug)]
pub struct Site {
    pub name: String,
    pub folder: PathBuf,
    /// `http://host:port` of its API.
    pub api: String,
    /// `host:port` of its gRPC server. Followers do not use it.
    pub grpc: String,
}

impl Site {
    /// Creates the folder, without a config, and chooses addresses.
    pub fn new(parent: &Path, name: &str) -> Self {
        Self::in_folder(parent.join(name), name)
    }

    /// Like [`Site::new`], in a folder with any name.
    pub fn in_folder(folder: PathBuf, name: &str) -> Self {
        std::fs::create_dir_all(&folder).unwrap();
        Self { name: name.into(), folder, api: format!("http://{}", free_address()), grpc: free_address().to_string() }
    }

    /// Writes the config of a super, with [`stretched`] rounds. `more` is TOML that continues the section `[round]`.
    pub fn of_super(parent: &Path, name: &str, interval_ms: u64, more: &str) -> Self {
        let site = Self::new(parent, name);
        site.configure("super", from_ref(&site.grpc));
        site.add_config(&format!("[round]\ninterval_ms = {}\n{more}", stretched(interval_ms)));
        site
    }

    /// Writes the config of a follower that connects to `to`.
    pub fn of_follower(parent: &Path, name: &str, to: &Self) -> Self {
        let site = Self::new(parent, name);
        site.configure("follower", from_ref(&to.grpc));
        site
    }

    /// Writes the config of a validator that connects to `to`.
    pub fn of_validator(parent: &Path, name: &str, to: &Self) -> Self {
        let site = Self::new(parent, name);
        site.configure("validator", from_ref(&to.grpc));
        site
    }

    /// Writes a config that ends with the section `[cluster]`, or for a follower with `[follower]`.
    pub fn configure(&self, role: &str, supers: &[String]) {
        let (name, rest) = (&self.name, self.api.trim_start_matches("http://"));
        let (grpc, follower) = match role {
            // All followers connect from the same address, so each needs its own port.
            "follower" => (String::new(), format!("[follower]\nconnect_port = {}\n", free_port())),
            _ => (format!("grpc = {:?}\n", self.grpc), String::new()),
        };
        self.write_config(&format!(
            "[node]\nrole = {role:?}\nname = {name:?}\n[listen]\n{grpc}rest = {rest:?}\n\
             [cluster]\nsupers = {supers:?}\n{follower}"
        ));
    }

    /// Adds the id of the cluster to the config.
    pub fn name_cluster(&self, id: &str) {
        self.edit_config("[cluster]\n", &format!("[cluster]\nid = {id:?}\n"));
    }

    /// The address of its API.
    pub fn rest_address(&self) -> SocketAddr {
        self.api.trim_start_matches("http://").parse().unwrap()
    }

    pub fn config(&self) -> String {
        std::fs::read_to_string(self.folder.join("node.toml")).unwrap()
    }

    pub fn write_config(&self, text: &str) {
        std::fs::write(self.folder.join("node.toml"), text).unwrap();
    }

    pub fn add_config(&self, lines: &str) {
        self.write_config(&(self.config() + lines));
    }

    /// Replaces a text, which the config must contain.
    #[track_caller]
    pub fn edit_config(&self, from: &str, to: &str) {
        let text = self.config();
        assert!(text.contains(from), "no `{from}` in:\n{text}");
        self.write_config(&text.replace(from, to));
    }

    /// Starts the node and waits until its API responds.
    pub fn start(&self) -> Process {
        self.start_with_log(Stdio::piped())
    }

    /// Starts the node with the given standard error, and waits until its API responds.
    pub fn start_with_log(&self, log: Stdio) -> Process {
        let mut command = Command::new(program());
        let mut process = Process::spawn(&self.name, &self.folder, command.args(["run", "--config", "node.toml"]), log);
        process.wait_until("the start", || try_get(&self.api, "/v1/problems").is_some()).unwrap();
        process
    }

    /// Runs an operator's command in the node's folder, where it finds the admin socket through `node.toml`.
    #[track_caller]
    pub fn run_ok(&self, arguments: &[&str]) -> String {
        run_ok(&self.folder, arguments)
    }

    /// The findings of `pingward doctor`.
    pub fn doctor(&self) -> String {
        String::from_utf8(run(&self.folder, &["doctor"]).stdout).unwrap()
    }

    /// Adds a validator to the set, with a command on this super.
    pub fn add_validator(&self, validator: &Self) {
        let key = validator.run_ok(&["key", "show", "node.key"]);
        self.run_ok(&["validators", "add", &format!("{}@{}", key.trim(), validator.grpc), "--name", &validator.name]);
    }
}

/// Starts `super-1` with the shortest rounds, of half a second. `more` is TOML that continues the section `[round]`.
pub fn start_super(parent: &Path, more: &str) -> (Site, Process) {
    // The longest allowed timeout also raises the delay at which a busy machine makes a round suspect.
    let site = Site::of_super(parent, "super-1", 500, &format!("ping_timeout_ms = {}\n{more}", stretched(250)));
    let process = site.start();
    (site, process)
}

/// Starts three supers with rounds of a second, and waits until all vote. `more` continues the section `[round]`.
pub fn start_group(parent: &Path, more: &str) -> ([Site; 3], Vec<Process>) {
    start_group_with(parent, more, |site| Process::start(&site.name, &site.folder, &["run"]))
}

/// Like [`start_group`]. `start` must not wait for the super.
pub fn start_group_with(parent: &Path, more: &str, start: impl Fn(&Site) -> Process) -> ([Site; 3], Vec<Process>) {
    let sites = ["super-1", "super-2", "super-3"].map(|name| Site::of_super(parent, name, 1_000, more));
    let group = format!("{:?}\nauto_join = true", sites.each_ref().map(|site| &site.grpc));
    for site in &sites {
        site.edit_config(&format!("[{:?}]", site.grpc), &group);
    }
    // No super answers before all have started.
    let running = sites.iter().map(start).collect();
    until("three voters", || {
        let group = run(&sites[0].folder, &["cluster", "members", "--output", "json"]).stdout;
        let group: Value = serde_json::from_slice(&group).ok()?;
        (group["members"].as_array()?.iter().filter(|member| member["state"] == "voter").count() == 3).then_some(())
    });
    (sites, running)
}

/// Starts the followers `f-1`, `f-2` and so on, and waits until the super has paid each.
pub fn start_followers(site: &Site, parent: &Path, count: usize) -> Vec<(Site, Process)> {
    let start = |number| {
        let follower = Site::of_follower(parent, &format!("f-{number}"), site);
        let process = follower.start();
        (follower, process)
    };
    let running: Vec<(Site, Process)> = (1..=count).map(start).collect();
    for (follower, _) in &running {
        wait_until_paid(&site.api, &follower.name);
    }
    running
}

/// Starts the demo with these options, which white space separates. Returns it and the URL of its API.
/// With `--followers`, those are the only members, unless the options have `--listed` too.
pub fn start_demo(folder: &Path, options: &str) -> (Process, String) {
    let round_ms = stretched(1_000).to_string();
    let mut arguments: Vec<_> =
        ["demo", "--rest", "127.0.0.1:0"].into_iter().chain(options.split_whitespace()).collect();
    if arguments.contains(&"--followers") && !arguments.contains(&"--listed") {
        arguments.extend(["--listed", "0"]);
    }
    if !arguments.contains(&"--interval") {
        arguments.extend(["--interval", &round_ms]);
    }
    let demo = Process::start("demo", folder, &arguments);
    let line = demo.wait_for_line("its address", |line| line.contains("http://"));
    let api = line.split_whitespace().find(|word| word.starts_with("http://")).unwrap();
    (demo, api.trim_end_matches('/').into())
}
