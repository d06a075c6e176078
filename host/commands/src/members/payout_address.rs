//! `owner payout-address`: names the address to which the points of nodes are paid out.

use api::members::Ownership;
use api::payload::PayoutAddressPayload;
use clap::Args;
use kernel::model::points::{AddressError, PayoutAddress};

use super::owner::name;
use super::several::{Requests, Results};
use crate::client::decode;
use crate::failure::Failure;
use crate::options::owner::{OwnerOptions, Validity, node_key};
use crate::text::{field, note};

/// Say where the points of your nodes are paid out
///
/// The operator's next payout then includes all earned points that you have not claimed. The owner key signs if the node
/// has one, otherwise the node's key. With --owner-key and no node, all nodes of that owner get the address.
///
/// The checksum of an Ethereum address is tested. Any other address is text for the operator.
/// Only you, the operators and the network's validators get the address, unless the network has turned
/// `payouts.hide_addresses` off.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward owner payout-address ADDRESS --config node.toml
  pingward owner payout-address ADDRESS --owner-key owner.key
  pingward owner payout-address --clear --owner-key owner.key --node home-1")]
pub struct SetPayoutAddress {
    /// The address, in the form that the cluster's operator asks for
    #[arg(value_parser = address, required_unless_present = "clear")]
    address: Option<PayoutAddress>,
    /// Remove the address; payouts then leave the points with the node
    #[arg(long, conflicts_with = "address")]
    clear: bool,
    #[command(flatten)]
    owner: OwnerOptions,
}

fn address(text: &str) -> Result<PayoutAddress, AddressError> {
    PayoutAddress::parse(text.trim())
}

impl SetPayoutAddress {
    pub(super) async fn execute(self) -> Result<(), Failure> {
        let options = &self.owner.request;
        let (api, signer, node) = self.owner.load().await?;
        if self.address.as_ref().is_some_and(|address| address.ethereum().is_none()) {
            note("note: this is not an Ethereum address, so pingward cannot detect a typing error");
        }

        let requests = Requests { options, api, signer };
        let payload = |validity: Validity| self.payload(validity);
        if let Some(node) = node {
            let Some(answer) = requests.connect(node).await?.send(None, payload).await? else { return Ok(()) };
            return options.source.output.show(&answer, payout_address_text);
        }

        // Retired nodes count too: their points wait for the next payout, and must not go to an old address.
        let nodes = options.nodes_where(&requests.api, requests.signer.id(), |_| true).await?;
        let nodes = nodes.iter().map(node_key).collect::<Result<Vec<_>, _>>()?;
        let results = Results {
            heading: "payout address",
            cell: |answer| decode::<Ownership>(answer).map(|answer| field(&answer.payout_address)),
            hint: "the others have the change; it is safe to repeat the command",
        };
        requests.send(&nodes, payload, results).await
    }

    fn payload(&self, Validity { cluster, sequence, expires_ms, node }: Validity) -> PayoutAddressPayload {
        let address = self.address.as_ref().map(ToString::to_string);
        PayoutAddressPayload { cluster, sequence, expires_ms, node, address }
    }
}

pub(crate) fn payout_address_text(answer: &Ownership) -> String {
    match &answer.payout_address {
        Some(address) => format!("{} has the payout address {}\n", name(answer), field(address)),
        None => format!("{} has no payout address, and keeps its points\n", name(answer)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mistyped_address_is_refused_before_anything_is_signed() {
        let valid = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";
        assert_eq!(address(&format!(" {}\n", valid.to_lowercase())).unwrap().as_str(), valid);
        assert_eq!(address(&valid.replace("605", "650")), Err(AddressError::Checksum));
    }
}
