//! Writes private files atomically. The content is first written and synced under a temporary name (the draft), then
//! the draft moves to the final path.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use config::paths::FORBIDDEN_HINT;
use store::FileKind;
use tempfile::{Builder, NamedTempFile, TempPath};

/// Name of the state's file in the data folder.
pub const STATE_FILE: &str = FileKind::State.name();
/// Name of the log's file in the data folder.
pub const LOG_FILE: &str = FileKind::Log.name();
/// The file in the data folder with the index of the records of the current cluster incarnation.
pub const RECORDS_FILE: &str = FileKind::Records.name();
/// What a node adds to the names of the damaged files of records that it moves aside.
pub const DAMAGED_EXTENSION: &str = "damaged";
/// The file in the data folder with the problems that the node has reported to its hooks.
pub const NOTIFIED_FILE: &str = "notified.json";
/// The start of that name, and of the names of the other files about notifications.
pub const NOTIFIED_PREFIX: &str = "notified";
/// The file in a follower's data folder with its last incident.
pub const INCIDENT_FILE: &str = "incident.json";
/// The file in a super's data folder that names its cluster and its key.
pub const IDENTITY_FILE: &str = "identity";
/// The file in the data folder with the cluster and the supers that the node knows.
pub const KNOWN_FILE: &str = "known.json";
/// Name of the token's file in the data folder.
pub const TOKEN_FILE: &str = "admin.token";
/// Name of the socket in the data folder.
pub const SOCKET_FILE: &str = "admin.sock";

/// The mode of a file that only its owner may read.
pub const PRIVATE: u32 = 0o600;

/// What a user can do about this error of a file or folder.
pub fn io_hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::PermissionDenied => FORBIDDEN_HINT,
        io::ErrorKind::InvalidFilename => "correct the path",
        _ => "check the path and the free disk space",
    }
}

/// Creates a folder that only its owner may access. An existing folder keeps its mode.
pub fn create_private_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

/// Writes a new file atomically, readable by its owner only. Fails if the file exists.
///
/// # Errors
/// `AlreadyExists` if there is such a file; otherwise any I/O error.
pub fn write_new(path: &Path, bytes: &[u8]) -> io::Result<()> {
    move_new(&write_private_draft(path, bytes)?, path)
}

/// Moves a complete, synced draft to its final path. Fails if that path exists; the draft is removed either way.
///
/// # Errors
/// `AlreadyExists` if there is such a file; otherwise any I/O error.
pub fn move_new(draft: &Path, path: &Path) -> io::Result<()> {
    TempPath::try_from_path(draft)?.persist_noclobber(path)?;
    sync_parent(path)
}

/// Replaces a file atomically; the new one is readable by its owner only.
///
/// # Errors
/// Any I/O error. The file is then unchanged, unless only the final sync of its folder failed.
pub fn replace_file(path: &Path, bytes: &[u8]) -> io::Result<()> {
    move_over(&write_private_draft(path, bytes)?, path)
}

/// Moves a complete, synced draft over an existing file. It never replaces a pipe, a socket or a device. After a failure,
/// the draft is removed.
///
/// # Errors
/// Any I/O error. The existing file is then unchanged, unless only the final sync of its folder failed.
pub fn move_over(draft: &Path, path: &Path) -> io::Result<()> {
    let draft = TempPath::try_from_path(draft)?;
    if path.metadata().is_ok_and(|existing| !existing.is_file() && !existing.is_dir()) {
        return Err(io::Error::other("it is not a regular file"));
    }

    draft.persist(path)?;
    sync_parent(path)
}

/// Whether a write has failed because its disk or its quota is full.
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

/// Whether a write has failed because its disk is full or read-only.
pub fn is_unwritable(error: &io::Error) -> bool {
    is_disk_full(error) || error.kind() == io::ErrorKind::ReadOnlyFilesystem
}

/// The path at the end of symbolic links, also if no file is there yet.
pub fn follow_links(path: &Path) -> io::Result<PathBuf> {
    /// As many as Linux follows.
    const MAX_LINKS: usize = 40;

    let mut path = path.to_owned();
    for _ in 0..MAX_LINKS {
        if !path.is_symlink() {
            return Ok(path);
        }
        path = path.with_file_name(path.read_link()?);
    }
    Err(io::Error::other("its symbolic links form a loop"))
}

/// Like [`write_draft`], and creates the folder if needed.
fn write_private_draft(path: &Path, bytes: &[u8]) -> io::Result<PathBuf> {
    create_private_dir(folder_of(path))?;
    write_draft(path, bytes, PRIVATE)
}

/// Writes and syncs a draft. The umask reduces `mode`.
pub fn write_draft(path: &Path, bytes: &[u8], mode: u32) -> io::Result<PathBuf> {
    let draft = open_draft(path, mode)?;
    draft.as_file().write_all(bytes)?;
    draft.as_file().sync_all()?;
    Ok(draft.into_temp_path().keep()?)
}

/// Creates an empty draft for a file in the same folder. Its name has a random suffix, and only its owner may read it.
pub fn create_draft(path: &Path) -> io::Result<(PathBuf, File)> {
    let (file, draft) = open_draft(path, PRIVATE)?.keep()?;
    Ok((draft, file))
}

fn open_draft(path: &Path, mode: u32) -> io::Result<NamedTempFile> {
    // The folder of backups recognises drafts by these hex digits. The library's letters could match a user's file.
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{:016x}", getrandom::u64().map_err(io::Error::other)?));

    // If the library opened the file, its errors would name the draft, which means nothing to users.
    Builder::new().prefix(&name).rand_bytes(0).make_in(folder_of(path), |draft| {
        OpenOptions::new().read(true).write(true).create_new(true).mode(mode).open(draft)
    })
}

/// Logs why an optional file is not used, unless it does not exist.
pub fn warn_unreadable(path: &Path, error: &io::Error) {
    if error.kind() != io::ErrorKind::NotFound {
        tracing::warn!(target: "net::files", file = %path.display(), %error, "ignoring unreadable file");
    }
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn sync_parent(path: &Path) -> io::Result<()> {
    File::open(folder_of(path))?.sync_all()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::MetadataExt as _;
    use std::os::unix::net::UnixListener;

    use super::*;

    fn mode(path: &Path) -> u32 {
        path.metadata().unwrap().mode() & 0o777
    }

    #[test]
    fn files_and_new_folders_are_private_unless_a_mode_is_given() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keys/node.key");
        write_new(&path, b"one").unwrap();
        assert_eq!((mode(&path), mode(folder_of(&path))), (PRIVATE, 0o700));

        // A new file shows what the umask leaves of this mode.
        let ordinary = dir.path().join("ordinary");
        fs::write(&ordinary, "").unwrap();
        move_over(&write_draft(&path, b"two", 0o666).unwrap(), &path).unwrap();
        assert_eq!(mode(&path), mode(&ordinary));

        replace_file(&path, b"three").unwrap();
        assert_eq!((mode(&path), fs::read_to_string(&path).unwrap().as_str()), (PRIVATE, "three"));
    }

    #[test]
    fn a_refused_write_changes_nothing_and_leaves_no_draft() {
        let dir = tempfile::tempdir().unwrap();
        let [file, socket] = ["file", "socket"].map(|name| dir.path().join(name));
        write_new(&file, b"one").unwrap();
        let _listener = UnixListener::bind(&socket).unwrap();

        assert_eq!(write_new(&file, b"two").unwrap_err().kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(replace_file(&socket, b"two").unwrap_err().to_string(), "it is not a regular file");
        assert_eq!(fs::read_to_string(&file).unwrap(), "one");
        assert_eq!(dir.path().read_dir().unwrap().count(), 2);
    }
}
