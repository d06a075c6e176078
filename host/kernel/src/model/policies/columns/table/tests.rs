use std::collections::BTreeSet;
use std::path::Path;

use super::*;
use crate::model::policies::interface::Description;

/// The name and feature level of each column. Supers of several releases must agree on them, so no line may change.
const PINNED: &[(&str, u32)] = &[
    ("observer.N.presence", 0),
    ("observer.N.rtt-us", 0),
    ("check.result", 0),
    ("check.reason", 0),
    ("check.value", 0),
    ("check.us", 0),
    ("observer.N.check-result", 0),
    ("observer.N.check-value", 0),
    ("member.listed", 0),
    ("member.response-us", 8),
    ("member.owner", 8),
    ("member.away-ms", 8),
    ("label.KEY", 8),
    ("label.KEY=VALUES", 8),
    ("number.KEY", 9),
    ("member.last-ban-ms", 14),
    ("member.last-ban-end-ms", 14),
    ("reading.NAME", 15),
];

/// A name that a policy can request from a row.
fn example(row: &Row) -> String {
    row.name.replace("NAME", "temp").replace('N', "3").replace("KEY", "key").replace("VALUES", "a,b;c")
}

fn names(is_wanted: impl Fn(&str) -> bool) -> BTreeSet<String> {
    ROWS.iter().map(|row| row.name).filter(|name| is_wanted(name)).map(String::from).collect()
}

fn read(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path);
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The quoted texts that begin like the name of a column.
fn quoted_names<'a>(lines: impl Iterator<Item = &'a str>) -> impl Iterator<Item = &'a str> {
    let family = |name: &'a str| name.split_once('.').map(|(family, _)| family);
    let texts = lines.flat_map(|line| line.split(['"', '\'', '`']).skip(1).step_by(2));
    texts.filter(move |text| ROWS.iter().any(|row| family(row.name) == family(text)))
}

/// The names in the code of an SDK, with the placeholders of the table.
fn names_in_sdk(path: &str) -> BTreeSet<String> {
    const PLACEHOLDERS: [(&str, &str); 8] = [
        ("=%s", "=VALUES"),
        ("%s", "KEY"),
        ("$", ""),
        ("{key}", "KEY"),
        ("{values}", "VALUES"),
        ("{seat}", "N"),
        ("{name}", "NAME"),
        ("reading.KEY", "reading.NAME"),
    ];

    let text = read(path);
    let lines = text.lines().map(str::trim).take_while(|line| *line != "#[cfg(test)]");
    let code = lines.filter(|line| !line.starts_with(['/', '*']));
    let as_in_table = |name: &str| PLACEHOLDERS.iter().fold(name.to_owned(), |name, (from, to)| name.replace(from, to));
    quoted_names(code).map(as_in_table).collect()
}

#[test]
fn each_column_keeps_its_level() {
    let level = |row| Description { extra: vec![example(row)], ..Description::default() }.feature().level().0;
    let columns: Vec<_> = ROWS.iter().map(|row| (row.name, level(row))).collect();
    assert_eq!(columns, PINNED, "add a new column to `PINNED`, with a level that no release has");
}

#[test]
fn each_row_has_its_own_names_and_its_own_column() {
    let mut columns = Vec::new();
    for row in ROWS {
        let name = example(row);
        let matching: Vec<_> = ROWS.iter().filter(|other| other.parse(&name).is_some()).map(|row| row.name).collect();
        assert_eq!(matching, [row.name]);

        let column = row.parse(&name).unwrap();
        assert!(!columns.contains(&column), "{name} is the column of another row");
        columns.push(column);
    }
}

#[test]
fn the_reference_lists_every_column() {
    let text = read("plugins/reference.md");
    let section = text.lines().skip_while(|line| *line != "### Extra columns");
    let table = section.skip_while(|line| !line.starts_with("|---")).skip(1).take_while(|line| line.starts_with('|'));
    let listed: BTreeSet<_> = table.map(|line| line.split('`').nth(1).unwrap().to_owned()).collect();
    assert_eq!(listed, names(|_| true), "correct the table of extra columns in plugins/reference.md");
}

#[test]
fn the_sdks_name_the_columns_of_the_table() {
    let is_of_check = |name: &str| name.starts_with("check.") || name.starts_with("observer.N.check-");
    let is_of_member = |name: &str| !name.starts_with("check.") && !name.starts_with("observer.");
    for (path, expected) in [
        ("plugins/sdk/src/check/results.rs", names(is_of_check)),
        ("plugins/sdk/src/extra.rs", names(is_of_member)),
        ("plugins/sdk-c/pingward.h", names(is_of_member)),
        ("plugins/sdk-js/pingward.js", names(is_of_member)),
        // The types declare the columns of labels and readings as functions, without their names.
        (
            "plugins/sdk-js/pingward.d.ts",
            names(|name| is_of_member(name) && !name.contains("KEY") && !name.contains("NAME")),
        ),
    ] {
        assert_eq!(names_in_sdk(path), expected, "{path}");
    }
}
