//! Why a line of a list gives no member.

use commands::skipped_lines::SkippedLines;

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
    pub(super) fn skip(self, line: usize, skipped: &mut SkippedLines) {
        let (code, text) = self.code_and_text();
        skipped.add(code, text, line);
    }

    pub(super) fn is_in(self, skipped: &SkippedLines) -> bool {
        skipped.has(self.code_and_text().0)
    }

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
