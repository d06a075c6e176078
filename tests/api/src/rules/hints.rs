//! An error helps an HTTP client too: it names a route for each command that it suggests, and says when to retry.

use std::path::Path;

use api::action::{Action, ActionKind};
use api::problem::{Code, Problem};
use serde_json::json;

use super::{Operation, assert_none, fields_of};
use crate::openapi::api_description;
use crate::rig::Rig;

/// The lines of product code that can have the text of an error, each with its file.
fn lines_of_errors() -> Vec<(String, String)> {
    let host = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../host");
    let mut lines = Vec::new();
    for folder in ["api", "roles", "runtime"] {
        for path in test_support::files(&host.join(folder), ".rs") {
            let name = path.strip_prefix(&host).unwrap().display().to_string();
            let source = std::fs::read_to_string(&path).unwrap();
            let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap();

            let has_errors = name.starts_with("api/src/problem/")
                || product.split(|c: char| !c.is_alphanumeric()).any(|word| word == "Problem");
            if has_errors && !name.contains("tests") {
                let joined = product.split("\\\n").map(str::trim_start).collect::<String>();
                let code = joined.lines().filter(|line| !line.trim_start().starts_with("//"));
                lines.extend(code.map(|line| (name.clone(), line.to_owned())));
            }
        }
    }
    lines
}

#[test]
fn an_error_takes_every_command_option_and_route_from_an_action() {
    const MARKS: [&str; 8] = ["`pingward ", "`--", " --", " `?", "GET /", "PUT /", "POST /", "DELETE /"];

    let mut lines = lines_of_errors();
    lines.retain(|(_, line)| MARKS.iter().any(|mark| line.contains(mark)));
    let finding = |(file, line): &(String, String)| format!("{file}: use a row of api/src/action/kinds.rs: {line}");
    assert_none(&lines.iter().map(finding).collect::<Vec<_>>());
}

/// A route with the same word for each placeholder.
fn without_names(route: &str) -> Vec<&str> {
    route.split('/').map(|part| if part.starts_with('{') { "{}" } else { part }).collect()
}

#[test]
fn the_route_of_every_action_exists() {
    let api = api_description();
    let operations = Operation::all();
    let exists = |named: &str| {
        if let Some(field) = named.strip_prefix("field ") {
            return operations.iter().any(|it| fields_of(&api, &it.described["requestBody"]).contains_key(field));
        }
        let (route, query) = named.split_once('?').unwrap_or((named, ""));
        operations.iter().any(|it| {
            let mut names = query.split('&').filter_map(|pair| Some(pair.split_once('=')?.0));
            (route.is_empty() || without_names(route) == without_names(&format!("{} {}", it.method, it.path)))
                && names.all(|name| it.parameters().contains(&name))
        })
    };

    assert!(!exists("GET /v1/nodes?nothing=1") && !exists("PUT /v1/nodes") && !exists("field nothing"));

    let mut named: Vec<String> = Vec::new();
    for &kind in ActionKind::ALL {
        let Action { route, .. } = kind.of(kind.placeholders().iter().map(|_| "{}"));
        named.extend(route.iter().flat_map(|routes| routes.split(", ")).map(String::from));
    }
    named.retain(|named| !exists(named));
    assert_none(&named);
}

#[tokio::test]
async fn an_error_and_the_table_of_codes_name_the_route() {
    let rig = Rig::new().await;
    let hint = "check the key or name; `pingward nodes` (GET /v1/nodes) lists all nodes";
    let problem = super::read_as_admin(&rig, "/v1/nodes/nobody").await.json();
    assert_eq!(problem["hint"], hint);

    let action = json!({
        "kind": "list_nodes",
        "arguments": {},
        "machine": "any",
        "machine_name": null,
        "command": "pingward nodes",
        "route": "GET /v1/nodes",
    });
    assert_eq!(problem["hint_parts"][1], json!({ "text": "`pingward nodes`", "action": action }));

    let table = rig.read("/v1/problems").await;
    assert!(table["problems"].as_array().unwrap().iter().any(|row| row["hint"] == hint));
}

#[test]
fn every_error_that_asks_for_a_retry_says_when() {
    let asks_for_retry = |code: &&Code| code.hint().to_string().split([' ', ',', ';']).any(|word| word == "retry");
    let says_when = |code: &&Code| Problem::of(**code).response(None).headers().contains_key("retry-after");

    let silent = Code::ALL.iter().filter(asks_for_retry).filter(|code| !says_when(code));
    assert_none(&silent.map(|code| code.row().code.to_owned()).collect::<Vec<_>>());
    assert!(!says_when(&&Code::BadQuery));
}
