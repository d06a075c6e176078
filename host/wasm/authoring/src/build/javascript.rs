//! Builds a policy in JavaScript: copies its modules, the SDK and a generated entry module into one folder. From there
//! componentize-qjs builds a component that contains QuickJS. Python and SpiderMonkey need 12 to 18 MB per component.
//!
//! The tool evaluates the modules and stores a snapshot of the interpreter's memory. The snapshot contains random seeds
//! for hash tables and `Math.random`, so two builds differ in a few hundred bytes, but not in behaviour. The component
//! therefore contains a digest of all its inputs as `revision`. A test uses this digest to check whether a checked-in
//! component matches its source.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{fs, io};

use kernel::base::plain;
use kernel::model::policies::Slot;
use policy::contract;
use serde::Deserialize;
use wit_bindgen_core::wit_parser::Resolve;

use super::{
    BuildError, BuildOptions, CompilerOutput, Language, create_build_dir, inputs, parse_slot, read, read_world_wit,
    typescript,
};
use crate::pack::{Label, label_component};

const TOOL: &str = "componentize-qjs";
/// The oldest major version of Node.js that a build accepts. `engines` in the templates names the same version.
const MIN_NODE_VERSION: u64 = 26;
/// Files of the SDK.
const SDK: [&str; 2] = ["pingward.js", "serve.js"];
/// Maximum number of modules of a policy. If there are more, the user probably named a wrong folder.
const MAX_MODULES: usize = 1_000;
/// Longest error text of the tool that is shown, bytes.
const REASON_BYTES: usize = 4 << 10;

/// The parts of `package.json` that matter here.
#[derive(Deserialize)]
struct Manifest {
    name: String,
    version: String,
    #[serde(default)]
    description: String,
    #[serde(default)]
    pingward: PolicySection,
    #[serde(default, rename = "devDependencies")]
    tools: Tools,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct PolicySection {
    slot: Option<String>,
    /// Whether a signing policy gets the facts about authors.
    #[serde(default)]
    authors: bool,
    /// Folder of the SDK.
    sdk: Option<PathBuf>,
    /// Path of the contract.
    wit: Option<PathBuf>,
}

#[derive(Default, Deserialize)]
struct Tools {
    #[serde(rename = "componentize-qjs")]
    componentize: Option<String>,
}

/// The `package.json` of the installed tool.
#[derive(Deserialize)]
struct InstalledPackage {
    version: String,
}

fn manifest_error(dir: &Path, reason: impl Into<String>) -> BuildError {
    BuildError::Manifest {
        dir: dir.to_path_buf(),
        reason: format!("{}: {}", Language::JavaScript.manifest(), reason.into()),
    }
}

impl Manifest {
    fn read(dir: &Path) -> Result<(Self, Slot), BuildError> {
        let name = Language::JavaScript.manifest();
        let manifest: Self =
            serde_json::from_str(&read(&dir.join(name))?).map_err(|error| manifest_error(dir, error.to_string()))?;

        let is_file_name = |text: &str| {
            !text.is_empty() && text.chars().all(plain::is_allowed_in_protocol) && !text.contains(['/', '\\'])
        };
        if !is_file_name(&manifest.name) {
            return Err(manifest_error(dir, "`name` must be a name without a scope, such as my-rule"));
        }

        let slot = parse_slot(dir, &format!("{name}, in `pingward`,"), manifest.pingward.slot.as_deref())?;
        Ok((manifest, slot))
    }
}

/// Builds the policy in `dir`.
pub fn build(dir: &Path, options: &BuildOptions) -> Result<CompilerOutput, BuildError> {
    let (manifest, slot) = Manifest::read(dir)?;
    let mut sources = sources(dir, &manifest, slot)?;
    let tool = tool(dir, &manifest)?;

    let folder = create_build_dir(dir, options, "javascript")?;
    typescript::translate(dir, &folder.join("typescript"), &mut sources)?;
    inputs::write(&folder.join("source"), &sources)?;

    let bytes = compile(dir, &tool, &folder, &contract::world(slot, manifest.pingward.authors))?;
    let label = Label { name: manifest.name, version: manifest.version, description: manifest.description };
    let component = label_component(&bytes, &label, Some(&inputs::revision(TOOL, &tool.version, &sources)))
        .map_err(|source| BuildError::Pack { dir: dir.to_path_buf(), source })?;
    Ok(CompilerOutput {
        label,
        component,
        compiler: Some(format!("{TOOL} {}", tool.version)),
        outside_packages: Vec::new(),
    })
}

/// All inputs of the tool, with their paths: the entry, the contract, the SDK and the policy's modules.
fn sources(dir: &Path, manifest: &Manifest, slot: Slot) -> Result<Vec<(String, String)>, BuildError> {
    let modules = modules(dir)?;
    let sdk = dir.join(manifest.pingward.sdk.clone().unwrap_or_else(|| "pingward".into()));
    let wit_path = dir.join(manifest.pingward.wit.clone().unwrap_or_else(|| "pingward/policy.wit".into()));
    let wit = read(&wit_path)?;

    let mut sources = vec![("entry.js".into(), entry(manifest, slot, dir, &wit)?)];
    match read_world_wit(dir, &wit_path, slot, manifest.pingward.authors)? {
        // The tool looks for imported packages in the folder `deps`.
        Some(world) => sources.extend([
            (format!("wit/{slot}.wit"), without_comments(&world)),
            ("wit/deps/policy.wit".into(), without_comments(&wit)),
        ]),
        None => sources.push(("policy.wit".into(), without_comments(&wit))),
    }

    for name in SDK {
        sources.push((format!("pingward/{name}"), read(&sdk.join(name))?));
    }
    sources.extend(modules);
    Ok(sources)
}

/// Comments of the contract do not affect a component, so they must not change its revision.
fn without_comments(wit: &str) -> String {
    wit.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("///")).collect()
}

/// Generates the module that connects the policy with the contract. It imports the SDK first, which disables the clock
/// before any code of the policy runs.
fn entry(manifest: &Manifest, slot: Slot, dir: &Path, wit: &str) -> Result<String, BuildError> {
    let mut resolve = Resolve::default();
    let package = resolve
        .push_str("policy.wit", wit)
        .map_err(|error| manifest_error(dir, format!("invalid contract: {error:#}")))?;
    let log = resolve.packages.get(package).map(|package| package.name.interface_id("log")).unwrap_or_default();

    let quoted = |text: &str| serde_json::to_string(text).map_err(|error| manifest_error(dir, error.to_string()));
    Ok(format!(
        "import {{ write }} from '{log}';\n\
         import {{ {slot} as interfaceOf }} from './pingward/serve.js';\n\
         import * as rule from './rule.js';\n\
         export const {slot} = interfaceOf(rule, {}, {}, write);\n",
        quoted(&manifest.name)?,
        quoted(&manifest.version)?,
    ))
}

/// The policy's own modules with their paths, sorted. Follows links, and skips hidden files, `node_modules`, `target` and the SDK.
fn modules(dir: &Path) -> Result<Vec<(String, String)>, BuildError> {
    let mut modules = Vec::new();
    let mut folders = vec![PathBuf::new()];
    while let Some(relative_folder) = folders.pop() {
        let folder = dir.join(&relative_folder);
        let file_error = |source: io::Error| BuildError::File { path: folder.clone(), source };
        for entry in fs::read_dir(&folder).map_err(file_error)? {
            let entry = entry.map_err(file_error)?;
            let name = entry.file_name().to_string_lossy().into_owned();
            let relative_path = relative_folder.join(&name);

            if name.starts_with('.') || ["node_modules", "target", "pingward"].contains(&name.as_str()) {
                continue;
            } else if entry.path().is_dir() {
                folders.push(relative_path);
            } else if name.ends_with(".js") || name.ends_with(".mjs") || typescript::output_of(&name).is_some() {
                modules.push((relative_path.to_string_lossy().replace('\\', "/"), read(&dir.join(&relative_path))?));
            }
            if modules.len() + folders.len() > MAX_MODULES {
                return Err(manifest_error(
                    dir,
                    format!("the folder contains more than {MAX_MODULES} modules and folders"),
                ));
            }
        }
    }

    modules.sort();
    let mut outputs = modules.iter().map(|(path, _)| typescript::output_of(path).unwrap_or_else(|| path.clone()));
    match outputs.find(|path| path == "rule.js" || path == "entry.js") {
        Some(path) if path == "rule.js" => Ok(modules),
        Some(_) => Err(manifest_error(dir, "the name entry.js is reserved: rename this module")),
        None => Err(manifest_error(dir, "rule.js is missing: it must contain the policy")),
    }
}

struct Tool {
    version: String,
    program: PathBuf,
}

/// Finds the tool in the version that the package pins.
fn tool(dir: &Path, manifest: &Manifest) -> Result<Tool, BuildError> {
    let missing = |message: String, hint: String| BuildError::NoTool { message, hint };
    let node =
        Command::new("node").current_dir(dir).arg("--version").stdin(Stdio::null()).stderr(Stdio::null()).output();
    let node = node.map(|output| String::from_utf8_lossy(&output.stdout).trim().to_string()).unwrap_or_default();
    let major = node.strip_prefix('v').and_then(|rest| rest.split('.').next()).and_then(|major| major.parse().ok());
    if major.is_none_or(|major: u64| major < MIN_NODE_VERSION) {
        let message = if node.is_empty() { "node is not installed".into() } else { format!("node {node} is too old") };
        return Err(missing(
            message,
            format!("install Node.js {MIN_NODE_VERSION} or newer from https://nodejs.org/en/download, and try again"),
        ));
    }

    let pinned = manifest.tools.componentize.as_deref().unwrap_or_default();
    if !pinned.starts_with(|first: char| first.is_ascii_digit()) {
        return Err(manifest_error(
            dir,
            format!("`devDependencies` must pin one version of {TOOL}, such as \"0.5.0\""),
        ));
    }

    let folder = dir.join("node_modules").join(TOOL);
    let hint = format!("run `npm ci --prefix {}` and try again", dir.display());
    let installed =
        read(&folder.join("package.json")).ok().and_then(|text| serde_json::from_str::<InstalledPackage>(&text).ok());
    match installed {
        Some(InstalledPackage { version }) if version == pinned => {
            let program = folder.join("bin").join(TOOL);
            let program = program.canonicalize().map_err(|source| BuildError::File { path: program, source })?;
            Ok(Tool { version, program })
        }
        Some(InstalledPackage { version }) => {
            Err(missing(format!("{TOOL} {version} is installed, but the package pins {pinned}"), hint))
        }
        None => Err(missing(format!("{TOOL} {pinned} is not installed here"), hint)),
    }
}

fn compile(dir: &Path, tool: &Tool, folder: &Path, world: &str) -> Result<Vec<u8>, BuildError> {
    let path = folder.join("component.wasm");
    let mut command = Command::new("node");
    command.arg(&tool.program).current_dir(folder.join("source"));
    let wit = if folder.join("source/policy.wit").exists() { "policy.wit" } else { "wit" };
    // The host supports no asynchronous functions and no WASI: a policy that calls WASI fails.
    command.args(["--sync", "--stub-wasi", "--wit", wit, "--world", world]);
    command.args(["--module-root", ".", "--js", "entry.js", "--output"]).arg(&path);
    for name in ["NODE_OPTIONS", "NODE_PATH"] {
        command.env_remove(name);
    }

    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|source| BuildError::File { path: "node".into(), source })?;
    // The tool may exit with status 0 although it failed, so check the output file too.
    if !output.status.success() || !path.is_file() {
        return Err(BuildError::Refused {
            dir: dir.to_path_buf(),
            tool: TOOL,
            reason: reason(&String::from_utf8_lossy(&output.stderr), folder),
        });
    }
    fs::read(&path).map_err(|source| BuildError::File { path, source })
}

/// The tool's error text without prefixes, with paths relative to the package.
fn reason(stderr: &str, folder: &Path) -> String {
    let text = stderr.replace(&format!("{}/", folder.join("source").display()), "");
    let text = text.trim().trim_start_matches("Error: ").trim_start_matches(": ");
    let text = text.replace("(/", "(").replace("at /", "at ");

    let mut lines = String::new();
    for line in text.lines() {
        let line = plain::line(line);
        if lines.len() + line.len() > REASON_BYTES {
            lines.push_str("\n...");
            break;
        }
        lines.push('\n');
        lines.push_str(line.trim_end());
    }

    if lines.is_empty() { "no message".into() } else { lines }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn error_text_has_paths_relative_to_the_package() {
        let stderr = "Error: : Failed to evaluate user JavaScript module: Error: foo is not defined\n    at <anonymous> (/rule.js:3:1)\n\n";
        assert_eq!(
            reason(stderr, Path::new("/tmp/x")),
            "\nFailed to evaluate user JavaScript module: Error: foo is not defined\n    at <anonymous> (rule.js:3:1)"
        );
        assert!(reason(&"long\n".repeat(5_000), Path::new("/x")).len() < REASON_BYTES + 10);
        assert_eq!(reason("", Path::new("/x")), "no message");
    }

    #[test]
    fn checked_in_component_matches_its_source() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..");
        let (manifest, slot) = Manifest::read(&root.join("plugins/cookbook/ripe-atlas-js")).unwrap();
        let sources = sources(&root.join("plugins/cookbook/ripe-atlas-js"), &manifest, slot).unwrap();
        let bytes = fs::read(root.join("plugins/prebuilt/cookbook/ripe-atlas-js.wasm")).unwrap();

        assert_eq!(
            policy::revision_of(&bytes).map(str::to_owned),
            Some(inputs::revision(TOOL, &manifest.tools.componentize.unwrap(), &sources)),
            "its source, the SDK or the contract changed: run `.ci/generate components` with node installed, and commit"
        );
    }

    #[test]
    fn modules_of_a_linked_folder_are_inputs() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path().join("pay");
        crate::project(&dir, "pay", Slot::Reward, Language::JavaScript).unwrap();
        inputs::write(folder.path(), &[("shared/rates.js".to_owned(), "export const RATE = 7;")]).unwrap();
        std::os::unix::fs::symlink("../shared", dir.join("shared")).unwrap();

        let (manifest, slot) = Manifest::read(&dir).unwrap();
        let shared = ("shared/rates.js".to_owned(), "export const RATE = 7;".to_owned());
        assert!(sources(&dir, &manifest, slot).unwrap().contains(&shared));
    }

    #[test]
    fn entry_imports_the_log_of_the_contract() {
        let manifest: Manifest = serde_json::from_str(r#"{"name":"a\"b","version":"1"}"#).unwrap();
        let entry = entry(&manifest, Slot::Ban, Path::new("x"), "package a:b@7.8.9; interface log {}").unwrap();
        assert_eq!(
            entry,
            "import { write } from 'a:b/log@7.8.9';\nimport { ban as interfaceOf } from './pingward/serve.js';\n\
             import * as rule from './rule.js';\nexport const ban = interfaceOf(rule, \"a\\\"b\", \"1\", write);\n"
        );
    }
}
