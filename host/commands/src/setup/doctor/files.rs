//! Checks the modes and owners of a node's key, data folder and admin token, and its certificate.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use config::{Config, Role, SecretFileError, read_secret};
use local::data_dir;
use local::files::TOKEN_FILE;
use net::cluster_time::system_time_ms;
use net::keys::{KeyError, NodeKey};
use net::listen::certificate::{Certificate, ServedCertificate};
use rest::access::{AdminAuth, TokenError};
use rustix::fs::{Access, access};

use super::{Finding, Verdict};

pub(super) fn check(config: &Config) -> Vec<Finding> {
    let token = config.data_dir.join(TOKEN_FILE);
    let token = match open_mode(&token) {
        Some(mode) => Some(not_private("token", &token, mode, 0o600)),
        None if config.admin_token && token.exists() => check_token(config),
        None => None,
    };

    [check_key(config), check_data(&config.data_dir)]
        .into_iter()
        .chain(token)
        .chain(check_certificate(config))
        .chain(check_secret(config))
        .collect()
}

fn check_secret(config: &Config) -> Option<Finding> {
    let file = config.check_secret_file.as_ref().filter(|_| config.role == Role::Super)?;
    Some(match read_secret(file) {
        Ok(_) => Finding::ok("secret", format!("{} has a secret for checks", file.display())),
        Err(error) => Finding::problem("secret", error.to_string(), SecretFileError::HINT),
    })
}

fn check_certificate(config: &Config) -> Option<Finding> {
    let files = config.tls.as_ref()?;
    Some(match Certificate::load(files).map(|certificate| certificate.expiry_warning(system_time_ms())) {
        Ok(None) => Finding::ok("tls", format!("{} fits its key, and has not expired", files.cert.display())),
        Ok(Some(warning)) => Finding::warning("tls", warning, ServedCertificate::RENEW_HINT),
        Err(error) => Finding { verdict: Verdict::Problem, ..Finding::ok("tls", error.to_string()) },
    })
}

fn check_token(config: &Config) -> Option<Finding> {
    let error = AdminAuth::load_or_create(&config.data_dir).err()?;
    let is_optional = matches!(error, TokenError::Malformed { .. }) && config.role != Role::Super;
    let verdict = if is_optional { Verdict::Warning } else { Verdict::Problem };
    Some(Finding { verdict, ..Finding::ok("token", error.to_string()) })
}

fn check_key(config: &Config) -> Finding {
    let file = &config.key_file;
    match NodeKey::load(file) {
        Ok(key) => Finding::ok("key", key.id().to_string()),
        Err(KeyError::FileNotPrivate { mode, .. }) => not_private("key", file, mode, 0o600),
        Err(_) if matches!(file.try_exists(), Ok(false)) && !data_dir::has_node_data(&config.data_dir) => {
            Finding::ok("key", "the first start creates it")
        }
        Err(error) => Finding { hint: None, ..Finding::problem("key", error.to_string(), "") },
    }
}

fn check_data(folder: &Path) -> Finding {
    const HINT: &str = "run as the node's user, or correct node.data_dir";

    let existing = existing_folder(folder);
    if let Err(error) = access(existing, Access::WRITE_OK) {
        let detail = format!("cannot write to {}: {error}", existing.display());
        return Finding::problem("data", detail, HINT);
    }

    let entries = match folder.read_dir().and_then(Iterator::collect::<io::Result<Vec<_>>>) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Finding::ok("data", "the first start creates the folder");
        }
        Err(error) => return Finding::problem("data", format!("cannot read {}: {error}", folder.display()), HINT),
    };

    if let Some(mode) = open_mode(folder)
        && !entries.is_empty()
    {
        let finding = not_private("data", folder, mode, 0o700);
        // A folder such as /tmp must keep its mode.
        let is_ours = data_dir::has_node_data(folder) || folder.join(TOKEN_FILE).exists();
        let hint = Some("set node.data_dir to a folder that does not exist yet".into());
        return if is_ours { finding } else { Finding { repair: None, hint, ..finding } };
    }

    // A start or a restore with sudo leaves files that the service cannot open.
    let owner = folder.metadata().map_or(0, |metadata| metadata.uid());
    let is_foreign = |entry: &&std::fs::DirEntry| {
        let has_segments = entry.path().extension().is_some_and(|extension| extension == "segments");
        entry.metadata().is_ok_and(|file| (file.is_file() || has_segments) && file.uid() != owner)
    };
    match entries.iter().find(is_foreign) {
        Some(entry) if owner != 0 => Finding::problem(
            "data",
            format!("{} belongs to another user than its folder", entry.path().display()),
            format!("run as root: chown -R {owner} {}", folder.display()),
        ),
        Some(_) | None => Finding::ok("data", format!("{} is private and writable", folder.display())),
    }
}

/// The folder itself, or the one in which it will be created.
pub(super) fn existing_folder(folder: &Path) -> &Path {
    folder.ancestors().find(|folder| folder.is_dir()).unwrap_or(Path::new("."))
}

/// The mode of a file, if it gives access to other users.
fn open_mode(path: &Path) -> Option<u32> {
    path.metadata().ok().map(|metadata| metadata.mode() & 0o777).filter(|mode| mode & 0o077 != 0)
}

fn not_private(check: &'static str, path: &Path, mode: u32, wanted: u32) -> Finding {
    let detail = format!("other users can access {} (mode {mode:04o})", path.display());
    let hint = format!("add --fix, which runs: chmod {wanted:o} {}", path.display());
    Finding { repair: Some((path.into(), wanted)), ..Finding::problem(check, detail, hint) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_data_folder_is_left_to_the_first_start() {
        let folder = tempfile::tempdir().unwrap();
        let data = folder.path().join("data");
        assert_eq!(check_data(&data).verdict, Verdict::Ok);

        std::fs::write(&data, "").unwrap();
        assert_eq!(check_data(&data).verdict, Verdict::Problem);
    }
}
