//! The list of `pingward`'s commands.

#[cfg(test)]
mod table_tests;
#[cfg(test)]
mod tests;

use std::process::ExitCode;

use clap::{CommandFactory as _, Parser, Subcommand};
use commands::access::signed;
use commands::failure::Failure;
use commands::members::owner::OwnerCommand;
use commands::points::statement::StatementCommand;
use commands::program::Program;
use commands::status::events::Watch;
use commands::version::{Build, Version};
use commands::{block_on, records, setup};
use config::Role;

use crate::approvals::change::ApproveChange;
use crate::checks as check;
use crate::checks::pool;
use crate::demo::command as demo;
use crate::members::NodesCommand;
use crate::policies::author;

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

/// Monitor, pay and ban the nodes of a network, and sign its users' records
///
/// Supers ping the nodes or check their URLs, pay points to those that work, and ban those that fail. Validators
/// confirm the points, and sign and store records. Policies decide pay, bans, checks and signing. They are plugins:
/// WebAssembly components that change on a live network. Every node also has a web console and a REST API, which it
/// describes at /openapi.json.
#[derive(Debug, Parser)]
#[command(
    name = "pingward",
    version,
    long_version = PROGRAM.build.text(),
    subcommand_required = true,
    arg_required_else_help = true,
    after_help = format!("Start here:
  pingward demo                               run a whole cluster in one process
  pingward init --role super --dir super-1    write a config and a key
  pingward run --config super-1/node.toml     start that node
  pingward join TOKEN                         join somebody else's cluster

{}", commands::help::CONVENTIONS)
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
    Token(crate::access::token::Token),
    #[command(subcommand, visible_alias = "operator")]
    Operators(crate::access::operators::Operators),
    Doctor(setup::doctor::Doctor),
    Health(setup::health::Health),
    #[command(subcommand)]
    Key(setup::key::Key),
    #[command(subcommand)]
    Config(setup::config::ConfigCommand),
    Version(Version),
    Completions(setup::completions::Completions),
    Manpages(setup::manpages::Manpages),
    Status(commands::status::Status),
    Queue(crate::members::queue::Queue),
    Nodes(Box<NodesCommand>),
    Explain(crate::members::explain::Explain),
    Outages(crate::members::outages::Outages),
    Pool(pool::Pool),
    Check(check::Options),
    Rewards(crate::points::rewards::Rewards),
    Bans(crate::standing::Bans),
    Rounds(crate::rounds::Rounds),
    Forecast(commands::members::forecast::Forecast),
    Events(Watch),
    Changes(crate::status::changes::Changes),
    Earnings(commands::points::earnings::Earnings),
    Accounts(commands::points::accounts::Accounts),
    Claim(commands::points::claim::Claim),
    Transfer(commands::points::transfer::Transfer),
    Maintenance(crate::members::maintenance::Maintenance),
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
    Verify(records::verify::Verify),
    #[command(subcommand, visible_alias = "statements")]
    Statement(StatementCommand),
    Audit(crate::rounds::audit::Audit),
    #[command(subcommand)]
    Validators(records::validators::Validators),
    #[command(subcommand)]
    Policy(crate::policies::Policy),
    #[command(subcommand, alias = "payouts")]
    Payout(crate::points::payout::Payout),
    Compensate(crate::points::compensate::Compensate),
    Approve(ApproveChange),
    #[command(subcommand)]
    Cluster(crate::group::Cluster),
    Profile(crate::status::profile::Profile),
    /// Internal: compile one component for the parent process, over pipes
    #[command(name = compiler::COMMAND, hide = true)]
    CompileComponent,
}

/// Runs the command line and returns the exit code.
pub fn main() -> ExitCode {
    crate::allocator::return_free_pages_soon();
    commands::main(&PROGRAM, |cli: Cli| cli.command.run())
}

/// All commands with their arguments.
pub fn definition() -> clap::Command {
    commands::definition(&PROGRAM, Cli::command())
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
            Self::Version(version) => version.run(&PROGRAM).map(done),
            Self::Completions(completions) => completions.run(&mut Cli::command()).map(done),
            Self::Status(read) => read.run().map(done),
            Self::Queue(read) => block_on(read.run()).map(done),
            Self::Nodes(read) => read.run().map(done),
            Self::Outages(read) => block_on(read.run()).map(done),
            Self::Explain(explain) => block_on(explain.run()).map(done),
            Self::Pool(pool) => block_on(pool.run()).map(done),
            Self::Check(check) => check.run(),
            Self::Rewards(read) => block_on(read.run()).map(done),
            Self::Bans(read) => block_on(read.run()).map(done),
            Self::Rounds(read) => block_on(read.run()).map(done),
            Self::Forecast(forecast) => forecast.run().map(done),
            Self::Events(watch) => watch.run().map(done),
            Self::Changes(read) => block_on(read.run()).map(done),
            Self::Earnings(command) => command.run().map(done),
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
            Self::Payout(payout) => block_on(payout.run()).map(done),
            Self::Compensate(compensate) => block_on(compensate.run()).map(done),
            Self::Approve(approve) => block_on(approve.run()).map(done),
            Self::Cluster(cluster) => block_on(cluster.run()).map(done),
            Self::Profile(profile) => block_on(profile.run()).map(done),
            Self::CompileComponent => Ok(policy::compile_for_parent()),
        }
    }
}
