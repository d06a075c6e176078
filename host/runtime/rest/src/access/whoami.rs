//! Tells a client what it may do.

use std::sync::Arc;

use api::access::{Identity, WhoAmI};
use api::problem::Problem;
use axum::Json;
use axum::extract::{Request, State};

use super::{Caller, OperatorAuth};
use crate::App;

pub async fn whoami(State(app): State<App>, request: Request) -> Result<Json<Identity>, Problem> {
    let (mut parts, _) = request.into_parts();
    let operator = OperatorAuth::of(&app, &mut parts).await?;
    let caller = Caller::of(&app, &mut parts).await?;

    let part = Arc::clone(&app.context.part);
    // In doubt, the client should sign its reads: otherwise a hidden address would look like a missing one.
    let hides_some = !app.context.public_reads || part.hides_payout_addresses(&app).await.unwrap_or(true);
    let named = operator.as_ref().and_then(OperatorAuth::named);
    let directory = Arc::clone(&app.context.part).directory(&app).await.unwrap_or_default();
    let time_ms = app.context.part.now_ms();

    Ok(Json(Identity {
        client: WhoAmI {
            name: named.map(|named| named.name.clone()),
            role: operator.as_ref().map(|operator| operator.role().into()),
            expires_ms: named.and_then(|named| named.expires_ms).or(caller.key_token.map(|(_, ms)| ms)),
        },
        by: operator.as_ref().map(|operator| if matches!(operator, OperatorAuth::Socket) { "socket" } else { "token" }),
        public: app.context.public_reads,
        shows_addresses: app.shows_addresses(caller),
        key: caller.key().map(|key| key.to_string()),
        wants_key: hides_some && time_ms.is_some(),
        time_ms,
        cluster: directory.map(|directory| directory.cluster),
    }))
}
