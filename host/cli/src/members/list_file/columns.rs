//! Decides which columns have the URL, the id and the labels.

use std::collections::BTreeSet;

use commands::failure::Failure;
use commands::spreadsheet::{key, label_value, whole_number};
use kernel::base::plain;
use kernel::model::members::labels::{LABELS, Labels, WEIGHT};

use super::{Column, ColumnOptions, LastCell, ReadingOptions, Record, Records};

/// The value of an option that chooses no column.
pub const NONE: &str = "none";
/// The keys of columns with the services' own URLs. If several fit, the earlier one wins.
const URL_KEYS: [&str; 10] =
    ["url", "urls", "uri", "base_url", "baseurl", "mirror_url", "mirror", "server", "endpoint", "address"];
/// The columns that become labels although nobody has named them. They say only where a service is.
const USUAL_LABELS: [&str; 4] = ["country", "country_code", "region", "continent"];
/// The keys of columns that can switch a row off, and the values that they can have.
const SWITCH_KEYS: [&str; 2] = ["active", "enabled"];
const ON_VALUES: [&str; 6] = ["true", "t", "yes", "y", "on", "1"];
const OFF_VALUES: [&str; 6] = ["false", "f", "no", "n", "off", "0"];
/// Most names in a message.
const SHOWN_NAMES: usize = 20;

/// `None` if a column with this name cannot have the URLs. Of several columns, the one with the lowest rank has them.
pub fn url_rank(name: &str, options: &ReadingOptions) -> Option<usize> {
    let name = key(name);
    match &options.url_column {
        Some(chosen) => (key(chosen) == name).then_some(0),
        None => URL_KEYS.iter().position(|known| *known == name),
    }
}

/// Whether a column with this name can switch a row off.
pub fn is_switch(name: &str) -> bool {
    SWITCH_KEYS.contains(&key(name).as_str())
}

/// The failure for a table whose URLs are only in columns of which it is not known what they mean.
pub fn no_url_column(with_urls: &[&str], options: &ReadingOptions) -> Failure {
    let wanted = options.url_column.as_deref().unwrap_or("url");
    let message = format!("the file has no column `{wanted}` with URLs, but there are URLs in {}", names(with_urls));
    Failure::new(message, "if one of these columns has the URLs of the services, name it with --url-column")
}

pub fn names(names: &[impl AsRef<str>]) -> String {
    let shown = names.iter().take(SHOWN_NAMES).map(|name| format!("`{}`", plain::shortened(name.as_ref(), 40)));
    let more = (names.len() > SHOWN_NAMES).then(|| "…".to_owned());
    shown.chain(more).collect::<Vec<_>>().join(", ")
}

/// The meaning of the columns besides that of the URLs.
#[derive(Debug, Default)]
pub struct Layout {
    id: Option<usize>,
    /// The columns that can switch a row off.
    switches: Vec<usize>,
    labels: Vec<LabelColumn>,
    pub notes: Vec<String>,
}

#[derive(Debug)]
struct LabelColumn {
    key: String,
    column: usize,
}

/// A column besides those of the URL and the id.
struct FurtherColumn<'a> {
    column: usize,
    key: &'a str,
    values: Vec<&'a str>,
    is_nested: bool,
    /// Whether it is the weight, a label of the list, or a label that a policy reads.
    is_required: bool,
}

impl Layout {
    pub fn choose(
        records: &Records,
        options: &ColumnOptions,
        chosen_labels: &BTreeSet<String>,
    ) -> Result<Self, Failure> {
        // An empty JSON list has no columns that the options could name.
        if records.rows.is_empty() {
            return Ok(Self::default());
        }

        let keys: Vec<String> = records.columns.iter().map(|name| key(name)).collect();
        let id = match options.id_column.as_deref() {
            Some(NONE) => None,
            Some(name) => Some(require_column(records, &keys, "--id-column", name)?),
            None => find_column(&keys, "id")?,
        };
        let switches = keys.iter().enumerate().filter(|(_, key)| is_switch(key));
        let mut layout = Self { id, switches: switches.map(|(at, _)| at).collect(), ..Self::default() };

        if !options.has_labels() {
            layout.take_chosen_columns(records, &keys, chosen_labels)?;
        } else if options.labels != [NONE] {
            for choice in &options.labels {
                let (label, name) = choice.split_once('=').unwrap_or((choice, choice));
                let column = require_column(records, &keys, "--labels", name)?;
                layout.labels.push(LabelColumn { key: key(label), column });
            }
            layout.check_keys()?;
        }

        // An object would be read as an empty cell, and so remove the label.
        if let Some(label) = layout.labels.iter().find(|label| records.nested_columns.contains(&label.column)) {
            return Err(unusable_column(&label.key, "it has objects in place of values"));
        }
        Ok(layout)
    }

    fn check_keys(&self) -> Result<(), Failure> {
        let hint = "name up to eight columns; KEY=COLUMN gives a column another key";
        if self.labels.iter().map(|label| &label.key).collect::<BTreeSet<_>>().len() < self.labels.len() {
            return Err(Failure::usage("--labels has a key twice", hint));
        }
        let sample = Labels::new(self.labels.iter().map(|label| (label.key.as_str(), "1")));
        sample.map(drop).map_err(|error| Failure::usage(format!("--labels: {error}"), hint))
    }

    /// Chooses the labels without `--labels`. Labels are public, so a column that nobody has chosen is left out.
    fn take_chosen_columns(
        &mut self,
        records: &Records,
        keys: &[String],
        chosen_labels: &BTreeSet<String>,
    ) -> Result<(), Failure> {
        let mut columns = Vec::new();
        for (column, (key, values)) in keys.iter().zip(values_by_column(records)).enumerate() {
            let is_nested = records.nested_columns.contains(&column);
            let is_used = !values.is_empty() || is_nested || chosen_labels.contains(key);
            if is_used && !key.is_empty() && Some(column) != self.id {
                let is_required = key == WEIGHT || chosen_labels.contains(key);
                columns.push(FurtherColumn { column, key, values, is_nested, is_required });
            }
        }
        let required: Vec<_> =
            columns.iter().filter(|further| further.is_required).map(|further| further.key).collect();
        if required.len() > LABELS {
            let message =
                format!("the list and the active policies need more than {LABELS} labels: {}", names(&required));
            return Err(Failure::new(message, "choose among them with --labels COLUMN,COLUMN"));
        }

        // The required columns come first, so that no usual one takes their place.
        columns.sort_by_key(|further| !further.is_required);

        let mut left_out = Vec::new();
        for further in columns {
            let is_usual = USUAL_LABELS.contains(&further.key) && !further.is_nested;
            if further.is_required || is_usual && self.labels.len() < LABELS {
                further.check(records)?;
                self.add_label(keys, further.key, further.column)?;
            } else if !is_switch(further.key) {
                left_out.push(further.key);
            }
        }
        self.labels.sort_by_key(|label| label.column);

        if !left_out.is_empty() {
            let choice = [self.label_keys(), vec!["COLUMN".into()]].concat().join(",");
            let left_out = names(&left_out);
            self.notes.push(format!(
                "these columns are not published: {left_out}; to add one, sync once with --labels {choice}"
            ));
        }
        Ok(())
    }

    /// Fails if another column has the same key.
    fn add_label(&mut self, keys: &[String], key: &str, column: usize) -> Result<(), Failure> {
        find_column(keys, key)?;
        self.labels.push(LabelColumn { key: key.into(), column });
        Ok(())
    }

    pub fn label_keys(&self) -> Vec<String> {
        self.labels.iter().map(|label| label.key.clone()).collect()
    }

    /// The keys of the labels in this column and in later ones.
    pub fn keys_from(&self, column: usize) -> Vec<String> {
        self.labels.iter().filter(|label| label.column >= column).map(|label| label.key.clone()).collect()
    }

    /// What a cell in this column means; `None` if the cluster does not store it.
    pub fn meaning(&self, column: Column) -> Option<LastCell> {
        match column {
            Column::Url => Some(LastCell::Url),
            Column::Further(at) if self.id == Some(at) => Some(LastCell::Id),
            Column::Further(at) => {
                self.labels.iter().find(|label| label.column == at).map(|label| LastCell::Label(label.key.clone()))
            }
        }
    }

    /// Whether a row is switched on, as it is by an empty cell. `None` if a value means neither yes nor no.
    pub fn is_active(&self, record: &Record) -> Option<bool> {
        // The cells of such a row may be in the wrong columns.
        if !record.shifted_cells.is_empty() {
            return Some(true);
        }

        let cells = self.switches.iter().filter_map(|at| cell(record, *at));
        let values: Vec<String> = cells.map(|value| without_zero_fraction(value).to_lowercase()).collect();
        if values.iter().any(|value| OFF_VALUES.contains(&value.as_str())) {
            return Some(false);
        }
        values.iter().all(|value| ON_VALUES.contains(&value.as_str())).then_some(true)
    }

    pub fn id(&self, record: &Record) -> Option<String> {
        cell(record, self.id?).map(without_zero_fraction)
    }

    /// The ids that an unreadable row may have. Keeping a member too many is safer than dropping the row's own.
    pub fn possible_ids(&self, record: &Record) -> Vec<String> {
        if self.id.is_none() || record.shifted_cells.is_empty() {
            return self.id(record).into_iter().collect();
        }
        record.shifted_cells.iter().map(String::as_str).map(without_zero_fraction).collect()
    }

    pub fn labels(&self, record: &Record) -> Vec<(String, String)> {
        let mut labels = Vec::new();
        for LabelColumn { key, column } in &self.labels {
            if let Some(value) = cell(record, *column) {
                labels.push((key.clone(), label_value(key, value)));
            }
        }
        labels
    }
}

impl FurtherColumn<'_> {
    /// Fails if it cannot be a label.
    fn check(&self, records: &Records) -> Result<(), Failure> {
        // A broken export must not send traffic to the nodes that had the weight 0. A cut file has its own error.
        let is_empty = self.values.is_empty() && !self.is_nested;
        let is_cut_off = records.last_row_columns.is_some_and(|columns| columns <= self.column);
        if self.key == WEIGHT && is_empty && !is_cut_off {
            let hint = "fill the column; to remove all weights, choose the labels with --labels COLUMN,COLUMN";
            return Err(Failure::new("the column `weight` is empty, but nodes of the list have weights", hint));
        }

        // A few invalid values only make their own rows unusable.
        let flaws: Vec<String> = self.values.iter().filter_map(|value| why_invalid(self.key, value)).collect();
        match flaws.first() {
            Some(why) if flaws.len() * 2 > self.values.len() => Err(unusable_column(self.key, why)),
            _ => Ok(()),
        }
    }
}

/// The values of each column, in the rows that have a URL.
fn values_by_column(records: &Records) -> Vec<Vec<&str>> {
    let mut values: Vec<Vec<&str>> = vec![Vec::new(); records.columns.len()];
    for (column, value) in records.rows.iter().filter(|record| record.url.is_ok()).flat_map(|record| &record.cells) {
        if let Some(values) = values.get_mut(*column) {
            values.push(value);
        }
    }
    values
}

/// Some programs export whole numbers as `7.0`. That must not change an id, and so turn every row into a new member.
fn without_zero_fraction(cell: &str) -> String {
    let number = cell.strip_suffix(".0").or_else(|| cell.strip_suffix(",0"));
    number.filter(|digits| digits.parse::<u64>().is_ok()).unwrap_or(cell).into()
}

fn cell(record: &Record, column: usize) -> Option<&str> {
    record.cells.iter().find(|(at, _)| *at == column).map(|(_, value)| value.as_str())
}

fn find_column(keys: &[String], name: &str) -> Result<Option<usize>, Failure> {
    let wanted = key(name);
    let mut found = keys.iter().enumerate().filter(|(_, key)| **key == wanted).map(|(at, _)| at);
    let first = found.next();
    if found.next().is_some() { Err(repeated_column(&wanted)) } else { Ok(first) }
}

/// Finds the column that an option names.
fn require_column(records: &Records, keys: &[String], option: &str, name: &str) -> Result<usize, Failure> {
    if let Some(column) = find_column(keys, name)? {
        return Ok(column);
    }

    let hint = match records.columns.as_slice() {
        [] => "the file has only URLs; leave the option out, or add columns and a header".into(),
        columns => format!("its further columns are {}", names(columns)),
    };
    Err(Failure::usage(format!("{option}: the file has no further column `{name}`"), hint))
}

fn unusable_column(key: &str, why: &str) -> Failure {
    let message = format!("the column {} cannot be a label, because {why}", names(&[key]));
    Failure::new(message, "correct the column, or choose the labels with --labels COLUMN,COLUMN")
}

pub fn repeated_column(name: &str) -> Failure {
    Failure::new(format!("the file has the column {} twice", names(&[name])), "rename or delete one of them")
}

/// Why a label with this key cannot have this value.
fn why_invalid(key: &str, value: &str) -> Option<String> {
    match whole_number(value) {
        Err(error) if key == WEIGHT => Some(error.to_string()),
        Ok(_) | Err(_) => Labels::new([(key, label_value(key, value))]).err().map(|error| error.to_string()),
    }
}
