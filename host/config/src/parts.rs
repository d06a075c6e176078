//! The types of a [`Config`](crate::Config)'s fields that need no module of their own.

use std::fmt;
use std::path::PathBuf;

/// Where a node stores its data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Storage {
    /// In `data_dir`.
    Disk,
    /// In memory only. A super then creates a new cluster at each start.
    Memory,
}

/// Where a policy's component is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Component {
    /// Built into the binary, by name.
    Builtin(String),
    /// A component file. For `policy apply` and the demo, it may also be a project's folder.
    File(PathBuf),
}

impl Component {
    /// What to do if a super's config names a project's folder.
    pub const FOLDER_HINT: &'static str = "a super builds no project; move the section into a file for `pingward policy apply FILE`, or name the .wasm file that `pingward policy build DIR` writes";
}

impl fmt::Display for Component {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Builtin(name) => write!(f, "builtin:{name}"),
            Self::File(path) => path.display().fmt(f),
        }
    }
}

/// A policy as configured in the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicySource {
    pub component: Component,
    /// Its config as canonical JSON (see [`json`](crate::json)).
    pub config: String,
}

/// Which sealed records a node stores, and whose unsigned records it accepts. The keys of the section `records`
/// describe the fields and have their defaults; `Default` gives only zeros.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordsConfig {
    pub keep: bool,
    pub keep_bytes: u64,
    pub keep_days: u64,
    pub raw_open: bool,
    pub streams: u64,
}

/// The PEM files with which the REST address serves TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate and its chain.
    pub cert: PathBuf,
    pub key: PathBuf,
}
