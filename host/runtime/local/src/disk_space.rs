//! Free and used disk space, for metrics and for messages about full disks.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use store::StoreError;

/// The most entries that [`used_by`] reads. A node writes far fewer, but its data folder can contain other files.
const MAX_ENTRIES: usize = 20_000;
/// The unit in which the system reports the blocks of a file.
const BLOCK_BYTES: u64 = 512;

/// The space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Free space, without the part that is reserved for root.
    pub free_bytes: u64,
    /// Free and used space together.
    pub size_bytes: u64,
}

impl Space {
    /// Reads the space of the file system that contains a folder.
    pub fn of(folder: &Path) -> std::io::Result<Self> {
        let disk = rustix::fs::statvfs(folder)?;
        let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize);
        Ok(Self { free_bytes: bytes(disk.f_bavail), size_bytes: bytes(disk.f_blocks) })
    }
}

/// The disk space of a file, or of the files below a folder, in bytes, without following links in it. `None` if the path
/// cannot be read or has too many entries.
pub fn used_by(path: &Path) -> Option<u64> {
    let metadata = path.metadata().ok()?;
    if metadata.is_file() {
        return Some(metadata.blocks().saturating_mul(BLOCK_BYTES));
    }
    used_by_at_most(path, MAX_ENTRIES)
}

fn used_by_at_most(folder: &Path, mut entries_left: usize) -> Option<u64> {
    let mut open_folders = vec![std::fs::read_dir(folder).ok()?];
    let mut blocks = 0_u64;
    while let Some(entries) = open_folders.last_mut() {
        let Some(entry) = entries.next() else {
            open_folders.pop();
            continue;
        };
        entries_left = entries_left.checked_sub(1)?;
        let entry = entry.ok()?;

        // The node can delete a file at any moment, and only root can read the `lost+found` of a volume.
        let Ok(metadata) = entry.metadata() else { continue };
        if metadata.is_dir() {
            open_folders.extend(std::fs::read_dir(entry.path()).ok());
        } else if metadata.is_file() {
            blocks = blocks.saturating_add(metadata.blocks());
        }
    }

    Some(blocks.saturating_mul(BLOCK_BYTES))
}

/// A folder and the free space of its disk, as in `/var/lib/pingward: 12 MiB free of 20480 MiB`.
pub fn describe(folder: &Path) -> String {
    let folder_name = folder.display();
    match Space::of(folder) {
        Ok(space) => format!("{folder_name}: {} MiB free of {} MiB", space.free_bytes >> 20, space.size_bytes >> 20),
        Err(error) => format!("{folder_name}: {error}"),
    }
}

/// Adds the free disk space to an error of the store, if the disk may be the cause.
pub fn explain(error: StoreError, folder: &Path) -> anyhow::Error {
    if matches!(error, StoreError::MustReopen { .. } | StoreError::CannotOpen { .. }) {
        return anyhow::Error::new(error).context(describe(folder));
    }
    error.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn used_space_includes_subfolders_and_follows_no_links() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        std::fs::create_dir(folder.join("history")).unwrap();
        std::os::unix::fs::symlink(folder, folder.join("history/loop")).unwrap();
        assert_eq!(used_by(folder), Some(0));

        let sizes = ["state", "history/1"].map(|name| {
            std::fs::write(folder.join(name), [7; 10_000]).unwrap();
            folder.join(name).metadata().unwrap().blocks() * 512
        });
        assert_eq!(used_by_at_most(folder, 4), Some(sizes[0] + sizes[1]));
        assert_eq!(used_by_at_most(folder, 3), None, "a partial sum would be wrong");
        assert_eq!(used_by(&folder.join("gone")), None);
    }

    #[test]
    fn the_folder_and_its_free_space_are_named() {
        let folder = tempfile::tempdir().unwrap();
        let text = describe(folder.path());
        assert!(text.starts_with(&folder.path().display().to_string()) && text.contains(" MiB free of "), "{text}");
        let gone = describe(&folder.path().join("gone"));
        assert!(gone.contains("No such file"), "{gone}");
    }
}
