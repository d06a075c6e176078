//! Builds a policy in Python with componentize-py, which imports `rule.py` and stores a snapshot of the interpreter.
//!
//! A generated entry module imports the rule, and then `python/pingward_imports.py`, which adds the modules that the
//! standard library imports late. In a reward or ban policy, `python/pingward_chance.py` reseeds Python's generators in
//! each round. The snapshot contains random seeds, so two builds differ in their bytes. The component therefore
//! contains a digest of its inputs as `revision`.
//!
//! The tool gets a copy of the project's files. It cannot follow a link out of a folder, and Python would prefer a
//! cached module in `__pycache__` to a source file of the same size and time.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{fmt, fs, io};

use kernel::base::plain;
use kernel::model::policies::Slot;
use policy::contract;
use serde::Deserialize;

use super::{
    BuildError, BuildOptions, CompilerOutput, Language, create_build_dir, inputs, parse_slot, parse_toml, read,
};
use crate::pack::{Label, label_component};
use crate::sources;

mod draws;

pub use draws::FixedDraw;

const TOOL: &str = "componentize-py";
/// The file that pins the tool's version, and lists the policy's packages.
const REQUIREMENTS: &str = "requirements.txt";
/// The project's own virtual environment.
const ENVIRONMENT: &str = ".venv";
/// The oldest version of Python that can import the tool's bindings.
const MIN_PYTHON_VERSION: (u32, u32) = (3, 11);
const PURE_PYTHON: &str = "only packages in pure Python work";
const ENTRY_MODULE: &str = "pingward_entry";
const IMPORTS_MODULE: &str = "pingward_imports";
const IMPORTS_SOURCE: &str = include_str!("python/pingward_imports.py");
const CHANCE_MODULE: &str = "pingward_chance";
const CHANCE_SOURCE: &str = include_str!("python/pingward_chance.py");

/// The folders of the inputs: one has the copy of the project, the other the generated modules.
const PROJECT_FOLDER: &str = "project";
const GENERATED_FOLDER: &str = "generated";

/// The parts of `pyproject.toml` that matter here.
#[derive(Deserialize)]
struct Manifest {
    project: ProjectSection,
    #[serde(default)]
    tool: ToolSections,
}

#[derive(Deserialize)]
struct ProjectSection {
    name: String,
    version: String,
    #[serde(default)]
    description: String,
}

#[derive(Default, Deserialize)]
struct ToolSections {
    #[serde(default)]
    pingward: PolicySection,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct PolicySection {
    slot: Option<String>,
    /// Whether a signing policy gets the facts about authors.
    #[serde(default)]
    authors: bool,
}

/// A project whose files have been checked.
#[derive(Debug)]
struct Project {
    label: Label,
    slot: Slot,
    world: String,
    /// The package that has the world, relative to the project's folder.
    wit: &'static str,
    /// The pinned version of the tool.
    tool_version: String,
}

impl Project {
    fn read(dir: &Path) -> Result<Self, BuildError> {
        let file = Language::Python.manifest();
        let wrong = |reason: String| BuildError::Manifest { dir: dir.to_path_buf(), reason };
        let manifest: Manifest = parse_toml(dir, file)?;
        let ProjectSection { name, version, description } = manifest.project;
        let PolicySection { slot, authors } = manifest.tool.pingward;

        // The name becomes that of the component's file.
        let is_allowed = |c: u8| c.is_ascii_alphanumeric() || b"-_.".contains(&c);
        if !(1..=64).contains(&name.len()) || !name.bytes().all(is_allowed) {
            return Err(wrong(format!("{file}: `name` must have 1 to 64 letters, digits and -_.")));
        }

        let slot = parse_slot(dir, &format!("{file}, in `[tool.pingward]`,"), slot.as_deref())?;
        let wit = match (slot, authors) {
            (Slot::Signing, true) => "wit/authors",
            (_, true) => return Err(wrong(format!("{file}: `authors` is only for signing policies: remove it"))),
            (Slot::Check, false) => "wit/check",
            (_, false) => "wit",
        };

        if !dir.join("rule.py").is_file() {
            return Err(wrong("rule.py is missing: it must contain the policy".into()));
        }
        if !dir.join(wit).is_dir() {
            return Err(wrong(format!("the folder {wit} is missing: copy it from a new project")));
        }

        let requirements = read(&dir.join(REQUIREMENTS))?;
        let Some(tool_version) = pinned_version(&requirements) else {
            return Err(wrong(format!("{REQUIREMENTS} must pin one version of {TOOL}, such as `{TOOL}==0.25.1`")));
        };

        let label = Label { name, version, description };
        Ok(Self { label, slot, world: contract::world(slot, authors), wit, tool_version: tool_version.into() })
    }
}

/// Reads the line `componentize-py==0.25.1`, which may continue with a comment, a marker or hashes.
fn pinned_version(requirements: &str) -> Option<&str> {
    requirements.lines().find_map(|line| {
        let rest = line.trim_start().strip_prefix(TOOL)?.trim_start().strip_prefix("==")?;
        rest.trim_start().split([' ', '\t', ';']).next().filter(|version| !version.is_empty())
    })
}

/// Builds the policy in `dir`.
pub fn build(dir: &Path, options: &BuildOptions) -> Result<CompilerOutput, BuildError> {
    let project = Project::read(dir)?;
    if let Some(draw) = draws::find_fixed(dir, project.slot)? {
        return Err(BuildError::FixedDraw(draw));
    }
    let tool = Tool::find(dir, &project.tool_version)?;

    // The folder is emptied first, because `--target-dir` may put the last copy among the project's files.
    let folder = create_build_dir(dir, options, "python")?;
    let files = read_inputs(dir, project.slot)?;
    inputs::write(&folder, &files)?;

    let bytes = compile(dir, &project, &tool, &folder)?;
    let revision = inputs::revision(TOOL, &project.tool_version, &files);
    let component = label_component(&bytes, &project.label, Some(&revision))
        .map_err(|source| BuildError::Pack { dir: dir.to_path_buf(), source })?;
    let compiler = Some(format!("{TOOL} {}", project.tool_version));
    Ok(CompilerOutput { label: project.label, component, compiler, outside_packages: Vec::new() })
}

/// The generated modules and the project's files. A rule can read any data file while it is imported.
fn read_inputs(dir: &Path, slot: Slot) -> Result<Vec<(String, Vec<u8>)>, BuildError> {
    let entry = entry(slot);
    let generated = [(ENTRY_MODULE, entry.as_str()), (IMPORTS_MODULE, IMPORTS_SOURCE), (CHANCE_MODULE, CHANCE_SOURCE)];
    let mut files = Vec::new();
    for (module, text) in generated {
        files.push((format!("{GENERATED_FOLDER}/{module}.py"), text.as_bytes().to_vec()));
    }

    for path in sources::files(dir)? {
        let name = path.strip_prefix(dir).unwrap_or(&path).to_string_lossy().into_owned();
        if is_input(&name) {
            let content = fs::read(&path).map_err(|source| BuildError::File { path, source })?;
            files.push((format!("{PROJECT_FOLDER}/{name}"), content));
        }
    }
    Ok(files)
}

/// An edit of the README or the cases, and the files that `build` and `test` write, must not change the revision.
fn is_input(name: &str) -> bool {
    let is_fault_case = name.contains(".fault") && name.ends_with(".toml");
    !(["README.md", "cases.toml"].contains(&name) || name.ends_with(".wasm") || is_fault_case)
}

/// The module in which the tool looks for the slot's class. The rule comes first, because its imports determine which
/// late imports are needed.
fn entry(slot: Slot) -> String {
    let import = match slot {
        Slot::Ban => import_with_chance("Ban", "judge"),
        Slot::Reward => import_with_chance("Reward", "settle"),
        Slot::Signing => "from rule import Signing".into(),
        Slot::Check => "from rule import Check".into(),
    };

    // Without the second line, the build would write caches into the project and its packages.
    format!(
        "import sys\nsys.dont_write_bytecode = True\n{import}\nimport {IMPORTS_MODULE}\n{IMPORTS_MODULE}.complete()\n"
    )
}

/// Imports a class whose `function` decides a round.
fn import_with_chance(class: &str, function: &str) -> String {
    format!(
        "import {CHANCE_MODULE}\n{CHANCE_MODULE}.replace_sources()\nfrom rule import {class}\n\
         {CHANCE_MODULE}.reseed_before({class}, '{function}')"
    )
}

/// An installation of componentize-py.
#[derive(Debug)]
struct Tool {
    program: PathBuf,
    /// The absolute path of the project's virtual environment, if it has one.
    environment: Option<PathBuf>,
}

impl Tool {
    /// Finds the pinned version in the project's virtual environment, or in `PATH` if the project has none.
    fn find(dir: &Path, pinned: &str) -> Result<Self, BuildError> {
        let path = dir.join(ENVIRONMENT);
        let environment = match path.canonicalize() {
            Ok(environment) => Some(environment),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(source) => return Err(BuildError::File { path, source }),
        };
        let program = environment.as_ref().map_or_else(|| TOOL.into(), |folder| folder.join("bin").join(TOOL));

        let message = match version_of(dir, &program)? {
            Some(version) if version == pinned => return Ok(Self { program, environment }),
            Some(version) => format!("{TOOL} {version} is installed, but {REQUIREMENTS} pins {pinned}"),
            None if environment.is_some() => format!("{} has no working {TOOL}", path.display()),
            None => format!("{TOOL} {pinned} is not installed"),
        };
        Err(missing_tool(dir, message, version_of(dir, Path::new("python3"))?.as_deref()))
    }
}

/// The last word that a program prints for `--version`. It is `None` if the program does not exist, or fails.
fn version_of(dir: &Path, program: &Path) -> Result<Option<String>, BuildError> {
    match Command::new(program).current_dir(dir).arg("--version").stdin(Stdio::null()).output() {
        Ok(output) if output.status.success() => {
            Ok(String::from_utf8_lossy(&output.stdout).split_whitespace().next_back().map(str::to_owned))
        }
        Ok(_) => Ok(None),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(BuildError::File { path: program.to_path_buf(), source }),
    }
}

/// The error for a missing tool, with the commands that install it. `python` is the version of `python3`.
fn missing_tool(dir: &Path, message: String, python: Option<&str>) -> BuildError {
    // The scripts of an environment contain its path, so `--clear` also repairs a project that has been moved.
    let environment = dir.join(ENVIRONMENT);
    let install = format!(
        "run `python3 -m venv --clear {0} && {0}/bin/pip install -r {1}` and try again",
        environment.display(),
        dir.join(REQUIREMENTS).display()
    );

    let problem = match python {
        Some(version) if is_supported(version) => return BuildError::NoTool { message, hint: install },
        Some(version) => format!("python3 {version} is too old"),
        None => "python3 is not installed".into(),
    };

    let (major, minor) = MIN_PYTHON_VERSION;
    let hint = format!(
        "install Python {major}.{minor} or newer with `apt-get install python3-venv` (Debian, Ubuntu) or `brew install \
         python` (macOS), then {install}"
    );
    BuildError::NoTool { message: format!("{message}, and {problem}"), hint }
}

fn is_supported(python: &str) -> bool {
    let mut numbers = python.split('.').map(str::parse::<u32>);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(major)), Some(Ok(minor))) => (major, minor) >= MIN_PYTHON_VERSION,
        _ => false,
    }
}

fn compile(dir: &Path, project: &Project, tool: &Tool, folder: &Path) -> Result<Vec<u8>, BuildError> {
    let path = folder.join("component.wasm");
    let mut command = Command::new(&tool.program);
    command.current_dir(dir).args(["--quiet", "--wit-path", project.wit, "--world", project.world.as_str()]);
    command.args(["componentize", "--python-path"]).arg(folder.join(PROJECT_FOLDER));
    command.arg("--python-path").arg(folder.join(GENERATED_FOLDER));
    command.arg("--output").arg(&path).arg(ENTRY_MODULE);

    // The tool takes the policy's packages from this environment, and otherwise from the active one.
    if let Some(environment) = &tool.environment {
        command.env("VIRTUAL_ENV", environment);
    }
    // The tool's own backtrace would bury the policy's exception.
    for name in ["RUST_BACKTRACE", "RUST_LIB_BACKTRACE"] {
        command.env_remove(name);
    }

    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|source| BuildError::File { path: tool.program.clone(), source })?;
    if !output.status.success() {
        let reason = reason(&String::from_utf8_lossy(&output.stderr), output.status);
        return Err(BuildError::Refused { dir: dir.to_path_buf(), tool: TOOL, reason });
    }
    fs::read(&path).map_err(|source| BuildError::File { path, source })
}

/// The tool's error text without its own traceback, with paths relative to the project.
fn reason(stderr: &str, status: impl fmt::Display) -> String {
    let text = stderr.split_once("AssertionError: ").map_or(stderr, |(_, error)| error);
    // After a traceback, the cause only repeats the exception.
    let text = match text.rsplit_once("\nCaused by:") {
        Some((traceback, _)) if traceback.contains("Traceback (most recent call last):") => traceback,
        _ => text,
    };
    if text.trim().is_empty() {
        return format!("no message ({status})");
    }

    // The tool mounts the first folder of the search path as `/0`.
    let text = text.trim().replace("File \"/0/", "File \"");
    let mut reason = format!("\n{}", plain::lines(&text));
    if text.contains("No module named 'wit_world.") {
        reason.push_str("\nthe rule is written for another slot; check `slot` in pyproject.toml");
    } else if text.contains("ModuleNotFoundError: ") {
        reason.push_str(&format!(
            "\nif a package is missing, add it to {REQUIREMENTS}, and run `pip install -r {REQUIREMENTS}` in the \
             environment of {TOOL}; {PURE_PYTHON}"
        ));
    } else if text.contains("ImportError: ") {
        reason.push_str(&format!("\nif the error comes from a package, it may need native code; {PURE_PYTHON}"));
    }
    reason
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn new_project(slot: Slot) -> (tempfile::TempDir, PathBuf) {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().join("tempo");
        crate::project(&dir, "tempo", slot, Language::Python).unwrap();
        (folder, dir)
    }

    fn edit(path: &Path, old: &str, new: &str) {
        let text = fs::read_to_string(path).unwrap();
        assert!(text.contains(old), "{text}");
        fs::write(path, text.replace(old, new)).unwrap();
    }

    #[test]
    fn a_new_project_has_the_class_and_the_world_of_its_slot() {
        for slot in Slot::ALL {
            let (_folder, dir) = new_project(slot);
            let project = Project::read(&dir).unwrap();
            assert_eq!((project.slot, project.label.name.as_str()), (slot, "tempo"));

            let entry = entry(slot);
            let class = entry.lines().find_map(|line| line.strip_prefix("from rule import ")).unwrap();
            assert!(read(&dir.join("rule.py")).unwrap().contains(&format!("class {class}(exports.{class}):")));

            // The README generates the same bindings as the build.
            let options = format!("-d {} -w {} bindings", project.wit, project.world);
            assert!(read(&dir.join("README.md")).unwrap().contains(&options), "{options}");
        }
    }

    #[test]
    fn a_signing_policy_can_ask_for_authors() {
        let (_folder, dir) = new_project(Slot::Signing);
        edit(&dir.join("pyproject.toml"), "[tool.pingward]", "[tool.pingward]\nauthors = true");

        let project = Project::read(&dir).unwrap();
        assert_eq!((project.wit, project.world.as_str()), ("wit/authors", "author-policy"));
    }

    #[test]
    fn a_mistake_in_the_project_is_named() {
        for (file, old, new, expected) in [
            ("pyproject.toml", "\"tempo\"", "\"../tempo\"", "`name` must have"),
            ("pyproject.toml", "slot = \"ban\"", "", "in `[tool.pingward]`, must name the policy's slot"),
            ("pyproject.toml", "slot =", "slott =", "unknown field `slott`"),
            ("pyproject.toml", "slot =", "authors = true\nslot =", "only for signing policies"),
            (REQUIREMENTS, "==", ">=", "must pin one version"),
        ] {
            let (_folder, dir) = new_project(Slot::Ban);
            edit(&dir.join(file), old, new);

            let error = Project::read(&dir).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
    }

    #[test]
    fn a_fixed_draw_fails_the_build_before_any_tool_runs() {
        let (_folder, dir) = new_project(Slot::Signing);
        fs::write(dir.join("rule.py"), "import random\ndef review():\n    random.random()").unwrap();

        let error = build(&dir, &BuildOptions::default()).err().unwrap().to_string();
        assert!(error.contains("rule.py:3: `random.random` gives the same result in every call"), "{error}");
        assert!(error.ends_with("`random.Random(record.digest)`"), "{error}");
    }

    #[test]
    fn the_revision_covers_sources_and_shared_code_but_not_tests_or_outputs() {
        let revision = |dir: &Path| inputs::revision(TOOL, "1", &read_inputs(dir, Slot::Ban).unwrap());
        let [(folder, dir), (_other_folder, other)] = [Slot::Ban; 2].map(new_project);
        let first = revision(&dir);
        assert_eq!(revision(&other), first);

        let ignored = [
            "README.md",
            "cases.toml",
            "tempo.fault-2.toml",
            "tempo.wasm",
            "test_rule.py",
            "__pycache__/rule.pyc",
            "wit_world/types.py",
            "target/policies/python/component.wasm",
            "env/pyvenv.cfg",
        ];
        inputs::write(&dir, &ignored.map(|name| (name.to_owned(), "edited"))).unwrap();
        assert_eq!(revision(&dir), first);

        fs::create_dir(folder.path().join("shared")).unwrap();
        std::os::unix::fs::symlink("../shared", dir.join("shared")).unwrap();
        for name in ["rule.py", "prices.json", REQUIREMENTS, "pyproject.toml", "wit/policy.wit", "../shared/rates.py"] {
            let before = revision(&dir);
            fs::write(dir.join(name), "edited").unwrap();
            assert_ne!(revision(&dir), before, "{name}");
        }
    }

    #[test]
    fn the_pin_may_have_spaces_and_a_comment() {
        assert_eq!(pinned_version("tzdata\n componentize-py == 1.2 # the tool\n"), Some("1.2"));
        assert_eq!(pinned_version("# componentize-py==1.2\ncomponentize-py-extra==3\ncomponentize-py=="), None);
    }

    #[test]
    fn an_environment_without_the_tool_gets_the_command_that_installs_it() {
        let (_folder, dir) = new_project(Slot::Ban);
        fs::create_dir(dir.join(ENVIRONMENT)).unwrap();

        let error = build(&dir, &BuildOptions::default()).err().unwrap().to_string();
        let error = error.replace(&dir.display().to_string(), "DIR");
        assert!(error.starts_with("DIR/.venv has no working componentize-py"), "{error}");
        assert!(error.contains("DIR/.venv/bin/pip install -r DIR/requirements.txt"), "{error}");
    }

    #[test]
    fn another_version_of_the_tool_is_rejected() {
        let (_folder, dir) = new_project(Slot::Ban);
        let program = dir.join(ENVIRONMENT).join("bin").join(TOOL);
        fs::create_dir_all(program.parent().unwrap()).unwrap();
        // A child process writes the script. A file that this process has open could be inherited by the child of
        // another test, and could then not be executed.
        let script = "printf '#!/bin/sh\\necho componentize-py 0.1.0\\n' >\"$0\"";
        assert!(Command::new("sh").args(["-c", script]).arg(&program).status().unwrap().success());
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();

        assert!(Tool::find(&dir, "0.1.0").unwrap().environment.is_some());
        let error = Tool::find(&dir, "0.2.0").unwrap_err().to_string();
        assert!(error.starts_with("componentize-py 0.1.0 is installed, but requirements.txt pins 0.2.0"), "{error}");
    }

    #[test]
    fn python_is_mentioned_only_if_it_is_missing_or_old() {
        let error = |python| missing_tool(Path::new("DIR"), "no tool".into(), python).to_string();

        assert!(error(Some("3.11.0")).starts_with("no tool: run `python3 -m venv"));
        assert!(error(Some("3.9.2")).starts_with("no tool, and python3 3.9.2 is too old: install Python 3.11"));
        assert!(error(None).contains("python3 is not installed") && error(None).contains("apt-get install"));
    }

    #[test]
    fn error_text_has_only_the_traceback_of_the_policy() {
        let stderr = "Traceback (most recent call last):\n  File \"/bin/componentize-py\", line 8, in <module>\n\
            AssertionError: Traceback (most recent call last):\n  File \"/0/rule.py\", line 9, in <module>\n\
            ValueError: stop\n\n\nCaused by:\n    ValueError: stop\n";
        let expected =
            "\nTraceback (most recent call last):\n  File \"rule.py\", line 9, in <module>\nValueError: stop";
        assert_eq!(reason(stderr, 1), expected);

        assert!(reason(&stderr.replace("ValueError", "ModuleNotFoundError"), 1).contains("add it to requirements.txt"));
        assert!(reason(&stderr.replace("ValueError", "ImportError"), 1).ends_with(PURE_PYTHON));
        assert!(reason("ModuleNotFoundError: No module named 'wit_world.exports.ban'", 1).contains("another slot"));
        assert!(reason("AssertionError: no world\n\nCaused by:\n    a typo", 1).ends_with("a typo"));
        assert_eq!(reason("", "signal: 9"), "no message (signal: 9)");
    }
}
