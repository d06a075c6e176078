//! No code searches our own sentences, so rewording one cannot change behaviour.

use test_support::files;
use tidy::root;

use crate::read;

/// The methods of Rust and JavaScript that search a text.
const SEARCHES: &str = "contains starts_with ends_with strip_prefix strip_suffix split split_once rsplit_once find \
    rfind replace replacen trim_start_matches trim_end_matches includes startsWith endsWith indexOf replaceAll";

/// The names that our sentences have in fields and variables.
const SENTENCES: [&str; 6] = ["detail", "hint", "message", "summary", "summary()", "what"];

/// The files and folders that may search sentences, each with what it reads.
const ALLOWED: &[(&str, &str)] = &[
    ("cli/src/policies/author/backtest/report/sections.rs", "the units of a number"),
    ("cli/src/members/verify.rs", "PEM"),
    ("cli/src/checks/pool/haproxy.rs", "HAProxy"),
    ("commands/src/client/response.rs", "serde, in a node of an earlier release"),
    ("commands/src/entry.rs", "clap"),
    ("commands/src/renaming.rs", "the program's name in the help"),
    ("commands/src/setup/doctor/network.rs", "the headline of an alert, which it makes with the same function"),
    ("commands/src/setup/doctor/system.rs", "Prometheus"),
    ("kernel/src/observe/checks/exposure.rs", "HTTP"),
    ("kernel/src/model/outcome/change/untyped.rs", "stored rows of earlier releases"),
    ("kernel/src/rules/approvals/changes.rs", "stored requests, whose words approvers have signed"),
    ("runtime/rest/src/metrics/", "Prometheus and Linux"),
    ("wasm/authoring/src/", "compilers, templates and users' files"),
    ("wasm/policy/src/", "Wasmtime and the runtimes of policies"),
];

/// Whether the line searches a sentence, or searches for a part of one.
fn searches_sentence(line: &str) -> bool {
    let mut calls = line.match_indices('(').filter_map(|(at, _)| {
        let (receiver, method) = line.get(..at)?.rsplit_once('.')?;
        let argument = line.get(at + 1..)?;
        SEARCHES.split(' ').any(|search| search == method).then_some((receiver, argument))
    });

    calls.any(|(receiver, argument)| {
        let name = receiver.rsplit(['.', ' ', '!', '&', '|']).next().unwrap_or_default();
        let literal =
            argument.trim_start_matches("&format!(").strip_prefix('"').and_then(|rest| rest.split('"').next());
        let has_words = literal.is_some_and(|text| text.contains(' ') && text.contains(char::is_alphabetic));
        has_words || SENTENCES.contains(&name) && !argument.starts_with('\'')
    })
}

#[test]
fn a_search_of_a_sentence_is_recognised() {
    for line in [r#"text.split_once("from round ")"#, "alert.summary.starts_with(&headline)"] {
        assert!(searches_sentence(line), "{line}");
    }
    for line in [r#"text.strip_prefix("sha256:")"#, r#"names.split(", ")"#, "nodes.contains(&node)"] {
        assert!(!searches_sentence(line), "{line}");
    }
}

#[test]
fn no_code_searches_our_own_sentences() {
    let host = root().join("host");
    let mut findings = Vec::new();
    for path in [".rs", ".js"].into_iter().flat_map(|suffix| files(&host, suffix)) {
        let name = path.strip_prefix(&host).unwrap().display().to_string();
        let is_product = !["tests", "testing", "transcripts", "vendor"].iter().any(|word| name.contains(word));
        if !is_product || ALLOWED.iter().any(|(start, _)| name.starts_with(start)) {
            continue;
        }

        let source = read(&path);
        let lines = source.lines().take_while(|line| !line.ends_with("mod tests {")).zip(1..);
        let searches = lines.filter(|(line, _)| !line.trim_start().starts_with("//") && searches_sentence(line));
        findings.extend(searches.map(|(line, number)| format!("host/{name}:{number}: {}", line.trim())));
    }
    assert!(findings.is_empty(), "pass a typed value, and make the sentence at the edge: {findings:#?}");
}
