//! Reads a trace as a table. It adds the file's name to errors, and leaves out comments and annotations.

use std::io::BufReader;
use std::path::Path;

use commands::failure::Failure;
use commands::files::TextStream;
use commands::spreadsheet::{self, EXTRA_CELLS_HINT, TableError};
pub use commands::spreadsheet::{Line, Row};

/// The rows in which InfluxDB 2 describes the columns of a table.
const ANNOTATIONS: [&str; 3] = ["#group", "#datatype", "#default"];

pub struct Sheet {
    location: String,
    table: spreadsheet::Sheet<BufReader<TextStream>>,
}

impl Sheet {
    pub fn open(source: TextStream, path: &Path) -> Result<Self, Failure> {
        let location = path.display().to_string();
        let table = spreadsheet::Sheet::open(BufReader::new(source)).map_err(|error| unreadable(&error, &location))?;
        Ok(Self { location, table })
    }

    pub fn location(&self) -> &str {
        &self.location
    }

    pub const fn table(&self) -> &spreadsheet::Sheet<BufReader<TextStream>> {
        &self.table
    }

    /// The lines that can be the header or the first row.
    pub fn lines(&self) -> impl Iterator<Item = Line> {
        self.table.lines().filter(|line| line.cells.first().is_none_or(|cell| !ANNOTATIONS.contains(&cell.as_str())))
    }

    /// Passes each row with data to `take`, and adds the line to its error. A file without such rows is an error.
    /// `first` is the header, or else the first row.
    pub fn for_each_row(
        self,
        first: &Line,
        is_header: bool,
        mut take: impl FnMut(&Row<'_>) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let Self { location, table } = self;
        let mut rows = table.rows(first, is_header);
        let mut has_rows = false;

        while let Some(row) = rows.next_row().map_err(|error| unreadable(&error, &location))? {
            if is_comment(&row) {
                continue;
            }

            let taken = if row.has_extra_cells {
                let model = if is_header { "the header" } else { "the first row" };
                let message = format!("the row has {} cells, but {model} has {}", row.cells().len(), first.cells.len());
                Err(Failure::new(message, EXTRA_CELLS_HINT))
            } else {
                take(&row)
            };
            taken.map_err(|failure| failure.at(format!("{location}:{}", row.line)))?;
            has_rows = true;
        }

        if !has_rows {
            return Err(Failure::new("the file has no rows below its header", "export it again").at(location));
        }
        Ok(())
    }
}

/// A node may have a name such as `#1`, so a row with further values is a comment only if a space follows the `#`.
fn is_comment(row: &Row<'_>) -> bool {
    let first = row.cell(0);
    first.starts_with("# ")
        || ANNOTATIONS.contains(&first)
        || first.starts_with('#') && row.cells().iter().skip(1).all(String::is_empty)
}

fn unreadable(error: &TableError, location: &str) -> Failure {
    error.failure().at(format!("{location}:{}", error.line))
}
