//! The rules that hold for every route. Each test walks the description of the API, so it covers a new operation, or
//! fails until that has a sample.

mod hints;
mod pages;
mod parameters;
mod repeats;
mod reserve;
mod samples;
mod scenes;
mod slow_bodies;
mod values;

use serde_json::Value;

use super::openapi::{api_description, operations};
use super::rig::{Answer, Rig, id};

/// An operation of `openapi.json`.
struct Operation {
    method: String,
    path: String,
    described: Value,
}

impl Operation {
    fn all() -> Vec<Self> {
        let all = operations(&api_description()).into_iter();
        all.map(|(method, path, described)| Self { method, path, described }).collect()
    }

    fn id(&self) -> &str {
        self.described["operationId"].as_str().unwrap()
    }

    fn is_change(&self) -> bool {
        self.method != "GET"
    }

    /// Whether only followers and validators serve it.
    fn is_of_other_roles(&self) -> bool {
        self.is_change() && self.described["description"].to_string().contains("Only followers and validators")
    }

    /// The parameters of its query.
    fn parameters(&self) -> Vec<&str> {
        let all = self.described["parameters"].as_array().into_iter().flatten();
        all.filter(|parameter| parameter["in"] == "query")
            .map(|parameter| parameter["name"].as_str().unwrap())
            .collect()
    }

    /// Its path with values that exist in [`samples::rig`]. `node` stands for a member.
    fn path_with(&self, node: &str) -> String {
        let path = self.path.replace("{node}", node).replace("{key}", node).replace("{name}", "january");
        let path = path.replace("{slot}", "ban").replace("{round}", "2").replace("{list}", "mirrors");
        path.replace("{digest}", &"0".repeat(64))
    }

    fn example_path(&self) -> String {
        self.path_with(&id(1))
    }
}

/// The names and schemas of the fields that a described body has, if it is an object.
fn fields_of(api: &Value, body: &Value) -> serde_json::Map<String, Value> {
    let contents = body["content"].as_object().into_iter().flatten();
    let names = contents.filter_map(|(_, content)| content["schema"]["$ref"].as_str());
    let schemas = names.map(|name| api.pointer(&name[1..]).unwrap());
    schemas.flat_map(|schema| schema["properties"].as_object().cloned().unwrap_or_default()).collect()
}

async fn read_as_admin(rig: &Rig, path: &str) -> Answer {
    rig.operate("GET", path, &Value::Null).await
}

/// Reports all operations that break a rule, and not only the first.
#[track_caller]
fn assert_none(findings: &[String]) {
    assert!(findings.is_empty(), "{} findings:\n{}", findings.len(), findings.join("\n"));
}
