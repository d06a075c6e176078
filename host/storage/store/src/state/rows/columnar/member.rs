//! Reads the values of one member from a row, without building its columns. Unlike [`LazyReader`](super::LazyReader),
//! it can follow related columns.

use super::{AS_PREVIOUS, DIFFERENT, Reader, Stored, WITHOUT_PREVIOUS, ZERO};
use crate::error::StoreError;

/// Reads one member's value of each column, in the order in which the columns were written.
pub(crate) struct MemberReader {
    reader: Reader,
    pattern: usize,
    /// For each pattern, the number of its members that come before this member.
    earlier: Vec<usize>,
    previous: i64,
}

impl MemberReader {
    /// Continues with the columns that `reader` has not read. The first of them must not be related.
    pub(crate) fn new(reader: Reader, member: usize) -> Result<Self, StoreError> {
        let pattern = *reader.patterns.get(member).ok_or_else(|| reader.invalid_column())? as usize;

        let mut earlier = vec![0_usize; reader.symbols.as_slice().first().map_or(0, Vec::len)];
        for pattern in reader.patterns.iter().take(member) {
            *earlier.get_mut(*pattern as usize).ok_or_else(|| reader.invalid_column())? += 1;
        }
        Ok(Self { reader, pattern, earlier, previous: 0 })
    }

    /// The member's value in the next column; `None` if the column stayed in the rest.
    pub(crate) fn next_value(&mut self) -> Result<Option<i64>, StoreError> {
        let stored = self.reader.columns.next().ok_or_else(|| self.reader.invalid_column())?;
        let Some(stored) = stored else { return Ok(None) };

        let symbols = self.reader.symbols.next().unwrap_or_default();
        let value = self.value_of(&stored, &symbols).ok_or_else(|| self.reader.invalid_column())?;
        if value != 0 || !matches!(stored, Stored::Many { is_related: true, .. }) {
            self.previous = value;
        }
        Ok(Some(value))
    }

    /// Passes over a column without decompressing it. The next column that is read must not be related.
    pub(crate) fn skip_column(&mut self) -> Result<(), StoreError> {
        if self.reader.columns.next().ok_or_else(|| self.reader.invalid_column())?.is_some() {
            self.reader.symbols.next();
        }
        Ok(())
    }

    fn value_of(&self, stored: &Stored, symbols: &[u8]) -> Option<i64> {
        let symbol = *symbols.get(self.pattern)?;
        let position =
            || symbols.iter().zip(&self.earlier).filter(|(other, _)| **other == symbol).map(|(_, n)| n).sum();
        match (stored, symbol) {
            (Stored::Few(values), _) => values.get(usize::from(symbol)).copied(),
            (Stored::Many { .. }, ZERO) => Some(0),
            (Stored::Many { .. }, AS_PREVIOUS) => Some(self.previous),
            (Stored::Many { values, .. }, WITHOUT_PREVIOUS) => values.get(position()),
            (Stored::Many { differences, .. }, DIFFERENT) => {
                Some(self.previous.wrapping_add(differences.get(position())?))
            }
            (Stored::Many { .. }, _) => None,
        }
    }
}
