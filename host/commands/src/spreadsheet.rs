//! Reads tables that people type or export from a spreadsheet program.
//!
//! Lists, labels, compensations and traces share this reader. A command picks its header among the first lines of a
//! [`Sheet`], which also decides the separator, and then reads the [`Rows`].
//!
//! Depending on the region, programs group the digits of numbers with commas, points, spaces or apostrophes. A value is
//! read if it has only one meaning. Otherwise the error says how to write it.

mod row_lines;
mod rows;
mod sheet;

use kernel::base::decimal::Decimal;
use kernel::base::plain;
use kernel::model::members::labels::WEIGHT;
use kernel::rules::members::labels::numbers::NumberProblem;
use serde_json::value::RawValue;

use crate::files::unify_line_ends;

pub use self::rows::{ROW_BYTES, Row, Rows, TableError};
pub use self::sheet::{Line, SEPARATORS, Sheet};

/// How to fix a row with too many cells. Quotes alone would not help a number such as `1,200`, which has two meanings.
pub const EXTRA_CELLS_HINT: &str = "put text with a separator in quotes, and write numbers without commas";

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

/// A text that was copied from a ticket or a chat keeps the fence of its block.
fn is_fence(line: &str) -> bool {
    line.trim_start().starts_with("```")
}

/// The text with `\n` as its only line end, and with empty lines in place of fences.
pub fn without_fences(text: &str) -> String {
    let text = unify_line_ends(text);
    text.split('\n').map(|line| if is_fence(line) { "" } else { line }).collect::<Vec<_>>().join("\n")
}

/// The text with empty lines in place of the comments at its start. `None` unless it then begins like JSON, and not like
/// `[section]`.
pub fn json_without_first_comments(text: &str) -> Option<String> {
    let is_comment = |line: &&str| line.trim().is_empty() || line.starts_with('#') || line.starts_with("//");
    let comments: Vec<&str> = text.split_inclusive('\n').take_while(is_comment).collect();
    let rest = text.get(comments.iter().map(|line| line.len()).sum::<usize>()..)?;
    let mut start = rest.chars().filter(|c| !c.is_whitespace());
    let is_json = matches!((start.next(), start.next()), (Some('{'), _) | (Some('['), Some('{' | '[' | ']' | '"')));
    is_json.then(|| "\n".repeat(comments.len()) + rest)
}

fn is_comment(first_cell: &str) -> bool {
    first_cell.starts_with('#') && !begins_with_formula_error(first_cell)
}

/// Whether the first cell is what a spreadsheet writes for a failed formula, such as `#N/A` or `#REF!`. That is no comment.
pub fn begins_with_formula_error(line: &str) -> bool {
    let cell = line.trim_start_matches([' ', '"']).split([',', ';', '\t', '|', '"']).next().unwrap_or_default();
    let is_part = |c: char| c.is_uppercase() || "0/!?".contains(c);
    cell.trim_end().strip_prefix('#').is_some_and(|name| {
        name.starts_with(char::is_uppercase) && name.chars().all(is_part) && name.contains(['/', '!', '?'])
    })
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

/// Whether a cell is a number in any region.
pub fn is_number(cell: &str) -> bool {
    ['.', ','].into_iter().any(|mark| Decimal::parse(cell, mark).is_some())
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

/// A cell as one line. A weight loses the marks that spreadsheet programs put into numbers.
pub fn label_value(key: &str, cell: &str) -> String {
    match whole_number(cell) {
        Ok(number) if key == WEIGHT => number.to_string(),
        Ok(_) | Err(_) => {
            let lines = cell.split(|c: char| c.is_whitespace() && plain::changes_layout(c)).map(str::trim);
            lines.filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
        }
    }
}

/// Names the cause if a weight such as `1,200` has two meanings. A super only says what a weight must be.
pub fn ambiguous_weight(value: &str) -> Option<String> {
    let is_ambiguous = matches!(whole_number(value), Err(NumberError::Ambiguous { .. }));
    is_ambiguous.then(|| format!("the weight {}", NumberProblem::AmbiguousMark))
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
    use crate::failure::Failure;

    /// The rows below the first line, each with its line.
    fn read(text: &str) -> Result<Vec<String>, Failure> {
        let sheet = Sheet::open(text.as_bytes())?;
        let header = sheet.lines().next().unwrap();
        let mut rows = sheet.rows(&header, true);

        let mut shown = Vec::new();
        while let Some(row) = rows.next_row()? {
            shown.push(format!("{} {}", row.line, row.cells().join("|")));
        }
        Ok(shown)
    }

    #[test]
    fn quotes_keep_separators_and_line_breaks_in_one_cell() {
        let text = "a,b\n\n1, \"x, \"\"y\"\"\n\nz, 7\" \n\"p\nq\", \"r,s\"\n2,5\" disk\n#\"3,4\",t\n";
        assert_eq!(read(text).unwrap(), ["3 1|x, \"y\" z, 7", "6 p q|r,s", "8 2|5\" disk", "9 # 3,4|t"]);
    }

    #[test]
    fn rows_continue_beyond_the_first_lines_and_the_buffer() {
        let long = "x".repeat(20_000);
        let rows = read(&format!("a;b\n{}\"{long}\n{long}\";2", "1;\"x\ny\"\n".repeat(300))).unwrap();
        assert_eq!((rows.len(), rows[99].as_str()), (301, "200 1|x y"));
        assert!(rows[300] == format!("602 {long} {long}|2"));
    }

    #[test]
    fn an_open_quote_is_reported_in_the_line_of_its_row() {
        for text in ["a,b\n\n1,\"x\ny", "a,b\n\n1,\"x\n2,y\"\n", "a,b\n\nu,\"x\nv,\"y\"\n"] {
            assert_eq!(read(text).unwrap_err().message, "line 3: a quote is not closed", "{text}");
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
    fn only_a_weight_with_two_meanings_gets_its_own_cause() {
        let has_cause = |weight| ambiguous_weight(weight).is_some();
        assert_eq!(["1,200", "1.200", "1200.0", "heavy"].map(has_cause), [true, true, false, false]);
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
