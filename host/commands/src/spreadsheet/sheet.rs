//! The start of a table, in which a command looks for its header.

use std::cmp::Reverse;
use std::io::{self, BufRead, Chain, Cursor, Read as _};

use config::input::read_line;

use super::row_lines::is_blank;
use super::rows::{Mistake, ROW_BYTES, Rows, TableError};
use super::{is_comment, is_number};

/// The separators of columns. The most usual one is first.
pub const SEPARATORS: [char; 4] = [',', ';', '\t', '|'];
/// The header must be among this many lines. Titles and comments may precede it.
const HEADER_LINES: usize = 200;
/// A trace can have a column for each node.
pub(super) const MAX_COLUMNS: usize = 1_000_000;

/// A table whose header and separator are not known yet.
pub struct Sheet<R> {
    head: String,
    /// Where each line begins in `head`.
    starts: Vec<usize>,
    /// The separator that a line such as `sep=;` declares for Excel.
    declared: Option<char>,
    rest: R,
}

/// The row that begins in one of the first lines, split at one of the possible separators.
#[derive(Clone, Debug)]
pub struct Line {
    /// From 1.
    pub number: usize,
    pub separator: char,
    pub cells: Vec<String>,
}

impl Line {
    pub fn is_comment(&self) -> bool {
        self.cells.first().is_some_and(|cell| is_comment(cell))
    }

    /// Whether the line has a number among at least this many values. Unlike a title, it must not be ignored.
    pub fn is_like_row(&self, values: usize) -> bool {
        let is_title = self.cells.first().is_some_and(|cell| cell.ends_with(':'));
        let filled = self.cells.iter().filter(|cell| !cell.is_empty()).count();
        !is_title && filled >= values && self.cells.iter().any(|cell| is_number(cell))
    }
}

impl<R: BufRead> Sheet<R> {
    /// Reads the first lines of a text whose only line end is `\n`.
    pub fn open(source: R) -> Result<Self, TableError> {
        let mut sheet = Self { head: String::new(), starts: Vec::new(), declared: None, rest: source };
        while sheet.starts.len() < HEADER_LINES && (sheet.head.len() as u64) < ROW_BYTES {
            let line = sheet.starts.len() + 1;
            let text = read_line(&mut sheet.rest, ROW_BYTES).map_err(|cause| TableError { line, cause })?;
            if text.is_empty() {
                break;
            }
            if SEPARATORS.into_iter().any(|separator| text.matches(separator).nth(MAX_COLUMNS).is_some()) {
                return Err(TableError { line, cause: io::Error::other(Mistake::TooManyColumns) });
            }

            let declared = declared_separator(&text);
            sheet.declared = sheet.declared.or(declared);
            sheet.starts.push(sheet.head.len());
            sheet.head.push_str(if declared.is_some() { "\n" } else { text.as_str() });
        }
        Ok(sheet)
    }

    /// The first lines with content. Each occurs once for each separator in it; the one with the most cells is first.
    pub fn lines(&self) -> impl Iterator<Item = Line> {
        (1..).zip(self.head.lines()).flat_map(move |(number, text)| {
            let separators: Vec<char> = match self.declared {
                Some(separator) => vec![separator],
                // Every line can be a single column, which is split at commas.
                None => SEPARATORS.into_iter().filter(|mark| *mark == ',' || text.contains(*mark)).collect(),
            };
            let mut lines: Vec<Line> = separators.into_iter().filter_map(|mark| self.line(number, mark)).collect();
            lines.sort_by_key(|line| Reverse(line.cells.len()));
            lines
        })
    }

    /// `None` if the line has no content.
    pub fn line(&self, number: usize, separator: char) -> Option<Line> {
        let text = self.head.get(*self.starts.get(number.checked_sub(1)?)?..)?;
        let own_text = text.lines().next().filter(|line| !is_blank(line))?;

        let mut line = Line { number, separator, cells: Vec::new() };
        line.cells = match Rows::new(text.as_bytes(), &line, false).first_cells() {
            Some(cells) => cells,
            // A title may have an open quote. If the line is a row, reading the rows reports that quote.
            None => own_text.split(separator).map(|cell| cell.trim().trim_matches('"').into()).collect(),
        };
        line.cells.iter().any(|cell| !cell.is_empty()).then_some(line)
    }

    /// The next line with content.
    pub fn line_after(&self, line: &Line) -> Option<Line> {
        (line.number + 1..=self.starts.len()).find_map(|number| self.line(number, line.separator))
    }

    /// The lines above a header that are no comments: titles, or rows that sorting has moved there.
    pub fn lines_above(&self, header: &Line) -> Vec<Line> {
        let lines = (1..header.number).filter_map(|number| self.line(number, header.separator));
        lines.filter(|line| !line.is_comment()).collect()
    }

    /// Reads the table from `first` on. That is its header, or else a line with as many cells as a row may have.
    pub fn rows(mut self, first: &Line, is_header: bool) -> Rows<Chain<Cursor<String>, R>> {
        let start = self.starts.get(first.number.saturating_sub(1)).copied().unwrap_or(self.head.len());
        Rows::new(Cursor::new(self.head.split_off(start)).chain(self.rest), first, is_header)
    }
}

fn declared_separator(line: &str) -> Option<char> {
    let separator = line.trim_start_matches('"').strip_prefix("sep=")?.chars().next()?;
    (separator == '\t' || separator != '"' && separator.is_ascii_punctuation()).then_some(separator)
}
