//! Times as people read and type them, the order of names, and hints that nodes and the command line share.

use std::fmt::Write as _;

use config::PolicySource;
use jiff::Timestamp;
use kernel::RoundId;
use kernel::model::policies::Slot;

use crate::action::{ActionKind, Hint};
use crate::hint;

pub use kernel::base::format::format_utc;

/// A text as one argument of a command that people paste into a shell.
pub fn shell_word(text: &str) -> String {
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "/._-:".contains(c));
    if is_plain { text.into() } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

/// The command that changes a cluster setting.
pub fn set_command(key: &str, value: &str) -> String {
    ActionKind::SetSetting.of([key, value]).words().into()
}

/// The command that activates a policy. It asks for a file instead of a config that is too long for a hint.
pub fn stage_command(slot: Slot, source: &PolicySource) -> String {
    const LONGEST_CONFIG: usize = 400;
    let config = if source.config.len() > LONGEST_CONFIG { "FILE" } else { source.config.as_str() };
    let component = source.component.to_string();
    ActionKind::StageWithConfig.of([slot.name(), component.as_str(), config]).words().into()
}

/// The command that saves a failed policy call as a test case.
pub fn capture_hint(slot: Slot, round: RoundId) -> Hint {
    hint![ActionKind::CaptureCall.of([slot.to_string(), round.to_string()]), " saves the call as a test case"]
}

/// The text by which a name sorts, so that `home-2` comes before `home-10`.
pub fn sort_text(name: &str) -> String {
    let mut text = String::new();
    let mut rest = name;
    while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
        let (before, number) = rest.split_at(start);
        let (digits, after) = number.split_at(number.find(|c: char| !c.is_ascii_digit()).unwrap_or(number.len()));
        let digits = digits.trim_start_matches('0');

        // With its length in front, a longer number sorts after a shorter one. Writing to a string cannot fail.
        _ = write!(text, "{before}{:02}{digits}", digits.len());
        rest = after;
    }

    text + rest
}

/// The items in the order of their names. Those without a name come last.
pub fn by_name<T>(items: impl IntoIterator<Item = T>, name: impl Fn(&T) -> Option<&str>) -> Vec<T> {
    let mut items: Vec<T> = items.into_iter().collect();
    items.sort_by_cached_key(|item| {
        let name = name(item).unwrap_or_default();
        (name.is_empty(), sort_text(name))
    });
    items
}

/// The cells of the column `notes` in a CSV file. The first line has all notes, so that a large file does not repeat them.
pub fn note_cells(notes: &[String]) -> impl Iterator<Item = String> + use<> {
    std::iter::once(notes.join(" ")).chain(std::iter::repeat(String::new()))
}

/// Reads a time in any form that answers and commands print: ms since 1970, or with its offset.
pub fn parse_time(text: &str) -> Option<Timestamp> {
    parse_ms(text).or_else(|| parse_with_offset(text))
}

/// Smaller numbers are before 1973. They are rounds, seconds or dates without separators, and must not pass as ms.
fn parse_ms(text: &str) -> Option<Timestamp> {
    const EARLIEST_MS: i64 = 100_000_000_000;
    // 202601311200 would be in 1976, and 20260131120000 in the year 2612.
    let is_compact_date = matches!(text.len(), 12 | 14) && text.starts_with("20");

    let ms = text.parse().ok().filter(|ms| *ms >= EARLIEST_MS && !is_compact_date)?;
    Timestamp::from_millisecond(ms).ok()
}

/// Reads RFC 3339, also with a space before the offset, or with `UTC` or `GMT` as the offset.
pub fn parse_with_offset(text: &str) -> Option<Timestamp> {
    text.parse().ok().or_else(|| {
        let in_utc = ["UTC", "utc", "GMT", "Z"].into_iter().find_map(|name| text.strip_suffix(name));
        let (time, offset) = match in_utc {
            Some(time) => (time, "Z"),
            None => text.rsplit_once(' ').filter(|(_, offset)| offset.starts_with(['+', '-']))?,
        };
        format!("{}{offset}", time.trim_end()).parse().ok()
    })
}

/// The page with a node's explanation in the console at `super_url`.
pub fn node_page(super_url: &str, node: &str) -> String {
    format!("{super_url}/#/nodes/{node}")
}

/// The rest of a reason that begins with the standing, as those of policies often do. It continues "is warned" without
/// repeating it: " after 2 misses" for "warned after 2 misses".
pub fn without_standing<'a>(standing: &str, reason: &'a str) -> Option<&'a str> {
    reason.strip_prefix(standing).filter(|rest| rest.is_empty() || rest.starts_with([' ', ':', ',', ';']))
}

/// A reason as it follows "is warned" or another standing: [`without_standing`], or else after a colon.
pub fn after_standing(standing: &str, reason: Option<&str>) -> String {
    let Some(reason) = reason.filter(|reason| !reason.is_empty()) else { return String::new() };
    without_standing(standing, reason).map_or_else(|| format!(": {reason}"), Into::into)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_read_if_it_has_one_meaning() {
        for text in
            ["1970-01-01T10:00Z", "1970-01-01 10:00 UTC", "1970-01-01 11:00 +01:00", "1970-01-01 05:00:00 -0500"]
        {
            assert_eq!(parse_time(text).map(Timestamp::as_second), Some(36_000), "{text}");
        }
        for text in ["1970-01-01 10:00", "1970-01-01 10:00 CST", "1970-01-01 UTC", "1970-01-01 10:00+01:00 UTC"] {
            assert_eq!(parse_time(text), None, "{text}");
        }
    }

    #[test]
    fn numbers_in_names_sort_by_their_value() {
        let sorted = by_name(["", "home-10", "web", "home-2"], |name| Some(*name));
        assert_eq!(sorted, ["home-2", "home-10", "web", ""]);
    }
}
