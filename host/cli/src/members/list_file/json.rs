//! Reads JSON: a list of URLs or of objects, an object around one such list, or one object per line.

use std::collections::{BTreeMap, BTreeSet};

use commands::failure::Failure;
use commands::spreadsheet::json_cell;
use config::json::{check_documents, explain_error};
use kernel::base::plain;
use serde_json::Value;
use serde_json::value::RawValue;

use super::columns::{is_switch, names, no_url_column, url_rank};
use super::lines::{is_url, url_of_cell};
use super::skipped::Reason;
use super::{ReadingOptions, Record, Records};

const RECIPE: &str = "write it as a list of objects with a field `url`, for example with \
                      jq '[.mirrors[] | {url: .urls[], country}]'";
/// How many objects may be around the list.
const MAX_DEPTH: usize = 3;

pub fn read(text: &str, options: &ReadingOptions) -> Result<Records, Failure> {
    check_documents(text).map_err(|error| invalid(&explain_error(text, &error)))?;
    let documents = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>();
    let documents: Vec<&RawValue> = documents.collect::<Result<_, _>>().map_err(|error| invalid(&error))?;
    let items = match documents.as_slice() {
        [document] if !is_row(document, options) => find_list(document)?,
        _ => documents,
    };

    let mut rows = Vec::new();
    let mut line = 1;
    let mut counted = 0;
    for item in items {
        // A raw value is a part of the text, so its address gives its line.
        let start = item.get().as_ptr().addr() - text.as_ptr().addr();
        line += text.get(counted..start).unwrap_or_default().matches('\n').count();
        counted = start;

        let mut row = serde_json::from_str::<Value>(item.get()).map_err(|error| invalid(&error))?;
        keep_digits(&mut row, item);
        rows.push((line, row));
    }

    records(&rows, options)
}

/// Replaces the numbers of a row by the text that the file has for them.
fn keep_digits(row: &mut Value, written: &RawValue) {
    let has_fraction =
        |value: &Value| value.is_f64() || value.as_array().is_some_and(|all| all.iter().any(Value::is_f64));
    for (name, value) in row.as_object_mut().into_iter().flatten().filter(|(_, value)| has_fraction(value)) {
        if let Some(text) = fields(written).get(name).and_then(|written| json_cell(written)) {
            *value = text.into();
        }
    }
}

fn invalid(error: &impl ToString) -> Failure {
    let cause = plain::shortened(&error.to_string(), 200);
    Failure::new(format!("this is not valid JSON: {cause}"), "correct the file, or download it again")
}

fn fields(value: &RawValue) -> BTreeMap<String, &RawValue> {
    serde_json::from_str(value.get()).unwrap_or_default()
}

/// Whether a document is a single row. An object around a list can have a `url` of its own.
fn is_row(document: &RawValue, options: &ReadingOptions) -> bool {
    let fields = fields(document);
    let is_nested = |value: &&RawValue| !value.get().starts_with('"') && value.get().contains(':');
    let has_url = fields.iter().any(|(name, value)| url_rank(name, options).is_some() && value.get().starts_with('"'));
    has_url && !fields.values().any(is_nested)
}

/// The items of the only list that has URLs, or of the only list.
fn find_list(document: &RawValue) -> Result<Vec<&RawValue>, Failure> {
    let mut level = vec![(String::new(), document)];
    let mut lists = Vec::new();
    for _ in 0..=MAX_DEPTH {
        lists.extend(level.iter().filter(|(_, value)| value.get().starts_with('[')).cloned());
        level = level.into_iter().flat_map(|(_, value)| fields(value)).collect();
    }

    // PHP writes `\/` for `/`.
    let has_urls = |list: &RawValue| list.get().contains("://") || list.get().contains(r":\/\/");
    if lists.len() > 1 || has_urls(document) {
        lists.retain(|(_, list)| has_urls(list));
    }

    match lists.as_slice() {
        [(_, list)] => serde_json::from_str(list.get()).map_err(|error| invalid(&error)),
        [] => Err(Failure::new("this JSON has no list with URLs", RECIPE)),
        _ => {
            let found: Vec<&str> = lists.iter().map(|(name, _)| name.as_str()).collect();
            Err(Failure::new(format!("this JSON has several lists with URLs: {}", names(&found)), RECIPE))
        }
    }
}

/// The name of the field that has the URL of each row.
fn find_url_field<'a>(rows: &'a [(usize, Value)], options: &ReadingOptions) -> Result<&'a str, Failure> {
    let has_url = |value: &Value| value.as_str().is_some_and(is_url);
    let with_urls: BTreeSet<&str> =
        all_fields(rows).filter(|(_, value)| has_url(value)).map(|(name, _)| name.as_str()).collect();

    let best = with_urls.iter().filter_map(|name| Some((url_rank(name, options)?, *name))).min();
    match best {
        Some((_, name)) => Ok(name),
        None if rows.is_empty() || rows.iter().any(|(_, row)| has_url(row)) => Ok("url"),
        None if with_urls.is_empty() => Err(Failure::new("no item of this JSON list has one URL", RECIPE)),
        None => Err(no_url_column(&with_urls.into_iter().collect::<Vec<_>>(), options)),
    }
}

fn all_fields(rows: &[(usize, Value)]) -> impl Iterator<Item = (&String, &Value)> {
    rows.iter().filter_map(|(_, row)| row.as_object()).flatten()
}

fn records(rows: &[(usize, Value)], options: &ReadingOptions) -> Result<Records, Failure> {
    let url_field = find_url_field(rows, options)?;
    let further: BTreeSet<&str> =
        all_fields(rows).map(|(name, _)| name.as_str()).filter(|name| *name != url_field).collect();

    let mut records = Records { columns: further.into_iter().map(Into::into).collect(), ..Records::default() };
    let nested = all_fields(rows).filter(|(_, value)| has_object(value));
    records.nested_columns = nested.filter_map(|(name, _)| records.columns.binary_search(name).ok()).collect();

    for (line, row) in rows {
        let url = row.get(url_field).unwrap_or(row);
        let url = cell(url).ok_or(Reason::NoUrl).and_then(|cell| url_of_cell(&cell));
        let cells = row.as_object().into_iter().flatten();
        let cells = cells.filter_map(|(name, value)| {
            // An object must not pass for an empty switch, which means yes.
            let text = if has_object(value) && is_switch(name) { value.to_string() } else { cell(value)? };
            Some((records.columns.binary_search(name).ok()?, text))
        });
        let cells = cells.collect();
        records.rows.push(Record { line: *line, text: row.to_string(), url, cells, shifted_cells: Vec::new() });
    }
    Ok(records)
}

fn has_object(value: &Value) -> bool {
    value.is_object() || value.as_array().is_some_and(|items| items.iter().any(has_object))
}

/// A value as a cell of a table; `None` if it is empty or an object.
fn cell(value: &Value) -> Option<String> {
    let text = match value {
        Value::String(text) => text.trim().to_owned(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::Array(items) => items.iter().filter_map(cell).collect::<Vec<_>>().join(","),
        Value::Null | Value::Object(_) => return None,
    };
    Some(text).filter(|text| !text.is_empty())
}
