//! Caches an answer that every visitor reads, and that changes only with a settlement or a spot check.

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
    /// Returns the cached answer. If it is outdated, one request awaits `read`, and the others wait for that result.
    pub(crate) async fn get<T: Serialize>(
        &self,
        app: &App,
        freshness: Freshness,
        read: impl Future<Output = Result<ReadResponse<T>, Problem>>,
    ) -> Result<ReadResponse<Rendered>, Problem> {
        let (version, applied) =
            app.peek(|state| ((state.rounds.settled, state.checks.spot_checked), state.group.applied)).await?;
        let mut cached = self.0.lock().await;
        let body = match &*cached {
            Some((cached_version, body)) if *cached_version >= version => body.clone(),
            Some(_) | None => {
                // All clients wait for this read, so it runs in the node's name. In this client's name, it would
                // queue behind the client's other requests.
                let response = Requester::default().scope(read).await?;
                let body = Rendered::json(&response.body);
                *cached = Some((version, body.clone()));
                body
            }
        };
        Ok(ReadResponse { freshness, applied, body })
    }
}
