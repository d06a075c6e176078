//! Clients write payloads with the types of `api`, and the kernel reads them. Both must agree on every field.

use api::json::to_json;
use api::payload::{
    ApprovalPayload, ApproverKey, ApproversPayload, ClaimAmount, ClaimPayload, KeyReplacementPayload,
    MaintenanceEndPayload, MaintenancePayload, ObjectionPayload, OwnerPayload, Payload, PayoutAddressPayload,
    RetirementPayload, TransferPayload,
};
use kernel::model::access::Proof;
use kernel::model::approvals::{Approver, Approvers, Scope};
use kernel::model::members::OwnerAction;
use kernel::model::policies::Slot;
use kernel::{Amount, ClusterId, Command, Digest, Genesis};
use test_support::openapi::{check_value, schema};

use super::rig::{id, key, sign};

fn lab() -> ClusterId {
    ClusterId { id: "lab".into(), genesis: Genesis([7; 16]) }
}

fn proof<P: Payload>(signers: &[u8], payload: &P) -> Proof {
    let (name, json) = (std::any::type_name::<P>().rsplit(':').next().unwrap(), to_json(payload));
    check_value(name, &schema(name), &json);
    sign::<P>(signers, &json).to_proof(P::KIND.payload_type, P::KIND.signatures).unwrap()
}

fn read<P: Payload>(signers: &[u8], payload: &P) -> Command {
    proof(signers, payload).command(P::KIND.payload_type, &lab(), 0, None).unwrap()
}

#[test]
fn the_kernel_reads_claims_and_transfers_as_clients_write_them() {
    let (cluster, sequence, expires_ms) = (lab().to_string(), 7, 9);
    let (node, amount, to) = (Some(id(1)), ClaimAmount::Exactly(5), Some(id(3)));
    let payload = ClaimPayload {
        cluster: cluster.clone(),
        sequence,
        expires_ms,
        node: node.map(Into::into),
        amount,
        to: to.map(Into::into),
    };
    let Command::Claim(claim) = read(&[2], &payload) else { panic!("no claim") };
    assert_eq!((claim.node, claim.to, claim.amount), (key(1).id(), key(3).id(), Amount::Exactly(5)));
    assert_eq!((claim.sequence, claim.expires_ms), (7, 9));

    let own = ClaimPayload { node: None, to: None, ..payload };
    assert!(to_json(&own).get("node").is_none(), "the signer is the node");
    let Command::Claim(claim) = read(&[2], &own) else { panic!("no claim") };
    assert_eq!((claim.node, claim.to), (key(2).id(), key(2).id()));

    let payload = TransferPayload { cluster, sequence, expires_ms, to: id(3).into(), amount: 5 };
    let Command::Transfer(moved) = read(&[2], &payload) else { panic!("no transfer") };
    assert_eq!((moved.from, moved.to, moved.amount, moved.sequence), (key(2).id(), key(3).id(), 5, 7));
}

#[test]
fn the_kernel_reads_the_requests_of_owners_as_clients_write_them() {
    macro_rules! request {
        ($signers:expr, $payload:ident { $($field:ident: $value:expr),* }) => {
            read(&$signers, &$payload { cluster: lab().to_string(), sequence: 7, expires_ms: 9, $($field: $value),* })
        };
    }
    let (node, reason) = (|| Some(id(1)), || "why".to_owned());
    for (command, action) in [
        (
            request!(
                [2],
                MaintenancePayload {
                    node: node().map(Into::into),
                    start_ms: Some(3),
                    end_ms: Some(8),
                    duration_ms: None
                }
            ),
            OwnerAction::DeclareMaintenance { start_ms: Some(3), duration_ms: 5 },
        ),
        (
            request!([1], MaintenancePayload { node: None, start_ms: None, end_ms: None, duration_ms: Some(4) }),
            OwnerAction::DeclareMaintenance { start_ms: None, duration_ms: 4 },
        ),
        (
            request!([2], MaintenanceEndPayload { node: node().map(Into::into), start_ms: Some(3) }),
            OwnerAction::EndMaintenance { start_ms: Some(3) },
        ),
        (
            request!([2], ObjectionPayload { node: node().map(Into::into), reason: reason() }),
            OwnerAction::Object { reason: reason() },
        ),
        (
            request!([2], RetirementPayload { node: node().map(Into::into), reason: reason() }),
            OwnerAction::Retire { reason: reason() },
        ),
        (
            request!([2], PayoutAddressPayload { node: node().map(Into::into), address: Some("IBAN".into()) }),
            OwnerAction::SetPayoutAddress { address: Some("IBAN".into()) },
        ),
        (
            request!([1], PayoutAddressPayload { node: None, address: None }),
            OwnerAction::SetPayoutAddress { address: None },
        ),
        (
            request!([1, 2], OwnerPayload { node: id(1).into(), owner: id(2).into() }),
            OwnerAction::SetOwner { owner: key(2).id() },
        ),
        (
            request!([3, 2], KeyReplacementPayload { node: id(1).into(), new_key: id(3).into() }),
            OwnerAction::ReplaceKey { new_key: key(3).id() },
        ),
    ] {
        let Command::Owner(request) = command else { panic!("no request for {action:?}") };
        assert_eq!((request.node, request.sequence, request.expires_ms, request.action), (key(1).id(), 7, 9, action));
    }
}

#[test]
fn the_kernel_reads_approvals_and_approvers_as_clients_write_them() {
    let (cluster, policy) = (lab().to_string(), Digest::of(b"policy"));
    let payload =
        ApprovalPayload { cluster: cluster.clone(), expires_ms: 9, slot: Slot::Ban.into(), policy: policy.into() };
    let Command::Approve(approval) = read(&[1, 2], &payload) else { panic!("no approval") };
    assert_eq!((approval.slot, approval.subject, approval.expires_ms), (Some(Slot::Ban), policy, 9));

    let keys = vec![ApproverKey { name: "ada".into(), key: id(1).into() }];
    let require = vec!["payouts".into()];
    let list = proof(&[1], &ApproversPayload { cluster, expires_ms: 9, version: 2, threshold: 1, keys, require });
    let keys = vec![Approver { name: "ada".into(), key: key(1).id() }];
    assert_eq!(
        list.approvers(&lab()),
        Ok((Approvers { version: 2, threshold: 1, keys, scopes: Some(vec![Scope::Payouts]) }, 9))
    );
}
