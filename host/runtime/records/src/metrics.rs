//! The series of a node that stores records. A node without a store of records has none of them.

use rest::metrics::Series;

use crate::sync::RecordSync;

/// Figures of the stored records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecordFigures {
    /// Stored batches and their size in bytes; `None` if the file cannot be read at the moment.
    pub stored: Option<(u64, u64)>,
    /// Sealed records that the node is known to lack.
    pub missing: Option<u64>,
    /// Whether records can be written.
    pub is_writable: bool,
}

impl RecordFigures {
    /// Reads the figures from the disk.
    pub fn of(sync: &RecordSync) -> Self {
        let stored = sync.stores().totals().ok().map(|totals| (totals.batches, totals.bytes));
        let missing = sync.missing_here().map(|missing| missing.len());
        Self { stored, missing, is_writable: sync.stores().failure().is_none() }
    }

    /// Adds the series of these figures.
    pub fn add_to(self, series: &mut Series) {
        let help = "Sealed batches of records that are stored here";
        series.add_gauge("records_stored_batches", help, self.stored.map(|(batches, _)| batches));
        let help = "Disk space of the stored records, bytes";
        series.add_gauge("records_stored_bytes", help, self.stored.map(|(_, bytes)| bytes));
        let help = "Sealed records that this node lacks within its limits";
        series.add_gauge("records_missing", help, self.missing);
        let help = "1 if records can be written, 0 if the disk refuses them";
        series.add_gauge("records_writable", help, Some(u32::from(self.is_writable)));
    }
}

/// Adds how far a follower is behind the validator that it reads from; `None` = unknown, or the node does not store
/// all records.
pub fn add_records_behind(series: &mut Series, behind_ms: Option<u64>) {
    let help = "Time since this node had all records of the validator that it reads from";
    series.add_gauge("records_behind_seconds", help, behind_ms.map(|behind_ms| behind_ms as f64 / 1_000.0));
}
