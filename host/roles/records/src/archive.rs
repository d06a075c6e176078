//! Records of earlier cluster incarnations. After a restore, the cluster numbers its records from the start again. A
//! node then renames its index of records and begins a new one. The archived records stay readable. Each incarnation
//! has its own folder of segments, which keeps its name.
//!
//! If the index or a segment is damaged, both the index and the folder are renamed, and the node fetches the records
//! again.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use api::directory::parse_genesis;
use kernel::{Digest, Genesis};
use net::files::{DAMAGED_RECORDS_FILE, DAMAGED_SEGMENTS_FOLDER, RECORDS_FILE};
use parking_lot::Mutex;
use store::{Damage, Disk, Records, StoreError, segments_folder};
use wire::records::{RecordWithProof, record_with_proof};

use crate::retention::RetentionLimits;

/// Maximum number of retries while another process has locked the file. The previous process of this node may still be
/// stopping.
const TRIES: u32 = 50;
/// Wait between two of these retries.
const WAIT: Duration = Duration::from_millis(100);
/// No node sends the records of an earlier incarnation again.
const REMEDY: &str = "stop the node, then copy records-GENESIS.redb and the folder records-GENESIS.segments \
                      from another stopped node, or delete both";

/// The archived records of a node. Clones share the open files.
#[derive(Clone, Debug, Default)]
pub struct Archive {
    folder: Option<PathBuf>,
    open: Arc<Mutex<BTreeMap<Genesis, ArchivedFile>>>,
}

/// Damage is stored too, because each attempt to open a file reads all of it.
type ArchivedFile = Result<(Disk, Arc<Records>), Damage>;

impl Archive {
    /// Creates the archive of a data folder. Without a folder, the archive is empty.
    pub fn new(folder: Option<&Path>) -> Self {
        Self { folder: folder.map(Path::to_path_buf), open: Arc::default() }
    }

    /// The records of an earlier incarnation; `None` if this node has none.
    pub fn records_of(&self, genesis: Genesis) -> Result<Option<Arc<Records>>, StoreError> {
        let mut open = self.open.lock();
        let archived = match open.entry(genesis) {
            Entry::Occupied(archived) => archived.into_mut(),
            Entry::Vacant(archived) => {
                let file = self.folder.as_ref().map(|folder| folder.join(file_name(genesis)));
                let Some(disk) = file.filter(|file| file.exists()).map(Disk::file) else { return Ok(None) };
                archived.insert(match Records::open(&disk, genesis) {
                    Ok(records) => Ok((disk, Arc::new(records))),
                    Err(StoreError::DamagedFile(damage)) => Err(report(damage)),
                    Err(error) => return Err(error),
                })
            }
        };
        if let Some(damage) = archived.as_ref().ok().and_then(|(disk, _)| disk.damage()) {
            *archived = Err(report(damage));
        }
        Ok(Some(archived.clone()?.1))
    }

    /// The incarnations whose records are archived here.
    pub fn incarnations(&self) -> Vec<Genesis> {
        let entries = self.folder.as_ref().and_then(|folder| std::fs::read_dir(folder).ok());
        let names = entries.into_iter().flatten().flatten().map(|entry| entry.file_name());
        let genesis =
            |name: std::ffi::OsString| parse_genesis(name.to_str()?.strip_prefix("records-")?.strip_suffix(".redb")?);
        names.filter_map(genesis).collect()
    }

    /// Finds a record of an earlier incarnation by its digest. Skips damaged files, because the caller can still find
    /// the record on another node.
    pub fn find(&self, digest: &Digest) -> Result<Option<RecordWithProof>, StoreError> {
        for genesis in self.incarnations() {
            let records = match self.records_of(genesis) {
                Ok(Some(records)) => records,
                Ok(None) | Err(StoreError::DamagedFile(_)) => continue,
                Err(error) => return Err(error),
            };
            if let Some((batch, index)) = records.by_digest(digest)? {
                return Ok(record_with_proof(&batch, index));
            }
        }
        Ok(None)
    }
}

fn report(damage: Damage) -> Damage {
    let damage = Damage { remedy: REMEDY, ..damage };
    tracing::error!(%damage, "cannot read archived records");
    damage
}

fn file_name(genesis: Genesis) -> String {
    format!("records-{genesis}.redb")
}

/// Opens the records of a cluster incarnation, and applies the limits. If the current file belongs to another
/// incarnation, that file is archived. An archived file of the requested incarnation then becomes the current one.
/// Damaged files are moved aside, and new ones begin.
pub async fn open(folder: &Path, genesis: Genesis, limits: RetentionLimits) -> Result<Records, StoreError> {
    let folder = folder.to_owned();
    let opening = tokio::task::spawn_blocking(move || {
        let mut records = open_current(&folder, genesis)?;
        limits.shrink(&mut records);
        if let Err(error) = records.verify_in_background() {
            tracing::warn!(%error, "cannot verify the stored records; each is verified when it is read");
        }
        Ok(records)
    });
    opening.await.map_err(|error| StoreError::CannotOpen { path: RECORDS_FILE.into(), source: error.into() })?
}

fn open_current(folder: &Path, genesis: Genesis) -> Result<Records, StoreError> {
    let (file, archived) = (folder.join(RECORDS_FILE), folder.join(file_name(genesis)));
    let rename = |from: &Path, to: &Path| {
        std::fs::rename(from, to).map_err(|source| StoreError::CannotOpen { path: from.to_owned(), source })
    };
    let segments = segments_folder(&file, genesis);
    let (mut tries, mut was_damaged, mut first_damage) = (0, false, None);
    loop {
        // The current file is also missing if an earlier process ended right after it had archived that file.
        if !file.exists() && archived.exists() {
            rename(&archived, &file)?;
        }
        match Records::open(&Disk::large_file(&file), genesis) {
            Err(StoreError::OtherCluster { found, .. }) => {
                let archive_file = folder.join(file_name(found));
                rename(&file, &archive_file)?;
                tracing::info!(
                    file = %archive_file.display(),
                    "archived the records of an earlier cluster incarnation; they stay readable"
                );
            }
            // The segments go first: without them the index is damaged too, so a start after a crash continues here. If
            // the index of an older release has replaced theirs, that index then opens. If this incarnation is
            // archived, they belong to its index and not to the damaged one.
            Err(StoreError::DamagedFile(damage)) if !was_damaged && segments.exists() && !archived.exists() => {
                let moved_to = folder.join(DAMAGED_SEGMENTS_FOLDER);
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
                let moved_to = folder.join(DAMAGED_RECORDS_FILE);
                rename(&file, &moved_to)?;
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
    use kernel::records::attempts::LostAttempts;

    use super::*;

    async fn open(folder: &Path, genesis: Genesis) -> Result<Records, StoreError> {
        super::open(folder, genesis, RetentionLimits::of(&config::RecordsConfig::default())).await
    }

    fn truncate(file: &Path) {
        std::fs::File::options().write(true).open(file).unwrap().set_len(5_000).unwrap();
    }

    #[tokio::test]
    async fn a_damaged_file_is_moved_aside_and_the_new_one_is_fresh() {
        let (dir, genesis) = (tempfile::tempdir().unwrap(), Genesis([1; 16]));
        open(dir.path(), genesis).await.unwrap().set_lost_attempts(&LostAttempts::up_to(0)).unwrap();
        truncate(&dir.path().join(RECORDS_FILE));
        assert!(open(dir.path(), genesis).await.unwrap().lost_attempts().unwrap().is_none());
        assert_eq!(dir.path().join(DAMAGED_RECORDS_FILE).metadata().unwrap().len(), 5_000);
    }

    #[tokio::test]
    async fn the_loss_of_the_index_or_of_a_segment_makes_the_records_fresh() {
        let (dir, genesis) = (tempfile::tempdir().unwrap(), Genesis([1; 16]));
        let index = dir.path().join(RECORDS_FILE);
        let segment = segments_folder(&index, genesis).join("0000000001.segment");
        let losses: [&dyn Fn() -> std::io::Result<()>; 4] = [
            &|| std::fs::remove_file(&index),
            &|| std::fs::File::options().write(true).open(&segment)?.set_len(20),
            &|| std::fs::remove_file(&segment),
            &|| std::fs::remove_dir_all(segments_folder(&index, genesis)),
        ];
        for lose in losses {
            open(dir.path(), genesis).await.unwrap().set_lost_attempts(&LostAttempts::up_to(0)).unwrap();
            lose().unwrap();
            assert!(open(dir.path(), genesis).await.unwrap().lost_attempts().unwrap().is_none());
            assert!(dir.path().join(DAMAGED_SEGMENTS_FOLDER).exists());
        }
    }

    #[tokio::test]
    async fn a_damaged_archive_is_named_and_does_not_fail_other_searches() {
        let (dir, old) = (tempfile::tempdir().unwrap(), Genesis([1; 16]));
        drop(open(dir.path(), old).await.unwrap());
        drop(open(dir.path(), Genesis([2; 16])).await.unwrap());
        truncate(&dir.path().join(file_name(old)));
        let archive = Archive::new(Some(dir.path()));
        let error = archive.records_of(old).unwrap_err().to_string();
        assert!(error.contains(&file_name(old)) && error.ends_with(REMEDY), "{error}");
        assert!(archive.find(&Digest([1; 32])).unwrap().is_none());
    }

    #[tokio::test]
    async fn records_of_another_incarnation_are_archived_and_restored() {
        let dir = tempfile::tempdir().unwrap();
        let (old, new) = (Genesis([1; 16]), Genesis([2; 16]));
        open(dir.path(), old).await.unwrap().set_lost_attempts(&LostAttempts::up_to(7)).unwrap();
        let records = open(dir.path(), new).await.unwrap();
        assert!(records.lost_attempts().unwrap().is_none());
        let archive = Archive::new(Some(dir.path()));
        assert_eq!(archive.incarnations(), [old]);
        assert_eq!(archive.records_of(old).unwrap().unwrap().lost_attempts().unwrap(), Some(LostAttempts::up_to(7)));
        assert!(archive.records_of(new).unwrap().is_none() && archive.find(&Digest([1; 32])).unwrap().is_none());
        drop((records, archive));
        assert_eq!(open(dir.path(), old).await.unwrap().lost_attempts().unwrap(), Some(LostAttempts::up_to(7)));
        assert_eq!(Archive::new(Some(dir.path())).incarnations(), [new]);
        // As after a crash between the two renames.
        std::fs::rename(dir.path().join(RECORDS_FILE), dir.path().join(file_name(old))).unwrap();
        assert_eq!(open(dir.path(), old).await.unwrap().lost_attempts().unwrap(), Some(LostAttempts::up_to(7)));
    }

    #[test]
    fn a_genesis_is_parsed_alone_or_with_its_cluster() {
        let (text, wanted) = ("07".repeat(16), Some(Genesis([7; 16])));
        assert_eq!(
            (parse_genesis(&text), parse_genesis(&format!("lab#{text}")), parse_genesis("lab")),
            (wanted, wanted, None)
        );
    }
}
