//! Tables without borders, so that `grep` and `awk` can process them.
//!
//! A pipe gets every cell whole, with one line per row. A table that is too wide for its terminal shortens keys and
//! digests, and continues long cells in further lines.

use comfy_table::presets::NOTHING;
use comfy_table::{ColumnConstraint, ContentArrangement, Table, Width};

use super::wrap::text_width;
use super::{field, terminal_width};

/// Spaces between two columns.
const GAP: u16 = 2;
/// Digits that remain of a key or digest. Commands accept them, with the dots.
const SHORT_DIGITS: usize = 8;

/// A table.
pub struct Columns {
    /// The headings, and then the rows.
    rows: Vec<Vec<String>>,
}

impl Columns {
    /// Creates an empty table with these headings.
    pub fn new(headings: &[&str]) -> Self {
        Self { rows: vec![headings.iter().map(|heading| (*heading).to_owned()).collect()] }
    }

    /// Adds a row.
    pub fn row(&mut self, cells: impl IntoIterator<Item = String>) {
        self.rows.push(cells.into_iter().map(|cell| field(&cell)).collect());
    }

    /// The table as text, or `none` if it has no rows.
    pub fn text(&self, none: &str) -> String {
        if self.rows.len() == 1 { format!("{none}\n") } else { self.text_within(terminal_width()) }
    }

    /// Like [`Self::text`], with every cell whole: for a caller that fits the lines to a window whose size can change.
    pub fn whole_text(&self, none: &str) -> String {
        if self.rows.len() == 1 { format!("{none}\n") } else { self.text_within(None) }
    }

    fn text_within(&self, width: Option<usize>) -> String {
        let mut table = borderless(self.rows.iter().cloned());
        if let Some(width) = width.filter(|width| whole_width(&table) > *width) {
            table = borderless(self.rows.iter().map(|row| row.iter().map(|cell| shorten_keys(cell)).collect()));
            keep_words_whole(&mut table, width);
            table.set_content_arrangement(ContentArrangement::Dynamic).set_width(width.try_into().unwrap_or(u16::MAX));
        }
        table.trim_fmt() + "\n"
    }
}

fn borderless(rows: impl Iterator<Item = Vec<String>>) -> Table {
    let mut table = Table::new();
    table.load_style(NOTHING).add_rows(rows);
    for column in table.column_iter_mut() {
        column.set_padding((if column.index == 0 { 0 } else { GAP }, 0));
    }
    table
}

/// Gives each column room for its longest word. If `width` is too small for that, the longest words break first.
fn keep_words_whole(table: &mut Table, width: usize) {
    let mut needed = vec![1; table.column_iter().count()];
    for row in table.row_iter() {
        for (longest, cell) in needed.iter_mut().zip(row.cell_iter()) {
            *longest = cell.content().split(' ').map(text_width).fold(*longest, usize::max);
        }
    }

    let room = width.saturating_sub(usize::from(GAP) * needed.len().saturating_sub(1));
    let limit = (1..=room).rfind(|limit| needed.iter().map(|word| (*word).min(*limit)).sum::<usize>() <= room);
    for (column, word) in table.column_iter_mut().zip(needed) {
        let least = word.min(limit.unwrap_or(1)) + usize::from(column.padding_width());
        column.set_constraint(ColumnConstraint::LowerBoundary(Width::Fixed(least.try_into().unwrap_or(u16::MAX))));
    }
}

fn whole_width(table: &Table) -> usize {
    let widths = table.column_max_content_widths().into_iter().zip(table.column_iter());
    widths.map(|(width, column)| usize::from(width) + usize::from(column.padding_width())).sum()
}

/// The text with the first digits of each key and digest in it.
fn shorten_keys(text: &str) -> String {
    let words = text.split_inclusive(|c: char| !c.is_ascii_alphanumeric());
    let short: String = words.map(shorten_if_key).collect();
    if short == text { short } else { short.replace("sha256:", "") }
}

fn shorten_if_key(word: &str) -> String {
    let rest = word.trim_start_matches(|c: char| c.is_ascii_hexdigit());
    let is_key = word.len() - rest.len() == 64;
    if is_key { format!("{word:.SHORT_DIGITS$}…{rest}") } else { word.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::testing::KEY;

    fn bans() -> Columns {
        let mut columns = Columns::new(&["name", "last round", "address", "policy", "by", "reason"]);
        let policy = format!("sha256:{KEY}");
        let reason = "it missed five rounds in a row, and then two more";
        columns.row(["home-1", "17", "-", policy.as_str(), "operator", reason].map(String::from));
        columns.row(["日本", "5", "-", "-", "policy", "gone"].map(String::from));
        columns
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
    fn a_pipe_and_a_wide_terminal_get_every_cell_whole() {
        let text = bans().text_within(None);
        assert!(text.lines().count() == 3 && text.contains(KEY) && text.contains("address"), "{text}");
        assert_eq!(bans().text_within(Some(200)), text);
    }

    #[test]
    fn a_terminal_gets_short_digests_and_texts_in_several_lines() {
        let text = bans().text_within(Some(80));
        assert!(text.contains("  8a88e3dd…  operator  it missed five") && text.lines().count() == 4, "{text}");
    }

    #[test]
    fn no_word_breaks_while_the_longest_words_fit_side_by_side() {
        let words = |width| {
            let mut words: Vec<String> = bans().text_within(Some(width)).split_whitespace().map(String::from).collect();
            words.sort();
            words
        };
        for width in 51..120 {
            assert_eq!(words(width), words(120), "{width}");
        }
    }

    #[test]
    fn every_width_is_kept_and_nothing_is_hidden() {
        let letters = |text: String| text.matches(|c: char| !c.is_whitespace()).count();
        let all = letters(bans().text_within(Some(120)));
        for width in 32..120 {
            let text = bans().text_within(Some(width));
            assert!(text.lines().all(|line| text_width(line) <= width), "{width}:\n{text}");
            assert_eq!(letters(text), all, "{width}");
        }
        assert_eq!(letters(bans().text_within(Some(1))), all);
    }
}
