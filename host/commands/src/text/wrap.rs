//! Fits text into the width of a terminal. All results are free of control characters.

use kernel::base::plain;
use textwrap::{Options, WordSplitter};
use unicode_width::UnicodeWidthChar as _;

/// Indentation of a continued line that has no column to align with.
const DEFAULT_INDENT: usize = 2;

/// Replaces a character that would move the cursor, start an escape sequence or change the direction of the text.
fn visible(c: char) -> char {
    if plain::changes_layout(c) { char::REPLACEMENT_CHARACTER } else { c }
}

pub fn sanitize(text: &str) -> String {
    text.chars().map(visible).collect()
}

/// Number of terminal cells.
pub fn char_width(c: char) -> usize {
    visible(c).width().unwrap_or(1)
}

/// Number of terminal cells.
pub fn text_width(text: &str) -> usize {
    text.chars().map(char_width).sum()
}

/// Splits `text` after the last character that fits into `width`.
fn split_at_width(text: &str, width: usize) -> (&str, &str) {
    let mut used = 0;
    let end = text.char_indices().find(|(_, c)| {
        used += char_width(*c);
        used > width
    });
    text.split_at(end.map_or(text.len(), |(at, _)| at))
}

/// Cuts a line that is too long, and marks the cut.
pub fn truncate(line: &str, width: usize) -> String {
    let line = sanitize(line);
    if text_width(&line) <= width {
        return line;
    }
    width.checked_sub(1).map_or_else(String::new, |kept| format!("{}…", split_at_width(&line, kept).0))
}

/// Breaks a line at spaces, and words that are too long anywhere. If the line has two columns, such as
/// a command and its description, the text continues in the second column.
pub fn wrap(line: &str, width: usize) -> Vec<String> {
    let line = sanitize(line);
    let indent = [second_column(&line), Some(DEFAULT_INDENT)].into_iter().flatten().find(|at| *at <= width / 2);
    wrap_with_indent(&line, width, indent.unwrap_or(0))
}

/// Like [`wrap`], but all further lines have this indentation.
pub fn wrap_with_indent(line: &str, width: usize, indent: usize) -> Vec<String> {
    let indent = " ".repeat(indent);
    // A break after a hyphen would split names and options.
    let options = Options::new(width).subsequent_indent(&indent).word_splitter(WordSplitter::NoHyphenation);
    textwrap::wrap(&sanitize(line), options).into_iter().map(String::from).collect()
}

/// The cell at which the text continues after the first gap of two or more spaces.
fn second_column(line: &str) -> Option<usize> {
    let (_, second) = line.trim_start().split_once("  ")?;
    Some(text_width(line.strip_suffix(second.trim_start())?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_continues_in_its_second_column() {
        assert_eq!(wrap("ban   one two three four", 16), ["ban   one two", "      three four"]);
        assert_eq!(wrap("one two three four", 13), ["one two three", "  four"]);
        assert_eq!(wrap("", 13), [""]);
    }

    #[test]
    fn long_words_and_wide_characters_lose_nothing() {
        assert_eq!(wrap("0123456789abcdef", 8), ["012345", "  6789ab", "  cdef"]);
        assert_eq!(wrap("node home-10", 11), ["node", "  home-10"]);
        assert_eq!(wrap("日本語の名前", 7), ["日本", "  語の", "  名前"]);
        assert_eq!(truncate("日本語の名前", 6), "日本…");
    }

    #[test]
    fn control_characters_and_direction_marks_are_replaced() {
        let line = "a\u{1b}[2J\r\n\u{9b}\u{202e}b";
        assert_eq!(wrap(line, 80), ["a\u{fffd}[2J\u{fffd}\u{fffd}\u{fffd}\u{fffd}b"]);
        assert_eq!([truncate(line, 80)], *wrap(line, 80));
    }
}
