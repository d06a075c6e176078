//! The directory of supers and validators. Every key may read it, as it may over gRPC.

use std::sync::Arc;

use api::directory::Directory;
use api::envelope::Envelope;
use api::problem::{Code, Problem};
use axum::Json;
use axum::extract::State;
use axum::response::Response;

use crate::App;

/// Returns the addresses of supers and validators, and the keys that may sign records.
///
/// The response is a DSSE envelope signed by the super. Its payload is a Directory, type
/// `application/vnd.pingward.directory+json`. `pingward verify --keys` accepts the response as a file.
#[utoipa::path(get, path = "/v1/directory", tag = "records", responses((status = 200, body = Envelope,
    description = "Signed by this super; a bootstrap node forwards a directory that a super signed")))]
pub async fn directory(State(app): State<App>) -> Result<Response, Problem> {
    Arc::clone(&app.context.part).signed_directory(&app).await
}

/// Returns the directory that this node uses to check certificates, without a signature.
///
/// Nodes of all roles answer, also without a leader. `pingward verify --keys` reads the answer.
#[utoipa::path(get, path = "/v1/validators/keys", tag = "records", responses((status = 200, body = Directory)))]
pub async fn validator_keys(State(app): State<App>) -> Result<Json<Directory>, Problem> {
    known_directory(&app).await.map(Json)
}

pub(crate) async fn known_directory(app: &App) -> Result<Directory, Problem> {
    let directory = Arc::clone(&app.context.part).directory(app).await?;
    directory.ok_or_else(|| Problem::new(Code::NoSuper, "this node has not received a directory from a super yet"))
}
