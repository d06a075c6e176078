//! Changes whose operation a super computes from the request and the state: a sync, a table of labels, and the
//! return of a payout.
//!
//! A repeated request finds a changed state, and would give another operation. So a repeat is recognised by the digest
//! of the request, and not by that of its operation.

use api::problem::{Code, Problem};
use kernel::{Digest, Feature, Operation, Rejection, Reply, State};
use serde::Serialize;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::propose_operation;

/// The author and the reason of a planned change, which apply to each of its operations.
pub struct PlannedChange {
    by: ChangeAuthor,
    reason: String,
    /// Whether all supers accept the change as one command. Those of earlier releases need a large one in parts.
    pub is_whole: bool,
}

impl PlannedChange {
    /// `request` has the parameters of the path, and the body.
    pub async fn new(
        app: &App,
        by: ChangeAuthor,
        reason: String,
        dry_run: bool,
        request: impl Serialize + Send + 'static,
    ) -> Result<Self, Problem> {
        let is_whole = app.has(Feature::AtomicPlans).await?;
        // An idempotency key stands for one command, so a dry run and a change in parts drop it. Parts are safe to
        // repeat without a key, because the new plan has only the parts that are left.
        let mut by = ChangeAuthor { key: by.key.filter(|_| is_whole && !dry_run), ..by };
        if by.key.is_some() {
            let digest = app.capacity.lists.run(app.capacity_timeout(), move || json_digest(&request)).await?;
            by.request = Some(digest.map_err(|_| Problem::of(Code::Internal))?);
        }

        Ok(Self { by, reason, is_whole })
    }

    /// The reply that this request has got before, if it is a repeat.
    pub fn first_reply(&self, state: &State) -> Result<Option<Reply>, Rejection> {
        let (Some(key), Some(request)) = (self.by.key, self.by.request) else { return Ok(None) };

        let first = state.first_reply(&key, request)?;
        if first.is_some() {
            self.by.repeat.set();
        }
        Ok(first)
    }

    /// Proposes the operations in order, and returns the last reply.
    pub async fn propose(&self, app: &App, parts: Vec<Operation>) -> Result<Option<Reply>, Problem> {
        let count = parts.len();
        let mut last = None;
        for (done, part) in parts.into_iter().enumerate() {
            let reply = propose_operation(app, self.by.clone(), self.reason.clone(), part).await;
            last = Some(reply.map_err(|problem| interrupted(problem, done, count))?);
        }
        Ok(last)
    }
}

fn json_digest(request: &impl Serialize) -> Result<Digest, serde_json::Error> {
    let json = serde_json::to_vec(request)?;
    Ok(Digest::of(&json))
}

/// An error after the first part must not claim that nothing was done.
fn interrupted(problem: Problem, done: usize, count: usize) -> Problem {
    if done == 0 {
        return problem;
    }
    let detail =
        format!("the change is applied up to part {done} of {count}; the next part failed: {}", problem.detail);
    Problem { detail, ..problem }.hint("repeat the same change to apply the rest; nothing is applied twice")
}
