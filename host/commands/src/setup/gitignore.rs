//! The `.gitignore` of a node's folder, with which `git add -A` takes no key, token or data.
//!
//! People give tokens and backups any name. So the rules ignore all files of the folder itself, and name the few
//! exceptions. Its subfolders may be policy projects or other nodes, so there the rules go by the names of files.
//!
//! Invariant: no line of an existing file is changed or removed.

use std::io::{self, ErrorKind};
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;

use config::Config;
use local::files;

const MAX_BYTES: u64 = 1 << 20;
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

const HEADING: &str = "# pingward: keep keys, tokens and data out of Git.";
/// Git follows the last rule that matches. These come first, so that their exceptions override no rule of the user.
const GENERAL_RULES: &str = "\
# To commit another file of this folder, add a line such as !/README.md at the end.
/*
!/*/
!/.gitignore
!/node.toml
!/*.wasm
*.key
*.key.*
*.pem
*.token
*.secret
*.backup
*.backup.*
*.redb
";

/// Adds the rules that the file beside a config lacks. `config_text` is the content of that config's file.
pub fn write(config: &Config, config_text: &str) -> io::Result<()> {
    let path = path_of(config);
    let old = match config::input::read_bytes(&path, MAX_BYTES) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        read => read?,
    };

    let mut rules = path_rules(config)?;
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
    if !text.contains(HEADING) {
        // Git skips the mark only at the start of the file.
        let own_rules = old.strip_prefix(BYTE_ORDER_MARK).unwrap_or(old);
        new = [format!("{HEADING}\n{GENERAL_RULES}\n").as_bytes(), own_rules].concat();
    }

    for rule in rules.iter().filter(|rule| !text.lines().any(|line| line == *rule)) {
        if !new.ends_with(b"\n") {
            new.push(b'\n');
        }
        new.extend(format!("{rule}\n").bytes());
    }
    new
}
