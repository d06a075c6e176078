//! An operator's token: where it comes from, and when a client sends it.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use kernel::base::text::trim_copied;
use parking_lot::Mutex;

use crate::failure::Failure;
use crate::files::read_text;

/// Maximum size of a token file; every token is shorter.
const TOKEN_BYTES: u64 = 4 << 10;
const TOKEN_HINT: &str =
    "use a token from `pingward operators add`, or the content of data_dir/admin.token of the super";

/// A token, and the requests that carry it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Token {
    Always(Secret),
    /// If the node refuses the token, the request is repeated without it.
    UnlessRefused(Secret),
    /// Only in the repetition of a request for which the node has demanded a token.
    OnRequest(Secret),
}

impl Token {
    /// Holds back a token that the user has not named for this address.
    pub(crate) fn only_on_request(self) -> Self {
        match self {
            Self::UnlessRefused(token) => Self::OnRequest(token),
            Self::Always(_) | Self::OnRequest(_) => self,
        }
    }

    pub(super) const fn secret(&self) -> &Secret {
        let (Self::Always(secret) | Self::UnlessRefused(secret) | Self::OnRequest(secret)) = self;
        secret
    }
}

/// The text of a token. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Secret {
    text: Arc<Mutex<String>>,
    /// The file that has the text, unless it can be read only once, such as a pipe.
    file: Option<PathBuf>,
}

impl Secret {
    pub(crate) fn from_variable(text: &str) -> Result<Self, Failure> {
        let text = check_token(text).map_err(|message| Failure::usage(format!("PINGWARD_TOKEN {message}"), TOKEN_HINT));
        Ok(text?.as_str().into())
    }

    pub(crate) fn from_file(file: &Path) -> Result<Self, Failure> {
        Ok(Self { text: Arc::new(Mutex::new(read_token(file)?)), file: file.is_file().then(|| file.into()) })
    }

    pub(super) fn text(&self) -> String {
        self.text.lock().clone()
    }

    pub(super) const fn can_renew(&self) -> bool {
        self.file.is_some()
    }

    /// Reads the file again. Returns whether it has another token. During a renewal it may be empty or missing.
    pub(super) fn renew(&self) -> bool {
        let Some(new) = self.file.as_deref().and_then(|file| read_token(file).ok()) else { return false };
        std::mem::replace(&mut *self.text.lock(), new.clone()) != new
    }
}

impl From<&str> for Secret {
    fn from(text: &str) -> Self {
        Self { text: Arc::new(Mutex::new(text.into())), file: None }
    }
}

impl PartialEq for Secret {
    fn eq(&self, other: &Self) -> bool {
        self.text() == other.text()
    }
}

impl Eq for Secret {}

fn read_token(file: &Path) -> Result<String, Failure> {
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
        assert!(Secret::from_file(&file).unwrap_err().message.starts_with("the token cannot be read"));
        for (text, message) in [("", "the token is empty"), ("a b", "the token has invalid characters")] {
            std::fs::write(&file, text).unwrap();
            let failure = Secret::from_file(&file).unwrap_err();
            assert_eq!((failure.message.as_str(), failure.location), (message, Some(file.display().to_string())));
        }
    }
}
