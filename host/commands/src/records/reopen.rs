//! `validators reopen`: makes proofs valid again that a restore has left outside the limits of their set.

use api::change::Changed;
use api::directory::SetName;
use api::op;
use api::records::ReopenSetBody;
use clap::Args;
use kernel::model::records::Tenure;
use trust::KnownSet;

use super::sets::{NEW_KEYS_ADVICE, find_set, read_directory, sets_text};
use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::connection::ConnectionOptions;
use crate::options::values::{optional_reason, time_ms};
use crate::text::{sentences, time};

/// Lift the tenure of a set from before a restore, or move its end
///
/// A super on an old disk can end a set too early, so that `pingward verify` refuses real records and statements. A
/// reopened set counts for any number and round, up to the end that the restore has given to its incarnation. Its keys
/// can then also forge such proofs. Only `pingward validators withdraw` ends that trust.
///
/// Afterwards, give the new output of `pingward validators keys` to everybody who verifies records.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward validators reopen 5d41402abc4b2a76b9719d911017c592:1 --reason 'an old disk'
  pingward validators reopen 5d41402abc4b2a76b9719d911017c592:2 --until 2027-01-31T22:00Z")]
pub struct ReopenSet {
    /// The set, as `pingward validators sets` names it
    #[arg(value_name = "SET")]
    set: SetName,
    /// Also move the end for all sets of that incarnation to this time, such as 2027-01-31T22:00Z
    #[arg(long, value_name = "TIME", value_parser = time_ms)]
    until: Option<u64>,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_name = "TEXT", default_value = "", value_parser = optional_reason)]
    reason: String,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl ReopenSet {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let directory = read_directory(&api).await?;
        let set = find_set(&directory, self.set)?;
        let end_ms = new_end_ms(&set, self.until)?;

        self.confirm.preview(self.connection.output, &sets_text(&[set]))?;
        let effects = effects(&set, end_ms);
        if !effects.is_empty() {
            // The effects are not part of the question, because --yes skips that.
            self.confirm.preview(self.connection.output, &sentences(&format!("warning: {}", effects.join(" "))))?;
            self.confirm.ask(&format!("Reopen the set {}?", set.name))?;
        }

        let body = ReopenSetBody { set: set.name.to_string(), until_ms: self.until, reason: self.reason };
        let answer = api.send(op::ReopenSet, &body).await?;
        self.connection.output.show(&answer, |answer: &Changed| match answer.changed {
            0 => format!("nothing changed: the set {} is open until {} already\n", set.name, time(end_ms)),
            _ => format!("the set {} is open until {}; {NEW_KEYS_ADVICE}\n", set.name, time(end_ms)),
        })
    }
}

/// The end of the set's incarnation after the command. Fails if the set cannot be reopened.
fn new_end_ms(set: &KnownSet<'_>, until_ms: Option<u64>) -> Result<u64, Failure> {
    let name = set.name;
    if name.genesis.is_none() {
        return Err(Failure::new(
            format!("the set {name} belongs to the current incarnation, and cannot be reopened"),
            "name a set from before a restore as GENESIS:VERSION; if a super ran on an old disk, restore the cluster first",
        ));
    }
    if set.is_withdrawn() {
        let hint = format!("first run `pingward validators withdraw {name} --undo --reason TEXT`");
        return Err(Failure::new(format!("the set {name} is withdrawn"), hint));
    }

    until_ms.or(set.end_ms).ok_or_else(|| {
        let hint = "add --until with a time after its last real proof, such as the day after the restore";
        Failure::new(format!("the incarnation of the set {name} has no end, so the set could sign for ever"), hint)
    })
}

/// A sentence for each change.
fn effects(set: &KnownSet<'_>, end_ms: u64) -> Vec<String> {
    let end = time(end_ms);
    let mut effects = Vec::new();
    if set.tenure.is_some_and(|tenure| tenure != Tenure::UNLIMITED) {
        effects.push(format!("The keys of this set can then prove any record or statement dated up to {end}."));
    }
    if set.end_ms.is_some_and(|old_ms| old_ms < end_ms) {
        effects.push(format!("All sets of its incarnation can then prove times up to {end}."));
    } else if set.end_ms != Some(end_ms) {
        effects.push(format!("All proofs of its incarnation that are dated after {end} become invalid."));
    }
    effects
}
