//! `policy build`: compiles a policy into a component.

use std::path::{Path, PathBuf};

use authoring::{BuildOptions, BuiltComponent};
use clap::Args;
use commands::failure::Failure;
use commands::files::{Destination, Existing, OwnFile};
use commands::options::output::OutputOptions;
use commands::text::{field, note, pairs};

/// Every WebAssembly component begins with these bytes.
const PREAMBLE: &[u8] = b"\0asm\x0d\0\x01\0";
const COMPONENT: OwnFile = OwnFile { name: "a component", matches: |content| content.starts_with(PREAMBLE) };

/// Compile a policy into a component
///
/// The folder must have the files that `policy new` creates. The language depends on the manifest: Cargo.toml for Rust,
/// pingward.toml for C, package.json for JavaScript, pyproject.toml for Python. The component is written into the
/// folder as NAME.wasm. Other commands that build a folder never write that file. This command installs nothing; it
/// reports missing tools.
///
/// The tools run in the folder, so its rust-toolchain.toml applies. In Rust and C, the same source and compiler give the
/// same component. In JavaScript and Python, every build gives another one.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy build my-ban-rule
  pingward policy build my-ban-rule --out-file my-ban.wasm")]
pub struct Build {
    /// The policy's folder
    dir: PathBuf,
    /// The file to write the component to
    #[arg(long = "out-file", value_name = "FILE")]
    out: Option<PathBuf>,
    /// The folder for intermediate files, which Rust policies can share; the default is `target`, or for Rust
    /// CARGO_TARGET_DIR
    #[arg(long, value_name = "DIR")]
    target_dir: Option<PathBuf>,
    /// Fail if the build of a Rust policy would change its Cargo.lock; this keeps builds reproducible
    #[arg(long)]
    locked: bool,
    #[command(flatten)]
    output: OutputOptions,
}

impl Build {
    pub fn run(self) -> Result<(), Failure> {
        // The build renames its result, so that a node that watches the file never reads a part of it.
        let destination =
            self.out.as_deref().map(|out| Destination::find(out, Existing::ReplaceOwn(COMPONENT))).transpose()?;
        let no_file =
            || Failure::usage("a component cannot be written to a pipe or a device", "name a file in --out-file");
        let out = destination.as_ref().map(|destination| destination.file().ok_or_else(no_file)).transpose()?;

        let built = build(&self.dir, &BuildOptions { locked: self.locked, target_dir: self.target_dir })?;
        let path = out.map_or_else(|| self.dir.join(format!("{}.wasm", built.label.name)), Path::to_path_buf);
        Destination::find(&path, Existing::Replace)?.shared().write(&built.bytes)?;

        let file = path.display().to_string();
        let digest = built.digest.to_string();
        let size = built.bytes.len();
        let answer =
            serde_json::json!({ "file": file, "component": digest, "bytes": size, "compiler": built.compiler });
        let rows =
            [("wrote", file), ("component", digest), ("bytes", size.to_string()), ("compiler", field(&built.compiler))];
        self.output.print(&answer, |_| pairs(&rows))
    }
}

fn build(dir: &Path, options: &BuildOptions) -> Result<BuiltComponent, Failure> {
    note(&format!("building {}", dir.display()));
    let built = authoring::build(dir, options).map_err(|error| Failure::plain(error.to_string()))?;

    for package in &built.outside_packages {
        note(&format!(
            "warning: the package `{package}` is outside the project, so a clone in another folder builds another \
             digest; link its folder into the project with `ln -s`, and name the link in Cargo.toml"
        ));
    }
    Ok(built)
}

/// Builds a project's folder, and leaves its component file as it is.
pub fn build_trial(dir: &Path) -> Result<BuiltComponent, Failure> {
    build(dir, &BuildOptions::default())
}
