//! Turns the public reads of `openapi.json` into requests.

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

/// The query of a read with pages, unless it is in [`QUERIES`].
const LARGEST_PAGE: &str = "limit=1000";
/// Queries that make a read more expensive than its default.
const QUERIES: [(&str, &str); 5] = [
    ("/v1/accounts/{key}/entries", "format=csv"),
    ("/v1/earnings", "all=true"),
    ("/v1/events", "after=0"),
    ("/v1/nodes", "limit=1000&sort=name"),
    ("/v1/records/watch", "after=0"),
];

/// The name of a path parameter, and a value that exists in the cluster.
pub(super) type Sample = (&'static str, String);

/// A read that needs no token.
pub(super) struct PublicRead {
    /// The path as in the document, with the names of its parameters.
    pub(super) route: String,
    /// Empty if the request has no query.
    pub(super) query: &'static str,
    /// The path and the query of the request.
    pub(super) target: String,
}

/// All public reads of an OpenAPI document. Fails if a path parameter has no sample.
pub(super) fn public_reads(document: &Value, samples: &[Sample]) -> Result<Vec<PublicRead>> {
    let paths = document.get("paths").and_then(Value::as_object).context("no `paths` in openapi.json")?;
    let mut reads = Vec::new();
    for (route, methods) in paths {
        // The document's default allows requests without a token. Operations that need one override it.
        let Some(operation) = methods.get("get").filter(|get| get.get("security").is_none()) else { continue };

        let path =
            samples.iter().fold(route.clone(), |path, (name, value)| path.replace(&format!("{{{name}}}"), value));
        ensure!(!path.contains('{'), "a parameter of {route} has no sample: add one in `flood/network.rs`");

        let query = choose_query(route, operation);
        let target = if query.is_empty() { path } else { format!("{path}?{query}") };
        reads.push(PublicRead { route: route.clone(), query, target });
    }
    ensure!(!reads.is_empty(), "openapi.json has no public read");
    Ok(reads)
}

fn choose_query(route: &str, operation: &Value) -> &'static str {
    let mut parameters = operation.get("parameters").and_then(Value::as_array).into_iter().flatten();
    let has_pages = parameters.any(|parameter| parameter.get("name").and_then(Value::as_str) == Some("limit"));
    match QUERIES.into_iter().find(|(listed, _)| *listed == route) {
        Some((_, query)) => query,
        None if has_pages => LARGEST_PAGE,
        None => "",
    }
}
