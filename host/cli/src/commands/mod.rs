//! The command line. Only this folder uses clap. Each subfolder has the commands of one kind of user. Most commands send
//! requests to a node; `run` and `demo` start nodes.
//!
//! Results go to standard output, progress and logs to standard error. Exit code 0 = done, 1 = rejected or failed, 2 =
//! wrong command line. A failure shows what happened and, if known, where it happened and how to fix it. With `--output
//! json`, it is one line of JSON.

mod author;
mod demo;
mod operator;
mod options;
mod owner;
mod read;
mod records;
mod setup;
mod version;

use std::ffi::OsString;
use std::future::Future;
use std::pin::Pin;
use std::process::ExitCode;

use clap::error::ErrorKind;
use clap::{ArgMatches, CommandFactory as _, FromArgMatches as _, Parser, Subcommand};

use crate::failure::Failure;
use node::policy_compiler;
use options::output::Format;

/// Ping the nodes of a network, pay those that answer, and warn, suspend and ban those that do not
///
/// Policies decide who is paid and who is banned. They are WebAssembly components.
#[derive(Debug, Parser)]
#[command(
    name = "pingward",
    version,
    long_version = version::text(),
    max_term_width = 100,
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = "Start here:
  pingward demo                                  run a whole cluster in one process
  pingward init --role super --dir super-1       write a config and a key for your own node
  pingward run --config super-1/node.toml        start that node
  pingward join TOKEN                            run a node in somebody else's cluster

Commands read from http://127.0.0.1:8080 unless you set --api. Exit codes: 0 done, 1 rejected or failed, 2 wrong usage."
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
    Doctor(setup::doctor::Doctor),
    Health(setup::health::Health),
    #[command(subcommand)]
    Key(setup::key::Key),
    #[command(subcommand)]
    Config(setup::config::ConfigCommand),
    Completions(setup::completions::Completions),
    Manpages(setup::manpages::Manpages),
    Status(read::status::Status),
    Queue(read::queue::Queue),
    Nodes(read::nodes::Nodes),
    Explain(read::explain::Explain),
    Rewards(read::rewards::Rewards),
    Bans(operator::bans::Bans),
    Rounds(read::rounds::Rounds),
    Forecast(read::forecast::Forecast),
    Events(read::events::Watch),
    Accounts(owner::accounts::Accounts),
    Claim(owner::claim::Claim),
    Transfer(owner::transfer::Transfer),
    Maintenance(owner::maintenance::Maintenance),
    Object(owner::object::Object),
    Objections(owner::objections::Objections),
    Retire(owner::retire::Retire),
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
    #[command(name = policy_compiler::COMMAND, hide = true)]
    CompileComponent,
}

/// Runs the command line and returns the exit code.
#[must_use]
pub fn main() -> ExitCode {
    if let Some(commit) = version::COMMIT {
        node::metrics::COMMIT.get_or_init(|| commit);
    }
    let arguments: Vec<OsString> = std::env::args_os().collect();
    let done = |()| ExitCode::SUCCESS;
    let (outcome, format) = match parse(&arguments) {
        Ok((cli, format)) => (cli.command.run(), format),
        Err(error) if asks_for_json(&arguments) && error.kind() == ErrorKind::DisplayVersion => {
            (crate::text::print(&format!("{:#}\n", version::facts())).map(done), Format::Json)
        }
        Err(error) if asks_for_json(&arguments) && error.use_stderr() => {
            usage_failure(&error).print(true);
            return ExitCode::from(2);
        }
        Err(error) if error.use_stderr() => {
            // If standard error is closed, the error cannot be shown anywhere.
            let _ = error.print();
            return ExitCode::from(2);
        }
        // clap also returns the text of `--help` and `--version` as an error.
        Err(text) => (crate::text::print(&text.render().ansi().to_string()).map(done), Format::Table),
    };
    match outcome {
        Ok(code) => code,
        Err(failure) if failure.output_closed => ExitCode::SUCCESS,
        Err(failure) => {
            failure.print(format == Format::Json);
            ExitCode::from(if failure.is_usage_error { 2 } else { 1 })
        }
    }
}

/// Parses the command line. Also returns the output format, in which a failure is printed.
fn parse(arguments: &[OsString]) -> Result<(Cli, Format), clap::Error> {
    let matches = Cli::command().try_get_matches_from(arguments)?;
    let format = output_format(&matches);
    let cli = Cli::from_arg_matches(&matches).map_err(|error| error.format(&mut Cli::command()))?;
    Ok((cli, format))
}

/// The `--output` option of the command that runs, which is the innermost one.
fn output_format(matches: &ArgMatches) -> Format {
    match matches.subcommand() {
        Some((_, inner)) => output_format(inner),
        // A command without this option prints text.
        None => matches.try_get_one("output").ok().flatten().copied().unwrap_or_default(),
    }
}

/// Whether a command line that cannot be parsed has the option `--output json`.
fn asks_for_json(arguments: &[OsString]) -> bool {
    let arguments: Vec<_> = arguments.iter().map(|argument| argument.to_string_lossy()).collect();
    arguments.iter().any(|argument| ["--output=json", "-o=json", "-ojson"].contains(&argument.as_ref()))
        || arguments.windows(2).any(|pair| matches!(pair, [a, b] if (a == "--output" || a == "-o") && b == "json"))
}

fn usage_failure(error: &clap::Error) -> Failure {
    let text = error.render().to_string();
    let text = text.strip_prefix("error: ").unwrap_or(&text);
    Failure::usage(text, "`pingward --help` lists the commands, and COMMAND --help the options of one")
}

impl Command {
    fn run(self) -> Result<ExitCode, Failure> {
        let done = |()| ExitCode::SUCCESS;
        match self {
            Self::Demo(demo) => demo.run().map(done),
            Self::Run(run) => run.run().map(done),
            Self::Init(init) => init.run().map(done),
            Self::Join(join) => join.run().map(done),
            Self::Token(token) => block_on(token.run()).map(done),
            Self::Doctor(doctor) => block_on(doctor.run()),
            Self::Health(health) => block_on(health.run()).map(done),
            Self::Manpages(pages) => pages.run(Cli::command().long_version(None)).map(done),
            Self::Key(key) => key.run().map(done),
            Self::Config(config) => config.run().map(done),
            Self::Completions(completions) => completions.run(&mut Cli::command()).map(done),
            Self::Status(read) => block_on(read.run()).map(done),
            Self::Queue(read) => block_on(read.run()).map(done),
            Self::Nodes(read) => block_on(read.run()).map(done),
            Self::Explain(explain) => block_on(explain.run()).map(done),
            Self::Rewards(read) => block_on(read.run()).map(done),
            Self::Bans(read) => block_on(read.run()).map(done),
            Self::Rounds(read) => block_on(read.run()).map(done),
            Self::Forecast(forecast) => block_on(forecast.run()).map(done),
            Self::Events(watch) => block_on(watch.run()).map(done),
            Self::Accounts(read) => block_on(read.run()).map(done),
            Self::Claim(claim) => block_on(claim.run()).map(done),
            Self::Transfer(transfer) => block_on(transfer.run()).map(done),
            Self::Maintenance(maintenance) => block_on(maintenance.run()).map(done),
            Self::Object(object) => block_on(object.run()).map(done),
            Self::Objections(objections) => block_on(objections.run()).map(done),
            Self::Retire(retire) => block_on(retire.run()).map(done),
            Self::Notify(notify) => block_on(notify.run()).map(done),
            Self::Record(record) => block_on(record.run()).map(done),
            Self::Verify(verify) => verify.run().map(done),
            Self::Statement(statement) => block_on(statement.run()).map(done),
            Self::Audit(audit) => audit.run().map(done),
            Self::Validators(validators) => block_on(validators.run()).map(done),
            Self::Policy(policy) => policy.run().map(done),
            Self::Compensate(compensate) => block_on(compensate.run()).map(done),
            Self::Cluster(cluster) => block_on(cluster.run()).map(done),
            Self::Profile(profile) => block_on(profile.run()).map(done),
            Self::CompileComponent => Ok(::policy::compile_for_parent()),
        }
    }
}

/// Runs a short request on this thread.
fn block_on<T>(work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime
        .map_err(|error| Failure::new(format!("cannot start the runtime: {error}"), "check this process's limits"))?;
    // As a trait object, all commands share one copy of the runtime's code.
    let work: Pin<Box<dyn Future<Output = _>>> = Box::pin(work);
    let result = runtime.block_on(work);
    // A pending DNS lookup must not delay the end of the process.
    runtime.shutdown_background();
    result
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
    fn a_failure_is_printed_in_the_format_of_the_innermost_command() {
        let format = |line: &str| {
            let arguments: Vec<OsString> = line.split(' ').map(Into::into).collect();
            parse(&arguments).map(|(_, format)| format).map_err(|error| (error.kind(), asks_for_json(&arguments)))
        };
        assert_eq!(format("pingward status --output json").unwrap(), Format::Json);
        assert_eq!(format("pingward bans add a --rounds 5 --reason b -o json").unwrap(), Format::Json);
        assert_eq!(format("pingward bans").unwrap(), Format::Table);
        assert_eq!(format("pingward run").unwrap(), Format::Table);
        assert_eq!(format("pingward --version --output json").unwrap_err(), (ErrorKind::DisplayVersion, true));
        assert_eq!(format("pingward nodes -ojson --lmit 5").unwrap_err(), (ErrorKind::UnknownArgument, true));
        assert_eq!(format("pingward nodes --lmit 5").unwrap_err(), (ErrorKind::UnknownArgument, false));
    }

    #[test]
    fn a_wrong_command_line_is_explained_in_json() {
        let error = Cli::try_parse_from(["pingward", "status", "--ouput"]).unwrap_err();
        let json = usage_failure(&error).to_json();
        let detail = json["detail"].as_str().unwrap();
        assert!(detail.starts_with("unexpected argument") && detail.contains("--output"), "{json}");
        assert_eq!(version::facts()["version"], env!("CARGO_PKG_VERSION"));
    }

    #[test]
    fn every_operator_command_accepts_config_token_and_api() {
        let mut count = 0;
        walk(&Cli::command(), "pingward", &mut |command, path| {
            let has = |option| command.get_arguments().any(|arg| arg.get_long() == Some(option));
            if has("token-file") {
                count += 1;
                assert!(has("config") && has("api"), "{path}");
            }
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
        assert_usage_error("pingward nodes --read now", "linearizable");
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
