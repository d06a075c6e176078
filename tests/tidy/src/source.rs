//! Reads the code of the product.
#![allow(clippy::unwrap_used, reason = "a test that fails may panic")]

use std::path::Path;

use test_support::files;

use crate::root;

/// A file's path in the repository, and its lines without its tests; `None` if it has only tests.
pub fn product_code(path: &Path) -> Option<(String, Vec<String>)> {
    let name = path.strip_prefix(root()).unwrap().to_str().unwrap();
    if name.contains("/tests") || name.ends_with("/fixture.rs") {
        return None;
    }
    let text = std::fs::read_to_string(path).unwrap();
    let lines = text.lines().take_while(|line| !line.ends_with("mod tests {")).map(str::to_owned).collect();
    Some((name.to_owned(), lines))
}

/// The files in a folder of `host`, without tests and comments. Each has its path in that folder, without `.rs`.
pub fn code_in(folder: &str) -> Vec<(String, String)> {
    let prefix = format!("host/{folder}/");
    let mut all = Vec::new();
    for (name, lines) in files(&root().join(&prefix), ".rs").iter().filter_map(|path| product_code(path)) {
        let code: Vec<String> = lines.into_iter().filter(|line| !line.trim_start().starts_with("//")).collect();
        all.push((name.strip_prefix(&prefix).unwrap().trim_end_matches(".rs").to_owned(), code.join("\n")));
    }
    assert!(!all.is_empty(), "{prefix} has no code");
    all
}

/// The name with which a text begins.
pub fn first_word(text: &str) -> &str {
    text.split(|sign: char| !sign.is_alphanumeric() && sign != '_').next().unwrap()
}

/// The numbered list of modules at the head of a file of the kernel.
pub fn listed_modules(file: &str) -> Vec<String> {
    let text = std::fs::read_to_string(root().join("host/kernel/src").join(file)).unwrap();
    let items = text.lines().filter_map(|line| line.strip_prefix("//! ")?.split_once(". [`"));
    items.filter(|(number, _)| number.parse::<u8>().is_ok()).map(|(_, rest)| first_word(rest).to_owned()).collect()
}
