//! Answers that every visitor reads, and that change only with a settlement or a spot check.

use api::problem::Problem;
use kernel::{LogIndex, RoundId};
use rest::requester::Requester;
use serde::Serialize;
use tokio::sync::Mutex;

use crate::App;
use crate::response::{Freshness, ReadResponse, Rendered};

/// The last settled round, and the log index of the last spot checks.
type Version = (RoundId, Option<LogIndex>);

/// One answer, with the version that it shows.
#[derive(Debug, Default)]
pub struct RoundCache(Mutex<Option<(Version, Rendered)>>);

impl RoundCache {
    /// Awaits `read` only if no request has done so for this version. Other requests wait for that result.
    pub(crate) async fn get<T: Serialize>(
        &self,
        app: &App,
        freshness: Freshness,
        read: impl Future<Output = Result<ReadResponse<T>, Problem>>,
    ) -> Result<ReadResponse<Rendered>, Problem> {
        let (version, applied) =
            app.peek(|state| ((state.meta.settled, state.meta.spot_checked), state.meta.applied)).await?;
        let mut cached = self.0.lock().await;
        let body = match &*cached {
            Some((stored, body)) if *stored >= version => body.clone(),
            Some(_) | None => {
                // All clients wait for this read, so it must not queue behind the other reads of one of them.
                let read = Requester::default().scope(read).await?;
                cached.insert((version, Rendered::json(&read.body))).1.clone()
            }
        };
        Ok(ReadResponse { freshness, applied, body })
    }
}
