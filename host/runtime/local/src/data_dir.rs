//! A node's data folder, which only its owner may access.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use config::paths::check_expanded;

use crate::files::{KNOWN_FILE, LOG_FILE, RECORDS_FILE, STATE_FILE, TOKEN_FILE, create_private_dir, io_hint};

/// The data folder of a node that has joined a cluster contains at least one of these files.
pub const JOINED_NODE_FILES: [&str; 4] = [KNOWN_FILE, RECORDS_FILE, STATE_FILE, LOG_FILE];

/// Why the data folder cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// Other users may access the data folder.
    #[error(
        "other users can access the data folder {path} (mode {mode:04o}); run `chmod 700 {path}`, or set \
         node.data_dir to a folder that does not exist yet"
    )]
    NotPrivate {
        path: PathBuf,
        /// Its permission bits.
        mode: u32,
    },
    #[error("cannot {what} {path}; {}", io_hint(.source))]
    Disk {
        /// The verb in the message: read or create.
        what: &'static str,
        path: PathBuf,
        source: io::Error,
    },
}

/// Whether a folder has the data of a node that has joined a cluster.
pub fn has_node_data(data_dir: &Path) -> bool {
    JOINED_NODE_FILES.iter().any(|file| data_dir.join(file).exists())
}

/// Creates a node's data folder, which only its owner may access. If an empty folder exists, other users lose their
/// access to it. If only its group has access and it has a node's files, the group loses that access: some volumes of
/// Kubernetes grant it at each mount. Any other folder keeps its mode, which may be intended, and is rejected.
pub fn create_data_dir(dir: &Path) -> Result<(), DataDirError> {
    let disk = |source| DataDirError::Disk { what: "create", path: dir.into(), source };
    check_expanded(dir).and_then(|()| create_private_dir(dir)).map_err(disk)?;
    let metadata = std::fs::metadata(dir).map_err(disk)?;
    let mode = metadata.mode() & 0o777;
    if mode & 0o077 == 0 {
        return Ok(());
    }

    let is_empty = std::fs::read_dir(dir).map_err(disk)?.next().is_none();
    if is_empty && std::fs::set_permissions(dir, Permissions::from_mode(0o700)).is_ok() {
        return Ok(());
    }

    let has_our_files = has_node_data(dir) || dir.join(TOKEN_FILE).exists();
    let is_ours = has_our_files && metadata.uid() == rustix::process::geteuid().as_raw();
    if is_ours && mode & 0o007 == 0 && remove_group_access(dir).is_ok() {
        tracing::warn!(target: "net::keys", folder = %dir.display(), "removed the group's access to the data folder");
        return Ok(());
    }

    Err(DataDirError::NotPrivate { path: dir.into(), mode })
}

/// Refuses a data folder that [`create_data_dir`] would not make private, whichever user calls it.
pub fn check_data_dir(dir: &Path) -> Result<(), DataDirError> {
    check_expanded(dir).map_err(|source| DataDirError::Disk { what: "create", path: dir.into(), source })?;

    let mode = dir.metadata().map_or(0, |metadata| metadata.mode() & 0o777);
    let has_files = dir.read_dir().is_ok_and(|mut entries| entries.next().is_some());
    if mode & 0o007 != 0 && has_files { Err(DataDirError::NotPrivate { path: dir.into(), mode }) } else { Ok(()) }
}

/// Fails if this user may not open a data folder. Its files would otherwise seem to be missing.
pub fn check_data_access(dir: &Path) -> Result<(), DataDirError> {
    match dir.read_dir() {
        Err(source) if source.kind() == io::ErrorKind::PermissionDenied => {
            Err(DataDirError::Disk { what: "read", path: dir.into(), source })
        }
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Changes the contents before their folder, so that the next start continues an interrupted change.
fn remove_group_access(path: &Path) -> io::Result<()> {
    let metadata = std::fs::metadata(path)?;
    if metadata.uid() != rustix::process::geteuid().as_raw() {
        return Ok(());
    }

    if metadata.is_dir() {
        for entry in std::fs::read_dir(path)? {
            let entry = entry?;
            if !entry.file_type()?.is_symlink() {
                remove_group_access(&entry.path())?;
            }
        }
    }

    std::fs::set_permissions(path, Permissions::from_mode(metadata.mode() & 0o707))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_folder_is_private_or_rejected_with_a_hint() {
        let dir = tempfile::tempdir().unwrap();
        let mode = |path: &Path| std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
        let data = dir.path().join("deep/data");
        create_data_dir(&data).unwrap();
        assert_eq!(mode(&data), 0o700);

        for open in [0o755, 0o750, 0o701] {
            std::fs::set_permissions(&data, Permissions::from_mode(open)).unwrap();
            create_data_dir(&data).unwrap();
            assert_eq!(mode(&data), 0o700, "other users lose their access to an empty folder");
        }

        std::fs::write(data.join("notes.txt"), "").unwrap();
        create_data_dir(&data).unwrap();
        std::fs::set_permissions(&data, Permissions::from_mode(0o750)).unwrap();
        let error = create_data_dir(&data).unwrap_err().to_string();
        assert!(error.contains("mode 0750") && error.contains("chmod 700"), "{error}");
        assert_eq!(mode(&data), 0o750, "a folder with other files keeps its mode");

        let state = data.join("super.redb");
        std::fs::write(&state, "").unwrap();
        for (path, open) in [(&data, 0o2770), (&state, 0o660)] {
            std::fs::set_permissions(path, Permissions::from_mode(open)).unwrap();
        }
        create_data_dir(&data).unwrap();
        assert_eq!((mode(&data), mode(&state)), (0o700, 0o600), "the group loses its access to a node's folder");

        std::fs::set_permissions(&data, Permissions::from_mode(0o755)).unwrap();
        assert!(create_data_dir(&data).is_err(), "an operator must learn that everybody could read it");
    }
}
