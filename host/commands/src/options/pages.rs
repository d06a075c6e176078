//! The options `--limit`, `--after` and `--before`, and how every command shows a list.
//!
//! Without `--limit`, JSON and pipes get all items. A table that lacks items says how to get them.

mod printer;

use clap::Args;
use printer::Printer;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::output::{Format, OutputOptions};
use crate::client::decode;
use crate::client::pages::{List, Page, Position};
use crate::failure::Failure;
use crate::text::note;

/// The part of a list to show.
#[derive(Clone, Debug, Args)]
pub struct PageOptions {
    /// Show at most N entries; without it, JSON and pipes get all, and a terminal one page
    #[arg(long, value_name = "N", value_parser = limit)]
    limit: Option<usize>,
    /// Start after this entry: the `next` value of the previous page, or 0 for the first entry
    #[arg(long, value_name = "NEXT", value_parser = position)]
    after: Option<String>,
    /// Show the entries before this one: the `previous` value of the page that follows
    #[arg(long, value_name = "PREVIOUS", value_parser = position, conflicts_with = "after")]
    before: Option<String>,
}

/// Parses the value of `--limit`.
pub fn limit(text: &str) -> Result<usize, &'static str> {
    text.parse().ok().filter(|limit| *limit > 0).ok_or("write a whole number from 1 on")
}

fn position(text: &str) -> Result<String, &'static str> {
    let is_position = !text.is_empty() && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_:.".contains(&b));
    if is_position { Ok(text.into()) } else { Err("this is not a position in a list: use the link of another page") }
}

/// A list, and how a command shows it.
pub struct Listing<'a> {
    list: List<'a>,
    output: OutputOptions,
    terminal_rows: usize,
    /// The order of a table without a position.
    table_order: Option<&'static str>,
    /// Fields of the JSON besides those of the pages.
    more_fields: Map<String, Value>,
}

impl<'a> Listing<'a> {
    pub fn new(list: List<'a>, output: OutputOptions) -> Self {
        Self { list, output, terminal_rows: 100, table_order: None, more_fields: Map::new() }
    }

    #[must_use]
    pub fn terminal_rows(self, terminal_rows: usize) -> Self {
        Self { terminal_rows, ..self }
    }

    /// Sorts by the option `--sort`. Without it, a table has `table_order`.
    #[must_use]
    pub fn sorted(self, sort: Option<&str>, table_order: &'static str) -> Self {
        match sort {
            Some(sort) => Self { list: self.list.sorted(Some(sort)), ..self },
            None => Self { table_order: Some(table_order), ..self },
        }
    }

    /// Adds a field to the JSON, unless the pages have it.
    #[must_use]
    pub fn with_field(mut self, name: &str, value: Value) -> Self {
        self.more_fields.insert(name.into(), value);
        self
    }
}

/// What was shown of a list.
#[derive(Clone, Debug)]
pub struct Shown {
    pub count: usize,
    /// The fields beside the items, as if all had been on one page.
    pub fields: Map<String, Value>,
    /// The order of a table, if the options did not choose it.
    order: Option<&'static str>,
}

impl Shown {
    /// Whether the list has no other items.
    pub fn is_whole(&self) -> bool {
        ["next", "previous"].iter().all(|link| self.fields.get(*link).is_none_or(Value::is_null))
    }

    /// Says how a shortened list goes on, and how long it is if the node knows that. History has no total.
    pub(crate) fn print_notes(&self) {
        if let Some(total) = self.fields.get("total").and_then(Value::as_u64).filter(|_| !self.is_whole()) {
            note_shortened(self.count, &total);
        }

        let sort = self.order.map(|order| format!(" --sort {order}")).unwrap_or_default();
        if let Some(next) = self.fields.get("next").and_then(Value::as_str) {
            note(&format!("there is more: add{sort} --after {next}"));
        }
        if let Some(previous) = self.fields.get("previous").and_then(Value::as_str) {
            note(&format!("there are earlier entries: add --before {previous}"));
        }

        if let Some(end) = self.fields.get("ends_at").and_then(Value::as_str) {
            note(&format!(
                "--after is beyond the end of this list ({end}): the cluster was restored from a backup, or this node is \
                 behind"
            ));
        }
    }
}

impl PageOptions {
    fn position(&self) -> Position {
        match (&self.after, &self.before) {
            (Some(after), _) => Position::After(after.clone()),
            (None, Some(before)) => Position::Before(before.clone()),
            (None, None) => Position::Default,
        }
    }

    /// Prints a list as JSON, or with `table`. That gets the items as one page; those of a very long list in several.
    pub async fn show<T: DeserializeOwned>(
        &self,
        listing: Listing<'_>,
        mut table: impl FnMut(&T) -> String + Send,
    ) -> Result<Shown, Failure> {
        let mut from_json = |json: &str| serde_json::from_str(json).map(|page| table(&page));
        let is_table = listing.output.output == Format::Table;

        let shown = Box::pin(self.show_with(listing, &mut from_json)).await?;
        if is_table {
            shown.print_notes();
        }
        Ok(shown)
    }

    /// Reads the items of a table that needs further requests. The caller prints it, and then [`Shown::print_notes`].
    pub(crate) async fn read_rows<T: DeserializeOwned + Send>(
        &self,
        listing: Listing<'_>,
    ) -> Result<(Vec<T>, Shown), Failure> {
        let (list, order, limit) = self.select(&listing);
        let mut rows: Vec<T> = Vec::new();
        let mut fields = None;
        let mut add = |page: Page| {
            rows.append(&mut decode(&page.items.into())?);
            printer::merge(&mut fields, page.fields);
            Ok(())
        };
        list.read(&self.position(), limit, &mut add).await?;

        let shown = Shown { count: rows.len(), fields: fields.unwrap_or_default(), order };
        Ok((rows, shown))
    }

    /// The list in the order in which it is shown, that order if it is the table's own, and the number of items to read.
    fn select<'a>(&self, listing: &Listing<'a>) -> (List<'a>, Option<&'static str>, Option<usize>) {
        let is_table = listing.output.output == Format::Table;
        let order = listing.table_order.filter(|_| is_table && self.position() == Position::Default);
        let list = if order.is_some() { listing.list.clone().sorted(order) } else { listing.list.clone() };
        (list, order, listing.output.limit(self.limit, listing.terminal_rows))
    }

    async fn show_with(&self, listing: Listing<'_>, table: &mut printer::Table<'_>) -> Result<Shown, Failure> {
        let (list, order, limit) = self.select(&listing);
        let is_table = listing.output.output == Format::Table;

        let mut printer = Printer::new(list.field, is_table.then_some(table));
        list.read(&self.position(), limit, &mut |page| printer.add(page)).await?;
        Ok(Shown { order, ..printer.finish(listing.more_fields)? })
    }
}

/// Prints those items of a list as JSON that `keep` accepts, and `fields` in place of those of the pages.
pub(crate) async fn print_selection(
    list: &List<'_>,
    limit: Option<usize>,
    fields: Map<String, Value>,
    keep: impl Fn(&Value) -> Result<bool, Failure> + Sync,
) -> Result<(), Failure> {
    let mut printer = Printer::new(list.field, None);
    let mut add = |page: Page| {
        let mut items = Vec::new();
        for item in page.items {
            items.extend(keep(&item)?.then_some(item));
        }
        printer.add(Page { items, fields: Map::new() })
    };

    list.read(&Position::Default, limit, &mut add).await?;
    printer.finish(fields).map(drop)
}

pub(crate) fn note_shortened(shown: usize, total: &dyn std::fmt::Display) {
    note(&format!("showing {shown} of {total}"));
}
