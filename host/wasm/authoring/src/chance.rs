//! Finds random numbers without a seed in the source of a policy in Python.
//!
//! The host gives each call the same random bytes, so that all nodes get the same result. `random.choice` then picks the
//! same member in every round. The search reads only names, so it can miss a draw, and its result is a warning.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use kernel::base::plain;

use crate::build::{Language, read};
use crate::sources;

const SOURCES_OF_CHANCE: [&str; 3] = ["random", "secrets", "os"];
/// The names that are assumed after `from random import *`.
const USUAL_FUNCTIONS: [&str; 12] = [
    "Random",
    "seed",
    "choice",
    "choices",
    "randbelow",
    "randint",
    "random",
    "randrange",
    "sample",
    "shuffle",
    "uniform",
    "urandom",
];
/// Functions of these modules that draw nothing.
const HARMLESS: [&str; 4] = ["random.seed", "random.getstate", "random.setstate", "secrets.compare_digest"];

/// The first draw without a seed in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnseededDraw {
    pub file: PathBuf,
    pub line: usize,
    /// The function with its module, such as `random.choice`.
    pub function: String,
}

impl fmt::Display for UnseededDraw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}:{}: `{}` gives the same result in every call of the policy. Draw from a seed that changes, such as \
             `random.Random(this_round.seed).choice(…)`; for a record use its digest, and for a check its seed",
            plain::line(&self.file.display().to_string()),
            self.line,
            self.function
        )
    }
}

/// Empty if the folder is no project in Python. Unreadable files are skipped, because the build reports them.
pub fn unseeded_draws(folder: &Path) -> Vec<UnseededDraw> {
    if !matches!(Language::of(folder), Ok(Language::Python)) {
        return Vec::new();
    }

    let mut uses = Vec::new();
    for file in sources::files(folder).into_iter().filter(|path| path.extension().is_some_and(|it| it == "py")) {
        uses.push((used_functions(&read(&file).unwrap_or_default()), file));
    }

    // All files share the generator of the module `random`.
    let is_seeded = uses.iter().flat_map(|(all, _)| all).any(|it| it.function == "random.seed" && it.has_variable);
    let mut draws = Vec::new();
    for (all, file) in uses {
        let first = all.into_iter().find(|it| it.is_unseeded_draw(is_seeded));
        draws.extend(first.map(|Use { line, function, .. }| UnseededDraw { file, line, function }));
    }
    draws
}

/// A place that names a function of [`SOURCES_OF_CHANCE`].
struct Use {
    line: usize,
    function: String,
    is_call: bool,
    /// Whether it is called with something other than constants.
    has_variable: bool,
}

impl Use {
    fn is_unseeded_draw(&self, is_module_seeded: bool) -> bool {
        match self.function.as_str() {
            function if HARMLESS.contains(&function) => false,
            "random.Random" => self.is_call && !self.has_variable,
            "random.SystemRandom" | "os.urandom" | "os.getrandom" => true,
            function => function.starts_with("secrets.") || function.starts_with("random.") && !is_module_seeded,
        }
    }
}

fn used_functions(source: &str) -> Vec<Use> {
    let code = without_comments_and_strings(source);
    let mut imported = BTreeMap::new();
    let mut uses = Vec::new();

    let mut lines = code.lines().zip(1..);
    while let Some((text, line)) = lines.next() {
        // A statement goes on until its brackets are closed.
        let mut statement = text.to_owned();
        while statement.matches('(').count() > statement.matches(')').count()
            && let Some((more, _)) = lines.next()
        {
            statement = statement + "\n" + more;
        }
        if !read_import(&statement, &mut imported) {
            uses.extend(uses_in(&statement, line, &imported));
        }
    }
    uses
}

/// Notes the names that an import gives to the modules and their functions. Returns whether the statement is an import.
fn read_import(statement: &str, imported: &mut BTreeMap<String, String>) -> bool {
    let Some((before, list)) = statement.split_once("import ") else { return false };
    let prefix = match before.split_whitespace().collect::<Vec<_>>()[..] {
        [] => String::new(),
        ["from", module] => format!("{module}."),
        _ => return false,
    };

    for item in list.replace(['(', ')'], " ").split(',') {
        let words: Vec<&str> = item.split_whitespace().collect();
        let (Some(name), Some(alias)) = (words.first(), words.last()) else { continue };
        let full_name = format!("{prefix}{name}");
        let Some(module) = SOURCES_OF_CHANCE.into_iter().find(|module| full_name.split('.').next() == Some(module))
        else {
            continue;
        };

        match *alias {
            "*" => imported.extend(USUAL_FUNCTIONS.map(|name| (name.into(), format!("{module}.{name}")))),
            // `import os.path` binds the name `os`.
            _ if alias.contains('.') => _ = imported.insert(module.into(), module.into()),
            _ => _ = imported.insert((*alias).into(), full_name),
        }
    }
    true
}

fn uses_in(statement: &str, first_line: usize, imported: &BTreeMap<String, String>) -> Vec<Use> {
    let mut uses = Vec::new();
    let mut line = first_line;
    let mut rest = statement;
    for piece in statement.split_inclusive(|c: char| !is_in_name(c)) {
        let name = piece.trim_end_matches(|c: char| !is_in_name(c));
        let (first, attributes) = name.split_at(name.find('.').unwrap_or(name.len()));
        if let Some(full_name) = imported.get(first) {
            let arguments = rest.get(name.len()..).and_then(|after| after.strip_prefix('('));
            let has_variable = arguments.and_then(|text| text.split(')').next()).is_some_and(has_variable);
            uses.push(Use {
                line,
                function: format!("{full_name}{attributes}"),
                is_call: arguments.is_some(),
                has_variable,
            });
        }

        line += usize::from(piece.ends_with('\n'));
        rest = rest.get(piece.len()..).unwrap_or_default();
    }
    uses
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == '.'
}

/// A name in capitals is a constant.
fn has_variable(arguments: &str) -> bool {
    let mut words = arguments.split(|c: char| !is_in_name(c));
    words.any(|word| word != "None" && word.contains(char::is_lowercase) && !word.starts_with(char::is_numeric))
}

/// Keeps the line breaks. The prefix of a string stays, so an f-string counts as a variable.
fn without_comments_and_strings(source: &str) -> String {
    let mut code = String::new();
    let mut rest = source;
    while let Some(start) = rest.find(['#', '"', '\'']) {
        let (before, text) = rest.split_at(start);
        let quote = ["\"\"\"", "'''", "\"", "'"].into_iter().find(|quote| text.starts_with(quote));
        let length = match quote {
            Some(quote) => string_length(text, quote),
            None => text.find('\n').unwrap_or(text.len()),
        };

        let (skipped, after) = text.split_at(length);
        code.push_str(before);
        code.extend(skipped.matches('\n'));
        rest = after;
    }
    code + rest
}

/// The length of the string at the beginning of `text`, with both quotes.
fn string_length(text: &str, quote: &str) -> usize {
    let mut chars = text.char_indices().skip(quote.len());
    while let Some((at, c)) = chars.next() {
        if c == '\\' {
            chars.next();
        } else if text.get(at..).is_some_and(|rest| rest.starts_with(quote)) {
            return at + quote.len();
        }
    }
    text.len()
}

#[cfg(test)]
mod tests {
    use kernel::policies::interface::Slot;

    use super::*;

    fn draw(source: &str) -> Option<(usize, String)> {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("pyproject.toml"), "").unwrap();
        std::fs::write(folder.path().join("rule.py"), source).unwrap();
        unseeded_draws(folder.path()).pop().map(|draw| (draw.line, draw.function))
    }

    #[test]
    fn a_draw_is_found_under_any_name() {
        for (source, line, function) in [
            ("import random\npoints[random.choice(up)] = 1", 2, "random.choice"),
            ("import json, random as r\n'''\n'''\nf(1,\n  r.random())", 5, "random.random"),
            ("from random import (\n  Random,\n  shuffle as mix)\nmix(up)", 4, "random.shuffle"),
            ("import random\nrandom.seed(42)\nrandom.choice(up)", 3, "random.choice"),
            ("import random\nrandom.Random().choice(up)", 2, "random.Random"),
            ("import random\nrandom.seed(r.seed)\nrandom.SystemRandom()", 3, "random.SystemRandom"),
            ("from random import *\nchoice(up)", 2, "random.choice"),
            ("import os.path\nos.urandom(4)", 2, "os.urandom"),
            ("import random\nrandom.Random(SEED)", 2, "random.Random"),
            ("import secrets\nsecrets.randbelow(5)", 2, "secrets.randbelow"),
            ("from os import urandom\nurandom(4)", 2, "os.urandom"),
        ] {
            assert_eq!(draw(source), Some((line, function.into())), "{source}");
        }
    }

    #[test]
    fn a_seed_a_comment_and_other_functions_give_no_warning() {
        for source in [
            "import random\nrandom.Random(this_round.seed).choice(up)",
            "import random\ndef pick(dice: random.Random): return dice.random()",
            "import random\nrandom.seed(this_round.seed)\nrandom.choice(up)",
            "import random # random.choice(up)\nlog('it\\'s random.choice(up)')",
            "import os, secrets\nos.path.join(a, b)\nsecrets.compare_digest(a, b)",
            "random = Dice()\nrandom.choice(up)",
        ] {
            assert_eq!(draw(source), None, "{source}");
        }
    }

    #[test]
    fn a_new_project_has_no_warning() {
        let folder = tempfile::tempdir().unwrap();
        for slot in Slot::ALL {
            let dir = folder.path().join(slot.name());
            crate::project(&dir, "rule", slot, Language::Python).unwrap();
            assert_eq!(unseeded_draws(&dir), []);
        }
    }
}
