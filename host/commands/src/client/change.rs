//! Requests that change something. Each has an idempotency key or a signature, so the client can repeat a request whose answer was
//! lost: the change is made once.

use std::time::Duration;

use api::header::random_nonce;
use api::problem::Code;
use futures_util::future::BoxFuture;
use http::Method;
use serde_json::Value;
use tokio::time::sleep;

use super::deadline::while_progressing;
use super::{Answered, ApiClient, RequestBody};
use crate::failure::Failure;
use crate::text::note;

/// How often a request is repeated if no answer arrives.
const REPETITIONS: u32 = 3;
/// Pause before a repetition. The group needs about this time to elect another leader.
const PAUSE: Duration = if cfg!(test) { Duration::from_millis(1) } else { Duration::from_secs(1) };
/// The fact in a [`Failure`] whose request may have been carried out.
const OUTCOME: &str = "outcome";

/// The failure of a request that may have been carried out, because no complete answer arrived.
pub(super) fn no_answer(message: impl Into<String>, hint: impl Into<String>) -> Failure {
    Failure::new(message, hint).with(OUTCOME, "unknown")
}

/// Whether the failed request may have been carried out.
pub fn is_outcome_unknown(failure: &Failure) -> bool {
    let is_lost = failure.more.as_ref().is_some_and(|more| more.contains_key(OUTCOME));
    // A node can answer `stopping` for a record that it has forwarded already.
    is_lost || failure.has_code(Code::OutcomeUnknown) || failure.has_code(Code::Stopping)
}

impl ApiClient {
    /// Sends a change with its idempotency key or a new one, and repeats it if its answer was lost. `time_limit` applies
    /// to the first request, and then to all repetitions together.
    pub(super) fn change(
        &self,
        method: Method,
        route: String,
        body: RequestBody,
        time_limit: Duration,
    ) -> BoxFuture<'_, Result<Value, Failure>> {
        Box::pin(async move { self.send_and_repeat(method, &route, body, time_limit).await })
    }

    async fn send_and_repeat(
        &self,
        method: Method,
        route: &str,
        mut body: RequestBody,
        time_limit: Duration,
    ) -> Result<Value, Failure> {
        if body.idempotency_key.is_none() && !body.omits_key {
            let key = random_nonce()
                .map_err(|error| Failure::new(format!("cannot get random bytes: {error}"), "check this machine"))?;
            body.idempotency_key = Some(key);
        }

        let first = self.exchange_json(method.clone(), route, Some(body.clone()), time_limit).await;
        let lost = match first {
            Ok(Answered { body, is_repeat }) => {
                if is_repeat {
                    note("note: this repeats an earlier request, and has changed nothing");
                }
                return Ok(body);
            }
            Err(failure) if is_outcome_unknown(&failure) => failure,
            Err(failure) => return Err(failure),
        };

        let repeating = Box::pin(async {
            for _ in 0..REPETITIONS {
                sleep(PAUSE).await;
                match self.request_json(method.clone(), route, Some(body.clone()), time_limit).await {
                    // The node is restarting, or there is no leader yet.
                    Err(failure) if is_outcome_unknown(&failure) || is_temporary(&failure) => {}
                    answer => return Some(answer),
                }
            }
            None
        });
        if let Some(Some(answer)) = while_progressing(time_limit, repeating).await {
            return answer;
        }

        let hint = "the request may have been carried out: look at `pingward events --kinds change`, with the same \
             --config or --token-file, before you repeat it";
        Err(Failure { hint: Some(hint.into()), ..lost })
    }
}

/// Whether a repetition can succeed soon. A failure without a code comes from the connection.
fn is_temporary(failure: &Failure) -> bool {
    failure.code.is_none()
        || matches!(failure.known_code(), Some(Code::NoLeader | Code::NotInGroup | Code::NotReady | Code::Busy))
}
