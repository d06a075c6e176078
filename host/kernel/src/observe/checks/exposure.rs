//! Recognises secrets in what the cluster would publish: the request of a check, and the URL of a service.
//!
//! A super applies these rules before it proposes a command, because the log also stores the commands that `apply` refuses.

use core::fmt;
use std::collections::BTreeSet;

use super::secret::PLACEHOLDER;
use crate::State;
use crate::model::checks::{Endpoint, Host, Request};

/// The endings of the names of headers and parameters that usually carry a credential.
const CREDENTIAL_ENDINGS: [&str; 7] = ["authorization", "auth", "cookie", "key", "password", "secret", "token"];
/// Standard headers with such an ending, whose values give no rights.
const HARMLESS_HEADERS: [&str; 2] = ["idempotency-key", "sec-websocket-key"];
/// Fewest digits of a key in hex, as in a UUID.
const HEX_KEY_DIGITS: usize = 32;
/// Fewest characters of a key with other letters.
const RANDOM_KEY_CHARS: usize = 20;
/// A random text has a [break](is_break) at almost every second character, and a name far less often than this.
const CHARS_PER_BREAK: usize = 4;

/// Why a URL is refused. The text does not quote the URL.
pub const KEY_IN_URL: &str = "the URL seems to contain a key, and would become public";
pub const KEY_IN_URL_HINT: &str = "remove the key, and let the check's path send {secret} from `checks.secret_file`";

/// A part of a check's request that seems to have a credential in place of the placeholder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Credential {
    Header { name: String, value: String },
    Path(String),
}

/// Names the place, and never the value.
impl fmt::Display for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Header { name, .. } => write!(f, "the header `{name}`"),
            Self::Path(_) => f.write_str("the path"),
        }
    }
}

impl Request {
    pub fn credentials(&self) -> Vec<Credential> {
        let headers = self.headers.iter().filter(|(name, value)| is_credential(name, value));
        let mut found: Vec<_> = headers.cloned().map(|(name, value)| Credential::Header { name, value }).collect();

        // A policy may put a nonce into the query, so there only the names tell a credential.
        let (path, query) = self.path.split_once('?').unwrap_or((&self.path, ""));
        let mut parameters = query.split('&').filter_map(|parameter| parameter.split_once('='));
        if path.split(['/', '.']).any(has_key) || parameters.any(|(name, value)| is_credential(name, value)) {
            found.push(Credential::Path(self.path.clone()));
        }
        found
    }
}

fn is_credential(name: &str, value: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let has_ending = CREDENTIAL_ENDINGS.iter().any(|ending| name.ends_with(ending));
    let is_literal = !value.trim().is_empty() && !value.contains(PLACEHOLDER);
    (has_ending || value.starts_with("Bearer ")) && is_literal && !HARMLESS_HEADERS.contains(&name.as_str())
}

impl Endpoint {
    /// Whether its path or its host seems to contain a provider's key.
    pub fn seems_to_have_key(&self) -> bool {
        // Hosting services generate random names that are public, such as `pub-HEX.r2.dev`, so only a whole label counts.
        let is_in_host = matches!(&self.host, Host::Name(name) if name.split('.').any(is_hex_key));
        is_in_host || self.service.normal_path().split(['/', '.']).any(has_key)
    }
}

fn has_key(word: &str) -> bool {
    word.replace('-', "").split(|c: char| !c.is_ascii_hexdigit()).any(is_hex_key) || is_random(word)
}

fn is_hex_key(text: &str) -> bool {
    let is_mixed = text.contains(|c: char| c.is_ascii_digit()) && text.contains(|c: char| c.is_ascii_alphabetic());
    text.len() >= HEX_KEY_DIGITS && is_mixed && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

fn is_random(word: &str) -> bool {
    // The digits of escapes would make any word of another script look random.
    if word.len() < RANDOM_KEY_CHARS || word.contains('%') {
        return false;
    }

    let pairs = word.bytes().zip(word.bytes().skip(1));
    pairs.filter(|(first, second)| is_break(*first, *second)).count() * CHARS_PER_BREAK >= word.len()
}

/// Whether a letter and a digit meet, or a capital follows a small letter.
const fn is_break(first: u8, second: u8) -> bool {
    first.is_ascii_digit() && second.is_ascii_alphabetic()
        || first.is_ascii_alphabetic() && second.is_ascii_digit()
        || first.is_ascii_lowercase() && second.is_ascii_uppercase()
}

/// The URLs with keys that a cluster has published already. Refusing them again would hide nothing.
pub struct PublishedKeys(BTreeSet<String>);

impl PublishedKeys {
    pub fn of(state: &State) -> Self {
        let endpoints = state.members.values().filter_map(|member| member.profile.approved_endpoint());
        Self(endpoints.filter(|endpoint| endpoint.seems_to_have_key()).map(Endpoint::place).collect())
    }

    /// Whether storing this endpoint would publish a further key.
    pub fn is_new_key(&self, endpoint: &Endpoint) -> bool {
        endpoint.seems_to_have_key() && !self.0.contains(&endpoint.place())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has_key(url: &str) -> bool {
        Endpoint::parse_url(&format!("https://{url}"), "").unwrap().seems_to_have_key()
    }

    #[test]
    fn the_forms_of_providers_keys_are_recognised() {
        for url in [
            "a.example/v3/0123456789abcdef0123456789abcdef",
            "a.example/0123456789ABCDEF0123456789ABCDEF01234567/eth/",
            "a.example/key_0123456789abcdef0123456789abcdef.json",
            "a.example/%30123456789abcdef0123456789abcdef",
            "a.example/00000000-1111-4222-8333-aaaaaaaaaaaa",
            "a.example/v2/xK3vQ_9mTzR1bLw8-YhN5cJd2GfP7sAe",
            "a.example/v2/xK3vQ9mTzR1bLw8YhN5cJ",
            "0123456789abcdef0123456789abcdef.rpc.example",
        ] {
            assert!(has_key(url), "{url}");
        }
    }

    #[test]
    fn the_names_of_mirrors_are_no_keys() {
        for url in [
            "a.example",
            "a.example/pub/Linux/distributions/ArchLinuxARM/",
            "a.example/sites/distfiles.gentoo.org/gentoo-distfiles",
            "a.example/RedHatEnterpriseLinux9/openSUSE-Leap-15_5-x86_64",
            "a.example/ubuntu2204-cuda12-x86_64-sm80/20270131T220000Z",
            "a.example/%D0%B7%D0%B5%D1%80%D0%BA%D0%B0%D0%BB%D0%BE",
            "pub-0123456789abcdef0123456789abcdef.r2.example/debian",
        ] {
            assert!(!has_key(url), "{url}");
        }
    }

    #[test]
    fn a_key_in_the_path_of_a_check_is_recognised() {
        for (path, expected) in [
            ("/v3/0123456789abcdef0123456789abcdef", true),
            ("/rpc?chain=1&api_key=abc", true),
            ("/v3/{secret}?api_key={secret}", false),
            ("/debian/Release?nonce=0123456789abcdef0123456789abcdef", false),
        ] {
            let found = Request { path: path.into(), ..Request::default() }.credentials();
            assert_eq!(found == [Credential::Path(path.into())], expected, "{path}");
        }
    }

    #[test]
    fn each_header_with_a_literal_credential_is_recognised() {
        for (name, value, expected) in [
            ("Authorization", "Bearer abc", true),
            ("x-api-key", "abc", true),
            ("cookie", "session=abc", true),
            ("x-access", "Bearer abc", true),
            ("x-auth-token", "{secret}", false),
            ("x-api-key", "", false),
            ("Sec-WebSocket-Key", "abc", false),
            ("accept", "text/plain", false),
        ] {
            let headers = vec![("authorization".into(), "Bearer {secret}".into()), (name.into(), value.into())];
            assert_eq!(Request { headers, ..Request::default() }.credentials().len(), usize::from(expected), "{name}");
        }
    }
}
