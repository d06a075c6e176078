//! The lines of a list that give no member, by reason.

use std::collections::BTreeMap;

use commands::text::{pluralize, sentence};
use serde_json::{Value, json};

/// Most lines that the text names for one reason. JSON has all.
const SHOWN_LINES: usize = 5;

/// Why the reader skips a line. The kernel has further reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    Commented,
    Inactive,
    NoUrl,
    SeveralUrls,
    OtherField,
    Variable,
    AboveHeader,
    TooManyCells,
}

impl Reason {
    const fn code_and_text(self) -> (&'static str, &'static str) {
        match self {
            Self::Commented => ("commented", "the URL is commented out; --include-commented reads it"),
            Self::Inactive => ("inactive", "the column `active` or `enabled` switches the row off"),
            Self::NoUrl => ("no_url", "there is no URL with a scheme, such as https:// or ntp://"),
            Self::SeveralUrls => ("several_urls", "there are several URLs; give each a row of its own"),
            Self::OtherField => ("other_field", "the URL is the value of another field than `url` or `Server`"),
            Self::Variable => ("variable", "the URL's first variable does not follow a `/`; write its value"),
            Self::AboveHeader => ("above_header", "the row is above the header; move it"),
            Self::TooManyCells => {
                ("too_many_cells", "the row has more cells than the header; put text with a separator in quotes")
            }
        }
    }
}

/// The skipped lines by the code and the text of their reason.
#[derive(Clone, Debug, Default)]
pub struct SkippedLines(BTreeMap<(String, String), Vec<usize>>);

impl SkippedLines {
    pub(super) fn add(&mut self, reason: Reason, line: usize) {
        let (code, text) = reason.code_and_text();
        self.add_other(code, text, line);
    }

    /// Adds a line that was read, and then refused.
    pub fn add_other(&mut self, code: &str, text: &str, line: usize) {
        self.0.entry((code.into(), text.into())).or_default().push(line);
    }

    pub(super) fn has(&self, reason: Reason) -> bool {
        self.0.keys().any(|(code, _)| code == reason.code_and_text().0)
    }

    /// One sentence for each reason.
    pub fn text(&self) -> String {
        let line = |((_, text), lines): (&(String, String), &Vec<usize>)| {
            let mut distinct = lines.clone();
            // A JSON file may have all rows on one line.
            distinct.dedup();
            let shown: Vec<String> = distinct.iter().take(SHOWN_LINES).map(usize::to_string).collect();
            let word = if distinct.len() == 1 { "line" } else { "lines" };
            let more = if distinct.len() > SHOWN_LINES { ", …" } else { "" };
            let rows = pluralize(&lines.len(), "row", "rows");
            sentence(&format!("skipped {rows} ({word} {}{more}): {text}", shown.join(", ")), 2)
        };
        self.0.iter().map(line).collect()
    }

    pub fn json(&self) -> Value {
        let row = |((code, text), lines): (&(String, String), &Vec<usize>)| json!({ "reason": code, "text": text, "count": lines.len(), "lines": lines });
        self.0.iter().map(row).collect()
    }
}
