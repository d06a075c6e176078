//! `pingward demo`: checks the options and starts the demo.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use commands::files::{Destination, Existing};
use commands::options::duration::{seconds, whole_units};
use commands::options::logs::Logs;
use commands::options::values::slot;
use config::json::ConfigInput;
use config::{Component, PolicyFile, PolicySource};
use kernel::Settings;
use kernel::base::limits::{SEATS, VALIDATORS};
use kernel::model::policies::Slot;
use tempfile::TempDir;

use crate::demo::{self, Options};
use crate::failure::Failure;
use crate::policies::author::build::build_trial;
use crate::policies::author::check::check_configured_policy;
use crate::policies::author::component::{patched_config, read_config_input, whole_config};
use crate::policies::author::policy_file::read_policy_file;
use crate::text::{note, pluralize};

/// Maximum number of followers. With more, the demo would only show the limits of this machine.
const MAX_FOLLOWERS: i64 = 2_000;

/// Run a whole cluster in this process, and watch its policies work
///
/// The cluster has supers, followers, and validators that sign a stream of users' records. Each follower serves a
/// mirror over HTTP, and is up only if the supers find that mirror fresh. A few more mirrors come from a list, and
/// run no follower. Flaky followers play a script: they stop answering, are warned, suspended and banned, and return on probation after the ban. Then they claim more than they
/// earned, and at last the right amount. Everything is real except the disks, which are in memory unless you set
/// --data-dir. The first line shows the address of the REST API.
#[derive(Debug, Args)]
#[command(after_help = "The demo reads commands from standard input: kill NAME, restart NAME, break NAME, \
repair NAME, pool, reading NAME temp=21.4, lag NAME 300ms, partition A,B|C, heal, overclaim NAME, \
swap SLOT FILE|builtin:NAME [JSON], accept rounds|SLOT, rollback SLOT, status, help, quit.

Examples:
  pingward demo
  pingward demo --for 20s
  pingward demo --supers 3
  pingward demo --followers 100 --flaky 5 --rest 127.0.0.1:0
  pingward demo --policies policies.toml
  pingward demo --policy ban=my-ban.wasm
  pingward demo --policy-config 'ban={\"ban\":5}'
  echo 'kill follower-1' | pingward demo --for 20s")]
pub struct Demo {
    /// Number of supers, preferably 1, 3 or 5; a majority of them must run
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=i64::from(SEATS)))]
    supers: u16,
    /// Number of validators, which sign users' records; with 4, one may fail. 0 = no records
    #[arg(long, value_name = "N", default_value_t = 4, value_parser = clap::value_parser!(u16).range(0..=VALIDATORS as i64))]
    validators: u16,
    /// Number of followers
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u16).range(1..=MAX_FOLLOWERS))]
    followers: u16,
    /// Number of flaky followers, which are included in --followers; they have the highest numbers
    #[arg(long, value_name = "N", default_value_t = 1)]
    flaky: u16,
    /// Number of further mirrors, which come from a list and run no follower
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(0..=MAX_FOLLOWERS))]
    listed: u16,
    /// Length of a round
    #[arg(long = "interval", value_name = "DURATION", default_value = "1s", value_parser = round_ms)]
    round_ms: u64,
    /// Address of the REST API; port 0 = any free port
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8080")]
    rest: SocketAddr,
    /// Stop after this time
    #[arg(long = "for", value_name = "DURATION", value_parser = run_seconds)]
    duration: Option<u64>,
    /// Use the policies of a file for `pingward policy apply`; other slots keep those of the demo
    #[arg(long = "policies", value_name = "FILE", conflicts_with_all = ["policies", "policy_configs"])]
    policy_file: Option<PathBuf>,
    /// Use another policy for a slot (`reward`, `ban`, `signing` or `check`): a .wasm file, a project's folder or builtin:NAME; repeatable
    #[arg(long = "policy", value_name = "SLOT=FILE", value_parser = policy)]
    policies: Vec<(Slot, PolicySource)>,
    /// Change keys of a slot's config, or with --policy give the whole config: JSON or TOML, or @FILE with it; repeatable
    #[arg(long = "policy-config", value_name = "SLOT=JSON|@FILE", value_parser = policy_config)]
    policy_configs: Vec<(Slot, ConfigInput)>,
    /// Store everything in this folder, and resume from it the next time
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    logs: Logs,
}

fn round_ms(text: &str) -> Result<u64, String> {
    let ms = whole_units(text, 1, "milliseconds")?;
    if (500..=3_600_000).contains(&ms) { Ok(ms) } else { Err("a round lasts from 500ms to 1h".into()) }
}

fn run_seconds(text: &str) -> Result<u64, String> {
    seconds(text, 365 * 86_400)
}

fn policy(text: &str) -> Result<(Slot, PolicySource), String> {
    let (name, component) = text.split_once('=').ok_or("write SLOT=FILE, such as ban=my-ban.wasm")?;
    let slot = slot(name)?;
    if component.is_empty() {
        return Err("the file is missing; write SLOT=FILE, such as ban=my-ban.wasm".into());
    }
    Ok((slot, demo::source(slot, component, None).map_err(|error| error.to_string())?))
}

/// Parses `SLOT=JSON`, `SLOT=FILE` or `SLOT=@FILE`.
fn policy_config(text: &str) -> Result<(Slot, ConfigInput), String> {
    const FORM: &str = "write SLOT=JSON, such as ban={\"warn\":2}, or SLOT=@FILE";
    let (name, config) = text.split_once('=').ok_or(FORM)?;
    let slot = slot(name)?;

    let config = read_config_input(config).map_err(|failure| format!("{}; {FORM}", failure.message))?;
    Ok((slot, config))
}

/// Replaces each project's folder by a build of it, because a super reads only component files. The builds are deleted
/// when the result is dropped.
fn build_projects(policies: &mut [(Slot, PolicySource)]) -> Result<Vec<TempDir>, Failure> {
    let mut builds = Vec::new();
    for (_, source) in policies {
        let Component::File(path) = &mut source.component else { continue };
        if !path.is_dir() {
            continue;
        }

        let built = build_trial(path)?;
        let folder = tempfile::tempdir()
            .map_err(|error| Failure::new(format!("cannot create a temporary folder: {error}"), "check TMPDIR"))?;
        *path = folder.path().join(format!("{}.wasm", built.label.name));
        Destination::find(path, Existing::Replace)?.shared().write(&built.bytes)?;
        builds.push(folder);
    }
    Ok(builds)
}

impl Demo {
    pub fn run(self) -> Result<(), Failure> {
        let mut options = self.options()?;
        let _builds = build_projects(&mut options.policies)?;

        // Report a wrong config now, and not in the middle of the cluster's start.
        for (slot, source) in &options.policies {
            let location = match &self.policy_file {
                Some(file) => file.display().to_string(),
                None if self.policy_configs.iter().any(|(named, _)| named == slot) => {
                    format!("--policy-config {slot}=...")
                }
                None => continue,
            };
            check_configured_policy(*slot, source, &Settings::default()).map_err(|failure| failure.at(location))?;
        }

        // Hide warnings that are normal in the demo: flaky followers are rejected, record streams to killed supers are
        // retried, and new supers ask an operator to add them to the group, which the demo does itself. Failed checks
        // have their own lines.
        let default_filter = "warn,follower::role=error,follower::checks=error,\
            validator::super_streams=error,supernode::addresses=error";
        let _flush_guard = self.logs.start(default_filter)?;

        let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
        let runtime = runtime.map_err(|error| {
            Failure::new(format!("cannot start the runtime: {error}"), "check this process's limits")
        })?;

        let ended = runtime.block_on(demo::run(options));
        runtime.shutdown_timeout(Duration::from_secs(2));
        ended
    }

    /// Rejects options that contradict each other.
    fn check_options(&self) -> Result<(), Failure> {
        if self.flaky > self.followers {
            return Err(Failure::usage(
                format!("--flaky {} is more than {}", self.flaky, pluralize(&self.followers, "follower", "followers")),
                "--followers includes the flaky ones: raise --followers or lower --flaky",
            ));
        }

        for slot in Slot::ALL {
            if self.policies.iter().filter(|(named, _)| *named == slot).count() > 1 {
                return Err(Failure::usage(
                    format!("--policy names the slot {slot} twice"),
                    "a slot has one policy: name each slot once",
                ));
            }
            if self.policy_configs.iter().filter(|(named, _)| *named == slot).count() > 1 {
                return Err(Failure::usage(
                    format!("--policy-config names the slot {slot} twice"),
                    "write all keys of a slot's config in one JSON object",
                ));
            }
        }
        Ok(())
    }

    fn options(&self) -> Result<Options, Failure> {
        self.check_options()?;

        let mut policies = match &self.policy_file {
            Some(file) => policies_of_file(file)?,
            None => self.policies.clone(),
        };
        for (slot, input) in &self.policy_configs {
            if let Some((_, source)) = policies.iter_mut().find(|(named, _)| named == slot) {
                source.config = whole_config(input)?;
            } else {
                let default = demo::default_source(*slot);
                policies.push((*slot, PolicySource { config: patched_config(&default.config, input)?, ..default }));
            }
        }

        Ok(Options {
            supers: self.supers,
            validators: self.validators,
            followers: self.followers,
            flaky: self.flaky,
            listed: self.listed,
            round_ms: self.round_ms,
            rest: self.rest,
            duration: self.duration.map(Duration::from_secs),
            policies,
            data_dir: self.data_dir.clone(),
            // A note would disturb the screen.
            compiler: crate::policies::author::component::user_compiler(|_| {}),
        })
    }
}

/// The demo has its own settings, so it names the keys that it leaves out.
fn policies_of_file(file: &Path) -> Result<Vec<(Slot, PolicySource)>, Failure> {
    let PolicyFile { policies, settings, node_keys } = read_policy_file(file)?;
    let ignored: Vec<&str> = settings.iter().map(|(key, _)| *key).chain(node_keys).collect();
    if !ignored.is_empty() {
        note(&format!("note: the demo takes only the policies of the file, and not {}", ignored.join(", ")));
    }
    Ok(Vec::from_iter(policies))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct TestCli {
        #[command(flatten)]
        demo: Demo,
    }

    fn options(line: &str) -> Result<Options, Failure> {
        let words = std::iter::once("demo").chain(line.split_whitespace());
        TestCli::try_parse_from(words).map_err(|error| Failure::usage(error.to_string(), ""))?.demo.options()
    }

    #[test]
    fn the_defaults_match_the_documentation() {
        let options = options("").unwrap();
        assert_eq!((options.supers, options.followers, options.flaky, options.round_ms), (1, 8, 1, 1_000));
        assert_eq!(options.rest.to_string(), "127.0.0.1:8080");
        assert!(options.duration.is_none() && options.data_dir.is_none() && options.policies.is_empty());
    }

    #[test]
    fn a_config_is_whole_for_a_named_policy_and_a_patch_for_the_default_one() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("reward.json");
        std::fs::write(&file, "{ \"b\": 1, \"a\": 2 }").unwrap();

        let line = format!(
            "--policy ban=my.wasm --policy-config ban={{\"warn\":9}} --policy-config reward=@{} --policy-config check={{\"max_age\":null}}",
            file.display()
        );
        let policies: Vec<(Slot, String, String)> = options(&line)
            .unwrap()
            .policies
            .into_iter()
            .map(|(slot, source)| (slot, source.component.to_string(), source.config))
            .collect();

        let expected = [
            (Slot::Ban, "my.wasm".to_owned(), r#"{"warn":9}"#.to_owned()),
            (Slot::Reward, "builtin:reward-flat".to_owned(), r#"{"a":2,"b":1,"points_per_round":10}"#.to_owned()),
            (Slot::Check, "builtin:check-http".to_owned(), r#"{"path":"/lastsync"}"#.to_owned()),
        ];
        assert_eq!(policies, expected);
    }

    #[test]
    fn impossible_options_are_rejected_with_a_reason() {
        for (line, expected) in [
            ("--supers 9", "1..=8"),
            ("--validators 65", "0..=64"),
            ("--flaky 9", "--flaky 9 is more than 8 followers"),
            ("--policy ban=a --policy ban=b", "names the slot ban twice"),
            ("--policies a.toml --policy ban=a", "cannot be used with"),
            ("--policy dance=a", "the slots are `reward`, `ban`"),
            ("--policy ban", "write SLOT=FILE"),
            ("--policy-config ban", "write SLOT=JSON"),
            ("--policy-config dance={}", "the slots are `reward`, `ban`"),
            ("--policy-config ban={", "this is not JSON"),
            ("--policy-config ban=@nowhere.json", "the config cannot be read"),
            ("--policy-config ban={} --policy-config ban={}", "names the slot ban twice"),
            ("--interval 10", "500"),
            ("--followers 0", "1..=2000"),
            ("--rest 8080", "--rest"),
        ] {
            let failure = options(line).unwrap_err();
            assert!(failure.is_usage_error && failure.message.contains(expected), "{line}: {failure}");
        }
    }
}
