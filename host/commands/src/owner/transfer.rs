//! `transfer`: moves points between wallets, signed with the payer's key.

use std::path::PathBuf;

use api::view::TransferDone;
use clap::Args;
use net::keys::NodeKey;

use crate::block_on;
use crate::client::transfer;
use crate::failure::{Failure, error_chain};
use crate::options::resolve;
use crate::options::source::ApiOptions;
use crate::text::{field, pairs};

/// Move points from one wallet to another
///
/// The transfer is signed with the paying wallet's key. The first transfer to a new wallet costs a fee, by default 1
/// point. If an answer was lost, repeat the transfer with the same --sequence: it is carried out once.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward transfer --key author.key --amount 50 --to 8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c")]
pub struct Transfer {
    /// The paying wallet's key file
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// Number of points to transfer
    #[arg(long, value_name = "N")]
    amount: u64,
    /// The receiving wallet: a key, 8 digits of a node's key, or a node's name
    #[arg(long, value_name = "KEY")]
    to: String,
    /// Sequence number, higher than in each earlier transfer; the default is the cluster's time in ms, or the next free
    /// number
    #[arg(long, value_name = "N")]
    sequence: Option<u64>,
    #[command(flatten)]
    source: ApiOptions,
}

impl Transfer {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    async fn execute(self) -> Result<(), Failure> {
        let key = NodeKey::load(&self.key)
            .map_err(|error| Failure::new(error_chain(&error), "use the key file of the paying wallet"))?;
        let api = self.source.api()?;
        let to = resolve::node(&api, &self.to).await?;
        let answer = transfer(&api, &key, self.amount, to, self.sequence).await?;
        self.source.output.show(&answer, |answer: &TransferDone| {
            pairs(&[
                ("moved", field(&answer.amount)),
                ("credited", field(&answer.credited)),
                ("wallet", field(&answer.wallet)),
            ])
        })
    }
}
