//! The sentences of a validator's self-checks.

use api::action::ActionKind::ListValidators;
use api::hint;
use api::records::records_file_gone_hint;
use api::status::{Alert, AlertCode};

use super::PeerReach;

pub(super) fn file_gone() -> Alert {
    AlertCode::ValidatorFileGone.alert(
        "this validator's file of records was deleted or replaced, so its next start will lack them",
        records_file_gone_hint(),
    )
}

pub(super) fn quorum_unreachable(PeerReach { unreachable, reachable, quorum }: &PeerReach) -> Alert {
    let peers: Vec<String> =
        unreachable.iter().map(|peer| format!("{} at {}", peer.display_name(), peer.address)).collect();
    AlertCode::ValidatorUnreachable.alert(
        format!(
            "this validator cannot reach {}, so it collects only {reachable} of the {quorum} signatures that seal a batch",
            peers.join(", ")
        ),
        hint![
            "if they are down, start them; ",
            ListValidators,
            " on a super shows that. If they run, check the firewalls and routes: each validator must reach the gRPC port \
             of every other one"
        ],
    )
}
