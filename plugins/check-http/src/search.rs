//! Finds the time in a page. [`crate::time`] reads its forms.
//!
//! Files also have numbers and dates that are not their time, such as sizes, serials and `Valid-Until`. So a time
//! counts only at the beginning of a line, or after a label that calls it one.

use crate::number::unquote;
use crate::time;

/// The names of a time, in any case. `last` may precede them, as in `Last-Updated`.
const LABELS: [&str; 7] = ["date", "time", "timestamp", "update", "updated", "modified", "sync"];
/// How much of a line is read for a time.
const LINE_BYTES: usize = 80;
/// No shorter line has a time. Skipping such lines limits the work on a page with thousands of them.
const MIN_LINE_BYTES: usize = 9;
/// A time without a label must be among this many lines. Further down, it is rather the time of an entry.
const HEAD_LINES: usize = 20;
/// A web page has its first tag within this many bytes.
const HTML_BYTES: usize = 256;

/// The part of a page that was read. Only its time and label must be UTF-8.
#[derive(Clone, Copy, Debug)]
pub struct Page<'a> {
    pub bytes: &'a [u8],
    /// Whether the page goes on. Its last line may then lack digits or a zone.
    pub is_cut: bool,
}

impl<'a> Page<'a> {
    /// The time with which the page begins; else one with a label; else one that begins a later line.
    pub fn find_time(self) -> Option<i64> {
        let bytes = self.bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(self.bytes).trim_ascii_start();
        let page = Self { bytes, ..self };
        page.leading_time()
            .or_else(|| page.only_number())
            .or_else(|| page.labelled_time())
            // The revision of a `repomd.xml` is usually a time, but can be a serial that looks like one.
            .or_else(|| page.time_after("<revision>"))
            .or_else(|| page.lines().take(HEAD_LINES).find_map(|line| time::whole_line(line_start(line))))
    }

    /// The time that follows the first occurrence of a text.
    pub fn time_after(self, marker: &str) -> Option<i64> {
        // Decoding the page first would use up the fuel if most of its bytes are not UTF-8.
        let bytes = (0..self.bytes.len()).find_map(|at| self.bytes.get(at..)?.strip_prefix(marker.as_bytes()))?;
        Self { bytes, ..self }.leading_time()
    }

    fn leading_time(self) -> Option<i64> {
        let bytes = self.bytes.trim_ascii_start();
        let bytes = bytes.strip_prefix(b"\"").or_else(|| bytes.strip_prefix(b"'")).unwrap_or(bytes);
        let line = bytes.split(|byte| is_line_end(*byte) || matches!(byte, b'"' | b'\'')).next()?;
        let is_partial = self.is_cut && line.len() == bytes.len() && line.len() <= LINE_BYTES;
        if is_partial { None } else { time::leading(line_start(line)) }
    }

    /// A page that has nothing but a number is a Unix time, however small.
    fn only_number(self) -> Option<i64> {
        let bytes = self.bytes.trim_ascii_end();
        if self.is_cut || bytes.len() > LINE_BYTES { None } else { time::unix(unquote(line_start(bytes))) }
    }

    /// The time after the first label that has one.
    fn labelled_time(self) -> Option<i64> {
        let mut times = self.lines().filter_map(|line| {
            let mut parts = line.splitn(2, |byte| matches!(byte, b':' | b'=' | b'>'));
            let label = parts.next()?;
            let bytes = parts.next()?;
            if is_label(label) { Some((label, Self { bytes, is_cut: false }.leading_time()?)) } else { None }
        });

        let (first_label, first) = times.next()?;
        if first_label != b"timestamp" {
            return Some(first);
        }

        // A `repomd.xml` has a timestamp for each of its files, and some of those rarely change.
        Some(times.filter(|(label, _)| *label == first_label).fold(first, |newest, (_, time)| newest.max(time)))
    }

    /// The complete lines that can have a time. A web page has none: servers answer with one in place of a missing
    /// file, and its time would make a mirror without files look fresh.
    fn lines(self) -> impl Iterator<Item = &'a [u8]> {
        let mut lines = self.bytes.split(|byte| is_line_end(*byte));
        if self.is_cut {
            lines.next_back();
        }
        lines.take_while(|line| !is_html(line)).filter(|line| line.len() >= MIN_LINE_BYTES)
    }
}

pub fn is_web_page(body: &[u8]) -> bool {
    body.get(..HTML_BYTES).unwrap_or(body).split(|byte| *byte == b'<').skip(1).any(is_html)
}

/// Whether the text after a `<` opens a web page.
fn is_html(tag: &[u8]) -> bool {
    strip_name(tag, "html").or_else(|| strip_name(tag, "!doctype html")).is_some()
}

/// An XML tag also begins a line, so that `<timestamp>` is a label like `Date:`.
const fn is_line_end(byte: u8) -> bool {
    matches!(byte, b'\r' | b'\n' | b'<')
}

fn line_start(line: &[u8]) -> &str {
    line.get(..LINE_BYTES).unwrap_or(line).utf8_chunks().next().map_or("", |chunk| chunk.valid())
}

fn is_label(text: &[u8]) -> bool {
    let name = text.strip_prefix(b"#").unwrap_or(text).trim_ascii();
    let name = match strip_name(name, "last") {
        Some([b'-' | b'_' | b' ', rest @ ..] | rest) => rest,
        None => name,
    };
    LABELS.iter().any(|label| label.as_bytes().eq_ignore_ascii_case(name))
}

/// Like `strip_prefix`, in any case.
fn strip_name<'a>(text: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let (start, rest) = text.split_at_checked(name.len())?;
    start.eq_ignore_ascii_case(name.as_bytes()).then_some(rest)
}
