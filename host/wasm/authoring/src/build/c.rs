//! Builds a policy in C: generates bindings from the contract, and compiles policy and SDK with one call of clang.
//!
//! The component's bytes depend on the version of clang, but not on the folder's path: clang gets the sources by
//! relative paths, in a fixed order.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{fs, io};

use kernel::model::policies::Slot;
use policy::contract;
use serde::Deserialize;
use wit_bindgen_core::Files;
use wit_bindgen_core::wit_parser::Resolve;

use super::{
    BuildError, BuildOptions, CompilerOutput, Language, STACK_BYTES, create_build_dir, parse_slot, parse_toml, read,
    read_world_wit,
};
use crate::pack::{Label, compiler_of, pack};

/// Sources of the SDK that all slots use.
const SDK_SOURCES: [&str; 4] = ["config.c", "libc.c", "rule.c", "text.c"];

/// Initial memory of a component, in pages of 64 KiB: enough for the stack, and for the columns and results of 10,000
/// members. Growing memory during a call would take longer than most policies run.
const MEMORY_PAGES: usize = 17;

const INSTALL: &str = "run `apt-get install clang lld` (Debian, Ubuntu), `dnf install clang lld` (Fedora) or `brew install \
                       llvm lld` and put its bin folder first in PATH (macOS), and try again";

/// The contents of `pingward.toml`.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Manifest {
    name: String,
    version: String,
    #[serde(default)]
    description: String,
    slot: String,
    /// Whether a signing policy gets the facts about authors.
    #[serde(default)]
    authors: bool,
    /// Folder of the SDK.
    #[serde(default = "sdk")]
    sdk: PathBuf,
    /// Path of the contract.
    #[serde(default = "wit")]
    wit: PathBuf,
}

fn sdk() -> PathBuf {
    "pingward".into()
}

fn wit() -> PathBuf {
    "pingward/policy.wit".into()
}

impl Manifest {
    fn read(dir: &Path) -> Result<(Self, Slot), BuildError> {
        let name = Language::C.manifest();
        let wrong =
            |reason: String| BuildError::Manifest { dir: dir.to_path_buf(), reason: format!("{name}: {reason}") };
        let manifest: Self = parse_toml(dir, name)?;

        // Name and version become part of the compiler's command line.
        if !is_plain(&manifest.name, 64) {
            return Err(wrong("`name` must have 1 to 64 letters, digits and -_.+".into()));
        }
        if !is_plain(&manifest.version, 32) {
            return Err(wrong("`version` must have 1 to 32 letters, digits and -_.+, such as \"0.1.0\"".into()));
        }

        let slot = parse_slot(dir, name, Some(&manifest.slot))?;
        Ok((manifest, slot))
    }
}

/// Whether a text has 1 to `max_len` letters, digits and `-_.+`.
fn is_plain(text: &str, max_len: usize) -> bool {
    let has_valid_len = (1..=max_len).contains(&text.len());
    has_valid_len && text.bytes().all(|c| c.is_ascii_alphanumeric() || b"-_.+".contains(&c))
}

/// Builds the policy in `dir`.
pub fn build(dir: &Path, options: &BuildOptions) -> Result<CompilerOutput, BuildError> {
    let (manifest, slot) = Manifest::read(dir)?;
    let sources = sources(dir)?;
    check_tools(dir)?;

    let folder = create_build_dir(dir, options, "c")?;
    for (name, bytes) in bindings(dir, &manifest, slot)?.iter() {
        let path = folder.join(name);
        fs::write(&path, bytes).map_err(|source| BuildError::File { path, source })?;
    }

    let module = folder.join("module.wasm");
    compile(dir, &manifest, slot, &sources, &folder, &module)?;
    let bytes = fs::read(&module).map_err(|source| BuildError::File { path: module, source })?;

    let label = Label { name: manifest.name, version: manifest.version, description: manifest.description };
    let component = pack(&bytes, &label).map_err(|source| BuildError::Pack { dir: dir.to_path_buf(), source })?;
    Ok(CompilerOutput { label, compiler: compiler_of(&component), component, outside_packages: Vec::new() })
}

/// The C files directly in the folder, sorted by name.
fn sources(dir: &Path) -> Result<Vec<String>, BuildError> {
    let file_error = |source| BuildError::File { path: dir.to_path_buf(), source };
    let mut sources = Vec::new();
    for entry in fs::read_dir(dir).map_err(file_error)? {
        let name = entry.map_err(file_error)?.file_name().to_string_lossy().into_owned();
        if name.ends_with(".c") && !name.starts_with(['.', '-']) {
            sources.push(name);
        }
    }
    sources.sort();

    if sources.is_empty() {
        let reason = "no C file found; the policy is usually in rule.c".into();
        return Err(BuildError::Manifest { dir: dir.to_path_buf(), reason });
    }
    Ok(sources)
}

/// Generates C bindings for the contract: `policy.h`, `policy.c` and an object file with the component's type.
fn bindings(dir: &Path, manifest: &Manifest, slot: Slot) -> Result<Files, BuildError> {
    let wit = &dir.join(&manifest.wit);
    let wrong = |error| BuildError::Manifest { dir: wit.to_path_buf(), reason: format!("{error:#}") };
    let text = read(wit)?;

    let mut resolve = Resolve::default();
    let mut package = resolve.push_str("policy.wit", &text).map_err(wrong)?;
    if let Some(text) = read_world_wit(dir, wit, slot, manifest.authors)? {
        package = resolve.push_str(format!("{slot}.wit"), &text).map_err(wrong)?;
    }
    let world = resolve.select_world(&[package], Some(&contract::world(slot, manifest.authors))).map_err(wrong)?;

    let mut files = Files::default();
    let options = wit_bindgen_c::Opts { rename_world: Some("policy".into()), ..wit_bindgen_c::Opts::default() };
    options.build().generate(&mut resolve, world, &mut files).map_err(wrong)?;
    Ok(files)
}

/// Checks that clang, its WebAssembly target and the linker are installed.
fn check_tools(dir: &Path) -> Result<(), BuildError> {
    let Ok(targets) = clang_output(dir, "--print-targets") else {
        return Err(missing_tool("clang, the C compiler, is not installed"));
    };
    if !targets.contains("wasm32") {
        return Err(missing_tool("this clang cannot compile for WebAssembly"));
    }

    // If clang does not find the linker, it prints the name without a folder.
    let linker = clang_output(dir, "--print-prog-name=wasm-ld").unwrap_or_default();
    if !Path::new(linker.trim()).is_absolute() {
        return Err(missing_tool("wasm-ld, the linker for WebAssembly, is not installed"));
    }
    Ok(())
}

/// Runs clang with one argument, and returns its standard output.
fn clang_output(dir: &Path, argument: &str) -> io::Result<String> {
    let mut command = Command::new("clang");
    command.current_dir(dir).arg(argument);

    let output = command.stdin(Stdio::null()).stderr(Stdio::null()).output()?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn missing_tool(message: &str) -> BuildError {
    BuildError::NoTool { message: message.into(), hint: INSTALL.into() }
}

fn compile(
    dir: &Path,
    manifest: &Manifest,
    slot: Slot,
    sources: &[String],
    folder: &Path,
    module: &Path,
) -> Result<(), BuildError> {
    let sdk = &manifest.sdk;
    let mut command = Command::new("clang");
    command.current_dir(dir).args([
        "--target=wasm32-unknown-unknown",
        "-std=c11",
        "-ffreestanding",
        "-nostdlib",
        "-mbulk-memory",
        "-O2",
        "-flto",
        "-Wall",
        "-Wextra",
    ]);

    command.arg(format!("-DPINGWARD_NAME=\"{}\"", manifest.name));
    command.arg(format!("-DPINGWARD_VERSION=\"{}\"", manifest.version));
    if slot == Slot::Check {
        command.arg("-DPINGWARD_CHECK");
    }
    if manifest.authors {
        command.arg("-DPINGWARD_AUTHORS");
    }

    command.arg("-isystem").arg(sdk.join("include")).arg("-I").arg(sdk).arg("-I").arg(folder);
    // Place the stack first in memory: a stack overflow then traps instead of overwriting data.
    command.args(["-Wl,--no-entry", "-Wl,--strip-debug", "-Wl,--stack-first"]);
    command.arg(format!("-Wl,-z,stack-size={STACK_BYTES}")).arg(format!("-Wl,--initial-memory={}", MEMORY_PAGES << 16));
    command.arg("-o").arg(module).args(sources);
    command.args(SDK_SOURCES.map(|name| sdk.join(name))).arg(sdk.join(format!("{slot}.c")));
    command.arg(folder.join("policy.c")).arg(folder.join("policy_component_type.o"));

    // Ignore configuration that would change options or search paths.
    command.env("CLANG_NO_DEFAULT_CONFIG", "1");
    for name in ["CPATH", "C_INCLUDE_PATH", "LIBRARY_PATH", "COMPILER_PATH", "CCC_OVERRIDE_OPTIONS"] {
        command.env_remove(name);
    }

    let status = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::inherit()).status();
    match status.map_err(|source| BuildError::File { path: "clang".into(), source })?.success() {
        true => Ok(()),
        false => Err(BuildError::Compile { dir: dir.to_path_buf(), tool: "clang" }),
    }
}
