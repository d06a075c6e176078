//! `object`: sends the owner's objection to a ban or suspension.

use api::payload::ObjectionPayload;
use api::view::ObjectionView;
use clap::Args;
use kernel::base::envelope::OBJECTION_TYPE;

use super::objections::one_line;
use crate::failure::Failure;
use crate::options::owner::{OwnerOptions, Validity};
use crate::text::short;
use crate::{block_on, renaming};

/// Object to the last ban or suspension of your node
///
/// The operator of the supers sees the objection, and accepts or rejects it. The ban continues meanwhile.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward object --key follower-1/node.key --reason \"my node was online; the route to super-2 was down\"")]
pub struct Object {
    /// Why the decision is wrong, at most 1,000 bytes; anybody can read this
    #[arg(long, value_name = "TEXT")]
    reason: String,
    #[command(flatten)]
    owner: OwnerOptions,
}

impl Object {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let payload = |Validity { cluster, sequence, expires_ms }| ObjectionPayload {
            cluster,
            sequence,
            expires_ms,
            reason: one_line(&self.reason),
        };
        let answer = self.owner.connect().await?.send("/v1/objections", OBJECTION_TYPE, payload).await?;
        self.owner.source.output.show(&answer, |answer: &ObjectionView| {
            renaming::hint(&format!(
                "the objection is open; `pingward objections {}` will show the answer\n",
                short(&answer.node)
            ))
        })
    }
}
