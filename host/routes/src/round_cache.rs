//! Answers that every visitor reads, and that change only with a settlement.

use api::problem::Problem;
use kernel::RoundId;
use serde::Serialize;
use tokio::sync::Mutex;

use crate::App;
use crate::response::{Freshness, ReadResponse, Rendered};

/// One answer, as of a settled round.
#[derive(Debug, Default)]
pub struct RoundCache(Mutex<Option<(RoundId, Rendered)>>);

impl RoundCache {
    /// Awaits `read` only if no request has done so since the last settlement. Other requests wait for that result.
    pub(crate) async fn get<T: Serialize>(
        &self,
        app: &App,
        freshness: Freshness,
        read: impl Future<Output = Result<ReadResponse<T>, Problem>>,
    ) -> Result<ReadResponse<Rendered>, Problem> {
        let (settled, applied) = app.peek(|state| (state.meta.settled, state.meta.applied)).await?;
        let mut cached = self.0.lock().await;
        let body = match &*cached {
            Some((round, body)) if *round >= settled => body.clone(),
            Some(_) | None => cached.insert((settled, Rendered::json(&read.await?.body))).1.clone(),
        };
        Ok(ReadResponse { freshness, applied, body })
    }
}
