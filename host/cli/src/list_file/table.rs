//! Reads a table whose header names a column of URLs.

use std::cmp::Reverse;

use commands::failure::Failure;
use commands::spreadsheet::{SEPARATORS, key, split};

use super::columns::{no_url_column, repeated_column, url_rank};
use super::lines::{begins_with_formula_error, is_url, url_of_cell};
use super::skipped::Reason;
use super::{ReadingOptions, Record, Records};

/// The header must be among this many lines, with at least one row. Titles and comments may precede it.
const HEADER_LINES: usize = 200;
/// Most lines of one row, whose cells in quotes may have line breaks.
const ROW_LINES: usize = 50;

struct Header {
    /// Its index among the lines.
    at: usize,
    separator: char,
    names: Vec<String>,
    url_column: usize,
}

/// `None` if the text has no header with several columns.
pub fn read(text: &str, options: &ReadingOptions) -> Result<Option<Records>, Failure> {
    let lines: Vec<&str> = text.lines().collect();
    let Some(header) = find_header(&lines, options)? else { return Ok(None) };
    let mut records = Records { columns: header.names.clone(), ..Records::default() };
    records.columns.remove(header.url_column);

    let mut rest = (1..).zip(lines.iter().copied());
    for (number, line) in rest.by_ref().take(header.at + 1) {
        if let Some(cells) = header.cells_with_url(line).filter(|_| !is_comment(line)) {
            records.rows.push(Record { url: Err(Reason::AboveHeader), ..header.record(number, cells) });
        }
    }

    while let Some((number, line)) = rest.next() {
        let line = line.trim_start_matches(' ');
        let is_comment = is_comment(line);
        let cells = if is_comment {
            let cells = split(&line.replacen('#', "", 1), header.separator).unwrap_or_default();
            if !cells.get(header.url_column).is_some_and(|cell| is_url(cell)) {
                continue;
            }
            cells
        } else {
            header.read_row(line, rest.by_ref().map(|(_, line)| line)).ok_or_else(|| {
                Failure::new(format!("a quote in line {number} is not closed"), "close it, or remove it")
            })?
        };

        // A header may be repeated, for example on each page.
        if cells.iter().all(String::is_empty) || cells == header.names {
            continue;
        }
        if is_comment && !options.include_commented {
            Reason::Commented.skip(number, &mut records.skipped);
        } else {
            records.last_row_columns = Some(cells.len().saturating_sub(1));
            records.rows.push(header.record(number, cells));
        }
    }

    Ok(Some(records))
}

impl Header {
    /// The cells of a line, if it has a URL in the column of URLs.
    fn cells_with_url(&self, line: &str) -> Option<Vec<String>> {
        first_cells(line, self.separator).filter(|cells| cells.get(self.url_column).is_some_and(|cell| is_url(cell)))
    }

    /// Splits a row, and takes further lines while a quote is open. `None` if that quote would swallow the next row.
    fn read_row<'a>(&self, first: &str, mut rest: impl Iterator<Item = &'a str>) -> Option<Vec<String>> {
        let mut row = first.to_owned();
        for _ in 0..ROW_LINES {
            if let Ok(cells) = split(&row, self.separator) {
                return Some(cells);
            }

            let next = rest.next()?;
            if row.contains("://") && next.contains(self.separator) && self.cells_with_url(next).is_some() {
                return None;
            }
            row = format!("{row} {next}");
        }
        None
    }

    fn record(&self, line: usize, mut cells: Vec<String>) -> Record {
        let has_too_many = cells.iter().skip(self.names.len()).any(|cell| !cell.is_empty());
        let cell = cells.get(self.url_column).map_or("", String::as_str);
        let url = if has_too_many { Err(Reason::TooManyCells) } else { url_of_cell(cell) };

        // If the last columns are empty, only the place of the URL reveals a missing separator, or one without quotes.
        let has_url_elsewhere =
            || cells.iter().enumerate().any(|(at, cell)| at != self.url_column && cell.contains("://"));
        let is_shifted = has_too_many || url.is_err() && has_url_elsewhere();
        let shifted_cells =
            if is_shifted { cells.iter().filter(|cell| !cell.is_empty()).cloned().collect() } else { Vec::new() };

        let text = cells.join(" ");
        if self.url_column < cells.len() {
            cells.remove(self.url_column);
        }
        Record {
            line,
            text,
            url,
            cells: cells.into_iter().enumerate().filter(|(_, cell)| !cell.is_empty()).collect(),
            shifted_cells,
        }
    }
}

/// Finds the line that names the column with the most URLs below it. A title can have the word `mirror` too.
fn find_header(lines: &[&str], options: &ReadingOptions) -> Result<Option<Header>, Failure> {
    let mut best = None;
    let mut unknown_columns = None;
    let is_empty = !lines.iter().any(|line| line.contains("://"));
    let last_line = lines.iter().rposition(|line| line.contains(char::is_alphanumeric));

    for separator in SEPARATORS.into_iter().chain(['|']) {
        let first_lines = lines.iter().take(HEADER_LINES).enumerate().filter(|(_, line)| line.contains(separator));
        let rows: Vec<(usize, Vec<String>)> =
            first_lines.filter_map(|(at, line)| Some((at, first_cells(line, separator)?))).collect();

        for (index, (at, names)) in rows.iter().enumerate().filter(|(_, (_, names))| !has_urls(names)) {
            let below = rows.get(index + 1..).unwrap_or_default();
            for (url_column, name) in names.iter().enumerate() {
                let Some(rank) = url_rank(name, options) else { continue };
                let has_url = |cell: &String| is_url(cell.trim_start_matches('#'));
                let urls = below.iter().filter(|(_, cells)| cells.get(url_column).is_some_and(has_url)).count();

                let score = (Reverse(rank), urls, *at);
                let is_header = urls > 0 || is_empty && Some(*at) == last_line;
                if is_header && best.as_ref().is_none_or(|(other, _)| score > *other) {
                    best = Some((score, Header { at: *at, separator, names: names.clone(), url_column }));
                }
            }
        }

        unknown_columns = unknown_columns.or_else(|| columns_with_urls(&rows));
    }

    match (best, unknown_columns) {
        (Some((_, header)), _) => {
            let wanted = header.names.get(header.url_column).map(|name| key(name)).unwrap_or_default();
            if header.names.iter().filter(|name| key(name) == wanted).count() > 1 {
                return Err(repeated_column(&wanted));
            }
            Ok(Some(header))
        }
        (None, Some(names)) => Err(no_url_column(&names.iter().map(String::as_str).collect::<Vec<_>>(), options)),
        (None, None) => Ok(None),
    }
}

/// The cells in one line of a row that may continue on the next one.
fn first_cells(line: &str, separator: char) -> Option<Vec<String>> {
    split(line, separator).or_else(|_| split(&format!("{line}\""), separator)).ok()
}

fn is_comment(line: &str) -> bool {
    line.trim_start_matches([' ', '"']).starts_with('#') && !begins_with_formula_error(line)
}

fn has_urls(cells: &[String]) -> bool {
    cells.iter().any(|cell| cell.contains("://"))
}

/// The names above the first URLs of a table; `None` if the line above them is no header.
fn columns_with_urls(rows: &[(usize, Vec<String>)]) -> Option<Vec<String>> {
    let first = rows.iter().position(|(_, cells)| cells.iter().any(|cell| is_url(cell)))?;
    let (_, names) = rows.get(first.checked_sub(1)?)?;
    let (_, cells) = rows.get(first)?;
    let with_urls = names.iter().zip(cells).filter(|(name, cell)| is_url(cell) && !name.is_empty());
    let with_urls: Vec<String> = with_urls.map(|(name, _)| name.clone()).collect();

    let is_comment = names.first().is_some_and(|name| name.starts_with('#'));
    if names.len() < cells.len() || is_comment || with_urls.is_empty() {
        return None;
    }
    Some(with_urls)
}
