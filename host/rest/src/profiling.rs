//! Profiles of this process, for operators.

use std::io;
use std::time::Duration;

use api::problem::{Code, Problem};
use axum::body::Body;
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use futures_util::{StreamExt as _, stream};
use profile::{Kind, Recording, StartError, pprof};
use serde::Deserialize;
use tokio::sync::oneshot;
use utoipa::{IntoParams, ToSchema};

use super::access::OperatorAuth;
use super::capacity::blocking;
use super::input::QueryParams;

/// The longest recording.
pub const MAX_PROFILE_SECONDS: u64 = 600;

/// What a profile samples.
#[derive(Clone, Copy, Debug, Default, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ProfileKind {
    /// Processor time.
    #[default]
    Cpu,
    /// Memory that is allocated during the recording.
    Heap,
}

/// The parameters of a recording.
#[derive(Clone, Copy, Debug, Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct ProfileQuery {
    /// What to sample; the default is `cpu`.
    #[param(inline)]
    kind: Option<ProfileKind>,
    /// The length of the recording; the default is 30.
    #[param(minimum = 1, maximum = 600)]
    seconds: Option<u64>,
}

/// Records a profile of this node, in the format of pprof.
///
/// The body is complete after `seconds`. Closing the connection ends the recording.
#[utoipa::path(get, path = "/v1/profile", tag = "cluster", params(ProfileQuery),
    responses((status = 200, content_type = "application/octet-stream", body = Vec<u8>),
        (status = 409, description = "cannot_profile")),
    security(("token" = [])))]
pub async fn record_profile(
    _: OperatorAuth,
    QueryParams(query): QueryParams<ProfileQuery>,
) -> Result<Response, Problem> {
    let seconds = query.seconds.unwrap_or(30);
    if !(1..=MAX_PROFILE_SECONDS).contains(&seconds) {
        return Err(Problem::new(Code::BadQuery, format!("seconds must be from 1 to {MAX_PROFILE_SECONDS}")));
    }
    let kind = match query.kind.unwrap_or_default() {
        ProfileKind::Cpu => Kind::Cpu,
        ProfileKind::Heap => Kind::Heap,
    };
    let recording = blocking(move || Recording::start(kind)).await?.map_err(|error| {
        Problem::new(Code::CannotProfile, error.to_string()).hint(match error {
            StartError::Busy => "retry when it is complete",
            StartError::System(_) => "let the node read /proc/self, or use `perf`",
        })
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
