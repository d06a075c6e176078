//! Reads the labels of many nodes from a file: a table or JSON with a column `node`, and one for each label.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use api::members::{LabelRowBody, LabelValue};
use config::json::{check_documents, explain_error};
use kernel::base::plain;
use kernel::model::members::labels::check_key;
use serde_json::value::RawValue;

use crate::failure::Failure;
use crate::files::read_text;
use crate::skipped_lines::SkippedLines;
use crate::spreadsheet::{
    Line, Sheet, has_mail_address, json_cell, json_without_first_comments, key, label_value, without_fences,
};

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
    /// The keys of the columns that do not become labels.
    pub left_out: Vec<String>,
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

type JsonObject<'a> = BTreeMap<String, &'a RawValue>;

impl LabelFile {
    pub fn read(file: &Path) -> Result<Self, Failure> {
        let text = read_text(file, "the labels", FILE_BYTES, FORMS)?;
        Self::parse(&text).map_err(|failure| failure.at(file.display().to_string()))
    }

    fn parse(text: &str) -> Result<Self, Failure> {
        let text = without_fences(text);
        let mut file = Self::default();
        let Table { keys, rows } = match json_without_first_comments(&text) {
            Some(json) => json_table(&json)?,
            None => csv_table(&text, &mut file.skipped)?,
        };

        file.keys = keys.into_iter().filter(|key| key != NODE).collect();
        for Row { line, mut cells } in rows {
            let node = cells.remove(NODE).unwrap_or_default();
            let labels = cells.into_iter().map(|(key, cell)| {
                let value = (!cell.is_empty()).then(|| LabelValue::Text(label_value(&key, &cell)));
                (key, value)
            });
            file.rows.push(LabelRowBody { node: node.into(), labels: labels.collect() });
            file.lines.push(line);
        }
        Ok(file)
    }

    /// Keeps only the columns with these keys, and checks that they can be labels.
    pub(super) fn keep_columns(&mut self, keys: &BTreeSet<String>) -> Result<(), Failure> {
        self.left_out = self.keys.extract_if(.., |key| !keys.contains(key)).collect();
        for row in &mut self.rows {
            row.labels.retain(|key, _| keys.contains(key));
        }
        self.keys.iter().try_for_each(|key| self.check_column(key))
    }

    fn check_column(&self, key: &str) -> Result<(), Failure> {
        let column = format!("the column `{}`", plain::shortened(key, 40));
        check_key(key).map_err(|error| Failure::new(format!("{column}: {error}"), "rename it"))?;

        let mut cells = self.rows.iter().map(|row| row.labels.get(key)).zip(&self.lines);
        match cells.find(|(cell, _)| matches!(cell, Some(Some(LabelValue::Text(text))) if has_mail_address(text))) {
            Some((_, line)) => Err(Failure::new(
                format!("{column} has an e-mail address in line {line}, and labels are public"),
                "delete the column",
            )),
            None => Ok(()),
        }
    }
}

fn csv_table(text: &str, skipped: &mut SkippedLines) -> Result<Table, Failure> {
    let sheet = Sheet::open(text.as_bytes())?;
    let Some(header) = sheet.lines().filter(is_header).min_by_key(Line::is_comment) else {
        return Err(Failure::new("the file has no header with `node` and a label", FORMS));
    };

    let keys: Vec<String> = header.cells.iter().map(|name| key(name)).collect();
    let mut named = BTreeSet::new();
    if let Some(twice) = keys.iter().find(|key| !key.is_empty() && !named.insert(*key)) {
        return Err(Failure::new(format!("the file has the column `{twice}` twice"), "rename or delete one of them"));
    }

    for line in sheet.lines_above(&header).iter().filter(|line| line.is_like_row(named.len())) {
        skipped.add("above_header", "the row is above the header; move it", line.number);
    }

    let mut rows = Vec::new();
    let mut source = sheet.rows(&header, true);
    while let Some(row) = source.next_row()? {
        if row.is_comment() {
            continue;
        }

        let cells = row.cells();
        // A short line may be the end of a file that is still being written.
        if row.has_unnamed_values || keys.iter().skip(cells.len()).any(|key| !key.is_empty()) {
            let text = "the row has other cells than the header; put text with a separator in quotes, and write numbers without commas";
            skipped.add("cell_count", text, row.line);
        } else {
            let named_cells = keys.iter().cloned().zip(cells).filter(|(key, _)| !key.is_empty());
            rows.push(Row { line: row.line, cells: named_cells.collect() });
        }
    }
    Ok(Table { keys: named.into_iter().cloned().collect(), rows })
}

/// Whether a line names `node` and a further column.
fn is_header(line: &Line) -> bool {
    let keys: Vec<String> = line.cells.iter().map(|name| key(name)).collect();
    keys.iter().any(|key| key == NODE) && keys.iter().any(|key| !key.is_empty() && key != NODE)
}

/// Reads a list of objects, or one object per line.
fn json_table(text: &str) -> Result<Table, Failure> {
    let parsed: Result<Vec<JsonObject<'_>>, serde_json::Error> = if text.trim_start().starts_with('[') {
        serde_json::from_str(text)
    } else {
        serde_json::Deserializer::from_str(text).into_iter().collect()
    };
    let objects = check_documents(text).and(parsed).map_err(|error| {
        Failure::new(
            format!("this is no JSON list of objects: {}", plain::shortened(&explain_error(text, &error), 200)),
            FORMS,
        )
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
        Some(cells) if cells.len() < object.len() => {
            Err(Failure::new(format!("object {number} has a field in two spellings"), "delete one of them"))
        }
        Some(cells) if cells.contains_key(NODE) => Ok(Row { line: number, cells }),
        Some(_) | None => {
            Err(Failure::new(format!("object {number} needs a field `node`, and only texts and numbers"), FORMS))
        }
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
        let row = |row: &LabelRowBody| row.node.to_string() + &row.labels.iter().map(cell).collect::<String>();
        LabelFile::parse(text).unwrap().rows.iter().map(row).collect()
    }

    #[test]
    fn files_are_read_as_people_save_them() {
        for text in [
            "node,bytes\na,6000000000\nb,\n",
            "Work of the last hour\r\nsep=;\r\nBytes;Node;\r\n6000000000;a;\r\n;;\r\nBytes;Node;\r\n;b;",
            "```\n# node, bytes and more\n\"node\", \"bytes\"\na, \"6000000000\"\n\n# idle\nb,\n```",
            "node\tbytes\ra\t6000000000\rb\t",
            "# hourly\n[{\"node\": \"a\", \"bytes\": 6000000000}, {\"node\": \"b\", \"bytes\": null}]",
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
        assert!(LabelFile::parse("a,5\nnode,bytes\nz,7\n").unwrap().skipped.has("above_header"));
        assert_eq!(LabelFile::parse("node,bytes,\na,7,\nb,1,000\n").unwrap().lines, [2]);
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
            (r#"{"node": "a", "bytes": 1, "bytes": 2}"#, "the key `bytes` is repeated"),
            (r#"{"node": "a", "bytes": 1, "Bytes": 2}"#, "two spellings"),
            (r#"{"a": 5}"#, "object 1 needs a field `node`"),
        ] {
            let all = |mut file: LabelFile| file.keep_columns(&file.keys.iter().cloned().collect());
            let failure = LabelFile::parse(text).and_then(all).unwrap_err();
            assert!(failure.message.contains(message), "{}", failure.message);
        }
    }
}
