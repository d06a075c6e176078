//! The `.gitignore` of a node's folder, with which `git add -A` takes no key, token or data.
//!
//! Invariant: Git takes no file that it ignored before. So lines are only added, and none is an exception (`!`), which
//! would override the files of parent folders.

use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use config::Config;
use local::files;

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
    let path = path_of(config);
    let old = match config::input::read_bytes(&path, MAX_BYTES) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read?,
    };

    let mut rules: Vec<_> = GENERAL_RULES.lines().map(String::from).collect();
    rules.extend(path_rules(config)?);
    if config::template::may_have_secret(config_text) {
        rules.push("/node.toml".into());
    }
    let new = with_rules(&old, &rules);
    if new == old {
        return Ok(());
    }

    if let Some(folder) = path.parent() {
        config::paths::check_expanded(folder)?;
        files::create_private_dir(folder)?;
    }
    let mode = path.metadata().map_or(0o644, |existing| existing.permissions().mode());
    files::move_over(&files::write_draft(&path, &new, mode)?, &path)
}

pub fn path_of(config: &Config) -> PathBuf {
    config.file.with_file_name(".gitignore")
}

/// A rule for each private path of the config that is in the folder. It also covers names such as `data.old`.
fn path_rules(config: &Config) -> io::Result<Vec<String>> {
    let mut folder = std::path::absolute(&config.file)?;
    folder.pop();
    let tls_key = config.tls.as_ref().map(|tls| &tls.key);
    let paths = [Some(&config.key_file), Some(&config.data_dir), config.check_secret_file.as_ref(), tls_key];

    let mut rules = Vec::new();
    for path in paths.into_iter().flatten() {
        if let Ok(inside) = std::path::absolute(path)?.strip_prefix(&folder)
            && !inside.starts_with("..")
        {
            rules.push(format!("/{}*", inside.to_string_lossy().replace(['\\', '[', '\n'], "?")));
        }
    }
    Ok(rules)
}

fn with_rules(old: &[u8], rules: &[String]) -> Vec<u8> {
    let text = String::from_utf8_lossy(old);
    let mut new = old.to_vec();
    for rule in rules.iter().filter(|rule| !text.lines().any(|line| line == *rule)) {
        if !new.is_empty() && !new.ends_with(b"\n") {
            new.push(b'\n');
        }
        new.extend(format!("{rule}\n").bytes());
    }
    new
}
