//! Measures a node's disk for the kernel's [rule of the budget](kernel::rules::records::budget).

use std::io;
use std::path::{Path, PathBuf};

use config::RecordsConfig;
use kernel::rules::records::budget::{Budget, DiskUse};
use local::disk_space::Space;

use crate::stores::files;

/// What a node's budget for records depends on. The default has no limit.
#[derive(Clone, Debug, Default)]
pub struct BudgetSource {
    pub(crate) limit: Option<u64>,
    /// The data folder, if its disk can lower the budget.
    pub(crate) folder: Option<PathBuf>,
}

impl BudgetSource {
    /// `folder` is `None` if the records are in memory.
    pub fn of_follower(config: &RecordsConfig, folder: Option<&Path>) -> Self {
        if !config.keep {
            return Self { limit: Some(0), folder: None };
        }
        Self { folder: folder.map(Path::to_path_buf), ..Self::of_validator(config) }
    }

    /// A validator never deletes for lack of space.
    pub fn of_validator(config: &RecordsConfig) -> Self {
        Self { limit: Some(config.keep_bytes).filter(|bytes| *bytes > 0), folder: None }
    }

    /// The present budget; `None` if nothing limits it. `record_bytes` is `None` while the stores are not open.
    pub fn measure(&self, record_bytes: Option<u64>) -> io::Result<Option<Budget>> {
        if let Some(folder) = &self.folder
            && let Some(disk) = disk_use(folder, record_bytes)?
        {
            return Ok(Some(disk.budget(self.limit)));
        }
        Ok(self.limit.map(Budget::of_limit))
    }
}

/// `None` on a file system that reports no size, as some of FUSE do.
pub fn disk_use(folder: &Path, record_bytes: Option<u64>) -> io::Result<Option<DiskUse>> {
    let Space { free_bytes, size_bytes } = Space::of(folder)?;
    if size_bytes == 0 {
        return Ok(None);
    }

    let file_bytes = files::occupied_bytes(folder)?;
    Ok(Some(DiskUse { size_bytes, free_bytes, file_bytes, record_bytes: record_bytes.unwrap_or(file_bytes) }))
}
