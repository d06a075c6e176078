//! The user and password in the URL of an API, for a proxy that asks for them.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Uri};

/// The header `Authorization` for the proxy; `None` if the URL names no user.
pub(super) fn basic_authorization(url: &Uri) -> Option<HeaderValue> {
    let (credentials, _) = url.authority()?.as_str().rsplit_once('@')?;
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let encoded = STANDARD.encode(percent_decode(&format!("{user}:{password}")));
    let mut header = HeaderValue::try_from(format!("Basic {encoded}")).ok()?;
    header.set_sensitive(true);
    Some(header)
}

/// A URL for messages. It need not be valid.
pub(crate) fn without_password(url: &str) -> String {
    let Some((start, rest)) = url.rsplit_once('@') else { return url.into() };
    start.split_once("://").map_or_else(|| rest.into(), |(scheme, _)| format!("{scheme}://{rest}"))
}

fn percent_decode(text: &str) -> Vec<u8> {
    let mut parts = text.split('%');
    let mut bytes = Vec::from(parts.next().unwrap_or_default());
    for part in parts {
        let escape = part.split_at_checked(2).and_then(|(hex, rest)| Some((u8::from_str_radix(hex, 16).ok()?, rest)));
        let (byte, rest) = escape.unwrap_or((b'%', part));
        bytes.push(byte);
        bytes.extend(rest.bytes());
    }
    bytes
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
