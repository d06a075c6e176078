//! The columns `data` and `reading.NAME` of a trace, with what the nodes reported in their pongs.
//!
//! Each column is sorted by time on its own, because a time, a node and a value fill a whole key of the sorter.

use std::collections::BTreeMap;
use std::iter::Peekable;

use commands::failure::Failure;
use commands::spreadsheet::whole_number;
use kernel::model::members::readings::{self, MISSING};
use kernel::model::members::{ReadingError, ReadingNames};
use kernel::replay::backtest::ReportedValue;

use super::layout::Layout;
use super::nodes::MAX_NODES;
use super::sheet::Line;
use super::sorter::{Key, Sorted, Sorter};
use super::{quote, quote_all};

const DATA: &str = "data";
const READING_PREFIX: &str = "reading.";
/// Bits of a [`Sample`]. Its time can be in the year 2526.
const NODE_BITS: u32 = 20;
const TIME_BITS: u32 = u64::BITS - NODE_BITS;
const _: () = assert!(MAX_NODES <= 1 << NODE_BITS);

/// A cell of a row in which its node was up.
#[derive(Clone, Copy, Debug)]
struct Sample {
    time_ms: u64,
    node: u32,
    /// `data`, or the distance of a reading from [`MISSING`]. An empty cell is 0 in both, and loses against a
    /// filled one with the same time.
    bits: u64,
}

impl Key for Sample {
    fn pack(self) -> u128 {
        u128::from(self.time_ms << NODE_BITS | u64::from(self.node)) << u64::BITS | u128::from(self.bits)
    }

    fn unpack(key: u128) -> Self {
        let high = (key >> u64::BITS) as u64;
        Self { time_ms: high >> NODE_BITS, node: high as u32 & ((1 << NODE_BITS) - 1), bits: key as u64 }
    }
}

#[derive(Clone, Debug)]
enum Kind {
    Data,
    Reading(String),
}

impl Kind {
    fn of_header(cell: &str) -> Option<Self> {
        match cell.strip_prefix(READING_PREFIX) {
            Some(name) => Some(Self::Reading(name.into())),
            None => (cell == DATA).then_some(Self::Data),
        }
    }

    fn header(&self) -> String {
        match self {
            Self::Data => DATA.into(),
            Self::Reading(name) => format!("{READING_PREFIX}{name}"),
        }
    }

    fn value(&self, bits: u64) -> ReportedValue {
        match self {
            Self::Data => ReportedValue::Data(bits),
            Self::Reading(name) => ReportedValue::Reading(name.clone(), MISSING.wrapping_add_unsigned(bits)),
        }
    }
}

/// Whether a column of this name has `data` or a reading.
pub fn is_value_column(name: &str) -> bool {
    Kind::of_header(name).is_some()
}

pub fn is_reading_column(name: &str) -> bool {
    name.starts_with(READING_PREFIX)
}

/// Collects the cells of these columns.
#[derive(Default)]
pub struct ValueReader {
    /// Each column with its position in a row.
    columns: Vec<(usize, Kind, Sorter<Sample>)>,
    names: ReadingNames,
    /// The first cell of `data` that is no whole number.
    invalid_data: Option<String>,
    /// The other columns of a file without a status.
    ignored: Vec<String>,
    /// Programs separate cells with semicolons where the comma is the decimal mark.
    has_decimal_commas: bool,
}

impl ValueReader {
    pub fn new(layout: &Layout, header: &Line) -> Result<Self, Failure> {
        let mut this = Self { has_decimal_commas: header.separator == ';', ..Self::default() };
        let mut names = Vec::new();
        let mut has_data = false;
        for (position, name) in layout.unused_columns(header) {
            let Some(kind) = Kind::of_header(name) else {
                this.ignored.extend((layout.lacks_status() && !name.is_empty()).then(|| name.clone()));
                continue;
            };
            match &kind {
                Kind::Reading(name) => names.push(name.clone()),
                Kind::Data if has_data => continue,
                Kind::Data => has_data = true,
            }
            this.columns.push((position, kind, Sorter::default()));
        }

        this.names = ReadingNames::new(names).map_err(|error| {
            Failure::new(format!("the columns of readings are invalid: {error}"), "rename or delete a column")
        })?;
        Ok(this)
    }

    /// Reads a row in which the node was up. `cell` gives the text at a position.
    pub fn read_row<'a>(&mut self, node: u32, time_ms: u64, cell: impl Fn(usize) -> &'a str) -> Result<(), Failure> {
        for (position, kind, samples) in &mut self.columns {
            if time_ms >> TIME_BITS != 0 {
                return Err(Failure::new(
                    "a row with readings or data cannot be after the year 2526",
                    "check its time",
                ));
            }

            let text = cell(*position);
            let bits = match kind {
                _ if text.is_empty() => 0,
                Kind::Reading(name) => parse_reading(name, text, self.has_decimal_commas)?.abs_diff(MISSING),
                // An export may have an unrelated column of this name, so the cell gets a note instead of an error.
                Kind::Data => parse_data(text).unwrap_or_else(|| {
                    self.invalid_data.get_or_insert_with(|| quote(text));
                    0
                }),
            };
            samples.push(Sample { time_ms, node, bits })?;
        }
        Ok(())
    }

    pub fn finish(self) -> Result<Values, Failure> {
        let mut columns = Vec::new();
        for (_, kind, samples) in self.columns {
            columns.push((kind, samples.finish()?));
        }
        Ok(Values { columns, names: self.names, invalid_data: self.invalid_data, ignored: self.ignored })
    }
}

fn parse_reading(name: &str, text: &str, has_decimal_commas: bool) -> Result<i64, Failure> {
    let with_point = (has_decimal_commas && text.contains(',')).then(|| text.replace(',', "."));
    match readings::parse(with_point.as_deref().unwrap_or(text)) {
        Ok(millionths) => Ok(millionths),
        // In a cluster too, the policy sees such a reading as missing.
        Err(ReadingError::OutOfBounds) => Ok(MISSING),
        // A number in another form, such as `21.4 C`, would cost the whole column, so it is an error.
        Err(ReadingError::NotANumber) if has_no_number(text) => Ok(MISSING),
        Err(error @ ReadingError::NotANumber) => Err(Failure::new(
            format!("the reading `{name}` is {}, which is {error}", quote(text)),
            "write it with a decimal point and without a unit; leave the cell empty if the reading is missing",
        )),
    }
}

/// Such as `NaN`, `n/a`, or a spreadsheet's `#DIV/0!` and `Err:502`.
fn has_no_number(text: &str) -> bool {
    !text.contains(char::is_numeric) || text.starts_with('#') || text.starts_with("Err:")
}

fn parse_data(text: &str) -> Option<u64> {
    match text.strip_prefix("0x") {
        Some(digits) => u64::from_str_radix(digits, 16).ok(),
        None => text.parse().ok().or_else(|| whole_number(text).ok()?.try_into().ok()),
    }
}

/// All cells of these columns. The default is a trace without any.
#[derive(Debug, Default)]
pub struct Values {
    columns: Vec<(Kind, Sorted<Sample>)>,
    pub names: ReadingNames,
    invalid_data: Option<String>,
    ignored: Vec<String>,
}

impl Values {
    /// The names of the columns.
    pub fn headers(&self) -> Vec<String> {
        self.columns.iter().map(|(kind, _)| kind.header()).collect()
    }

    pub fn notes(&self) -> Vec<String> {
        let mut notes = Vec::from_iter(self.invalid_data.as_ref().map(|cell| {
            format!(
                "the column `{DATA}` has cells such as {cell}, which are no whole numbers of 64 bits and count as 0; \
                 for a reading, name the column `{READING_PREFIX}NAME`"
            )
        }));
        if !self.ignored.is_empty() {
            notes.push(format!(
                "each row means that its node was up, and these columns are ignored: {}; if one is a status, name it \
                 with --status-column",
                quote_all(self.ignored.iter())
            ));
        }
        notes
    }

    pub fn cursor(&self) -> ValueCursor<'_> {
        let columns = self.columns.iter().map(|(kind, samples)| {
            let samples: Samples<'_> = Box::new(samples.iter());
            (kind, samples.peekable())
        });
        ValueCursor(columns.collect())
    }
}

type Samples<'a> = Box<dyn Iterator<Item = Result<Sample, Failure>> + 'a>;

/// Reads the values in the order of their times.
pub struct ValueCursor<'a>(Vec<(&'a Kind, Peekable<Samples<'a>>)>);

impl ValueCursor<'_> {
    /// Takes all values whose time `is_due`. Returns the last one of each node in each column.
    pub fn take(&mut self, is_due: impl Fn(u64) -> bool) -> Result<Vec<(u32, ReportedValue)>, Failure> {
        let mut values = Vec::new();
        for (kind, samples) in &mut self.0 {
            let mut latest = BTreeMap::new();
            while let Some(sample) = samples.next_if(|next| !matches!(next, Ok(next) if !is_due(next.time_ms))) {
                let Sample { node, bits, .. } = sample?;
                latest.insert(node, bits);
            }
            values.extend(latest.into_iter().map(|(node, bits)| (node, kind.value(bits))));
        }
        Ok(values)
    }
}
