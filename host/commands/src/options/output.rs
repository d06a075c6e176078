//! The `--output` option of every command that prints facts: text for people, or JSON for programs, with the names of
//! the API's fields.

use std::io::IsTerminal as _;

use clap::{Args, ValueEnum};
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::client::decode;
use crate::failure::Failure;
use crate::text::{print, print_new_key, write_note};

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
        print(&self.render(value, table))
    }

    /// Like [`Self::print`], for a result with a new token or key; see [`print_new_key`].
    pub fn print_new_key(self, value: &Value, table: impl FnOnce(&Value) -> String) -> Result<(), Failure> {
        print_new_key(&self.render(value, table))
    }

    pub(crate) fn render(self, value: &Value, table: impl FnOnce(&Value) -> String) -> String {
        match self.output {
            Format::Json => format!("{value:#}\n"),
            Format::Table => table(value),
        }
    }

    /// How many items of a list to show: `None` for all. Only a table in a terminal is shortened without `--limit`.
    pub fn limit(self, asked: Option<usize>, in_terminal: usize) -> Option<usize> {
        let is_for_screen = self.output == Format::Table && std::io::stdout().is_terminal();
        asked.or(is_for_screen.then_some(in_terminal))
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

/// Pretty JSON whose later lines begin with `indent`, for output that is printed in parts.
pub(crate) fn indented(value: &Value, indent: &str) -> String {
    format!("{value:#}").replace('\n', &format!("\n{indent}"))
}
