//! Splits the first lines of a large CSV file in search of its header, and passes on its rows one at a time.

use std::cmp::Reverse;
use std::io::{BufReader, Cursor, Read as _};
use std::path::Path;

use commands::failure::Failure;
use commands::files::TextStream;
use commands::spreadsheet::{SEPARATORS, split};
use config::input::{Limited, read_line};
use csv::{ReaderBuilder, StringRecord};

use super::nodes::MAX_NODES;
use super::source::{self, ROW_BYTES};

/// The header must be among this many lines. Titles and comments may precede it.
const HEADER_LINES: usize = 50;
/// The rows in which InfluxDB 2 describes the columns of a table.
const ANNOTATIONS: [&str; 3] = ["#group", "#datatype", "#default"];

pub struct Sheet {
    location: String,
    first_lines: Vec<String>,
    rest: BufReader<TextStream>,
}

/// One of the first lines, split at one of the possible separators.
pub struct Line {
    /// From 1.
    pub number: usize,
    pub separator: char,
    pub cells: Vec<String>,
}

impl Line {
    pub fn is_comment(&self) -> bool {
        self.cells.first().is_some_and(|cell| cell.starts_with('#'))
    }
}

pub struct Row<'a>(&'a StringRecord);

impl Row<'_> {
    /// A cell without the spaces around it; empty if the row is shorter.
    pub fn cell(&self, position: usize) -> &str {
        let cell = self.0.get(position).unwrap_or_default().trim();
        // CSV does not treat a quote after a space as a quote, but people mean one.
        cell.strip_prefix('"').and_then(|cell| cell.strip_suffix('"')).unwrap_or(cell)
    }
}

impl Sheet {
    pub fn open(source: TextStream, path: &Path) -> Result<Self, Failure> {
        let location = path.display().to_string();
        let mut rest = BufReader::new(source);

        let mut first_lines = Vec::new();
        let mut bytes = 0;
        while first_lines.len() < HEADER_LINES && bytes < ROW_BYTES {
            let at_line = |failure: Failure| failure.at(format!("{location}:{}", first_lines.len() + 1));
            let line = read_line(&mut rest, ROW_BYTES).map_err(|error| at_line(source::failure(&error)))?;
            if separators().any(|separator| line.matches(separator).nth(MAX_NODES).is_some()) {
                let message = format!("the line has more than {MAX_NODES} columns");
                return Err(at_line(Failure::new(message, "put each row on a line of its own")));
            }

            bytes += line.len() as u64;
            first_lines.push(line);
        }

        Ok(Self { location, first_lines, rest })
    }

    pub fn location(&self) -> &str {
        &self.location
    }

    /// The first lines with content. Each occurs once for each separator in it; the one with the most cells is first.
    pub fn lines(&self) -> impl Iterator<Item = Line> {
        (1..).zip(&self.first_lines).flat_map(|(number, text)| {
            // Every line can be a single column, which is split at commas.
            let possible = separators().filter(|separator| *separator == ',' || text.contains(*separator));
            let mut lines: Vec<Line> = possible.filter_map(|separator| self.line(number, separator)).collect();
            lines.sort_by_key(|line| Reverse(line.cells.len()));
            lines
        })
    }

    /// `None` if the line has no content.
    pub fn line(&self, number: usize, separator: char) -> Option<Line> {
        let cells = split(self.first_lines.get(number.checked_sub(1)?)?.trim_end(), separator).ok()?;
        let is_annotation = cells.first().is_some_and(|cell| ANNOTATIONS.contains(&cell.as_str()));
        if is_annotation || cells.iter().all(String::is_empty) {
            return None;
        }
        Some(Line { number, separator, cells })
    }

    /// The next line with content.
    pub fn line_after(&self, line: &Line) -> Option<Line> {
        (line.number + 1..=self.first_lines.len()).find_map(|number| self.line(number, line.separator))
    }

    /// Passes each row with data to `take`, and adds the line to its error. A file without such rows is an error.
    /// `first` is the header, or else the first row.
    pub fn for_each_row(
        self,
        first: &Line,
        is_header: bool,
        mut take: impl FnMut(&Row<'_>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let skipped = first.number - usize::from(!is_header);
        let body = Cursor::new(self.first_lines.get(skipped..).unwrap_or_default().concat()).chain(self.rest);
        // Lines are counted back from the end of a row, so the last row needs a line end too.
        let body = body.chain(&b"\n"[..]);
        let mut reader = ReaderBuilder::new()
            .has_headers(false)
            .flexible(true)
            .delimiter(first.separator as u8)
            .from_reader(Limited::new(body, "the row", ROW_BYTES));

        let at_line = |failure: Failure, line: u64| failure.at(format!("{}:{}", self.location, skipped as u64 + line));
        let mut record = StringRecord::new();
        let mut has_rows = false;

        loop {
            reader.get_mut().restart();
            let start = reader.position().line();
            match reader.read_record(&mut record) {
                Ok(true) => {}
                Ok(false) => break,
                Err(error) => {
                    let csv::ErrorKind::Io(error) = error.kind() else {
                        return Err(at_line(Failure::plain(error.to_string()), start));
                    };
                    return Err(at_line(source::failure(error), start));
                }
            }

            let row = Row(&record);
            let filled = (0..record.len()).rfind(|at| !row.cell(*at).is_empty()).map_or(0, |last| last + 1);
            let is_comment = row.cell(0).starts_with("# ")
                || filled == 1 && row.cell(0).starts_with('#')
                || ANNOTATIONS.contains(&row.cell(0));
            let repeats_header = is_header && first.cells.iter().enumerate().all(|(at, name)| row.cell(at) == name);
            if filled == 0 || is_comment || repeats_header {
                continue;
            }

            let taken = if filled > first.cells.len() {
                let model = if is_header { "the header" } else { "the first row" };
                let message = format!("the row has {filled} cells, but {model} has {}", first.cells.len());
                Err(Failure::new(message, "put text that contains the separator in quotes"))
            } else {
                take(&row)
            };
            taken.map_err(|failure| {
                // The reader skips empty lines before a row, so its first line is counted back from its end.
                let lines = record.as_slice().matches('\n').count() as u64 + 1;
                at_line(failure, start.max(reader.position().line().saturating_sub(lines)))
            })?;
            has_rows = true;
        }

        if !has_rows {
            return Err(Failure::new("the file has no rows below its header", "export it again").at(&self.location));
        }
        Ok(())
    }
}

/// The most usual separator is first.
fn separators() -> impl Iterator<Item = char> {
    SEPARATORS.into_iter().rev().chain(['|'])
}
