//! What the built-in policies do, and what their config keys mean. The interface of components has no place for this.

mod cookbook;
#[cfg(test)]
mod tests;

use config::builtin;
use kernel::Digest;
use serde_json::Value;

use crate::units::Unit;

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
    default: &'static str,
    /// Longest duration of a default that counts rounds, ms.
    default_max_ms: Option<u64>,
    /// A valid value, as JSON; `null` if the default is example enough.
    pub(super) example: &'static str,
    /// The unit, if the key does not name it.
    pub(super) unit: Option<Unit>,
    pub(super) meaning: &'static str,
}

impl KeyDocs {
    /// The value without the key, for rounds of this length.
    pub(super) fn default_at(&self, interval_ms: u64) -> Value {
        let default: Value = serde_json::from_str(self.default).unwrap_or_default();
        match default.as_u64().zip(self.default_max_ms) {
            Some((rounds, max_ms)) => rounds.min(max_ms.div_ceil(interval_ms.max(1))).into(),
            None => default,
        }
    }
}

const fn key(key: &'static str, default: &'static str, meaning: &'static str) -> KeyDocs {
    KeyDocs { key, default, default_max_ms: None, example: "null", unit: None, meaning }
}

/// A key without a default. Its example tells forms the type.
const fn optional(key: &'static str, example: &'static str, meaning: &'static str) -> KeyDocs {
    KeyDocs { key, default: "null", default_max_ms: None, example, unit: None, meaning }
}

/// A member can miss once per round, so a number of misses in a row is a duration.
const fn misses(key: &'static str, default: &'static str, meaning: &'static str) -> KeyDocs {
    KeyDocs { key, default, default_max_ms: None, example: "null", unit: Some(Unit::Rounds), meaning }
}

static STANDARD: [Docs; 10] = [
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
            KeyDocs {
                default_max_ms: Some(3_600_000),
                ..key("ban_rounds", "60", "length of a ban, rounds; without it, 60 rounds but at most an hour")
            },
            key("out_of_turn", "true", "whether a round with a ping or pong out of turn counts as a miss"),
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
        name: "sign-quota",
        summary: "Limits the records and bytes of each author in a day, which begins at midnight UTC.",
        keys: &[
            optional("records_per_day", "1000", "most records of one author in a day; without it, no limit"),
            optional("bytes_per_day", "1000000", "most bytes in the bodies of those records; without it, no limit"),
            key("members_only", "false", "whether only members and their owners may submit records, unless banned"),
        ],
    },
    Docs {
        name: "check-http",
        summary: "Requests a page, one of several files with known hashes, or both, over HTTP or HTTPS.",
        keys: &[
            optional("path", r#""/lastsync""#, "path and query of the page; without it, the node's URL itself"),
            optional("contains", r#""Debian""#, "text that the first 64 KiB of the page must contain"),
            optional("statuses", "[200,204]", "list of the statuses that pass; without it, 200 to 299"),
            key("tls", "false", "whether to use HTTPS"),
            optional("method", r#""HEAD""#, "GET, HEAD or POST; without it, POST if there is a body, otherwise GET"),
            optional("body", r#""ping""#, "text to send"),
            optional(
                "headers",
                r#"{"accept":"text/plain"}"#,
                "table of further request headers. The config is public: for a credential, write {secret} and set `checks.secret_file`",
            ),
            optional("number", r#""/result""#, "where the page has a number: `body`, or a JSON pointer"),
            optional("max_age", r#""6h""#, "the page, or its `number`, is a time of at most this age"),
            optional("time_after", r#""Synced:""#, "for `max_age`: the text before the time, if the time is not found"),
            optional(
                "files",
                r#"{"/a.deb":"e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"}"#,
                "table of paths with the SHA-256 of their first 64 KiB; each check requests one",
            ),
            optional("chain_id", "1", "the chain that a JSON-RPC node must follow; its height becomes the value"),
            key("redirects", r#""same-host""#, "the redirects to follow: none, same-host or any-host"),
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
    Docs {
        name: "reward-table",
        summary: "Pays by a table of rules: the first rule that matches a node pays.",
        keys: &[
            KeyDocs {
                example: r#"[{"class":2,"max_rtt":"50ms","points":20},{"points":10}]"#,
                ..key(
                    "rules",
                    r#"[{"points":10}]"#,
                    "list of 1 to 32 rules. Each has `points`, and can ask for `class`, `labels` (a table of keys \
                     and values), `min_labels` (a table of keys and lowest numbers), `max_rtt` (such as 50ms), \
                     `standing` (good, warned or probation), `min_age` (such as 7d), and a check's \
                     `min_value` and `max_value`",
                )
            },
            key(
                "max_points",
                "1000",
                "most points that a rule may pay; raise it only together with `guardrails.points_member`",
            ),
            key("record_fee", "0", "points that an author pays for each record, 0 to 1000"),
            key("record_fee_kib", "0", "further points for each started KiB of a record's body, 0 to 1000"),
        ],
    },
    Docs {
        name: "reward-readings",
        summary: "Pays nodes whose readings are within bounds, close to those of their neighbours, and not stuck.",
        keys: &[
            key(
                "readings",
                r#"{"temp":{"max":"80","max_deviation":"5","min":"-40"}}"#,
                "table of 1 to 8 readings that a node must report. Each can have `min`, `max` and `max_deviation` \
                 from the neighbours' median (numbers in quotes), and `stuck_after` (such as 4h)",
            ),
            key("label", r#""cell""#, "the label that neighbours have in common; a median needs five of them"),
            key("points", "10", "points for each round in which all readings of a node pass"),
        ],
    },
    Docs {
        name: "ban-uptime",
        summary: "Warns and bans nodes whose uptime in a sliding window is too low.",
        keys: &[
            key(
                "window",
                r#""1d""#,
                "observed time over which uptime is measured, 10s to 365d; a change restarts the measurement",
            ),
            key("warn_below", r#""90%""#, "uptime below which a node is warned"),
            key("ban_below", r#""80%""#, "uptime below which a node is banned; 0% = never"),
            key("ban_for", r#""1h""#, "length of a ban, with its unit"),
        ],
    },
];

/// The documentation of a component; `None` unless it is built in.
pub(super) fn of(name: &str, component: &Digest) -> Option<&'static Docs> {
    if !builtin::is_builtin(name, component) {
        return None;
    }
    named(name)
}

/// Like [`of`], also for an earlier version. The texts fit that too, but the defaults may not.
pub(super) fn of_any_version(name: &str, component: &Digest) -> Option<&'static Docs> {
    named(name).filter(|_| builtin::is_any_version(name, component))
}

fn named(name: &str) -> Option<&'static Docs> {
    STANDARD.iter().chain(&cookbook::ALL).find(|docs| docs.name == name)
}
