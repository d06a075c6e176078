//! Explains why JSON that people send is invalid.
//!
//! Shells, word processors and chats change quotes. The parser's error does not name that cause, so [`JsonInputError`]
//! shows the beginning of the text as it arrived, and how to send it instead.

use std::fmt;

use kernel::base::plain;
use kernel::base::text::{decode, lookalike_in_line};
use serde::de::DeserializeOwned;

/// Maximum number of characters that an error shows of the text.
const SHOWN_CHARS: usize = 40;

const QUOTES_CHANGED: &str = "JSON has straight double quotes around names and text, but some shells remove or add \
                              quotes: save the JSON to a file, and send that";

/// Why a text is not the expected JSON.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JsonInputError {
    /// What is wrong.
    pub message: String,
    /// How to fix it, if the cause is known.
    pub hint: Option<String>,
}

impl fmt::Display for JsonInputError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)?;
        self.hint.as_ref().map_or(Ok(()), |hint| write!(f, "; {hint}"))
    }
}

impl JsonInputError {
    /// Explains an error of the parser. Only syntax errors get a hint: in valid JSON, the parser's message names the
    /// field.
    pub fn new(text: &str, error: &serde_json::Error) -> Self {
        if error.is_data() {
            return Self { message: error.to_string(), hint: None };
        }

        let line_start: usize = text.split_inclusive('\n').take(error.line().saturating_sub(1)).map(str::len).sum();
        let hint = match lookalike_in_line(text, line_start) {
            Some(found) => Some(format!("the text has {found}: {}", found.hint())),
            None => syntax_hint(text, line_start + error.column().saturating_sub(1), error).map(Into::into),
        };
        Self { message: format!("{error}; the text begins with `{}`", beginning(text)), hint }
    }
}

/// The likely cause of a syntax error at this byte.
fn syntax_hint(text: &str, position: usize, error: &serde_json::Error) -> Option<&'static str> {
    let (before, rest) = text.split_at_checked(position).unwrap_or((text, ""));
    // A shell removes quotes, escapes or doubles them, or ends an argument at a space. Arguments have one line.
    let may_be_from_shell = !text.contains('\n')
        && (!text.contains(['"', '\'']) || rest.starts_with('\\') || before.ends_with("\"\"") || error.is_eof());

    if rest.starts_with(['}', ']']) && before.trim_end().ends_with(',') {
        Some("JSON has no comma after the last item: delete it")
    } else if ["//", "/*", "#"].iter().any(|mark| rest.starts_with(mark)) {
        Some("JSON has no comments: delete this one")
    } else if may_be_from_shell {
        Some(QUOTES_CHANGED)
    } else if rest.starts_with(|first: char| first == '\'' || first.is_alphabetic()) {
        Some("JSON has straight double quotes around names and text")
    } else {
        None
    }
}

/// Reads a JSON object. Other values are rejected: serde would also accept an array of the fields' values, in an order
/// that the client had to guess. Text without content counts as `{}`.
pub fn parse_object<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, JsonInputError> {
    let text = decode(bytes)
        .map_err(|error| JsonInputError { message: error.to_string(), hint: Some(error.hint().into()) })?;
    let text: &str = match text.trim() {
        "" => "{}",
        _ => &text,
    };

    let hint = match text.trim_start().chars().next() {
        Some('{') => return serde_json::from_str(text).map_err(|error| JsonInputError::new(text, &error)),
        Some('\'') => Some("cmd.exe does not remove single quotes: save the JSON to a file, and send that"),
        Some('"') if text.contains('{') => Some("the JSON is within quotes: send it without them"),
        Some(first) if first.is_ascii_alphabetic() && text.contains('=') => {
            Some("this is a form: send JSON, such as {\"reason\": \"...\"}")
        }
        Some(_) | None => None,
    };
    let message = format!("expected a JSON object, got `{}`", beginning(text));
    Err(JsonInputError { message, hint: hint.map(Into::into) })
}

/// The first characters of a text, on one line.
fn beginning(text: &str) -> String {
    let text = text.trim();
    let end = if text.chars().count() > SHOWN_CHARS { "…" } else { "" };
    plain::line(&text.chars().take(SHOWN_CHARS).collect::<String>()).into_owned() + end
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Body {
        reason: Option<String>,
    }

    #[test]
    fn a_body_is_read_in_the_encodings_of_common_programs() {
        let json = "{\"reason\": \"x\"}\r\n";
        let utf16: Vec<u8> = "\u{feff}".encode_utf16().chain(json.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        for bytes in [json.as_bytes(), format!("\u{feff}{json}").as_bytes(), &utf16] {
            assert_eq!(parse_object::<Body>(bytes).unwrap().reason.as_deref(), Some("x"));
        }
        assert_eq!(parse_object::<Body>(b" \n").unwrap().reason, None);
    }

    #[test]
    fn a_mistake_in_a_file_is_not_blamed_on_a_shell() {
        for (text, hint) in [
            ("{\"reason\": \"x\",}", Some("JSON has no comma after the last item: delete it")),
            ("{\n  \"reason\": \"x\",\n}\n", Some("JSON has no comma after the last item: delete it")),
            ("{\n  // why\n  \"reason\": \"x\"\n}\n", Some("JSON has no comments: delete this one")),
            ("{\"reason\": \"x\" # why\n}", Some("JSON has no comments: delete this one")),
            ("{reason: \"x\"}\n", Some("JSON has straight double quotes around names and text")),
            ("{\"reason\" \"x\"}", None),
        ] {
            assert_eq!(parse_object::<Body>(text.as_bytes()).unwrap_err().hint.as_deref(), hint, "{text}");
        }
    }

    #[test]
    fn a_body_that_a_shell_changed_is_shown_with_the_fix() {
        for (body, message, hint) in [
            ("'{reason:they", "expected a JSON object, got `'{reason:they`", "cmd.exe"),
            (
                "{reason:they}",
                "key must be a string at line 1 column 2; the text begins with `{reason:they}`",
                "to a file",
            ),
            (
                "{“reason”:1}",
                "key must be a string at line 1 column 2; the text begins with `{“reason”:1}`",
                "curly quote “",
            ),
            (
                "{'reason':1}",
                "key must be a string at line 1 column 2; the text begins with `{'reason':1}`",
                "double quotes",
            ),
            ("\"{\\\"reason\\\":1}\"", "expected a JSON object, got `\"{\\\"reason\\\":1}\"`", "within quotes"),
            ("reason=they", "expected a JSON object, got `reason=they`", "form"),
        ] {
            let error = parse_object::<Body>(body.as_bytes()).unwrap_err();
            assert_eq!(error.message, message);
            assert!(error.hint.as_ref().unwrap().contains(hint), "{error}");
        }

        let gzip = parse_object::<Body>(b"\x1f\x8b\x08").unwrap_err();
        assert_eq!(gzip.to_string(), "this is compressed with gzip, not text; decompress it first");

        let unknown = parse_object::<Body>(b"{\"reasons\":1}").unwrap_err();
        assert!(unknown.message.starts_with("unknown field `reasons`") && unknown.hint.is_none(), "{unknown}");

        let list = parse_object::<Body>(format!("[{}]", "1,".repeat(40)).as_bytes()).unwrap_err();
        assert!(list.message.ends_with("1…`") && list.hint.is_none(), "{list}");
    }
}
