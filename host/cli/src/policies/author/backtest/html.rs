//! The report as one HTML file. It has no scripts, and loads nothing.

use commands::files::OwnFile;
use kernel::base::plain::for_html;

use super::document::{Document, Section};
use super::plot::Plot;

/// The first bytes of every report.
const START: &str = "<!doctype html>\n<html lang=\"en\">\n<meta charset=\"utf-8\">\n<title>pingward backtest</title>\n";
const META: &str = r#"<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">"#;
const STYLE: &str = include_str!("report.css");
/// Columns that have text. All others have numbers, which are aligned to the right.
const TEXT_COLUMNS: &[&str] =
    &["policy", "guard", "node", "change", "first exclusion", "reason", "author", "digest", "verdict"];

pub const REPORT: OwnFile =
    OwnFile { name: "the report of a backtest", matches: |content| content.starts_with(START.as_bytes()) };

pub fn page(document: &Document) -> String {
    let mut html = format!("{START}{META}\n<style>\n{STYLE}</style>\n<main>\n<h1>pingward backtest</h1>\n<dl>\n");
    html.extend(document.facts.iter().map(|(name, value)| format!("<dt>{name}</dt><dd>{}</dd>\n", for_html(value))));
    html += "</dl>\n";
    html.extend(document.notes.iter().map(|note| format!("<p class=\"note\">Note: {}</p>\n", for_html(note))));
    html.extend(document.sections.iter().filter(|section| !section.rows.is_empty()).map(section));
    html + "</main>\n</html>\n"
}

fn section(section: &Section) -> String {
    let cell = |tag: &str, heading: &str, text: &str| {
        if TEXT_COLUMNS.contains(&heading) {
            format!("<{tag} class=\"text\">{}</{tag}>", for_html(text))
        } else {
            format!("<{tag}>{}</{tag}>", for_html(&group_digits(text)))
        }
    };

    let mut table = String::from("<tr>");
    table.extend(section.headings.iter().map(|heading| cell("th", heading, heading)));
    for row in &section.rows {
        table += "</tr>\n<tr>";
        table.extend(section.headings.iter().zip(row).map(|(heading, text)| cell("td", heading, text)));
    }

    let title = for_html(&section.title);
    let explanation = for_html(&section.explanation);
    let body = format!("<p>{explanation}</p>\n<div class=\"table\" tabindex=\"0\"><table>{table}</tr></table></div>\n");
    if section.is_list {
        return format!("<details><summary>{title}</summary>{body}</details>\n");
    }

    let plots: String = section.plots.iter().map(Plot::html).collect();
    format!("<h2>{title}</h2>{body}<div class=\"plots\">{plots}</div>\n")
}

/// Writes the numbers in a text with commas between thousands.
fn group_digits(text: &str) -> String {
    let mut reversed = Vec::new();
    let mut digits = 0;
    for c in text.chars().rev() {
        digits = if c.is_ascii_digit() { digits + 1 } else { 0 };
        if digits > 1 && digits % 3 == 1 {
            reversed.push(',');
        }
        reversed.push(c);
    }

    reversed.into_iter().rev().collect()
}
