//! The rows of a table, as a stream. The crate `csv` splits them into cells, after [`RowLines`] has prepared their lines.

use std::io::{self, BufRead};

use csv::{Reader, ReaderBuilder, StringRecord};

use super::is_comment;
use super::row_lines::RowLines;
use super::sheet::{Line, MAX_COLUMNS};
use crate::failure::Failure;
use crate::files::read_failure;

/// Maximum size of a row. The header of a trace may have the labels of 50,000 nodes.
pub const ROW_BYTES: u64 = 8 << 20;

/// Why a table cannot be read any further.
#[derive(Debug)]
pub struct TableError {
    /// The line in which the row begins, from 1.
    pub line: usize,
    pub(super) cause: io::Error,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Mistake {
    #[error("a quote is not closed")]
    UnclosedQuote,
    #[error("the line has more than {max} columns", max = MAX_COLUMNS)]
    TooManyColumns,
}

impl TableError {
    /// The cause and its fix, without the line.
    pub fn failure(&self) -> Failure {
        let hint = match self.cause.get_ref().and_then(|cause| cause.downcast_ref::<Mistake>()) {
            Some(Mistake::UnclosedQuote) => "close it, or remove it",
            Some(Mistake::TooManyColumns) => "put each row on a line of its own",
            None => return read_failure(&self.cause, "the table", "a row has at most 8 MiB; is a quote not closed?"),
        };
        Failure::new(self.cause.to_string(), hint)
    }
}

impl From<TableError> for Failure {
    fn from(error: TableError) -> Self {
        let failure = error.failure();
        Self { message: format!("line {}: {}", error.line, failure.message), ..failure }
    }
}

/// A row with content, or a comment.
pub struct Row<'a> {
    /// The line in which it begins, from 1.
    pub line: usize,
    /// Whether it has values beyond the header's columns. Its cells may then be in the wrong columns.
    pub has_extra_cells: bool,
    /// Whether it has values in columns without a name. They may be notes. Or the row has too many cells, and a
    /// spreadsheet program has hidden that by filling the header with empty cells.
    pub has_unnamed_values: bool,
    /// Whether the text ends within this row, as it does if a download breaks off.
    pub lacks_line_end: bool,
    record: &'a StringRecord,
}

impl Row<'_> {
    /// A cell without the spaces around it; empty if the row is shorter. A line break in it has become a space.
    pub fn cell(&self, position: usize) -> &str {
        self.record.get(position).unwrap_or_default().trim()
    }

    pub fn cells(&self) -> Vec<String> {
        cells(self.record)
    }

    pub fn is_comment(&self) -> bool {
        is_comment(self.cell(0))
    }
}

fn cells(record: &StringRecord) -> Vec<String> {
    record.iter().map(|cell| cell.trim().into()).collect()
}

/// See [`Sheet::rows`](super::Sheet::rows).
pub struct Rows<R> {
    parser: Reader<RowLines<R>>,
    record: StringRecord,
    /// Empty if the table has none.
    header: Vec<String>,
    /// Number of columns up to the last one with a name.
    named_columns: usize,
}

impl<R: BufRead> Rows<R> {
    /// `source` begins with the line `first`.
    pub(super) fn new(source: R, first: &Line, is_header: bool) -> Self {
        let lines = RowLines::new(source, first);
        let parser =
            ReaderBuilder::new().has_headers(false).flexible(true).delimiter(first.separator as u8).from_reader(lines);

        let header = if is_header { first.cells.clone() } else { Vec::new() };
        let named_columns = header.iter().rposition(|name| !name.is_empty()).map_or(first.cells.len(), |last| last + 1);
        Self { parser, record: StringRecord::new(), header, named_columns }
    }

    /// `None` at the end. Empty rows are left out, and so is the header, which may be repeated on each page.
    pub fn next_row(&mut self) -> Result<Option<Row<'_>>, TableError> {
        while self.read_record().map_err(|cause| TableError { line: self.parser.get_ref().first_line, cause })? {
            let filled = self.record.iter().rev().skip_while(|cell| cell.trim().is_empty()).count();
            if filled == 0 || self.is_at_header() {
                continue;
            }

            // Spreadsheet programs fill all lines with empty cells, and these must not hide a further separator.
            let lines = self.parser.get_ref();
            let has_unnamed_values = filled > self.named_columns;
            let has_extra_cells = has_unnamed_values && self.record.len() > lines.columns;
            return Ok(Some(Row {
                line: lines.first_line,
                has_extra_cells,
                has_unnamed_values,
                lacks_line_end: lines.lacks_line_end,
                record: &self.record,
            }));
        }
        Ok(None)
    }

    /// `None` if the first row cannot be read.
    pub(super) fn first_cells(mut self) -> Option<Vec<String>> {
        self.read_record().ok()?.then(|| cells(&self.record))
    }

    fn is_at_header(&self) -> bool {
        let mut names = self.header.iter().enumerate();
        !self.header.is_empty()
            && names.all(|(at, name)| self.record.get(at).unwrap_or_default().trim().eq_ignore_ascii_case(name))
    }

    fn read_record(&mut self) -> io::Result<bool> {
        if !self.parser.get_mut().begin_row()? {
            return Ok(false);
        }
        let is_read = self.parser.read_record(&mut self.record).map_err(|error| match error.into_kind() {
            csv::ErrorKind::Io(cause) => cause,
            other => io::Error::other(format!("{other:?}")),
        })?;

        if self.record.as_slice().contains('\n') {
            self.record = self.record.iter().map(join_lines).collect();
        }
        Ok(is_read)
    }
}

fn join_lines(cell: &str) -> String {
    cell.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
}
