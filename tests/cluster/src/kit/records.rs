//! Submits records.

use serde_json::Value;

use super::{Site, run, until};

/// Submits a record to a node and waits until a quorum has signed it. Returns its digest.
pub fn seal_record(site: &Site, text: &str) -> String {
    std::fs::write(site.folder.join("note.txt"), text).unwrap();
    until("a sealed record", || {
        let arguments = ["record", "submit", "note.txt", "--config", "node.toml", "--output", "json"];
        let output = run(&site.folder, &arguments);
        let answer: Value = serde_json::from_slice(&output.stdout).ok()?;
        (answer.get("state")? == "signed").then(|| answer.get("digest").and_then(Value::as_str).unwrap().to_owned())
    })
}
