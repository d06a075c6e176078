//! Limits the part of history that only statements of accounts need: ledger lines whose commands are deleted, the sums
//! of deleted rounds, removed members, past owners, and replaced keys.
//!
//! Invariant: a stored day has all its ledger lines. A day is therefore deleted before its lines.
//!
//! Subtotals only divide a day, so above the size limit all of them are deleted before any day.

use kernel::LogIndex;
use redb::{ReadableTable, WriteTransaction};

use crate::disk::tables::{DAYS, ENTRIES};
use crate::error::StoreError;
use crate::state::rows::day::{self, DAY_MS};
use crate::state::rows::{line, past_member, past_owner, replaced_key, subtotal};

/// How long the movements of accounts are stored after their rounds are deleted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatementLimits {
    /// Movements that are older than this number of days are deleted.
    pub days: u64,
    /// Above this size in bytes, the oldest movements are deleted earlier.
    pub max_bytes: u64,
}

impl Default for StatementLimits {
    /// A calendar year is still complete at the end of the next one, when its tax return may be due.
    fn default() -> Self {
        Self { days: 731, max_bytes: 1 << 30 }
    }
}

impl StatementLimits {
    /// Deletes up to `max_deletions` rows that exceed the limits, and adjusts the `space` that the rest takes.
    pub(crate) fn trim(
        self,
        transaction: &WriteTransaction,
        space: &mut u64,
        now_ms: u64,
        max_deletions: usize,
    ) -> Result<(), StoreError> {
        if *space == 0 {
            return Ok(());
        }

        let expired_ms = now_ms.saturating_sub(self.days.saturating_mul(DAY_MS));
        let entries = transaction.open_table(ENTRIES)?;
        let oldest_entry = LogIndex(entries.first()?.map_or(u64::MAX, |(key, _)| key.value()));

        for _ in 0..max_deletions {
            let is_due = |time_ms: u64| time_ms <= expired_ms || *space > self.max_bytes;
            let subtotal = subtotal::oldest(transaction)?.map(|subtotal| subtotal.day.last);
            if let Some(last) = subtotal.filter(|last| last.index < oldest_entry && is_due(last.now_ms)) {
                *space = space.saturating_sub(subtotal::delete(transaction, last.index)?);
                continue;
            }

            let day = day::oldest(&transaction.open_table(DAYS)?)?;
            let complete_from = day.map_or(oldest_entry, |day| day.first.index);
            let line = line::oldest(transaction)?.filter(|line| line.index < complete_from);
            let keys = past_member::drop_oldest_below(transaction, complete_from)?
                + past_owner::drop_oldest_below(transaction, complete_from)?
                + replaced_key::drop_oldest_below(transaction, complete_from)?;

            let freed = match (keys, line, day) {
                (freed @ 1.., ..) => freed,
                (0, Some(line), _) if is_due(line.now_ms) => line::drop_oldest(transaction)?,
                (0, None, Some(day)) if is_due(day.last.now_ms) => day::delete(transaction, day.first.index)?,
                _ => break,
            };
            *space = space.saturating_sub(freed);
        }
        Ok(())
    }
}
