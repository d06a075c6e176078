//! Reserves disk space for the next start. Deleting history is a transaction, which itself needs free space. Without the
//! reserve, a lower `history.max_bytes` could not cure a full disk.

use std::path::Path;
use std::{fs, io};

const RESERVE_FILE: &str = "super.reserve";
const RESERVE_BYTES: usize = 1 << 20;

/// Runs `work` with the reserved space of a data folder, and then reserves as much of it as is free.
pub(super) fn with_reserved_space<T>(folder: &Path, work: impl FnOnce() -> T) -> T {
    let file = folder.join(RESERVE_FILE);
    let _may_not_exist = fs::remove_file(&file);
    let result = work();
    // A partly written file stays. Otherwise automatic restarts would give its space to the log, before an operator acts.
    if let Err(error) = reserve(&file) {
        tracing::warn!(file = %file.display(), %error, "cannot reserve disk space for the next start");
    }
    result
}

fn reserve(file: &Path) -> io::Result<()> {
    // Random bytes take their space also on a file system that compresses.
    let mut bytes = vec![0; RESERVE_BYTES];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    fs::write(file, bytes)
}

#[cfg(test)]
mod tests {
    use local::disk_space::used_by;

    use super::*;

    #[test]
    fn the_space_is_free_only_during_the_work() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path();
        for _ in 0..2 {
            assert_eq!(with_reserved_space(folder, || used_by(folder)), Some(0));
            assert_eq!(folder.join(RESERVE_FILE).metadata().unwrap().len(), RESERVE_BYTES as u64);
        }
    }
}
