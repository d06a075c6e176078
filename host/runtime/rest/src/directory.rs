//! The directory of supers and validators. A client may read it with any key, as it may over gRPC.

use std::sync::Arc;

use api::directory::Directory;
use api::problem::{Code, Problem};
use axum::Json;
use axum::extract::State;
use axum::response::Response;

use crate::App;

/// The directory in an envelope with a super's signature.
pub async fn directory(State(app): State<App>) -> Result<Response, Problem> {
    Arc::clone(&app.context.part).signed_directory(&app).await
}

/// The directory as plain JSON, without a signature.
pub async fn validator_keys(State(app): State<App>) -> Result<Json<Directory>, Problem> {
    known_directory(&app).await.map(Json)
}

pub(crate) async fn known_directory(app: &App) -> Result<Directory, Problem> {
    let directory = Arc::clone(&app.context.part).directory(app).await?;
    directory.ok_or_else(|| Problem::new(Code::NoSuper, "this node has not received a directory from a super yet"))
}
