//! Finds the header of a large CSV file, and passes on its rows one at a time.

use std::path::Path;

use commands::failure::Failure;
use commands::files::read_text;
use csv::{ReaderBuilder, StringRecord};

use crate::spreadsheet::{SEPARATORS, split};

/// Maximum size of a file: about 30 million checks.
const FILE_BYTES: u64 = 1 << 30;
/// The header must be among this many lines. Titles and comments may precede it.
const HEADER_LINES: usize = 50;

pub struct Sheet {
    location: String,
    text: String,
    separator: char,
    header: Vec<String>,
    /// The position in `text` after the header.
    body: usize,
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
    /// Opens a file. Its header is the first line that `understand` accepts.
    pub fn open<T>(path: &Path, understand: impl Fn(&[String]) -> Option<T>, hint: &str) -> Result<(Self, T), Failure> {
        let mut text = read_text(path, "the trace", FILE_BYTES, "name a CSV file of at most 1 GiB")?;
        if !text.contains('\n') {
            text = text.replace('\r', "\n");
        }
        let (location, mut body) = (path.display().to_string(), 0);
        let found = text.split_inclusive('\n').take(HEADER_LINES).find_map(|line| {
            body += line.len();
            let splits =
                SEPARATORS.into_iter().chain(['|']).filter_map(|mark| Some((mark, split(line.trim_end(), mark).ok()?)));
            let headers = splits.filter_map(|(separator, cells)| Some((understand(&cells)?, separator, cells)));
            headers.max_by_key(|(_, _, cells)| cells.len())
        });
        match found {
            Some((columns, separator, header)) => Ok((Self { location, text, separator, header, body }, columns)),
            None => Err(Failure::new("the file has no header with known columns", hint).at(location)),
        }
    }

    /// Passes each row with data to `take`, and adds the line to its error. A file without such rows is an error.
    pub fn for_each_row(&self, mut take: impl FnMut(&Row<'_>) -> Result<(), Failure>) -> Result<(), Failure> {
        let body = self.text.as_bytes().get(self.body..).unwrap_or_default();
        let mut reader =
            ReaderBuilder::new().has_headers(false).flexible(true).delimiter(self.separator as u8).from_reader(body);
        let (mut record, mut has_rows) = (StringRecord::new(), false);
        loop {
            let start = self.body + reader.position().byte() as usize;
            let at_line = |failure: Failure| failure.at(format!("{}:{}", self.location, self.line_at(start)));
            if !reader.read_record(&mut record).map_err(|error| at_line(Failure::plain(error.to_string())))? {
                break;
            }
            let row = Row(&record);
            let filled = (0..record.len()).rfind(|at| !row.cell(*at).is_empty()).map_or(0, |last| last + 1);
            let is_comment = row.cell(0).starts_with("# ") || filled == 1 && row.cell(0).starts_with('#');
            let is_header = self.header.iter().enumerate().all(|(at, name)| row.cell(at) == name);
            if filled == 0 || is_comment || is_header {
                continue;
            }
            if filled > self.header.len() {
                let message = format!("the row has {filled} cells, but the header has {}", self.header.len());
                return Err(at_line(Failure::new(message, "put text that contains the separator in quotes")));
            }
            take(&row).map_err(at_line)?;
            has_rows = true;
        }
        if !has_rows {
            return Err(Failure::new("the file has no rows below its header", "export it again").at(&self.location));
        }
        Ok(())
    }

    /// The number of the first line with content from this position on.
    fn line_at(&self, position: usize) -> usize {
        let passed = self.text.bytes().enumerate().take_while(|(at, byte)| *at < position || b"\r\n".contains(byte));
        passed.filter(|(_, byte)| *byte == b'\n').count() + 1
    }
}
