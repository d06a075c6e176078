//! The two halves of an exchange with a service, and the seed that connects them.

use crate::wellformed;

/// Most bytes of all texts and bytes of a request. A larger request is a fault.
pub const REQUEST_BYTES: usize = 4 << 10;
/// Most bytes of a reply's body that the host reads.
pub const REPLY_BYTES: u32 = 64 << 10;

/// Random bytes for a request and its reply. The first 24 are secret; the last 8 are the same for all members of a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Seed(pub [u8; 32]);

impl Seed {
    /// The first 8 bytes, for a nonce that the service must repeat.
    #[must_use]
    #[inline]
    pub const fn nonce(&self) -> [u8; 8] {
        let [a, b, c, d, e, f, g, h, ..] = self.0;
        [a, b, c, d, e, f, g, h]
    }

    /// Chooses one of the items, independently of the nonce; `None` if there are none.
    #[must_use]
    #[inline]
    pub fn choose<'a, T>(&self, items: &'a [T]) -> Option<&'a T> {
        let [.., a, b, c, d, e, f, g, h] = self.0;
        items.get(u64::from_be_bytes([a, b, c, d, e, f, g, h]).checked_rem(items.len() as u64)? as usize)
    }
}

/// What the host sends to a service, and how much of the reply it reads.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Request {
    /// `GET`, `HEAD` or `POST`; empty for other transports than HTTP and HTTPS.
    pub method: String,
    /// Path and query, percent-encoded and beginning with `/`. The host puts the member's path prefix before it.
    pub path: String,
    /// Names and values.
    pub headers: Vec<(String, String)>,
    /// The body of an HTTP request, the bytes to send on a connection, or the datagram.
    pub body: Vec<u8>,
    /// See [`Request::read`].
    pub reply_bytes: u32,
    /// See [`Request::read_until`].
    pub reply_end: Vec<u8>,
}

impl Request {
    /// An HTTP request with the method `GET`.
    #[must_use]
    #[inline]
    pub fn get(path: &str) -> Self {
        Self { method: "GET".into(), path: path.into(), ..Self::send([]) }
    }

    /// An HTTP request with the method `HEAD`.
    #[must_use]
    #[inline]
    pub fn head(path: &str) -> Self {
        Self { method: "HEAD".into(), path: path.into(), ..Self::send([]) }
    }

    /// An HTTP request with the method `POST`.
    #[must_use]
    #[inline]
    pub fn post(path: &str, body: impl Into<Vec<u8>>) -> Self {
        Self { method: "POST".into(), path: path.into(), ..Self::send(body) }
    }

    /// Bytes for TCP or TLS, or a datagram for UDP. If the service keeps its connection open, say where the reply ends
    /// with [`Request::read`] or [`Request::read_until`]. Otherwise the check ends in a timeout.
    #[must_use]
    #[inline]
    pub fn send(bytes: impl Into<Vec<u8>>) -> Self {
        Self { body: bytes.into(), reply_bytes: REPLY_BYTES, ..Self::default() }
    }

    /// Adds an HTTP header. The host sets `host`, `connection`, `content-length`, `transfer-encoding`, `upgrade`,
    /// `expect` and `accept-encoding` itself: naming one of them is a fault.
    #[must_use]
    #[inline]
    pub fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.into(), value.into()));
        self
    }

    /// Reads at most this many bytes of the body, instead of [`REPLY_BYTES`]. With 0, a check over TCP or TLS only
    /// connects and sends.
    #[must_use]
    #[inline]
    pub const fn read(mut self, bytes: u32) -> Self {
        self.reply_bytes = bytes;
        self
    }

    /// TCP and TLS: also stops reading after these bytes, for example a line break.
    #[must_use]
    #[inline]
    pub fn read_until(mut self, end: impl Into<Vec<u8>>) -> Self {
        self.reply_end = end.into();
        self
    }

    /// The size that [`REQUEST_BYTES`] limits.
    #[must_use]
    #[inline]
    pub fn bytes(&self) -> usize {
        let headers: usize = self.headers.iter().map(|(name, value)| name.len() + value.len()).sum();
        self.method.len() + self.path.len() + headers + self.body.len() + self.reply_end.len()
    }
}

/// The answer of a service.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Reply {
    /// The seed of the request.
    pub seed: Seed,
    /// The HTTP status; 0 for other transports. The host follows redirects only on request.
    pub status: u16,
    /// HTTP headers: names in lower case, and values.
    pub headers: Vec<(String, String)>,
    /// The body, the bytes from the connection, or the datagram. The host decompresses nothing.
    pub body: Vec<u8>,
    /// Whether the host stopped reading at the request's limit before the body or datagram ended. On a connection:
    /// whether it read that many bytes.
    pub truncated: bool,
    /// When the host sent the request, in µs since 1970 on the super's clock.
    pub sent_us: u64,
    /// When it had read the reply.
    pub received_us: u64,
}

impl Reply {
    /// The value of the first header with this name, in any case.
    #[must_use]
    #[inline]
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    /// The body without a byte order mark and surrounding white space; `None` if it is not UTF-8.
    #[must_use]
    #[inline]
    pub fn text(&self) -> Option<&str> {
        str::from_utf8(self.without_mark().trim_ascii()).ok()
    }

    /// Whether the body contains a text. The rest of the body can have any bytes. The time is linear in its length.
    #[must_use]
    #[inline]
    pub fn contains(&self, text: &str) -> bool {
        text.is_empty() || self.body.utf8_chunks().any(|chunk| chunk.valid().contains(text))
    }

    /// The source text of the value at a JSON pointer (RFC 6901), such as `"0x12ab"` with its quotes for `/result`.
    ///
    /// `None` if there is no such value, or the body is not JSON. A truncated body must be JSON up to the end of the
    /// value. Keys are compared as they are written: one with an escape sequence does not match its decoded form.
    #[must_use]
    #[inline]
    pub fn json(&self, pointer: &str) -> Option<&str> {
        let body = self.without_mark();
        let (value, rest) = wellformed::find(body, pointer)?;
        // A number at the very end of a truncated body may lack digits.
        let is_complete = if self.truncated { !rest.is_empty() } else { wellformed::is_json(body) };
        str::from_utf8(value).ok().filter(|_| is_complete)
    }

    #[inline]
    fn without_mark(&self) -> &[u8] {
        self.body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(&self.body)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_chooses_every_item() {
        let seed = |last| Seed(std::array::from_fn(|at| if at == 31 { last } else { 0 }));
        assert_eq!([0, 1, 2, 3].map(|last| seed(last).choose(b"abc").copied()), b"abca".map(Some));
        assert_eq!(seed(1).choose::<u8>(&[]), None);
    }

    #[test]
    fn a_body_is_read_as_editors_save_it() {
        assert_eq!(Reply::bytes("\u{feff} 12\r\n").text(), Some("12"));
        assert_eq!(Reply::bytes(b"\xff").text(), None);
        assert!(Reply::bytes(b"\xff\xc3caf\xc3\xa9\xff").contains("café"));
        assert!(!Reply::bytes(b"ca\xfff").contains("caf"));
    }

    #[test]
    fn a_pointer_finds_its_value() {
        let reply = Reply::bytes(r#" {"x": {"a": 1}, "a" : [ 10, {"b/c": "0x1", "~1": -2.5}, [] ], "": true} "#);
        for (pointer, value) in [
            ("/a/0", Some("10")),
            ("/a/1/b~1c", Some("\"0x1\"")),
            ("/a/1/~01", Some("-2.5")),
            ("/a/2", Some("[]")),
            ("/", Some("true")),
            ("/a/2/0", None),
            ("/a/3", None),
            ("/a/x", None),
            ("/a/0/0", None),
            ("/b", None),
            ("a", None),
        ] {
            assert_eq!(reply.json(pointer), value, "{pointer}");
        }

        assert_eq!(Reply::bytes("\u{feff}7\n").json(""), Some("7"));
    }

    #[test]
    fn only_a_truncated_body_may_end_early() {
        let cut = |body: &str| Reply { truncated: true, ..Reply::bytes(body) };
        assert_eq!(cut(r#"{"a":12,"b":"#).json("/a"), Some("12"));
        assert_eq!(cut(r#"{"a":12"#).json("/a"), None);
        assert_eq!(Reply::bytes(r#"{"a":12,"b":"#).json("/a"), None);
        assert_eq!(cut(&format!(r#"{{"b":{}"#, "[".repeat(60_000))).json("/a"), None);
    }
}
