//! What a payload asks for, in plain words.
//!
//! The signer of a file trusts this text and not the machine that wrote the file. So it comes only from the signed bytes,
//! and shows every field; a payload with an unknown or repeated field is refused.

use api::header::{self, Header};
use api::payload::{
    ApprovalPayload, ApproversPayload, ChangeApprovalPayload, ClaimAmount, ClaimPayload, KeyReplacementPayload,
    MaintenanceEndPayload, MaintenancePayload, ObjectionPayload, OwnerPayload, PayoutAddressPayload, RetirementPayload,
    TransferPayload,
};
use api::typed::Typed;
use kernel::Digest;
use kernel::NodeId;
use kernel::base::envelope::{
    APPROVAL_TYPE, APPROVERS_TYPE, CHANGE_APPROVAL_TYPE, CLAIM_TYPE, KEY_REPLACEMENT_TYPE, MAINTENANCE_END_TYPE,
    MAINTENANCE_TYPE, OBJECTION_TYPE, OWNER_TYPE, PAYOUT_ADDRESS_TYPE, RECORD_TYPE, RETIREMENT_TYPE, TRANSFER_TYPE,
};
use kernel::base::limits::{APPROVERS, SETTING_CHANGES};
use kernel::base::plain;
use kernel::model::points::PayoutAddress;
use serde::de::DeserializeOwned;

use crate::client::printable;
use crate::text::{duration_text, pluralize, time};

/// The longest body of a record that is shown as text, bytes.
const SHOWN_BODY_BYTES: usize = 200;

/// A request for people.
#[derive(Clone, Debug)]
pub(super) struct Summary {
    /// One sentence of this program.
    pub title: String,
    /// The fields with their names.
    pub rows: Vec<(&'static str, String)>,
    /// Ms since 1970.
    pub expires_ms: u64,
}

fn parse<P: DeserializeOwned>(payload: &[u8]) -> Result<P, String> {
    config::json_input::parse_object(payload).map_err(|error| error.to_string())
}

fn node_row(node: Option<Typed<NodeId>>) -> (&'static str, String) {
    ("node", node.map_or_else(|| "the node whose key signs".into(), String::from))
}

/// What needs approvals under a list with this `require`.
pub(super) fn scopes_text(require: &[String]) -> String {
    if require.is_empty() { "only policies".into() } else { format!("policies, {}", require.join(", ")) }
}

impl Summary {
    /// The error says what is wrong with the payload.
    pub fn of(payload_type: &str, payload: &[u8]) -> Result<Self, String> {
        Ok(match payload_type {
            CLAIM_TYPE => {
                let ClaimPayload { cluster, sequence, expires_ms, node, amount, to } = parse(payload)?;
                let amount = match amount {
                    ClaimAmount::Exactly(points) => pluralize(&points, "earned point", "earned points"),
                    ClaimAmount::All(_) => "all earned points".into(),
                };
                let rows = vec![
                    node_row(node),
                    ("to wallet", to.map_or_else(|| "that of the key that signs".into(), String::from)),
                ];
                Self::new(
                    format!("Claim {amount} of a node; no payout covers a wallet"),
                    rows,
                    cluster,
                    Some(sequence),
                    expires_ms,
                )
            }
            TRANSFER_TYPE => {
                let TransferPayload { cluster, sequence, expires_ms, to, amount } = parse(payload)?;
                let amount = pluralize(&amount, "point", "points");
                let title = format!("Pay {amount} from the wallet of the key that signs");
                Self::new(title, vec![("to wallet", to.into())], cluster, Some(sequence), expires_ms)
            }
            MAINTENANCE_TYPE => {
                let MaintenancePayload { cluster, sequence, expires_ms, node, start_ms, end_ms, duration_ms } =
                    parse(payload)?;
                let start = start_ms.map_or_else(|| "one round after it is submitted".into(), time);
                let mut rows = vec![node_row(node), ("start", start)];
                rows.extend(end_ms.map(|end_ms| ("end", time(end_ms))));
                rows.extend(duration_ms.map(|duration_ms| ("length", duration_text(duration_ms))));
                Self::new("Declare maintenance of a node", rows, cluster, Some(sequence), expires_ms)
            }
            MAINTENANCE_END_TYPE => {
                let MaintenanceEndPayload { cluster, sequence, expires_ms, node, start_ms } = parse(payload)?;
                let window =
                    start_ms.map_or_else(|| "the active or next one".into(), |ms| format!("from {}", time(ms)));
                let rows = vec![node_row(node), ("window", window)];
                Self::new("End or cancel maintenance of a node", rows, cluster, Some(sequence), expires_ms)
            }
            OBJECTION_TYPE => {
                let ObjectionPayload { cluster, sequence, expires_ms, node, reason } = parse(payload)?;
                let rows = vec![node_row(node), ("reason", reason)];
                Self::new("Object to the last ban or suspension of a node", rows, cluster, Some(sequence), expires_ms)
            }
            RETIREMENT_TYPE => {
                let RetirementPayload { cluster, sequence, expires_ms, node, reason } = parse(payload)?;
                let rows = vec![node_row(node), ("reason", reason)];
                Self::new(
                    "Retire a node permanently; its points need a payout address to be paid",
                    rows,
                    cluster,
                    Some(sequence),
                    expires_ms,
                )
            }
            OWNER_TYPE => {
                let OwnerPayload { cluster, sequence, expires_ms, node, owner } = parse(payload)?;
                let title = "Give a node to a new owner, who alone can then claim its points and retire it";
                Self::new(
                    title,
                    vec![("node", node.into()), ("new owner", owner.into())],
                    cluster,
                    Some(sequence),
                    expires_ms,
                )
            }
            KEY_REPLACEMENT_TYPE => {
                let KeyReplacementPayload { cluster, sequence, expires_ms, node, new_key } = parse(payload)?;
                let title =
                    "Replace the key of a node; the new key gets its wallet, and the old one is refused permanently";
                Self::new(
                    title,
                    vec![("node", node.into()), ("new key", new_key.into())],
                    cluster,
                    Some(sequence),
                    expires_ms,
                )
            }
            PAYOUT_ADDRESS_TYPE => {
                let PayoutAddressPayload { cluster, sequence, expires_ms, node, address } = parse(payload)?;
                // An invalid address could hide characters from the signer.
                let checked = address.as_deref().map(PayoutAddress::parse).transpose();
                checked.map_err(|error| format!("the address: {error}"))?;

                let title = match address {
                    Some(_) => "Send the future payouts of a node to an address",
                    None => "Remove the payout address of a node",
                };
                let rows = [node_row(node)].into_iter().chain(address.map(|address| ("address", address))).collect();
                Self::new(title, rows, cluster, Some(sequence), expires_ms)
            }
            APPROVAL_TYPE => {
                let ApprovalPayload { cluster, expires_ms, slot, policy } = parse(payload)?;
                let title = "Approve a policy: its component with its config";
                Self::new(title, vec![("slot", slot.into()), ("policy", policy.into())], cluster, None, expires_ms)
            }
            CHANGE_APPROVAL_TYPE => {
                let ChangeApprovalPayload { cluster, expires_ms, request, change } = parse(payload)?;
                if change.len() > SETTING_CHANGES {
                    return Err(format!("the change has more than {SETTING_CHANGES} lines"));
                }

                let names = std::iter::once("change").chain(std::iter::repeat(""));
                let rows = names.zip(change).chain([("request", request.to_string())]).collect();
                Self::new("Let an operator make this change once", rows, cluster, None, expires_ms)
            }
            APPROVERS_TYPE => {
                let ApproversPayload { cluster, expires_ms, version, threshold, keys, require } = parse(payload)?;
                if keys.len() > APPROVERS {
                    return Err(format!("the list has more than {APPROVERS} approvers"));
                }

                let title = match threshold {
                    0 => "Let policies and all other changes pass without any approval".into(),
                    _ => format!("Replace the approvers: each approval then needs {threshold} of these {}", keys.len()),
                };
                let approvers = keys.into_iter().map(|key| ("approver", format!("{} {}", key.key, key.name)));
                let rows = approvers
                    .chain([("they approve", scopes_text(&require)), ("version", version.to_string())])
                    .collect();
                Self::new(title, rows, cluster, None, expires_ms)
            }
            RECORD_TYPE => {
                let (Header { cluster, nonce, expires_ms }, body) =
                    header::split(payload).map_err(|error| error.to_string())?;
                let title = format!(
                    "Publish a record of {}; the key that signs pays any fee",
                    pluralize(&body.len(), "byte", "bytes")
                );

                let mut rows = vec![("hash of body", Digest::of(body).to_string())];
                let text = std::str::from_utf8(body).ok().filter(|text| text.len() <= SHOWN_BODY_BYTES);
                rows.extend(text.map(|text| ("body", plain::line(text).into_owned())));
                rows.push(("nonce", plain::line(&nonce).into_owned()));
                Self::new(title, rows, cluster, None, expires_ms)
            }
            _ => return Err(format!("this release cannot show a request of the type `{payload_type}`")),
        })
    }

    fn new(
        title: impl Into<String>,
        mut rows: Vec<(&'static str, String)>,
        cluster: String,
        sequence: Option<u64>,
        expires_ms: u64,
    ) -> Self {
        rows.push(("cluster", cluster));
        rows.extend(sequence.map(|sequence| ("sequence", sequence.to_string())));
        rows.push(("submit before", time(expires_ms)));
        // A long text must not push the other fields off the screen.
        let rows = rows.into_iter().map(|(name, value)| (name, printable(&value))).collect();
        Self { title: title.into(), rows, expires_ms }
    }
}
