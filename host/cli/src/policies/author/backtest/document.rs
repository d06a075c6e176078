//! The results of a backtest for people. The terminal and the HTML report show the same document.

use commands::text::{Columns, pairs};

use super::plot::Plot;

#[derive(Default)]
pub struct Document {
    /// What was tested, as names and values.
    pub facts: Vec<(&'static str, String)>,
    /// What the reader must know to interpret the numbers.
    pub notes: Vec<String>,
    pub sections: Vec<Section>,
}

#[derive(Default)]
pub struct Section {
    pub title: String,
    pub explanation: String,
    pub headings: Vec<&'static str>,
    pub rows: Vec<Vec<String>>,
    /// Only the HTML report shows plots.
    pub plots: Vec<Plot>,
    /// Whether this is a long list, which the HTML report shows on a click.
    pub is_list: bool,
}

impl Document {
    pub fn text(&self) -> String {
        let mut text = pairs(&self.facts);
        for section in self.sections.iter().filter(|section| !section.rows.is_empty()) {
            let mut columns = Columns::new(&section.headings);
            section.rows.iter().for_each(|row| columns.row(row.iter().cloned()));
            let head = format!("{}. {}", section.title, section.explanation);
            text.push_str(&format!("\n{}\n{}", head.trim_end(), columns.text("")));
        }

        if !self.notes.is_empty() {
            text.push('\n');
        }
        text.extend(self.notes.iter().map(|note| format!("note: {note}\n")));
        text
    }
}
