//! Writes private files atomically. The content is first written and synced under a temporary name (the draft), then
//! the draft moves to the final path.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use config::paths::FORBIDDEN_HINT;
use store::FileKind;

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
    // Unlike a rename, a hard link never replaces an existing file.
    let moved = match std::fs::hard_link(draft, path) {
        // The file systems of USB sticks have no hard links. An empty file reserves the name there.
        Err(error) if matches!(error.kind(), io::ErrorKind::PermissionDenied | io::ErrorKind::Unsupported) => {
            File::create_new(path).and_then(|_| std::fs::rename(draft, path))
        }
        linked => linked,
    };

    match std::fs::remove_file(draft) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => moved?,
    }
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
    let is_special = path.metadata().is_ok_and(|existing| !existing.is_file() && !existing.is_dir());
    let moved =
        if is_special { Err(io::Error::other("it is not a regular file")) } else { std::fs::rename(draft, path) };
    if moved.is_err() {
        let _best_effort = std::fs::remove_file(draft);
    }

    moved?;
    sync_parent(path)
}

/// Whether a write has failed because its disk is full or read-only.
pub fn is_unwritable(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::ReadOnlyFilesystem
    )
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
    if let Some(dir) = path.parent().filter(|dir| !dir.as_os_str().is_empty()) {
        create_private_dir(dir)?;
    }
    write_draft(path, bytes, PRIVATE)
}

/// Writes and syncs a draft. The umask reduces `mode`.
pub fn write_draft(path: &Path, bytes: &[u8], mode: u32) -> io::Result<PathBuf> {
    let (draft, mut file) = open_draft(path, mode)?;
    let written = file.write_all(bytes).and_then(|()| file.sync_all());
    if written.is_err() {
        let _best_effort = std::fs::remove_file(&draft);
    }
    written.map(|()| draft)
}

/// Creates an empty draft for a file in the same folder. Its name has a random suffix, and only its owner may read it.
pub fn create_draft(path: &Path) -> io::Result<(PathBuf, File)> {
    open_draft(path, PRIVATE)
}

fn open_draft(path: &Path, mode: u32) -> io::Result<(PathBuf, File)> {
    let mut suffix = [0; 8];
    getrandom::fill(&mut suffix).map_err(io::Error::other)?;
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{:016x}", u64::from_le_bytes(suffix)));
    let draft = path.with_file_name(name);
    let file = OpenOptions::new().read(true).write(true).create_new(true).mode(mode).open(&draft)?;
    Ok((draft, file))
}

/// Logs why an optional file is not used, unless it does not exist.
pub fn warn_unreadable(path: &Path, error: &io::Error) {
    if error.kind() != io::ErrorKind::NotFound {
        tracing::warn!(target: "net::files", file = %path.display(), %error, "ignoring unreadable file");
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
    File::open(dir)?.sync_all()
}
