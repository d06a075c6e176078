//! Prints the pages of a list as if they were one, in bounded memory.

use serde_json::{Map, Value};

use super::Shown;
use crate::client::pages::Page;
use crate::client::unreadable;
use crate::failure::Failure;
use crate::options::output::indented;
use crate::text::print_part;

/// The columns of a table fit all its rows, so these wait in memory. Beyond this size, another table begins. It holds
/// about 25,000 nodes.
const TABLE_BYTES: usize = 32 << 20;

/// Makes a table from the JSON of a page.
pub(super) type Table<'a> = dyn FnMut(&str) -> serde_json::Result<String> + Send + 'a;

pub(super) struct Printer<'a, 'b> {
    field: &'static str,
    /// `None` for JSON.
    table: Option<&'a mut Table<'b>>,
    /// `None` before the first page.
    fields: Option<Map<String, Value>>,
    /// The items of the next table, as JSON with commas between them.
    waiting: String,
    count: usize,
}

impl<'a, 'b> Printer<'a, 'b> {
    pub(super) const fn new(field: &'static str, table: Option<&'a mut Table<'b>>) -> Self {
        Self { field, table, fields: None, waiting: String::new(), count: 0 }
    }

    pub(super) fn add(&mut self, Page { items, fields }: Page) -> Result<(), Failure> {
        if self.table.is_none() {
            self.print_items(&items)?;
        } else if self.waiting.len() > TABLE_BYTES && !items.is_empty() {
            self.print_table()?;
        }

        merge(&mut self.fields, fields);

        for item in items.iter().filter(|_| self.table.is_some()) {
            let comma = if self.waiting.is_empty() { "" } else { "," };
            self.waiting.extend([comma, &item.to_string()]);
        }
        self.count += items.len();
        Ok(())
    }

    fn print_items(&self, items: &[Value]) -> Result<(), Failure> {
        let mut text = if self.fields.is_none() { format!("{{\n  \"{}\": [", self.field) } else { String::new() };
        for (at, item) in items.iter().enumerate() {
            let comma = if self.count + at == 0 { "" } else { "," };
            text.extend([comma, "\n    ", &indented(item, "    ")]);
        }
        print_part(&text)
    }

    fn print_table(&mut self) -> Result<(), Failure> {
        let Some(table) = &mut self.table else { return Ok(()) };

        let mut json = format!("{{\"{}\":[{}]", self.field, std::mem::take(&mut self.waiting));
        for (name, value) in self.fields.iter().flatten() {
            json.push_str(&format!(",{}:{value}", Value::from(name.as_str())));
        }
        json.push('}');

        print_part(&table(&json).map_err(|error| unreadable(&error))?)
    }

    /// `more_fields` go into the JSON, unless the pages have them.
    pub(super) fn finish(mut self, mut more_fields: Map<String, Value>) -> Result<Shown, Failure> {
        self.print_table()?;
        let fields = self.fields.unwrap_or_default();

        if self.table.is_none() {
            more_fields.extend(fields.clone());
            let mut text = String::from(if self.count == 0 { "]" } else { "\n  ]" });
            for (name, value) in &more_fields {
                text.push_str(&format!(",\n  {}: {}", Value::from(name.as_str()), indented(value, "  ")));
            }
            print_part(&format!("{text}\n}}\n"))?;
        }
        Ok(Shown { count: self.count, fields, order: None })
    }
}

/// The first page says where the items begin, and the last one where they end. Any page can know of missing records.
pub(super) fn merge(earlier: &mut Option<Map<String, Value>>, later: Map<String, Value>) {
    let Some(fields) = earlier else {
        *earlier = Some(later);
        return;
    };

    fields.remove("next");
    for (name, value) in later.into_iter().filter(|(name, _)| name != "previous") {
        let is_gap = name == "complete" && value == false || name == "missing" && value == "unreachable";
        if is_gap || fields.get(&name).is_none_or(Value::is_null) {
            fields.insert(name, value);
        }
    }
}
