//! `transfer`: moves points between wallets, signed with the payer's key.

use std::path::PathBuf;

use api::payload::TransferPayload;
use api::points::TransferDone;
use clap::Args;

use crate::block_on;
use crate::client::{account, with_repetition};
use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::owner::{RequestOptions, file_option};
use crate::text::{field, pairs, pluralize};

/// Move points from one wallet to another
///
/// The transfer is signed with the paying wallet's key. The first transfer to a new wallet costs a fee, by default 1
/// point. After a lost answer or a refusal, repeat the transfer with the same --sequence: it is carried out once.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward transfer --config node.toml --amount 50 --to follower-2
  pingward transfer --key author.key --amount 50 --to KEY")]
pub struct Transfer {
    /// The paying wallet's key file; the default is the key of the follower of --config
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Number of points to transfer
    #[arg(long, value_name = "N")]
    amount: u64,
    /// The receiving wallet: a key, 8 digits of a node's key, or a node's name
    #[arg(long, value_name = "KEY")]
    to: String,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    request: RequestOptions,
}

impl Transfer {
    pub fn run(self) -> Result<(), Failure> {
        block_on(self.execute())
    }

    pub(crate) async fn execute(self) -> Result<(), Failure> {
        let (api, signer) = self.request.signer(self.key.as_deref())?;
        let RequestOptions { sequence, source, sign } = self.request;
        let to = sign.resolve(&api, &self.to).await?;
        if !sign.is_sign_only() {
            let points = pluralize(&self.amount, "point", "points");
            self.confirm.ask(&format!("Move {points} to the wallet of {to}? This cannot be undone."))?;
        }

        let signing = sign.context(&api).await?.given(sequence);
        let sequence = match sequence {
            Some(sequence) => sequence,
            None if sign.is_offline() => signing.sequence(None),
            None => signing.sequence(account(&api, signer.id()).await?.and_then(|it| it.next_transfer_sequence)),
        };

        let payload = |expires_ms| {
            let cluster = signing.cluster.to_string();
            TransferPayload { cluster, sequence, expires_ms, to: to.into(), amount: self.amount }
        };
        let answer = sign.send(&api, &signing, &[signer], source.output, payload).await;

        let options = [file_option("key", self.key.as_deref()), source.as_typed(), self.confirm.as_typed().into()];
        let command =
            format!("pingward transfer --amount {} --to {to} --sequence {sequence}{}", self.amount, options.concat());
        match answer.map_err(|failure| with_repetition(failure, sequence, &command))? {
            Some(answer) => source.output.show(&answer, transfer_text),
            None => Ok(()),
        }
    }
}

pub(crate) fn transfer_text(answer: &TransferDone) -> String {
    pairs(&[("moved", field(&answer.amount)), ("credited", field(&answer.credited)), ("wallet", field(&answer.wallet))])
}
