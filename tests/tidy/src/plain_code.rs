//! Keeps the rules of judgement readable: plain `if`s, one assignment per line, and parentheses where "and" meets "or".
#![allow(clippy::unwrap_used, reason = "a test that fails may panic")]

use std::path::Path;

use test_support::files;

use crate::root;
use crate::source::product_code;

/// The folders of the kernel that decide about strikes, pay and traffic.
const FOLDERS: [&str; 5] = ["model/checks", "model/rounds", "observe", "rules/checks", "rules/rounds"];

/// The code between the supers' reports and a member's points, and the validator's streams. Each entry is the beginning
/// of paths in `host`.
const DECIDING_CODE: [&str; 15] = [
    "kernel/src/observe/rounds/observer",
    "kernel/src/observe/rounds/walk",
    "kernel/src/observe/rounds/lone",
    "kernel/src/observe/rounds/link",
    "kernel/src/observe/rounds/merge",
    "kernel/src/model/rounds/facts",
    "kernel/src/observe/rounds/grace",
    "kernel/src/observe/rounds/blame",
    "kernel/src/observe/rounds/guard",
    "kernel/src/model/policies/columns",
    "kernel/src/rules/policies/columns",
    "kernel/src/rules/rounds",
    "kernel/src/rules/standing/guardrails",
    "kernel/src/rules/standing/hold",
    "roles/validator/src/super_streams",
];

/// The rules in `legacy` are frozen, so they keep their form.
fn todays_code(path: &Path) -> Option<(String, Vec<String>)> {
    product_code(path).filter(|(name, _)| !name.contains("/legacy"))
}

/// What to write instead of a line; `None` if it is plain. A long assignment continues in the `next` line.
fn advice(line: &str, next: &str) -> Option<&'static str> {
    let line = line.trim();
    if line.starts_with("//") {
        return None;
    }
    if line.contains(".then_some(") || line.contains(".take_if(") {
        return Some("write an `if` instead of `then_some` or `take_if`");
    }
    let statement = if line.ends_with(" =") { format!("{line} {}", next.trim()) } else { line.to_owned() };
    let (target, value) = statement.split_once(" = ")?;
    // A `let` may take apart the tuple that a function returns.
    let is_tuple = if target.contains("let (") { value.starts_with('(') } else { target.starts_with('(') };
    if is_tuple { Some("write one assignment per line") } else { None }
}

/// The words of formatted code, each with its line. Brackets, commas and semicolons are words; comments and strings are
/// left out. rustfmt puts spaces around binary operators, so those are words too, unlike the `&` of a reference.
fn words(code: &str) -> Vec<(usize, String)> {
    let mut words = Vec::new();
    let mut is_in_string = false;
    for (line, text) in (1..).zip(code.lines()) {
        let mut spaced = String::new();
        let mut chars = text.chars().peekable();
        while let Some(next) = chars.next() {
            match next {
                '\\' => {
                    chars.next();
                }
                '"' => is_in_string = !is_in_string,
                _ if is_in_string => {}
                '/' if chars.peek() == Some(&'/') => break,
                '(' | ')' | '[' | ']' | '{' | '}' | ',' | ';' => spaced.extend([' ', next, ' ']),
                _ => spaced.push(next),
            }
        }
        words.extend(spaced.split_whitespace().map(|word| (line, word.to_owned())));
    }
    words
}

/// The lines in which `&&` meets `||`, or `&` meets `|`, without parentheses between them.
fn mixed_lines(code: &str) -> Vec<usize> {
    let words = words(code);
    let mut lines = Vec::new();
    // The operators of the current expression, and those of the expressions whose brackets are open.
    let mut operators: Vec<&str> = Vec::new();
    let mut outer = Vec::new();
    for ((_, previous), (line, word)) in words.iter().zip(words.iter().skip(1)) {
        // The bars of a closure, and the `&` of a reference to a bracket, have no operand before them.
        let is_start = ["=", "=>", "(", "[", "{", ",", ";", "move", "in", "return"].contains(&previous.as_str());
        let follows_operand = !is_start && !previous.ends_with(':');
        let opposite = match word.as_str() {
            "&&" => "||",
            "||" => "&&",
            "&" => "|",
            "|" => "&",
            "(" | "[" | "{" => {
                outer.push(std::mem::take(&mut operators));
                continue;
            }
            ")" | "]" => {
                operators = outer.pop().unwrap_or_default();
                continue;
            }
            "}" => {
                outer.pop();
                operators.clear();
                continue;
            }
            "," | ";" | "=>" | "if" => {
                operators.clear();
                continue;
            }
            // A comparison ends an expression of bits.
            "==" | "!=" | "<" | "<=" | ">" | ">=" => {
                operators.retain(|operator| operator.len() == 2);
                continue;
            }
            _ => continue,
        };

        if follows_operand {
            if operators.contains(&opposite) {
                lines.push(*line);
            }
            operators.push(word);
        }
    }
    lines.dedup();
    lines
}

#[test]
fn deciding_code_has_parentheses_between_and_and_or() {
    let host = root().join("host");
    let paths = files(&host, ".rs");
    let mut findings = Vec::new();
    for start in DECIDING_CODE {
        let has_start = |path: &Path| path.strip_prefix(&host).unwrap().to_str().unwrap().starts_with(start);
        let code: Vec<_> = paths.iter().filter(|path| has_start(path)).filter_map(|path| todays_code(path)).collect();
        assert!(!code.is_empty(), "{start} has no code");
        for (name, lines) in code {
            for line in mixed_lines(&lines.join("\n")) {
                findings.push(format!("{name}:{line}: name a part of this expression, or put it in parentheses"));
            }
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn mixed_operators_are_recognised() {
    for (code, lines) in [
        ("a && b || c", &[1][..]),
        ("a || f(x, y) && c", &[1]),
        ("a\n    || b\n    && c", &[3]),
        ("f(a & !b | c)", &[1]),
        ("let f = || a || b && c;", &[1]),
        ("a && (b || c)", &[]),
        ("a & 1 != 0 || b | c == 0", &[]),
        ("let f = || a && b;", &[]),
        ("let f = |bytes: &[u8]| a;", &[]),
        ("f(|| a && b, c || d)", &[]),
        ("if a && b { c || d } else if e || f { g }", &[]),
        ("A | B if a & 1 == 0 && b => c || d,", &[]),
        ("a && f(\") || \\\" || \") // || b", &[]),
    ] {
        assert_eq!(mixed_lines(code), lines, "{code}");
    }
}

#[test]
fn the_rules_of_judgement_have_plain_conditions_and_assignments() {
    let mut findings = Vec::new();
    for folder in FOLDERS {
        let folder = root().join("host/kernel/src").join(folder);
        let paths = files(&folder, ".rs");
        assert!(!paths.is_empty(), "{} has no code", folder.display());
        for path in paths {
            let Some((name, lines)) = todays_code(&path) else { continue };
            for (at, line) in lines.iter().enumerate() {
                if let Some(advice) = advice(line, lines.get(at + 1).map_or("", String::as_str)) {
                    findings.push(format!("{name}:{}: {advice}", at + 1));
                }
            }
        }
    }
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}

#[test]
fn folded_code_is_recognised() {
    for (line, next, is_refused) in [
        ("(self.a, self.b) = (x, y);", "", true),
        ("(a, b) = pair();", "", true),
        ("let (mut a, b) = (0, y);", "", true),
        ("let (a, b): (u8, u8) =", "    (x, y);", true),
        ("if let (Some(a), true) = (x, y) {", "", true),
        ("(a > 0).then_some(a)", "", true),
        ("next.take_if(|round| *round > 0);", "", true),
        ("let (a, b) = pair();", "", false),
        ("let Some(a) = (0..9).find(is_odd) else { return };", "", false),
        ("(a, b) => a == b,", "", false),
        ("// (a, b) = (x, y)", "", false),
    ] {
        assert_eq!(advice(line, next).is_some(), is_refused, "{line}");
    }
}
