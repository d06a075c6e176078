//! The rules that hold for every command. The tests walk the definition of the program, so they cover a new command or
//! argument without a change. `pingward-follower` has a part of these commands, with the same arguments.

mod confirmations;
mod exit_codes;
mod files;
mod lists;
mod new_keys;
mod outputs;
mod plain_http;
mod values;

use std::path::Path;
use std::process::{Command as Process, Output, Stdio};

use clap::{Arg, Command};
use cluster::kit::program;

/// The public key of the seed `[1; 32]`.
const KEY: &str = "8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c";

/// A command that can run, with the words that lead to it.
struct Leaf {
    name: String,
    command: Command,
}

fn leaves() -> Vec<Leaf> {
    fn collect(command: &Command, name: &str, all: &mut Vec<Leaf>) {
        if !command.is_subcommand_required_set() {
            all.push(Leaf { name: name.into(), command: command.clone() });
        }
        for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set() && inner.get_name() != "help") {
            collect(inner, format!("{name} {}", inner.get_name()).trim(), all);
        }
    }

    let mut program = pingward::definition();
    program.build();
    let mut all = Vec::new();
    collect(&program, "", &mut all);
    all
}

fn value_name(argument: &Arg) -> String {
    argument.get_value_names().into_iter().flatten().map(ToString::to_string).collect()
}

/// Whether the argument's own parser takes a text.
fn accepts(argument: &Arg, text: &str) -> bool {
    let alone = Arg::new("value").value_parser(argument.get_value_parser().clone());
    Command::new("test").arg(alone).try_get_matches_from(["test", "--", text]).is_ok()
}

fn is_path(argument: &Arg) -> bool {
    argument.get_value_parser().type_id() == std::any::TypeId::of::<std::path::PathBuf>()
}

/// A value that an argument takes. The files are those of [`write_inputs`].
fn sample(leaf: &Leaf, argument: &Arg) -> String {
    let name = argument.get_id().as_str();
    if is_path(argument) {
        let file = match (leaf.name.as_str(), name) {
            (_, "new_key") => "new.key",
            (_, "key" | "owner_key" | "owner") => "signer.key",
            ("policy apply", _) => "policies.toml",
            ("nodes sync", _) => "list.txt",
            ("submit" | "sign", _) => "request.json",
            ("cluster backup", _) | (_, "out") => "written",
            (command, _) if command.starts_with("policy") => "builtin:reward-flat",
            _ => "note.txt",
        };
        return file.into();
    }

    if leaf.name == "cluster set" {
        return "round.interval_ms=1000".into();
    }

    let choices = argument.get_possible_values();
    let choices = choices.iter().map(|choice| choice.get_name().to_owned());
    let keyed = format!("{KEY}@127.0.0.1:7001");
    let named = format!("alice={KEY}");
    let usual =
        [KEY, "reward", "follower", "auditor", "1", "1h", "2027-01-31T22:00Z", &keyed, &named, "http://127.0.0.1:9/"];
    let found = choices.chain(usual.map(String::from)).find(|text| accepts(argument, text));
    found.unwrap_or_else(|| panic!("add a value for {name} of `{}`", leaf.name))
}

/// The arguments that a command needs besides those that are always required, by their ids. A flag has no value.
fn further_arguments(command: &str) -> &'static [(&'static str, &'static str)] {
    const SIGNER: (&str, &str) = ("key", "signer.key");
    match command {
        "pool watch" | "run" | "record watch" => &[("once", "")],
        "join" => &[("no_run", "")],
        "check" => &[("url", "http://127.0.0.1:9/")],
        "policy build" => &[("dir", ".")],
        "init" => &[("role", "super")],
        "bans add" | "maintenance add" => &[("nodes", KEY), ("duration", "1h")],
        "nodes remove" | "explain" | "statement get" => &[("node", KEY)],
        "accounts" => &[("key", KEY)],
        "bans lift" | "maintenance lift" | "earnings" => &[("nodes", KEY)],
        "nodes set" => &[("node", "home"), ("class", "1")],
        "record retry" | "payout return" => &[("all", "")],
        "record import" => &[("file", "note.txt")],
        "compensate" => &[("file", "lines.csv")],
        "cluster page" => &[("title", "Mirrors")],
        "cluster restore" | "cluster rejoin" => &[("config", "super.toml"), ("file", "note.txt")],
        "policy stage" => &[("file", "builtin:reward-flat")],
        "maintenance declare" => &[SIGNER, ("duration", "1h")],
        "owner payout-address" => &[SIGNER, ("address", "account-1")],
        "owner set" => &[("key", "other.key")],
        "policy approve"
        | "approve"
        | "claim"
        | "transfer"
        | "object"
        | "retire"
        | "maintenance end"
        | "owner token"
        | "policy approvers set"
        | "policy approvers none" => &[SIGNER],
        _ => &[],
    }
}

impl Leaf {
    fn has(&self, option: &str) -> bool {
        self.command.get_arguments().any(|argument| argument.get_long() == Some(option))
    }

    /// A command line with the needed arguments, which include `--yes`. `chosen` gives one argument another value, and
    /// replaces those that conflict with it.
    fn line(&self, chosen: Option<(&Arg, &str)>) -> Vec<String> {
        let mut words: Vec<String> = self.name.split(' ').map(String::from).collect();
        let excludes = |one: &Arg, other: &Arg| {
            let is_alternative = |group: &clap::ArgGroup| {
                let has = |argument: &Arg| group.get_args().any(|id| id == argument.get_id());
                one != other && has(one) && has(other) && !group.clone().is_multiple()
            };
            self.command.get_arg_conflicts_with(one).contains(&other) || self.command.get_groups().any(is_alternative)
        };
        let fits = |argument: &&Arg| {
            chosen.is_none_or(|(chosen, _)| !excludes(chosen, argument) && !excludes(argument, chosen))
        };

        for argument in self.command.get_arguments().filter(fits) {
            let further = further_arguments(&self.name).iter().find(|(id, _)| argument.get_id() == id);
            let value = match (chosen, further) {
                (Some((chosen, value)), _) if chosen == argument => value.into(),
                (_, Some((_, value))) => (*value).into(),
                _ if argument.get_id() == "yes" => String::new(),
                _ if argument.is_required_set() => sample(self, argument),
                _ => continue,
            };

            words.push(match argument.get_long() {
                Some(long) if value.is_empty() => format!("--{long}"),
                Some(long) => format!("--{long}={value}"),
                None => value,
            });
        }
        words
    }
}

/// Writes the files that the samples name.
fn write_inputs(folder: &Path) {
    let write = |name: &str, text: &str| std::fs::write(folder.join(name), text).unwrap();
    write("note.txt", "a note");
    write("pingward.toml", "");
    write("policies.toml", "[policy.ban]\nconfig = { ban = 40 }\n");
    write("super.toml", "[node]\nrole = 'super'\n[cluster]\nsupers = []\n");
    write("list.txt", "https://mirror.example.org/\n");
    write("lines.csv", &format!("node,points,round,reason\n{KEY},10,1,outage\n"));

    let cluster = format!("lab#{}", "07".repeat(16));
    for file in ["signer.key", "other.key"] {
        cluster::kit::run_ok(folder, &["key", "new", file]);
    }
    cluster::kit::run_ok(
        folder,
        &["claim", "--key", "signer.key", "--sign-only", "request.json", "--cluster", &cluster],
    );
}

/// A command that asks `api` unless its line names a config, so that no default address is used.
fn process(folder: &Path, api: &str, words: &[String]) -> Process {
    let mut process = Process::new(program());
    process.args(words).current_dir(folder).stdin(Stdio::null());
    process.env("PINGWARD_API", api).env("PINGWARD_TOKEN", "0".repeat(64)).env("NO_COLOR", "1");
    process.env("XDG_CACHE_HOME", program().with_file_name("cache"));
    process
}

fn errors(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into()
}

/// Reports all arguments that break a rule, and not only the first.
#[track_caller]
fn assert_none(findings: &[String]) {
    assert!(findings.is_empty(), "{} findings:\n{}", findings.len(), findings.join("\n"));
}

#[test]
fn the_help_of_every_reason_says_who_can_read_it() {
    let mut silent = Vec::new();
    for leaf in leaves() {
        let is_private = leaf.name.starts_with("operators ") || leaf.name.starts_with("token ");
        let readers = if is_private { "only operators can read" } else { "anybody can read" };
        let reasons = leaf.command.get_arguments().filter(|argument| argument.get_long() == Some("reason"));
        let helps = reasons.map(|argument| argument.get_help().unwrap().to_string());
        silent.extend(helps.filter(|help| !help.contains(readers)).map(|help| format!("{}: {help}", leaf.name)));
    }
    assert_eq!(silent, [""; 0]);
}
