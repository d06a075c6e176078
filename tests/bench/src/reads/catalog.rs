//! Finds all reads: the routes in `openapi.json`, and the commands in the program's own definition.
//!
//! The tables only add to what is found. They have the arguments of reads that need some, and the filters that are
//! worth their own row. `{name}` stands for a sample of `network.rs`, and `m0` is a member that is paid.

use anyhow::{Context as _, Result, ensure};
use clap::Command;
use config::Role;
use serde_json::Value;

use super::network::Network;
use crate::samples::{Sample, fill, fill_route, parameters, read_operations};
use crate::soak::text;

/// Routes and commands that would be found, and the reason to leave each out.
pub(super) const UNMEASURED: [(&str, &str); 10] = [
    ("/v1/forecast/fit", "needs 12 days of history"),
    ("/v1/profile", "records for a fixed time"),
    ("cluster add", "is a write"),
    ("cluster promote", "is a write"),
    ("forecast learn", "needs 12 days of history"),
    ("nodes check", "reads a member's service"),
    ("notify watch", "never ends"),
    ("owner token", "only signs a token"),
    ("policy restore-file", "is a write"),
    ("profile", "records for a fixed time"),
];

/// The queries of a route. Any other route gets one request, with the samples of its required parameters.
const QUERIES: &[(&str, &[&str])] = &[
    ("/v1/changes", &["", "?node={node}", "?search=nothing", "?topic=policies"]),
    ("/v1/earnings", &["?keys={node}", "?owner={owner}", "?all=true", "?all=true&format=csv"]),
    ("/v1/events", &["?recent=5&follow=false"]),
    ("/v1/nodes", &["", "?name=m0", "?owner={owner}", "?label=provider=p0", "?role=super", "?limit=5&sort=name"]),
    ("/v1/nodes/{node}/explain", &["", "?round={earlier}"]),
    ("/v1/outages", &["", "?node={down}"]),
    ("/v1/payouts/{name}/rows", &["", "?search=m0"]),
    ("/v1/policies/{slot}/warnings", &["?digest={shadow}"]),
    ("/v1/pool", &["", "?label=provider=p0"]),
    ("/v1/records", &["", "?limit=5", "?author={author}"]),
    ("/v1/records/watch", &["?follow=false", "?after=0&author={author}&follow=false"]),
    ("/v1/rewards", &["", "?keys={node}", "?sort=-earned&limit=5"]),
    ("/v1/rounds/{round}/inputs", &["?slot={slot}&nodes={node}"]),
    ("/v1/rounds/{round}/members", &["", "?limit=5"]),
    ("/v1/statements/{node}", &["", "?round={earlier}"]),
];

/// The paths of a route whose parameter needs other samples than that of its name.
const PATHS: &[(&str, &[&str])] = &[
    ("/v1/accounts/{key}/entries", &["/v1/accounts/{key}/entries", "/v1/accounts/{down}/entries"]),
    ("/v1/history/components/{digest}", &["/v1/history/components/{component}"]),
    ("/v1/nodes/{node}", &["/v1/nodes/{node}", "/v1/nodes/m0"]),
];

/// The node that a command asks, and its arguments, as in a shell. Any other read command asks the super, without
/// arguments. A command that writes its answer to a file prints that file, so that the answer's size is known.
const ARGUMENTS: &[(&str, Role, &[&str])] = &[
    ("accounts", Role::Super, &["m0", "{down}", "m0 --csv - | cat"]),
    ("changes", Role::Super, &["", "--node m0", "--search nothing", "--topic policies"]),
    ("cluster backup", Role::Super, &["- | cat"]),
    ("cluster page", Role::Super, &[""]),
    // It takes no `--api`, so its requests and bytes do not pass the relay.
    ("doctor", Role::Super, &["--config super-1/node.toml"]),
    ("earnings", Role::Super, &["m0", "--owner {owner}", "--all", "--all --csv - | cat"]),
    (
        "explain",
        Role::Super,
        &["m0", "{down} --evidence", "{down} --round {earlier} --reproduce out && cat out && rm out"],
    ),
    ("forecast", Role::Super, &["", "m0"]),
    ("maintenance", Role::Super, &["", "m0"]),
    (
        "nodes",
        Role::Super,
        &["", "| cat", "m0", "--name m0", "--label provider=p0", "--state down", "--sort -points --limit 5"],
    ),
    ("outages", Role::Super, &["", "{down}"]),
    ("owner nodes", Role::Super, &["{owner}"]),
    ("payout export", Role::Super, &["{name} | cat"]),
    ("payout show", Role::Super, &["{name}"]),
    (
        "policy backtest",
        Role::Super,
        &[r#"'builtin:ban-strikes={"ban":30}'"#, r#"'builtin:sign-basic={"max_bytes":4}'"#],
    ),
    ("policy capture", Role::Super, &["--slot {slot} --round {earlier} --nodes m0 --out-file - | cat"]),
    ("policy shadow", Role::Super, &["{slot}"]),
    ("policy stage", Role::Super, &["{slot} --dry-run --policy-config points_per_round=13"]),
    ("pool", Role::Super, &["", "| cat", "--label provider=p0"]),
    ("pool watch", Role::Super, &["--once --format urls --out-file out && cat out && rm out"]),
    ("record get", Role::Validator, &["{digest}"]),
    ("record list", Role::Validator, &["", "--limit 5", "--author {author}"]),
    ("record watch", Role::Validator, &["--once | cat", "--once --author {author}"]),
    ("rewards", Role::Super, &["", "--sort -earned --limit 5"]),
    ("rounds", Role::Super, &["", "{earlier}"]),
    ("statement get", Role::Super, &["m0", "m0 --round {earlier}"]),
    ("status", Role::Super, &[""]),
    ("status", Role::Validator, &[""]),
    ("status", Role::Follower, &[""]),
];

/// A command that asks a node is a read, unless it has one of these options.
const WRITE_OPTIONS: [&str; 3] = ["reason", "sign-only", "yes"];

pub(super) struct Read {
    /// It has no sample values, so it is the same on both clusters.
    pub(super) name: String,
    pub(super) role: Role,
    pub(super) action: Action,
}

pub(super) enum Action {
    /// The path and the query of a request.
    Get(String),
    /// The command line after `pingward`.
    Run(String),
}

/// Every read route at the super, and at each other role that serves it.
pub(super) fn routes(network: &Network, samples: &[Sample]) -> Result<Vec<Read>> {
    let document = network.node.json("/openapi.json")?;
    let operations = read_operations(&document)?;
    for (listed, _) in QUERIES.iter().chain(PATHS) {
        ensure!(operations.iter().any(|(route, _)| route == listed), "{listed} is not a read of openapi.json");
    }

    let mut reads = Vec::new();
    for (route, operation) in operations.into_iter().filter(|(route, _)| is_measured(route)) {
        for template in templates(route, operation)? {
            let target = fill_route(&template, samples)?;
            for role in [Role::Super, Role::Validator, Role::Follower] {
                if role == Role::Super || network.client(role)?.is_served(&target).with_context(|| target.clone())? {
                    reads.push(Read {
                        name: format!("{role}: GET {template}"),
                        role,
                        action: Action::Get(target.clone()),
                    });
                }
            }
        }
    }
    Ok(reads)
}

fn templates(route: &str, operation: &Value) -> Result<Vec<String>> {
    if let Some((_, paths)) = PATHS.iter().find(|(listed, _)| *listed == route) {
        return Ok(paths.iter().map(|path| (*path).to_owned()).collect());
    }
    if let Some((_, queries)) = QUERIES.iter().find(|(listed, _)| *listed == route) {
        return Ok(queries.iter().map(|query| format!("{route}{query}")).collect());
    }

    let mut pairs = Vec::new();
    for parameter in parameters(operation) {
        let is_required = parameter.get("required").and_then(Value::as_bool) == Some(true);
        if is_required && text(parameter, "in")? == "query" {
            let name = text(parameter, "name")?;
            pairs.push(format!("{name}={{{name}}}"));
        }
    }
    Ok(vec![if pairs.is_empty() { route.to_owned() } else { format!("{route}?{}", pairs.join("&")) }])
}

/// The listed commands, and every other read command.
pub(super) fn commands(samples: &[Sample]) -> Result<Vec<Read>> {
    let mut lines = Vec::new();
    for (name, role, arguments) in ARGUMENTS {
        lines.extend(arguments.iter().map(|arguments| (*role, format!("{name} {arguments}").trim_end().to_owned())));
    }

    let mut found = Vec::new();
    find_read_commands(&pingward::definition(), "", &mut found);
    ensure!(!found.is_empty(), "the program has no read command");
    found.retain(|name| is_measured(name) && ARGUMENTS.iter().all(|(listed, ..)| *listed != name.as_str()));
    lines.extend(found.into_iter().map(|name| (Role::Super, name)));

    let mut reads = Vec::new();
    for (role, line) in lines {
        reads.push(Read { name: format!("{role}: pingward {line}"), role, action: Action::Run(fill(&line, samples)) });
    }
    Ok(reads)
}

fn find_read_commands(command: &Command, name: &str, found: &mut Vec<String>) {
    let options: Vec<&str> = command.get_arguments().filter_map(|argument| argument.get_long()).collect();
    let is_write = WRITE_OPTIONS.iter().any(|option| options.contains(option));
    if options.contains(&"api") && !is_write && !command.is_subcommand_required_set() {
        found.push(name.to_owned());
    }

    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        find_read_commands(inner, format!("{name} {}", inner.get_name()).trim_start(), found);
    }
}

fn is_measured(name: &str) -> bool {
    UNMEASURED.iter().all(|(listed, _)| *listed != name)
}
