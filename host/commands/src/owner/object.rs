//! `object`: sends the owner's objection to a ban or suspension.

use api::payload::ObjectionPayload;
use api::view::ObjectionView;
use clap::Args;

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
        let payload = |Validity { cluster, sequence, expires_ms, node }| ObjectionPayload {
            cluster,
            sequence,
            expires_ms,
            node,
            reason: one_line(&self.reason),
        };
        let owner = self.owner.connect().await?;
        let Some(answer) = owner.send(None, payload).await? else { return Ok(()) };
        owner.output().show(&answer, objection_text)
    }
}

pub(crate) fn objection_text(answer: &ObjectionView) -> String {
    let node = short(&answer.node);
    renaming::hint(&format!("the objection is open; `pingward objections {node}` will show the answer\n"))
}
