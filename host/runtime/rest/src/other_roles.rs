//! Answers the routes of other roles with an error that names a node to ask.
//!
//! A program may lack the code of the other roles, so their routes come from the description of the API.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use api::problem::Problem;
use axum::Router;
use axum::extract::{MatchedPath, State};
use axum::http;
use axum::routing::{MethodFilter, on};
use serde::Deserialize;

use crate::access::Right;
use crate::health::DESCRIPTION;
use crate::route_table::Operation;
use crate::{App, Routes};

#[derive(Deserialize)]
struct Description {
    paths: BTreeMap<String, BTreeMap<Method, Described>>,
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
struct Described {
    #[serde(rename = "x-right")]
    right: Right,
}

/// Adds every described route that is not served, with the right that it has where it is served.
pub(crate) fn add_refusals(served: Routes, app: &App) -> Routes {
    static ALL: LazyLock<Description> =
        LazyLock::new(|| serde_json::from_str(DESCRIPTION).expect("openapi.json is generated from the routes"));

    let mut router = Router::new();
    let mut operations = Vec::new();
    for (path, described) in &ALL.paths {
        for (method, Described { right }) in described {
            let (method, filter) = match method {
                Method::Get => (http::Method::GET, MethodFilter::GET),
                Method::Put => (http::Method::PUT, MethodFilter::PUT),
                Method::Post => (http::Method::POST, MethodFilter::POST),
                Method::Delete => (http::Method::DELETE, MethodFilter::DELETE),
            };

            if !served.operations.iter().any(|served| (&served.path, &served.method) == (path, &method)) {
                router = router.route(path, on(filter, refuse));
                operations.push(Operation { path: path.clone(), method, right: *right, parameters: None });
            }
        }
    }

    served.merge(Routes { router: router.with_state(app.clone()), operations })
}

async fn refuse(State(app): State<App>, route: MatchedPath) -> Problem {
    app.context.part.refusal(app.context.role, route.as_str())
}
