//! Builds a component from a policy's source folder, with the language's own tools.
//!
//! The manifest determines the language: `Cargo.toml` Rust, `pingward.toml` C, `package.json` JavaScript,
//! `pyproject.toml` Python. Builds in Rust and C are reproducible: the bytes depend on source and tools, not on the
//! folder's path. The snapshot of an interpreter contains random seeds. Nothing is installed automatically: the error
//! for a missing tool contains the command that installs it.
//!
//! Projects share code and an SDK through symbolic links. Every tool then sees the same relative paths in each clone.
//!
//! Tools run inside the project's folder, because rustup and other version managers choose a version by the folder.

use std::path::{Path, PathBuf};
use std::{fs, io};

use kernel::Digest;
use kernel::base::limits::COMPONENT_BYTES;
use kernel::base::text::decode;
use kernel::model::policies::Slot;
use policy::contract;
use serde::de::DeserializeOwned;

use crate::pack::{Label, PackError};
use python::FixedDraw;

mod c;
mod inputs;
mod javascript;
mod python;
mod rust;
mod typescript;

pub use rust::TARGET;

/// Size of the stack inside a component's memory. Compilers use up to 1 MiB by default. The host clears a component's
/// initial memory after each call, so a smaller stack saves time.
const STACK_BYTES: usize = 256 << 10;

/// The languages in which policies can be written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    /// Rust, with cargo.
    Rust,
    /// C, with clang.
    C,
    /// JavaScript, with componentize-qjs under node.
    JavaScript,
    /// Python, with componentize-py.
    Python,
}

impl Language {
    pub const ALL: [Self; 4] = [Self::Rust, Self::C, Self::JavaScript, Self::Python];

    /// The file that marks a folder as a package of this language.
    pub const fn manifest(self) -> &'static str {
        match self {
            Self::Rust => "Cargo.toml",
            Self::C => "pingward.toml",
            Self::JavaScript => "package.json",
            Self::Python => "pyproject.toml",
        }
    }

    /// The language of a source folder.
    pub fn of(dir: &Path) -> Result<Self, BuildError> {
        if let Err(source) = dir.read_dir()
            && source.kind() == io::ErrorKind::PermissionDenied
        {
            return Err(BuildError::File { path: dir.to_path_buf(), source });
        }

        let mut languages = Self::ALL.into_iter().filter(|language| dir.join(language.manifest()).is_file());
        match (languages.next(), languages.next()) {
            // A project in another language may have a `pyproject.toml` for its scripts.
            (Some(language), Some(Self::Python)) if !dir.join("rule.py").exists() => Ok(language),
            (Some(language), None) => Ok(language),
            (None, _) => Err(BuildError::NoPackage { dir: dir.to_path_buf() }),
            (Some(one), Some(other)) => {
                Err(BuildError::TwoLanguages { dir: dir.to_path_buf(), one: one.manifest(), other: other.manifest() })
            }
        }
    }
}

#[derive(Clone, Debug, Default)]
pub struct BuildOptions {
    /// Folder for intermediate files, which are written to `policies` in it. The default is `target` in the package's
    /// folder; for Rust, it is the folder that cargo would use.
    pub target_dir: Option<PathBuf>,
    /// Fail instead of changing the lock file, for reproducible builds. Affects only Rust: builds in the other
    /// languages never change a lock file.
    pub locked: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuiltComponent {
    pub bytes: Vec<u8>,
    /// SHA-256 of its bytes.
    pub digest: Digest,
    /// Whether the same sources and tools always give these bytes. Otherwise only the
    /// [revision](policy::revision_of) tells whether two builds have the same sources.
    pub is_reproducible: bool,
    /// The packages in Rust that lie outside the project's workspace. Cargo hashes their absolute paths, so a clone in
    /// another folder builds another digest.
    pub outside_packages: Vec<String>,
    /// Its metadata.
    pub label: Label,
    /// Name and version of the compiler; `None` if the compiler did not record them.
    pub compiler: Option<String>,
}

/// Output of a language's build.
struct CompilerOutput {
    label: Label,
    component: Vec<u8>,
    compiler: Option<String>,
    outside_packages: Vec<String>,
}

/// Why a build failed.
#[derive(Debug, thiserror::Error)]
pub enum BuildError {
    /// The folder has no manifest.
    #[error(
        "{}: no Cargo.toml (Rust), pingward.toml (C), package.json (JavaScript) or pyproject.toml (Python) here; \
         `pingward policy new NAME --slot SLOT` makes a folder to start from", dir.display()
    )]
    NoPackage {
        /// The folder.
        dir: PathBuf,
    },
    /// The folder has manifests of two languages.
    #[error("{}: found both {one} and {other}, which are for different languages: remove one", dir.display())]
    TwoLanguages {
        /// The folder.
        dir: PathBuf,
        /// The first manifest.
        one: &'static str,
        /// The second manifest.
        other: &'static str,
    },
    /// cargo or rustc cannot be started.
    #[error("cannot start `{program}` ({source}); install Rust from https://rustup.rs")]
    NoRust {
        /// Name of the program.
        program: String,
        /// The I/O error.
        source: io::Error,
    },
    /// The standard library for the target is not installed.
    #[error(
        "{}: the toolchain lacks the target {TARGET}: run `rustup target add {TARGET}` in this folder, and try again",
        dir.display()
    )]
    NoTarget {
        /// The folder, which may select its own toolchain.
        dir: PathBuf,
    },
    /// The standard library for the target is not installed, and neither is rustup, which could install it.
    #[error(
        "this Rust toolchain lacks the target {TARGET}, and rustup is not installed; install Rust from https://rustup.rs"
    )]
    NoRustup,
    /// A tool is not installed.
    #[error("{message}: {hint}")]
    NoTool {
        /// What is missing.
        message: String,
        /// How to install it.
        hint: String,
    },
    /// The package's manifest or source folder is invalid.
    #[error("{}: {reason}", dir.display())]
    Manifest {
        /// The folder.
        dir: PathBuf,
        /// What is wrong and how to fix it.
        reason: String,
    },
    /// The compiler failed. It has printed the reason to standard error.
    #[error("{}: {tool} failed, see its messages above", dir.display())]
    Compile {
        /// The folder.
        dir: PathBuf,
        /// Name of the compiler.
        tool: &'static str,
    },
    /// The compiler failed, and its message is part of this error.
    #[error("{}: {tool} failed: {reason}", dir.display())]
    Refused {
        /// The folder.
        dir: PathBuf,
        /// Name of the compiler.
        tool: &'static str,
        /// The compiler's message.
        reason: String,
    },
    /// A dependency needs a browser or an operating system.
    #[error("{}: {cause}\n{cure}", dir.display())]
    Dependency {
        /// The folder.
        dir: PathBuf,
        /// The dependency, and what it needs.
        cause: String,
        /// What to write into `Cargo.toml`.
        cure: String,
    },
    /// A policy in Python draws random numbers that no call reseeds.
    #[error("{0}")]
    FixedDraw(FixedDraw),
    /// The component is larger than a node accepts.
    #[error(
        "{}: the component has {size} bytes; the limit is {COMPONENT_BYTES}: remove unused code and data", dir.display()
    )]
    TooLarge {
        /// The folder.
        dir: PathBuf,
        /// Size of the component in bytes.
        size: usize,
    },
    /// The compiled module is not a policy.
    #[error("{}: {source}", dir.display())]
    Pack {
        /// The folder.
        dir: PathBuf,
        /// The error of the packer.
        source: PackError,
    },
    /// A file cannot be read or written.
    #[error("{}: {source}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
}

/// Compiles the package in `dir`. The component stays in memory: a super may watch the project's component file, and
/// would activate a draft that is written there.
pub fn build(dir: &Path, options: &BuildOptions) -> Result<BuiltComponent, BuildError> {
    let language = Language::of(dir)?;
    let CompilerOutput { label, component, compiler, outside_packages } = match language {
        Language::Rust => rust::build(dir, options)?,
        Language::C => c::build(dir, options)?,
        Language::JavaScript => javascript::build(dir, options)?,
        Language::Python => python::build(dir, options)?,
    };
    if component.len() > COMPONENT_BYTES {
        return Err(BuildError::TooLarge { dir: dir.to_path_buf(), size: component.len() });
    }

    let is_reproducible = matches!(language, Language::Rust | Language::C);
    Ok(BuiltComponent {
        digest: Digest::of(&component),
        bytes: component,
        is_reproducible,
        outside_packages,
        label,
        compiler,
    })
}

/// Creates an empty folder for intermediate files and returns its absolute path.
fn create_build_dir(dir: &Path, options: &BuildOptions, language: &str) -> Result<PathBuf, BuildError> {
    let folder = options.target_dir.clone().unwrap_or_else(|| dir.join("target")).join("policies").join(language);
    let created = match fs::remove_dir_all(&folder) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => fs::create_dir_all(&folder).and_then(|()| folder.canonicalize()),
    };
    created.map_err(|source| BuildError::File { path: folder, source })
}

/// Largest source file. A larger file is not source code.
const SOURCE_BYTES: u64 = 4 << 20;

/// Reads a text file of the package. Pipes and devices are rejected, so the size is known before reading.
pub(crate) fn read(path: &Path) -> Result<String, BuildError> {
    let read = fs::metadata(path).and_then(|metadata| {
        if !metadata.is_file() || metadata.len() > SOURCE_BYTES {
            return Err(io::Error::other(format!("this is not a file of at most {SOURCE_BYTES} bytes")));
        }

        let bytes = fs::read(path)?;
        let text = decode(&bytes).map_err(|error| io::Error::other(format!("{error}; {}", error.hint())))?;
        Ok(text.into_owned())
    });
    read.map_err(|source| BuildError::File { path: path.to_path_buf(), source })
}

/// Reads the manifest `name`, which is written in TOML.
fn parse_toml<T: DeserializeOwned>(dir: &Path, name: &str) -> Result<T, BuildError> {
    let text = read(&dir.join(name))?;
    toml::from_str(&text).map_err(|error| {
        let reason = format!("{name}: {}", error.to_string().trim_end());
        BuildError::Manifest { dir: dir.to_path_buf(), reason }
    })
}

/// The slot that a manifest names.
fn parse_slot(dir: &Path, manifest: &str, name: Option<&str>) -> Result<Slot, BuildError> {
    let slot = Slot::ALL.into_iter().find(|slot| Some(slot.to_string().as_str()) == name);
    slot.ok_or_else(|| BuildError::Manifest {
        dir: dir.to_path_buf(),
        reason: format!(
            "{manifest} must name the policy's slot: set `slot` to \"ban\", \"reward\", \"signing\" or \"check\""
        ),
    })
}

/// Reads the package with the policy's world, unless that is the file `policy_wit` itself. Older projects have no other
/// package. `authors` is the manifest's key.
fn read_world_wit(dir: &Path, policy_wit: &Path, slot: Slot, authors: bool) -> Result<Option<String>, BuildError> {
    let wrong = |reason: &str| Err(BuildError::Manifest { dir: dir.to_path_buf(), reason: reason.into() });
    let authors_wit = policy_wit.with_file_name(contract::AUTHORS_WIT);
    match (slot, authors) {
        (Slot::Signing, true) if authors_wit.exists() => read(&authors_wit).map(Some),
        (Slot::Signing, true) => {
            wrong("`authors` needs a newer SDK: replace the folder `pingward` with that of a new project")
        }
        (_, true) => wrong("`authors` is only for signing policies: remove it from the manifest"),
        (Slot::Check, false) => read(&policy_wit.with_file_name(contract::CHECK_WIT)).map(Some),
        (_, false) => Ok(None),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_is_not_read_as_source() {
        let error = read(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.to_string(), "/dev/zero: this is not a file of at most 4194304 bytes");
    }

    #[test]
    fn authors_need_a_signing_policy_and_an_sdk_that_has_them() {
        let folder = tempfile::tempdir().unwrap();
        let read = |slot, authors| read_world_wit(folder.path(), &folder.path().join("policy.wit"), slot, authors);
        assert_eq!(read(Slot::Signing, false).unwrap(), None);
        assert!(read(Slot::Signing, true).unwrap_err().to_string().contains("needs a newer SDK"));
        assert!(read(Slot::Ban, true).unwrap_err().to_string().contains("only for signing policies"));
    }

    #[test]
    fn manifest_determines_the_language() {
        let folder = tempfile::tempdir().unwrap();
        let dir = folder.path();
        let error_text =
            |dir: &Path| Language::of(dir).unwrap_err().to_string().replace(&dir.display().to_string(), "DIR");
        assert_eq!(
            error_text(dir),
            "DIR: no Cargo.toml (Rust), pingward.toml (C), package.json (JavaScript) or pyproject.toml (Python) here; \
             `pingward policy new NAME --slot SLOT` makes a folder to start from"
        );

        for language in Language::ALL {
            fs::write(dir.join(language.manifest()), "").unwrap();
            assert_eq!(Language::of(dir).unwrap(), language);
            fs::remove_file(dir.join(language.manifest())).unwrap();
        }

        fs::write(dir.join("Cargo.toml"), "").unwrap();
        fs::write(dir.join("pyproject.toml"), "").unwrap();
        assert_eq!(Language::of(dir).unwrap(), Language::Rust);
        fs::write(dir.join("rule.py"), "").unwrap();
        assert!(error_text(dir).contains("both Cargo.toml and pyproject.toml"));

        fs::write(dir.join("package.json"), "").unwrap();
        assert_eq!(
            error_text(dir),
            "DIR: found both Cargo.toml and package.json, which are for different languages: remove one"
        );
    }
}
