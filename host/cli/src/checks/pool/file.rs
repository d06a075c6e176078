//! Replaces the file that a load balancer reads, and remembers on disk that its reload is due.

use std::ffi::OsString;
use std::fs::{File, Metadata, Permissions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use config::input;
use local::files::{create_draft, follow_links, move_over, replace_file};

/// The pool is public, and DNS servers read their files after they have dropped their privileges.
const NEW_FILE_MODE: u32 = 0o644;
/// More than the list from the largest answer of a super.
const FILE_BYTES: u64 = 64 << 20;

/// The file behind a path that may be a symbolic link.
pub struct PoolFile {
    path: PathBuf,
    /// `None` if the file does not exist yet.
    metadata: Option<Metadata>,
}

impl PoolFile {
    /// Follows symbolic links, also one whose target does not exist yet.
    pub fn find(path: &Path) -> io::Result<Self> {
        let path = follow_links(&std::path::absolute(path)?)?;
        match path.metadata() {
            Ok(file) if file.is_file() => Ok(Self { path, metadata: Some(file) }),
            Ok(_) => Err(io::Error::other("it is not a regular file")),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
            Err(_) if path.parent().is_some_and(Path::is_dir) => Ok(Self { path, metadata: None }),
            Err(_) => Err(io::Error::other("its folder does not exist")),
        }
    }

    /// `None` if the file is missing, or is no list.
    pub fn read(&self) -> io::Result<Option<String>> {
        match input::read_bytes(&self.path, FILE_BYTES) {
            Ok(bytes) => Ok(String::from_utf8(bytes).ok()),
            Err(error) if error.kind() == ErrorKind::NotFound || input::is_too_large(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Replaces the file atomically. It keeps its mode, and its owner and group if this user may set them.
    pub fn replace(&self, text: &str, needs_reload: bool) -> io::Result<()> {
        let (draft, file) = create_draft(&self.hidden(""))?;
        let was_due = self.is_reload_due();

        // The marker comes first, so that no crash can leave a new file without its reload.
        let mark = |()| if needs_reload { replace_file(&self.reload_marker(), b"") } else { Ok(()) };
        let replaced = self.fill(&file, text).and_then(mark).and_then(|()| move_over(&draft, &self.path));

        // Only the last step, the sync of the folder, fails with the new file in place. The old one needs no reload.
        let inode = |metadata: io::Result<Metadata>| metadata.ok().map(|metadata| metadata.ino());
        if replaced.is_err() && inode(self.path.metadata()) != inode(file.metadata()) {
            let _best_effort = std::fs::remove_file(&draft);
            if !was_due {
                let _best_effort = self.confirm_reload();
            }
        }
        replaced
    }

    fn fill(&self, mut draft: &File, text: &str) -> io::Result<()> {
        draft.write_all(text.as_bytes())?;

        if let Some(old) = &self.metadata {
            let group = fchown(draft, None, Some(old.gid()));
            let owner = fchown(draft, Some(old.uid()), None);
            let is_public = old.mode() & 0o004 != 0;
            if !is_public && let Err(error) = group.and(owner) {
                tracing::warn!(%error, "the file gets another owner or group; check that its reader still has access");
            }
        }

        let new_mode = || Permissions::from_mode(NEW_FILE_MODE);
        draft.set_permissions(self.metadata.as_ref().map_or_else(new_mode, Metadata::permissions))?;
        draft.sync_all()
    }

    pub fn is_reload_due(&self) -> bool {
        self.reload_marker().exists()
    }

    pub fn confirm_reload(&self) -> io::Result<()> {
        std::fs::remove_file(self.reload_marker())
            .or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
    }

    fn reload_marker(&self) -> PathBuf {
        self.hidden(".reload")
    }

    /// A neighbour whose name begins with a dot. nginx, HAProxy and dnsmasq skip it when they read a whole folder.
    fn hidden(&self, suffix: &str) -> PathBuf {
        let mut name = OsString::from(".");
        name.push(self.path.file_name().unwrap_or_default());
        name.push(suffix);
        self.path.with_file_name(name)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_link_stays_a_link_and_its_target_keeps_its_mode() {
        let dir = tempfile::tempdir().unwrap();
        let link = dir.path().join("link");
        let folder = dir.path().join("real");
        let target = folder.join("pool.conf");
        std::fs::create_dir(&folder).unwrap();
        symlink("real/pool.conf", &link).unwrap();
        let mode = || target.metadata().unwrap().mode() & 0o777;

        PoolFile::find(&link).unwrap().replace("one", false).unwrap();
        assert_eq!(mode(), NEW_FILE_MODE);
        std::fs::set_permissions(&target, Permissions::from_mode(0o640)).unwrap();
        let reader = File::open(&target).unwrap();
        PoolFile::find(&link).unwrap().replace("second", false).unwrap();

        assert!(link.is_symlink());
        assert_eq!((mode(), std::fs::read_to_string(&link).unwrap().as_str()), (0o640, "second"));
        assert_eq!(io::read_to_string(reader).unwrap(), "one");
        assert_eq!(folder.read_dir().unwrap().count(), 1);
        assert_eq!(PoolFile::find(&link).unwrap().read().unwrap().unwrap(), "second");
    }

    #[test]
    fn a_file_that_cannot_be_replaced_needs_no_reload() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pool.conf");
        let file = PoolFile::find(&path).unwrap();
        std::fs::create_dir(&path).unwrap();
        assert!(file.replace("one", true).is_err() && !file.is_reload_due());
    }

    #[test]
    fn only_a_regular_file_in_an_existing_folder_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        symlink("loop", dir.path().join("loop")).unwrap();
        let _socket = std::os::unix::net::UnixListener::bind(dir.path().join("socket")).unwrap();
        for (name, expected) in [("", "regular"), ("socket", "regular"), ("missing/file", "folder"), ("loop", "loop")] {
            let error = PoolFile::find(&dir.path().join(name)).err().unwrap();
            assert!(error.to_string().contains(expected), "{name}: {error}");
        }
    }

    #[test]
    fn an_unreadable_file_is_not_a_missing_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("pool.conf");
        let file = PoolFile::find(&path).unwrap();
        assert_eq!(file.read().unwrap(), None);

        std::fs::create_dir(&path).unwrap();
        assert!(file.read().is_err());
    }
}
