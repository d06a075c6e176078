//! A cluster that only the old program has set up, because the new commands need not work with its nodes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use cluster::kit::{Process, Site, get, run_program, stretched, try_get, until, wait_until_paid};
use kernel::FeatureLevel;

/// Three supers, a validator and the follower `old`.
pub struct Lab {
    pub old: PathBuf,
    /// The newest level of the old program.
    pub old_level: FeatureLevel,
    pub supers: [Site; 3],
    pub validator: Site,
    pub follower: Site,
    pub nodes: Nodes,
}

/// The running nodes, by name.
#[derive(Default)]
pub struct Nodes(BTreeMap<String, Process>);

impl Nodes {
    /// Does not wait for the node, because a super may need another one to finish its start.
    pub fn start(&mut self, with: &Path, site: &Site) {
        self.0.insert(site.name.clone(), spawn(with, site));
    }

    pub fn stop(&mut self, site: &Site) {
        self.0.remove(&site.name).unwrap().stop();
    }

    pub fn restart(&mut self, with: &Path, site: &Site) {
        self.stop(site);
        self.start(with, site);
    }

    /// Waits until a node has logged a text since its start.
    #[track_caller]
    pub fn wait_for_log(&self, site: &Site, text: &str) {
        self.0[&site.name].wait_for_line(&format!("`{text}`"), |line| line.contains(text));
    }
}

impl Lab {
    pub fn start(old: PathBuf, folder: &Path) -> Self {
        let timeout = format!("ping_timeout_ms = {}\n", stretched(500));
        let supers = ["super-0", "super-1", "super-2"].map(|name| Site::of_super(folder, name, 1_000, &timeout));
        let mut nodes = Nodes::default();
        start_group(&old, &supers, &mut nodes);

        let validator = Site::of_validator(folder, "validator", &supers[0]);
        let address = create_key(&old, &validator);
        run_until_ok(&old, &supers[0], &["validators", "add", &address, "--name", &validator.name]);
        nodes.start(&old, &validator);
        nodes.wait_for_log(&validator, "connected to a super");

        let follower = Site::of_follower(folder, "old", &supers[0]);
        nodes.start(&old, &follower);
        wait_until_paid(&supers[0].api, &follower.name);

        let old_level = feature_level(&supers[0]);
        Self { old, old_level, supers, validator, follower, nodes }
    }
}

pub fn spawn(with: &Path, site: &Site) -> Process {
    Process::spawn(&site.name, &site.folder, Command::new(with).arg("run"), Stdio::piped())
}

/// The level of a super's own state.
pub fn feature_level(site: &Site) -> FeatureLevel {
    FeatureLevel(get(&site.api, "/v1/status")["feature_level"].as_u64().unwrap().try_into().unwrap())
}

fn start_group(old: &Path, supers: &[Site; 3], nodes: &mut Nodes) {
    let addresses = supers.each_ref().map(|site| create_key(old, site));
    for (at, site) in supers.iter().enumerate() {
        let named = if at == 0 { &addresses[..1] } else { &addresses[..] };
        site.edit_config(&format!("[{:?}]", site.grpc), &format!("{named:?}\nheartbeat_ms = 200"));
        nodes.start(old, site);
        until("the start", || try_get(&site.api, "/v1/problems"));
        if at > 0 {
            let (key, _) = addresses[at].split_once('@').unwrap();
            run_until_ok(old, &supers[0], &["cluster", "add", &addresses[at]]);
            run_until_ok(old, &supers[0], &["cluster", "promote", key]);
        }
    }
}

/// Returns the node's address as `KEY@HOST:PORT`.
fn create_key(old: &Path, site: &Site) -> String {
    format!("{}@{}", run_until_ok(old, site, &["key", "new"]).trim(), site.grpc)
}

/// Repeats a command, which fails during an election or while a new super catches up. Returns its standard output.
fn run_until_ok(with: &Path, site: &Site, arguments: &[&str]) -> String {
    until(&format!("`pingward {}` to succeed", arguments.join(" ")), || {
        let output = run_program(with, &site.folder, arguments);
        eprint!("{}", String::from_utf8_lossy(&output.stderr));
        output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
    })
}
