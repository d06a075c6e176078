//! Tables without borders, so that `grep` and `awk` can process them.
//!
//! A pipe gets every cell whole, with one line per row. A table that is too wide for its terminal gives up, in this
//! order: the ends of keys and digests, columns without values, single lines for long texts, and its last short columns.

use super::wrap::{text_width, wrap_with_indent};
use super::{NONE, field, terminal_width};

/// Spaces between two columns.
const GAP: usize = 2;
/// A column that is wider than this, or has sentences, may take several lines, and is never hidden.
const SHORT_WIDTH: usize = 24;
/// The least width of such a column.
const TEXT_WIDTH: usize = 20;
/// Words up to this length, such as names and the keys of settings, are never broken.
const WORD_WIDTH: usize = 40;
/// Digits that remain of a key or digest. Commands accept them, with the dots.
const SHORT_DIGITS: usize = 8;

/// A table.
pub struct Columns {
    /// The headings, and then the rows.
    rows: Vec<Vec<String>>,
    /// The headings of the columns that a narrow terminal hides first.
    dispensable: &'static [&'static str],
}

/// A column's heading and cells, and the width in which they are shown.
struct Column {
    cells: Vec<String>,
    width: usize,
}

impl Columns {
    /// Creates an empty table with these headings.
    pub fn new(headings: &[&str]) -> Self {
        Self { rows: vec![headings.iter().map(|heading| (*heading).to_owned()).collect()], dispensable: &[] }
    }

    /// Names the columns that a narrow terminal hides first, in this order. The default is from right to left.
    #[must_use]
    pub fn hiding_first(self, dispensable: &'static [&'static str]) -> Self {
        Self { dispensable, ..self }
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
        let count = self.rows.iter().map(Vec::len).max().unwrap_or_default();
        let mut columns: Vec<Column> = (0..count).map(|at| self.column(at)).collect();
        let hidden = width.map(|width| fit(&mut columns, width, self.dispensable)).unwrap_or_default();

        let mut text: String = (0..self.rows.len()).map(|at| row_text(&columns, at)).collect();
        if let Some(width) = width
            && !hidden.is_empty()
        {
            let remark = format!("(not shown: {}; widen the window, or add `| cat`)", hidden.join(", "));
            text.extend(wrap_with_indent(&remark, width, 1).into_iter().map(|line| line + "\n"));
        }
        text
    }

    fn column(&self, at: usize) -> Column {
        let cells = self.rows.iter().map(|row| row.get(at).cloned().unwrap_or_default());
        Column::new(cells.collect())
    }
}

impl Column {
    fn new(cells: Vec<String>) -> Self {
        Self { width: widest(cells.iter().map(String::as_str)), cells }
    }

    fn heading(&self) -> &str {
        self.cells.first().map_or("", String::as_str)
    }

    fn values(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().skip(1).map(String::as_str)
    }

    fn has_texts(&self) -> bool {
        widest(self.values()) > SHORT_WIDTH || self.values().any(|value| value.split(' ').count() > 2)
    }

    /// The least width in which the column is still easy to read.
    fn min_width(&self) -> usize {
        let heading_width = self.min_heading_width();
        let values_width = widest(self.values());
        if !self.has_texts() {
            return values_width.max(heading_width);
        }

        let words = self.values().flat_map(str::split_whitespace).filter(|word| text_width(word) <= WORD_WIDTH);
        widest(words).max(TEXT_WIDTH.min(values_width)).max(heading_width)
    }

    /// A heading may take two lines.
    fn min_heading_width(&self) -> usize {
        let heading = self.heading();
        let halves = heading.match_indices(' ').map(|(at, _)| heading.split_at(at));
        let widths = halves.map(|(first, second)| text_width(first).max(text_width(second.trim_start())));
        widths.min().unwrap_or(text_width(heading))
    }

    /// The cell of a row, wrapped to the column's width.
    fn cell_lines(&self, row: usize) -> Vec<String> {
        match self.cells.get(row) {
            Some(cell) if text_width(cell) > self.width => wrap_with_indent(cell, self.width, 0),
            Some(cell) => vec![cell.clone()],
            None => Vec::new(),
        }
    }
}

fn widest<'a>(texts: impl Iterator<Item = &'a str>) -> usize {
    texts.map(text_width).max().unwrap_or_default()
}

/// By how much columns of these widths exceed `width`.
fn excess(widths: impl Iterator<Item = usize>, width: usize) -> usize {
    widths.map(|width| width + GAP).sum::<usize>().saturating_sub(width + GAP)
}

fn current_excess(columns: &[Column], width: usize) -> usize {
    excess(columns.iter().map(|column| column.width), width)
}

/// Narrows the columns to `width`, if possible. Returns the headings of those that had values and were removed.
fn fit(columns: &mut Vec<Column>, width: usize, dispensable: &[&str]) -> Vec<String> {
    if current_excess(columns, width) > 0 {
        for column in columns.iter_mut() {
            *column = Column::new(column.cells.iter().map(String::as_str).map(shorten_keys).collect());
        }
    }
    if current_excess(columns, width) > 0 {
        columns.retain(|column| column.values().any(|value| value != NONE));
    }

    let mut hidden = Vec::new();
    while excess(columns.iter().map(Column::min_width), width) > 0
        && let Some(at) = next_to_hide(columns, dispensable)
    {
        hidden.splice(..0, columns.remove(at).cells.into_iter().take(1));
    }

    narrow(columns, width);
    hidden
}

/// Takes the excess, one character at a time, from the column that is furthest above its least width.
fn narrow(columns: &mut [Column], width: usize) {
    let min_widths: Vec<usize> = columns.iter().map(Column::min_width).collect();
    for _ in 0..current_excess(columns, width) {
        let loosest = columns
            .iter_mut()
            .zip(min_widths.iter().copied())
            .filter(|(column, min_width)| column.width > *min_width)
            .max_by_key(|(column, min_width)| column.width - *min_width);
        let Some((column, _)) = loosest else { break };
        column.width -= 1;
    }
}

fn next_to_hide(columns: &[Column], dispensable: &[&str]) -> Option<usize> {
    for heading in dispensable {
        if let Some(at) = columns.iter().position(|column| column.heading() == *heading) {
            return Some(at);
        }
    }

    let last_short = columns.iter().rposition(|column| !column.has_texts());
    last_short.filter(|at| *at > 0)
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

fn row_text(columns: &[Column], at: usize) -> String {
    let cells: Vec<Vec<String>> = columns.iter().map(|column| column.cell_lines(at)).collect();
    let height = cells.iter().map(Vec::len).max().unwrap_or_default();
    (0..height).map(|line| line_text(columns, &cells, line)).collect()
}

/// One line of a row. `cells` has the lines of each of the row's cells.
fn line_text(columns: &[Column], cells: &[Vec<String>], line: usize) -> String {
    let mut text = String::new();
    for (column, lines) in columns.iter().zip(cells) {
        let part = lines.get(line).map_or("", String::as_str);
        let padding = (column.width + GAP).saturating_sub(text_width(part));
        text.push_str(part);
        text.push_str(&" ".repeat(padding));
    }
    format!("{}\n", text.trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::text::testing::{KEY, check};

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
        check(
            &bans().text_within(Some(72)),
            "
name    last round  policy     by        reason
home-1  17          8a88e3dd…  operator  it missed five rounds in a row,
                                         and then two more
日本    5           -          policy    gone
",
        );
    }

    #[test]
    fn every_width_is_kept_and_a_hidden_column_is_named() {
        for width in 32..200 {
            let text = bans().text_within(Some(width));
            assert!(text.lines().all(|line| text_width(line) <= width), "{width}:\n{text}");
            assert!(text.contains("home-1") && text.contains("missed"), "{text}");
            assert_eq!(text.contains("operator"), !text.contains("(not shown:"), "{text}");
        }
        assert!(bans().hiding_first(&["policy"]).text_within(Some(50)).contains("(not shown: policy;"));
        assert!(bans().text_within(Some(1)).contains("home-1"));
    }
}
