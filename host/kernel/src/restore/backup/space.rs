//! How much of a disk a backup may take. A super stops when its disk is full, so a backup on that disk leaves a reserve.

use crate::rules::records::budget::reserve_bytes;

/// Records leave this much for the summary that follows them, so that the state can still be saved.
const SUMMARY_BYTES: u64 = 64 << 10;

/// The part of a backup that is being written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// It is worth more than the records, and may take half of the reserve.
    State,
    Records,
}

/// The disk of a backup at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackupDisk {
    /// 0 if the file system reports no size.
    pub size_bytes: u64,
    pub free_bytes: u64,
    /// Whether the node's data folder is on the same file system.
    pub has_node_data: bool,
}

impl BackupDisk {
    /// What a part leaves free for the node.
    pub fn reserve_bytes(self, part: Part) -> u64 {
        match part {
            _ if !self.has_node_data => 0,
            Part::State => reserve_bytes(self.size_bytes) / 2,
            Part::Records => reserve_bytes(self.size_bytes),
        }
    }

    /// What a part may still write.
    pub fn available_bytes(self, part: Part) -> u64 {
        if self.size_bytes == 0 {
            return u64::MAX;
        }
        let margin = if part == Part::Records { SUMMARY_BYTES } else { 0 };
        self.free_bytes.saturating_sub(self.reserve_bytes(part) + margin)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn available_mib(size_mib: u64, free_mib: u64, has_node_data: bool) -> [u64; 2] {
        let disk = BackupDisk { size_bytes: size_mib << 20, free_bytes: free_mib << 20, has_node_data };
        [Part::State, Part::Records].map(|part| disk.available_bytes(part).div_ceil(1 << 20))
    }

    #[test]
    fn only_the_disk_of_the_node_has_a_reserve() {
        assert_eq!(available_mib(400, 110, true), [60, 10]);
        assert_eq!(available_mib(400, 40, true), [0, 0]);
        assert_eq!(available_mib(400, 40, false), [40, 40]);
    }

    #[test]
    fn a_disk_without_a_size_is_written_to() {
        assert!(available_mib(0, 0, true).iter().all(|mib| *mib > 1 << 30));
    }
}
