//! The program `pingward-follower`, for owners of followers. It runs only that role, so it needs neither the engine for
//! policies nor Raft. Its commands come from the crate `pingward-commands`, and use the same files as `pingward`.
#![forbid(unsafe_code)]

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use commands::access::signed;
use commands::failure::Failure;
use commands::members::owner::OwnerCommand;
use commands::points::statement::StatementCommand;
use commands::program::Program;
use commands::status::events::Watch;
use commands::version::{Build, Version};
use commands::{records, setup};
use config::Role;

const PROGRAM: Program = Program {
    name: "pingward-follower",
    build: Build {
        commit: option_env!("PINGWARD_BUILD_COMMIT"),
        target: env!("PINGWARD_BUILD_TARGET"),
        has_profiler: false,
        engine: None,
    },
    roles: &[Role::Follower],
    run_node: follower::run,
    check_policy: None,
};

/// Run a follower in a pingward cluster, and claim its points
///
/// A follower answers the pings of the cluster's supers, and earns points for that. The program `pingward` runs the
/// other roles, and can use the same files.
#[derive(Debug, Parser)]
#[command(
    name = PROGRAM.name,
    version,
    long_version = PROGRAM.build.text(),
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = format!("Start here:
  pingward-follower join TOKEN    join a cluster with a token from its operator
  pingward-follower run           start the node of this folder again
  pingward-follower explain       see how that node is doing, and what to do

{}", commands::help::CONVENTIONS)
)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Join(setup::join::Join),
    Run(setup::run::Run),
    Init(setup::init::Init),
    Doctor(setup::doctor::Doctor),
    Health(setup::health::Health),
    #[command(subcommand)]
    Key(setup::key::Key),
    #[command(subcommand)]
    Config(setup::config::ConfigCommand),
    Status(commands::status::Status),
    Explain(commands::members::explain::Explain),
    Nodes(Box<commands::members::nodes::Nodes>),
    Events(Watch),
    Forecast(commands::members::forecast::Forecast),
    Earnings(commands::points::earnings::Earnings),
    Accounts(commands::points::accounts::Accounts),
    Claim(commands::points::claim::Claim),
    Transfer(commands::points::transfer::Transfer),
    Maintenance(commands::members::maintenance::Maintenance),
    Object(commands::members::object::Object),
    Objections(commands::members::objections::Objections),
    Retire(commands::members::retire::Retire),
    #[command(subcommand)]
    Owner(OwnerCommand),
    Sign(signed::sign::Sign),
    Submit(signed::submit::Submit),
    #[command(subcommand)]
    Notify(commands::status::notify::Notify),
    #[command(subcommand, visible_alias = "records")]
    Record(records::record::RecordCommand),
    #[command(subcommand, visible_alias = "statements")]
    Statement(StatementCommand),
    Verify(records::verify::Verify),
    #[command(subcommand)]
    Validators(records::validators::Validators),
    Version(Version),
    Completions(setup::completions::Completions),
    Manpages(setup::manpages::Manpages),
}

fn main() -> ExitCode {
    commands::main(&PROGRAM, |cli: Cli| cli.command.run())
}

/// All commands with their help, as this program shows it.
fn definition() -> clap::Command {
    commands::definition(&PROGRAM, Cli::command())
}

impl Command {
    fn run(self) -> Result<ExitCode, Failure> {
        let done = |()| ExitCode::SUCCESS;
        match self {
            Self::Join(command) => command.run(&PROGRAM).map(done),
            Self::Run(command) => command.run(&PROGRAM).map(done),
            Self::Init(command) => command.run(&PROGRAM).map(done),
            Self::Doctor(command) => command.run(),
            Self::Health(command) => command.run().map(done),
            Self::Key(command) => command.run().map(done),
            Self::Config(command) => command.run(&PROGRAM).map(done),
            Self::Status(command) => command.run().map(done),
            Self::Explain(command) => command.run().map(done),
            Self::Nodes(command) => command.run().map(done),
            Self::Events(command) => command.run().map(done),
            Self::Forecast(command) => command.run().map(done),
            Self::Earnings(command) => command.run().map(done),
            Self::Accounts(command) => command.run().map(done),
            Self::Claim(command) => command.run().map(done),
            Self::Transfer(command) => command.run().map(done),
            Self::Maintenance(command) => command.run().map(done),
            Self::Object(command) => command.run().map(done),
            Self::Objections(command) => command.run().map(done),
            Self::Retire(command) => command.run().map(done),
            Self::Owner(command) => command.run().map(done),
            Self::Sign(command) => command.run().map(done),
            Self::Submit(command) => command.run().map(done),
            Self::Notify(command) => command.run().map(done),
            Self::Record(command) => command.run().map(done),
            Self::Statement(command) => command.run().map(done),
            Self::Verify(command) => command.run().map(done),
            Self::Validators(command) => command.run().map(done),
            Self::Version(command) => command.run(&PROGRAM).map(done),
            Self::Completions(command) => command.run(&mut definition()).map(done),
            Self::Manpages(command) => command.run(definition().long_version(None)).map(done),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    /// The tests of the rules for all commands walk only those of `pingward`.
    #[test]
    fn every_command_and_option_is_in_the_help_of_the_full_program() {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../cli/snapshots/help.txt");
        let snapshot = std::fs::read_to_string(file).unwrap();
        // The snapshot shows these only for the first command that has them.
        let shared = ["config", "api", "token-file", "read", "output"];

        let mut commands = vec![(String::from("pingward"), Cli::command())];
        while let Some((path, command)) = commands.pop() {
            let heading = format!("$ {path} --help\n");
            let (_, rest) = snapshot.split_once(&heading).unwrap_or_else(|| panic!("`{path}` does not exist"));
            let help = rest.split("\n$ pingward ").next().unwrap();

            let options = command.get_arguments().filter(|it| !it.is_hide_set()).filter_map(clap::Arg::get_long);
            for option in options.filter(|option| !shared.contains(option)) {
                assert!(help.contains(&format!("--{option}")), "`{path}` has no --{option}");
            }
            for inner in command.get_subcommands() {
                commands.push((format!("{path} {}", inner.get_name()), inner.clone()));
            }
        }
    }

    #[test]
    fn the_command_definitions_are_valid() {
        definition().debug_assert();
    }

    #[test]
    fn no_help_suggests_a_command_of_the_full_program() {
        let mut commands = vec![definition()];
        while let Some(mut command) = commands.pop() {
            commands.extend(command.get_subcommands().cloned());
            let help = command.render_long_help().to_string().replace("a pingward cluster", "");
            assert!(!help.contains("pingward "), "{help}");
        }
    }

    #[test]
    fn each_command_on_the_pages_for_owners_exists_with_its_options() {
        let manual = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
        let pages = ["owners.md", "reference/followers.md", "reference/owner-keys.md"];
        let text = pages.map(|page| std::fs::read_to_string(manual.join(page)).unwrap()).concat();
        let lines: Vec<&str> = text.split(['\n', '`', '#']).filter(|part| part.starts_with("pingward ")).collect();
        assert!(lines.len() > 20, "{lines:?}");

        // One example needs a ban, which the operator adds with the full program.
        for line in lines.into_iter().filter(|line| !line.starts_with("pingward bans add")) {
            let unquoted = line.split('"').step_by(2).collect::<Vec<_>>().join("TEXT");
            if let Err(error) = Cli::try_parse_from(unquoted.split_whitespace()) {
                // A sentence may name a command without its arguments.
                assert_eq!(error.kind(), clap::error::ErrorKind::MissingRequiredArgument, "{line}: {error}");
            }
        }
    }
}
