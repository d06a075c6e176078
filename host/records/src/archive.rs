//! Records of earlier cluster incarnations. After a restore, the cluster numbers its records from the start again. A
//! node then renames its file of records and begins a new one. The archived records stay readable.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use api::directory::parse_genesis;
use kernel::base::id::{Digest, Genesis};
use net::files::RECORDS_FILE;
use store::{Disk, Records, StoreError};
use wire::records::{RecordWithProof, record_with_proof};

/// Maximum number of retries while another process has locked the file. The previous process of this node may still be
/// stopping.
const TRIES: u32 = 50;
/// Wait between two of these retries.
const WAIT: Duration = Duration::from_millis(100);

/// The archived records of a node. Clones share the open files.
#[derive(Clone, Debug, Default)]
pub struct Archive {
    folder: Option<PathBuf>,
    open: Arc<Mutex<BTreeMap<Genesis, Arc<Records>>>>,
}

impl Archive {
    /// Creates the archive of a data folder. Without a folder, the archive is empty.
    #[must_use]
    pub fn new(folder: Option<&Path>) -> Self {
        Self { folder: folder.map(Path::to_path_buf), open: Arc::default() }
    }

    /// The records of an earlier incarnation; `None` if this node has none.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn records_of(&self, genesis: Genesis) -> Result<Option<Arc<Records>>, StoreError> {
        let mut open = self.open.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(records) = open.get(&genesis) {
            return Ok(Some(Arc::clone(records)));
        }
        let Some(file) =
            self.folder.as_ref().map(|folder| folder.join(file_name(genesis))).filter(|file| file.exists())
        else {
            return Ok(None);
        };
        let records = Arc::new(Records::open(&Disk::file(file), genesis)?);
        open.insert(genesis, Arc::clone(&records));
        Ok(Some(records))
    }

    /// The incarnations whose records are archived here.
    #[must_use]
    pub fn incarnations(&self) -> Vec<Genesis> {
        let entries = self.folder.as_ref().and_then(|folder| std::fs::read_dir(folder).ok());
        let names = entries.into_iter().flatten().flatten().map(|entry| entry.file_name());
        let genesis =
            |name: std::ffi::OsString| parse_genesis(name.to_str()?.strip_prefix("records-")?.strip_suffix(".redb")?);
        names.filter_map(genesis).collect()
    }

    /// Finds a record of an earlier incarnation by its digest.
    ///
    /// # Errors
    /// [`StoreError`].
    pub fn find(&self, digest: &Digest) -> Result<Option<RecordWithProof>, StoreError> {
        for genesis in self.incarnations() {
            let Some(records) = self.records_of(genesis)? else { continue };
            if let Some((batch, index)) = records.by_digest(digest)? {
                return Ok(record_with_proof(&batch, index));
            }
        }
        Ok(None)
    }
}

fn file_name(genesis: Genesis) -> String {
    format!("records-{genesis}.redb")
}

/// Opens the records of a cluster incarnation. If the current file belongs to another incarnation, that file is
/// archived. An archived file of the requested incarnation then becomes the current one.
///
/// # Errors
/// [`StoreError`].
pub async fn open(folder: &Path, genesis: Genesis) -> Result<Records, StoreError> {
    let (file, archived) = (folder.join(RECORDS_FILE), folder.join(file_name(genesis)));
    let mut tries = 0;
    loop {
        // The current file is also missing if an earlier process ended right after it had archived that file.
        if !file.exists() && archived.exists() {
            std::fs::rename(&archived, &file)
                .map_err(|source| StoreError::CannotOpen { path: archived.clone(), source })?;
        }
        match Records::open(&Disk::file(&file), genesis) {
            Err(StoreError::OtherCluster { found, .. }) => {
                let archive_file = folder.join(file_name(found));
                std::fs::rename(&file, &archive_file)
                    .map_err(|source| StoreError::CannotOpen { path: archive_file.clone(), source })?;
                tracing::info!(
                    file = %archive_file.display(),
                    "archived the records of an earlier cluster incarnation; they stay readable"
                );
            }
            Err(StoreError::InUse { .. }) if tries < TRIES => {
                tries += 1;
                tokio::time::sleep(WAIT).await;
            }
            opened => return opened,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn records_of_another_incarnation_are_archived_and_restored() {
        let dir = tempfile::tempdir().unwrap();
        let (old, new) = (Genesis([1; 16]), Genesis([2; 16]));
        open(dir.path(), old).await.unwrap().set_abstain_to(7).unwrap();
        let records = open(dir.path(), new).await.unwrap();
        assert!(records.is_fresh().unwrap());
        let archive = Archive::new(Some(dir.path()));
        assert_eq!(archive.incarnations(), [old]);
        assert_eq!(archive.records_of(old).unwrap().unwrap().abstain_to().unwrap(), 7);
        assert!(archive.records_of(new).unwrap().is_none() && archive.find(&Digest([1; 32])).unwrap().is_none());
        drop((records, archive));
        assert_eq!(open(dir.path(), old).await.unwrap().abstain_to().unwrap(), 7);
        assert_eq!(Archive::new(Some(dir.path())).incarnations(), [new]);
        // As after a crash between the two renames.
        std::fs::rename(dir.path().join(RECORDS_FILE), dir.path().join(file_name(old))).unwrap();
        assert_eq!(open(dir.path(), old).await.unwrap().abstain_to().unwrap(), 7);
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
