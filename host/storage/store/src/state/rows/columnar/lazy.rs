//! Reads single values of a row, without building its columns.

use minicbor::bytes::ByteVec;

use super::{Reader, Stored, WITHOUT_PREVIOUS, ZERO};
use crate::error::StoreError;

/// Reads the columns of a result of [`pack()`](super::pack()) in the order in which they were written. It rejects every
/// column that [`Reader`] rejects.
pub(crate) struct LazyReader {
    reader: Reader,
    rest: ByteVec,
    /// The number of members with each pattern.
    pattern_sizes: Vec<usize>,
}

impl LazyReader {
    /// `None` if the row is of another kind.
    pub(crate) fn open(table: &'static str, key: u64, row: &[u8]) -> Result<Option<Self>, StoreError> {
        let Some((rest, reader)) = Reader::open_packed(table, key, row)? else { return Ok(None) };

        let mut pattern_sizes = vec![0_usize; reader.symbols.as_slice().first().map_or(0, Vec::len)];
        for pattern in &reader.patterns {
            let Some(size) = pattern_sizes.get_mut(*pattern as usize) else { return Err(reader.invalid_column()) };
            *size += 1;
        }
        Ok(Some(Self { reader, rest, pattern_sizes }))
    }

    /// The value without the columns that were taken from it, as deflated CBOR.
    pub(crate) fn rest(&self) -> &[u8] {
        &self.rest
    }

    /// Whether one of the unread columns stayed in the rest.
    pub(crate) fn has_column_in_rest(&self) -> bool {
        self.reader.columns.as_slice().iter().any(Option::is_none)
    }

    /// The next column; `None` if it stayed in the rest.
    pub(crate) fn next_column(&mut self) -> Result<Option<LazyColumn<'_>>, StoreError> {
        let stored = self.reader.columns.next().ok_or_else(|| self.reader.invalid_column())?;
        let Some(stored) = stored else { return Ok(None) };

        let symbols = self.reader.symbols.next().unwrap_or_default();
        self.column_of(&stored, &symbols).map(Some).ok_or_else(|| self.reader.invalid_column())
    }

    fn column_of(&self, stored: &Stored, symbols: &[u8]) -> Option<LazyColumn<'_>> {
        let mut shared_values = Vec::with_capacity(symbols.len());
        let mut own_count = 0_usize;
        for (pattern, size) in self.pattern_sizes.iter().enumerate() {
            shared_values.push(match (stored, *symbols.get(pattern)?) {
                (Stored::Few(values), symbol) => Some(*values.get(usize::from(symbol))?),
                (Stored::Many { .. }, ZERO) => Some(0),
                (Stored::Many { .. }, WITHOUT_PREVIOUS) => {
                    own_count += *size;
                    None
                }
                // Only related columns have other symbols, and `pack` writes none.
                (Stored::Many { .. }, _) => return None,
            });
        }

        let own_values = match stored {
            Stored::Few(_) => Vec::new(),
            Stored::Many { values, differences, .. } => differences.unpack(0).and(values.unpack(own_count))?,
        };
        Some(LazyColumn { patterns: &self.reader.patterns, shared_values, own_values })
    }
}

/// A valid column, whose values are looked up on demand.
pub(crate) struct LazyColumn<'a> {
    /// Each member's pattern.
    patterns: &'a [i64],
    /// For each pattern, the value of all its members; `None` if each has its own.
    shared_values: Vec<Option<i64>>,
    /// The values of the members that have their own.
    own_values: Vec<i64>,
}

impl LazyColumn<'_> {
    pub(crate) const fn member_count(&self) -> usize {
        self.patterns.len()
    }

    /// All values, from the first member on.
    pub(crate) fn values(&self) -> impl Iterator<Item = i64> {
        let mut own_values = self.own_values.iter();
        self.patterns.iter().map_while(move |pattern| match self.shared_values.get(*pattern as usize) {
            Some(Some(shared)) => Some(*shared),
            Some(None) | None => own_values.next().copied(),
        })
    }

    /// The values at some positions, which must ascend.
    pub(crate) fn values_at(&self, positions: &[usize]) -> Vec<i64> {
        let has_own = |pattern: &&i64| matches!(self.shared_values.get(**pattern as usize), Some(None));
        let mut counted_until = 0;
        let mut own_before = 0_usize;

        let value_at = |at: usize| {
            if let Some(shared) = self.shared_values.get(*self.patterns.get(at)? as usize)? {
                return Some(*shared);
            }
            own_before += self.patterns.get(counted_until..at)?.iter().filter(has_own).count();
            counted_until = at;
            self.own_values.get(own_before).copied()
        };
        positions.iter().copied().filter_map(value_at).collect()
    }
}
