//! Turns the public reads of `openapi.json` into requests.

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::samples::{Sample, fill_route, parameters, read_operations};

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
    let mut reads = Vec::new();
    for (route, operation) in read_operations(document)? {
        // The document's default allows requests without a token. Operations that need one override it.
        if operation.get("security").is_some() {
            continue;
        }

        let path = fill_route(route, samples)?;
        let query = choose_query(route, operation);
        let target = if query.is_empty() { path } else { format!("{path}?{query}") };
        reads.push(PublicRead { route: route.to_owned(), query, target });
    }
    ensure!(!reads.is_empty(), "openapi.json has no public read");
    Ok(reads)
}

fn choose_query(route: &str, operation: &Value) -> &'static str {
    let has_pages =
        parameters(operation).any(|parameter| parameter.get("name").and_then(Value::as_str) == Some("limit"));
    match QUERIES.into_iter().find(|(listed, _)| *listed == route) {
        Some((_, query)) => query,
        None if has_pages => LARGEST_PAGE,
        None => "",
    }
}
