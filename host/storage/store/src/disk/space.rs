//! The space that rows take in a file, and when freeing it is worth the time.

/// Bytes of a page of the file.
pub(crate) const PAGE_BYTES: u64 = 4_096;
/// Approximate number of bytes that the engine stores for a row besides key and value.
const ROW_BYTES: u64 = 16;
/// A file is compacted if at least its size divided by this is free.
const FREE_DIVISOR: u64 = 4;
/// A file with less free space is not compacted, because the next commits would take the space again.
const MIN_FREE_BYTES: u64 = 2 << 20;
/// Number of rows or batches that one transaction deletes at a start, when nothing else waits for the file.
pub(crate) const DELETIONS_PER_STEP: usize = 4_096;

/// The space that a row takes in the file, in bytes. A large row has pages of its own, and their number is a power of
/// two; small rows share pages that are two thirds full on average.
pub(crate) fn row_space(key_bytes: usize, value_bytes: usize) -> u64 {
    let bytes = (key_bytes + value_bytes) as u64 + ROW_BYTES;
    if bytes > PAGE_BYTES / 2 { bytes.next_power_of_two().max(PAGE_BYTES) } else { bytes + bytes / 2 }
}

pub(crate) fn is_worth_compacting(occupied: u64, used_bytes: u64) -> bool {
    occupied.saturating_sub(used_bytes) >= MIN_FREE_BYTES.max(occupied / FREE_DIVISOR)
}
