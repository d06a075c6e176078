//! Measures and deletes all files with records in a data folder.

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use api::directory::parse_genesis;
use local::disk_space;
use local::files::{DAMAGED_EXTENSION, RECORDS_FILE};

use super::open::{TRIES, WAIT};

/// The folder can also have the owner's files, such as an export named `records.jsonl`.
fn belongs_to_a_store(name: &str) -> bool {
    let parts: Vec<&str> = name.split('.').collect();
    let ([stem, kind] | [stem, kind, DAMAGED_EXTENSION]) = parts.as_slice() else { return false };

    let is_store = *stem == "records" || stem.strip_prefix("records-").and_then(parse_genesis).is_some();
    is_store && matches!(*kind, "redb" | "checksums" | "segments")
}

fn list(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_name().to_str().is_some_and(belongs_to_a_store) {
            paths.push(entry.path());
        }
    }
    Ok(paths)
}

/// Leaves out a file that is replaced meanwhile.
pub(crate) fn occupied_bytes(folder: &Path) -> io::Result<u64> {
    Ok(list(folder)?.iter().filter_map(|path| disk_space::used_by(path)).sum())
}

/// Deletes the stores of all incarnations, which needs no free space. Returns the space that they took, bytes.
pub fn delete_all(folder: &Path) -> io::Result<u64> {
    let _lock = lock_index(folder)?;
    let bytes = occupied_bytes(folder)?;

    for path in list(folder)? {
        if path.is_dir() {
            fs::remove_dir_all(path)?;
        } else {
            fs::remove_file(path)?;
        }
    }
    Ok(bytes)
}

/// Waits until no store has the files open. `None` if there is no index.
fn lock_index(folder: &Path) -> io::Result<Option<File>> {
    let index = match File::open(folder.join(RECORDS_FILE)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        opened => opened?,
    };

    for _ in 0..TRIES {
        match index.try_lock() {
            Ok(()) => return Ok(Some(index)),
            Err(TryLockError::WouldBlock) => std::thread::sleep(WAIT),
            Err(TryLockError::Error(error)) => return Err(error),
        }
    }
    Err(io::Error::other(format!("{RECORDS_FILE} is in use")))
}

#[cfg(test)]
mod tests {
    use kernel::Genesis;

    use super::*;
    use crate::stores::open;

    #[test]
    fn the_stores_of_all_incarnations_are_deleted_and_nothing_else() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        for number in [1, 2] {
            open::current(folder, Genesis([number; 16])).unwrap();
        }
        fs::write(folder.join("records.redb.damaged"), "old").unwrap();

        let others = ["known.json", "records.jsonl", "records-mine.redb", "records.redb.copy"];
        for name in others {
            fs::write(folder.join(name), "mine").unwrap();
        }

        assert!(delete_all(folder).unwrap() > 0);
        assert_eq!(fs::read_dir(folder).unwrap().count(), others.len());
        assert!(others.iter().all(|name| folder.join(name).exists()));
    }
}
