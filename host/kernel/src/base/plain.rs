//! The check for texts that come in, and the filter for texts that go out.
//!
//! Reasons, names and bodies of records are written by one person and read by another. Such a text must not move a
//! terminal's cursor, begin a line of its own, or reverse the text around it. [`check`] refuses such a text where its
//! author can still correct it. Stored texts and bodies of records may not have passed that check, so every output
//! uses [`line()`] too, or a function that builds on it.

use core::fmt::{self, Write as _};
use std::borrow::Cow;

const ARABIC_LETTER_MARK: char = '\u{61c}';

/// Whether a character is a control character, separates lines, or sets the direction of text.
pub fn changes_layout(c: char) -> bool {
    c.is_control()
        || matches!(c, ARABIC_LETTER_MARK | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Whether a character may be in a policy's description and in a message to a follower. This set cannot change, because
/// other releases check it too. It excludes invisible characters.
pub fn is_allowed_in_protocol(c: char) -> bool {
    let is_invisible = matches!(c, '\u{200b}'..='\u{200d}' | '\u{2060}'..='\u{206f}' | '\u{feff}');
    c == ARABIC_LETTER_MARK || !(changes_layout(c) || is_invisible)
}

/// Why a text is refused. The message follows the name of the text and a colon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TextError {
    TooLong {
        bytes: usize,
        max_bytes: usize,
    },
    TooManyCharacters {
        chars: usize,
        max_chars: usize,
    },
    ChangesLayout {
        found: char,
        /// Counted in characters, from 1.
        position: usize,
    },
}

impl fmt::Display for TextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::TooLong { bytes, max_bytes } => write!(f, "use at most {max_bytes} bytes, not {bytes}"),
            Self::TooManyCharacters { chars, max_chars } => {
                write!(f, "use at most {max_chars} characters, not {chars}")
            }
            Self::ChangesLayout { found, position } => {
                let kind = match found {
                    '\n' | '\r' | '\u{2028}' | '\u{2029}' => "a line break",
                    _ if found.is_control() => "a control character",
                    _ => "a direction mark",
                };
                write!(f, "use one line of plain text; character {position} is {kind} (U+{:04X})", u32::from(found))
            }
        }
    }
}

impl core::error::Error for TextError {}

/// Checks a text that other people will read.
pub fn check(text: &str, max_bytes: usize) -> Result<(), TextError> {
    if text.len() > max_bytes {
        return Err(TextError::TooLong { bytes: text.len(), max_bytes });
    }
    match text.chars().zip(1..).find(|(c, _)| changes_layout(*c)) {
        Some((found, position)) => Err(TextError::ChangesLayout { found, position }),
        None => Ok(()),
    }
}

/// Like [`check`], for a text that people type. Its limit is the same in all scripts.
pub fn check_chars(text: &str, max_chars: usize) -> Result<(), TextError> {
    match text.chars().count() {
        chars if chars > max_chars => Err(TextError::TooManyCharacters { chars, max_chars }),
        _ => check(text, usize::MAX),
    }
}

/// The text in one line. Line breaks and tabs become spaces, and other characters that change the layout are written as
/// `\u001b`.
pub fn line(text: &str) -> Cow<'_, str> {
    filter(text, |c| matches!(c, '\n' | '\r' | '\t').then_some(' '))
}

/// Like [`line()`], but for a whole output, whose line breaks and tabs stay. JSON and TOML keep their meaning, because
/// both read the escapes.
pub fn lines(text: &str) -> Cow<'_, str> {
    filter(text, |c| matches!(c, '\n' | '\t').then_some(c))
}

fn filter(text: &str, replacement: impl Fn(char) -> Option<char>) -> Cow<'_, str> {
    if !text.contains(changes_layout) {
        return Cow::Borrowed(text);
    }

    let mut filtered = String::with_capacity(text.len());
    for c in text.chars() {
        match if changes_layout(c) { replacement(c) } else { Some(c) } {
            Some(c) => filtered.push(c),
            // Writing to a string cannot fail.
            None => _ = write!(filtered, "\\u{:04x}", u32::from(c)),
        }
    }
    Cow::Owned(filtered)
}

/// The [`line()`] of a text. If that has more than `max_bytes`, it is cut there, and `…` follows.
pub fn shortened(text: &str, max_bytes: usize) -> String {
    let (start, rest) = text.split_at(text.floor_char_boundary(max_bytes));
    let start = line(start);
    if rest.is_empty() && start.len() <= max_bytes {
        return start.into_owned();
    }
    format!("{}…", start.split_at(start.floor_char_boundary(max_bytes)).0)
}

/// The [`line()`] of a text that cannot mention a channel or become a link. Chats have no common way to escape their
/// markup, so it becomes similar characters. `&` is among them, because some chats decode `&#64;` before they look for
/// mentions.
pub fn for_chat(text: &str) -> String {
    let text =
        line(text).replace('@', "\u{ff20}").replace('<', "\u{ff1c}").replace('[', "\u{ff3b}").replace('&', "\u{ff06}");
    text.split_inclusive(' ').map(without_link).collect()
}

/// Replaces the dots and colons by which chats find a bare URL, host name or IP address in a word. Those of numbers and
/// times stay, and so does the punctuation at its end.
fn without_link(word: &str) -> String {
    let inner = word.trim_end_matches(|c: char| c == ' ' || c.is_ascii_punctuation());
    let is_number = !inner.contains(|c: char| c.is_alphabetic() || !c.is_ascii()) && inner.matches('.').count() < 3;

    let mut safe = String::with_capacity(word.len());
    for (at, c) in word.char_indices() {
        let (before, rest) = word.split_at(at);
        let may_end_scheme = !before.ends_with(|c: char| c.is_ascii_digit()) || rest.starts_with(":/");
        safe.push(match c {
            _ if at >= inner.len() => c,
            // Browsers accept four dots in host names, but not this one.
            '.' | '\u{3002}' | '\u{ff0e}' | '\u{ff61}' if !is_number => '\u{2024}',
            ':' if may_end_scheme => '\u{ff1a}',
            _ => c,
        });
    }
    safe
}

/// The [`line()`] of a text with a `'` before whatever spreadsheet programs would run as a formula. In many countries they
/// split at semicolons.
pub fn for_spreadsheet(text: &str) -> String {
    let mut guarded = String::new();
    for part in line(text).split_inclusive(';') {
        if part.trim_start_matches(|c: char| c.is_whitespace() || c == '"').starts_with(['=', '+', '-', '@']) {
            guarded.push('\'');
        }
        guarded.push_str(part);
    }
    guarded
}

/// Like [`for_spreadsheet`], but also guards `0012`, `1e5` and `1-2`, which would become numbers or dates. Other texts stay
/// as they are, because scripts compare names such as `2027-01`.
pub fn address_for_spreadsheet(address: &str) -> String {
    let text = for_spreadsheet(address);
    let is_number = text.contains(char::is_numeric) && !text.contains(|c: char| c.is_alphabetic() && !"eE".contains(c));
    if is_number && !text.starts_with('\'') { format!("'{text}") } else { text }
}

/// The [`line()`] of a text, as content of HTML or as an attribute in double quotes.
pub fn for_html(text: &str) -> String {
    line(text).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_all_scripts_pass_unchanged() {
        for text in ["", "Müller's 1 = 1", "日本語", "שלום 12 - 34", "می\u{200c}خواهم", "👩\u{200d}💻"]
        {
            assert_eq!((check(text, 99), &*line(text), &*shortened(text, 99)), (Ok(()), text, text));
        }
    }

    #[test]
    fn a_refusal_names_the_character_and_its_position() {
        for (text, end) in [
            ("ä\u{1b}[31m", "character 2 is a control character (U+001B)"),
            ("a\u{9b}", "character 2 is a control character (U+009B)"),
            ("ab\ncd", "character 3 is a line break (U+000A)"),
            ("\u{202e}", "character 1 is a direction mark (U+202E)"),
            ("12\u{200f} - 34", "character 3 is a direction mark (U+200F)"),
            ("12\u{61c} - 34", "character 3 is a direction mark (U+061C)"),
            ("0123456789a", "use at most 10 bytes, not 11"),
        ] {
            let message = check(text, 10).unwrap_err().to_string();
            assert!(message.ends_with(end), "{message}");
        }
    }

    #[test]
    fn every_filter_removes_every_character_that_the_check_refuses() {
        let refused: String = ('\0'..=char::MAX).filter(|c| changes_layout(*c)).collect();
        let filters: [fn(&str) -> String; 5] =
            [|text| line(text).into(), |text| shortened(text, 999), for_chat, for_spreadsheet, for_html];
        for filter in filters {
            assert_eq!(check(&filter(&refused), usize::MAX), Ok(()));
        }
        assert_eq!(lines(&refused).chars().filter(|c| changes_layout(*c)).collect::<String>(), "\t\n");
    }

    #[test]
    fn a_long_line_is_cut_between_characters() {
        assert_eq!(shortened("red \u{1b}[31m\nüß\u{202e}", 99), "red \\u001b[31m üß\\u202e");
        assert_eq!([shortened("äää", 5), shortened("äää", 6), shortened("\u{7}ab", 7)], ["ää…", "äää", "\\u0007a…"]);
    }

    #[test]
    fn no_text_becomes_a_link_in_a_chat() {
        for (text, safe) in [
            ("[policy.reward] is wrong](https://a.example/x)", "［policy․reward] is wrong](https：//a․example/x)"),
            ("<https://a.example|console>", "＜https：//a․example|console>"),
            ("see a.example, or www.163.com.", "see a․example, or www․163․com."),
            ("a.*example* пример.рф", "a․*example* пример․рф"),
            ("10.0.0.1:80/x 10.0.0.1", "10․0․0․1:80/x 10․0․0․1"),
            ("http://intranet s3://b http://[::1]/", "http：//intranet s3：//b http：//［：：1]/"),
            ("a。example a．example", "a․example a․example"),
            ("mailto:a tel:112", "mailto：a tel：112"),
        ] {
            assert_eq!(for_chat(text), safe);
        }

        let usual = "a is down: 99.5 % (0.16.0), since 2027-01-31 11:49:42Z. Wait... sha256:ab";
        assert_eq!(for_chat(usual), usual);
    }

    #[test]
    fn markup_stays_text() {
        assert_eq!(for_chat("@all <!here> [a](b) &#64;channel"), "＠all ＜!here> ［a](b) ＆#64;channel");
        assert_eq!(for_html("<a href=\"&\">"), "&lt;a href=&quot;&amp;&quot;&gt;");
        assert_eq!(
            ["=1+1", "+49", "-2", "@SUM(A1)", "\t=1", "1 = 1", "2027-01"].map(for_spreadsheet),
            ["'=1+1", "'+49", "'-2", "'@SUM(A1)", "' =1", "1 = 1", "2027-01"]
        );
        assert_eq!(
            ["0012345678", "1e5", "1-2", "+49", "x;=1+1;y", "x;\"=1\"", "0x11", "DE89 3704", ""]
                .map(address_for_spreadsheet),
            ["'0012345678", "'1e5", "'1-2", "'+49", "x;'=1+1;y", "x;'\"=1\"", "0x11", "DE89 3704", ""]
        );
    }
}
