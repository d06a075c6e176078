//! Reads a table whose header names a column of URLs.

use std::cmp::{Ordering, Reverse};

use commands::failure::Failure;
use commands::spreadsheet::{Line, SEPARATORS, Sheet, key};

use super::columns::{no_url_column, repeated_column, url_rank};
use super::lines::{is_url, url_of_cell};
use super::skipped::Reason;
use super::{Column, ReadingOptions, Record, Records};

struct Header {
    line: Line,
    url_column: usize,
}

/// `None` if the text has no header with several columns.
pub fn read(text: &str, options: &ReadingOptions) -> Result<Option<Records>, Failure> {
    let sheet = Sheet::open(text.as_bytes())?;
    let lines: Vec<Line> = sheet.lines().filter(|line| line.cells.len() > 1).collect();
    let Some(header) = find_header(text, &lines, options)? else { return Ok(None) };
    let mut records = Records { columns: header.line.cells.clone(), ..Records::default() };
    records.columns.remove(header.url_column);

    for line in sheet.lines_above(&header.line).into_iter().filter(|line| header.has_url(&line.cells)) {
        let has_too_many = line.cells.len() > header.line.cells.len();
        let record = header.record(line.number, line.cells, has_too_many);
        records.rows.push(Record { url: Err(Reason::AboveHeader), ..record });
    }

    let mut rows = sheet.rows(&header.line, true);
    while let Some(row) = rows.next_row()? {
        let mut cells = row.cells();
        if row.is_comment() {
            if let Some(first) = cells.first_mut() {
                *first = first.replacen('#', "", 1).trim().into();
            }
            if !header.has_url(&cells) {
                continue;
            }
            if !options.include_commented {
                Reason::Commented.skip(row.line, &mut records.skipped);
                continue;
            }
        }

        if row.lacks_line_end {
            let last = cells.len().saturating_sub(1);
            records.last_row_columns = Some(last);
            records.last_column = Some(header.column(last));
        }
        records.rows.push(header.record(row.line, cells, row.has_extra_cells));
    }

    Ok(Some(records))
}

impl Header {
    fn has_url(&self, cells: &[String]) -> bool {
        cells.get(self.url_column).is_some_and(|cell| is_url(cell))
    }

    fn column(&self, position: usize) -> Column {
        match position.cmp(&self.url_column) {
            Ordering::Less => Column::Further(position),
            Ordering::Equal => Column::Url,
            Ordering::Greater => Column::Further(position - 1),
        }
    }

    fn record(&self, line: usize, mut cells: Vec<String>, has_too_many: bool) -> Record {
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
fn find_header(text: &str, lines: &[Line], options: &ReadingOptions) -> Result<Option<Header>, Failure> {
    // The header of an empty list is its last line.
    let last_line = (1_usize..).zip(text.lines()).filter(|(_, line)| line.contains(char::is_alphanumeric)).last();
    let empty_header = last_line.filter(|_| !text.contains("://")).map(|(number, _)| number);

    let mut best: Option<(_, &Line, usize)> = None;
    for line in lines.iter().filter(|line| !line.cells.iter().any(|cell| cell.contains("://"))) {
        for (url_column, name) in line.cells.iter().enumerate() {
            let Some(rank) = url_rank(name, options) else { continue };
            let below = lines.iter().filter(|row| row.separator == line.separator && row.number > line.number);
            let cells = below.filter_map(|row| row.cells.get(url_column));
            let urls = cells.filter(|cell| is_url(cell.trim_start_matches('#'))).count();

            let score = (Reverse(rank), urls, line.number);
            let is_header = urls > 0 || empty_header == Some(line.number);
            if is_header && best.as_ref().is_none_or(|(other, _, _)| score > *other) {
                best = Some((score, line, url_column));
            }
        }
    }

    let Some((_, line, url_column)) = best else {
        return match SEPARATORS.into_iter().find_map(|separator| columns_with_urls(lines, separator)) {
            Some(names) => Err(no_url_column(&names, options)),
            None => Ok(None),
        };
    };

    let wanted = line.cells.get(url_column).map(|name| key(name)).unwrap_or_default();
    if line.cells.iter().filter(|name| key(name) == wanted).count() > 1 {
        return Err(repeated_column(&wanted));
    }
    Ok(Some(Header { line: line.clone(), url_column }))
}

/// The names above the first URLs of a table; `None` if the line above them is no header.
fn columns_with_urls(lines: &[Line], separator: char) -> Option<Vec<&str>> {
    let lines: Vec<&Line> = lines.iter().filter(|line| line.separator == separator).collect();
    let first = lines.iter().position(|line| line.cells.iter().any(|cell| is_url(cell)))?;
    let (header, row) = (*lines.get(first.checked_sub(1)?)?, *lines.get(first)?);
    let with_urls = header.cells.iter().zip(&row.cells).filter(|(name, cell)| is_url(cell) && !name.is_empty());
    let with_urls: Vec<&str> = with_urls.map(|(name, _)| name.as_str()).collect();

    if header.cells.len() < row.cells.len() || header.is_comment() || with_urls.is_empty() {
        return None;
    }
    Some(with_urls)
}
