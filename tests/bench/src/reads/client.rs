//! An operator of one node, who sends requests and types commands.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, bail};
use serde_json::Value;
use test_cluster::kit::request;

use super::relay::Relay;
use crate::process::{AS_NODE, call, node_command};

/// A command that follows a stream would never end.
const COMMAND_SECONDS: u32 = 900;
/// The file to which the shell writes a command's processor time.
const TIMES: &str = "times";

pub(super) struct Client {
    pub(super) relay: Relay,
    token: String,
    program: OsString,
    /// The folder in which commands run.
    dir: PathBuf,
}

/// The result of a command.
#[derive(Clone, Copy)]
pub(super) struct Output {
    pub(super) bytes: u64,
    pub(super) processor_ms: f64,
}

impl Client {
    pub(super) fn new(binary: Option<&Path>, dir: &Path, api: SocketAddr, token: String) -> Result<Self> {
        let program = node_command(binary)?.get_program().to_owned();
        Ok(Self { relay: Relay::start(api)?, token, program, dir: dir.to_owned() })
    }

    /// Sends a read that must succeed.
    pub(super) fn get(&self, target: &str) -> Result<()> {
        let bearer = format!("Bearer {}", self.token);
        call(self.relay.address, "GET", target, &[("authorization", bearer.as_str())], "").map(drop)
    }

    /// Whether the node's role has this route.
    pub(super) fn is_served(&self, target: &str) -> Result<bool> {
        let (api, bearer) = (self.relay.address.to_string(), format!("Bearer {}", self.token));
        let answer = request(&api, "GET", target, &[("authorization", bearer.as_str())], b"")?;
        Ok(answer.json.get("code").and_then(Value::as_str) != Some("wrong_role"))
    }

    /// Runs a command that must succeed. `line` is what follows `pingward` in a shell.
    ///
    /// A table for a terminal has one page and one for a pipe has all rows, so `script` provides a terminal.
    pub(super) fn run(&self, line: &str) -> Result<Output> {
        let typed = format!("timeout --foreground {COMMAND_SECONDS} \"$PROGRAM\" {line}");
        let timed = format!("{{ time {{ {typed}; }} </dev/null 2>&3; }} 3>&2 2>{TIMES}");
        let script = format!("set -o pipefail; stty cols 120 rows 50; {timed}");

        let mut command = Command::new("script");
        command.args(["-qec", script.as_str(), "/dev/null"]).current_dir(&self.dir).stdin(Stdio::null());
        command.envs([("SHELL", "/bin/bash"), ("TIMEFORMAT", "%3U %3S"), ("LC_ALL", "C.UTF-8"), ("NO_COLOR", "1")]);
        command.env("PROGRAM", &self.program).env(AS_NODE, "1");
        command.env("PINGWARD_API", format!("http://{}", self.relay.address)).env("PINGWARD_TOKEN", &self.token);
        let output = command.output().context("starting `script`, which is part of util-linux")?;

        if !output.status.success() {
            let printed = [output.stdout, output.stderr].concat();
            let (_, end) = printed.split_at(printed.len().saturating_sub(1_000));
            bail!("`pingward {line}` has failed ({}):\n{}", output.status, String::from_utf8_lossy(end));
        }

        let times = std::fs::read_to_string(self.dir.join(TIMES))?;
        let (user, system) = times.trim().split_once(' ').with_context(|| format!("unexpected times: {times}"))?;
        let seconds = user.parse::<f64>()? + system.parse::<f64>()?;
        Ok(Output { bytes: output.stdout.len() as u64, processor_ms: seconds * 1_000.0 })
    }
}
