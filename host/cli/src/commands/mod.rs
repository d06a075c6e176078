//! The list of `pingward`'s commands. The subfolders have those that only this program offers, by kind of user. Paths
//! that start with `commands::` lead to the crate `pingward-commands`, which has the others.

mod author;
mod check;
mod demo;
mod operator;
mod pool;
mod read;

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use commands::failure::Failure;
use commands::program::Program;
use commands::version::Build;
use commands::{block_on, owner, records, setup, signed};
use config::Role;

const PROGRAM: Program = Program {
    name: "pingward",
    build: Build {
        commit: option_env!("PINGWARD_BUILD_COMMIT"),
        target: env!("PINGWARD_BUILD_TARGET"),
        has_profiler: profile::IS_SUPPORTED,
        engine: Some(policy::engine_name()),
    },
    roles: &Role::ALL,
    run_node: node::run,
    check_policy: Some(author::check::check_configured_policy),
};

/// Ping the nodes of a network, pay those that answer, and warn, suspend and ban those that do not
///
/// Policies decide who is paid and who is banned. They are WebAssembly components.
#[derive(Debug, Parser)]
#[command(
    name = "pingward",
    version,
    long_version = PROGRAM.build.text(),
    max_term_width = 100,
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = "Start here:
  pingward demo                                  run a whole cluster in one process
  pingward init --role super --dir super-1       write a config and a key for your own node
  pingward run --config super-1/node.toml        start that node
  pingward join TOKEN                            run a node in somebody else's cluster

Commands read from http://127.0.0.1:8080 unless you set --api. Exit codes: 0 done, 1 rejected or failed, 2 wrong usage,
78 the node is retired."
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Demo(demo::Demo),
    Run(setup::run::Run),
    Init(setup::init::Init),
    Join(setup::join::Join),
    #[command(subcommand, visible_alias = "tokens")]
    Token(operator::token::Token),
    #[command(subcommand, visible_alias = "operator")]
    Operators(operator::operators::Operators),
    Doctor(setup::doctor::Doctor),
    Health(setup::health::Health),
    #[command(subcommand)]
    Key(setup::key::Key),
    #[command(subcommand)]
    Config(setup::config::ConfigCommand),
    Completions(setup::completions::Completions),
    Manpages(setup::manpages::Manpages),
    Status(commands::read::status::Status),
    Queue(read::queue::Queue),
    Nodes(operator::keys::NodesAndKeys),
    Explain(read::explain::Explain),
    Pool(pool::Pool),
    Check(check::Options),
    Rewards(read::rewards::Rewards),
    Bans(operator::bans::Bans),
    Rounds(read::rounds::Rounds),
    Forecast(read::forecast::Forecast),
    Events(commands::read::events::Watch),
    Changes(read::changes::Changes),
    Accounts(owner::accounts::Accounts),
    Claim(owner::claim::Claim),
    Transfer(owner::transfer::Transfer),
    Maintenance(owner::maintenance::Maintenance),
    Object(owner::object::Object),
    Objections(owner::objections::Objections),
    Retire(owner::retire::Retire),
    #[command(subcommand)]
    Owner(owner::keys::OwnerCommand),
    Sign(signed::sign::Sign),
    Submit(signed::submit::Submit),
    #[command(subcommand)]
    Notify(owner::notify::Notify),
    #[command(subcommand, visible_alias = "records")]
    Record(records::record::RecordCommand),
    Verify(records::verify::Verify),
    #[command(subcommand, visible_alias = "statements")]
    Statement(records::statement::StatementCommand),
    Audit(operator::audit::Audit),
    #[command(subcommand)]
    Validators(records::validators::Validators),
    #[command(subcommand)]
    Policy(operator::policy::Policy),
    Compensate(operator::compensate::Compensate),
    #[command(subcommand)]
    Cluster(operator::cluster::Cluster),
    Profile(operator::profile::Profile),
    /// Internal: compile one component for the parent process, over pipes
    #[command(name = compiler::COMMAND, hide = true)]
    CompileComponent,
}

/// Runs the command line and returns the exit code.
#[must_use]
pub fn main() -> ExitCode {
    commands::main(&PROGRAM, |cli: Cli| cli.command.run())
}

impl Command {
    fn run(self) -> Result<ExitCode, Failure> {
        let done = |()| ExitCode::SUCCESS;
        match self {
            Self::Demo(demo) => demo.run().map(done),
            Self::Run(run) => run.run(&PROGRAM).map(done),
            Self::Init(init) => init.run(&PROGRAM).map(done),
            Self::Join(join) => join.run(&PROGRAM).map(done),
            Self::Token(token) => block_on(token.run()).map(done),
            Self::Operators(operators) => block_on(operators.run()).map(done),
            Self::Doctor(doctor) => doctor.run(),
            Self::Health(health) => health.run().map(done),
            Self::Manpages(pages) => pages.run(Cli::command().long_version(None)).map(done),
            Self::Key(key) => key.run().map(done),
            Self::Config(config) => config.run(&PROGRAM).map(done),
            Self::Completions(completions) => completions.run(&mut Cli::command()).map(done),
            Self::Status(read) => read.run().map(done),
            Self::Queue(read) => block_on(read.run()).map(done),
            Self::Nodes(read) => read.run().map(done),
            Self::Explain(explain) => block_on(explain.run()).map(done),
            Self::Pool(pool) => block_on(pool.run()).map(done),
            Self::Check(check) => check.run(),
            Self::Rewards(read) => block_on(read.run()).map(done),
            Self::Bans(read) => block_on(read.run()).map(done),
            Self::Rounds(read) => block_on(read.run()).map(done),
            Self::Forecast(forecast) => block_on(forecast.run()).map(done),
            Self::Events(watch) => watch.run().map(done),
            Self::Changes(read) => block_on(read.run()).map(done),
            Self::Accounts(read) => read.run().map(done),
            Self::Claim(claim) => claim.run().map(done),
            Self::Transfer(transfer) => transfer.run().map(done),
            Self::Maintenance(maintenance) => maintenance.run().map(done),
            Self::Object(object) => object.run().map(done),
            Self::Objections(objections) => objections.run().map(done),
            Self::Retire(retire) => retire.run().map(done),
            Self::Owner(owner) => owner.run().map(done),
            Self::Sign(sign) => sign.run().map(done),
            Self::Submit(submit) => submit.run().map(done),
            Self::Notify(notify) => notify.run().map(done),
            Self::Record(record) => record.run().map(done),
            Self::Verify(verify) => verify.run().map(done),
            Self::Statement(statement) => statement.run().map(done),
            Self::Audit(audit) => audit.run().map(done),
            Self::Validators(validators) => validators.run().map(done),
            Self::Policy(policy) => policy.run().map(done),
            Self::Compensate(compensate) => block_on(compensate.run()).map(done),
            Self::Cluster(cluster) => block_on(cluster.run()).map(done),
            Self::Profile(profile) => block_on(profile.run()).map(done),
            Self::CompileComponent => Ok(policy::compile_for_parent()),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Command as Clap;

    use super::*;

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
        let exceptions = [
            "pingward demo",
            "pingward run",
            "pingward completions",
            "pingward manpages",
            "pingward validators keys",
            "pingward compile-component",
        ];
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
    fn every_command_that_asks_a_node_accepts_a_token() {
        let mut count = 0;
        walk(&Cli::command(), "pingward", &mut |command, path| {
            let has = |option| command.get_arguments().any(|arg| arg.get_long() == Some(option));
            // The health probes never need a token.
            assert_eq!(has("token-file"), has("api") && path != "pingward health", "{path}");
            count += usize::from(has("token-file") && has("config"));
        });
        assert!(count > 20, "only {count} commands change the cluster");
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
        assert_usage_error("pingward bans add abc", "--rounds");
        assert_usage_error("pingward init --role king", "follower");
        assert_usage_error("pingward claim --key k --amount 0", "1");
        assert_usage_error("pingward bans lift --policy sha256:00", "--since");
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
        assert_usage_error("pingward pool watch --out f --format hosts --name a.org", "--port");
        assert_usage_error("pingward pool watch --out f --format nginx --path /a;b", "like /debian");
        assert_usage_error("pingward pool watch --out f --format haproxy --backend a#b", "letters");
    }

    #[test]
    fn commands_of_the_documentation_are_valid() {
        for line in [
            "demo --supers 1 --validators 0 --followers 8 --flaky 2 --round-ms 1000 --rest 127.0.0.1:0 --duration 20",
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
            "operators add alice --role auditor --valid 30d",
            "token create follower --uses 12 --class 2 --valid-for 7d",
            "cluster set cluster.admission=invited",
            "policy approve ban a.wasm --config {} --key a.key --key b.key",
            "policy approvers none --sign-only none.json",
            "pool --class 2 --read local",
            "pool watch --out pool.conf --format nginx --min 2 --api a:1 --api b:1 -- nginx -s reload",
            "pool watch --out hosts --format hosts --name pool.example.org --port 123 --once",
            "policy stage check builtin:check-http --config {}",
            "rewards",
            "bans",
            "bans add follower-1 --rounds 5 --reason test",
            "bans lift follower-1 --reason test",
            "bans lift --policy sha256:00 --since 5 --reason test",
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
            "policy new my-rule --slot ban --lang rust",
            "policy new my-rule --slot ban --lang c",
            "policy new my-rule --slot reward --lang js",
            "policy check a.wasm",
            "policy check a.wasm --set policy_limits.state_bytes=1262",
            "policy check a.wasm --slot ban --config {}",
            "policy inspect a.wasm",
            "policy bench a.wasm --members 100 --members 1000",
            "policy test a.wasm --cases cases.toml --slot ban",
            "policy test a.wasm --cases cases.toml --config {}",
            "policy capture --slot ban --round 812",
            "policy capture --slot reward --round 812 --rounds 3 --nodes f-1,f-2 --out a.toml --component a.wasm",
            "policy build dir --out a.wasm",
            "policy accept ban",
            "policy accept ban --reason x",
            "policy rollback reward --reason x",
            "compensate lines.csv",
            "nodes --read local",
            "cluster set round.interval_ms 1000 --reason faster",
            "cluster members --read local --output json",
            "cluster add 8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c@10.0.0.2:7001",
            "cluster backup lab.backup --force --read local",
            "cluster restore lab.backup --config node.toml",
            "cluster promote super-2 --config node.toml",
            "cluster remove 8a88e3dd --api 127.0.0.1:1 --token-file t",
            "completions bash",
        ] {
            let parsed = Cli::try_parse_from(std::iter::once("pingward").chain(line.split(' ')));
            assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
        }
    }
}
