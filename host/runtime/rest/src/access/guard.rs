//! Checks the right of a route before its handler runs, and again while its response is streamed.

use std::io;
use std::task::Poll;
use std::time::Duration;

use api::action::ActionKind;
use api::hint;
use api::operation::Right;
use api::problem::{Code, Problem};
use axum::body::{Body, HttpBody as _};
use axum::http::request::Parts;
use axum::response::Response;
use config::Role;
use futures_util::{FutureExt as _, Stream, StreamExt as _, stream};
use kernel::Digest;
use kernel::model::access::{OperatorError, OperatorRole};
use tokio_util::task::AbortOnDropHandle;

use super::{Caller, OperatorAuth};
use crate::App;
use crate::input::ReadLevel;

/// How often the token of a stream or download is checked again.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Fails unless the client has the right. Returns the operator if the right needs one.
pub(crate) async fn authorize(app: &App, right: Right, parts: &mut Parts) -> Result<Option<OperatorAuth>, Problem> {
    if right.role(app.context.public_reads).is_none() {
        return Ok(None);
    }
    if right == Right::Own && Caller::of(app, parts).await?.key().is_some() {
        return Ok(None);
    }

    require(OperatorAuth::of(app, parts).await?, right).map(Some).map_err(|problem| {
        // Only supers know named operators, so the command line must not advise their tokens elsewhere.
        problem.with("named_tokens", app.context.role == Role::Super)
    })
}

/// Lets a response through only as long as the operator's token is valid.
pub(crate) async fn check_again(
    app: &App,
    operator: OperatorAuth,
    is_read: bool,
    response: Response,
) -> Result<Response, Problem> {
    // The state may have advanced since the check, for example on a super that catches up. For a change, `apply` checks
    // the token again.
    if is_read && let Some(named) = operator.named() {
        OperatorAuth::by_digest(app, named.digest, ReadLevel::Local).await?;
    }

    if response.body().size_hint().exact().is_some() {
        return Ok(response);
    }

    // The body ends with an error, so that a client does not take a part of a download for the whole.
    let cut = |why: Problem| Err(axum::Error::new(io::Error::other(why.detail)));
    Ok(response.map(|body| Body::from_stream(while_valid(app, operator, body.into_data_stream(), cut))))
}

/// Fails unless the client is an operator whose role has the right.
pub(crate) fn require(operator: Option<OperatorAuth>, right: Right) -> Result<OperatorAuth, Problem> {
    let needed = right.role(false).unwrap_or(OperatorRole::Auditor);
    let problem = match operator {
        Some(OperatorAuth::Named(named)) if named.role < needed => {
            let detail =
                format!("this request needs the role {needed}, and {} has the role {}", named.name, named.role);
            Problem { detail, ..OperatorError::Forbidden(needed).into() }.with("role", named.role.name())
        }
        Some(operator) => return Ok(operator),
        None if right == Right::Own => {
            Problem::new(Code::NoToken, "this node answers reads only with a token, because rest.public is false")
                .hint(hint![
                    "a key reads its own nodes and records: send `Authorization: Bearer` with the token from ",
                    ActionKind::NewOwnerToken.in_full(),
                    "; operators use their own token"
                ])
                .with("key_token", true)
        }
        None if right == Right::Read => Problem::new(
            Code::NoToken,
            "this node answers this read only with an operator's token, because rest.public is false",
        ),
        None => Problem::new(Code::NoToken, format!("this request needs the role {needed}, and has no token")),
    };

    Err(problem.with("needs", needed.name()))
}

/// Passes on `items` until the operator's token expires, is revoked or is replaced. `cut` then makes the last item.
pub(crate) fn while_valid<S: Stream + Unpin, F: Fn(Problem) -> S::Item>(
    app: &App,
    operator: OperatorAuth,
    items: S,
    cut: F,
) -> impl Stream<Item = S::Item> + use<S, F> {
    let token = match operator {
        OperatorAuth::Socket => None,
        OperatorAuth::AdminToken(digest) => Some(digest),
        OperatorAuth::Named(named) => Some(named.digest),
    };

    // In a task, because nothing polls the stream while the client does not read.
    let watcher = token.map(|token| AbortOnDropHandle::new(tokio::spawn(wait_until_invalid(app.clone(), token))));
    let mut open = Some((items, watcher));
    stream::poll_fn(move |context| {
        let Some((items, watcher)) = &mut open else { return Poll::Ready(None) };
        let Some(Poll::Ready(why)) = watcher.as_mut().map(|watcher| watcher.poll_unpin(context)) else {
            return items.poll_next_unpin(context);
        };

        open = None;
        Poll::Ready(Some(cut(why.unwrap_or_else(|_| Problem::of(Code::Stopping)))))
    })
}

async fn wait_until_invalid(app: App, token: Digest) -> Problem {
    loop {
        tokio::time::sleep(RECHECK_INTERVAL).await;
        if let Err(why) = OperatorAuth::by_digest(&app, token, ReadLevel::Local).await {
            return why;
        }
    }
}
