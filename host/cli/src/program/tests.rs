//! Tests of all commands together: their help, and the options that they share.

use std::path::Path;

use clap::Command as Clap;
use commands::help::WIDTH;
use commands::lists::{LISTS, without_word};
use commands::options::connection::HEADING;

use super::*;

mod hints;

fn walk(command: &Clap, path: &str, visit: &mut dyn FnMut(&Clap, &str)) {
    visit(command, path);
    for inner in command.get_subcommands().filter(|inner| inner.get_name() != "help") {
        walk(inner, &format!("{path} {}", inner.get_name()), visit);
    }
}

#[test]
fn the_command_definitions_are_valid() {
    Cli::command().debug_assert();
}

/// Clap waives a required option beside an argument that conflicts with it. `--dry-run` could then be accepted and ignored.
#[test]
fn an_option_conflicts_with_all_that_excludes_its_requirement() {
    let mut program = Cli::command();
    program.build();

    let mut requirements = 0;
    let mut ignored = Vec::new();
    walk(&program, "pingward", &mut |command, path| {
        let conflict =
            |a, b| command.get_arg_conflicts_with(a).contains(&b) || command.get_arg_conflicts_with(b).contains(&a);
        // Without a file to replace, `--force` is harmless, and releases accept it.
        for option in command.get_arguments().filter(|it| it.get_id() != "force") {
            // Clap has no other way to read requirements.
            let definition = format!("{option:?}");
            let is_required = |other: &&clap::Arg| definition.contains(&format!("(IsPresent, {:?})", other.get_id()));

            // The options for signing offline also apply to a request that is sent.
            for required in command.get_arguments().filter(is_required).filter(|it| it.get_id() != "sign_only") {
                requirements += 1;
                let waiving =
                    command.get_arguments().filter(|other| conflict(required, *other) && !conflict(option, *other));
                ignored.extend(waiving.map(|other| format!("{path}: {option} beside {other}")));
            }
        }
    });
    assert!(requirements > 10 && ignored.is_empty(), "{requirements} requirements: {ignored:#?}");
}

#[test]
fn completions_include_every_command() {
    let mut command = Cli::command();
    let mut text = Vec::new();
    clap_complete::generate(clap_complete::Shell::Bash, &mut command, "pingward", &mut text);
    let text = String::from_utf8(text).unwrap();
    for word in ["demo", "claim", "rounds", "compensate"] {
        assert!(text.contains(word), "{word}");
    }
}

#[test]
fn the_version_is_that_of_this_package() {
    assert_eq!(PROGRAM.build.facts()["version"], env!("CARGO_PKG_VERSION"));
}

#[test]
fn every_command_and_option_has_help() {
    walk(&Cli::command(), "pingward", &mut |command, path| {
        assert!(command.get_about().is_some_and(|about| !about.to_string().is_empty()), "{path}");
        for arg in command.get_arguments() {
            assert!(arg.get_help().is_some_and(|help| !help.to_string().is_empty()), "{path} {}", arg.get_id());
        }
    });
}

#[test]
fn every_command_that_prints_facts_can_print_json() {
    // These commands print a file for another program, or run nodes, whose logs have --log-format.
    let exceptions =
        ["pingward demo", "pingward run", "pingward completions", "pingward manpages", "pingward compile-component"];

    let mut without = Vec::new();
    walk(&Cli::command(), "pingward", &mut |command, path| {
        let is_group = command.get_subcommands().next().is_some();
        let has = |option| command.get_arguments().any(|arg| arg.get_long() == Some(option));
        if !has("output") && (!is_group || has("api")) {
            without.push(path.to_owned());
        }
    });

    assert_eq!(without, exceptions);
}

#[test]
fn every_command_that_asks_a_node_has_the_same_connection_options() {
    let describe = |command: &Clap| {
        let is_shared = |arg: &&clap::Arg| {
            ["config", "api", "token-file", "allow-http"].contains(&arg.get_long().unwrap_or_default())
        };
        let facts = |arg: &clap::Arg| {
            format!(
                "{arg:?}",
                arg = (arg.get_long(), arg.get_help(), arg.get_help_heading(), arg.get_env(), arg.get_default_values())
            )
        };
        command.get_arguments().filter(is_shared).map(facts).collect::<Vec<_>>()
    };

    let expected = describe(Cli::command().find_subcommand("status").unwrap());
    assert_eq!(expected.len(), 4);

    let mut local = Vec::new();
    walk(&Cli::command(), "", &mut |command, path| {
        let has = |option| command.get_arguments().any(|arg| arg.get_long() == Some(option));
        if has("api") || has("token-file") {
            assert_eq!(describe(command), expected, "{path}");
        } else if has("config") {
            local.push(path.trim().to_owned());
        }
    });

    // These read a node's config and ask no node. In no command is --config anything else.
    assert_eq!(
        local,
        ["run", "doctor", "config check", "config show", "notify test", "cluster restore", "cluster rejoin"]
    );
}

/// The help of each command, as a terminal of 80 columns shows it.
fn all_help() -> Vec<(String, String)> {
    fn without_environment(command: Clap) -> Clap {
        command.mut_args(|arg| arg.hide_env_values(true)).mut_subcommands(without_environment)
    }

    let mut program = without_environment(commands::definition(&PROGRAM, Cli::command())).term_width(WIDTH);
    let mut all = Vec::new();
    walk(&Cli::command(), "pingward", &mut |command, path| {
        if !command.is_hide_set() {
            let help = program.try_get_matches_from_mut(path.split(' ').chain(["--help"])).unwrap_err();
            all.push((path.to_owned(), help.to_string()));
        }
    });
    all
}

#[test]
fn the_help_equals_its_snapshot() {
    // What most commands share is in the file once.
    let mut shown: Vec<String> = Vec::new();
    let mut text = String::new();
    for (path, help) in all_help() {
        text.push_str(&format!("$ {path} --help\n"));
        let lines: Vec<&str> = help.lines().map(str::trim_end).collect();
        for block in lines.join("\n").split("\n\n") {
            let is_shared =
                ["--config <", "--api <", "--token-file <", "--read <", "--output <", "--help", "- table:", "- local:"];
            let is_shared = is_shared.iter().any(|mark| block.contains(mark)) || block.trim() == "[default: table]";

            if !is_shared || !shown.iter().any(|earlier| earlier == block) {
                text.extend([block, "\n\n"]);
                if is_shared {
                    shown.push(block.to_owned());
                }
            } else if block.starts_with(HEADING) {
                text.push_str("(connection options)\n\n");
            }
        }
    }

    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("snapshots/help.txt");
    test_support::assert_snapshot("snapshots", &file, &format!("{}\n", text.trim_end()));
}

#[test]
fn the_help_fits_a_terminal() {
    let all = all_help();
    // clap does not wrap the usage.
    let blocks = all.iter().flat_map(|(_, help)| help.split("\n\n")).filter(|block| !block.starts_with("Usage:"));
    let wide: Vec<&str> = blocks.flat_map(str::lines).filter(|line| line.chars().count() > WIDTH).collect();
    assert_eq!(wide, [""; 0]);
}

#[test]
fn the_bare_program_lists_every_command_and_says_where_to_start() {
    let program = commands::definition(&PROGRAM, Cli::command()).term_width(WIDTH);
    let help = program.try_get_matches_from(["pingward"]).unwrap_err().to_string();

    for command in Cli::command().get_subcommands().filter(|command| !command.is_hide_set()) {
        assert!(help.contains(&format!("\n  {} ", command.get_name())), "{} in {help}", command.get_name());
    }
    assert!(help.contains("Start here:") && help.contains("Exit codes"), "{help}");
}

#[test]
fn every_command_with_pages_takes_the_word_list() {
    walk(&Cli::command(), "", &mut |command, path| {
        let has_pages = command.get_arguments().any(|arg| arg.get_long() == Some("before"));
        // The argument of `accounts` and `payout show` is a name, which may be `list`.
        if has_pages && !["list", "accounts", "show"].contains(&command.get_name()) {
            assert!(LISTS.contains(&path.trim()), "{path}");
        }
    });

    for list in LISTS.iter().filter(|list| **list != "owner nodes") {
        let words = without_word(format!("pingward {list} list -o json").split(' ').map(Into::into).collect());
        assert_eq!(format!("{:?}", Cli::try_parse_from(words).unwrap()), parsed(&format!("{list} -o json")));
    }
}

#[track_caller]
fn parsed(line: &str) -> String {
    format!("{:?}", Cli::try_parse_from(std::iter::once("pingward").chain(line.split(' '))).unwrap())
}

#[track_caller]
fn assert_usage_error(line: &str, expected: &str) {
    let error = Cli::try_parse_from(line.split(' ')).unwrap_err();
    assert_eq!(error.exit_code(), 2, "{line}");
    assert!(error.to_string().contains(expected), "{line}: {error}");
}

#[test]
fn a_wrong_command_line_gets_a_useful_error() {
    assert_usage_error("pingward statsu", "status");
    assert_usage_error("pingward status --ouput json", "--output");
    assert_usage_error("pingward status --output yaml", "json");
    assert_usage_error("pingward bans add abc", "--for");
    assert_usage_error("pingward bans add --for 1h --reason a", "NODE");
    assert_usage_error("pingward bans lift --reason a", "NODE");
    assert_usage_error("pingward bans lift abc --label a=b --reason a", "--label");
    assert_usage_error("pingward bans lift --label a=b --from 2h --reason a", "--from");
    assert_usage_error("pingward retire --owner-key k --node a --node b", "--node");
    assert_usage_error("pingward init --role king", "follower");
    assert_usage_error("pingward claim --key k --amount 0", "1");
    assert_usage_error("pingward bans lift --policy sha256:00", "--from");
    assert_usage_error("pingward policy rollback dance", "reward");
    assert_usage_error("pingward validators add 10.0.0.2:7201", "@host:port");
    assert_usage_error("pingward cluster add 10.0.0.2:7001", "@host:port");
    assert_usage_error("pingward operators add alice --role root", "auditor");
    assert_usage_error("pingward operators revoke ../settings", "a-z");
    assert_usage_error("pingward token create follower --uses 0", "1..=");
    assert_usage_error("pingward nodes admit follower-1", "64");
    assert_usage_error("pingward nodes expel follower-1", "--reason");
    assert_usage_error("pingward policy approve ban a.wasm", "--key");
    assert_usage_error("pingward policy approvers set --threshold 1 alice --key a", "NAME=KEY");
    assert_usage_error("pingward nodes --read now", "linearizable");
    assert_usage_error("pingward pool watch --out-file f --format hosts --name a.org", "--port");
    assert_usage_error("pingward pool watch --out-file f --format nginx --path /a;b", "like /debian");
    assert_usage_error("pingward pool watch --out-file f --format haproxy --backend a#b", "letters");
    assert_usage_error("pingward pool watch --out-file f --format haproxy --ca-file a#b", "letters");
    assert_usage_error("pingward pool watch --out-file f --format urls --line {URL}", "needs {url}");
    assert_usage_error("pingward pool watch --out-file f --format urls --family 4", "ipv4");
    assert_usage_error("pingward pool watch --out-file f --format urls --label DE", "KEY=VALUE");
}

#[test]
fn commands_of_the_documentation_are_valid() {
    for line in [
        "demo --supers 1 --validators 0 --followers 8 --flaky 2 --interval 1s --rest 127.0.0.1:0 --for 20s",
        "demo --policy ban=a.wasm --policy reward=builtin:reward-flat --data-dir x",
        "run --config node.toml --once",
        "init --role follower --dir f --name follower-1",
        "key new",
        "key show node.key",
        "config check node.toml",
        "config show --config node.toml",
        "status --api 127.0.0.1:1 --output json",
        "queue",
        "nodes",
        "nodes follower-1 --output table",
        "nodes --open --standing warned",
        "nodes --open=false --after 00",
        "nodes set follower-1 --class 3",
        "nodes expel follower-1 --reason gone --yes",
        "nodes keys --status expelled",
        "operators add alice --role auditor --valid-for 30d",
        "token create follower --uses 12 --class 2 --valid-for 7d",
        "cluster set cluster.admission=invited",
        "policy approve ban a.wasm --policy-config {} --key a.key --key b.key",
        "policy approvers none --sign-only none.json",
        "pool --class 2 --read local",
        "pool watch --out-file pool.conf --format nginx --min 2 --api a:1 --api b:1 -- nginx -s reload",
        "pool watch --out-file hosts --format hosts --name pool.example.org --port 123 --once",
        "policy stage check builtin:check-http --policy-config {}",
        "rewards",
        "bans",
        "bans add follower-1 --rounds 5 --reason test",
        "bans add --label rack=1 --rounds 5 --reason test --dry-run",
        "bans lift follower-1 --reason test",
        "bans lift follower-1 follower-2 --reason test --yes",
        "bans lift --label rack=1 --reason test",
        "maintenance end --owner-key k --node a --node b",
        "bans lift --policy sha256:00 --from 5 --reason test",
        "rounds",
        "rounds 5",
        "rounds accept",
        "rounds accept --reason gone",
        "events --follow",
        "policy inspect a.wasm --output json",
        "config check node.toml --output json",
        "key show node.key -o json",
        "accounts follower-1",
        "claim --key node.key --amount all",
        "claim --key node.key --amount 5 --to 00 --sequence 7",
        "policy list",
        "policy apply policies.toml --check",
        "demo --policies policies.toml",
        "policy new my-rule --slot ban --lang rust",
        "policy new my-rule --slot ban --lang c",
        "policy new my-rule --slot reward --lang js",
        "policy check a.wasm",
        "policy check a.wasm --set policy_limits.state_bytes=1262",
        "policy check a.wasm --slot ban --policy-config {}",
        "policy inspect a.wasm",
        "policy bench a.wasm --members 100 --members 1000",
        "policy test a.wasm --cases cases.toml --slot ban",
        "policy test a.wasm --cases cases.toml --policy-config {}",
        "policy capture --slot ban --round 812",
        "policy capture --slot reward --round 812 --rounds 3 --nodes f-1,f-2 --out-file a.toml --component a.wasm",
        "policy build dir --out-file a.wasm",
        "policy accept ban",
        "policy accept ban --reason x",
        "policy rollback reward --reason x",
        "compensate lines.csv",
        "nodes --read local",
        "cluster set round.interval_ms 1000 --reason faster",
        "cluster members --read local --output json",
        "cluster page --title Mirrors --notice= --group-by country",
        "nodes --list mirrors --label country=DE --label tier=1",
        "cluster add 8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c@10.0.0.2:7001",
        "cluster backup lab.backup --force --read local",
        "cluster backup backups --keep 7 --no-records",
        "policy restore-file reward --config node.toml",
        "cluster restore lab.backup --config node.toml",
        "cluster promote super-2 --config node.toml",
        "cluster remove 8a88e3dd --api 127.0.0.1:1 --token-file t",
        "completions bash",
    ] {
        let parsed = Cli::try_parse_from(std::iter::once("pingward").chain(line.split(' ')));
        assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
    }
}
