//! Reads an operator's token from a file or from the environment.

use std::path::Path;

use kernel::base::text::trim_copied;

use crate::failure::Failure;
use crate::files::read_text;

/// Maximum size of a token file; every token is shorter.
const TOKEN_BYTES: u64 = 4 << 10;
const TOKEN_HINT: &str =
    "use a token from `pingward operators add`, or the content of data_dir/admin.token of the super";

pub(super) fn check_variable(text: &str) -> Result<String, Failure> {
    check_token(text).map_err(|message| Failure::usage(format!("PINGWARD_TOKEN {message}"), TOKEN_HINT))
}

pub(super) fn read_token(file: &Path) -> Result<String, Failure> {
    let text = read_text(file, "the token", TOKEN_BYTES, TOKEN_HINT)?;
    check_token(&text)
        .map_err(|message| Failure::new(format!("the token {message}"), TOKEN_HINT).at(file.display().to_string()))
}

fn check_token(text: &str) -> Result<String, &'static str> {
    let token = trim_copied(text);
    match token {
        "" => Err("is empty"),
        _ if !token.bytes().all(|b| b.is_ascii_graphic()) => Err("has invalid characters"),
        _ => Ok(token.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_token_is_reported_with_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("t");
        assert!(read_token(&file).unwrap_err().message.starts_with("the token cannot be read"));
        for (text, message) in [("", "the token is empty"), ("a b", "the token has invalid characters")] {
            std::fs::write(&file, text).unwrap();
            let failure = read_token(&file).unwrap_err();
            assert_eq!((failure.message.as_str(), failure.location), (message, Some(file.display().to_string())));
        }
    }
}
