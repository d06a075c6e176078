//! The user and password in the URL of an API, for a proxy that asks for them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Uri};
use percent_encoding::percent_decode_str;

/// The header `Authorization` for the proxy; `None` if the URL names no user.
pub(super) fn basic_authorization(url: &Uri) -> Option<HeaderValue> {
    let (credentials, _) = url.authority()?.as_str().rsplit_once('@')?;
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let encoded = STANDARD.encode(percent_decode_str(&format!("{user}:{password}")).collect::<Vec<u8>>());
    let mut header = HeaderValue::try_from(format!("Basic {encoded}")).ok()?;
    header.set_sensitive(true);
    Some(header)
}

/// A URL for messages. It need not be valid.
pub(crate) fn without_password(url: &str) -> String {
    let Some((start, rest)) = url.rsplit_once('@') else { return url.into() };
    start.split_once("://").map_or_else(|| rest.into(), |(scheme, _)| format!("{scheme}://{rest}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::ApiClient;

    #[test]
    fn a_password_is_decoded_and_never_shown() {
        let url = "https://ann:a%2Fb@ward.example.org/x";
        assert_eq!(basic_authorization(&url.parse().unwrap()).unwrap(), "Basic YW5uOmEvYg==");
        assert_eq!(basic_authorization(&"https://ward.example.org/@x".parse().unwrap()), None);
        assert_eq!(ApiClient::url(url).unwrap().address(), "https://ward.example.org/x");
        for wrong in ["ftp://ann:secret@host", "ann:a secret@host", "https://ann:a/secret@host"] {
            assert!(!ApiClient::url(wrong).unwrap_err().message.contains("secret"), "{wrong}");
        }
    }
}
