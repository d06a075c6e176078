//! The credential that a super adds to the requests of a check.
//!
//! Invariant: only the service sees the secret. A component writes [`PLACEHOLDER`] into its request, and reads it again
//! where the reply repeats the secret. So the component's verdicts, faults and log cannot quote the secret.

use core::fmt;

use percent_encoding::utf8_percent_encode;

use crate::model::checks::exchange::RESERVED;
use crate::model::checks::{Reply, Request};

/// Stands for the secret in the path, the values of headers, and the body.
pub const PLACEHOLDER: &str = "{secret}";
/// A shorter text would occur in replies by chance, and hiding it would falsify them.
const MIN_BYTES: usize = 4;
const MAX_BYTES: usize = 4 << 10;

/// One line of printable ASCII. It has no encoding and no `Display`, and `Debug` hides it.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret {
    text: String,
    percent_encoded: String,
}

/// Why a text is no secret. No message quotes the text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SecretError {
    Empty,
    SeveralLines,
    NotPrintable,
    Length,
}

impl fmt::Display for SecretError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("the file is empty"),
            Self::SeveralLines => f.write_str("the file has several lines, but must contain only the secret"),
            Self::NotPrintable => f.write_str("the secret has a character that is not printable ASCII"),
            Self::Length => write!(f, "the secret must have {MIN_BYTES} to {MAX_BYTES} characters"),
        }
    }
}

impl core::error::Error for SecretError {}

impl Secret {
    /// Reads the text of a file. Spaces and line ends around the secret are ignored.
    pub fn parse(file: &str) -> Result<Self, SecretError> {
        let text = file.trim();
        if text.is_empty() {
            return Err(SecretError::Empty);
        }
        if text.contains(['\r', '\n']) {
            return Err(SecretError::SeveralLines);
        }
        if !(MIN_BYTES..=MAX_BYTES).contains(&text.len()) {
            return Err(SecretError::Length);
        }
        if !crate::model::members::is_printable(text, MAX_BYTES) {
            return Err(SecretError::NotPrintable);
        }

        Ok(Self { text: text.into(), percent_encoded: utf8_percent_encode(text, RESERVED).collect() })
    }

    /// The request as it is sent.
    pub fn insert(&self, request: &Request) -> Request {
        let mut sent = request.clone();
        sent.path = request.path.replace(PLACEHOLDER, &self.percent_encoded);
        for (_, value) in &mut sent.headers {
            *value = value.replace(PLACEHOLDER, &self.text);
        }
        sent.body = replace(&request.body, |rest| rest.strip_prefix(PLACEHOLDER.as_bytes()), &self.text);
        sent
    }

    /// Puts the placeholder wherever the reply to `request` repeats the secret.
    pub fn hide(&self, reply: &mut Reply, request: &Request) {
        for text in reply.headers.iter_mut().flat_map(|(name, value)| [name, value]) {
            let hidden = replace(text.as_bytes(), |rest| self.strip_echo(rest, false), PLACEHOLDER);
            *text = String::from_utf8_lossy(&hidden).into();
        }

        let may_be_cut = reply.truncated || !request.reply_end.is_empty();
        reply.body = replace(&reply.body, |rest| self.strip_echo(rest, may_be_cut), PLACEHOLDER);
        // The placeholder can be longer than what it replaces.
        if reply.body.len() > request.reply_bytes as usize {
            reply.body.truncate(request.reply_bytes as usize);
            reply.truncated = true;
        }
    }

    /// What follows the secret, if `bytes` begin with it. If they may be cut off, its beginning counts too.
    fn strip_echo<'a>(&self, mut bytes: &'a [u8], may_be_cut: bool) -> Option<&'a [u8]> {
        if let Some(rest) = bytes.strip_prefix(self.text.as_bytes()) {
            return Some(rest);
        }

        for (matched, byte) in self.text.bytes().enumerate() {
            let Some(rest) = strip_byte(bytes, byte) else {
                // The cut can be inside an escape sequence.
                let is_at_end = matches!(bytes, [] | [b'%' | b'\\', ..]) && bytes.len() < br"\u0000".len();
                return if may_be_cut && is_at_end && matched >= MIN_BYTES { Some(&[]) } else { None };
            };
            bytes = rest;
        }
        Some(bytes)
    }
}

/// Removes one character, as it is or as URLs and JSON escape it. Encoders differ in which characters they escape.
fn strip_byte(bytes: &[u8], wanted: u8) -> Option<&[u8]> {
    let is_digit = |digit: u8, value: u8| char::from(digit).to_digit(16) == Some(value.into());
    match bytes {
        [b'%', high, low, rest @ ..] | [b'\\', b'u', b'0', b'0', high, low, rest @ ..]
            if is_digit(*high, wanted >> 4) && is_digit(*low, wanted & 15) =>
        {
            Some(rest)
        }
        [b'\\', byte @ (b'"' | b'/' | b'\\'), rest @ ..] if *byte == wanted => Some(rest),
        [byte, rest @ ..] if *byte == wanted || (*byte, wanted) == (b'+', b' ') => Some(rest),
        _ => None,
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(PLACEHOLDER)
    }
}

impl Request {
    /// Whether the request contains the placeholder.
    pub fn needs_secret(&self) -> bool {
        self.path.contains(PLACEHOLDER)
            || self.headers.iter().any(|(_, value)| value.contains(PLACEHOLDER))
            || self.body.windows(PLACEHOLDER.len()).any(|bytes| bytes == PLACEHOLDER.as_bytes())
    }
}

/// Replaces whatever `strip` removes, in one pass, so that no replacement is replaced again.
fn replace<'a>(mut bytes: &'a [u8], strip: impl Fn(&'a [u8]) -> Option<&'a [u8]>, with: &str) -> Vec<u8> {
    let mut replaced = Vec::with_capacity(bytes.len());
    while let Some((first, rest)) = bytes.split_first() {
        if let Some(after) = strip(bytes) {
            replaced.extend_from_slice(with.as_bytes());
            bytes = after;
        } else {
            replaced.push(*first);
            bytes = rest;
        }
    }
    replaced
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(path: &str, header: &str, body: &[u8]) -> Request {
        let headers = Vec::from([("authorization".into(), header.into())]);
        Request { path: path.into(), headers, body: body.into(), reply_bytes: 20, ..Request::default() }
    }

    #[test]
    fn the_secret_goes_into_the_path_the_headers_and_the_body() {
        let secret = Secret::parse(" a+b/c=\r\n\r\n").unwrap();
        for (written, sent) in [
            (request("/?key={secret}", "", b""), request("/?key=a%2Bb%2Fc%3D", "", b"")),
            (request("/", "Bearer {secret}", b""), request("/", "Bearer a+b/c=", b"")),
            (request("/", "", b"\xff{secret}{secret}"), request("/", "", b"\xffa+b/c=a+b/c=")),
        ] {
            assert!(written.needs_secret() && !sent.needs_secret());
            assert_eq!(secret.insert(&written), sent);
        }
        assert_eq!(format!("{secret:?}"), PLACEHOLDER);
    }

    #[test]
    fn an_echo_is_hidden_also_if_it_is_escaped_or_cut_off() {
        for (body, truncated, expected) in [
            ("bad a+b/c=!", false, "bad {secret}!"),
            ("?a%2Bb%2Fc%3D", false, "?{secret}"),
            (r#""a+b\/c=""#, false, r#""{secret}""#),
            ("?a%2bb/c%3d", false, "?{secret}"),
            (r"a\u002Bb/c\u003d", false, "{secret}"),
            ("bad a%2Bb%2Fc%3", true, "bad {secret}"),
            ("bad a+b/c", true, "bad {secret}"),
            ("a sum: a+b", true, "a sum: a+b"),
            ("a+b/c=a+b/c=a+b/c=", false, "{secret}{secret}{sec"),
        ] {
            let headers = Vec::from([("location".into(), "/login?a%2Bb%2Fc%3D".into())]);
            let mut reply = Reply { headers, body: body.into(), truncated, ..Reply::default() };
            Secret::parse("a+b/c=").unwrap().hide(&mut reply, &request("/", "", b""));
            assert_eq!(String::from_utf8_lossy(&reply.body), expected);
            assert_eq!(reply.headers[0].1, "/login?{secret}");
        }
    }

    #[test]
    fn a_file_with_anything_but_one_secret_is_refused() {
        for (file, error) in [
            (" \n", SecretError::Empty),
            ("first\r\nsecond", SecretError::SeveralLines),
            ("“token”", SecretError::NotPrintable),
            ("abc", SecretError::Length),
            (&"a".repeat(MAX_BYTES + 1), SecretError::Length),
        ] {
            assert_eq!(Secret::parse(file), Err(error));
        }
    }
}
