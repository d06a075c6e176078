//! `retire`: removes a node at the request of its owner.

use api::payload::RetirementPayload;
use api::view::RetirementView;
use clap::Args;
use kernel::base::envelope::RETIREMENT_TYPE;

use crate::failure::Failure;
use crate::options::owner::{OwnerOptions, Validity};
use crate::options::values::reason;
use crate::text::{field, pluralize, short};
use crate::{block_on, renaming};

/// Take your node out of the network for good
///
/// The node leaves without a strike, and its earned points go to its wallet. The supers then refuse its key, and the
/// node stops if it still runs. You cannot undo this. Keep the key file: it owns the wallet.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward retire --key follower-1/node.key --reason \"the machine was sold\" --yes")]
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
        let node = &owner.node.node;
        let name = format!("{} ({})", field(&node.name), short(&node.node));
        if !self.yes {
            let message = format!("this would retire {name}, and you cannot undo that: nothing was done");
            return Err(Failure::usage(message, "add --yes to retire it; for a pause, use `pingward maintenance`"));
        }
        let reason = self.reason.unwrap_or_default();
        let payload = |Validity { cluster, sequence, expires_ms }| RetirementPayload {
            cluster,
            sequence,
            expires_ms,
            reason: reason.clone(),
        };
        let answer = owner.send("/v1/retirements", RETIREMENT_TYPE, payload).await?;
        self.owner.source.output.show(&answer, |answer: &RetirementView| {
            let points = pluralize(&answer.paid, "point", "points");
            renaming::hint(&format!(
                "retired {name}; {points} went to its wallet\nkeep the key file: `pingward transfer` needs it\n"
            ))
        })
    }
}
