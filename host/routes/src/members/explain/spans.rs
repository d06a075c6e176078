//! A sentence in parts, so that a page can show its times in the reader's zone and its commands as code.

use api::members::explanation::Span;
use api::text::format_utc;

#[derive(Clone, Debug, Default)]
pub(super) struct Sentence(pub Vec<Span>);

impl Sentence {
    pub fn text(self, text: impl Into<String>) -> Self {
        self.with("text", text.into(), None)
    }

    pub fn time(self, ms: u64) -> Self {
        self.with("time", format_utc(ms), Some(ms))
    }

    /// Adds a command or a config.
    pub fn code(self, code: impl Into<String>) -> Self {
        self.with("code", code.into(), None)
    }

    /// Adds a text whose commands are in backticks.
    pub fn text_with_code(mut self, text: &str) -> Self {
        for (at, part) in text.split('`').enumerate().filter(|(_, part)| !part.is_empty()) {
            self = if at % 2 == 0 { self.text(part) } else { self.code(format!("`{part}`")) };
        }
        self
    }

    /// A sentence with the strip of the recent rounds, which has one character for each round.
    pub fn recent(text: String) -> Self {
        Self::default().with("recent", text, None)
    }

    fn with(mut self, kind: &'static str, text: String, time_ms: Option<u64>) -> Self {
        self.0.push(Span { kind: kind.into(), text, time_ms });
        self
    }
}

impl From<String> for Sentence {
    fn from(text: String) -> Self {
        Self::default().text(text)
    }
}

impl From<&str> for Sentence {
    fn from(text: &str) -> Self {
        Self::default().text(text)
    }
}
