//! A group of three supers on free ports, and a shell in which a test types commands as people do.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use cluster::kit::{Process, free_address, program, repeat_during_elections, stretched, until};
use rustix::process::Signal;
use serde_json::Value;
use tempfile::TempDir;

use crate::manual::Shell;

pub const SUPERS: [&str; 3] = ["super-1", "super-2", "super-3"];
/// A ban policy that ignores the pings that a busy machine misses.
const MILD_BANS: &str = "--set 'policy.ban.config={ warn = 9000, suspend = 9001, ban = 9002 }'";

/// Each node has a folder with its name. Commands without `--api` go to `super-1`.
pub struct Lab {
    running: BTreeMap<String, Process>,
    shell: Shell,
    /// The REST address of each node.
    addresses: BTreeMap<String, SocketAddr>,
    scheme: &'static str,
    folder: TempDir,
}

impl Lab {
    /// `scheme` is that of the supers' URLs.
    pub fn new(scheme: &'static str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let programs = folder.path().join("bin");
        std::fs::create_dir(&programs).unwrap();
        symlink(program(), programs.join("pingward")).unwrap();
        let mut bash = Command::new("bash");
        bash.arg("--norc").env_remove("PINGWARD_TOKEN").env("NO_PROXY", "127.0.0.0/8,localhost");
        let shell = Shell::start(bash, folder.path(), &programs);
        let addresses = SUPERS.map(|name| (name.to_string(), free_address())).into();
        let mut lab = Self { running: BTreeMap::new(), shell, addresses, scheme, folder };
        lab.run(&format!("umask 077; export PINGWARD_API={}", lab.url("super-1")));
        lab
    }

    /// Creates the cluster, and waits until all supers vote. `options` are further options of `init` and `join`.
    pub fn start_supers(&mut self, options: &str) {
        let (grpc, rest) = (free_address(), &self.addresses["super-1"]);
        let settings = format!("--set round.interval_ms={} {MILD_BANS}", stretched(500));
        self.run(&format!("pingward init --dir super-1 --grpc {grpc} --rest {rest} {settings} {options}"));
        self.start("super-1");
        self.wait_for_success("pingward health");
        for (at, name) in SUPERS.iter().enumerate().skip(1) {
            self.wait_for_success(&format!("pingward token create super --config super-1/node.toml >{name}.token"));
            self.join(name, &format!("{name}.token"), &format!("--grpc {} {options}", free_address()));
            self.wait_for("pingward cluster members --config super-1/node.toml", |group| {
                column(&group["members"], "state") == ["voter"].repeat(at + 1)
            });
        }
    }

    /// Writes a node's files with the token in a file, and starts the node.
    pub fn join(&mut self, name: &str, token_file: &str, options: &str) {
        let line = self.join_command(name, token_file);
        self.run(&format!("{line} {options}"));
        self.start(name);
    }

    pub fn join_command(&mut self, name: &str, token_file: &str) -> String {
        let rest = self.addresses.entry(name.into()).or_insert_with(free_address);
        format!("pingward join --from-file {token_file} --dir {name} --rest {rest} --no-run")
    }

    /// Starts a follower that has only a copy of a key and the public token in `public.token`.
    pub fn start_with_key(&mut self, name: &str, key_file: &str) {
        let line = self.join_command(name, "public.token");
        self.run(&format!("{line} && cp {key_file} {name}/node.key"));
        self.start(name);
    }

    pub fn start(&mut self, name: &str) {
        let process = Process::start(name, &self.path(name), &["run", "--watch-config"]);
        self.running.insert(name.into(), process);
    }

    pub fn stop(&mut self, name: &str) {
        self.running.remove(name).unwrap().stop();
    }

    pub fn kill(&mut self, name: &str) {
        self.running.remove(name).unwrap().kill();
    }

    pub fn reload(&self, name: &str) {
        self.running[name].signal(Signal::HUP);
    }

    pub fn wait_for_log(&self, name: &str, text: &str) {
        self.running[name].wait_for_line(text, |line| line.contains(text));
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// The URL of a super's API.
    pub fn url(&self, name: &str) -> String {
        format!("{}://{}", self.scheme, self.addresses[name])
    }

    /// The public key of a key file.
    pub fn key(&mut self, file: &str) -> String {
        self.run(&format!("pingward key show {file}")).trim().into()
    }

    /// Creates a key file. Returns its public key.
    pub fn new_key(&mut self, file: &str) -> String {
        self.run(&format!("pingward key new {file}"));
        self.key(file)
    }

    /// Types a line that must succeed. Returns its output.
    pub fn run(&mut self, line: &str) -> String {
        self.run_expecting(line, |code, _| code == 0)
    }

    /// Types a line that must fail with this text, which normally is an error code.
    pub fn refused(&mut self, line: &str, why: &str) {
        self.run_expecting(line, |code, printed| code == 1 && printed.contains(why));
    }

    /// Requires that a command fails because it lacks an option.
    pub fn misused(&mut self, line: &str, hint: &str) {
        self.run_expecting(line, |code, printed| code == 2 && printed.contains(hint));
    }

    /// Signs a request without a connection, and requires that the supers refuse it. With a connection, the command
    /// would notice the problem itself, which a thief can avoid.
    pub fn refused_by_supers(&mut self, request: &str, why: &str) {
        let cluster = self.json("pingward status")["cluster"].clone();
        self.run(&format!("rm -f request.json; pingward {request} --cluster {cluster} --sign-only request.json"));
        self.refused("pingward submit request.json", why);
    }

    fn run_expecting(&mut self, line: &str, is_expected: impl Fn(i32, &str) -> bool) -> String {
        let (code, printed) = repeat_during_elections(
            || self.shell.run_and_agree(line),
            |(code, printed)| (*code != 0).then(|| printed.clone()),
        );
        assert!(is_expected(code, &printed), "`{line}` ended with {code}:\n{printed}");
        printed
    }

    /// Types a command that must succeed. Returns its standard output as JSON.
    pub fn json(&mut self, line: &str) -> Value {
        self.run(&format!("{line} --output json >answer.json"));
        self.answer()
    }

    fn answer(&self) -> Value {
        serde_json::from_slice(&std::fs::read(self.path("answer.json")).unwrap()).unwrap()
    }

    pub fn wait_for_success(&mut self, line: &str) {
        until(&format!("`{line}` to succeed"), || (self.shell.run_line(line).0 == 0).then_some(()));
    }

    /// Repeats a command until it succeeds with a wanted answer. Returns that answer.
    #[track_caller]
    pub fn wait_for(&mut self, line: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        until(&format!("the answer to `{line}` that {} expects", std::panic::Location::caller()), || {
            let (code, _) = self.shell.run_line(&format!("{line} --output json >answer.json"));
            (code == 0).then(|| self.answer()).filter(&is_wanted)
        })
    }

    /// Waits until a member earns at least this number of further points. Returns the member.
    pub fn wait_for_points(&mut self, node: &str, points: i64) -> Value {
        let line = format!("pingward nodes {node}");
        let before = self.wait_for(&line, |_| true)["earned"].as_i64().unwrap();
        self.wait_for(&line, |member| member["earned"].as_i64() >= Some(before + points))
    }

    pub fn wait_for_rounds(&mut self, count: u64) {
        let mut round = |from: u64| self.wait_for("pingward status", |status| status["round"].as_u64() >= Some(from));
        let now = round(0)["round"].as_u64().unwrap();
        round(now + count);
    }
}

/// The values of a field in each element of a list.
pub fn column<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list.as_array().unwrap().iter().filter_map(|row| row[field].as_str()).collect()
}
