//! Keeps the rules of judgement readable: plain `if`s, and one assignment per line.
#![allow(clippy::unwrap_used, reason = "a test that fails may panic")]

use test_support::files;

use crate::root;

/// The folders of the kernel that decide about strikes, pay and traffic.
const FOLDERS: [&str; 3] = ["checks", "round", "settlement"];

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

#[test]
fn the_rules_of_judgement_have_plain_conditions_and_assignments() {
    let mut findings = Vec::new();
    for folder in FOLDERS {
        let folder = root().join("host/kernel/src").join(folder);
        let paths = files(&folder, ".rs");
        assert!(!paths.is_empty(), "{} has no code", folder.display());
        for path in paths {
            let name = path.strip_prefix(root()).unwrap().to_str().unwrap();
            if name.contains("/tests") || name.ends_with("/fixture.rs") {
                continue;
            }
            let text = std::fs::read_to_string(&path).unwrap();
            let lines: Vec<&str> = text.lines().take_while(|line| *line != "mod tests {").collect();
            for (at, line) in lines.iter().enumerate() {
                if let Some(advice) = advice(line, lines.get(at + 1).unwrap_or(&"")) {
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
