//! Formats and prints the output of commands. Results go to standard output, notes to standard error.
//!
//! Outputs contain other people's texts, so they pass the filter of [`plain`], and each field is one line.

mod table;
#[cfg(test)]
pub(crate) mod testing;
pub mod wrap;

use std::borrow::Cow;
use std::fs::File;
use std::io::{ErrorKind, IsTerminal as _, Write};
use std::os::fd::AsFd as _;
use std::os::unix::fs::FileTypeExt as _;
use std::sync::OnceLock;

pub use api::text::{capture_hint, format_utc};
use api::typed::Typed;
pub use kernel::base::format::{format_duration, pluralize, rounds};
use kernel::base::plain;
use rustix::fs::{OFlags, fcntl_getfl};
use serde_json::Value;
pub use table::Columns;
use terminal_size::{Height, Width};

use crate::failure::Failure;
use crate::renaming;

/// The size of the terminal at standard output. Empty for pipes and files, and in tests.
static TERMINAL_SIZE: OnceLock<(Width, Height)> = OnceLock::new();

/// From now on, outputs fit the terminal at standard output, if there is one.
pub(crate) fn fit_terminal() {
    if let Some(size) = terminal_size::terminal_size_of(std::io::stdout()) {
        TERMINAL_SIZE.get_or_init(|| size);
    }
}

pub(crate) fn terminal_width() -> Option<usize> {
    TERMINAL_SIZE.get().map(|(width, _)| usize::from(width.0))
}

/// Whether the terminal shows the whole text between the command and the next prompt. Any text fits a pipe.
pub(crate) fn fits_screen(text: &str) -> bool {
    let Some(&(Width(width), Height(height))) = TERMINAL_SIZE.get() else { return true };
    screen_lines(text, width.into()) + 2 <= usize::from(height)
}

/// The terminal itself breaks the lines that are too long, such as commands.
fn screen_lines(text: &str, width: usize) -> usize {
    text.lines().map(|line| wrap::text_width(line).div_ceil(width.max(1)).max(1)).sum()
}

/// One line of prose, with its line break. In a terminal it is broken between words, and continues with this indentation.
pub fn sentence(line: &str, indent: usize) -> String {
    sentence_within(line, indent, terminal_width())
}

/// A line break must not damage what people copy: a command in backticks, a key or a URL.
fn sentence_within(line: &str, indent: usize, width: Option<usize>) -> String {
    /// Stands for a space within backticks.
    const GLUE: &str = "\u{e000}";

    let line = plain::line(line);
    let Some(width) = width.filter(|_| !line.contains(GLUE)) else { return format!("{line}\n") };

    let glue = |(at, part): (usize, &str)| if at % 2 == 1 { part.replace(' ', GLUE) } else { part.into() };
    let glued = line.split('`').enumerate().map(glue).collect::<Vec<_>>().join("`");
    if glued.split(' ').any(|word| indent + wrap::text_width(word) > width) {
        return format!("{line}\n");
    }

    wrap::wrap_with_indent(&glued, width, indent).join("\n").replace(GLUE, " ") + "\n"
}

/// Each line of a text as a [`sentence`], which continues a little further right than it began.
pub fn sentences(text: &str) -> String {
    text.lines().map(|line| sentence(line, line.len() - line.trim_start().len() + 2)).collect()
}

/// Writes results to standard output. If the reader has closed the pipe, as `head` does, they are discarded, so that the
/// command does its work and keeps its exit code.
pub fn print(text: &str) -> Result<(), Failure> {
    print_part(text).or_else(Failure::unless_output_closed)
}

/// Writes a part of a stream or a long listing, which ends with [`Failure::output_closed`] if nobody reads it any more.
pub fn print_part(text: &str) -> Result<(), Failure> {
    print_bytes(plain::lines(text).as_bytes())
}

/// Writes a result with a new token or key. Unlike [`print()`], this fails if the reader has closed the pipe, and returns
/// only when a file has the text on its disk.
pub fn print_new_key(text: &str) -> Result<(), Failure> {
    print_part(text).map_err(|failure| {
        if failure.output_closed { Failure::new(failure.message, "check the program that reads it") } else { failure }
    })?;
    sync_standard_output().map_err(|error| write_failure(&error))
}

/// Fails if standard output would swallow a token without an error. A command whose output is the only copy calls this
/// before it changes anything.
pub fn check_output_keeps_token() -> Result<(), Failure> {
    if is_output_kept().map_err(|error| write_failure(&error))? {
        return Ok(());
    }
    Err(Failure::new(
        "standard output is closed or discarded, and would have the only copy of the token",
        "nothing was changed; redirect the output to a file",
    ))
}

/// Rust opens `/dev/null` in place of a closed standard output, and hides the errors of one that is only open for reading.
fn is_output_kept() -> std::io::Result<bool> {
    let output = standard_output()?;
    let is_writable = fcntl_getfl(&output)?.intersects(OFlags::WRONLY | OFlags::RDWR);
    let is_sink = output.metadata()?.file_type().is_char_device() && !output.is_terminal();
    Ok(is_writable && !is_sink)
}

fn sync_standard_output() -> std::io::Result<()> {
    let output = standard_output()?;
    if output.metadata()?.is_file() { output.sync_data() } else { Ok(()) }
}

pub(crate) fn standard_output() -> std::io::Result<File> {
    std::io::stdout().as_fd().try_clone_to_owned().map(File::from)
}

/// Writes a text of this program that has colours. They are left out for pipes and with `NO_COLOR`.
pub(crate) fn print_coloured(text: &str) -> Result<(), Failure> {
    write(&mut anstream::stdout().lock(), text.as_bytes())
}

/// Like [`print_part`], for bytes that stay unchanged.
pub fn print_bytes(bytes: &[u8]) -> Result<(), Failure> {
    write(&mut std::io::stdout().lock(), bytes)
}

fn write(out: &mut dyn Write, bytes: &[u8]) -> Result<(), Failure> {
    // Standard output has a buffer. Without a flush, an error such as a full disk would be lost when the process ends.
    out.write_all(bytes).and_then(|()| out.flush()).map_err(|error| write_failure(&error))
}

fn write_failure(error: &std::io::Error) -> Failure {
    if error.kind() == ErrorKind::BrokenPipe {
        return Failure::output_closed();
    }
    Failure::new(format!("cannot write to standard output: {error}"), "free some space, or redirect the output")
}

/// Writes a note and a newline to standard error.
pub fn note(text: &str) {
    write_note(&format!("{}\n", renaming::hint(text)));
}

/// Writes complete lines to standard error.
pub fn write_note(text: &str) {
    // If standard error is closed, the error cannot be shown anywhere.
    let _ = crate::progress::hidden(|| std::io::stderr().lock().write_all(plain::lines(text).as_bytes()));
}

/// Names and their values, one pair per line.
pub fn pairs(rows: &[(&str, String)]) -> String {
    let width = rows.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    let line = |(name, value): &(&str, String)| {
        // A key that does not fit beside its name gets a line of its own, from which it can be copied.
        let is_long_word =
            terminal_width().is_some_and(|columns| width + 2 + value.len() > columns) && !value.contains(' ');
        let beside = || sentence(&format!("{name:width$}  {value}"), width + 2);
        if is_long_word { format!("{name}\n  {}\n", plain::line(value)) } else { beside() }
    };
    rows.iter().map(line).collect()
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

impl<T> Field for Typed<T> {
    fn text(&self) -> String {
        self.to_string()
    }
}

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
            Self::Array(items) => items.iter().map(unquoted).collect::<Vec<String>>().text(),
            Self::Number(_) | Self::Object(_) => self.to_string(),
        }
    }
}

/// A value as JSON, but a string without its quotes, as users write a setting.
pub fn unquoted(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), Into::into)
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

/// The display name of a node, or else the beginning of its key.
pub fn name_or_key(name: Option<&String>, key: &impl Field) -> String {
    name.map_or_else(|| short(key), field)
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
pub(crate) fn is_yes(input: &mut impl std::io::BufRead) -> bool {
    config::input::read_line(input, 1_024).is_ok_and(|line| matches!(line.trim().to_lowercase().as_str(), "y" | "yes"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_kind_of_a_later_release_is_printed_like_any_text_of_an_answer() {
        let sent = "resting\u{1b}[2J\nnow";
        let standing: Typed<kernel::Standing> = serde_json::from_value(json!(sent)).unwrap();

        let printed = field(&standing);
        assert_eq!(printed, field(&sent.to_owned()));
        assert!(printed.starts_with("resting") && !printed.contains(char::is_control), "{printed:?}");
    }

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
    fn a_text_cannot_imitate_a_further_row() {
        let text = "a\nb\u{1b}[2J\u{202e}".to_owned();
        let shown = "a b\\u001b[2J\\u202e";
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
    fn a_sentence_is_not_broken_within_a_command_or_a_key() {
        let line = "to object, run `pingward object --yes` today";
        assert_eq!(sentence_within(line, 2, Some(30)), "to object, run\n  `pingward object --yes`\n  today\n");
        for width in [None, Some(0), Some(20)] {
            assert_eq!(sentence_within(line, 2, width), format!("{line}\n"));
        }
    }

    #[test]
    fn a_long_line_takes_several_lines_of_the_screen() {
        assert_eq!(screen_lines("1234\n\n12345\n", 4), 4);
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
