//! Answers the routes of other roles with an error that names a node to ask.
//!
//! A program may lack the code of the other roles, so their routes come from the description of the API.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use api::problem::Problem;
use axum::Router;
use axum::extract::{MatchedPath, State};
use axum::routing::{MethodFilter, on};
use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::access::OperatorAuth;
use crate::health::DESCRIPTION;
use crate::{App, Routes};

#[derive(Default, Deserialize)]
struct Description {
    paths: BTreeMap<String, BTreeMap<Method, Operation>>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Method {
    Get,
    Put,
    Post,
    Delete,
}

#[derive(Deserialize)]
struct Operation {
    /// Present if only operators may call it.
    security: Option<IgnoredAny>,
}

/// Adds every described route that is not served.
pub(crate) fn add_refusals(served: Routes, app: &App) -> Router {
    static ALL: LazyLock<Description> = LazyLock::new(|| serde_json::from_str(DESCRIPTION).unwrap_or_default());
    let mut refusals = Router::new();
    for (path, operations) in &ALL.paths {
        for (method, operation) in operations {
            let method = match method {
                Method::Get => MethodFilter::GET,
                Method::Put => MethodFilter::PUT,
                Method::Post => MethodFilter::POST,
                Method::Delete => MethodFilter::DELETE,
            };
            if !served.operations.iter().any(|served| (&served.0, served.1) == (path, method)) {
                let is_public = operation.security.is_none();
                refusals =
                    refusals.route(path, if is_public { on(method, refuse) } else { on(method, refuse_operator) });
            }
        }
    }
    served.router.merge(refusals.with_state(app.clone()))
}

async fn refuse(State(app): State<App>, route: MatchedPath) -> Problem {
    app.context.part.refusal(app.context.role, route.as_str())
}

async fn refuse_operator(_: OperatorAuth, app: State<App>, route: MatchedPath) -> Problem {
    refuse(app, route).await
}
