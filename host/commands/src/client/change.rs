//! Requests that change something. Each has an idempotency key or a signature, so the client can repeat a request whose answer was
//! lost: the change is made once.

use std::sync::Once;
use std::time::Duration;

use api::header::random_nonce;
use api::problem::Code;
use api::view::Status;
use http::Method;
use serde::Deserialize;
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
    // Supers before 0.8.0 answer `stopping` also for a command that is in the log.
    is_lost || failure.has_code(Code::OutcomeUnknown) || failure.has_code(Code::Stopping)
}

impl ApiClient {
    /// Sends a change. A new cluster reaches its feature level only in its first round, so a change that needs the level
    /// waits until then.
    pub(super) async fn change(
        &self,
        method: Method,
        route: &str,
        body: RequestBody,
        time_limit: Duration,
    ) -> Result<Value, Failure> {
        let mut may_be_new = true;
        let notice = Once::new();

        loop {
            match self.change_once(method.clone(), route, body.clone(), time_limit).await {
                Err(failure) if may_be_new && failure.has_code(Code::Unsupported) => {}
                answer => return answer,
            }

            // The first round may have ended since the refusal, so one more attempt follows in any case.
            may_be_new = self.read::<Status>("/v1/status").await.is_ok_and(|status| status.round < Some(2));
            if may_be_new {
                notice.call_once(|| note("waiting for the end of the cluster's first round"));
                sleep(PAUSE).await;
            }
        }
    }

    /// Sends a change with its idempotency key or a new one, and repeats it if its answer was lost. `time_limit` applies
    /// to the first request, and then to all repetitions together.
    async fn change_once(
        &self,
        method: Method,
        route: &str,
        mut body: RequestBody,
        time_limit: Duration,
    ) -> Result<Value, Failure> {
        if body.idempotency_key.is_none() && !body.omits_key {
            let key = random_nonce()
                .map_err(|error| Failure::new(format!("cannot get random bytes: {error}"), "check this machine"))?;
            // By the prefix, a super tells these keys from those of earlier commands, which it must not take seriously.
            body.idempotency_key = Some(format!("cli-{key}"));
        }

        let first = self.exchange_json(method.clone(), route, Some(body.clone()), time_limit).await;
        let lost = match first {
            Ok(Answered { body, is_repeat }) => {
                if is_repeat {
                    note("note: this repeats an earlier request, and has changed nothing");
                }
                return Ok(body);
            }
            // The supers are being upgraded, or the cluster is new. The request had no effect.
            Err(failure) if failure.has_code(Code::KeysUnsupported) => {
                body.idempotency_key = None;
                return self.request_json(method, route, Some(body), time_limit).await;
            }
            Err(failure) if is_outcome_unknown(&failure) => failure,
            Err(failure) => return Err(failure),
        };

        let repeating = Box::pin(async {
            for _ in 0..REPETITIONS {
                sleep(PAUSE).await;
                if !self.supports_keys().await {
                    continue;
                }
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

        let hint =
            "the request may have been carried out: look at `pingward events --kinds change` before you repeat it";
        Err(Failure { hint: Some(hint.into()), ..lost })
    }

    /// Whether the node knows idempotency keys. Older releases ignore them, and would make the change twice.
    async fn supports_keys(&self) -> bool {
        // The API's rows are constants, which cannot be read from JSON.
        #[derive(Deserialize)]
        struct Table {
            problems: Vec<Row>,
        }
        #[derive(Deserialize)]
        struct Row {
            code: String,
        }
        let table = self.read::<Table>("/v1/problems").await;
        table.is_ok_and(|table| table.problems.iter().any(|row| Code::parse(&row.code) == Some(Code::KeysUnsupported)))
    }
}

/// Whether a repetition can succeed soon. A failure without a code comes from the connection.
fn is_temporary(failure: &Failure) -> bool {
    failure.code.is_none()
        || matches!(failure.known_code(), Some(Code::NoLeader | Code::NotInGroup | Code::NotReady | Code::Busy))
}
