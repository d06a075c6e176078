//! An error helps an HTTP client too: it names a route for each command that it suggests, and says when to retry.

use std::collections::BTreeSet;
use std::path::Path;

use api::problem::{Code, Problem, ROUTES};

use super::{Operation, assert_none, fields_of};
use crate::openapi::api_description;
use crate::rig::Rig;

/// The commands and options that do their work on the user's machine, so that no route can replace them.
const WITHOUT_ROUTE: &[&str] = &[
    // The hints with this option also say to leave out the field `key`.
    "--again",
    "--config FILE",
    "--owner-key FILE",
    "pingward audit",
    "pingward check",
    "pingward check URL",
    "pingward cluster rejoin",
    "pingward doctor",
    "pingward join",
    "pingward key new",
    "pingward owner token",
    "pingward owner token KEY",
    "pingward policy build",
    "pingward policy build DIR",
    "pingward policy builtins",
    "pingward policy check",
    "pingward policy stage signing FILE --dry-run",
    "pingward policy test",
    "pingward record submit --key FILE",
    "pingward sign FILE --key KEY",
];

/// The lines of product code that can have the text of an error, each with its file.
fn lines_of_errors() -> Vec<(String, String)> {
    let host = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../host");
    let mut lines = Vec::new();
    for folder in ["api", "kernel", "wasm/sandbox", "roles", "runtime"] {
        for path in test_support::files(&host.join(folder), ".rs") {
            let name = path.strip_prefix(&host).unwrap().display().to_string();
            let source = std::fs::read_to_string(&path).unwrap();
            let product = source.split("#[cfg(test)]\nmod tests {").next().unwrap();

            // These two crates do not know the type, but their refusals become problems.
            let has_errors = ["kernel", "wasm/sandbox"].contains(&folder)
                || name.starts_with("api/src/problem/") && !name.ends_with("routes.rs")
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

/// Whether a command of the source has this pattern. A subcommand must not pass for the name of a node.
fn has_pattern(command: &str, pattern: &str) -> bool {
    let is_value = |word: &str| word.starts_with('{') || !word.bytes().all(|b| b.is_ascii_lowercase() || b == b'-');
    let is_setting = pattern.starts_with("pingward cluster set ");
    let matches =
        |(word, wanted): (&str, &str)| word == wanted || wanted.starts_with('{') && (is_value(word) || is_setting);
    command.split(' ').count() == pattern.split(' ').count() && command.split(' ').zip(pattern.split(' ')).all(matches)
}

#[test]
fn every_command_and_option_in_an_error_has_a_route_or_needs_none() {
    let patterns = || ROUTES.iter().map(|(pattern, _)| *pattern).chain(WITHOUT_ROUTE.iter().copied());
    let mut unused: BTreeSet<&str> = patterns().collect();
    let mut findings = Vec::new();

    for (file, line) in lines_of_errors() {
        for (index, piece) in line.split('`').enumerate() {
            let is_quoted = index % 2 == 1;
            let is_option =
                |word: &str| word.strip_prefix("--").is_some_and(|name| name.starts_with(char::is_lowercase));
            if !is_quoted && piece.split([' ', '(']).any(is_option) {
                findings.push(format!("{file}: put the option into backticks: {}", piece.trim()));
            } else if is_quoted && (piece.starts_with("pingward ") || is_option(piece)) {
                match patterns().find(|pattern| has_pattern(piece, pattern)) {
                    Some(pattern) => drop(unused.remove(pattern)),
                    None => findings.push(format!("{file}: add `{piece}` to host/api/src/problem/routes.rs")),
                }
            }
        }
    }

    findings.extend(unused.iter().map(|pattern| format!("no error names `{pattern}`: delete its row")));
    assert_none(&findings);
}

/// A route with the same word for each placeholder, and without the full stop of a sentence.
fn without_names(route: &str) -> Vec<&str> {
    route.trim_end_matches('.').split('/').map(|part| if part.starts_with('{') { "{}" } else { part }).collect()
}

#[test]
fn every_route_parameter_and_field_that_an_error_names_exists() {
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

    let mut named: Vec<String> = ROUTES.iter().flat_map(|(_, routes)| routes.split(", ")).map(Into::into).collect();
    for (_, line) in lines_of_errors() {
        let words: Vec<&str> = line.split([' ', '"', '`', ',', ';']).collect();
        let is_route =
            |pair: &&[&str]| ["GET", "PUT", "POST", "DELETE"].contains(&pair[0]) && pair[1].starts_with("/v1/");
        named.extend(words.windows(2).filter(is_route).map(|pair| pair.join(" ")));
        named
            .extend(words.iter().filter(|word| word.starts_with('?') && word.contains('=')).map(|word| (*word).into()));
    }

    named.retain(|named| !exists(named));
    assert_none(&named);
}

#[tokio::test]
async fn an_error_and_the_table_of_codes_name_the_route() {
    let rig = Rig::new().await;
    let hint = "check the key or name; `pingward nodes` (GET /v1/nodes) lists all nodes";
    assert_eq!(super::read_as_admin(&rig, "/v1/nodes/nobody").await.json()["hint"], hint);

    let table = rig.read("/v1/problems").await;
    assert!(table["problems"].as_array().unwrap().iter().any(|row| row["hint"] == hint));
}

#[test]
fn every_error_that_asks_for_a_retry_says_when() {
    let asks_for_retry = |code: &&Code| code.row().hint.split([' ', ',', ';']).any(|word| word == "retry");
    let says_when = |code: &&Code| Problem::of(**code).response(None).headers().contains_key("retry-after");

    let silent = Code::ALL.iter().filter(asks_for_retry).filter(|code| !says_when(code));
    assert_none(&silent.map(|code| code.row().code.to_owned()).collect::<Vec<_>>());
    assert!(!says_when(&&Code::BadQuery));
}
