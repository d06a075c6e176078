//! Formats and prints the output of commands. Results go to standard output, notes to standard error.
//!
//! Outputs contain other people's texts, so they pass the filter of [`plain`], and each field is one line.

#[cfg(test)]
pub(crate) mod testing;

use std::borrow::Cow;
use std::io::{ErrorKind, Write};

use comfy_table::{ContentArrangement, Table, presets};
pub use config::text::{capture_hint, format_duration, format_utc, pluralize, rounds};
use kernel::base::plain;
use serde_json::Value;

use crate::failure::Failure;
use crate::renaming;

/// Writes results to standard output. If the reader has closed the pipe, as `head` does, the command succeeds.
pub fn print(text: &str) -> Result<(), Failure> {
    print_bytes(plain::lines(text).as_bytes())
}

/// Writes a text of this program that has colours. They are left out for pipes and with `NO_COLOR`.
pub(crate) fn print_coloured(text: &str) -> Result<(), Failure> {
    write(&mut anstream::stdout().lock(), text.as_bytes())
}

/// Writes bytes to standard output, unchanged.
pub fn print_bytes(bytes: &[u8]) -> Result<(), Failure> {
    write(&mut std::io::stdout().lock(), bytes)
}

fn write(out: &mut dyn Write, bytes: &[u8]) -> Result<(), Failure> {
    // Standard output has a buffer. Without a flush, an error such as a full disk would be lost when the process ends.
    match out.write_all(bytes).and_then(|()| out.flush()) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::BrokenPipe => Err(Failure::output_closed()),
        Err(error) => Err(Failure::new(
            format!("cannot write to standard output: {error}"),
            "free some space, or redirect the output",
        )),
    }
}

/// Writes a note and a newline to standard error.
pub fn note(text: &str) {
    write_note(&format!("{}\n", renaming::hint(text)));
}

/// Writes complete lines to standard error.
pub fn write_note(text: &str) {
    write_to_stderr(&plain::lines(text));
}

/// Overwrites the current line of standard error.
pub fn write_progress(line: &str) {
    write_to_stderr(&format!("\r{}", plain::line(line)));
}

fn write_to_stderr(text: &str) {
    // If standard error is closed, the error cannot be shown anywhere.
    let _ = std::io::stderr().lock().write_all(text.as_bytes());
}

/// A table without borders, so that `grep` and `awk` can process it.
pub struct Columns(Table);

impl Columns {
    /// Creates an empty table with these headings.
    pub fn new(headings: &[&str]) -> Self {
        let mut table = Table::new();
        table.load_style(presets::NOTHING).set_content_arrangement(ContentArrangement::Disabled);
        table.set_header(headings.iter().map(|heading| (*heading).to_string()));
        Self(table)
    }

    /// Adds a row.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.0.add_row(cells.into_iter().map(|cell| field(&cell)));
    }

    /// The table as text, or `none` if it has no rows.
    pub fn text(&self, none: &str) -> String {
        if self.0.row_count() == 0 {
            return format!("{none}\n");
        }
        self.0.lines().map(|line| format!("{}\n", line.strip_prefix(' ').unwrap_or(&line).trim_end())).collect()
    }
}

/// Names and their values, one pair per line.
pub fn pairs(rows: &[(&str, String)]) -> String {
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    rows.iter().map(|(name, value)| format!("{name:width$}  {}\n", plain::line(value))).collect()
}

/// The text for an unknown value.
pub const NONE: &str = "-";

/// A type of the API's fields that tables can show.
pub trait Field {
    /// The value as text; `-` if it is unknown or an empty list.
    fn text(&self) -> String;
}

macro_rules! shown_as_it_is {
    ($($type:ty),*) => {
        $(impl Field for $type {
            fn text(&self) -> String {
                self.to_string()
            }
        })*
    };
}

shown_as_it_is!(String, Cow<'_, str>, u8, u16, u32, u64, usize, i64);

impl Field for bool {
    fn text(&self) -> String {
        if *self { "yes" } else { "no" }.into()
    }
}

impl<T: Field> Field for Option<T> {
    fn text(&self) -> String {
        self.as_ref().map_or_else(|| NONE.into(), T::text)
    }
}

impl<T: Field> Field for Vec<T> {
    fn text(&self) -> String {
        if self.is_empty() { NONE.into() } else { self.iter().map(T::text).collect::<Vec<_>>().join(", ") }
    }
}

/// For JSON that has no fixed form, such as a policy's config.
impl Field for Value {
    fn text(&self) -> String {
        match self {
            Self::Null => NONE.into(),
            Self::String(text) => text.clone(),
            Self::Bool(is_set) => is_set.text(),
            Self::Array(items) => {
                let item = |item: &Self| item.as_str().map_or_else(|| item.to_string(), Into::into);
                items.iter().map(item).collect::<Vec<String>>().text()
            }
            Self::Number(_) | Self::Object(_) => self.to_string(),
        }
    }
}

/// A field as text; `-` if it is unknown or an empty list.
pub fn field(value: &impl Field) -> String {
    plain::line(&value.text()).into_owned()
}

/// The first eight characters of a key, or of a digest after its prefix.
pub fn short(value: &impl Field) -> String {
    let text = value.text();
    text.strip_prefix("sha256:").unwrap_or(&text).chars().take(8).collect()
}

/// A time of the API (ms since 1970), shown in UTC.
pub fn time(ms: impl Into<Option<u64>>) -> String {
    ms.into().map(format_utc).text()
}

/// A duration of the API (ms), shown with its units.
pub fn duration_text(ms: impl Into<Option<u64>>) -> String {
    ms.into().map(format_duration).text()
}

/// A round-trip time of the API (µs), shown in ms.
pub fn rtt(us: Option<u32>) -> String {
    us.map(|us| format!("{}.{} ms", us / 1_000, us % 1_000 / 100)).text()
}

/// Reads the answer to a question.
pub fn is_yes(input: &mut impl std::io::BufRead) -> bool {
    config::input::read_line(input, 1_024).is_ok_and(|line| matches!(line.trim().to_lowercase().as_str(), "y" | "yes"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_error_of_the_last_bytes_is_reported() {
        /// Accepts bytes into its buffer, and fails to write them.
        struct Full(ErrorKind);
        impl Write for Full {
            fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
                Ok(bytes.len())
            }
            fn flush(&mut self) -> std::io::Result<()> {
                Err(self.0.into())
            }
        }
        let failure = write(&mut Full(ErrorKind::StorageFull), b"end").unwrap_err();
        assert!(!failure.output_closed && failure.message.starts_with("cannot write to standard output"), "{failure}");
        assert!(write(&mut Full(ErrorKind::BrokenPipe), b"end").unwrap_err().output_closed);
    }

    #[test]
    fn unknown_is_a_dash_and_never_zero() {
        assert_eq!(
            [field(&None::<u64>), field(&Some(0_u64)), field(&Vec::<u64>::new()), field(&true)],
            ["-", "0", "-", "yes"]
        );
        assert_eq!([time(None), duration_text(None), rtt(None)], ["-"; 3]);
        assert_eq!(
            [json!(null), json!([]), json!(["a", 1]), json!({})].map(|value| field(&value)),
            ["-", "-", "a, 1", "{}"]
        );
    }

    #[test]
    fn a_table_has_no_borders() {
        let mut columns = Columns::new(&["name", "points"]);
        assert_eq!(columns.text("nobody"), "nobody\n");
        columns.row(["a".into(), "10".into()]);
        columns.row(["follower-2".into(), "5".into()]);
        assert_eq!(columns.text("nobody"), "name        points\na           10\nfollower-2  5\n");
    }

    #[test]
    fn a_text_cannot_imitate_a_further_row() {
        let (text, shown) = ("a\nb\u{1b}[2J\u{202e}".to_owned(), "a b\\u001b[2J\\u202e");
        let mut columns = Columns::new(&["reason"]);
        columns.row([text.clone()]);
        assert_eq!(columns.text(""), format!("reason\n{shown}\n"));
        assert_eq!([field(&json!(text)), pairs(&[("body", text)])], [shown.into(), format!("body  {shown}\n")]);
    }

    #[test]
    fn filtered_json_has_the_same_value() {
        let value = json!({ "reason": "\\\u{202e}\n\u{9b}\u{7f}\u{1b}" });
        let printed = plain::lines(&format!("{value:#}")).into_owned();
        assert!(printed.is_ascii(), "{printed}");
        assert_eq!(serde_json::from_str::<Value>(&printed).unwrap(), value);
    }

    #[test]
    fn times_are_utc() {
        assert_eq!(time(1_764_064_502_123), "2025-11-25 09:55:02Z");
    }

    #[test]
    fn only_y_and_yes_confirm() {
        for (typed, yes) in
            [("y\n", true), ("Yes\n", true), ("\n", false), ("", false), ("n\n", false), ("yep\n", false)]
        {
            assert_eq!(is_yes(&mut typed.as_bytes()), yes, "{typed:?}");
        }
    }
}
