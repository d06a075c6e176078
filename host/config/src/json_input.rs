//! Reads the JSON objects that people send.

use std::fmt;

use kernel::base::plain;
use kernel::base::text::decode;
use serde::de::DeserializeOwned;

/// How much an error shows of a text that is no object.
const SHOWN_BYTES: usize = 40;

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

/// Reads a JSON object. Other values are rejected: serde would also accept an array of the fields' values, in an order
/// that the client had to guess. Text without content counts as `{}`.
pub fn parse_object<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, JsonInputError> {
    let text = decode(bytes)
        .map_err(|error| JsonInputError { message: error.to_string(), hint: Some(error.hint().into()) })?;
    let text: &str = match text.trim() {
        "" => "{}",
        _ => &text,
    };

    if !text.trim_start().starts_with('{') {
        let message = format!("expected a JSON object, got `{}`", plain::shortened(text.trim(), SHOWN_BYTES));
        return Err(JsonInputError { message, hint: None });
    }
    serde_json::from_str(text).map_err(|error| JsonInputError { message: error.to_string(), hint: None })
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
    fn an_error_says_what_is_wrong_and_where() {
        for (body, message) in [
            (b"'{reason:they".as_slice(), "expected a JSON object, got `'{reason:they`"),
            (b"[1]", "expected a JSON object, got `[1]`"),
            (b"{reason:they}", "key must be a string at line 1 column 2"),
            (b"{\n  \"reason\": \"x\",\n}\n", "trailing comma at line 3 column 1"),
            (b"{\"reasons\":1}", "unknown field `reasons`"),
            (b"\x1f\x8b\x08", "this is not text in UTF-8; save it as UTF-8"),
        ] {
            let error = parse_object::<Body>(body).unwrap_err().to_string();
            assert!(error.starts_with(message), "{error}");
        }
    }
}
