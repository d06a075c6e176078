//! Why a line of a list gives no member.

use commands::skipped_lines::SkippedLines;
use commands::text::pluralize;

/// The codes of the reasons, also of the kernel's, for which a row is left out on purpose. Any other one is a failure.
const INTENDED_CODES: [&str; 11] = [
    // The file names no further service that can be checked.
    "commented",
    "inactive",
    "heading",
    "other_field",
    "other_scheme",
    "other_protocol",
    "has_tls_twin",
    "repeated_url",
    // An operator or the owner has taken the node off the list.
    "taken_over",
    "expelled",
    "retired",
];

/// Counts the rows that are unreadable or that the cluster refuses, in words; `None` if there are none.
pub fn unusable_rows(skipped: &SkippedLines) -> Option<String> {
    let lines = skipped.lines_except(&INTENDED_CODES);
    let first = lines.iter().min()?;
    let place = if lines.len() == 1 { "in" } else { "the first in" };
    Some(format!("{} unusable, {place} line {first}", pluralize(&lines.len(), "row is", "rows are")))
}

/// Why the reader skips a line. The kernel has further reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reason {
    Commented,
    Inactive,
    UnknownSwitch,
    FormulaError,
    Heading,
    NoUrl,
    SeveralUrls,
    OtherField,
    UnknownField,
    Variable,
    AboveHeader,
    TooManyCells,
}

impl Reason {
    pub(super) fn skip(self, line: usize, skipped: &mut SkippedLines) {
        let (code, text) = self.code_and_text();
        skipped.add(code, text, line);
    }

    pub(super) fn is_intended(self) -> bool {
        INTENDED_CODES.contains(&self.code_and_text().0)
    }

    pub(super) fn is_in(self, skipped: &SkippedLines) -> bool {
        skipped.has(self.code_and_text().0)
    }

    const fn code_and_text(self) -> (&'static str, &'static str) {
        match self {
            Self::Commented => ("commented", "the URL is commented out; --include-commented reads it"),
            Self::Inactive => ("inactive", "the column `active` or `enabled` switches the row off"),
            Self::UnknownSwitch => (
                "unknown_switch",
                "the column `active` or `enabled` has an unknown value; write true or false, yes or no, or 1 or 0",
            ),
            Self::FormulaError => ("bad_id", "the id is a spreadsheet's error, such as #N/A; correct its formula"),
            Self::Heading => ("heading", "the line has only words, and no address"),
            Self::NoUrl => ("no_url", "there is no URL with a scheme, such as https:// or ntp://"),
            Self::SeveralUrls => ("several_urls", "there are several URLs; give each a row of its own"),
            Self::OtherField => ("other_field", "the URL is that of a field such as `Homepage`, and not a service"),
            Self::UnknownField => (
                "unknown_field",
                "the URL is the value of another field than `url` or `Server`; correct it, or comment it out",
            ),
            Self::Variable => ("variable", "the URL's first variable does not follow a `/`; write its value"),
            Self::AboveHeader => ("above_header", "the row is above the header; move it"),
            Self::TooManyCells => (
                "too_many_cells",
                "the row has more cells than the header; put text with a separator in quotes, and write numbers without commas",
            ),
        }
    }
}
