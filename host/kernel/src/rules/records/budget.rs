//! How much of a disk records may take. A follower is a guest on its owner's machine, so it deletes records to keep a
//! reserve free. A validator has the copies that count, so it only reports a low disk.
//!
//! The reserve is a quarter of the disk, but at most 1 GiB. For a follower with a large disk and no records yet:
//!
//! ```text
//! free space                                      1,536 MiB
//! without the reserve                               512 MiB
//! without margins for writes and unused space       440 MiB   the budget, unless the owner's limit is lower
//! ```

const MIB: u64 = 1 << 20;
/// The default limit of a follower that stores in memory. It suits a machine of 256 MB.
pub const MEMORY_BYTES: u64 = 32 * MIB;
/// A follower collects about this many bytes for one write, and exceeds its budget by as many before it deletes.
pub const WRITE_BYTES: u64 = MIB;

/// The reserve is the disk's size divided by this, up to `MAX_RESERVE_BYTES`.
const RESERVE_DIVISOR: u64 = 4;
const MAX_RESERVE_BYTES: u64 = 1 << 30;
/// Files return their space in whole segments. So they may exceed their records by a seventh, and by this.
const UNUSED_BYTES: u64 = 6 * MIB;
/// A validator wants space for its records divided by this. After a year of steady traffic, that lasts for a month.
const GROWTH_DIVISOR: u64 = 10;

/// A node's disk at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskUse {
    pub size_bytes: u64,
    pub free_bytes: u64,
    /// The space of the files with records.
    pub file_bytes: u64,
    /// The part of those files that counts towards the limit.
    pub record_bytes: u64,
}

/// The space for a node's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Budget {
    pub bytes: u64,
    /// The reserve, if it has lowered the budget.
    pub reserve_bytes: Option<u64>,
}

impl Budget {
    pub const fn of_limit(bytes: u64) -> Self {
        Self { bytes, reserve_bytes: None }
    }
}

/// The space that records leave free on a node's disk of this size.
pub(crate) fn reserve_bytes(size_bytes: u64) -> u64 {
    (size_bytes / RESERVE_DIVISOR).min(MAX_RESERVE_BYTES)
}

impl DiskUse {
    fn reserve_bytes(self) -> u64 {
        reserve_bytes(self.size_bytes)
    }

    /// A follower's limit, or less if the disk would otherwise fall below the reserve.
    pub fn budget(self, limit: Option<u64>) -> Budget {
        // An index shrinks only at a start, so the excess of larger files is not available.
        let usual_file_bytes = self.record_bytes.saturating_add(self.record_bytes / 7 + UNUSED_BYTES);
        let available = self.free_bytes.saturating_add(self.file_bytes.min(usual_file_bytes));

        let spare = available.saturating_sub(self.reserve_bytes() + UNUSED_BYTES + 3 * WRITE_BYTES);
        let bytes = spare / 8 * 7 / MIB * MIB;
        match limit {
            Some(limit) if limit <= bytes => Budget::of_limit(limit),
            _ => Budget { bytes, reserve_bytes: Some(self.reserve_bytes()) },
        }
    }

    /// Whether the operator of a validator with this limit should add space.
    pub fn is_low(self, limit: Option<u64>) -> bool {
        let allowed = limit.unwrap_or(u64::MAX).saturating_sub(self.record_bytes);
        let growth = (self.record_bytes / GROWTH_DIVISOR).min(allowed);
        self.free_bytes < self.reserve_bytes().max(growth)
    }

    /// Whether even the write that deletes a record may fail.
    pub const fn is_full(self) -> bool {
        self.free_bytes < WRITE_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(size: u64, free: u64, files: u64, records: u64) -> DiskUse {
        DiskUse { size_bytes: size * MIB, free_bytes: free * MIB, file_bytes: files * MIB, record_bytes: records * MIB }
    }

    #[test]
    fn the_budget_is_the_limit_or_what_the_reserve_leaves() {
        let limit = Some(1 << 30);
        assert_eq!(disk(500_000, 3_000, 0, 0).budget(limit), Budget::of_limit(1 << 30));
        assert_eq!(disk(500_000, 1_000, 0, 0).budget(limit), Budget { bytes: 0, reserve_bytes: Some(1 << 30) });
        assert_eq!(disk(64, 64, 0, 0).budget(None), Budget { bytes: 34 * MIB, reserve_bytes: Some(16 * MIB) });
        assert_eq!(disk(64, 0, 0, 0).budget(Some(0)), Budget::of_limit(0));
    }

    #[test]
    fn a_validator_that_grows_is_warned_before_the_reserve() {
        assert_eq!([16, 15].map(|free| disk(64, free, 1, 1).is_low(None)), [false, true]);

        let archive = disk(100_000, 8_000, 90_000, 90_000);
        assert_eq!([None, Some(90_000 * MIB)].map(|limit| archive.is_low(limit)), [true, false]);
    }

    #[test]
    fn storing_records_does_not_change_the_budget() {
        assert_eq!(disk(64, 24, 40, 34).budget(None), disk(64, 64, 0, 0).budget(None));
    }

    #[test]
    fn below_the_reserve_records_go_however_large_their_files_are() {
        for records in 1..=48 {
            assert!(disk(64, 16, 48, records).budget(None).bytes < records * MIB, "{records}");
        }
    }
}
