//! The lines of a file that change nothing, by reason.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::text::{pluralize, sentence};

/// Most lines that the text names for one reason. JSON has all.
const SHOWN_LINES: usize = 5;

/// The skipped lines by the code and the text of their reason.
#[derive(Clone, Debug, Default)]
pub struct SkippedLines(BTreeMap<(String, String), Vec<usize>>);

impl SkippedLines {
    pub fn add(&mut self, code: &str, text: &str, line: usize) {
        self.0.entry((code.into(), text.into())).or_default().push(line);
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn has(&self, wanted: &str) -> bool {
        self.0.keys().any(|(code, _)| code == wanted)
    }

    /// The line of each row whose reason has none of these codes.
    pub fn lines_except(&self, codes: &[&str]) -> Vec<usize> {
        let others = self.0.iter().filter(|((code, _), _)| !codes.contains(&code.as_str()));
        others.flat_map(|(_, lines)| lines).copied().collect()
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
