//! `owner payout-address`: names the address to which the points of nodes are paid out.

use api::payload::PayoutAddressPayload;
use api::view::{NodeView, Ownership};
use clap::Args;
use kernel::NodeId;
use kernel::points::address::{AddressError, PayoutAddress};
use serde_json::{Value, json};

use super::keys::name;
use crate::client::{ApiClient, decode};
use crate::failure::Failure;
use crate::options::owner::{OwnerOptions, Validity, node_key};
use crate::signed::Signer;
use crate::text::{Columns, field, note, short};

/// Say where the points of your nodes are paid out
///
/// The operator's next payout then includes all earned points that you have not claimed. The owner key signs if the node
/// has one, otherwise the node's key. With --owner-key and no node, all nodes of that owner get the address.
///
/// The checksum of an Ethereum address is tested. Any other address is text for the operator.
/// Addresses are public, unless the network sets `payouts.hide_addresses`.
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

        let nodes = match node {
            Some(node) if !options.sign.is_sign_only() => {
                return options.source.output.show(&self.submit(&api, &signer, node).await?, payout_address_text);
            }
            Some(node) => return self.write(&api, &signer, &[node]).await,
            // Retired nodes count too: their points wait for the next payout, and must not go to an old address.
            None => options.nodes_where(&api, signer.id(), |_| true).await?,
        };

        if options.sign.is_sign_only() {
            return self.write(&api, &signer, &nodes.iter().map(node_key).collect::<Result<Vec<_>, _>>()?).await;
        }
        self.submit_all(&api, &signer, nodes).await
    }

    fn payload(&self, Validity { cluster, sequence, expires_ms, node }: Validity) -> PayoutAddressPayload {
        let address = self.address.as_ref().map(ToString::to_string);
        PayoutAddressPayload { cluster, sequence, expires_ms, node, address }
    }

    async fn write(&self, api: &ApiClient, signer: &Signer, nodes: &[NodeId]) -> Result<(), Failure> {
        let options = &self.owner.request;
        let mut requests = Vec::new();
        for node in nodes {
            let owner = options.connect(api.clone(), signer.clone(), *node).await?;
            owner.require_owner()?;
            requests.push(owner.prepare(|validity| self.payload(validity))?);
        }
        options.sign.write(&requests, options.source.output).map(drop)
    }

    async fn submit(&self, api: &ApiClient, signer: &Signer, node: NodeId) -> Result<Value, Failure> {
        let owner = self.owner.request.connect(api.clone(), signer.clone(), node).await?;
        owner.require_owner()?;
        Ok(owner.send(None, |validity| self.payload(validity)).await?.unwrap_or_default())
    }

    /// Continues after a refusal, so that one node does not keep the others at an old address.
    async fn submit_all(&self, api: &ApiClient, signer: &Signer, nodes: Vec<NodeView>) -> Result<(), Failure> {
        let mut columns = Columns::new(&["name", "key", "payout address"]);
        let mut results = Vec::new();
        let mut failed = 0;

        for node in &nodes {
            let (cell, result) = match self.submit(api, signer, node_key(node)?).await {
                Ok(answer) => {
                    let Ownership { payout_address, .. } = decode(&answer)?;
                    (field(&payout_address), json!({ "node": node.node, "answer": answer }))
                }
                Err(failure) => {
                    failed += 1;
                    (format!("failed: {}", failure.message), json!({ "node": node.node, "error": failure.to_json() }))
                }
            };
            columns.row([field(&node.name), short(&node.node), cell]);
            results.push(result);
        }

        self.owner.request.source.output.print(&json!({ "results": results }), |_| columns.text("no nodes"))?;
        if failed == 0 {
            return Ok(());
        }
        let message = format!("the request failed for {failed} of {} nodes", nodes.len());
        Err(Failure::new(message, "the others have the change; it is safe to repeat the command"))
    }
}

pub(crate) fn payout_address_text(answer: &Ownership) -> String {
    match &answer.payout_address {
        Some(address) => format!("{} is paid out to {}\n", name(answer), field(address)),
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
