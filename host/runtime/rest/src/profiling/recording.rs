//! Records a profile, and streams it to the client.

use super::ProfileKind;
use crate::capacity::blocking;
use api::problem::{Code, Problem};
use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use futures_util::{StreamExt as _, stream};
use profile::{Kind, Recording, StartError, pprof};
use std::io;
use std::time::Duration;
use tokio::sync::oneshot;

pub(super) async fn record(kind: ProfileKind, seconds: u64) -> Result<Response, Problem> {
    let kind = match kind {
        ProfileKind::Cpu => Kind::Cpu,
        ProfileKind::Heap => Kind::Heap,
    };
    let recording = blocking(move || Recording::start(kind)).await?.map_err(|error| {
        let problem = Problem::new(Code::CannotProfile, error.to_string());
        match error {
            StartError::Busy => problem.hint("retry when it is complete").with("retry_ms", 1_000),
            StartError::System(_) => problem.hint("let the node read /proc/self, or use `perf`"),
        }
    })?;
    tracing::info!(?kind, seconds, "recording a profile");

    // The recording has a task of its own, so that it also ends if the client stops reading.
    let (mut sender, result) = oneshot::channel();
    tokio::spawn(async move {
        if tokio::time::timeout(Duration::from_secs(seconds), sender.closed()).await.is_err() {
            tokio::task::spawn_blocking(move || sender.send(pprof::encode(&recording.finish())));
        }
    });

    // Proxies and clients close a connection that is silent for long.
    let progress = stream::iter(1..seconds).then(|second| async move {
        tokio::time::sleep(Duration::from_secs(1)).await;
        Ok(pprof::encode_progress(Duration::from_secs(second)))
    });
    let body = progress.chain(stream::once(async { result.await.map_err(io::Error::other) }));
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], Body::from_stream(body)).into_response())
}
