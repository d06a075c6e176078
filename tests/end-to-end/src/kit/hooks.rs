//! Reads what a hook has appended to a file.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{if_present, until};

/// Waits until a hook has got `count` notifications, and returns all as kind and name.
pub fn heard(file: &Path, count: usize) -> Vec<String> {
    until(&format!("{count} messages in {}", file.display()), || {
        let text = if_present(fs::read_to_string(file))?;
        let messages = serde_json::Deserializer::from_str(&text).into_iter::<Value>().map_while(Result::ok);
        let all = messages.flat_map(|message| message["notifications"].as_array().unwrap().clone());
        let all: Vec<_> = all.map(|one| format!("{} {}", one["kind"], one["name"]).replace('"', "")).collect();
        (all.len() >= count).then_some(all)
    })
}
