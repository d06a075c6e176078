//! Answers the routes of other roles with an error that names a node to ask.
//!
//! A program may lack the code of the other roles, so their routes come from the description of the API.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::{Arc, LazyLock};

use api::operation::Right;
use axum::http;
use serde::Deserialize;

use crate::health::DESCRIPTION;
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
pub(crate) fn add_refusals(routes: &mut Routes, app: &App) {
    static ALL: LazyLock<Description> =
        LazyLock::new(|| serde_json::from_str(DESCRIPTION).expect("openapi.json is generated from the routes"));

    for (path, described) in &ALL.paths {
        for (method, Described { right }) in described {
            let method = match method {
                Method::Get => http::Method::GET,
                Method::Put => http::Method::PUT,
                Method::Post => http::Method::POST,
                Method::Delete => http::Method::DELETE,
            };
            if !routes.has(&method, path) {
                let context = Arc::clone(&app.context);
                routes.add(method, path, *right, move || ready(context.part.refusal(context.role, path)));
            }
        }
    }
}
