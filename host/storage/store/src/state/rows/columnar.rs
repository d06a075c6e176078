//! Rows with several numbers for each member, from feature level 5 on.
//!
//! Most columns of a round have few values, and they depend on each other: a member that missed its ping also has a
//! strike and no points. So each member has a *symbol* in each column, and all its symbols form its *pattern*. A row
//! stores every pattern once, and for each member the number of its pattern. Only columns with many different values,
//! such as round trips, store numbers besides.
//!
//! Invariant: any columns are restored exactly. Unusual values cost only space.

mod lazy;
mod member;
mod numbers;
#[cfg(test)]
mod tests;

use std::fmt::Display;

pub(crate) use lazy::{LazyColumn, LazyReader};
pub(crate) use member::MemberReader;
use minicbor::bytes::ByteVec;
use minicbor::{Decode, Encode};
use numbers::Numbers;

use crate::disk::encoding::{decode, encode};
use crate::error::StoreError;
use crate::state::rows::pack::{self, COLUMNAR, PLAIN, Packer};

const TABLE: &str = "columns";
/// A column with more different values stores them as numbers, because each value can multiply the patterns.
const FEW_VALUES: usize = 8;
/// Most values in a row. The largest queue has half as many, with checks of eight supers.
const VALUES_MAX: usize = 1 << 28;

// The symbols of a `Stored::Many`. A member's *previous* value is its last one in related columns that is not 0.
const ZERO: u8 = 0;
const AS_PREVIOUS: u8 = 1;
const WITHOUT_PREVIOUS: u8 = 2;
const DIFFERENT: u8 = 3;

/// A field with one value for each member.
pub(crate) trait Column {
    /// Removes and returns the values. Changes nothing if `len` values cannot represent the field exactly.
    fn take_values(&mut self, len: usize) -> Option<Vec<i64>>;
    /// Undoes [`Column::take_values`].
    fn restore_values(&mut self, values: Vec<i64>);
}

macro_rules! integer_columns {
    ($($integer:ty),*) => {$(
        impl Column for Vec<$integer> {
            fn take_values(&mut self, len: usize) -> Option<Vec<i64>> {
                (self.len() == len).then(|| std::mem::take(self).into_iter().map(|value| value as i64).collect())
            }

            fn restore_values(&mut self, values: Vec<i64>) {
                *self = values.into_iter().map(|value| value as $integer).collect();
            }
        }
    )*};
}
integer_columns!(u8, u16, u32, u64, i64);

#[derive(Debug, Encode, Decode)]
struct Row {
    /// The value without the columns that were taken from it, as deflated CBOR.
    #[n(0)]
    rest: ByteVec,
    /// Number of members.
    #[n(1)]
    len: usize,
    /// Each member's pattern. Patterns are numbered by their first member.
    #[n(2)]
    patterns: Numbers,
    /// For each column that was taken, the symbol of each pattern; deflated.
    #[n(3)]
    symbols: ByteVec,
    /// `None` for a column that stayed in `rest`.
    #[n(4)]
    columns: Vec<Option<Stored>>,
}

#[derive(Debug, Encode, Decode)]
#[cbor(flat)]
enum Stored {
    /// A symbol is a position in this list of values.
    #[n(0)]
    Few(#[n(0)] Vec<i64>),
    #[n(1)]
    Many {
        #[n(0)]
        is_related: bool,
        /// The values of the members with the symbol [`WITHOUT_PREVIOUS`].
        #[n(1)]
        values: Numbers,
        /// The differences to their previous values, of the members with the symbol [`DIFFERENT`].
        #[n(2)]
        differences: Numbers,
    },
}

/// Encodes a value whose `columns` have `len` members.
pub(crate) fn pack<T: Encode<()>>(
    packer: &mut Packer,
    mut value: T,
    len: usize,
    columns: fn(&mut T) -> Vec<&mut dyn Column>,
) -> Result<Vec<u8>, StoreError> {
    let mut writer = Writer::new(packer, len);
    for column in columns(&mut value) {
        writer.push(column.take_values(len), false);
    }
    writer.finish(&value)
}

/// Decodes a result of [`pack()`], or a row with deflated CBOR, as lower feature levels write it.
pub(crate) fn unpack<T: for<'b> Decode<'b, ()>>(
    table: &'static str,
    key: impl Display,
    row: &[u8],
    columns: fn(&mut T) -> Vec<&mut dyn Column>,
) -> Result<T, StoreError> {
    let Some((mut value, mut reader)) = Reader::open(table, &key, row)? else {
        return decode(table, &key, &pack::unpack(table, &key, row)?);
    };

    for column in columns(&mut value) {
        if let Some(values) = reader.next_column()? {
            column.restore_values(values);
        }
    }
    Ok(value)
}

/// An equivalent row whose rest is not deflated, so that its likeness to other rows shows.
pub(super) fn with_plain_rest(row: &[u8]) -> Result<Vec<u8>, StoreError> {
    let Some(bytes) = row.strip_prefix(&[COLUMNAR]) else { return Ok(row.to_vec()) };
    let mut row: Row = decode(TABLE, "(new)", bytes)?;

    row.rest = [&[PLAIN], pack::unpack(TABLE, "(new)", &row.rest)?.as_ref()].concat().into();
    Ok([&[COLUMNAR], encode(TABLE, &row)?.as_slice()].concat())
}

/// Builds a row column by column.
pub(crate) struct Writer<'a> {
    packer: &'a mut Packer,
    /// Each member's pattern in the columns so far.
    patterns: Vec<usize>,
    /// The first member of each pattern.
    first_members: Vec<usize>,
    /// For each column, the symbol of each member.
    symbols: Vec<Vec<u8>>,
    previous: Vec<i64>,
    columns: Vec<Option<Stored>>,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(packer: &'a mut Packer, len: usize) -> Self {
        let patterns = vec![0; len];
        let first_members = if len > 0 { vec![0] } else { Vec::new() };
        Self { packer, patterns, first_members, symbols: Vec::new(), previous: vec![0; len], columns: Vec::new() }
    }

    /// Adds a column with a value for each member; `None` if it stays in the rest. A column `is_related` if its values
    /// are probably equal or close to those of the column before it.
    pub(crate) fn push(&mut self, values: Option<Vec<i64>>, is_related: bool) {
        let Some(values) = values else { return self.columns.push(None) };
        let few = if is_related { None } else { few_values(&values) };
        let (stored, symbols) = few.unwrap_or_else(|| self.many_values(&values, is_related));

        update_previous(&mut self.previous, &values, is_related);
        if symbols.iter().any(|symbol| Some(symbol) != symbols.first()) {
            self.split_patterns(&symbols);
        }
        self.symbols.push(symbols);
        self.columns.push(Some(stored));
    }

    fn many_values(&mut self, column: &[i64], is_related: bool) -> (Stored, Vec<u8>) {
        let mut values = Vec::new();
        let mut differences = Vec::new();
        let symbols = column.iter().zip(&self.previous).map(|(&value, &previous)| {
            if value == 0 {
                ZERO
            } else if !is_related || previous == 0 {
                values.push(value);
                WITHOUT_PREVIOUS
            } else if value == previous {
                AS_PREVIOUS
            } else {
                differences.push(value.wrapping_sub(previous));
                DIFFERENT
            }
        });
        let symbols = symbols.collect();

        let values = Numbers::pack(self.packer, &values);
        let differences = Numbers::pack(self.packer, &differences);
        (Stored::Many { is_related, values, differences }, symbols)
    }

    /// Gives different patterns to members with different symbols in a new column.
    fn split_patterns(&mut self, symbols: &[u8]) {
        let mut new_patterns = vec![None; self.first_members.len() * FEW_VALUES];
        self.first_members.clear();
        for (member, (pattern, symbol)) in self.patterns.iter_mut().zip(symbols).enumerate() {
            if let Some(new) = new_patterns.get_mut(*pattern * FEW_VALUES + usize::from(*symbol)) {
                *pattern = *new.get_or_insert_with(|| {
                    self.first_members.push(member);
                    self.first_members.len() - 1
                });
            }
        }
    }

    /// The row. `rest` is the value from which the columns were taken.
    pub(crate) fn finish<T: Encode<()>>(self, rest: &T) -> Result<Vec<u8>, StoreError> {
        let mut symbols = Vec::new();
        for column in &self.symbols {
            symbols.extend(self.first_members.iter().filter_map(|member| column.get(*member).copied()));
        }

        let patterns: Vec<i64> = self.patterns.iter().map(|pattern| *pattern as i64).collect();
        let row = Row {
            rest: self.packer.pack(&encode(TABLE, rest)?).into(),
            len: patterns.len(),
            patterns: Numbers::pack(self.packer, &patterns),
            symbols: self.packer.pack_numbers(&symbols).into(),
            columns: self.columns,
        };
        Ok([&[COLUMNAR], encode(TABLE, &row)?.as_slice()].concat())
    }
}

/// The column with the symbol of each member; `None` if it has more than [`FEW_VALUES`].
fn few_values(column: &[i64]) -> Option<(Stored, Vec<u8>)> {
    let mut values = Vec::new();
    let mut symbols = Vec::with_capacity(column.len());
    for value in column {
        let symbol = values.iter().position(|known| known == value).unwrap_or(values.len());
        if symbol == FEW_VALUES {
            return None;
        }
        if symbol == values.len() {
            values.push(*value);
        }
        symbols.push(symbol as u8);
    }
    Some((Stored::Few(values), symbols))
}

fn update_previous(previous: &mut Vec<i64>, column: &[i64], is_related: bool) {
    if !is_related {
        return column.clone_into(previous);
    }
    for (previous, value) in previous.iter_mut().zip(column) {
        *previous = if *value == 0 { *previous } else { *value };
    }
}

/// Reads the columns of a row in the order in which they were written.
pub(crate) struct Reader {
    table: &'static str,
    key: String,
    patterns: Vec<i64>,
    /// For each column that was taken, the symbol of each pattern.
    symbols: std::vec::IntoIter<Vec<u8>>,
    previous: Vec<i64>,
    columns: std::vec::IntoIter<Option<Stored>>,
}

impl Reader {
    /// The rest of the value, and its columns; `None` if the row is of another kind.
    pub(crate) fn open<T: for<'b> Decode<'b, ()>>(
        table: &'static str,
        key: impl Display,
        row: &[u8],
    ) -> Result<Option<(T, Self)>, StoreError> {
        let Some((rest, reader)) = Self::open_packed(table, &key, row)? else { return Ok(None) };
        Ok(Some((decode(table, &key, &pack::unpack(table, &key, &rest)?)?, reader)))
    }

    /// Like [`Reader::open`], but the rest stays deflated CBOR.
    fn open_packed(table: &'static str, key: impl Display, row: &[u8]) -> Result<Option<(ByteVec, Self)>, StoreError> {
        let Some(row) = row.strip_prefix(&[COLUMNAR]) else { return Ok(None) };
        let Row { rest, len, patterns, symbols, columns } = decode(table, &key, row)?;
        let taken = columns.iter().flatten().count().max(1);
        let patterns = if len <= VALUES_MAX / taken { patterns.unpack(len) } else { None };
        let patterns = patterns.ok_or_else(|| StoreError::damaged(table, &key, "its patterns are invalid"))?;

        let symbols = pack::unpack(table, &key, &symbols)?;
        let symbols: Vec<_> = symbols.chunks((symbols.len() / taken).max(1)).take(taken).map(<[u8]>::to_vec).collect();
        let symbols = symbols.into_iter();
        let columns = columns.into_iter();
        Ok(Some((rest, Self { table, key: key.to_string(), patterns, symbols, previous: Vec::new(), columns })))
    }

    /// The values of the next column; `None` if it stayed in the rest.
    pub(crate) fn next_column(&mut self) -> Result<Option<Vec<i64>>, StoreError> {
        let values = match self.columns.next() {
            Some(None) => return Ok(None),
            Some(Some(stored)) => self.values_of(&stored),
            None => None,
        };
        values.map(Some).ok_or_else(|| self.invalid_column())
    }

    fn invalid_column(&self) -> StoreError {
        StoreError::damaged(self.table, &self.key, "a column is missing or invalid")
    }

    fn values_of(&mut self, stored: &Stored) -> Option<Vec<i64>> {
        let of_patterns = self.symbols.next().unwrap_or_default();
        let mut symbols = Vec::with_capacity(self.patterns.len());
        for pattern in &self.patterns {
            symbols.push(*of_patterns.get(*pattern as usize)?);
        }

        let mut column = Vec::with_capacity(symbols.len());
        match stored {
            Stored::Few(values) => {
                for symbol in symbols {
                    column.push(*values.get(usize::from(symbol))?);
                }
                update_previous(&mut self.previous, &column, false);
            }
            Stored::Many { is_related, values, differences } => {
                self.previous.resize(symbols.len(), 0);
                let count = |wanted| symbols.iter().filter(|symbol| **symbol == wanted).count();
                let mut values = values.unpack(count(WITHOUT_PREVIOUS))?.into_iter();
                let mut differences = differences.unpack(count(DIFFERENT))?.into_iter();
                for (symbol, previous) in symbols.iter().zip(&self.previous) {
                    column.push(match *symbol {
                        ZERO => 0,
                        AS_PREVIOUS => *previous,
                        WITHOUT_PREVIOUS => values.next()?,
                        DIFFERENT => previous.wrapping_add(differences.next()?),
                        _ => return None,
                    });
                }
                update_previous(&mut self.previous, &column, *is_related);
            }
        }
        Some(column)
    }
}
