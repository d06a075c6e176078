//! Commands for the set of validators.

use api::change::{Changed, Reason};
use api::op;
use api::problem::Code;
use api::records::{ValidatorView, ValidatorsView};
use clap::{Args, Subcommand};
use serde::de::IgnoredAny;

use super::reader::ReaderOptions;
use super::reopen::ReopenSet;
use super::sets::{ListSets, WithdrawSets, lone_signer_warning, read_directory};
use crate::block_on;
use crate::failure::Failure;
use crate::options::connection::ConnectionOptions;
use crate::options::resolve;
use crate::options::source::ReadOptions;
use crate::options::values::{KeyedAddress, parse_keyed_address};
use crate::text::{Columns, field, note, pairs, pluralize, short};

/// Show and change the validators, which sign users' records
#[derive(Debug, Subcommand)]
pub enum Validators {
    List(ListValidators),
    Add(AddValidator),
    Remove(RemoveValidator),
    Keys(Keys),
    Sets(ListSets),
    Withdraw(WithdrawSets),
    Reopen(ReopenSet),
}

impl Validators {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        match self {
            Self::List(list) => list.run().await,
            Self::Add(add) => add.run().await,
            Self::Remove(remove) => remove.run().await,
            Self::Keys(keys) => keys.run().await,
            Self::Sets(sets) => sets.run().await,
            Self::Withdraw(withdraw) => withdraw.run().await,
            Self::Reopen(reopen) => reopen.run().await,
        }
    }
}

/// Show the set of validators, its quorum, and the state of records
///
/// `stored` is the number of sealed records that a validator has. `missing` counts those that it still has to copy.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward validators list")]
pub struct ListValidators {
    #[command(flatten)]
    reading: ReadOptions,
}

impl ListValidators {
    async fn run(self) -> Result<(), Failure> {
        let answer = self.reading.api()?.get_even_without_leader(op::Validators).await?;
        self.reading.output().show(&answer, validators_text)
    }
}

fn records(count: u64) -> String {
    pluralize(&count, "record", "records")
}

/// Only the leader's connections decide whether records are sealed.
fn is_connected(validator: &ValidatorView) -> bool {
    validator.connected_to_leader.unwrap_or(validator.connected)
}

fn tolerance_text(answer: &ValidatorsView) -> String {
    let missing =
        answer.validators.iter().filter(|validator| !is_connected(validator) || validator.cannot_write).count();
    let without = pluralize(&missing, "validator", "validators");

    match answer.tolerates.checked_sub(missing) {
        None => format!("nothing: {without} cannot sign, so the quorum is lost"),
        Some(0) if missing == 0 => "no failures: with 4 validators, one may fail".into(),
        Some(0) => format!("no further failure: {without} cannot sign"),
        Some(left) if missing == 0 => pluralize(&left, "failure", "failures"),
        Some(left) => format!("{}: {without} cannot sign", pluralize(&left, "further failure", "further failures")),
    }
}

fn validators_text(answer: &ValidatorsView) -> String {
    let mut columns = Columns::new(&["name", "key", "address", "connected", "stored", "missing"]);
    for validator in api::text::by_name(&answer.validators, |validator| validator.name.as_deref()) {
        columns.row([
            field(&validator.name),
            short(&validator.node),
            field(&validator.address),
            field(&is_connected(validator)),
            field(&validator.records_stored),
            field(&validator.records_missing),
        ]);
    }

    let mut rows = vec![
        ("set version", field(&answer.version)),
        ("quorum", field(&answer.quorum)),
        ("tolerates", tolerance_text(answer)),
        ("records ordered", field(&answer.last_sequence)),
        ("records signed", field(&answer.signed)),
        ("records refused", field(&answer.refused)),
        ("batches waiting", field(&answer.pending_batches)),
    ];

    for validator in answer.validators.iter().filter(|validator| validator.cannot_write) {
        let name = if validator.name.is_some() { field(&validator.name) } else { short(&validator.node) };
        rows.push(("cannot write", format!("{name}; `pingward doctor` on it shows why")));
    }

    if let Some(copies) = &answer.copies {
        if copies.scarce > 0 {
            rows.push(("too few copies", format!("{}; each should have {}", records(copies.scarce), copies.wanted)));
        }
        if copies.lost > 0 {
            rows.push(("no copy", format!("{}; `pingward record import` stores an export", records(copies.lost))));
        }
    }

    let stuck = answer.stuck.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
    if !stuck.is_empty() {
        rows.push(("batches stuck", stuck));
    }
    for unsealed in &answer.unsealed {
        rows.push(("not sealed", format!("batch {}: {}", field(&unsealed.batch), field(&unsealed.reason))));
    }

    format!("{}\n{}", pairs(&rows), columns.text("there are no validators: pingward validators add KEY@HOST:PORT"))
}

/// Print the keys of current and earlier validators, as JSON that the super has signed
///
/// Save the output to a file for `pingward verify --keys`. A wrong file can make a forged record look valid, so get it
/// from a super that you trust. A follower or validator sends its own copy, without the signature.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward validators keys > keys.new && mv keys.new keys.json")]
pub struct Keys {
    #[command(flatten)]
    reader: ReaderOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Keys {
    async fn run(self) -> Result<(), Failure> {
        let api = self.connection.api()?;
        let directory = match self.reader.get(&api, op::Directory).await {
            // An author may know only the node that takes its records.
            Err(failure) if failure.has_code(Code::WrongRole) => {
                let copy = self.reader.get(&api, op::ValidatorKeys).await?;
                note(
                    "note: this is the node's unsigned copy; ask a super if you do not trust the node, and for backups",
                );
                copy
            }
            answer => answer?,
        };

        crate::text::print(&format!("{directory}\n"))
    }
}

/// Add a validator to the set
///
/// The validator must be running, or start soon, because it counts for the quorum at once. The new set signs all
/// unsealed batches again.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward validators add KEY@10.0.0.9:7201 --name validator-1")]
pub struct AddValidator {
    /// The validator's key and gRPC address, <64 hex>@host:port
    #[arg(value_name = "KEY@HOST:PORT", value_parser = parse_keyed_address)]
    node: KeyedAddress,
    /// The validator's display name; without it, a validator that only moves keeps its name
    #[arg(long, value_name = "NAME", default_value = "")]
    name: String,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl AddValidator {
    async fn run(self) -> Result<(), Failure> {
        let KeyedAddress { key, address } = &self.node;
        let body = api::records::AddValidator {
            node: key.into(),
            address: address.clone(),
            name: self.name,
            reason: self.reason,
        };

        let answer = self.connection.operator_api()?.send(op::AddValidator, &body).await?;
        self.connection.output.show(&answer, |answer: &Changed| match answer.changed {
            0 => format!("{key} is in the set of validators already\n"),
            _ => format!("added {key} to the set of validators\n"),
        })
    }
}

/// Remove a validator from the set
///
/// The command fails while the validator has the last copy of a sealed record. To replace a validator, add the new one
/// first, and wait until `pingward validators list` shows that it misses no records.
///
/// The removed key still counts within the tenures of its earlier sets. The command names those in which it was alone.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward validators remove validator-1 --reason 'the machine is sold'")]
pub struct RemoveValidator {
    /// The validator's key, at least 8 digits of it, or its name
    node: String,
    /// Remove it even if it has the last copy of sealed records
    #[arg(long)]
    force: bool,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl RemoveValidator {
    async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let key = resolve::validator(&api, &self.node).await?;
        let body = Reason { reason: self.reason };
        let force = if self.force { "force=true" } else { "" };
        let answer = api.send(op::RemoveValidator(key).with(force), &body).await?;
        self.connection.output.show(&answer, |_: &IgnoredAny| format!("removed {key} from the set of validators\n"))?;

        // Only the directory after the removal shows whether the set that has just ended has sealed anything.
        let directory = read_directory(&api).await.map_err(|failure| {
            let message = format!("the validator is removed, but its earlier sets cannot be read: {}", failure.message);
            Failure::new(message, "see `pingward validators sets`: a set with one key trusts that key alone")
        })?;
        if let Some(warning) = lone_signer_warning(&directory, key) {
            note(&warning);
        }
        Ok(())
    }
}
