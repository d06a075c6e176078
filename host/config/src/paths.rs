//! What all programs know about the paths that people write.

use std::io::{self, ErrorKind};
use std::path::Path;

/// What to do about a file that this user may not use.
pub const FORBIDDEN_HINT: &str = "run as the user that owns it, or change its owner with `chown -R`";

/// Whether a file exists, or may. Unlike `Path::exists`, this does not take a forbidden file for a missing one, so the
/// caller goes on and meets the true error.
pub fn may_exist(path: &Path) -> bool {
    let Err(error) = path.metadata() else { return true };
    let kind = error.kind();
    !matches!(
        kind,
        ErrorKind::NotFound | ErrorKind::NotADirectory | ErrorKind::InvalidFilename | ErrorKind::InvalidInput
    )
}

/// The part of a path that only a shell would have replaced, such as `~` or `${HOME}`.
pub fn unexpanded_part(path: &Path) -> Option<&str> {
    let is_variable = |part: &str| {
        let name = part.strip_prefix('$').unwrap_or_default();
        part.contains("${") || !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_')
    };
    let is_home =
        |part: &str| part.strip_prefix('~').is_some_and(|user| user.bytes().all(|byte| byte.is_ascii_lowercase()));

    path.iter().filter_map(|part| part.to_str()).find(|part| is_home(part) || is_variable(part))
}

/// Refuses to create something under a path with an [`unexpanded_part`]. What exists there already stays usable.
pub fn check_expanded(path: &Path) -> io::Result<()> {
    match unexpanded_part(path).filter(|_| !may_exist(path)) {
        Some(part) => {
            let message =
                format!("`{part}` is taken literally, because only a shell replaces it; write the whole path");
            Err(io::Error::new(ErrorKind::InvalidFilename, message))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_notations_of_a_shell_are_unexpanded() {
        for (path, part) in [
            ("~/old.key", Some("~")),
            ("lab/~/data", Some("~")),
            ("~dana/data", Some("~dana")),
            ("${HOME}/data", Some("${HOME}")),
            ("data-${NAME}", Some("data-${NAME}")),
            ("$HOME/data", Some("$HOME")),
            ("node.toml~", None),
            ("~$list.csv", None),
            ("/mnt/c/PROGRA~1/$Recycle.Bin", None),
        ] {
            assert_eq!(unexpanded_part(Path::new(path)), part, "{path}");
        }
    }

    #[test]
    fn an_existing_path_stays_usable() {
        let folder = tempfile::tempdir().unwrap();
        let old = folder.path().join("~/data");
        assert!(check_expanded(&old).is_err());

        std::fs::create_dir_all(&old).unwrap();
        assert!(check_expanded(&old).is_ok());
        assert!(check_expanded(&folder.path().join("~/node.key")).is_err());
    }
}
