//! Reads a round for some of its members. The result is a record whose columns have only those members.
//!
//! The row of a round has all members, so the work still grows with their number. But the other members are only
//! skipped, which takes a fraction of the time of decoding them.

#[cfg(test)]
mod tests;

use kernel::{MemberNumber, RoundId, RoundRecord};
use minicbor::data::Type;
use minicbor::decode::Error;
use minicbor::{Decode, Decoder};
use redb::ReadableTable;

use super::{Columns, TABLE, decode_head, missing_columns, restore_columns};
use crate::error::StoreError;
use crate::state::rows::columnar::{Column, LazyColumn, LazyReader};
use crate::state::rows::pack;

/// The members and the columns that a reader needs.
#[derive(Debug)]
pub(crate) struct Selection {
    /// In ascending order.
    members: Vec<MemberNumber>,
    lowest: u32,
    highest: u32,
    /// Whether exceptions, failed checks and facts are read.
    has_lists: bool,
}

/// A round with the selected part of its columns.
#[derive(Debug)]
pub(crate) struct SelectedRound {
    pub(crate) record: RoundRecord,
    /// The number of all members in its queue.
    pub(crate) queue_len: usize,
}

impl Selection {
    /// Selects everything about these members.
    pub(crate) fn all_of(members: &[MemberNumber]) -> Self {
        let mut members = members.to_vec();
        members.sort_unstable();
        let lowest = members.first().map_or(0, |number| number.0);
        let highest = members.last().map_or(0, |number| number.0);
        Self { members, lowest, highest, has_lists: true }
    }

    /// Selects only their presence, points and reasons. During an outage, the facts are most of a row.
    pub(crate) fn rewards_of(members: &[MemberNumber]) -> Self {
        Self { has_lists: false, ..Self::all_of(members) }
    }

    /// `None` if the round is not stored.
    pub(crate) fn read<T: ReadableTable<u64, &'static [u8]>>(
        &self,
        rounds: &T,
        columns_table: &T,
        round: RoundId,
    ) -> Result<Option<SelectedRound>, StoreError> {
        let Some(row) = rounds.get(round.0)? else { return Ok(None) };
        let head = decode_head(round.0, row.value())?;
        let row = columns_table.get(round.0)?.ok_or_else(|| missing_columns(round))?;
        self.decode(head, row.value()).map(Some)
    }

    /// Adds the selected part of a row of columns to the head of its round.
    fn decode(&self, mut record: RoundRecord, row: &[u8]) -> Result<SelectedRound, StoreError> {
        let key = record.round.0;
        let mut reader = LazyReader::open(TABLE, key, row)?;

        // Below feature level 5, the whole row is deflated CBOR.
        let mut columns = Columns::default();
        if self.has_lists || reader.as_ref().is_none_or(LazyReader::has_column_in_rest) {
            let cbor = pack::unpack(TABLE, key, reader.as_ref().map_or(row, |reader| reader.rest()))?;
            columns = self.decode_cbor(&cbor).map_err(|error| StoreError::damaged(TABLE, key, error))?;
        }

        // The columns have the order of `Columns::of_all_members`.
        let plain_steps = std::mem::take(&mut columns.steps);
        let (queue_len, (positions, members)) = match next_column(&mut reader)? {
            Some(steps) => (steps.member_count(), self.find_members(steps.values().map(|step| step as u32))),
            None => (plain_steps.len(), self.find_members(plain_steps.into_iter())),
        };
        select_values(&mut columns.presence, next_column(&mut reader)?, &positions);
        select_values(&mut columns.points, next_column(&mut reader)?, &positions);
        select_values(&mut columns.reasons, next_column(&mut reader)?, &positions);

        restore_columns(&mut record, columns);
        record.members = members;
        Ok(SelectedRound { record, queue_len })
    }

    fn contains(&self, number: u32) -> bool {
        number >= self.lowest && number <= self.highest && self.members.binary_search(&MemberNumber(number)).is_ok()
    }

    /// The positions and the numbers of the selected members that were in the queue.
    fn find_members(&self, steps: impl Iterator<Item = u32>) -> (Vec<usize>, Vec<MemberNumber>) {
        let mut positions = Vec::new();
        let mut members = Vec::new();
        let mut number = 0_u32;
        for (at, step) in steps.enumerate() {
            number = number.wrapping_add(step);
            if number > self.highest {
                break;
            }
            if self.contains(number) {
                positions.push(at);
                members.push(MemberNumber(number));
            }
        }
        (positions, members)
    }

    /// Decodes [`Columns`], with only the selected members in its lists.
    fn decode_cbor(&self, bytes: &[u8]) -> Result<Columns, Error> {
        let decoder = &mut Decoder::new(bytes);
        let fields = array_len(decoder)?;
        if fields < 4 {
            return Err(Error::message("a column is missing"));
        }

        let mut columns = Columns {
            steps: decoder.decode()?,
            presence: decoder.bytes()?.to_vec(),
            points: decoder.decode()?,
            reasons: decoder.decode()?,
            exceptions: None,
            failed_checks: None,
            facts: None,
        };
        if !self.has_lists {
            return Ok(columns);
        }

        for field in 4..fields {
            if decoder.datatype()? == Type::Null {
                decoder.null()?;
                continue;
            }
            match field {
                4 => columns.exceptions = non_empty(self.decode_pairs(decoder)?),
                5 => {
                    let mut failed: Vec<MemberNumber> = decoder.decode()?;
                    failed.retain(|number| self.contains(number.0));
                    columns.failed_checks = non_empty(failed);
                }
                6 => columns.facts = non_empty(self.decode_pairs(decoder)?),
                _ => decoder.skip()?,
            }
        }

        if decoder.position() != bytes.len() {
            return Err(Error::message("bytes after its end"));
        }
        Ok(columns)
    }

    /// Decodes a list of members with a value each, and returns the selected ones.
    fn decode_pairs<'b, T: Decode<'b, ()> + Copy>(
        &self,
        decoder: &mut Decoder<'b>,
    ) -> Result<Vec<(MemberNumber, T)>, Error> {
        let input = decoder.input();
        let mut selected = Vec::new();
        let mut previous: Option<(&[u8], T)> = None;

        for _ in 0..array_len(decoder)? {
            if !matches!(decoder.array()?, Some(2)) {
                return Err(Error::message("expected a member and its value"));
            }
            let number = decoder.u32()?;

            // Neighbours in a long list mostly have the same value. Comparing their bytes is much faster than decoding them.
            let start = decoder.position();
            let value = match previous {
                Some((bytes, value)) if input.get(start..start + bytes.len()) == Some(bytes) => {
                    decoder.set_position(start + bytes.len());
                    value
                }
                Some(_) | None => {
                    let value: T = decoder.decode()?;
                    previous = input.get(start..decoder.position()).map(|bytes| (bytes, value));
                    value
                }
            };

            if self.contains(number) {
                selected.push((MemberNumber(number), value));
            }
        }
        Ok(selected)
    }
}

/// `None` if the column is part of the CBOR.
fn next_column(reader: &mut Option<LazyReader>) -> Result<Option<LazyColumn<'_>>, StoreError> {
    match reader {
        Some(reader) => reader.next_column(),
        None => Ok(None),
    }
}

/// Reduces a column to some positions. Its values are in `taken`, or else in the column itself.
fn select_values<T: Copy>(column: &mut Vec<T>, taken: Option<LazyColumn<'_>>, positions: &[usize])
where
    Vec<T>: Column,
{
    match taken {
        Some(taken) => column.restore_values(taken.values_at(positions)),
        None => *column = positions.iter().filter_map(|at| column.get(*at).copied()).collect(),
    }
}

fn array_len(decoder: &mut Decoder<'_>) -> Result<u64, Error> {
    decoder.array()?.ok_or_else(|| Error::message("expected an array with a length"))
}

fn non_empty<T>(list: Vec<T>) -> Option<Vec<T>> {
    (!list.is_empty()).then_some(list)
}
