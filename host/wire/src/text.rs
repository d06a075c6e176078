//! Checks the texts in received messages, and makes texts fit into messages that are sent.

use kernel::base::plain::is_allowed_in_protocol;
use kernel::model::members::is_printable;

use crate::message::Malformed;

/// The characters that a text may have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Alphabet {
    /// Printable ASCII.
    Printable,
    /// All except control and formatting characters, which could forge lines in a log or on a screen.
    Plain,
    /// All. This is for error messages that other releases send unfiltered, with line breaks.
    Any,
}

impl Alphabet {
    fn allows(self, c: char) -> bool {
        match self {
            Self::Printable => is_printable(c.encode_utf8(&mut [0; 4]), 1),
            Self::Plain => is_allowed_in_protocol(c),
            Self::Any => true,
        }
    }

    /// Returns a received text if it is valid. `what` describes an invalid one.
    pub fn check(self, text: String, max_bytes: usize, what: &'static str) -> Result<String, Malformed> {
        if text.len() <= max_bytes && text.chars().all(|c| self.allows(c)) { Ok(text) } else { Err(Malformed(what)) }
    }

    /// Truncates a text and replaces other characters, so that it passes [`Self::check`].
    pub fn sanitize(self, text: &str, max_bytes: usize) -> String {
        let mut valid: String = text.chars().take(max_bytes).map(|c| if self.allows(c) { c } else { '?' }).collect();
        valid.truncate(valid.floor_char_boundary(max_bytes));
        valid
    }
}
