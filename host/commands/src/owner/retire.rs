//! `retire`: removes a node at the request of its owner.

use api::payload::RetirementPayload;
use api::view::RetirementView;
use clap::Args;

use crate::failure::Failure;
use crate::options::owner::{OwnerOptions, Validity};
use crate::options::values::reason;
use crate::text::pluralize;
use crate::{block_on, renaming};

/// Take your node out of the network permanently
///
/// The node leaves without a strike, and its earned points go to the wallet of the key that signs: its owner key, or
/// else its own. With a payout address, they wait for the next payout instead.
/// The supers then refuse the node's key, and the node stops if it still runs. You cannot undo this.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward retire --config node.toml --reason \"the machine was sold\" --yes
  pingward retire --owner-key owner.key --node follower-1 --yes")]
pub struct Retire {
    /// Why you retire the node; anybody can read this
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    reason: Option<String>,
    /// Confirm the retirement; without this option, the command only names the node
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    owner: OwnerOptions,
}

impl Retire {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let owner = self.owner.connect().await?;
        owner.require_owner()?;
        let name = owner.name();
        if !self.yes && !self.owner.request.sign.is_sign_only() {
            let message = format!("this would retire {name}, and you cannot undo that: nothing was done");
            return Err(Failure::usage(message, "add --yes to retire it; for a pause, use `pingward maintenance`"));
        }
        let reason = self.reason.unwrap_or_default();
        let payload = |Validity { cluster, sequence, expires_ms, node }| RetirementPayload {
            cluster,
            sequence,
            expires_ms,
            node,
            reason: reason.clone(),
        };
        let Some(answer) = owner.send(None, payload).await? else { return Ok(()) };
        owner.output().show(&answer, |answer| retirement_text(&name, answer))
    }
}

pub(crate) fn retirement_text(name: &str, answer: &RetirementView) -> String {
    if answer.paid == 0 {
        return format!("retired {name}; if it has a payout address, its points wait for the next payout\n");
    }
    let points = pluralize(&answer.paid, "point", "points");
    renaming::hint(&format!(
        "retired {name}; {points} went to the wallet of the key that signed\nkeep that key file: `pingward transfer` needs it\n"
    ))
}
