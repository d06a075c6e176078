//! The evidence of [lost history](kernel::restore::hold) in a validator's hello.

use api::action::ActionKind;
use api::restore::lost_history_hint;
use kernel::{ClusterId, Command, NodeId, Reply};
use wire::records::ValidatorHello;

use super::Hub;

const JOIN_HINT: &str = "a validator follows a restore automatically if it knows this super. Supers on an old copy \
    of their disks must be restored first. If the cluster was created again, or the refusal lasts, stop the validator, and \
    run `pingward join TOKEN --no-run` in its folder with a new token";

impl Hub {
    /// Handles a validator that names another cluster or incarnation. Returns the reason for its refusal, with the cure.
    pub(super) async fn note_other_incarnation(&self, node: NodeId, named: &str) -> String {
        let group = &self.inner.group;
        let now_ms = group.now_ms();
        let evidence = group.read(|state| {
            self.other_cluster().note(node, named, state);
            state.evidence_in_hello(node, &named.parse::<ClusterId>().ok()?, now_ms)
        });

        let has_evidence = evidence.is_some();
        if let Some(evidence) = evidence {
            let _repeated_with_the_next_hello = group.propose(Command::ValidatorAhead(evidence)).await;
        }

        group.read(|state| {
            let cluster = &state.group.cluster;
            if has_evidence || state.missing_rounds().any(|missing| missing.validator == node) {
                format!(
                    "this super belongs to {cluster}, which has lost history; its operator must run {}",
                    ActionKind::RestoreGroup
                )
            } else {
                format!("this super belongs to {cluster}; {JOIN_HINT}")
            }
        })
    }

    /// Stops records if the cluster lacks the validator's newest batch. Returns false if the group has not decided that.
    pub(super) async fn compare_newest_seal(&self, node: NodeId, hello: &ValidatorHello) -> bool {
        let group = &self.inner.group;
        let now_ms = group.now_ms();
        let evidence = group.read(|state| state.evidence_in_certificate(node, hello.newest_seal.as_deref()?, now_ms));
        let Some(evidence) = evidence else { return true };

        // The proposal would wait for a leader, and with it the validator's hellos to the other supers.
        if group.leadership().borrow().leader.is_none() {
            return false;
        }

        let Ok(Ok(reply)) = group.propose(Command::ValidatorAhead(evidence)).await else { return false };
        if reply == (Reply::Changed { count: 1 }) {
            let hint = lost_history_hint().to_string();
            tracing::error!(validator = %node, hint, "the cluster lacks a sealed batch; records and payouts wait");
        }
        true
    }
}
