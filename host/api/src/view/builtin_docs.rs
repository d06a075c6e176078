//! What the built-in policies do, and what their config keys mean. The interface of components has no place for this.

use std::sync::LazyLock;

use config::builtin;
use kernel::Digest;

use super::Unit;

/// The documentation of a built-in component.
pub(super) struct Docs {
    name: &'static str,
    pub(super) summary: &'static str,
    pub(super) keys: &'static [KeyDocs],
}

/// The documentation of a config key.
pub(super) struct KeyDocs {
    pub(super) key: &'static str,
    /// The value without the key, as JSON; `null` if there is none.
    pub(super) default: &'static str,
    /// A valid value, as JSON; `null` if the default is example enough.
    pub(super) example: &'static str,
    /// The unit, if the key does not name it.
    pub(super) unit: Option<Unit>,
    pub(super) meaning: &'static str,
}

const fn key(key: &'static str, default: &'static str, meaning: &'static str) -> KeyDocs {
    KeyDocs { key, default, example: "null", unit: None, meaning }
}

/// A key without a default. Its example tells forms the type.
const fn optional(key: &'static str, example: &'static str, meaning: &'static str) -> KeyDocs {
    KeyDocs { key, default: "null", example, unit: None, meaning }
}

/// A member can miss once per round, so a number of misses in a row is a duration.
const fn misses(key: &'static str, default: &'static str, meaning: &'static str) -> KeyDocs {
    KeyDocs { key, default, example: "null", unit: Some(Unit::Rounds), meaning }
}

static ALL: [Docs; 6] = [
    Docs {
        name: "reward-flat",
        summary: "Pays the same points to every node that is up and not suspended.",
        keys: &[
            key("points_per_round", "10", "points for each round in which a node is up"),
            key("min_age_rounds", "0", "rounds that a new node must be in the queue before it is paid"),
        ],
    },
    Docs {
        name: "ban-strikes",
        summary: "Counts misses in a row, and warns, suspends and then bans the node. An answer clears the count.",
        keys: &[
            misses("warn", "2", "misses in a row after which a node is warned"),
            misses("suspend", "3", "misses in a row after which a node is suspended"),
            misses("ban", "5", "misses in a row after which a node is banned"),
            key("ban_rounds", "60", "length of a ban, rounds"),
        ],
    },
    Docs {
        name: "sign-basic",
        summary: "Signs every record whose body is not too long.",
        keys: &[
            key("max_bytes", "65536", "longest body, bytes"),
            key("allow_empty", "true", "whether a body may be empty"),
            key("json", "false", "whether a body must be well-formed JSON"),
        ],
    },
    Docs {
        name: "check-http",
        summary: "Requests a page, or one of several files with known hashes, over HTTP or HTTPS.",
        keys: &[
            key("path", r#""/""#, "path and query of the page"),
            optional("contains", r#""Debian""#, "text that the first 64 KiB of the page must contain"),
            optional("statuses", "[200,204]", "list of the statuses that pass; without it, 200 to 299"),
            key("tls", "false", "whether to use HTTPS"),
            optional("method", r#""HEAD""#, "GET, HEAD or POST; without it, POST if there is a body, otherwise GET"),
            optional("body", r#""ping""#, "text to send"),
            optional("headers", r#"{"accept":"text/plain"}"#, "table of further request headers"),
            optional("number", r#""/result""#, "where the page has a number: `body`, or a JSON pointer"),
            optional("max_age", r#""6h""#, "the page, or its `number`, is a time of at most this age"),
            optional(
                "files",
                r#"{"/a.deb":"e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"}"#,
                "instead of a page: table of paths with the SHA-256 of their first 64 KiB",
            ),
            optional("chain_id", "1", "the chain that a JSON-RPC node must follow; its height becomes the value"),
        ],
    },
    Docs {
        name: "check-tcp",
        summary: "Connects over TCP or TLS, and optionally compares the beginning of the reply.",
        keys: &[
            key("tls", "false", "whether to use TLS; the certificate must be valid"),
            KeyDocs { example: r#""PING\r\n""#, ..key("send", r#""""#, "text to send after connecting") },
            KeyDocs { example: r#""+PONG""#, ..key("expect", r#""""#, "text with which the reply must begin") },
        ],
    },
    Docs {
        name: "check-ntp",
        summary: "Asks a time server for the time, and compares it with the super's clock.",
        keys: &[
            key("max_offset", r#""100ms""#, "largest offset in either direction, with its unit"),
            key("max_root_distance", r#""1s""#, "largest error that the server may report for itself, with its unit"),
            key("max_stratum", "15", "largest stratum, 1 to 15"),
        ],
    },
];

/// The documentation of a component; `None` unless it is built in. Its name would not do: a copy with other defaults
/// can have the same one.
pub(super) fn of(component: &Digest) -> Option<&'static Docs> {
    static DIGESTS: LazyLock<Vec<(Digest, &str)>> =
        LazyLock::new(|| builtin::ALL.iter().map(|builtin| (Digest::of(builtin.component), builtin.name)).collect());
    let (_, name) = DIGESTS.iter().find(|(digest, _)| digest == component)?;
    ALL.iter().find(|docs| docs.name == *name)
}
