//! Commands for the group of supers and for the whole cluster.

mod rejoin;

use api::group::{AddBody, MemberChanged, RemoveBody};
use api::op;
use clap::{Args, Subcommand};
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::resolve;
use commands::options::source::ReadLevel;
use commands::options::values::{KeyedAddress, parse_keyed_address, reason};
use commands::text::{Columns, field, short};

use self::rejoin::Rejoin;
use crate::restore::Restore;
use crate::restore::backup::Backup;
use crate::restore::confirm::ConfirmRestore;
use crate::settings::ShowSettings;
use crate::settings::page::Page;
use crate::settings::set::Set;
use crate::time::Time;

/// Manage the supers, the settings, the first page and backups
#[derive(Debug, Subcommand)]
pub enum Cluster {
    #[command(alias = "list")]
    Members(Members),
    Add(Add),
    Promote(Promote),
    Remove(Remove),
    Settings(ShowSettings),
    Set(Set),
    Page(Page),
    Time(Time),
    Backup(Backup),
    Restore(Restore),
    Rejoin(Rejoin),
    ConfirmRestore(ConfirmRestore),
}

impl Cluster {
    pub async fn run(self) -> Result<(), Failure> {
        match self {
            Self::Members(members) => members.run().await,
            Self::Add(add) => add.run().await,
            Self::Promote(promote) => promote.run().await,
            Self::Remove(remove) => remove.run().await,
            Self::Settings(settings) => settings.run().await,
            Self::Set(set) => set.run().await,
            Self::Page(page) => page.run().await,
            Self::Time(time) => time.run().await,
            Self::Backup(backup) => Box::pin(backup.run()).await,
            Self::Restore(restore) => restore.run().await,
            Self::Rejoin(rejoin) => rejoin.run().await,
            Self::ConfirmRestore(confirm) => confirm.run().await,
        }
    }
}

/// Show the supers of the group: the voters, the leader, and each super's lag
///
/// The lag is the number of log entries that a super has not received yet. The leader measures the others' lag and
/// whether they are reachable. Without a leader, the super that you ask shows what it knows; `-` is unknown.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward cluster members
  pingward cluster members --read local       works without a leader")]
pub struct Members {
    /// How fresh the answer must be; the default is `linearizable`
    #[arg(long, value_enum, value_name = "LEVEL")]
    read: Option<ReadLevel>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Members {
    async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?.with_read_level(self.read.map(ReadLevel::name));
        let answer = api.get_even_without_leader(op::Supers).await?;
        self.connection.output.show(&answer, members_text)
    }
}

fn members_text(answer: &api::group::Members) -> String {
    let mut columns =
        Columns::new(&["name", "key", "seat", "state", "leader", "lag", "reachable", "replica", "address"]);
    for member in api::text::by_name(&answer.members, |member| member.name.as_deref()) {
        columns.row([
            field(&member.name),
            short(&member.node),
            field(&member.seat),
            field(&member.state),
            field(&member.leader),
            field(&member.lag),
            field(&member.reachable),
            field(&member.replica),
            field(&member.address),
        ]);
    }

    let mut text = columns.text("the group has no supers");
    for member in &answer.members {
        if let Some(problem) = &member.problem {
            text.push_str(&format!("\n{} cannot participate: {problem}\n", field(&member.name)));
        } else if let Some(why) = &member.snapshot_failure {
            let name = field(&member.name);
            text.push_str(&format!(
                "\n{name} has not got the leader's snapshot, which is sent again within two minutes: {}\n",
                field(why)
            ));
        } else if member.in_rounds == Some(false) && member.reachable != Some(false) {
            text.push_str(&format!(
                "\n{} takes no part in rounds. It may be compiling its policies, be overloaded, or have a network that \
                 loses packets, so wait before you stop another super. If that lasts, `pingward doctor` there shows \
                 whether it reaches the leader\n",
                field(&member.name)
            ));
        }
    }
    text
}

/// Add a super to the group as a learner, which receives the log but does not vote
///
/// The super must be running with an empty data folder, and its config must name supers of this group. While it waits,
/// it prints this command with its key and address. When it has caught up, run `pingward cluster promote`.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward cluster add KEY@10.0.0.2:7001")]
pub struct Add {
    /// The super's key and address, <64 hex>@host:port
    #[arg(value_name = "KEY@HOST:PORT", value_parser = parse_keyed_address)]
    node: KeyedAddress,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Add {
    async fn run(self) -> Result<(), Failure> {
        let KeyedAddress { key, address } = &self.node;
        let body = AddBody { node: key.into(), address: address.clone() };
        let message = |answer: &MemberChanged| {
            let replica = field(&answer.replica);
            format!(
                "added {key} as replica {replica}, a learner; when it has caught up, run `pingward cluster promote \
                 {key}`"
            )
        };
        self.connection.send_change(&self.connection.operator_api()?, op::AddSuper, &body, message).await
    }
}

/// Make a learner a voter
///
/// The learner must have caught up with the log, and must not have fallen behind again. `pingward cluster members`
/// shows its lag. The new voter gets the lowest free seat.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward cluster promote 8a88e3dd")]
pub struct Promote {
    /// The super's key, at least 8 digits of it, or its name
    node: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Promote {
    async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let node = resolve::member(&api, &self.node).await?;
        let message = |answer: &MemberChanged| {
            format!("promoted {node}: replica {} votes{}", field(&answer.replica), tolerance(answer))
        };
        let call = op::PromoteSuper(node);
        self.connection.send_change(&api, call, &(), message).await
    }
}

/// A sentence with the number of supers that may fail; empty if the answer does not contain the number.
fn tolerance(answer: &MemberChanged) -> String {
    match answer.failure_tolerance {
        Some(0) => {
            "\nthe group does not survive the loss of a super: that takes at least three voters, and one more than a \
             majority must answer; see `pingward cluster members`"
                .into()
        }
        Some(1) => "\nthe group survives the loss of one super".into(),
        Some(count) => format!("\nthe group survives the loss of {count} supers"),
        None => String::new(),
    }
}

/// Remove a super from the group
///
/// The removal is rejected if the remaining supers would have no reachable majority. If a key has two replicas, the
/// older one is removed: its disk was lost.
///
/// Afterwards, make sure that `cluster.supers` in the config of each super and validator names a remaining super.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward cluster remove super-3 --reason \"old hardware\"")]
pub struct Remove {
    /// The super's key, at least 8 digits of it, or its name
    node: String,
    /// Reason, for the change log and for the removed super; anybody can read it
    #[arg(long, value_parser = reason)]
    reason: Option<String>,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Remove {
    async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let node = resolve::member(&api, &self.node).await?;
        let name = resolve::label(&api, node).await;
        self.confirm.ask(&format!("Remove the super {name}? It can return only with an empty data folder."))?;
        let message =
            |answer: &MemberChanged| format!("removed {node}, replica {}{}", field(&answer.replica), tolerance(answer));
        let body = RemoveBody { reason: self.reason.unwrap_or_default() };
        self.connection.send_change(&api, op::RemoveSuper(node), &body, message).await
    }
}

#[cfg(test)]
mod tests;
