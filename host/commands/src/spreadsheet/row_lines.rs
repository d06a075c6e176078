//! Gives the CSV parser one line at a time, and detects a quote that is not closed.
//!
//! The parser accepts every text, so such a quote would swallow the following rows. It asks for a further line of a row
//! only while a quote is open. [`RowLines`] then refuses a line that looks like the next row.

use std::io::{self, BufRead, Cursor, Read};

use config::input::{Limited, read_line};

use super::is_fence;
use super::rows::{Mistake, ROW_BYTES};
use super::sheet::Line;

pub(super) struct RowLines<R> {
    source: Limited<R>,
    separator: char,
    /// Number of cells in the header; 0 while the header is not known.
    pub columns: usize,
    /// The rest of the line that the parser is reading.
    unread: Cursor<String>,
    /// The line in which the current row begins.
    pub first_line: usize,
    next_line: usize,
    /// Whether the text has ended within the last line.
    pub lacks_line_end: bool,
}

impl<R: BufRead> RowLines<R> {
    /// `source` begins with the line `first`.
    pub fn new(source: R, first: &Line) -> Self {
        Self {
            source: Limited::new(source, "the row", ROW_BYTES),
            separator: first.separator,
            columns: first.cells.len(),
            unread: Cursor::default(),
            first_line: first.number,
            next_line: first.number,
            lacks_line_end: false,
        }
    }

    /// Prepares the first line of the next row; `false` at the end of the text.
    pub fn begin_row(&mut self) -> io::Result<bool> {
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

    /// Whether a line that begins within quotes looks like a row of its own, so that the quote before it was never closed.
    /// That is so if its own first quote opens a cell. It is also so if it has all columns, and one is a number or a URL.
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
