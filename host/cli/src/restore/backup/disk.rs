//! Measures the disk of a backup before each write, for the rules of [`kernel::restore::backup::space`].

use std::cell::Cell;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use kernel::restore::backup::space::{BackupDisk, Part};
use local::disk_space::Space;

/// A measurement allows at most this many bytes, because other programs write too.
const MEASURED_BYTES: u64 = 4 << 20;

pub(super) const SPACE_HINT: &str = "free some space there, or use a larger disk, and run the command again";

pub(super) struct Disk {
    /// `None` for a stream.
    folder: Option<PathBuf>,
    has_node_data: bool,
    /// What may be written without a new measurement. On a network file system, each one is a round trip.
    allowance: Cell<(Part, u64)>,
}

impl Disk {
    /// `file` is that of the backup. `data_dir` is unknown without a config.
    pub(super) fn of(file: Option<&Path>, data_dir: Option<&Path>) -> Self {
        let folder = file.map(|file| Path::new(".").join(file).with_file_name("."));
        let has_node_data = folder.as_deref().zip(data_dir).is_some_and(|(folder, data)| share_disk(folder, data));
        Self { folder, has_node_data, allowance: Cell::new((Part::State, 0)) }
    }

    /// Accounts for a write. Returns whether the disk may get it.
    pub(super) fn take(&self, part: Part, bytes: usize) -> bool {
        let bytes = bytes as u64;
        let left = match self.allowance.get() {
            (allowed_part, left) if allowed_part == part && left >= bytes => Some(left - bytes),
            _ => self.measure().available_bytes(part).checked_sub(bytes),
        };

        self.allowance.set((part, left.unwrap_or(0).min(MEASURED_BYTES)));
        left.is_some()
    }

    /// Says how much space a part has, after it has lacked some.
    pub(super) fn describe(&self, part: Part) -> String {
        let disk = self.measure();
        let free_mib = disk.free_bytes >> 20;
        match disk.reserve_bytes(part) >> 20 {
            _ if disk.size_bytes == 0 => "the disk is full".into(),
            0 => format!("the disk has {free_mib} MiB free"),
            mib => {
                format!("the disk has {free_mib} MiB free, and a reserve of {mib} MiB stays for the node's data on it")
            }
        }
    }

    pub(super) fn available_for_state(&self) -> u64 {
        self.measure().available_bytes(Part::State)
    }

    /// A disk that cannot be measured counts as one without a size. It is written to, and a write reports its own error.
    fn measure(&self) -> BackupDisk {
        let space = self.folder.as_deref().and_then(|folder| Space::of(folder).ok());
        let Space { free_bytes, size_bytes } = space.unwrap_or(Space { free_bytes: 0, size_bytes: 0 });
        BackupDisk { size_bytes, free_bytes, has_node_data: self.has_node_data }
    }
}

/// In doubt they do, unless the config is a copy from another machine.
fn share_disk(folder: &Path, data_dir: &Path) -> bool {
    match (folder.metadata(), data_dir.metadata()) {
        (Ok(folder), Ok(data)) => folder.dev() == data.dev(),
        (_, Err(error)) => error.kind() != ErrorKind::NotFound,
        (Err(_), Ok(_)) => true,
    }
}
