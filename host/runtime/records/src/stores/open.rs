//! Opens the files of the stores. The index of the current incarnation is `records.redb`. After a restore, the node
//! renames it to `records-GENESIS.redb` and begins a new one. Each incarnation has its own folder of segments, which
//! keeps its name.
//!
//! If an index or a segment is damaged, both the index and the folder are renamed, and the node fetches the records
//! again.

use std::path::{Path, PathBuf};
use std::time::Duration;

use api::directory::parse_genesis;
use kernel::Genesis;
use local::files::{DAMAGED_EXTENSION, RECORDS_FILE};
use store::{Disk, Records, StoreError, segments_folder};

/// Maximum number of retries while another process has locked the file. The previous run of this node may still be
/// stopping, and gives its connections 5 s to close.
pub(super) const TRIES: u32 = 150;
/// Wait between two of these retries.
pub(super) const WAIT: Duration = Duration::from_millis(100);

fn earlier_file(folder: &Path, genesis: Genesis) -> PathBuf {
    folder.join(format!("records-{genesis}.redb"))
}

fn earlier_incarnations(folder: &Path) -> std::io::Result<Vec<Genesis>> {
    let genesis =
        |name: std::ffi::OsString| parse_genesis(name.to_str()?.strip_prefix("records-")?.strip_suffix(".redb")?);
    let mut all = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        all.extend(genesis(entry?.file_name()));
    }
    Ok(all)
}

/// Whether a data folder has a store of any incarnation. If it cannot be listed, opening the stores reports that.
pub fn has_files(folder: &Path) -> bool {
    folder.join(RECORDS_FILE).exists() || earlier_incarnations(folder).is_ok_and(|all| !all.is_empty())
}

/// Opens or creates the store of an earlier incarnation.
pub(super) fn earlier(folder: &Path, genesis: Genesis) -> Result<Records, StoreError> {
    open(folder, &earlier_file(folder, genesis), genesis).map(Records::into_earlier)
}

/// Opens the stores of all earlier incarnations. The node can work without one, and then counts its records as missing.
pub(super) fn all_earlier(folder: &Path) -> Result<Vec<Records>, StoreError> {
    let open = |genesis| {
        let opened = earlier(folder, genesis);
        opened
            .inspect_err(|error| tracing::error!(%genesis, %error, "cannot open the records of an earlier incarnation"))
            .ok()
    };
    let all = earlier_incarnations(folder).map_err(|source| StoreError::CannotOpen { path: folder.into(), source })?;
    Ok(all.into_iter().filter_map(open).collect())
}

/// Opens or creates the store of the current incarnation. If its file belongs to another one, that file is renamed.
pub(super) fn current(folder: &Path, genesis: Genesis) -> Result<Records, StoreError> {
    open(folder, &folder.join(RECORDS_FILE), genesis)
}

fn open(folder: &Path, file: &Path, genesis: Genesis) -> Result<Records, StoreError> {
    let rename = |from: &Path, to: &Path| {
        std::fs::rename(from, to).map_err(|source| StoreError::CannotOpen { path: from.to_owned(), source })
    };
    let segments = segments_folder(file, genesis);
    let renamed = earlier_file(folder, genesis);
    let is_current = file != renamed;

    let mut tries = 0;
    let mut was_damaged = false;
    let mut first_damage = None;
    loop {
        // The incarnation may be the current one again. Its file also has the other name if an earlier process ended
        // right after it had renamed that file.
        let has_other_file = is_current && renamed.exists();
        if has_other_file && !file.exists() {
            rename(&renamed, file)?;
            continue;
        }

        match Records::open(&Disk::large_file(file), genesis) {
            Err(StoreError::OtherCluster { found, .. }) if is_current => {
                let moved_to = earlier_file(folder, found);
                rename(file, &moved_to)?;
                tracing::info!(file = %moved_to.display(), "the stored records belong to an earlier cluster incarnation");
            }
            // The segments go first: without them the index is damaged too, so a start after a crash continues here. If
            // the index of an older release has replaced theirs, that index then opens. If this incarnation has
            // another file, they belong to that index and not to the damaged one.
            Err(StoreError::DamagedFile(damage)) if !was_damaged && segments.exists() && !has_other_file => {
                let moved_to = file.with_extension("segments").with_added_extension(DAMAGED_EXTENSION);
                if moved_to.exists() {
                    std::fs::remove_dir_all(&moved_to)
                        .map_err(|source| StoreError::CannotOpen { path: moved_to.clone(), source })?;
                }
                rename(&segments, &moved_to)?;
                tracing::error!(
                    file = damage.file, why = damage.what, moved_to = %moved_to.display(),
                    "the stored records are damaged; moving their segments aside. Check the disk"
                );
                first_damage = Some(damage);
            }
            // The file is not deleted, because it may have records that no other node stores. A validator sees that
            // the new file has no signed roots, and abstains from all existing attempts.
            Err(StoreError::DamagedFile(damage)) if !was_damaged => {
                was_damaged = true;
                // Once the segments have been moved, the index only reports that they are missing.
                let damage = first_damage.take().unwrap_or(damage);
                let moved_to = file.with_added_extension(DAMAGED_EXTENSION);
                rename(file, &moved_to)?;
                tracing::error!(
                    file = damage.file, why = damage.what, moved_to = %moved_to.display(),
                    "the file of records is damaged; fetching the records again. Check the disk"
                );
            }
            Err(StoreError::InUse { .. }) if tries < TRIES => {
                tries += 1;
                std::thread::sleep(WAIT);
            }
            opened => return opened,
        }
    }
}

#[cfg(test)]
mod tests {
    use kernel::rules::records::attempts::LostAttempts;

    use super::*;

    fn truncate(file: &Path) {
        std::fs::File::options().write(true).open(file).unwrap().set_len(5_000).unwrap();
    }

    #[test]
    fn a_damaged_file_is_moved_aside_and_the_new_one_is_fresh() {
        let dir = tempfile::tempdir().unwrap();
        let genesis = Genesis([1; 16]);
        current(dir.path(), genesis).unwrap().set_lost_attempts(&LostAttempts::up_to(0)).unwrap();
        truncate(&dir.path().join(RECORDS_FILE));
        assert!(current(dir.path(), genesis).unwrap().lost_attempts().unwrap().is_none());
        assert_eq!(dir.path().join("records.redb.damaged").metadata().unwrap().len(), 5_000);
    }

    #[test]
    fn the_loss_of_the_index_or_of_a_segment_makes_the_records_fresh() {
        let dir = tempfile::tempdir().unwrap();
        let genesis = Genesis([1; 16]);
        let index = dir.path().join(RECORDS_FILE);
        let segment = segments_folder(&index, genesis).join("0000000001.segment");
        let losses: [&dyn Fn() -> std::io::Result<()>; 4] = [
            &|| std::fs::remove_file(&index),
            &|| std::fs::File::options().write(true).open(&segment)?.set_len(20),
            &|| std::fs::remove_file(&segment),
            &|| std::fs::remove_dir_all(segments_folder(&index, genesis)),
        ];

        for lose in losses {
            current(dir.path(), genesis).unwrap().set_lost_attempts(&LostAttempts::up_to(0)).unwrap();
            lose().unwrap();
            assert!(current(dir.path(), genesis).unwrap().lost_attempts().unwrap().is_none());
            assert!(dir.path().join("records.segments.damaged").exists());
        }
    }

    #[test]
    fn the_damaged_file_of_an_earlier_incarnation_is_moved_aside_too() {
        let dir = tempfile::tempdir().unwrap();
        let old = Genesis([1; 16]);
        current(dir.path(), old).unwrap().set_lost_attempts(&LostAttempts::up_to(7)).unwrap();
        drop(current(dir.path(), Genesis([2; 16])).unwrap());
        truncate(&earlier_file(dir.path(), old));

        let [fresh] = all_earlier(dir.path()).unwrap().try_into().unwrap();
        assert_eq!((fresh.genesis(), fresh.lost_attempts().unwrap()), (old, None));
        for damaged in ["redb", "segments"].map(|kind| format!("records-{old}.{kind}.damaged")) {
            assert!(dir.path().join(&damaged).exists(), "{damaged}");
        }
    }

    #[test]
    fn the_records_of_another_incarnation_are_renamed_and_can_return() {
        let dir = tempfile::tempdir().unwrap();
        let old = Genesis([1; 16]);
        let new = Genesis([2; 16]);
        let lost = Some(LostAttempts::up_to(7));
        assert!(!has_files(dir.path()));

        current(dir.path(), old).unwrap().set_lost_attempts(&LostAttempts::up_to(7)).unwrap();
        assert!(current(dir.path(), new).unwrap().lost_attempts().unwrap().is_none());
        assert_eq!(earlier_incarnations(dir.path()).unwrap(), [old]);
        assert_eq!(earlier(dir.path(), old).unwrap().lost_attempts().unwrap(), lost);

        assert_eq!(current(dir.path(), old).unwrap().lost_attempts().unwrap(), lost);
        assert_eq!(earlier_incarnations(dir.path()).unwrap(), [new]);

        // As after a crash between the two renames.
        std::fs::rename(dir.path().join(RECORDS_FILE), earlier_file(dir.path(), old)).unwrap();
        assert!(has_files(dir.path()));
        assert_eq!(current(dir.path(), old).unwrap().lost_attempts().unwrap(), lost);
    }

    #[test]
    fn a_genesis_is_parsed_alone_or_with_its_cluster() {
        let text = "07".repeat(16);
        let wanted = Some(Genesis([7; 16]));
        assert_eq!(
            (parse_genesis(&text), parse_genesis(&format!("lab#{text}")), parse_genesis("lab")),
            (wanted, wanted, None)
        );
    }
}
