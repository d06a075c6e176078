//! The series about a node's data folder and its file system. A node without a data folder has none of them.

use std::path::Path;

use local::disk_space;
use local::disk_space::Space;

use super::Series;

/// Figures of a data folder. A figure is `None` if it cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskFigures {
    space: Option<Space>,
    data_bytes: Option<u64>,
}

impl DiskFigures {
    /// Reads the figures from the disk.
    pub fn of(folder: &Path) -> Self {
        Self { space: Space::of(folder).ok(), data_bytes: disk_space::used_by(folder) }
    }

    /// Adds the series of these figures.
    pub fn add_to(self, series: &mut Series) {
        let help = "Space that this node can still use on the file system of its data folder, bytes";
        series.add_gauge("disk_free_bytes", help, self.space.map(|space| space.free_bytes));
        let help = "Size of the file system of the data folder, bytes";
        series.add_gauge("disk_size_bytes", help, self.space.map(|space| space.size_bytes));
        series.add_gauge("data_bytes", "Disk space of the files in the data folder, bytes", self.data_bytes);
    }
}
