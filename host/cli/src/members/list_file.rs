//! Reads a list of services from a file: a table or JSON with a column of URLs, or lines of URLs.
//!
//! Invariant: a line that may be a row is either read, or counted as skipped. A file of another form is refused, because
//! its URLs may be those of something else, such as sponsors. The kernel decides which URLs become members.

mod columns;
mod hosts;
mod json;
mod lines;
mod skipped;
mod table;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::Path;

use api::sentences::Sentence as _;
use clap::Args;
use commands::failure::Failure;
use commands::files::read_text;
use commands::spreadsheet::{ambiguous_weight, begins_with_formula_error, json_without_first_comments, without_fences};
use kernel::base::text::trim_copied;
use kernel::model::checks::Endpoint;
use kernel::model::members::ListRow;
use kernel::model::members::labels::WEIGHT;
use kernel::rules::members::list::rows::{InputRow, has_unchecked_scheme, intended_place, prepare};

use self::skipped::Reason;

pub use self::hosts::ascii_host_hint;
pub use self::skipped::unusable_rows;
pub use commands::skipped_lines::SkippedLines;

pub use self::columns::names;

/// Maximum size of a file, which is also that of a request that syncs a list.
const FILE_BYTES: u64 = 32 << 20;
const FORMS: &str = "use CSV or JSON with a column `url`, or one URL per line, such as https://mirror.example.org/debian or \
     ntp://time.example.org";

/// The options that say how to read a list.
#[derive(Clone, Debug, Default, Args)]
pub struct ReadingOptions {
    /// The column with the URLs; the default is `url`, or one with a similar name
    #[arg(long, value_name = "COLUMN")]
    url_column: Option<String>,
    /// Also read URLs that are commented out, as in Arch's mirrorlist
    #[arg(long)]
    include_commented: bool,
}

/// The options that say what the other columns mean.
#[derive(Clone, Debug, Default, Args)]
pub struct ColumnOptions {
    /// The column that identifies a member when its URL changes, or `none`; the default is `id`
    #[arg(long, value_name = "COLUMN")]
    id_column: Option<String>,
    /// The columns that become labels, each as COLUMN or KEY=COLUMN, or `none`; later syncs keep them
    #[arg(long, value_name = "COLUMNS", value_delimiter = ',')]
    labels: Vec<String>,
}

impl ColumnOptions {
    /// Only the URLs are read.
    pub fn none() -> Self {
        Self { id_column: Some(columns::NONE.into()), labels: vec![columns::NONE.into()] }
    }

    /// Whether the user has chosen the labels. Otherwise the list keeps those that it has.
    pub const fn has_labels(&self) -> bool {
        !self.labels.is_empty()
    }
}

/// A file whose rows are read, but whose further columns have no meaning yet. That depends on the list in the cluster.
pub struct ListSource {
    location: String,
    records: Records,
}

impl ListSource {
    pub fn read(file: &Path, reading: &ReadingOptions) -> Result<Self, Failure> {
        let text = read_text(file, "the list", FILE_BYTES, FORMS)?;
        let location = file.display().to_string();
        let records = read_records(&text, reading).map_err(|failure| failure.at(&location))?;
        Ok(Self { location, records })
    }

    /// `chosen_labels` has the keys of the labels that the list has from earlier syncs, or that a policy reads.
    pub fn into_list(self, options: &ColumnOptions, chosen_labels: &BTreeSet<String>) -> Result<ListFile, Failure> {
        ListFile::of(self.records, options, chosen_labels).map_err(|failure| failure.at(self.location))
    }
}

/// What a file contains.
#[derive(Debug, Default)]
pub struct ListFile {
    pub rows: Vec<InputRow>,
    /// The line at which each row begins, from 1.
    lines: Vec<usize>,
    pub skipped: SkippedLines,
    /// The possible ids of the rows that cannot be read, and the places of their URLs, which a super takes in place of
    /// ids. A sync must not drop their members.
    pub unreadable_ids: Vec<String>,
    /// The keys of the labels that the rows can have.
    pub label_keys: Vec<String>,
    /// The keys for which the last row has no cell, if the file ends within that row.
    pub cut_off_keys: Vec<String>,
    /// The cell of the last row in which the file ends; `None` if a line end follows that row.
    pub last_cell: Option<LastCell>,
    /// What the reader has left out besides rows, and how to change that.
    pub notes: Vec<String>,
}

/// The meaning of a cell that may be cut off.
#[derive(Debug, PartialEq, Eq)]
pub enum LastCell {
    Url,
    Id,
    /// With its key.
    Label(String),
}

impl ListFile {
    fn of(records: Records, options: &ColumnOptions, chosen_labels: &BTreeSet<String>) -> Result<Self, Failure> {
        let layout = columns::Layout::choose(&records, options, chosen_labels)?;
        let Records { rows, skipped, mut notes, last_row_columns, last_column, .. } = records;
        notes.extend(layout.notes.iter().cloned());
        let mut list = Self { skipped, notes, label_keys: layout.label_keys(), ..Self::default() };
        if let Some(columns) = last_row_columns {
            list.cut_off_keys = layout.keys_from(columns);
        }

        let last_line = rows.last().map(|record| record.line);
        let mut first_cut = None;
        for record in rows {
            let is_active = layout.is_active(&record);
            if is_active == Some(false) {
                Reason::Inactive.skip(record.line, &mut list.skipped);
                continue;
            }

            let id = layout.id(&record);
            let url = match usable_url(&record, id.as_deref(), is_active) {
                Ok(url) => url,
                Err(reason) => {
                    reason.skip(record.line, &mut list.skipped);
                    if !reason.is_intended() {
                        list.keep_members(&layout, &record);
                    }
                    continue;
                }
            };

            if Endpoint::parse_url(url, "").is_err() && !has_unchecked_scheme(url) {
                list.keep_members(&layout, &record);
            }

            if record.url.as_deref() != Ok(url) {
                first_cut.get_or_insert(record.line);
            }
            list.lines.push(record.line);
            list.rows.push(InputRow { url: url.into(), id, labels: layout.labels(&record) });
        }

        if list.lines.last().copied() == last_line {
            list.last_cell = last_column.and_then(|column| layout.meaning(column));
        }
        if let Some(line) = first_cut {
            list.notes.push(format!(
                "each URL is cut off at its first variable, as in line {line}; if the service needs that part, write its value"
            ));
        }
        Ok(list)
    }

    /// An unreadable row keeps each member whose id or URL it contains.
    fn keep_members(&mut self, layout: &columns::Layout, record: &Record) {
        let words = record.text.split(lines::ends_url);
        let places = words.filter_map(|word| intended_place(without_variables(trim_copied(word)).ok()?));
        self.unreadable_ids.extend(layout.possible_ids(record).into_iter().chain(places));
    }

    /// The first value that a row has for a label.
    pub fn first_value(&self, key: &str) -> Option<&str> {
        let mut labels = self.rows.iter().flat_map(|row| &row.labels);
        labels.find(|(own, _)| own == key).map(|(_, value)| value.as_str())
    }

    /// The line of the row with this index.
    pub fn line(&self, row: usize) -> usize {
        self.lines.get(row).copied().unwrap_or_default()
    }

    /// Counts a row that the kernel has skipped. Only the reader can say how to write an international host, or a weight.
    pub fn add_skipped_row(&self, skipped: &mut SkippedLines, row: usize, code: &str, text: &str) {
        let hint = self.rows.get(row).and_then(|row| match code {
            "bad_url" => ascii_host_hint(&row.url),
            "bad_label" => row.labels.iter().find(|(key, _)| key == WEIGHT).and_then(|(_, it)| ambiguous_weight(it)),
            _ => None,
        });
        skipped.add(code, hint.as_deref().unwrap_or(text), self.line(row));
    }

    /// The rows that a super would accept for an empty cluster, with their lines. The others count as skipped.
    pub fn into_members(mut self) -> (Vec<(usize, ListRow)>, SkippedLines) {
        let prepared = prepare(&self.rows);
        let mut skipped = std::mem::take(&mut self.skipped);
        for (row, skip) in prepared.skipped {
            self.add_skipped_row(&mut skipped, row, skip.code(), &skip.sentence());
        }
        (prepared.rows.into_iter().map(|(at, row)| (self.line(at), row)).collect(), skipped)
    }
}

/// The rows of a file of any form, before their columns have a meaning.
#[derive(Debug, Default)]
struct Records {
    /// The names of the columns besides that of the URLs, as the file writes them.
    columns: Vec<String>,
    /// The columns in which a row has an object, which is no value of a label.
    nested_columns: BTreeSet<usize>,
    rows: Vec<Record>,
    /// Number of further columns that a table's last row reaches; `None` if a line end shows that the row is complete.
    last_row_columns: Option<usize>,
    /// The column of the last row's last cell; `None` if a line end shows that the cell is complete.
    last_column: Option<Column>,
    skipped: SkippedLines,
    notes: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
enum Column {
    Url,
    /// An index in [`Records::columns`].
    Further(usize),
}

#[derive(Debug)]
struct Record {
    line: usize,
    /// All that the row contains, in whichever column.
    text: String,
    url: Result<String, Reason>,
    /// The cells that have a value, each with its index in [`Records::columns`].
    cells: Vec<(usize, String)>,
    /// All values of an unreadable row whose cells may be in the wrong columns. Empty for other rows.
    shifted_cells: Vec<String>,
}

fn read_records(text: &str, options: &ReadingOptions) -> Result<Records, Failure> {
    let records = read_any_form(&without_fences(text), options)?;
    if records.rows.iter().all(|record| record.url.is_err()) && Reason::Commented.is_in(&records.skipped) {
        return Err(Failure::new("every URL in the file is commented out", "to read them, add --include-commented"));
    }
    Ok(records)
}

fn read_any_form(text: &str, options: &ReadingOptions) -> Result<Records, Failure> {
    if text.trim_start().starts_with('<') && !text.lines().any(lines::is_url_in_brackets) {
        let hint = format!(
            "extract its URLs first, and check that they are only those of the services. For Gentoo's distfiles.xml:\n{}",
            lines::GENTOO_RECIPE
        );
        return Err(Failure::new("this is XML or HTML, and not a list of URLs", hint));
    }

    if let Some(json) = json_without_first_comments(text) {
        return json::read(&json, options);
    }
    match table::read(text, options)? {
        Some(records) => Ok(records),
        None => lines::read(text, options),
    }
}

/// The URL of a row that is not switched off, unless the reader finds a mistake in the row.
fn usable_url<'a>(record: &'a Record, id: Option<&str>, is_active: Option<bool>) -> Result<&'a str, Reason> {
    let url = without_variables(record.url.as_deref().map_err(|reason| *reason)?)?;
    if has_unchecked_scheme(url) {
        Ok(url)
    } else if is_active.is_none() {
        Err(Reason::UnknownSwitch)
    } else if id.is_some_and(begins_with_formula_error) {
        Err(Reason::FormulaError)
    } else {
        Ok(url)
    }
}

/// Cuts a URL at its first variable, such as pacman's `$repo`.
fn without_variables(url: &str) -> Result<&str, Reason> {
    match url.split_once('$').filter(|_| !has_unchecked_scheme(url)) {
        None => Ok(url),
        Some((prefix, _)) if prefix.ends_with('/') => Ok(prefix),
        Some(_) => Err(Reason::Variable),
    }
}
