//! Reads the labels of many nodes from a file: a table or JSON with a column `node`, and one for each label.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use api::view::{LabelRowBody, LabelValue};
use kernel::base::plain;
use kernel::members::labels::check_key;
use serde_json::value::RawValue;

use crate::failure::Failure;
use crate::files::{read_text, unify_line_ends};
use crate::skipped_lines::SkippedLines;
use crate::spreadsheet::{SEPARATORS, has_mail_address, json_cell, key, split};

/// Maximum size of a file, which is also that of the request.
const FILE_BYTES: u64 = 32 << 20;
const NODE: &str = "node";
const FORMS: &str = "use CSV with a header such as `node,bytes`, or a JSON list of objects with these fields";

/// What a file contains.
#[derive(Debug, Default)]
pub struct LabelFile {
    /// The keys of its labels. A header names them also if there is no row.
    pub keys: Vec<String>,
    pub rows: Vec<LabelRowBody>,
    /// The line of each row, from 1. In JSON, it is the number of the object.
    pub lines: Vec<usize>,
    pub skipped: SkippedLines,
}

struct Row {
    /// From 1. In JSON, it is the number of the object.
    line: usize,
    /// The cells by the keys of their columns. An empty cell removes its label.
    cells: BTreeMap<String, String>,
}

struct Table {
    /// The keys of the named columns.
    keys: BTreeSet<String>,
    rows: Vec<Row>,
}

struct Header {
    separator: char,
    /// The key of each column; empty if the column has no name.
    keys: Vec<String>,
}

type JsonObject<'a> = BTreeMap<String, &'a RawValue>;

impl LabelFile {
    pub fn read(file: &Path) -> Result<Self, Failure> {
        let text = read_text(file, "the labels", FILE_BYTES, FORMS)?;
        Self::parse(&text).map_err(|failure| failure.at(file.display().to_string()))
    }

    fn parse(text: &str) -> Result<Self, Failure> {
        let text = unify_line_ends(text);
        let mut file = Self::default();
        let is_json = text.trim_start().starts_with(['[', '{']);
        let Table { keys, rows } = if is_json { json_table(&text)? } else { csv_table(&text, &mut file.skipped)? };

        file.keys = keys.into_iter().filter(|key| key != NODE).collect();
        for key in &file.keys {
            check_column(key, &rows)?;
        }

        for Row { line, mut cells } in rows {
            let node = cells.remove(NODE).unwrap_or_default();
            let labels = cells.into_iter().map(|(key, cell)| (key, label_value(cell)));
            file.rows.push(LabelRowBody { node, labels: labels.collect() });
            file.lines.push(line);
        }
        Ok(file)
    }
}

fn label_value(cell: String) -> Option<LabelValue> {
    if cell.is_empty() { None } else { Some(LabelValue::Text(cell)) }
}

fn csv_table(text: &str, skipped: &mut SkippedLines) -> Result<Table, Failure> {
    let mut lines = (1..).zip(text.lines()).filter(|(_, line)| is_content(line));

    // Titles and comments may precede the header.
    let Some(Header { separator, keys }) = lines.by_ref().find_map(|(_, line)| header(line)) else {
        return Err(Failure::new("the file has no header with `node` and a label", FORMS));
    };

    let mut seen = BTreeSet::new();
    if let Some(twice) = keys.iter().find(|key| !key.is_empty() && !seen.insert(*key)) {
        return Err(Failure::new(format!("the file has the column `{twice}` twice"), "rename or delete one of them"));
    }

    let mut rows = Vec::new();
    for (number, line) in lines.filter(|(_, line)| !is_comment(line)) {
        let cells = split(line, separator).map_err(|error| Failure::new(format!("line {number}: {error}"), FORMS))?;
        // A header may be repeated, for example on each page.
        if cells.iter().all(String::is_empty) || cells.iter().map(|cell| key(cell)).eq(keys.iter().cloned()) {
            continue;
        }

        if fits_header(&cells, &keys) {
            let named_cells = keys.iter().cloned().zip(cells).filter(|(key, _)| !key.is_empty());
            rows.push(Row { line: number, cells: named_cells.collect() });
        } else {
            let text = "the row has other cells than the header; put text with a separator in quotes";
            skipped.add("cell_count", text, number);
        }
    }
    Ok(Table { keys: seen.into_iter().cloned().collect(), rows })
}

/// A table that was copied from a ticket or a chat keeps the fence of its block.
fn is_content(line: &str) -> bool {
    !line.trim().is_empty() && !line.trim_start().starts_with("```")
}

/// Whether a row has a cell for each named column, and no value in any other column.
fn fits_header(cells: &[String], keys: &[String]) -> bool {
    let has_extra_value =
        cells.iter().enumerate().any(|(at, cell)| !cell.is_empty() && keys.get(at).is_none_or(String::is_empty));
    // A short line may be the end of a file that is still being written.
    let is_short = keys.iter().skip(cells.len()).any(|key| !key.is_empty());
    !has_extra_value && !is_short
}

/// A failed formula, such as `#N/A`, begins like a comment.
fn is_comment(line: &str) -> bool {
    let rest = line.trim_start().trim_start_matches('"').strip_prefix('#');
    rest.is_some_and(|rest| !["N/A", "REF!", "VALUE!", "NAME?"].iter().any(|error| rest.starts_with(error)))
}

/// Reads a line as the header, if it names `node` and a further column.
fn header(line: &str) -> Option<Header> {
    if is_comment(line) {
        return None;
    }

    SEPARATORS.into_iter().chain(['|']).find_map(|separator| {
        let keys: Vec<String> = split(line, separator).ok()?.iter().map(|name| key(name)).collect();
        let has_label = keys.iter().any(|key| !key.is_empty() && key != NODE);
        let has_node = keys.iter().any(|key| key == NODE);
        (has_label && has_node).then_some(Header { separator, keys })
    })
}

/// Reads a list of objects, or one object per line.
fn json_table(text: &str) -> Result<Table, Failure> {
    let parsed: Result<Vec<JsonObject<'_>>, serde_json::Error> = if text.trim_start().starts_with('[') {
        serde_json::from_str(text)
    } else {
        serde_json::Deserializer::from_str(text).into_iter().collect()
    };
    let objects = parsed.map_err(|error| {
        Failure::new(format!("this is no JSON list of objects: {}", plain::shortened(&error.to_string(), 200)), FORMS)
    })?;

    let rows: Vec<Row> =
        (1..).zip(&objects).map(|(number, object)| json_row(number, object)).collect::<Result<_, _>>()?;
    let keys = rows.iter().flat_map(|row| row.cells.keys()).cloned().collect();
    Ok(Table { keys, rows })
}

fn json_row(number: usize, object: &JsonObject<'_>) -> Result<Row, Failure> {
    let cells: Option<BTreeMap<String, String>> =
        object.iter().map(|(name, value)| Some((key(name), json_cell(value)?))).collect();

    match cells {
        Some(cells) if cells.contains_key(NODE) => Ok(Row { line: number, cells }),
        Some(_) | None => {
            Err(Failure::new(format!("object {number} needs a field `node`, and only texts and numbers"), FORMS))
        }
    }
}

fn check_column(key: &str, rows: &[Row]) -> Result<(), Failure> {
    let column = format!("the column `{}`", plain::shortened(key, 40));
    check_key(key).map_err(|error| Failure::new(format!("{column}: {error}"), "rename it"))?;

    match rows.iter().find(|row| row.cells.get(key).is_some_and(|cell| has_mail_address(cell))) {
        Some(Row { line, .. }) => Err(Failure::new(
            format!("{column} has an e-mail address in line {line}, and labels are public"),
            "delete the column",
        )),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each row as `node key=value`.
    fn rows(text: &str) -> Vec<String> {
        let cell = |(key, value): (&String, &Option<LabelValue>)| {
            format!(" {key}={}", value.as_ref().map(String::from).unwrap_or_default())
        };
        let row = |row: &LabelRowBody| row.node.clone() + &row.labels.iter().map(cell).collect::<String>();
        LabelFile::parse(text).unwrap().rows.iter().map(row).collect()
    }

    #[test]
    fn files_are_read_as_people_save_them() {
        for text in [
            "node,bytes\na,6000000000\nb,\n",
            "Work of the last hour\r\nsep=;\r\nBytes;Node;\r\n6000000000;a;\r\n;;\r\nBytes;Node;\r\n;b;",
            "```\n# node, bytes and more\n\"node\", \"bytes\"\na, \"6000000000\"\n\n# idle\nb,\n```",
            "node\tbytes\ra\t6000000000\rb\t",
            r#"[{"node": "a", "bytes": 6000000000}, {"node": "b", "bytes": null}]"#,
            "{\"node\": \"a\", \"bytes\": \"6000000000\"}\n{\"node\": \"b\", \"bytes\": \"\"}",
        ] {
            assert_eq!(rows(text), ["a bytes=6000000000", "b bytes="], "{text}");
        }

        assert_eq!(rows("node,zip,Country Code\na,01067,\"DE,AT\""), ["a country_code=DE,AT zip=01067"]);
        assert_eq!(rows("node,rack\na,3E1\nb,4e2"), ["a rack=3E1", "b rack=4e2"]);
    }

    #[test]
    fn a_header_names_the_labels_also_without_rows() {
        assert_eq!(LabelFile::parse("Bytes;Node;;stake\n").unwrap().keys, ["bytes", "stake"]);
    }

    #[test]
    fn a_doubtful_row_is_named() {
        let file = LabelFile::parse("node,bytes\na,6E+19\nb,1,000\nc,7\nd").unwrap();
        assert_eq!(file.lines, [2, 4]);
        assert!(file.skipped.text().starts_with("skipped 2 rows (lines 3, 5): the row has other cells"));
    }

    #[test]
    fn text_that_looks_like_a_number_stays_as_written() {
        let table = "node,release,ports,ip\na,2.0,\"80,443\",192.168.100.101\nb,1.0,\"80,443,873\",6e+09";
        assert_eq!(
            rows(table),
            ["a ip=192.168.100.101 ports=80,443 release=2.0", "b ip=6e+09 ports=80,443,873 release=1.0"]
        );
        assert_eq!(rows(r#"{"node": "a", "release": 1.10, "ports": [80, 443]}"#), ["a ports=80,443 release=1.10"]);
    }

    #[test]
    fn a_file_of_another_form_is_refused() {
        for (text, message) in [
            ("", "no header"),
            ("a,5", "no header"),
            ("node,bytes,Bytes\na,1,2", "the column `bytes` twice"),
            ("node,2027\na,1", "the column `2027`: a label's key begins with a letter"),
            ("node,contact\na,root@example.org", "an e-mail address in line 2"),
            ("node,bytes\n\"a,1", "line 2: a quote is not closed"),
            (r#"{"a": 5}"#, "object 1 needs a field `node`"),
        ] {
            let failure = LabelFile::parse(text).unwrap_err();
            assert!(failure.message.contains(message), "{}", failure.message);
        }
    }
}
