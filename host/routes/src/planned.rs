//! Changes whose operation a super computes from the request and the state: a sync, a table of labels, and the
//! return of a payout.
//!
//! A repeated request finds a changed state, and would give another operation. So a repeat is recognised by the digest
//! of the request, and not by that of its operation.

use api::problem::{Code, Problem};
use kernel::{Digest, Operation, Rejection, Reply, State};
use serde::Serialize;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::propose_operation;

/// The author and the reason of a planned change.
pub struct PlannedChange {
    by: ChangeAuthor,
    reason: String,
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
        // An idempotency key stands for one command, so a dry run drops it.
        let mut by = ChangeAuthor { key: by.key.filter(|_| !dry_run), ..by };
        if by.key.is_some() {
            let digest = app.capacity.lists.run(app.capacity_timeout(), move || json_digest(&request)).await?;
            by.request = Some(digest.map_err(|_| Problem::of(Code::Internal))?);
        }

        Ok(Self { by, reason })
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

    pub async fn propose(&self, app: &App, operation: Operation) -> Result<Reply, Problem> {
        propose_operation(app, self.by.clone(), self.reason.clone(), operation).await
    }
}

fn json_digest(request: &impl Serialize) -> Result<Digest, serde_json::Error> {
    let json = serde_json::to_vec(request)?;
    Ok(Digest::of(&json))
}
