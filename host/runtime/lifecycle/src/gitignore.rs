//! The `.gitignore` of a node's folder, with which `git add -A` takes no key, token, data or payout.
//!
//! Invariant: Git takes no file that it ignored before. So lines are only added, and none is an exception (`!`), which
//! would override the files of parent folders.

use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use config::Config;
use local::files;

const FILE_NAME: &str = ".gitignore";
const MAX_BYTES: u64 = 1 << 20;

/// The names that the manual and people give to such files. Subfolders may be projects with a file such as `token.rs`.
const GENERAL_RULES: &str = "\
# pingward: keep keys, tokens and data out of Git.
*.key
*.key.*
*.pem
*.token
*.secret
*.netrc
*.backup
*.backup.*
*.bak
*.redb
/*key*
/*token*
/*invitation*
/*backup*
/*.new";

/// Adds the rules that the file beside a config lacks. `config_text` is the content of that config's file.
pub fn write(config: &Config, config_text: &str) -> io::Result<()> {
    let mut rules: Vec<_> = GENERAL_RULES.lines().map(String::from).collect();
    rules.extend(config_rules(config, config_text)?);
    add(&path_of(config), &rules).map(drop)
}

pub fn path_of(config: &Config) -> PathBuf {
    config.file.with_file_name(FILE_NAME)
}

/// Covers what a config has got since `init`. A folder without the file, such as a container's, stays without one.
pub(crate) fn follow_config(config: &Config) {
    let path = path_of(config);
    if !config.file.is_file() || !path.is_file() {
        return;
    }

    let text = config::input::read_text(&config.file, config::FILE_BYTES);
    let file = path.display();
    match text.and_then(|text| add(&path, &config_rules(config, &text)?)) {
        Ok(added) if added.is_empty() => {}
        Ok(added) => tracing::warn!(
            %file, rules = added.join(" "),
            "these files may have secrets, so Git now ignores them; if it tracks one already, run `git rm --cached FILE`"
        ),
        Err(error) => tracing::warn!(%file, %error, "cannot add rules for secrets; keep this folder out of Git"),
    }
}

/// Makes Git ignore a private file, if that is in a node's folder or below it.
pub fn cover(file: &Path) -> io::Result<()> {
    let file = file.canonicalize()?;
    let Some(folder) = file.ancestors().find(|folder| folder.join("node.toml").is_file()) else { return Ok(()) };
    add(&folder.join(FILE_NAME), &Vec::from_iter(rule_for(&file, folder))).map(drop)
}

/// Returns the rules that the file lacked.
fn add(path: &Path, rules: &[String]) -> io::Result<Vec<String>> {
    let mut bytes = match config::input::read_bytes(path, MAX_BYTES) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read?,
    };
    let old = String::from_utf8_lossy(&bytes);
    let missing: Vec<String> = rules.iter().filter(|rule| !old.lines().any(|line| line == *rule)).cloned().collect();
    if missing.is_empty() {
        return Ok(missing);
    }

    if !bytes.is_empty() && !bytes.ends_with(b"\n") {
        bytes.push(b'\n');
    }
    bytes.extend(format!("{}\n", missing.join("\n")).bytes());

    if let Some(folder) = path.parent() {
        config::paths::check_expanded(folder)?;
        files::create_private_dir(folder)?;
    }
    let mode = path.metadata().map_or(0o644, |existing| existing.permissions().mode());
    files::move_over(&files::write_draft(path, &bytes, mode)?, path)?;
    Ok(missing)
}

/// A rule for each private path of the config that is in the folder, and for the config itself if it has a secret.
fn config_rules(config: &Config, config_text: &str) -> io::Result<Vec<String>> {
    let mut folder = std::path::absolute(&config.file)?;
    folder.pop();
    let tls_key = config.tls.as_ref().map(|tls| &tls.key);
    let paths = [Some(&config.key_file), Some(&config.data_dir), config.check_secret_file.as_ref(), tls_key];

    let mut rules = Vec::new();
    for path in paths.into_iter().flatten() {
        // The star also covers names such as `data.old`.
        rules.extend(rule_for(&std::path::absolute(path)?, &folder).map(|rule| rule + "*"));
    }
    if config::template::may_have_secret(config_text) {
        rules.extend(rule_for(&std::path::absolute(&config.file)?, &folder));
    }
    Ok(rules)
}

/// `None` if the path is outside of the folder. Both are absolute.
fn rule_for(path: &Path, folder: &Path) -> Option<String> {
    let inside = path.strip_prefix(folder).ok().filter(|inside| !inside.starts_with(".."))?;
    // These characters would have a meaning in a rule.
    Some(format!("/{}", inside.to_string_lossy().replace(['\\', '[', '\n', '\r'], "?")))
}
