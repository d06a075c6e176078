//! The answers to signed requests as text.

use api::approvals::{ApproverView, ApproversView, ChangeRequestView, PolicyApproved};
use kernel::base::envelope::{
    APPROVAL_TYPE, APPROVERS_TYPE, CHANGE_APPROVAL_TYPE, CLAIM_TYPE, KEY_REPLACEMENT_TYPE, MAINTENANCE_END_TYPE,
    MAINTENANCE_TYPE, OBJECTION_TYPE, OWNER_TYPE, PAYOUT_ADDRESS_TYPE, RECORD_TYPE, RETIREMENT_TYPE, TRANSFER_TYPE,
};
use serde_json::Value;

use super::summary::scopes_text;
use crate::client::decode;
use crate::failure::Failure;
use crate::members::{maintenance, object, owner as keys, payout_address, retire};
use crate::points::{claim, transfer};
use crate::records::submission::receipt_text;
use crate::text::{Columns, field, pairs, time};

/// The text that the command which prepared the request would have printed.
pub(super) fn answer_text(payload_type: &str, answer: &Value) -> Result<String, Failure> {
    Ok(match payload_type {
        CLAIM_TYPE => claim::claim_text(&decode(answer)?),
        TRANSFER_TYPE => transfer::transfer_text(&decode(answer)?),
        MAINTENANCE_TYPE | MAINTENANCE_END_TYPE => maintenance::node_text(&decode(answer)?),
        OBJECTION_TYPE => object::objection_text(&decode(answer)?),
        RETIREMENT_TYPE => retire::retirement_text("the node", &decode(answer)?),
        OWNER_TYPE => keys::owner_text(&decode(answer)?),
        KEY_REPLACEMENT_TYPE => keys::replacement_text(&decode(answer)?, None),
        PAYOUT_ADDRESS_TYPE => payout_address::payout_address_text(&decode(answer)?),
        APPROVAL_TYPE => approval_text(&decode(answer)?),
        CHANGE_APPROVAL_TYPE => change_request_text(&decode(answer)?),
        APPROVERS_TYPE => approvers_text(&decode(answer)?),
        RECORD_TYPE => receipt_text(&decode(answer)?),
        _ => format!("{answer:#}\n"),
    })
}

fn names(approvers: &[ApproverView]) -> String {
    field(&approvers.iter().map(|approver| approver.name.clone()).collect::<Vec<_>>())
}

/// A request with its approvals.
pub fn change_request_text(request: &ChangeRequestView) -> String {
    let approvals = &request.approvals;
    let state = match &request.void {
        Some(cause) => format!("the request is void, because {}; an operator must ask again", field(cause)),
        None if approvals.approved => "an operator can repeat the change now".into(),
        None => "it needs more".into(),
    };

    pairs(&[
        ("request", field(&request.number)),
        ("change", field(&request.change.first().cloned())),
        ("approvals", format!("{} of {}: {state}", approvals.signed.len(), approvals.threshold)),
        ("signed", names(&approvals.signed)),
        ("not signed", names(&approvals.missing)),
        ("expires", time(request.expires_ms)),
    ])
}

/// A policy with its approvals.
pub fn approval_text(answer: &PolicyApproved) -> String {
    let approvals = &answer.approvals;
    let state = if approvals.approved { "it can be activated" } else { "it cannot be activated yet" };
    pairs(&[
        ("slot", field(&answer.slot)),
        ("policy", field(&answer.digest)),
        ("name", field(&answer.name)),
        ("approvals", format!("{} of {}: {state}", approvals.signed.len(), approvals.threshold)),
        ("signed", names(&approvals.signed)),
        ("not signed", names(&approvals.missing)),
    ])
}

/// The list of approvers.
pub fn approvers_text(answer: &ApproversView) -> String {
    let next = format!("the next list has the version {}\n", answer.next_version);
    if answer.threshold == 0 {
        return format!("policies need no approval\n{next}");
    }

    let mut columns = Columns::new(&["name", "key"]);
    answer.keys.iter().for_each(|approver| columns.row([approver.name.clone(), field(&approver.key)]));
    let requests: String =
        answer.requests.iter().map(|request| format!("\n{}", change_request_text(request))).collect();

    let threshold = answer.threshold;
    let keys = columns.text("no keys");
    let scopes = field(&scopes_text(&answer.require));
    format!("a policy needs the approval of {threshold} of these keys\n{keys}they approve {scopes}\n{next}{requests}")
}
