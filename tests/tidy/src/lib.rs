//! Checks the code and the manifests. The checks of all other files and of the history are in `../repository`.
#![forbid(unsafe_code)]

#[cfg(test)]
mod features;
#[cfg(test)]
mod gates;
#[cfg(test)]
mod imports;
#[cfg(test)]
mod kernel_order;
#[cfg(test)]
mod libraries;
#[cfg(test)]
mod manifests;
#[cfg(test)]
mod plain_code;
#[cfg(test)]
mod releases;
#[cfg(test)]
mod rules;
#[cfg(test)]
mod source;
#[cfg(test)]
mod subjects;

use std::path::{Path, PathBuf};

/// The root of the repository.
pub fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(2).unwrap_or(here).to_path_buf()
}
