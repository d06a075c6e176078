//! The cluster of the drill: three supers in networks of their own, four validators, five followers and a webhook.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::process::Command;

use cluster::kit::{Process, Site, find_leader, program, seal_record, stretched, try_get, until, wait_until_paid};
use rustix::process::Signal;

use super::web::{HOOK_PATH, Web};
use crate::hints::wait_for_voters;

/// Super N has the address 10.2.N.2. This process routes between them, and runs all other nodes at [`NODES`].
/// Mirror N is at 10.2.0.1N.
pub const NETWORK: &str = "
    echo 1 >/proc/sys/net/ipv4/ip_forward
    ip addr add 10.2.0.1/32 dev lo
    for n in 1 2 3 4 5 6; do ip addr add 10.2.0.1$n/32 dev lo; done
    for n in 1 2 3; do
        ip netns add super-$n
        ip link add to$n type veth peer name wan netns super-$n
        ip addr add 10.2.$n.1/24 dev to$n
        ip link set to$n up
        ip -n super-$n addr add 10.2.$n.2/24 dev wan
        ip -n super-$n link set wan up
        ip -n super-$n link set lo up
        ip -n super-$n route add default via 10.2.$n.1
    done
";
pub const NODES: &str = "10.2.0.1";
/// The namespace has its own `/run`, which disappears with its disks.
const FOLDER: &str = "/run/lab";

/// The machines, by their parts when the fault begins.
#[derive(Clone, Copy, Debug)]
pub enum Role {
    Leader,
    /// A super that does not lead, and that a cause may break.
    Other,
    /// The super that no cause breaks.
    Witness,
    /// A validator that no cause breaks.
    Validator,
    /// Validators that a cause may break.
    Third,
    Fourth,
}

pub struct Lab {
    pub web: Web,
    /// In the order of the roles.
    supers: Vec<Site>,
    validators: Vec<Site>,
    followers: Vec<Site>,
    running: BTreeMap<String, Process>,
    /// The names of the supers that cannot answer, or that see another cluster than the rest.
    pub unasked: Vec<String>,
}

impl Lab {
    pub fn start() -> Self {
        let folder = Path::new(FOLDER);
        let web = Web::start();
        let supers = [1, 2, 3].map(|number| {
            let site = Site::new(folder, &format!("super-{number}"));
            let host = format!("10.2.{number}.2");
            Site { api: site.api.replace("127.0.0.1", &host), grpc: site.grpc.replace("127.0.0.1", &host), ..site }
        });
        let addresses = supers.each_ref().map(|site| site.grpc.clone());
        let mut lab = Self {
            web,
            supers: supers.into(),
            validators: Vec::new(),
            followers: Vec::new(),
            running: BTreeMap::new(),
            unasked: Vec::new(),
        };

        for site in lab.supers.clone() {
            site.configure("super", &addresses);
            site.add_config(&format!(
                "auto_join = true\nadmission = \"open\"\nheartbeat_ms = 300\n[round]\ninterval_ms = {}\nping_timeout_ms = {}\n\
                 [checks]\nallow_networks = [\"10.2.0.0/16\"]\n[notify]\nwebhook = \"http://{NODES}:{}{HOOK_PATH}\"\n",
                stretched(1_000),
                stretched(500),
                lab.web.port
            ));
            lab.start_with_disk(&site);
        }
        lab.supers.iter().for_each(|site| wait_for_voters(site, 3));

        for number in 1..=4 {
            let site = Site::new(folder, &format!("validator-{number}"));
            let site = Site { grpc: site.grpc.replace("127.0.0.1", NODES), ..site };
            site.configure("validator", &addresses);
            site.add_config("[records]\nraw = \"open\"\n");
            lab.start_with_disk(&site);
            until("the validator's start", || try_get(&site.api, "/v1/problems"));
            lab.supers[0].add_validator(&site);
            lab.validators.push(site);
        }
        (1..=5).for_each(|number| lab.add_follower(&format!("f-{number}"), None));

        (1..=5).for_each(|number| _ = wait_until_paid(&lab.supers[0].api, &format!("f-{number}")));
        seal_record(&lab.validators[0], "before the fault");
        super::eventually(|| super::is_resolved(&lab, false));
        let leader = find_leader(&lab.supers);
        lab.supers.swap(0, leader);
        lab
    }

    fn start_with_disk(&mut self, site: &Site) {
        shell(&site.folder, "mkdir data && mount -t tmpfs -o size=96m,mode=700 tmpfs data");
        self.start_site(site, &[]);
    }

    fn start_site(&mut self, site: &Site, variables: &[(&str, &str)]) {
        let mut command = command_on(site);
        let process = Process::run_node(&site.folder, command.envs(variables.iter().copied())).unwrap();
        self.running.insert(site.name.clone(), process);
        self.unasked.retain(|name| *name != site.name);
    }

    pub fn site(&self, role: Role) -> &Site {
        match role {
            Role::Leader => &self.supers[0],
            Role::Other => &self.supers[1],
            Role::Witness => &self.supers[2],
            Role::Validator => &self.validators[0],
            Role::Third => &self.validators[2],
            Role::Fourth => &self.validators[3],
        }
    }

    /// The supers that must agree.
    pub fn asked(&self) -> impl Iterator<Item = &Site> {
        self.supers.iter().filter(|site| !self.unasked.contains(&site.name))
    }

    /// Replaces `LEADER` and `OTHER` with the gRPC addresses of those supers.
    pub fn fill(&self, text: &str) -> String {
        text.replace("LEADER", &self.site(Role::Leader).grpc).replace("OTHER", &self.site(Role::Other).grpc)
    }

    pub fn ip(&self, role: Role) -> IpAddr {
        self.site(role).grpc.split(':').next().unwrap().parse().unwrap()
    }

    pub fn kill(&mut self, role: Role) {
        let name = self.site(role).name.clone();
        self.running.remove(&name);
        self.unasked.push(name);
    }

    pub fn kill_node(&mut self, name: &str) {
        self.running.remove(name);
    }

    pub fn follower(&self, name: &str) -> &Site {
        self.followers.iter().find(|site| site.name == name).unwrap()
    }

    /// Starts a further follower. With `key_of`, it gets a copy of that follower's key.
    pub fn add_follower(&mut self, name: &str, key_of: Option<&str>) {
        let site = Site::new(Path::new(FOLDER), name);
        site.configure("follower", &self.supers.iter().map(|site| site.grpc.clone()).collect::<Vec<_>>());
        site.add_config("[records]\nraw = \"open\"\n");
        if let Some(original) = key_of {
            std::fs::copy(self.follower(original).folder.join("node.key"), site.folder.join("node.key")).unwrap();
            site.edit_config(&format!("{name:?}"), &format!("{original:?}"));
        }
        self.running.insert(site.name.clone(), site.start());
        self.followers.push(site);
    }

    /// Starts `clone` with the key of a validator.
    pub fn clone_validator(&mut self, role: Role) {
        let site = Site::new(Path::new(FOLDER), "clone");
        site.configure("validator", &self.supers.iter().map(|site| site.grpc.clone()).collect::<Vec<_>>());
        std::fs::copy(self.site(role).folder.join("node.key"), site.folder.join("node.key")).unwrap();
        self.start_site(&site, &[]);
    }

    pub fn restart_follower(&mut self, name: &str, variables: &[(&str, &str)]) {
        self.kill_node(name);
        let site = self.follower(name).clone();
        self.start_site(&site, variables);
        until("the follower's start", || try_get(&site.api, "/v1/problems"));
    }

    pub fn restart(&mut self, role: Role, variables: &[(&str, &str)]) {
        self.kill(role);
        self.start_site(&self.site(role).clone(), variables);
    }

    pub fn signal(&self, role: Role, signal: Signal) {
        self.running[&self.site(role).name].signal(signal);
    }

    pub fn signal_node(&self, name: &str, signal: Signal) {
        self.running[name].signal(signal);
    }

    /// Drops the packets of one follower.
    pub fn cut_off(&self, name: &str) {
        let config = self.follower(name).config();
        let port = config.lines().find_map(|line| line.strip_prefix("connect_port = ")).unwrap();
        shell(Path::new(FOLDER), &format!("ip rule add iif lo ipproto tcp sport {port} blackhole"));
    }

    pub fn fill_disk(&self, role: Role) {
        shell(&self.site(role).folder, "! cat /dev/zero >data/filler 2>/dev/null");
    }

    /// Runs a shell command in a machine's data folder.
    pub fn change_data(&self, role: Role, line: &str) {
        shell(&self.site(role).folder.join("data"), line);
    }

    pub fn free_disk(&self, role: Role) {
        shell(&self.site(role).folder, "rm data/filler");
    }

    /// Drops the packets to a super's gRPC port. `from` selects among them, in the words of `ip rule`.
    pub fn block(&self, from: &str, to: Role) {
        let (host, port) = self.site(to).grpc.split_once(':').unwrap();
        shell(Path::new(FOLDER), &format!("ip rule add {from} to {host} ipproto tcp dport {port} blackhole"));
    }

    /// Drops the packets to a validator's gRPC port. Its callers run at its own address, whose route comes before all rules.
    pub fn block_validator(&self, to: Role) {
        shell(Path::new(FOLDER), "ip rule add pref 100 lookup local && ip rule del pref 0");
        self.block("pref 99 iif lo", to);
    }

    pub fn unblock(&mut self) {
        shell(Path::new(FOLDER), "while ip rule del blackhole 2>/dev/null; do :; done");
    }

    /// Runs a command on a machine, and returns all that it prints, on one line.
    pub fn run_on(&self, role: Role, command: &str) -> String {
        Self::run_at(self.site(role), command)
    }

    pub fn run_at(site: &Site, command: &str) -> String {
        let output = command_on(site).args(command.split(' ')).current_dir(&site.folder).output().unwrap();
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
            .split_whitespace()
            .collect::<Vec<_>>()
            .join(" ")
    }
}

/// The program, in the network of a machine.
fn command_on(site: &Site) -> Command {
    if !site.name.starts_with("super") {
        return Command::new(program());
    }
    let mut command = Command::new("nsenter");
    command.arg(format!("--net=/run/netns/{}", site.name)).arg(program());
    command
}

fn shell(folder: &Path, line: &str) {
    assert!(Command::new("sh").args(["-c", line]).current_dir(folder).status().unwrap().success(), "{line}");
}
