//! Checks this repository: `rules.rs` its crates and their code, `plain_code.rs` the style of the kernel's hardest
//! rules, and `texts.rs` its pages and comments.
#![forbid(unsafe_code)]

#[cfg(test)]
mod plain_code;
#[cfg(test)]
mod rules;
#[cfg(test)]
mod texts;

use std::path::{Path, PathBuf};

/// The root of the repository.
pub fn root() -> PathBuf {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    here.ancestors().nth(2).unwrap_or(here).to_path_buf()
}

/// All files below a folder whose names end with `suffix`, sorted. Skips hidden folders, `target` and `node_modules`.
pub fn files(folder: &Path, suffix: &str) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    let mut folders = vec![folder.to_path_buf()];
    while let Some(folder) = folders.pop() {
        let Ok(entries) = std::fs::read_dir(&folder) else { continue };
        for path in entries.flatten().map(|entry| entry.path()) {
            let name = path.file_name().map(|name| name.to_string_lossy().to_string()).unwrap_or_default();
            if path.is_dir() {
                if name != "target" && name != "node_modules" && !name.starts_with('.') {
                    folders.push(path);
                }
            } else if name.ends_with(suffix) {
                paths.push(path);
            }
        }
    }
    paths.sort();
    paths
}
