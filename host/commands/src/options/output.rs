//! The `--output` option of every command that prints facts: text for people, or JSON for programs, with the names of
//! the API's fields.

use api::view::HistoryLinks;
use clap::{Args, ValueEnum};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::client::decode;
use crate::failure::Failure;
use crate::text::{note, print, write_note};

/// The format of the output.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// Text for people.
    #[default]
    Table,
    /// JSON for programs.
    Json,
}

/// The `--output` option.
#[derive(Clone, Copy, Debug, Args)]
pub struct OutputOptions {
    /// Print text for people, or JSON for programs, errors too; --json is short for `--output json`
    #[arg(long, short, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
}

impl OutputOptions {
    /// Prints a node's answer: as JSON with all fields that the node sent, or as the text that `table` returns for its
    /// type of the API.
    pub fn show<T: DeserializeOwned>(self, answer: &Value, table: impl FnOnce(&T) -> String) -> Result<(), Failure> {
        match self.output {
            Format::Json => print(&format!("{answer:#}\n")),
            Format::Table => print(&table(&decode(answer)?)),
        }
    }

    /// Prints a result of this program as JSON, or as the text that `table` returns.
    pub fn print(self, value: &Value, table: impl FnOnce(&Value) -> String) -> Result<(), Failure> {
        match self.output {
            Format::Json => print(&format!("{value:#}\n")),
            Format::Table => print(&table(value)),
        }
    }

    /// Prints an explanation that JSON does not contain. With `json` it goes to standard error, so that programs can
    /// parse standard output.
    pub fn explain(self, text: &str) -> Result<(), Failure> {
        match self.output {
            Format::Json => {
                write_note(text);
                Ok(())
            }
            Format::Table => print(text),
        }
    }
}

/// Prints notes if a list continues in either direction, or if `--after` was beyond its end.
pub fn print_list_notes(links: &HistoryLinks) {
    if let Some(next) = &links.next {
        note(&format!("there is more: add --after {next}"));
    }
    if let Some(previous) = &links.previous {
        note(&format!("there are earlier entries: add --before {previous}"));
    }
    if let Some(end) = &links.ends_at {
        note(&format!(
            "--after is beyond the end of this list ({end}): the cluster was restored from a backup, or this node is \
             behind"
        ));
    }
}
