//! The readings of all members of a queue.

use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use super::names::ReadingNames;
use super::{MISSING, Readings, is_in_bounds};

/// One reading of all members.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReadingColumn {
    #[n(0)]
    pub name: String,
    /// Millionths or [`MISSING`], in the order of the queue.
    #[cbor(n(1), encode_with = "encode_values", decode_with = "decode_values")]
    pub values: Vec<i64>,
}

/// A missing value is a null of one byte, because a super pings only some of the members.
fn encode_values<C, W: encode::Write>(
    values: &[i64],
    e: &mut Encoder<W>,
    _: &mut C,
) -> Result<(), encode::Error<W::Error>> {
    e.array(values.len() as u64)?;
    for value in values {
        if *value == MISSING {
            e.null()?;
        } else {
            e.i64(*value)?;
        }
    }
    Ok(())
}

fn decode_values<C>(d: &mut Decoder<'_>, _: &mut C) -> Result<Vec<i64>, decode::Error> {
    d.array_iter::<Option<i64>>()?.map(|value| Ok(value?.unwrap_or(MISSING))).collect()
}

/// The readings in a report. Without columns, the report has the same bytes as in releases without readings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadingColumns(pub Vec<ReadingColumn>);

impl ReadingColumns {
    /// A column for each name, in which the readings of all `len` members are missing.
    pub fn missing(names: &ReadingNames, len: usize) -> Self {
        Self(names.iter().map(|name| ReadingColumn { name: name.into(), values: vec![MISSING; len] }).collect())
    }

    pub fn column(&self, name: &str) -> Option<&[i64]> {
        self.0.iter().find(|column| column.name == name).map(|column| column.values.as_slice())
    }

    /// The readings of the member at a position.
    pub fn of_member(&self, at: usize) -> Readings {
        self.0.iter().filter_map(|column| Some((&column.name, *column.values.get(at)?))).collect()
    }

    /// Replaces all readings of the member at a position. Names without a column are dropped.
    pub fn set_member(&mut self, at: usize, readings: &Readings) {
        for column in &mut self.0 {
            if let Some(value) = column.values.get_mut(at) {
                *value = readings.get(&column.name);
            }
        }
    }

    /// The columns for another queue of `len` members. `old_position` finds a member of that queue in the present one.
    pub fn select(&self, len: usize, old_position: impl Fn(usize) -> Option<usize>) -> Self {
        let columns = self.0.iter().map(|ReadingColumn { name, values }| {
            let moved = (0..len).map(|at| old_position(at).and_then(|old| values.get(old).copied()));
            ReadingColumn { name: name.clone(), values: moved.map(|value| value.unwrap_or(MISSING)).collect() }
        });
        Self(columns.collect())
    }

    /// Whether the names are valid, and each column has `len` valid values.
    pub fn is_well_formed(&self, len: usize) -> bool {
        let mut values = self.0.iter().flat_map(|column| &column.values);
        ReadingNames::new(self.0.iter().map(|column| &column.name)).is_ok()
            && self.0.iter().all(|column| column.values.len() == len)
            && values.all(|value| *value == MISSING || is_in_bounds(*value))
    }

    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<C> Encode<C> for ReadingColumns {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, context: &mut C) -> Result<(), encode::Error<W::Error>> {
        self.0.encode(e, context)
    }

    fn is_nil(&self) -> bool {
        self.is_empty()
    }
}

impl<'b, C> Decode<'b, C> for ReadingColumns {
    fn decode(d: &mut Decoder<'b>, context: &mut C) -> Result<Self, decode::Error> {
        d.decode_with(context).map(Self)
    }

    fn nil() -> Option<Self> {
        Some(Self::default())
    }
}
