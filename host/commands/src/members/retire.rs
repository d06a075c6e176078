//! `retire`: removes a node at the request of its owner.

use api::members::RetirementView;
use api::payload::RetirementPayload;
use clap::Args;
use kernel::base::plain;
use kernel::model::points::PayoutAddress;

use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::owner::{OwnerOptions, Validity};
use crate::options::values::reason;
use crate::text::pluralize;
use crate::{block_on, renaming};

/// Take your node out of the network permanently
///
/// The node leaves without a strike. The supers then refuse its key, and it stops if it still runs. You cannot undo
/// this; for a pause, use `pingward maintenance`.
///
/// Its earned points wait for a payout, which needs an address from `pingward owner payout-address`. In a network that
/// makes no payouts, take them with `pingward claim`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward retire --config node.toml --reason \"the machine was sold\"
  pingward retire --owner-key owner.key --node follower-1 --yes")]
pub struct Retire {
    /// Why you retire the node; anybody can read this
    #[arg(long, value_name = "TEXT", value_parser = reason)]
    reason: Option<String>,
    #[command(flatten)]
    confirm: ConfirmOptions,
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
        if !self.owner.request.sign.is_sign_only() {
            let account = owner.detail.as_ref().map(|it| (it.earned, it.node.payout_address.as_deref()));
            let points = points_text(account);
            self.confirm.ask(&format!("Retire {name}? This cannot be undone. {points}"))?;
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

/// What becomes of the earned points. `account` has them and the payout address, if the node can be read.
fn points_text(account: Option<(Option<i64>, Option<&str>)>) -> String {
    let fate = "wait until you claim them, or set one with `pingward owner payout-address`.";

    match account {
        Some((_, Some(PayoutAddress::HIDDEN))) => "Its earned points wait for the next payout to its address.".into(),
        Some((_, Some(address))) => format!("Its earned points wait for the next payout to {}.", plain::line(address)),
        Some((Some(earned), None)) => format!("It has no payout address, so its earned points ({earned}) {fate}"),
        Some((None, None)) | None => format!("Without a payout address, its earned points {fate}"),
    }
}

pub(crate) fn retirement_text(name: &str, answer: &RetirementView) -> String {
    if answer.paid == 0 {
        return format!("retired {name}; any earned points wait for a payout, which needs its payout address\n");
    }
    let points = pluralize(&answer.paid, "point", "points");
    renaming::hint(&format!(
        "retired {name}; {points} went to the wallet of the key that signed, which no payout covers\nkeep that key file: `pingward transfer` needs it\n"
    ))
}
