//! The steps that all changes by operators share. Each change is a command in the log, and the change log records who
//! made it, when and why.

use api::change::{Changed, EffectiveFrom};
use api::problem::{Code, Problem};
use axum::http::StatusCode;
use kernel::apply::idempotency::request_digest;
use kernel::{Command, Digest, NodeId, OperateIf, OperateOnce, Operation, Rejection, Reply, RoundId, State as Cluster};

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::members::unknown_node;
use crate::policies::etag;
use crate::response::{ChangeResponse, Freshness};

/// Proposes an operator's decision, if all supers know the operation.
///
/// The request's headers select the command. `by.key` is its `Idempotency-Key`, with which a repeat gets the first
/// reply. `tag` is from `If-Match`, with which the kernel refuses the change if the resource has changed.
///
/// A repeat is detected in two ways. By key: before the proposal, the state has a reply for the same key. By name: the
/// proposal has no effect, because the payout, operator or join token exists. The second way needs no key.
pub async fn propose_operation(
    app: &App,
    by: ChangeAuthor,
    reason: String,
    operation: Operation,
) -> Result<Reply, Problem> {
    app.require(operation.feature()).await?;
    if !by.members.is_empty() {
        require_members(app, by.key, by.members.clone()).await?;
    }

    app.part.hub.wait_before(&operation).await?;

    let group = &app.part.group;
    let tag = by.if_match.tag_for(app, &operation).await?;
    let is_about_policies = operation.is_about_policies();
    let operate = by.decide(operation.clone(), reason, group.now_ms());

    // Other requests with the same key wait until this function returns.
    let mut _key_guard = None;
    let command = match (by.key, tag) {
        (Some(key), tag) => {
            _key_guard = Some(app.caches.in_flight.enter(key).await);

            let request = by.request.unwrap_or_else(|| request_digest(&operate.operation, &operate.reason));
            // A key that was used for another request gives a rejection. It is dropped here, because the kernel checks
            // the key again when it applies the command, and rejects it then.
            let first = app.answer_from_state(move |state| state.first_reply(&key, request).ok().flatten()).await?;
            if let Some(first) = first {
                // The key already proves the repeat, so only the error matters: if the first request failed because the
                // name exists with other terms, its repeat must fail too.
                check_repeat_by_name(app, &first, operation).await?;
                by.repeat.set();
                return Ok(first);
            }
            Command::OperateOnce(Box::new(OperateOnce { key, request, tag, operate }))
        }
        (None, Some(tag)) => Command::OperateIf(OperateIf { tag, operate }),
        (None, None) => Command::Operate(operate),
    };

    let reply = match group.propose(command).await? {
        Err(Rejection::Changed { tag }) if is_about_policies => {
            let tag = app.read(Freshness::LOCAL, move |state| etag(tag, state)).await?.body;
            return Err(tag.changed_problem("the resource"));
        }
        reply => reply?,
    };

    if check_repeat_by_name(app, &reply, operation).await? {
        by.repeat.set();
    }
    Ok(reply)
}

/// Whether an operation had no effect because an earlier one has created the same payout, operator or join token.
/// Fails if the earlier one had other terms, such as another minimum for the payout.
async fn check_repeat_by_name(app: &App, reply: &Reply, operation: Operation) -> Result<bool, Problem> {
    if !matches!(reply, Reply::Changed { count: 0 } | Reply::Payout { is_new: false, .. }) {
        return Ok(false);
    }
    Ok(app.read_changed(move |state| state.repeats_operation(&operation)).await??)
}

/// The last settled round when a request with this key was applied; `None` without a key.
pub fn settled_at_request(state: &Cluster, key: Option<Digest>) -> Option<RoundId> {
    key.and_then(|key| state.answered_request(&key)).map(|answered| answered.settled)
}

/// Proposes an operation that takes effect at once, and answers 200 with the number of changes.
pub async fn apply_change(
    app: &App,
    by: ChangeAuthor,
    reason: String,
    operation: Operation,
) -> Result<ChangeResponse<Changed>, Problem> {
    let reply = propose_operation(app, by, reason, operation).await?;
    let Reply::Changed { count } = reply else { return Err(unexpected_reply(&reply)) };
    Ok(ChangeResponse(StatusCode::OK, Changed::new(count)))
}

/// Proposes an operation that takes effect in a later round, and answers 202 with that round.
pub async fn schedule_change(
    app: &App,
    by: ChangeAuthor,
    reason: String,
    operation: Operation,
) -> Result<ChangeResponse<EffectiveFrom>, Problem> {
    let answer = match propose_operation(app, by, reason, operation).await? {
        Reply::From { round, memory_empty, strikes_reset } => {
            EffectiveFrom { round: round.0, memory_empty, strikes_reset, cancelled: None }
        }
        Reply::Cancelled { policy, next } => {
            let cancelled = policy.map(Into::into);
            EffectiveFrom { round: next.0, memory_empty: 0, strikes_reset: 0, cancelled }
        }
        other => return Err(unexpected_reply(&other)),
    };

    Ok(ChangeResponse(StatusCode::ACCEPTED, answer))
}

pub fn require_text(field: &str, text: &str) -> Result<(), Problem> {
    if text.trim().is_empty() {
        return Err(Problem::new(Code::BadJson, format!("{field}: a reason is required for the change log")));
    }
    Ok(())
}

/// Returns an error that names the first node that is not a member. The kernel would reject the change without naming
/// the node. A repeated request gets its first answer, even if the member was forgotten since.
pub async fn require_members(app: &App, key: Option<Digest>, nodes: Vec<NodeId>) -> Result<(), Problem> {
    let missing = app.answer_from_state(move |state| {
        if key.is_some_and(|key| state.answered_request(&key).is_some()) {
            return None;
        }

        let node = nodes.iter().copied().find(|node| !state.members.contains_key(node))?;
        let is_super = state.group.seats.iter().any(|row| row.holder.node == node);
        Some(if is_super { Rejection::WrongRole.into() } else { unknown_node(&node, state) })
    });

    match missing.await? {
        Some(problem) => Err(problem),
        None => Ok(()),
    }
}

/// Logs a reply that has the wrong kind for its command, and returns an internal error.
pub fn unexpected_reply(reply: &Reply) -> Problem {
    tracing::error!(?reply, "unexpected reply to a command");
    Problem::of(Code::Internal)
}
