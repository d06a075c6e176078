//! Reads tables that people type or export from a spreadsheet program.
//!
//! Depending on the region, such programs separate columns with commas, semicolons or tabs, and group the digits of
//! numbers with commas, points, spaces or apostrophes. A table is read if it has only one meaning. Otherwise the
//! problem names the line, and how to write it.

use std::cmp::Reverse;

use csv::{ReaderBuilder, StringRecord};
use kernel::base::decimal::{Decimal, is_mark};
use serde_json::value::RawValue;

use crate::files::unify_line_ends;

/// Separators of columns; if several are equally likely, the last one.
pub const SEPARATORS: [char; 3] = ['\t', ';', ','];

/// Why a line of a table cannot be read. `columns` lists the requested columns.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LineError {
    #[error("`{0}` cannot separate columns")]
    InvalidSeparator(char),
    /// The message of the CSV reader, whose error can be neither cloned nor compared.
    #[error("{0}")]
    Csv(String),
    #[error("a quote is not closed on this line")]
    UnclosedQuote,
    #[error("the header has no column `{name}`; the columns are {columns}")]
    MissingColumn { name: String, columns: String },
    #[error("unknown column `{name}`: delete it; the columns are {columns}")]
    UnknownColumn { name: String, columns: String },
    #[error("the header has a column twice; the columns are {columns}")]
    RepeatedColumn { columns: String },
    #[error("this line is above the header: delete it if it is a title, otherwise move it")]
    AboveHeader,
    #[error(
        "this line begins with `#` like a comment, but has the columns of a row: delete the line, or correct its first \
         cell"
    )]
    CommentOrRow,
    #[error("expected {expected} columns ({columns}), found {found}; {}", separator_hint(*.found, *.separator))]
    CellCount { expected: usize, found: usize, columns: String, separator: char },
}

fn separator_hint(cells: usize, separator: char) -> String {
    match (cells, separator) {
        (1, _) => "separate them with commas, semicolons or tabs".into(),
        (_, '\t') => "put text with tabs in quotes".into(),
        (_, separator) => format!("put text with `{separator}` in quotes"),
    }
}

/// Why a text is not read as a whole number. The message begins with the text.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum NumberError {
    #[error("`{0}` is not a whole number")]
    Malformed(String),
    #[error("`{0}` is not a whole number: it has a fraction")]
    Fraction(String),
    #[error("`{0}` was shortened by a spreadsheet program: format the column as a whole number")]
    Exponent(String),
    #[error("`{text}` can be {digits} or a fraction: write it without `{mark}`")]
    Ambiguous { text: String, digits: String, mark: char },
}

/// A table with `N` columns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table<const N: usize> {
    /// The number of each line, from 1, with its cells in the order of the requested columns, or its problem. Lines
    /// without content, comments and the header are left out.
    pub rows: Vec<(usize, Result<[String; N], LineError>)>,
}

impl<const N: usize> Table<N> {
    /// Reads a table. Its header may have the columns in any order. Without a header, they have the order of `columns`,
    /// whose names are in lower case.
    pub fn read(text: &str, columns: [&str; N]) -> Self {
        let text = unify_line_ends(text);
        let mut lines = non_blank_lines(&text);

        let separators = match take_declared_separator(&mut lines) {
            Some(separator) => vec![separator],
            None => SEPARATORS.to_vec(),
        };
        lines.retain(|line| !is_comment(line.text, &separators, N));

        let first_line = lines.first().map_or("", |line| line.text);
        let splits = separators.into_iter().map(|separator| SplitLines::new(&lines, separator, &columns));
        // A text cell can contain other separators, but rarely in the first column.
        let best = splits.max_by_key(|split| {
            let position = first_line.find(split.separator).unwrap_or(usize::MAX);
            (split.header.is_some(), split.complete_rows, Reverse(position))
        });
        best.map_or_else(|| Self { rows: Vec::new() }, |split| split.arrange(&columns))
    }
}

struct Line<'a> {
    /// From 1.
    number: usize,
    text: &'a str,
}

fn non_blank_lines(text: &str) -> Vec<Line<'_>> {
    let lines = (1..).zip(text.lines()).map(|(number, text)| Line { number, text });
    lines.filter(|line| !line.text.trim().is_empty()).collect()
}

/// The first line may declare the separator, as Excel understands it: `sep=;`. Removes such a line.
fn take_declared_separator(lines: &mut Vec<Line<'_>>) -> Option<char> {
    let first = lines.iter().position(|line| !line.text.trim_start().starts_with('#'))?;
    let declaration = lines.get(first)?.text.trim_matches('"');
    let separator = declaration.strip_prefix("sep=")?.chars().next()?;

    lines.remove(first);
    Some(separator)
}

/// Whether a line begins with `#`, and is not a row with any of the separators.
fn is_comment(line: &str, separators: &[char], columns: usize) -> bool {
    if !line.trim_start().starts_with('#') {
        return false;
    }

    !separators.iter().any(|separator| {
        let cells = line.split(*separator).map(|cell| cell.trim().trim_matches('"'));
        is_row(cells, columns)
    })
}

type Cells = Result<Vec<String>, LineError>;

/// The lines of a table, split at one of the possible separators.
struct SplitLines<const N: usize> {
    separator: char,
    rows: Vec<Row>,
    header: Option<Header<N>>,
    /// Number of rows that have exactly `N` columns.
    complete_rows: usize,
}

struct Row {
    /// The number of the line, from 1.
    line: usize,
    cells: Cells,
}

struct Header<const N: usize> {
    /// The index of the header among the rows.
    index: usize,
    /// The position of each column, or the header's problem.
    order: Result<[usize; N], LineError>,
}

impl<const N: usize> SplitLines<N> {
    fn new(lines: &[Line<'_>], separator: char, columns: &[&str; N]) -> Self {
        let rows: Vec<Row> = lines
            .iter()
            .map(|line| Row { line: line.number, cells: split(line.text, separator) })
            .filter(|row| row.cells.as_ref().map_or(true, |cells| has_content(cells, N)))
            .collect();

        let header = rows.iter().enumerate().find_map(|(index, row)| {
            let order = header_order(row.cells.as_ref().ok()?, columns)?;
            Some(Header { index, order })
        });

        let readable_rows = rows.iter().filter_map(|row| row.cells.as_ref().ok());
        let complete_rows = readable_rows.filter(|cells| has_exact_columns(cells, N)).count();
        Self { separator, rows, header, complete_rows }
    }

    /// Brings the cells of each row into the order of the columns.
    fn arrange(self, columns: &[&str; N]) -> Table<N> {
        let Self { separator, rows, header, .. } = self;
        let header_at = header.as_ref().map(|header| header.index);
        let header_row = header_at.and_then(|at| rows.get(at));

        let order = match header.map(|header| header.order) {
            Some(Ok(order)) => order,
            Some(Err(problem)) => {
                let line = header_row.map_or(1, |row| row.line);
                return Table { rows: vec![(line, Err(problem))] };
            }
            None => std::array::from_fn(|at| at),
        };

        let header_cells = header_row.map(|row| row.cells.clone());
        let mut arranged = Vec::with_capacity(rows.len());
        for (at, Row { line, cells }) in rows.into_iter().enumerate() {
            // A header may be repeated, for example on each page.
            if header_cells.as_ref() == Some(&cells) {
                continue;
            }
            if header_at.is_some_and(|header| at < header) {
                if !is_title(&cells) {
                    arranged.push((line, Err(LineError::AboveHeader)));
                }
                continue;
            }
            arranged.push((line, cells.and_then(|cells| pick(cells, order, columns, separator))));
        }

        Table { rows: arranged }
    }
}

/// Spreadsheet programs write empty rows as `,,,`, and put a comment with a comma in quotes.
fn has_content(cells: &[String], columns: usize) -> bool {
    let is_comment = begins_with_hash(cells) && !is_row(cells.iter().map(String::as_str), columns);
    !is_comment && cells.iter().any(|cell| !cell.is_empty())
}

/// Whether a row has this number of cells, apart from empty ones at its end.
fn has_exact_columns(cells: &[String], columns: usize) -> bool {
    cells.len() >= columns && cells.iter().skip(columns).all(String::is_empty)
}

/// The position of each column if the cells are a header. An incomplete header is a problem: its table could be misread.
fn header_order<const N: usize>(cells: &[String], columns: &[&str; N]) -> Option<Result<[usize; N], LineError>> {
    let names: Vec<String> = cells.iter().map(|cell| cell.to_lowercase()).collect();
    let positions = columns.map(|column| names.iter().position(|name| name == column));
    let known = positions.iter().flatten().count();
    if known < N && (known < 2 || names.iter().any(|name| begins_with_digit(name))) {
        return None;
    }

    let expected = columns.join(", ");
    if let Some((column, _)) = columns.iter().zip(&positions).find(|(_, position)| position.is_none()) {
        return Some(Err(LineError::MissingColumn { name: (*column).into(), columns: expected }));
    }
    if let Some(unknown) = names.iter().find(|name| !name.is_empty() && !columns.contains(&name.as_str())) {
        return Some(Err(LineError::UnknownColumn { name: unknown.clone(), columns: expected }));
    }
    if names.iter().filter(|name| !name.is_empty()).count() > N {
        return Some(Err(LineError::RepeatedColumn { columns: expected }));
    }

    Some(Ok(positions.map(Option::unwrap_or_default)))
}

/// Whether a line above the header is a title: a single cell, or several without a number.
fn is_title(cells: &Cells) -> bool {
    cells.as_ref().is_ok_and(|cells| {
        cells.iter().filter(|cell| !cell.is_empty()).count() <= 1 || !cells.iter().any(|cell| begins_with_digit(cell))
    })
}

fn begins_with_digit(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_digit())
}

fn begins_with_hash(cells: &[String]) -> bool {
    cells.first().is_some_and(|cell| cell.starts_with('#'))
}

/// Whether a line that begins with `#` is a row and no comment: it has all columns, and a number or a failed formula
/// (`#N/A`) after the first. Its first cell can be a failed formula too, or a reason such as `#812 outage`.
fn is_row<'a>(cells: impl Iterator<Item = &'a str> + Clone, columns: usize) -> bool {
    cells.clone().count() >= columns && cells.skip(1).any(|cell| is_number(cell) || cell.starts_with('#'))
}

fn is_number(cell: &str) -> bool {
    begins_with_digit(cell) && cell.chars().all(|c| c.is_ascii_digit() || is_mark(c))
}

/// Picks the cells of the columns. Other cells must be empty.
fn pick<const N: usize>(
    mut cells: Vec<String>,
    order: [usize; N],
    columns: &[&str; N],
    separator: char,
) -> Result<[String; N], LineError> {
    if begins_with_hash(&cells) {
        return Err(LineError::CommentOrRow);
    }

    let is_complete = order.iter().all(|at| *at < cells.len());
    let has_others = cells.iter().enumerate().any(|(at, cell)| !cell.is_empty() && !order.contains(&at));
    if is_complete && !has_others {
        return Ok(order.map(|at| cells.get_mut(at).map(std::mem::take).unwrap_or_default()));
    }
    Err(LineError::CellCount { expected: N, found: cells.len(), columns: columns.join(", "), separator })
}

/// Splits a line into its cells.
pub fn split(line: &str, separator: char) -> Cells {
    let delimiter = u8::try_from(separator).map_err(|_| LineError::InvalidSeparator(separator))?;
    // Setting up the CSV reader takes far longer than most lines.
    if !line.is_empty() && !line.contains(['"', '\r', '\n', '\u{feff}']) {
        return Ok(line.split(separator).map(|cell| cell.trim().into()).collect());
    }

    let line = format!("{}\n", trim_before_quotes(line, separator));
    let mut cells = StringRecord::new();
    let mut reader = ReaderBuilder::new().has_headers(false).delimiter(delimiter).from_reader(line.as_bytes());
    reader.read_record(&mut cells).map_err(|error| LineError::Csv(error.to_string()))?;
    if cells.iter().any(|cell| cell.contains('\n')) {
        return Err(LineError::UnclosedQuote);
    }
    Ok(cells.iter().map(|cell| cell.trim().into()).collect())
}

/// Removes spaces between a separator and the quote that opens a cell. People write such spaces, but CSV does not allow
/// them.
fn trim_before_quotes(line: &str, separator: char) -> String {
    let parts = line.split('"').enumerate().map(|(at, part)| {
        let trimmed = part.trim_end_matches(|c: char| c.is_whitespace() && c != separator);
        // Every second part is outside quotes.
        if at % 2 == 0 && (trimmed.is_empty() || trimmed.ends_with(separator)) { trimmed } else { part }
    });
    parts.collect::<Vec<_>>().join("\"")
}

/// A column's name as the key of a label: `Country Code` and `countryCode` give `country_code`.
pub fn key(name: &str) -> String {
    let mut spaced = String::new();
    let mut follows_lower_case = false;
    for c in name.chars() {
        if c.is_uppercase() && follows_lower_case {
            spaced.push(' ');
        }
        spaced.push(if c.is_alphanumeric() { c } else { ' ' });
        follows_lower_case = c.is_lowercase();
    }

    spaced.to_lowercase().split_whitespace().collect::<Vec<_>>().join("_")
}

/// Whether a cell has an e-mail address, which must not become public.
pub fn has_mail_address(text: &str) -> bool {
    text.split_whitespace()
        .filter_map(|word| word.split_once('@'))
        .any(|(user, domain)| !user.is_empty() && domain.contains('.'))
}

/// Reads a whole number, whose digits may be grouped: `1000`, `1 000`, `1'000`, `1.000.000`, `1,250.00`.
///
/// `1.250` and `1,250` are rejected, because they are 1250 in some regions and a fraction in others. The separator of
/// the columns does not tell: some programs write decimal commas in quotes between commas.
pub fn whole_number(text: &str) -> Result<i128, NumberError> {
    let number = match ['.', ','].map(|mark| Decimal::parse(text, mark)) {
        [Some(with_point), Some(with_comma)] if with_point != with_comma => {
            let mark = if text.contains('.') { '.' } else { ',' };
            return Err(NumberError::Ambiguous { text: text.into(), digits: text.trim().replace(mark, ""), mark });
        }
        [Some(number), _] | [_, Some(number)] => number,
        [None, None] => return Err(NumberError::Malformed(text.into())),
    };

    if number.has_exponent {
        return Err(NumberError::Exponent(text.into()));
    }
    if number.billionths > 0 {
        return Err(NumberError::Fraction(text.into()));
    }
    number.whole.ok_or_else(|| NumberError::Malformed(text.into()))
}

/// A value of JSON as a cell of a table; `None` if it has an object. A number keeps its digits: the release 1.10 is not 1.1.
pub fn json_cell(value: &RawValue) -> Option<String> {
    let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(value.get()) else {
        return json_item_text(value);
    };

    let texts: Option<Vec<String>> = items.into_iter().map(json_item_text).collect();
    Some(texts?.join(","))
}

/// A single value of JSON, or an item of a list, as text; `None` for an object.
fn json_item_text(value: &RawValue) -> Option<String> {
    match value.get() {
        "null" => Some(String::new()),
        text if text.starts_with('"') => Some(serde_json::from_str::<String>(text).ok()?.trim().into()),
        text if text.starts_with('{') => None,
        text => Some(text.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rows as text, or their problems.
    fn read(text: &str) -> Vec<String> {
        let rows = Table::read(text, ["node", "points", "reason"]).rows.into_iter();
        rows.map(|(line, cells)| match cells {
            Ok(cells) => format!("{line} {}", cells.join("|")),
            Err(problem) => format!("{line} {problem}"),
        })
        .collect()
    }

    #[test]
    fn tables_of_spreadsheet_programs_are_read_as_meant() {
        for text in [
            "node,points,reason\na,1,x\nb,2,\"y, z\"\n",
            "node;points;reason\r\na;1;x\r\nb;2;y, z\r\n",
            "node\tpoints\treason\na\t1\tx\nb\t2\t\"y, z\"\n",
            "\"Node\",\"POINTS\",\"Reason\"\n\"a\",\"1\",\"x\"\n\"b\",\"2\",\"y, z\"",
            "reason;node;points\nx;a;1\ny, z;b;2\n",
            "node,points,reason,,\na,1,x,,\nb,2,\"y, z\",,\n,,,,\n",
            "Node, Points , Reason\n a\u{a0}, 1 , x\nb,2, \"y, z\"\n",
            "node,points,reason\ra,1,x\rb,2,\"y, z\"\r",
        ] {
            assert_eq!(read(text), ["2 a|1|x", "3 b|2|y, z"], "{text:?}");
        }

        assert_eq!(read("a;1;one, two, three\n"), ["1 a|1|one, two, three"], "the first separator is the one");
        assert_eq!(read("sep=|\na|1|x;y,z\n"), ["2 a|1|x;y,z"]);
    }

    #[test]
    fn titles_comments_empty_rows_and_repeated_headers_are_skipped() {
        let text = "Payments of March,,\n,,\n\"# by hand, checked\",,\nnode,points,reason\na,1,x\n,,\n\nnode,points,reason\nb,2,y\n";
        assert_eq!(read(text), ["5 a|1|x", "9 b|2|y"]);
        assert_eq!(read("# why\n\n"), [""; 0]);
        assert_eq!(read("# by \"hand, in March, 3 nodes\nsep=;\n#b\na;1;x\n"), ["4 a|1|x"]);
    }

    #[test]
    fn lines_that_could_be_misread_are_problems() {
        for (text, problem) in [
            ("a,1,x,y", "1 expected 3 columns (node, points, reason), found 4; put text with `,` in quotes"),
            (
                "a 1 x",
                "1 expected 3 columns (node, points, reason), found 1; separate them with commas, semicolons or tabs",
            ),
            ("a,1,\"x", "1 a quote is not closed on this line"),
            ("node,points,why\na,1,x", "1 the header has no column `reason`; the columns are node, points, reason"),
            (
                "node,points,paid,reason\na,1,yes,x",
                "1 unknown column `paid`: delete it; the columns are node, points, reason",
            ),
            (
                "node,points,points,reason\na,1,2,x",
                "1 the header has a column twice; the columns are node, points, reason",
            ),
            (
                "a,1,x\nnode,points,reason",
                "1 this line is above the header: delete it if it is a title, otherwise move it",
            ),
        ] {
            assert_eq!(read(text), [problem], "{text}");
        }

        assert_eq!(read("node,points,reason\na,1\nb,2,x,y\nc,3,z").len(), 3);
    }

    #[test]
    fn a_row_that_begins_with_a_hash_is_not_skipped_as_a_comment() {
        let problem = "this line begins with `#` like a comment, but has the columns of a row: delete the line, or correct its first cell";
        for text in [
            "node,points,reason\n#N/A,30,x\nb,2,y\n",
            "node,points,reason\n#N/A,#N/A,x\nb,2,y\n",
            "reason;node;points\n#812 outage;a;1 250\ny;b;2\n",
            "reason,node,points\n\"#812, outage\",a,\"1\"\ny,b,2\n",
            "sep=|\n#a|1|x\nb|2|y\n",
        ] {
            assert_eq!(read(text), [format!("2 {problem}"), "3 b|2|y".into()], "{text}");
        }
    }

    #[test]
    fn numbers_with_one_meaning_are_read() {
        for (text, number) in [
            ("7", 7),
            ("-7", -7),
            ("7.0", 7),
            ("7,00", 7),
            ("1_000", 1_000),
            ("1 000", 1_000),
            ("1\u{a0}000\u{a0}000", 1_000_000),
            ("12'345", 12_345),
            ("1.250.000", 1_250_000),
            ("1,250.00", 1_250),
            ("1.250,00", 1_250),
            ("1,250,000", 1_250_000),
        ] {
            assert_eq!(whole_number(text), Ok(number), "{text}");
        }
    }

    #[test]
    fn other_numbers_are_rejected_with_the_value() {
        for (text, problem) in [
            ("1.250", "`1.250` can be 1250 or a fraction: write it without `.`"),
            ("1,250", "`1,250` can be 1250 or a fraction: write it without `,`"),
            ("12,500", "`12,500` can be 12500 or a fraction: write it without `,`"),
            ("7,000", "`7,000` can be 7000 or a fraction: write it without `,`"),
            ("0,250", "`0,250` is not a whole number: it has a fraction"),
            ("7.5", "`7.5` is not a whole number: it has a fraction"),
            ("1E+06", "`1E+06` was shortened by a spreadsheet program: format the column as a whole number"),
            ("", "`` is not a whole number"),
            ("one", "`one` is not a whole number"),
            ("5 points", "`5 points` is not a whole number"),
            ("1,25", "`1,25` is not a whole number: it has a fraction"),
            ("1 00", "`1 00` is not a whole number"),
            ("1,000 000", "`1,000 000` is not a whole number"),
            ("1..0", "`1..0` is not a whole number"),
            ("--1", "`--1` is not a whole number"),
        ] {
            assert_eq!(whole_number(text).unwrap_err().to_string(), problem, "{text}");
        }
    }
}
