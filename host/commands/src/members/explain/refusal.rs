//! Explains a follower that has never joined. The cluster knows nothing of it, so only its refusal has the cause.

use std::time::Duration;

use api::op;
use api::problem::Code;
use config::{Config, PeerAddress, Role};
use follower::role::messages::{Explanation, explain_admission};
use futures_util::future::join_all;
use kernel::NodeId;
use net::connect::LocalEndpoint;
use net::joining::applicant::token_file;
use net::joining::client::SetupClient;
use net::joining::token::read_invitation;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use tokio::time::timeout;

use crate::failure::Failure;
use crate::options::source::ReadOptions;
use crate::setup::health::local_api;

/// A node that takes longer to answer counts as down.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// Gives `failure` the cause and the remedy of a refusal, if `node` is the follower of the config and the supers refuse it.
pub(super) async fn explain(failure: Failure, node: NodeId, source: &ReadOptions) -> Failure {
    // A private network does not tell a stranger which nodes it knows.
    let is_denied = matches!(failure.fact("status").and_then(serde_json::Value::as_u64), Some(401 | 403));
    if !is_denied && !failure.has_code(Code::UnknownNode) {
        return failure;
    }

    let Some((config, key)) = own_follower(node, source) else { return failure };
    let refusal = match ask_follower(&config, node).await {
        Some(refusal) => Some(refusal),
        None => Box::pin(ask_supers(&config, &key)).await,
    };

    let Some(Explanation { what, remedy }) = refusal else { return failure };
    Failure { code: failure.code, ..Failure::new(format!("the supers refuse this node: {what}"), remedy.to_string()) }
}

fn own_follower(node: NodeId, source: &ReadOptions) -> Option<(Config, NodeKey)> {
    let config = source.connection.with_default_config().selected_config().ok()??;
    let key = NodeKey::load(&config.key_file).ok()?;
    (config.role == Role::Follower && key.id() == node).then_some((config, key))
}

/// A running follower knows its last refusal, whatever the reason.
async fn ask_follower(config: &Config, node: NodeId) -> Option<Explanation> {
    let api = local_api(config).ok()?;
    let status = timeout(ANSWER_TIMEOUT, api.read(op::Status)).await.ok()?.ok()?;
    // Another node may answer on its port.
    let refused = status.own.filter(|_| status.node == node)?.refused?;
    Some(Explanation { what: refused.detail, remedy: refused.hint.into() })
}

/// The supers can also tell a stopped follower whether they would admit its key and its invitation.
async fn ask_supers(config: &Config, key: &NodeKey) -> Option<Explanation> {
    let known = KnownPeers::read_only(&config.data_dir);
    known.set_configured(&config.supers);
    let invitation = read_invitation(&token_file(&config.data_dir), &config.cluster_id).unwrap_or_default();

    let supers = known.supers();
    let answers = supers.iter().map(|to| timeout(ANSWER_TIMEOUT, ask_super(config, key, &known, to, &invitation)));
    join_all(answers).await.into_iter().flatten().flatten().next()
}

async fn ask_super(
    config: &Config,
    key: &NodeKey,
    known: &KnownPeers,
    to: &PeerAddress,
    invitation: &[u8],
) -> Option<Explanation> {
    let from = LocalEndpoint { address: config.connect_from, port: 0 };
    let mut client = SetupClient::connect_from(key, known, to, from).await.ok()?;
    client.describe_with(None, invitation).await.ok()?.not_admitted.map(explain_admission)
}
