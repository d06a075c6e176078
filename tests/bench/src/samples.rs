//! The reads of `openapi.json`, and values for their parameters that exist in a cluster.

use anyhow::{Context as _, Result, ensure};
use kernel::base::envelope::APPROVERS_TYPE;
use kernel::base::limits::SIGNED_EXPIRY_MS;
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;
use serde_json::{Value, json};

use crate::process::{SuperProcess, retry};

/// Supers forget a record when it expires, so it must outlast the run.
pub(crate) const VALIDITY_MS: u64 = SIGNED_EXPIRY_MS / 2;
const PAYOUT: &str = "closed";

/// The name of a parameter, and a value that exists in the cluster.
pub(crate) type Sample = (&'static str, String);

/// Each route of an OpenAPI document that has the method GET, with that operation.
pub(crate) fn read_operations(document: &Value) -> Result<Vec<(&str, &Value)>> {
    let paths = document.get("paths").and_then(Value::as_object).context("no `paths` in openapi.json")?;
    Ok(paths.iter().filter_map(|(route, methods)| Some((route.as_str(), methods.get("get")?))).collect())
}

pub(crate) fn parameters(operation: &Value) -> impl Iterator<Item = &Value> {
    operation.get("parameters").and_then(Value::as_array).into_iter().flatten()
}

/// Replaces each `{name}` that has a sample.
pub(crate) fn fill(template: &str, samples: &[Sample]) -> String {
    samples.iter().fold(template.to_owned(), |text, (name, value)| text.replace(&format!("{{{name}}}"), value))
}

/// Like [`fill`], but fails if a parameter has no sample.
pub(crate) fn fill_route(route: &str, samples: &[Sample]) -> Result<String> {
    let target = fill(route, samples);
    ensure!(!target.contains('{'), "a parameter of {target} has no sample: add one in the benchmark's `network.rs`");
    Ok(target)
}

pub(crate) fn newest_record(node: &SuperProcess) -> Result<Value> {
    retry("a sealed record", || {
        node.json("/v1/records?limit=1")?.pointer("/records/0").cloned().context("no record in /v1/records")
    })
}

/// Closes the cluster's first payout, and returns its name.
pub(crate) fn close_payout(node: &SuperProcess) -> Result<String> {
    retry("a payout", || node.send("/v1/payouts", &json!({ "name": PAYOUT, "after": "none" }).to_string()))?;
    Ok(PAYOUT.to_owned())
}

/// Makes payouts need an approval, and asks for the one after [`close_payout`]. Returns the number of the request.
pub(crate) fn request_change(node: &SuperProcess, cluster: &str) -> Result<u64> {
    let key = NodeKey::generate()?;
    let approvers = json!({
        "cluster": cluster,
        "expires_ms": system_time_ms() + VALIDITY_MS,
        "version": 1,
        "threshold": 1,
        "keys": [{ "name": "approver", "key": key.id().to_string() }],
        "require": ["payouts"],
    });
    let envelope = serde_json::to_string(&key.envelope(APPROVERS_TYPE, approvers.to_string().as_bytes()))?;
    retry("the list of approvers", || node.operate("PUT", "/v1/approvers", &envelope))?;

    retry("a change request", || {
        // The super refuses the payout, and stores the request.
        let refusal = node.send("/v1/payouts", &json!({ "name": "waiting", "after": PAYOUT }).to_string());
        let number = node.json("/v1/approvers")?.pointer("/requests/0/number").and_then(Value::as_u64);
        number.with_context(|| format!("no request in /v1/approvers after {refusal:?}"))
    })
}
