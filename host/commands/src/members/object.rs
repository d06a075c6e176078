//! `object`: sends the owner's objection to a ban or suspension.

use api::members::ObjectionView;
use api::payload::ObjectionPayload;
use clap::Args;

use crate::failure::Failure;
use crate::options::owner::{OwnerOptions, Validity};
use crate::options::values::public_text;
use crate::text::short;
use crate::{block_on, renaming};

/// Object to the last ban or suspension of your node
///
/// The operator of the supers sees the objection, and accepts or rejects it. The ban continues meanwhile.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward object --config node.toml --reason \"my node was online; the route to super-2 was down\"")]
pub struct Object {
    /// Why the decision is wrong, at most 1,000 characters; anybody can read this
    #[arg(long, value_name = "TEXT", value_parser = public_text)]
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
            reason: self.reason.clone(),
        };

        let owner = self.owner.connect().await?;
        let Some(answer) = owner.send(None, payload).await? else { return Ok(()) };
        let options = self.owner.connection().as_typed();
        owner.output().show(&answer, |answer| text_with_options(answer, &options))
    }
}

pub(crate) fn objection_text(answer: &ObjectionView) -> String {
    text_with_options(answer, "")
}

fn text_with_options(answer: &ObjectionView, options: &str) -> String {
    let node = short(&answer.node);
    renaming::hint(&format!(
        "the objection is open; this will show the answer:\n  pingward objections {node}{options}\n"
    ))
}
