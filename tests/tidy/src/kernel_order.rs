//! Keeps the kernel's layers and subjects in the order that `lib.rs` and `rules.rs` list, and its state closed.
#![allow(clippy::unwrap_used, reason = "a test that fails may panic")]

use std::collections::BTreeMap;

use crate::root;
use crate::source::{code_in, first_word, listed_modules};

/// The modules that serve only tests, and may use all others.
const UNORDERED: [&str; 3] = ["lib", "testing", "transcripts"];

/// The subjects that may change a part of the state through its methods with `_mut`. A member's row is stored whole, so
/// it has fields of several subjects.
const WRITERS: [(&str, &[&str]); 7] = [
    ("checks", &["rules/checks"]),
    ("clock", &["rules/time"]),
    ("members", &["rules/standing", "rules/members", "rules/checks", "rules/points", "rules/rounds"]),
    ("policies", &["rules/policies"]),
    ("records", &["rules/records"]),
    ("restores", &["restore"]),
    ("settings", &["rules/settings"]),
];

fn kernel_code() -> Vec<(String, String)> {
    code_in("kernel/src").into_iter().filter(|(file, _)| !UNORDERED.contains(&first_word(file))).collect()
}

/// The layers, with the subjects in the place of `rules`. The lowest comes first.
struct Order(Vec<String>);

impl Order {
    fn read() -> Self {
        let mut order = Vec::new();
        for layer in listed_modules("lib.rs") {
            if layer == "rules" {
                order.extend(listed_modules("rules.rs").iter().map(|subject| format!("rules/{subject}")));
            } else {
                order.push(layer);
            }
        }
        Self(order)
    }

    /// The place of a module, such as `rules/points/payout`; `None` for `rules` itself and for the root's names.
    fn place(&self, module: &str) -> Option<usize> {
        self.0.iter().position(|part| format!("{module}/").starts_with(&format!("{part}/")))
    }
}

/// The paths that begin with `crate::` or `super::` in a module's code, from the root and with slashes.
fn paths_in(module: &str, code: &str) -> Vec<String> {
    let mut paths = Vec::new();
    for (at, start) in code.match_indices("crate::").chain(code.match_indices("super::")) {
        let (before, mut rest) = code.split_at(at);
        if before.ends_with("::") {
            continue;
        }

        let mut parents: Vec<&str> = if start == "crate::" { Vec::new() } else { module.split('/').collect() };
        while let Some((word, after)) = rest.split_once("::").filter(|(word, _)| first_word(word) == *word) {
            match word {
                "crate" => {}
                "super" => drop(parents.pop()),
                _ => parents.push(word),
            }
            rest = after;
        }

        let names = rest.strip_prefix('{').map_or(first_word(rest), |list| list.split('}').next().unwrap());
        let names = names.split(',').map(|name| first_word(name.trim())).filter(|name| !name.is_empty());
        paths.extend(names.map(|name| [parents.as_slice(), &[name]].concat().join("/")));
    }
    paths
}

/// The blocks `impl State` in a file.
fn state_methods(code: &str) -> impl Iterator<Item = &str> {
    code.split("\nimpl State {").skip(1).map(|rest| rest.split("\n}").next().unwrap())
}

/// The names that follow a text, such as the methods after `self.`.
fn words_after<'a>(code: &'a str, text: &'a str) -> impl Iterator<Item = &'a str> {
    code.split(text).skip(1).map(first_word)
}

/// Joins the lines of each chain of calls.
fn unbroken(code: &str) -> String {
    code.lines().map(str::trim).collect::<Vec<_>>().join("\n").replace("\n.", ".")
}

#[test]
fn paths_are_read_from_the_root() {
    let code =
        "use super::super::points::{Fee,\n pay};\nuse crate::{State, apply};\nlet x = super::f(crate::base::y::Z);";
    assert_eq!(
        paths_in("rules/members/join", code),
        ["State", "apply", "base/y/Z", "rules/points/Fee", "rules/points/pay", "rules/members/f"]
    );
}

#[test]
fn no_import_of_the_kernel_runs_upwards() {
    let order = Order::read();
    let code = kernel_code();

    // The root offers the types of the lowest layers under short names.
    let mut types = BTreeMap::new();
    for (file, text) in &code {
        let Some(place) = order.place(file) else {
            assert_eq!(file, "rules", "{file} is in no layer of lib.rs, or in no subject of rules.rs");
            continue;
        };
        for name in [" struct ", " enum ", " type "].into_iter().flat_map(|keyword| words_after(text, keyword)) {
            types.entry(name).and_modify(|lowest: &mut usize| *lowest = place.min(*lowest)).or_insert(place);
        }
    }

    let mut findings = Vec::new();
    for (file, text) in &code {
        for path in paths_in(file, text) {
            if order.place(&path).or_else(|| types.get(path.as_str()).copied()) > order.place(file) {
                findings.push(format!("{file} may not use {path}"));
            }
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

/// A method needs no import, so the test above does not see these calls.
#[test]
fn no_call_of_a_method_of_the_state_runs_upwards() {
    let order = Order::read();
    let code = kernel_code();

    let mut homes = BTreeMap::new();
    for (file, text) in &code {
        homes.extend(state_methods(text).flat_map(|block| words_after(block, " fn ")).map(|name| (name, file)));
    }
    assert!(homes.len() > 100, "{homes:?}");

    let mut findings = Vec::new();
    for (file, text) in &code {
        let own = state_methods(text).map(|block| unbroken(block).replace("self.", "state."));
        let text = own.chain([unbroken(text)]).collect::<String>();
        for call in text.split("state.").skip(1).filter(|rest| rest.split_at(first_word(rest).len()).1.starts_with('('))
        {
            if let Some(home) = homes.get(first_word(call)).filter(|home| order.place(home) > order.place(file)) {
                findings.push(format!("{file} may not call {} of {home}", first_word(call)));
            }
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn only_its_own_subject_changes_a_row_directly() {
    let state = std::fs::read_to_string(root().join("host/kernel/src/state.rs")).unwrap();
    let parts: Vec<&str> = words_after(&state, "\n    pub ").collect();
    assert!(parts.contains(&"ledger"), "{parts:?}");

    let mut findings = Vec::new();
    for (file, text) in kernel_code().into_iter().filter(|(file, _)| first_word(file) != "state") {
        let own = state_methods(&text).map(|block| unbroken(block).replace("self.", "state."));
        let text = own.chain([unbroken(&text)]).collect::<String>();
        for part in parts.iter().filter(|part| text.contains(&format!("state.{part} = "))) {
            findings.push(format!("{file} replaces state.{part}: that would record no changed row"));
        }
        for (part, writers) in WRITERS {
            let is_writer = writers.iter().any(|writer| file.starts_with(writer));
            if !is_writer && words_after(&text, &format!("state.{part}.")).any(|method| method.ends_with("_mut")) {
                findings.push(format!("{file} changes state.{part}: give that part a method that names what happens"));
            }
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn only_the_ledger_moves_the_points_of_a_member() {
    for (file, text) in kernel_code().into_iter().filter(|(file, _)| file != "state/points") {
        for field in ["hot.earned", "hot.claimed"] {
            for (at, _) in text.match_indices(field) {
                let (before, after) = text.split_at(at);
                let is_borrowed =
                    before.trim_end_matches(|sign: char| !sign.is_whitespace() && sign != '(').ends_with("&mut ");
                let is_assigned = after.split_whitespace().nth(1).is_some_and(|sign| ["=", "+=", "-="].contains(&sign));
                assert!(!is_borrowed && !is_assigned, "{file} changes {field}: use a method of state.ledger");
            }
        }
    }
}
