//! Reads with the key of a node or owner, where a super shows more to that key than to others.

use std::sync::Arc;
use std::time::Duration;

use api::key_token::{KeyToken, Scope};
use api::op;
use api::operation::Operation as _;
use http::Method;
use net::keys::NodeKey;
use parking_lot::Mutex;
use serde::Deserialize;
use tokio::time::Instant;

use super::ApiClient;
use super::response::{collect, decode, parse_response};
use super::signed::SIGNED_VALIDITY_MS;
use crate::access::signed::Signer;
use crate::failure::Failure;

/// A token is replaced after half of its life.
const RENEW_AFTER: Duration = Duration::from_millis(SIGNED_VALIDITY_MS / 2);

/// When the super was last asked, and the token if it wants one.
type Latest = Option<(Instant, Option<String>)>;

/// A key, and its token for one super. Clones share the token.
#[derive(Clone, Debug)]
pub(super) struct ReaderKey {
    key: Arc<NodeKey>,
    scope: Scope,
    latest: Arc<Mutex<Latest>>,
}

/// The part of `/v1/whoami` that a token needs.
#[derive(Deserialize)]
struct Wanted {
    wants_key: bool,
    cluster: String,
    time_ms: u64,
}

/// The text of a token with which a key reads in a cluster.
pub(crate) fn key_token(key: &NodeKey, cluster: &str, scope: Scope, expires_ms: u64) -> String {
    KeyToken::new(key.id(), cluster, scope, expires_ms, |payload_type, payload| key.sign(payload_type, payload))
        .to_string()
}

impl ApiClient {
    /// Lets a private key sign the reads of a client that has no token.
    pub fn reading_as(self, signer: &Signer) -> Self {
        self.reading_within(Scope::Everything, signer)
    }

    pub(crate) fn reading_within(self, scope: Scope, signer: &Signer) -> Self {
        let Signer::Key(key) = signer else { return self };
        Self { key: Some(ReaderKey { key: Arc::new(NodeKey::clone(key)), scope, latest: Arc::default() }), ..self }
    }

    /// The token for a read; `None` without a key, or if the super shows everything without one.
    pub(super) async fn current_key_token(&self) -> Result<Option<String>, Failure> {
        let Some(ReaderKey { key, scope, latest }) = &self.key else { return Ok(None) };
        let known = latest.lock().clone();
        if let Some((_, token)) = known.filter(|(asked, _)| asked.elapsed() < RENEW_AFTER) {
            return Ok(token);
        }

        let response = self.send_once(Method::GET, op::WhoAmI::PATH, None, &[], None).await?;
        let answer = parse_response(response.status().as_u16(), &collect(response).await?);
        let wanted = match answer {
            // A node that does not know its cluster or the time sends null, and can check no token.
            Ok(answer) => decode::<Wanted>(&answer).ok().filter(|wanted| wanted.wants_key),
            // The read may work without a token. The next one asks again, because the failure may not last.
            Err(failure) => {
                tracing::debug!(why = failure.message, "cannot find out whether the node wants a key's token");
                return Ok(None);
            }
        };

        let token = wanted
            .map(|wanted| key_token(key, &wanted.cluster, *scope, wanted.time_ms.saturating_add(SIGNED_VALIDITY_MS)));
        *latest.lock() = Some((Instant::now(), token.clone()));
        Ok(token)
    }
}
