//! Builds a policy in Rust with cargo. To make the component's bytes reproducible, this module remaps paths, removes
//! environment variables and sets the build profile.

mod dependencies;
mod freshness;

use std::collections::BTreeSet;
use std::env;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

use self::dependencies::Symptom;
use self::freshness::{LocalPackage, TargetFolder};
use super::{BuildError, BuildOptions, CompilerOutput, STACK_BYTES, read};
use crate::pack::{Label, compiler_of, pack};

/// Compilation target of policies in Rust. It has no system interface.
pub const TARGET: &str = "wasm32-unknown-unknown";

/// The build profile. It is set here so that packages outside pingward's workspace use it too. It keeps the names of
/// functions, which appear in the messages of faults.
const PROFILE: &[&str] = &[
    "profile.component.inherits=\"release\"",
    "profile.component.opt-level=3",
    "profile.component.lto=true",
    "profile.component.codegen-units=1",
    "profile.component.panic=\"abort\"",
    "profile.component.strip=\"debuginfo\"",
    "profile.component.debug=false",
    "profile.component.incremental=false",
];

/// Environment variables that would change the component's bytes.
const REMOVED_VARIABLES: &[&str] = &[
    "RUSTFLAGS",
    "CARGO_ENCODED_RUSTFLAGS",
    "CARGO_BUILD_RUSTFLAGS",
    "CARGO_BUILD_TARGET",
    "CARGO_INCREMENTAL",
    "RUSTC_WRAPPER",
    "RUSTC_WORKSPACE_WRAPPER",
    "RUSTDOCFLAGS",
    "LLVM_PROFILE_FILE",
    "CARGO_MANIFEST_DIR",
    "CARGO_PKG_NAME",
];
/// Variables with these prefixes are removed too.
const REMOVED_PREFIXES: &[&str] = &["CARGO_PROFILE_", "CARGO_FEATURE_", "CARGO_CFG_", "CARGO_TARGET_WASM32_"];
/// Variables with a path, which is relative to the caller's folder and not to the project.
const PATH_VARIABLES: &[&str] = &["CARGO_HOME", "CARGO_TARGET_DIR", "CARGO_BUILD_TARGET_DIR"];

/// Builds the package in `dir`.
pub fn build(dir: &Path, options: &BuildOptions) -> Result<CompilerOutput, BuildError> {
    let toolchain = Toolchain::detect(dir)?;
    let package = Package::read(dir)?;
    let target_dir = options.target_dir.as_ref().unwrap_or(&package.target_dir).join("policies");
    let target_dir = absolute(target_dir)?;
    let local_packages = local_packages(dir, options)?;

    let mut target = TargetFolder::lock(&target_dir)?;
    clean(dir, &target.begin_build(&local_packages)?, &target_dir, options)?;
    compile(dir, &toolchain, &package, &target_dir, options)
        .map_err(|error| dependencies::explain(dir, Symptom::DoesNotCompile, error))?;

    let module = target_dir.join(TARGET).join("component").join(format!("{}.wasm", package.library));
    target.finish_build(&local_packages, &read(&module.with_extension("d"))?)?;
    let bytes = fs::read(&module).map_err(|source| BuildError::File { path: module, source })?;
    let component = pack(&bytes, &package.label).map_err(|source| {
        let needs_browser = source.to_string().contains("__wbindgen");
        let error = BuildError::Pack { dir: dir.to_path_buf(), source };
        if needs_browser { dependencies::explain(dir, Symptom::NeedsBrowser, error) } else { error }
    })?;

    let outside = local_packages.into_iter().filter(|local| !local.folder.starts_with(&package.workspace));
    let outside_packages = outside.map(|local| local.name).collect();
    Ok(CompilerOutput { label: package.label, compiler: compiler_of(&component), component, outside_packages })
}

/// Properties of the rustc that the project's folder selects.
struct Toolchain {
    sysroot: PathBuf,
    commit: String,
}

impl Toolchain {
    fn detect(dir: &Path) -> Result<Self, BuildError> {
        let rustc = |args: &[&str]| {
            let output = Command::new("rustc").args(args).current_dir(dir).output();
            let output = output.map_err(|source| BuildError::NoRust { program: "rustc".into(), source })?;
            // For example, the project pins a toolchain that is not installed.
            if !output.status.success() {
                let reason = String::from_utf8_lossy(&output.stderr).trim().to_string();
                return Err(BuildError::Refused { dir: dir.to_path_buf(), tool: "rustc", reason });
            }
            Ok(String::from_utf8_lossy(&output.stdout).trim().to_string())
        };

        let libraries = rustc(&["--print", "target-libdir", "--target", TARGET])?;
        if !Path::new(&libraries).is_dir() {
            let has_rustup = Command::new("rustup").arg("--version").output().is_ok();
            return Err(if has_rustup {
                BuildError::NoTarget { dir: dir.to_path_buf() }
            } else {
                BuildError::NoRustup
            });
        }

        let version = rustc(&["-vV"])?;
        let commit = version.lines().find_map(|line| line.strip_prefix("commit-hash: ")).unwrap_or("unknown");
        Ok(Self { sysroot: PathBuf::from(rustc(&["--print", "sysroot"])?), commit: commit.to_string() })
    }
}

/// Properties of the package, from `cargo metadata`.
struct Package {
    label: Label,
    /// Name of the library in file names.
    library: String,
    workspace: PathBuf,
    target_dir: PathBuf,
}

impl Package {
    fn read(dir: &Path) -> Result<Self, BuildError> {
        let wrong = |reason: &str| BuildError::Manifest { dir: dir.to_path_buf(), reason: reason.to_string() };
        let output = cargo_output(dir, cargo(dir, &["metadata", "--no-deps", "--format-version", "1"])?)?;
        let metadata: Value =
            serde_json::from_str(&output).map_err(|_| wrong("`cargo metadata` did not print JSON"))?;
        let text = |value: Option<&Value>| value.and_then(Value::as_str).unwrap_or_default().to_string();
        let canonical_path = dir.join("Cargo.toml").canonicalize().ok();
        let packages = metadata.get("packages").and_then(Value::as_array).into_iter().flatten();
        let package = packages
            .into_iter()
            .find(|package| Path::new(&text(package.get("manifest_path"))).canonicalize().ok() == canonical_path)
            .ok_or_else(|| wrong("its Cargo.toml does not describe a package"))?;

        let is_cdylib = |target: &&Value| {
            let kinds = target.get("crate_types").and_then(Value::as_array);
            kinds.is_some_and(|kinds| kinds.iter().any(|kind| kind == "cdylib"))
        };
        let targets = package.get("targets").and_then(Value::as_array).into_iter().flatten();
        let library = targets.into_iter().find(is_cdylib).ok_or_else(|| {
            wrong("its Cargo.toml has no cdylib; add `[lib]` with `crate-type = [\"cdylib\", \"rlib\"]`")
        })?;

        Ok(Self {
            label: Label {
                name: text(package.get("name")),
                version: text(package.get("version")),
                description: text(package.get("description")),
            },
            library: text(library.get("name")).replace('-', "_"),
            workspace: PathBuf::from(text(metadata.get("workspace_root"))),
            target_dir: PathBuf::from(text(metadata.get("target_directory"))),
        })
    }
}

/// The package in `dir`, and the local packages that its build compiles.
fn local_packages(dir: &Path, options: &BuildOptions) -> Result<Vec<LocalPackage>, BuildError> {
    let mut command = cargo(dir, &["tree", "--target", TARGET, "--edges", "normal,build"])?;
    command.args(["--prefix", "none", "--format", "{p}", "--color", "never"]);
    command.args(options.locked.then_some("--locked"));

    let packages: BTreeSet<_> = cargo_output(dir, command)?.lines().filter_map(LocalPackage::parse).collect();
    Ok(packages.into_iter().collect())
}

/// Deletes the compiled code of the packages with these names.
fn clean(dir: &Path, names: &BTreeSet<String>, target_dir: &Path, options: &BuildOptions) -> Result<(), BuildError> {
    // Without a name, cargo would delete the libraries from the registry too.
    if names.is_empty() {
        return Ok(());
    }

    let mut command = cargo_with_profile(dir, &["clean"], target_dir, options)?;
    for name in names {
        command.args(["--package", name.as_str()]);
    }
    cargo_output(dir, command).map(drop)
}

fn compile(
    dir: &Path,
    toolchain: &Toolchain,
    package: &Package,
    target_dir: &Path,
    options: &BuildOptions,
) -> Result<(), BuildError> {
    let mut command = cargo_with_profile(dir, &["build", "--lib"], target_dir, options)?;
    command.env("CARGO_ENCODED_RUSTFLAGS", flags(toolchain, package, target_dir)?);

    let status = command.stdout(Stdio::null()).stderr(Stdio::inherit()).status();
    match status.map_err(|source| BuildError::NoRust { program: "cargo".into(), source })?.success() {
        true => Ok(()),
        false => Err(BuildError::Compile { dir: dir.to_path_buf(), tool: "cargo" }),
    }
}

/// Sets the stack size, and removes local paths from panic messages, so that two machines build the same bytes.
fn flags(toolchain: &Toolchain, package: &Package, target_dir: &Path) -> Result<OsString, BuildError> {
    let cargo_home = path_variable("CARGO_HOME")?;
    let home = env::var_os("HOME").or_else(|| env::var_os("USERPROFILE")).map(PathBuf::from);
    let cargo_home = cargo_home.or_else(|| home.map(|home| home.join(".cargo")));

    let sources = toolchain.sysroot.join("lib/rustlib/src/rust");
    let remapped = [
        Some((package.workspace.clone(), "/src".to_string())),
        // Generated code has the same path as in the default folder.
        (target_dir != package.workspace.join("target/policies"))
            .then(|| (target_dir.to_path_buf(), "/src/target/policies".to_string())),
        cargo_home.map(|path| (path, "/cargo".to_string())),
        Some((sources, format!("/rustc/{}", toolchain.commit))),
    ];

    let mut flags = OsString::from(format!("-Clink-arg=-zstack-size={STACK_BYTES}"));
    for (from, to) in remapped.into_iter().flatten() {
        flags.push("\u{1f}--remap-path-prefix=");
        flags.push(from);
        flags.push("=");
        flags.push(to);
    }
    Ok(flags)
}

/// A cargo command for the target, the profile and the target folder of components.
fn cargo_with_profile(
    dir: &Path,
    args: &[&str],
    target_dir: &Path,
    options: &BuildOptions,
) -> Result<Command, BuildError> {
    let mut command = cargo(dir, args)?;
    command.args(["--profile", "component", "--target", TARGET, "--target-dir"]).arg(target_dir);
    for setting in PROFILE {
        command.args(["--config", setting]);
    }
    command.args(options.locked.then_some("--locked"));
    Ok(command)
}

/// Runs cargo, and returns its standard output. Its messages appear only in the error.
fn cargo_output(dir: &Path, mut command: Command) -> Result<String, BuildError> {
    let output = command.output().map_err(|source| BuildError::NoRust { program: "cargo".into(), source })?;
    if !output.status.success() {
        let reason = String::from_utf8_lossy(&output.stderr).trim().to_string();
        return Err(BuildError::Refused { dir: dir.to_path_buf(), tool: "cargo", reason });
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// A cargo command in the project's folder, without the environment variables that would affect the result.
fn cargo(dir: &Path, args: &[&str]) -> Result<Command, BuildError> {
    let mut command = Command::new("cargo");
    command.current_dir(dir).args(args);

    for name in PATH_VARIABLES {
        if let Some(path) = path_variable(name)? {
            command.env(name, path);
        }
    }

    let is_removed = |name: &OsStr| {
        let name = name.to_string_lossy();
        REMOVED_VARIABLES.contains(&name.as_ref()) || REMOVED_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
    };
    for (name, _) in env::vars_os().filter(|(name, _)| is_removed(name)) {
        command.env_remove(name);
    }
    Ok(command)
}

/// The absolute path in an environment variable; `None` if the variable is missing or empty.
fn path_variable(name: &str) -> Result<Option<PathBuf>, BuildError> {
    env::var_os(name).filter(|path| !path.is_empty()).map(|path| absolute(path.into())).transpose()
}

fn absolute(path: PathBuf) -> Result<PathBuf, BuildError> {
    std::path::absolute(&path).map_err(|source| BuildError::File { path, source })
}
