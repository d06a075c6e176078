//! What a signed request reads from the cluster before it is built.

use api::op;
use api::payload::{All, ClaimAmount, ClaimPayload};
use api::points::AccountView;
use api::problem::Code;
use api::status::Status;
use futures_util::future::BoxFuture;
use kernel::{Amount, ClusterId, NodeId};
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;
use serde::Deserialize;
use serde_json::Value;

use super::ApiClient;
use super::change::is_outcome_unknown;
use crate::access::signed::sign_and_submit;
use crate::failure::Failure;

/// How long a request is valid that is submitted at once: long enough for clocks that differ, but short enough that a
/// delayed request is not carried out hours later.
pub(super) const SIGNED_VALIDITY_MS: u64 = 10 * 60 * 1_000;

/// The parts of a signed payload that come from the cluster: its id and its time. The time is read from a node, because
/// this machine's clock may be wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SigningContext {
    /// The cluster, `id#genesis`.
    pub cluster: ClusterId,
    /// The cluster's time, ms since 1970.
    pub now_ms: u64,
    /// Whether the user has chosen the sequence, and so may be repeating an earlier request.
    pub may_repeat: bool,
}

impl SigningContext {
    /// Reads the id and the time from a node.
    pub fn fetch(api: &ApiClient) -> BoxFuture<'_, Result<Self, Failure>> {
        /// The part of `/v1/whoami` that a node with private reads shows to everybody.
        #[derive(Deserialize)]
        struct Public {
            cluster: Option<String>,
            time_ms: Option<u64>,
        }

        Box::pin(async move {
            let status = match unless_private(api.read(op::Status).await)? {
                Some(status) => status,
                None => {
                    let Public { cluster, time_ms } = api.read_part(op::WhoAmI).await?;
                    Status { cluster, time_ms, ..Status::default() }
                }
            };
            Self::of(&status, system_time_ms())
        })
    }

    /// Reads the id and the time from a node's status. `machine_ms` is this machine's time. It is used only if the
    /// node does not know the cluster's time.
    pub(crate) fn of(status: &Status, machine_ms: u64) -> Result<Self, Failure> {
        let cluster = status.cluster.as_ref().and_then(|cluster| cluster.parse().ok());
        let cluster = cluster.ok_or_else(|| {
            Failure::new(
                "the node does not know its cluster yet",
                "wait until it is connected, or ask a super with --api URL",
            )
        })?;

        Ok(Self { cluster, now_ms: status.time_ms.unwrap_or(machine_ms), may_repeat: false })
    }

    /// Notes the sequence that the user has chosen, if any.
    pub(crate) fn given(self, sequence: Option<u64>) -> Self {
        Self { may_repeat: sequence.is_some(), ..self }
    }

    /// The default sequence: the cluster's time, or `next`, the lowest free sequence, if that is higher.
    pub(crate) fn sequence(&self, next: Option<u64>) -> u64 {
        self.now_ms.max(next.unwrap_or(0))
    }

    pub(crate) const fn expires_ms(&self) -> u64 {
        self.now_ms.saturating_add(SIGNED_VALIDITY_MS)
    }
}

/// `None` if the read needs a token. Owners have none, and can still sign their requests.
pub(crate) fn unless_private<T>(answer: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match answer {
        Err(failure) if failure.has_code(Code::NoToken) => Ok(None),
        answer => answer.map(Some),
    }
}

/// A key's account; `None` if the cluster does not know the key, or does not show it.
pub fn account(api: &ApiClient, key: NodeId) -> BoxFuture<'_, Result<Option<AccountView>, Failure>> {
    Box::pin(async move {
        match api.read(op::Account(key)).await {
            Err(failure) if failure.has_code(Code::UnknownAccount) => Ok(None),
            answer => unless_private(answer),
        }
    })
}

/// Claims a node's earned points into its own wallet, signed with its key. The demo does that without a command line.
pub fn claim<'a>(api: &'a ApiClient, key: &'a NodeKey, amount: Amount) -> BoxFuture<'a, Result<Value, Failure>> {
    Box::pin(async move {
        let signing = SigningContext::fetch(api).await?;
        let sequence = signing.sequence(account(api, key.id()).await?.and_then(|account| account.next_sequence));

        let payload = |expires_ms| claim_payload(&signing.cluster, sequence, expires_ms, amount, None);
        sign_and_submit(api, &signing, &[key.clone().into()], payload).await
    })
}

/// Adds the `command` that repeats a claim or a transfer with its sequence. With another one, it could be paid twice.
///
/// That holds after a refusal for too few points too. The client may have sent a copy to a super that did not answer, and
/// that copy is paid if the points arrive before it expires.
pub(crate) fn with_repetition(failure: Failure, sequence: u64, command: &str) -> Failure {
    let hint = if is_outcome_unknown(&failure) {
        format!("repeat it with `{command}`: it is carried out once")
    } else if let Some(Code::Insufficient | Code::NothingToPay) = failure.known_code() {
        format!("{}. This command repeats it: `{command}`", failure.hint.as_deref().unwrap_or("add points"))
    } else {
        return failure;
    };
    Failure { hint: Some(hint), ..failure }.with("sequence", sequence)
}

/// A claim of the signer's own points.
pub(crate) fn claim_payload(
    cluster: &ClusterId,
    sequence: u64,
    expires_ms: u64,
    amount: Amount,
    to: Option<NodeId>,
) -> ClaimPayload {
    let amount = match amount {
        Amount::All => ClaimAmount::All(All::All),
        Amount::Exactly(points) => ClaimAmount::Exactly(points),
    };

    let cluster = cluster.to_string();
    let to = to.map(Into::into);
    ClaimPayload { cluster, sequence, expires_ms, node: None, amount, to }
}
