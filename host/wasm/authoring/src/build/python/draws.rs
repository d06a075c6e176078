//! Finds a draw in the source of a policy in Python that would give the same result in every call.
//!
//! Each round reseeds the generators of a reward or ban policy, but nothing reseeds those of a signing policy or a check.
//! The search reads only names, so it can miss a draw.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::{Path, PathBuf};

use kernel::base::plain;
use kernel::model::policies::Slot;

use crate::build::{BuildError, read};
use crate::sources;

const SOURCES_OF_CHANCE: [&str; 4] = ["random", "secrets", "os", "uuid"];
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
const HARMLESS: [&str; 3] = ["random.getstate", "random.setstate", "secrets.compare_digest"];
/// The build does not run the blocks that begin like this.
const DEFERRED_BLOCKS: [&str; 3] = ["def ", "async def ", "if __name__ =="];

/// A draw that gives the same result in every call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FixedDraw {
    file: PathBuf,
    line: usize,
    /// The function with its module, such as `random.choice`.
    function: String,
    cause: Cause,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Cause {
    ConstantSeed,
    OutsideFunctions,
    NoRound(Slot),
}

impl fmt::Display for FixedDraw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let file = self.file.display().to_string();
        let Self { line, function, .. } = self;
        write!(f, "{}:{line}: `{function}` gives the same result in every call of the policy", plain::line(&file))?;

        f.write_str(match self.cause {
            Cause::ConstantSeed => ", because its seed is constant. Remove the seed, and each round sets one",
            Cause::OutsideFunctions => ", because this line runs only once, during the build. Draw inside a function",
            Cause::NoRound(Slot::Check) => ". Draw from the request's seed, as in `random.Random(seed)`",
            Cause::NoRound(_) => ". Draw from the record's digest, as in `random.Random(record.digest)`",
        })
    }
}

/// The first such draw in the project's files that `rule.py` imports.
pub(super) fn find_fixed(folder: &Path, slot: Slot) -> Result<Option<FixedDraw>, BuildError> {
    let modules = imported_modules(folder)?;

    // All files share the generator of the module `random`.
    let mut uses = modules.iter().flat_map(|module| module.uses.iter().map(move |it| (&module.file, it)));
    let is_seeded = uses.clone().any(|(_, it)| it.function == "random.seed" && it.arguments == Arguments::Variable);

    Ok(uses.find_map(|(file, it)| {
        let cause = if Slot::OF_ROUNDS.contains(&slot) {
            it.cause_in_round()
        } else {
            it.needs_reseeding(is_seeded).then_some(Cause::NoRound(slot))
        };
        Some(FixedDraw { file: file.clone(), line: it.line, function: it.function.clone(), cause: cause? })
    }))
}

/// Other files, such as the author's scripts, do not become part of the component.
fn imported_modules(folder: &Path) -> Result<Vec<Module>, BuildError> {
    let mut files = sources::files(folder)?;
    files.retain(|path| path.extension().is_some_and(|it| it == "py"));

    let mut names = BTreeSet::from(["rule".to_owned(), "__init__".to_owned()]);
    let mut modules = Vec::new();
    while let Some(at) = files.iter().position(|file| is_named(folder, file, &names)) {
        let module = Module::read(files.remove(at))?;
        names.extend(module.imported_names.iter().cloned());
        modules.push(module);
    }
    Ok(modules)
}

/// Whether `names` has the file's module and each of its packages.
fn is_named(folder: &Path, file: &Path, names: &BTreeSet<String>) -> bool {
    let module = file.strip_prefix(folder).unwrap_or(file).with_extension("");
    module.iter().all(|part| names.contains(&*part.to_string_lossy()))
}

struct Module {
    file: PathBuf,
    /// All words of its import statements.
    imported_names: Vec<String>,
    uses: Vec<Use>,
}

impl Module {
    fn read(file: PathBuf) -> Result<Self, BuildError> {
        let code = without_comments_and_strings(&read(&file)?);
        let mut module = Self { file, imported_names: Vec::new(), uses: Vec::new() };
        let mut imported = BTreeMap::new();
        // The indentation of the outermost deferred block around the current statement.
        let mut function_indent = None;

        for (line, statement) in statements(&code) {
            let text = statement.trim_start();
            let indent = statement.len() - text.len();
            let is_definition = DEFERRED_BLOCKS.iter().any(|start| text.starts_with(start));
            function_indent = function_indent.filter(|outer| *outer < indent).or(is_definition.then_some(indent));

            if read_import(text, &mut imported) {
                module.imported_names.extend(text.split(|c| c == '.' || !is_in_name(c)).map(String::from));
            } else {
                let is_in_function = function_indent.is_some() || text.contains("lambda");
                module.uses.extend(uses_in(text, line, is_in_function, &imported));
            }
        }
        Ok(module)
    }
}

/// A place that names a function of [`SOURCES_OF_CHANCE`].
struct Use {
    line: usize,
    function: String,
    arguments: Arguments,
    is_in_function: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Arguments {
    NoCall,
    /// There are none, or only `None`.
    Empty,
    Constant,
    Variable,
}

impl Arguments {
    /// Reads the text that follows the name of a function.
    fn read(text: &str) -> Self {
        let Some(inside) = text.strip_prefix('(').and_then(|rest| rest.split(')').next()) else { return Self::NoCall };
        if matches!(inside.trim(), "" | "None") {
            return Self::Empty;
        }

        // A name in capitals is a constant.
        let mut words = inside.split(|c: char| !is_in_name(c));
        let has_variable = words.any(|word| word.contains(char::is_lowercase) && !word.starts_with(char::is_numeric));
        if has_variable { Self::Variable } else { Self::Constant }
    }
}

impl Use {
    /// Why the result is fixed, although each round reseeds the generators.
    fn cause_in_round(&self) -> Option<Cause> {
        if matches!(
            self.function.as_str(),
            "random.Random" | "random.seed" | "random.SystemRandom" | "secrets.SystemRandom"
        ) {
            return (self.arguments == Arguments::Constant).then_some(Cause::ConstantSeed);
        }

        let runs_in_build = self.arguments != Arguments::NoCall && !self.is_in_function;
        (runs_in_build && self.needs_reseeding(false)).then_some(Cause::OutsideFunctions)
    }

    fn needs_reseeding(&self, is_module_seeded: bool) -> bool {
        match self.function.as_str() {
            function if function == "random.seed" || HARMLESS.contains(&function) => false,
            "random.Random" => matches!(self.arguments, Arguments::Empty | Arguments::Constant),
            "random.SystemRandom" | "os.urandom" | "os.getrandom" | "uuid.uuid4" => true,
            function => function.starts_with("secrets.") || function.starts_with("random.") && !is_module_seeded,
        }
    }
}

/// Each statement with the number of its first line.
fn statements(code: &str) -> Vec<(usize, String)> {
    let mut statements = Vec::new();
    let mut statement = String::new();
    let mut first_line = 1;
    let mut open_brackets = 0;

    for (text, line) in code.lines().zip(1..) {
        statement.extend([text, "\n"]);
        open_brackets += text.matches(['(', '[', '{']).count();
        open_brackets = open_brackets.saturating_sub(text.matches([')', ']', '}']).count());
        if open_brackets == 0 && !text.ends_with('\\') {
            statements.push((first_line, std::mem::take(&mut statement)));
            first_line = line + 1;
        }
    }

    statements.push((first_line, statement));
    statements.retain(|(_, statement)| !statement.trim().is_empty());
    statements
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

fn uses_in(statement: &str, first_line: usize, is_in_function: bool, imported: &BTreeMap<String, String>) -> Vec<Use> {
    let mut uses = Vec::new();
    let mut line = first_line;
    let mut rest = statement;
    for piece in statement.split_inclusive(|c: char| !is_in_name(c)) {
        let name = piece.trim_end_matches(|c: char| !is_in_name(c));
        let (first, attributes) = name.split_at(name.find('.').unwrap_or(name.len()));
        if let Some(full_name) = imported.get(first) {
            let arguments = Arguments::read(rest.get(name.len()..).unwrap_or_default());
            uses.push(Use { line, function: format!("{full_name}{attributes}"), arguments, is_in_function });
        }

        line += usize::from(piece.ends_with('\n'));
        rest = rest.get(piece.len()..).unwrap_or_default();
    }
    uses
}

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == '.'
}

/// Keeps the line breaks. A string becomes `[]`, and its prefix stays, so an f-string counts as a variable.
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
        if quote.is_some() {
            code.push('[');
            code.extend(skipped.matches('\n'));
            code.push(']');
        }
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
    use std::fs;

    use super::*;
    use crate::Language;

    fn draw_in(slot: Slot, files: &[(&str, &str)]) -> Option<FixedDraw> {
        let folder = tempfile::tempdir().unwrap();
        for (name, source) in files {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, source).unwrap();
        }
        find_fixed(folder.path(), slot).unwrap()
    }

    fn draw(slot: Slot, source: &str) -> Option<(usize, String)> {
        draw_in(slot, &[("rule.py", source)]).map(|draw| (draw.line, draw.function))
    }

    #[test]
    fn without_a_round_a_draw_is_found_under_any_name() {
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
            ("import uuid\nuuid.uuid4()", 2, "uuid.uuid4"),
            ("import secrets\nsecrets.randbelow(5)", 2, "secrets.randbelow"),
            ("from os import urandom\nurandom(4)", 2, "os.urandom"),
        ] {
            for slot in [Slot::Signing, Slot::Check] {
                assert_eq!(draw(slot, source), Some((line, function.into())), "{source}");
            }
        }
    }

    #[test]
    fn a_seed_a_comment_and_other_functions_are_no_fixed_draw() {
        for source in [
            "import random\nrandom.Random(record.digest).choice(up)",
            "import random\ndef pick(dice: random.Random): return dice.random()",
            "import random\nrandom.seed(record.digest)\nrandom.choice(up)",
            "import random # random.choice(up)\nlog('it\\'s random.choice(up)')",
            "import os, secrets\nos.path.join(a, b)\nsecrets.compare_digest(a, b)",
            "random = Dice()\nrandom.choice(up)",
        ] {
            assert_eq!(draw(Slot::Signing, source), None, "{source}");
        }
    }

    #[test]
    fn a_round_reseeds_every_draw_inside_a_function() {
        for source in [
            "class Reward:\n    def settle(self):\n        # why\n\n        random.choice(up)",
            "def a():\n    def b(): pass\n    secrets.randbelow(5), os.urandom(4), random.Random().random()",
            "def a():\n    log(\"\"\"\n\"\"\", [\n1], \\\n2)\n    random.seed(None)\n    random.random()",
            "DICE = random.Random()\nOTHER = random.SystemRandom()\npick = random.choice",
            "if __name__ == '__main__':\n    print(random.random())",
            "pick = lambda up: random.choice(up)",
            "def a(r):\n    random.Random('prize' + r.name)",
        ] {
            for slot in Slot::OF_ROUNDS {
                assert_eq!(draw(slot, &format!("import os, random, secrets\n{source}")), None, "{source}");
            }
        }
    }

    #[test]
    fn a_round_reseeds_neither_a_constant_seed_nor_a_draw_of_the_build() {
        for (source, line, cause) in [
            ("def a():\n    random.seed(42)", 3, Cause::ConstantSeed),
            ("def a():\n    random.Random('prize').random()", 3, Cause::ConstantSeed),
            ("DICE = random.Random(SEED)", 2, Cause::ConstantSeed),
            ("def a():\n    pass\nWINNER = random.randrange(5)", 4, Cause::OutsideFunctions),
            ("class A:\n    def a(): pass\n    salt = os.urandom(4)", 4, Cause::OutsideFunctions),
        ] {
            let draw = draw_in(Slot::Reward, &[("rule.py", &format!("import os, random\n{source}"))]).unwrap();
            assert_eq!((draw.line, draw.cause), (line, cause), "{source}");
        }
    }

    #[test]
    fn only_imported_files_count() {
        let draws = "import random\nrandom.random()";
        let files = [
            ("simulate.py", draws),
            ("env/dice.py", draws),
            ("lib/__init__.py", "from . import dice"),
            ("lib/dice.py", draws),
        ];
        let found = |rule| draw_in(Slot::Check, &[&files[..], &[("rule.py", rule)]].concat());

        assert_eq!(found("import json"), None);
        assert!(found("import lib").unwrap().file.ends_with("lib/dice.py"));
    }

    #[test]
    fn a_new_project_has_no_fixed_draw() {
        let folder = tempfile::tempdir().unwrap();
        for slot in Slot::ALL {
            let dir = folder.path().join(slot.name());
            crate::project(&dir, "rule", slot, Language::Python).unwrap();
            assert_eq!(find_fixed(&dir, slot).unwrap(), None);
        }
    }
}
