//! The status of this node.

use std::sync::Arc;

use api::json as view;
use api::problem::Problem;
use api::status::Status;
use axum::extract::State;
use axum::response::Response;
use kernel::ProtocolVersion;
use serde::Deserialize;
use utoipa::IntoParams;

use super::input::{QueryParams, ReadLevel};
use crate::access::Addresses;
use crate::{App, Context};

/// Parameters of the status.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct StatusQuery {
    /// Has no effect on this route: the response contains what this node knows at the moment.
    #[allow(dead_code, reason = "other reads have this parameter, so clients may send it")]
    pub read: Option<ReadLevel>,
}

pub async fn status(
    State(app): State<App>,
    addresses: Addresses,
    QueryParams(_): QueryParams<StatusQuery>,
) -> Result<Response, Problem> {
    Arc::clone(&app.context.part).status(&app, common_status(&app.context), addresses).await
}

fn common_status(context: &Context) -> Status {
    Status {
        node: context.node.into(),
        name: view::non_empty(&context.name),
        role: context.role.into(),
        version: env!("CARGO_PKG_VERSION").into(),
        protocol: ProtocolVersion::OURS.to_string(),
        cluster: None,
        leader: None,
        round: None,
        suspect: None,
        uptime_ms: context.uptime_ms(),
        time_ms: None,
        record_fee: None,
        group: None,
        own: None,
        validator: None,
        kept: None,
    }
}
