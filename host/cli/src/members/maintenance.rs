//! `maintenance`: the owners' commands, and those with which an operator declares and ends windows.

use api::change::Changed;
use api::members::{AddMaintenanceBody, LiftMaintenanceBody, MaintenanceAdded};
use api::op;
use clap::{Args, Subcommand};
use commands::block_on;
use commands::failure::Failure;
use commands::members::maintenance::{OwnersChange, ShowMaintenance};
use commands::options::connection::ConnectionOptions;
use commands::options::duration::duration_ms;
use commands::options::values::{reason, time_ms};
use commands::text::{pluralize, time};

use crate::options::selection::{Bans, Keys, Selection};

/// Show planned maintenance; declare or end it, as an owner or an operator
#[derive(Debug, Args)]
#[command(
    args_conflicts_with_subcommands = true,
    after_help = "Examples for an owner:
  pingward maintenance declare --config node.toml --for 30m
  pingward maintenance declare --config node.toml --start 2027-01-31T22:00+01:00 --for 2h
  pingward maintenance declare --owner-key owner.key --node home-1 --node home-2 --for 1h
  pingward maintenance end --config node.toml
  pingward maintenance follower-1

Examples for an operator:
  pingward maintenance add mirror.example.org --for 2h --reason \"new disks\"
  pingward maintenance lift mirror.example.org --reason \"done early\""
)]
pub struct Maintenance {
    #[command(flatten)]
    show: ShowMaintenance,
    #[command(subcommand)]
    change: Option<Change>,
}

#[derive(Debug, Subcommand)]
enum Change {
    #[command(flatten)]
    Owner(Box<OwnersChange>),
    Add(Box<AddMaintenance>),
    Lift(Box<LiftMaintenance>),
}

impl Maintenance {
    pub fn run(self) -> Result<(), Failure> {
        match self.change {
            None => block_on(self.show.run()),
            Some(Change::Owner(change)) => block_on(change.run()),
            Some(Change::Add(add)) => block_on(add.run()),
            Some(Change::Lift(lift)) => block_on(lift.run()),
        }
    }
}

/// Declare a window for any nodes, as an operator
///
/// The nodes leave the pool, and the default policies give them no strikes. The window uses no quota of the owners, who
/// cannot end it. A ban that has begun stays until `pingward bans lift` ends it.
///
/// For several nodes, a list or a label, the command shows the nodes, and asks first.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward maintenance add mirror.example.org --for 2h --reason \"new disks\"
  pingward maintenance add --label provider=host07 --start 2027-01-31T22:00Z --for 4h --reason \"power work\"")]
struct AddMaintenance {
    #[command(flatten)]
    selection: Selection,
    /// Length of the window, such as 30m or 1h30m; at most 30d
    #[arg(long = "for", value_name = "DURATION", value_parser = duration_ms, required_unless_present = "end")]
    duration: Option<u64>,
    /// Start of the window, such as 2027-01-31T22:00Z; the default is the earliest, one round from now
    #[arg(long, value_name = "TIME", value_parser = time_ms)]
    start: Option<u64>,
    /// End of the window, instead of --for
    #[arg(long, value_name = "TIME", value_parser = time_ms, conflicts_with = "duration")]
    end: Option<u64>,
    /// Reason, shown with the nodes; anybody can read it
    #[arg(long, value_parser = reason)]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl AddMaintenance {
    async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let question = |nodes: &str| format!("Declare maintenance for {nodes}? They are out of the pool meanwhile.");
        let Keys { node, nodes } = self.selection.confirm(&api, self.connection.output, Bans::Stay, question).await?;

        let dry_run = self.selection.dry_run;
        let body = AddMaintenanceBody {
            node,
            nodes,
            start_ms: self.start,
            end_ms: self.end,
            duration_ms: self.duration,
            reason: self.reason,
            dry_run,
        };
        let message = |answer: &MaintenanceAdded| {
            let window = format!("from {} to {}", time(answer.start_ms), time(answer.end_ms));
            if answer.changed == 0 {
                return format!("nothing to change: the maintenance {window} is declared already");
            }
            let verb = if dry_run { "this would declare" } else { "declared" };
            format!("{verb} maintenance for {} {window}", subject(&self.selection, answer.changed))
        };
        self.connection.send_change(&api, op::AddMaintenance, &body, message).await
    }
}

/// End the windows of operators early, or cancel a planned one
///
/// The windows of owners stay. For several nodes, a list or a label, the command shows the nodes, and asks first.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward maintenance lift mirror.example.org --reason \"done early\"
  pingward maintenance lift --label provider=host07 --start 2027-01-31T22:00Z --reason \"postponed\"")]
struct LiftMaintenance {
    #[command(flatten)]
    selection: Selection,
    /// Choose the window by its start; the default is one that is active or starts within a round
    #[arg(long, value_name = "TIME", value_parser = time_ms)]
    start: Option<u64>,
    /// Choose the window by its planned end
    #[arg(long, value_name = "TIME", value_parser = time_ms)]
    end: Option<u64>,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason)]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl LiftMaintenance {
    async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let question = |nodes: &str| format!("End the operators' maintenance of {nodes}?");
        let Keys { node, nodes } = self.selection.confirm(&api, self.connection.output, Bans::Stay, question).await?;

        let dry_run = self.selection.dry_run;
        let body =
            LiftMaintenanceBody { node, nodes, start_ms: self.start, end_ms: self.end, reason: self.reason, dry_run };
        let message = |answer: &Changed| {
            let verb = if dry_run { "this would end" } else { "ended" };
            format!("{verb} the operators' maintenance of {}", subject(&self.selection, answer.changed))
        };
        self.connection.send_change(&api, op::LiftMaintenance, &body, message).await
    }
}

/// The node's name as it was typed, or else the number of changed nodes.
fn subject(selection: &Selection, changed: u64) -> String {
    selection.only_name().map_or_else(|| pluralize(&changed, "node", "nodes"), Into::into)
}
