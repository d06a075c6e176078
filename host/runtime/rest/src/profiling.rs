//! Profiles of this process, for operators.

#[cfg(feature = "profiler")]
mod recording;

use api::problem::{Code, Problem};
use axum::response::Response;
use serde::Deserialize;
use utoipa::{IntoParams, ToSchema};

use super::input::QueryParams;
#[cfg(feature = "profiler")]
use recording::record;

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
#[into_params(parameter_in = Query)]
pub struct ProfileQuery {
    /// What to sample; the default is `cpu`.
    #[param(inline)]
    kind: Option<ProfileKind>,
    /// The length of the recording; the default is 30.
    #[param(minimum = 1, maximum = 600)]
    seconds: Option<u64>,
}

pub async fn record_profile(QueryParams(query): QueryParams<ProfileQuery>) -> Result<Response, Problem> {
    let seconds = query.seconds.unwrap_or(30);
    if !(1..=MAX_PROFILE_SECONDS).contains(&seconds) {
        return Err(Problem::new(Code::BadQuery, format!("seconds must be from 1 to {MAX_PROFILE_SECONDS}")));
    }
    record(query.kind.unwrap_or_default(), seconds).await
}

#[cfg(not(feature = "profiler"))]
async fn record(_: ProfileKind, _: u64) -> Result<Response, Problem> {
    Err(Problem::new(Code::CannotProfile, "this program has no profiler")
        .hint("run the node with the program `pingward`, or use `perf`"))
}
