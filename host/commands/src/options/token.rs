//! An operator's token, from a file or from the environment.

use std::path::Path;

use kernel::base::text::trim_copied;

use crate::client::ApiClient;
use crate::failure::Failure;
use crate::files::read_text;

/// Maximum size of a token file; every token is shorter.
const TOKEN_BYTES: u64 = 4 << 10;
const TOKEN_HINT: &str =
    "use a token from `pingward operators add`, or the content of data_dir/admin.token of the super";

/// A client for requests that need a token only if the node has `rest.public = false`.
///
/// PINGWARD_TOKEN is sent only to a node that asks for a token: it stays set while people read other nodes too.
pub fn reader(url: &str, token_file: Option<&Path>) -> Result<ApiClient, Failure> {
    let api = ApiClient::url(url)?;
    Ok(match token_file {
        Some(file) => api.with_token(read_token(file)?),
        None => api.with_spare_token(variable().and_then(|token| check_token(&token).ok())),
    })
}

/// The value of PINGWARD_TOKEN.
pub(super) fn variable() -> Option<String> {
    std::env::var("PINGWARD_TOKEN").ok().filter(|token| !token.is_empty())
}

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
