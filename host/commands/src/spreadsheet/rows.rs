//! The rows of a table, as a stream.

use std::io::{self, BufRead, Cursor, Read};

use config::input::{Limited, read_line};
use csv::{Reader, ReaderBuilder, StringRecord};

use super::sheet::{Line, MAX_COLUMNS};
use super::{is_comment, is_fence};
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
    /// Whether it has values beyond the header's last name. These are notes, or else extra cells that a spreadsheet
    /// program has hidden by filling the header with empty cells.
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
        let lines = RowLines {
            source: Limited::new(source, "the row", ROW_BYTES),
            separator: first.separator,
            columns: first.cells.len(),
            unread: Cursor::default(),
            first_line: first.number,
            next_line: first.number,
            lacks_line_end: false,
        };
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
            let (line, lacks_line_end) = (lines.first_line, lines.lacks_line_end);
            return Ok(Some(Row { line, has_extra_cells, has_unnamed_values, lacks_line_end, record: &self.record }));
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

/// Gives the parser one line at a time. The parser asks for a further line of a row only while a quote is open.
///
/// By itself, the parser accepts every text: a quote that is not closed would swallow the following rows.
struct RowLines<R> {
    source: Limited<R>,
    separator: char,
    /// Number of cells in the header; 0 while the header is not known.
    columns: usize,
    unread: Cursor<String>,
    /// The line in which the current row begins.
    first_line: usize,
    next_line: usize,
    lacks_line_end: bool,
}

impl<R: BufRead> RowLines<R> {
    /// `false` at the end of the text.
    fn begin_row(&mut self) -> io::Result<bool> {
        loop {
            self.source.restart();
            self.first_line = self.next_line;
            let Some(mut line) = self.take_line()? else { return Ok(false) };
            if is_blank(&line) {
                continue;
            }

            if let Some(comment) = line.trim_start_matches(' ').strip_prefix('#') {
                line = as_comment(comment);
            }
            self.pass_on(line, false);
            return Ok(true);
        }
    }

    fn continue_row(&mut self) -> io::Result<()> {
        let line = self.take_line()?.filter(|line| !self.is_another_row(line));
        let line = line.ok_or_else(|| io::Error::other(Mistake::UnclosedQuote))?;
        self.pass_on(line, true);
        Ok(())
    }

    /// The next line without its end.
    fn take_line(&mut self) -> io::Result<Option<String>> {
        let mut line = read_line(&mut self.source, u64::MAX)?;
        // Each part of a joined file may begin with a byte-order mark.
        if line.starts_with('\u{feff}') {
            line.remove(0);
        }
        if line.is_empty() {
            return Ok(None);
        }

        self.next_line += 1;
        self.lacks_line_end = !line.ends_with('\n');
        line.truncate(line.trim_end_matches('\n').len());
        Ok(Some(line))
    }

    /// Whether a line that begins within quotes is a row of its own. Such a line has a quote that opens a cell, or all
    /// columns, and a number or a URL among them.
    fn is_another_row(&self, line: &str) -> bool {
        let line = line.replace("\"\"", "");
        let (quoted, rest) = line.split_once('"').unwrap_or((line.as_str(), ""));
        let opens_cell = rest.split(self.separator).next().is_some_and(|text| !text.trim().is_empty());

        let is_value = |cell: &str| cell.parse::<u64>().is_ok() || cell.contains("://") && !cell.contains(' ');
        let has_all_columns = self.columns > 1 && quoted.split(self.separator).count() >= self.columns;
        opens_cell || has_all_columns && quoted.split(self.separator).any(is_value)
    }

    /// Removes the spaces before a quote that opens a cell. People write such spaces, but CSV does not allow them.
    fn pass_on(&mut self, mut line: String, begins_in_quotes: bool) {
        let separator = self.separator;
        let is_padding = |c: char| c.is_whitespace() && c != separator;
        if line.contains('"') && line.split('"').any(|part| part.ends_with(is_padding)) {
            let parts = line.split('"').enumerate().map(|(at, part)| {
                let trimmed = part.trim_end_matches(is_padding);
                let is_outside = at % 2 == usize::from(begins_in_quotes);
                if is_outside && (trimmed.is_empty() || trimmed.ends_with(separator)) { trimmed } else { part }
            });
            line = parts.collect::<Vec<_>>().join("\"");
        }

        line.push('\n');
        self.unread = Cursor::new(line);
    }
}

impl<R: BufRead> Read for RowLines<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.unread.position() >= self.unread.get_ref().len() as u64 {
            self.continue_row()?;
        }
        self.unread.read(buffer)
    }
}

/// The text after a `#` as a row whose first cell begins with `#`. It ends with its line, whichever quotes it has.
fn as_comment(text: &str) -> String {
    if !text.matches('"').count().is_multiple_of(2) {
        return format!("#{}", text.replace('"', ""));
    }
    match text.trim_start_matches(' ').strip_prefix('"') {
        Some(quoted) => format!("\"# {quoted}"),
        None => format!("#{text}"),
    }
}

pub(super) fn is_blank(line: &str) -> bool {
    line.trim().is_empty() || is_fence(line)
}
