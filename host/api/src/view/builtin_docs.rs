//! What the built-in policies do, and what their config keys mean. The interface of components has no place for this.

mod cookbook;
#[cfg(test)]
mod tests;

use config::builtin;
use kernel::Digest;
use serde_json::Value;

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

/// The components of builtins in earlier releases. The name alone would not do: a changed copy can have the same one.
const EARLIER_VERSIONS: &[&str] = &[
    "sha256:194124be623b4d0c07894304119126d85e0574c8df2053ec991771fd744801c8", // ban-strikes
    "sha256:b88e651524993195336341bf23f33718f26a6ac7ed0184b10e726114c51d4210", // ban-strikes
    "sha256:7e43765529a1efc6c3e4d6843ac592c078a7a46adb4cacf06a4aa895f74f81be", // ban-uptime
    "sha256:6047e801ff91a07ed3773451210d44eae7b5a8ab272000d02144f0be8fe6f809", // ban-uptime
    "sha256:9502a460f7d4cbba571e544924a6a50120c7f0859cf2039f3971fa72f88902c5", // check-dns
    "sha256:4a17e19c535901a09dec383ddc939bf699ecb9a534e8fb750926e36affd82a07", // check-http
    "sha256:884111575a2491cf9bb16ddcaa6ccbb4a528337c96857d23c6434690a81940a4", // check-http
    "sha256:bac0f1255e11e3627113c5b20d1f261e3671e5e6bb542fec9b9ce7fc069194ed", // check-http
    "sha256:85d5629279a556c759ab66a6df099f1141154fabaec5f874003ace11a080ab4d", // check-http
    "sha256:f4dd73e9398695b10a4e9c8261e0d0a93a5f0bc58622355bbe5973f09228699e", // check-http
    "sha256:a9ffac49f5424d3cac23245a3c1c9f1269961b24be6df431a4f6be207c8bbf86", // check-ntp
    "sha256:97662dafca60918e1974a78c27d4a26e59607d5ff3bc608aa164fb36baa6996a", // check-ntp
    "sha256:482fc434e7c26eda6bca8998b4750fc8f7d2e673271f8e018b3c3b872c6f6b34", // check-tcp
    "sha256:4f97fe41edb348c8aa5d4834a0a5efe323adbe075bbc33953ce5eee1b49203b7", // cosmos-window
    "sha256:1174f0b21b42e68fc6416a585444c18004988f6113e7b754dd7d95e301f4fadf", // lido-csm
    "sha256:fccde4696c13ad6147a4fd2265e0fc50edd6d09a22037ebbc31e12f530bad78c", // network-share
    "sha256:c3b881a96b7b0aa7157fd0f6d524e5e2f4e4af6c2552bdd5447bde8723ec8d67", // ntp-pool
    "sha256:e48773f54e21dac914c31d83b3e4e0b0fb2ecb495bffbde8c6ec1b544e54578b", // owner-cap
    "sha256:38c1a383d807efe9a3414a117c33edd34b6676cf46bf5f7a91d2070670605f3e", // oxen-credit
    "sha256:73e6ccd3447d69052249c0d1ccafa9558cf1d2228b3a96fc2432c18ceea98eb8", // reward-flat
    "sha256:365a56a9b6abca6b1c1dc6ea9eb1bcd9dc2e3e431916ce130ac3a5423f8d8bfe", // reward-table
    "sha256:c1159f3df65a27aa0560918796539ac1e1079b72a9d258644ce89a5f58d78828", // reward-table
    "sha256:c1e811daec6f8174aa39c581611b6d2854e9e42eb2f2af3c843ecadfb14d1679", // reward-table
    "sha256:b546a5b4d55b8e9d7646c73a6fbd99736d8d0dee92dabfb7301b0bd94c190b57", // reward-table
    "sha256:936c1ada7178d224565978bbfcffba93bdc353666f85cf12268540d43a6c6064", // ripe-atlas
    "sha256:e6637dcfdc001e1f52833d9a02ba3d87bc471ffd6469f8decb6ec9fb9dcbc17f", // rpc-ban
    "sha256:9f8d08ed2c188fbd8a54d73aabf317967c586e023860048c1f60d4b970ced734", // rpc-ban
    "sha256:42089ff9fa1467b3e8ef9714052db0bb98dd7592271fcc9579022648c7de292b", // rpc-lag
    "sha256:f28e7ce77cbd78bbf3baefd13d84ead842521b3ad7077b6501f5a6ecf41a6edd", // rpc-lag
    "sha256:21c8e50020294b62ad9bd611d8a011258f0258d51454141a1eb8082e72728ef9", // sign-basic
    "sha256:47bf983a9d3c3503c6bbd168116748e13a7f8e50f00b2a166712f71b610a142b", // sign-quota
    "sha256:5bee77786b14a13382506025428be772a49f2f57a1c21af8258112872f23e77b", // solana-tvc
    "sha256:b242fe8f0424ac91c2abe2b6c296010fcd1e665a66d5d378152bb209000a5fcb", // solana-tvc
    "sha256:71ec804ff189e4db542444ff7b536932025323f8ef090ef1c196c94e6a6b2c1c", // storj-online
    "sha256:5a46c0844683177050f5d7d9b2429e6696dbac9a50952528868d52015892b984", // tor-flags
    "sha256:edec8390cd75925c1d5c60f21ba01ca89d9d3656f4161e7b2a841b048e621824", // work-share
];

/// Whether a component is a builtin of an earlier release, of which this release has a newer version.
pub fn is_earlier_builtin(component: &Digest) -> bool {
    EARLIER_VERSIONS.contains(&component.to_string().as_str())
}

/// Like [`of`], also for an earlier version. The texts fit that too, but the defaults may not.
pub(super) fn of_any_version(name: &str, component: &Digest) -> Option<&'static Docs> {
    if is_earlier_builtin(component) { named(name) } else { of(name, component) }
}

fn named(name: &str) -> Option<&'static Docs> {
    STANDARD.iter().chain(&cookbook::ALL).find(|docs| docs.name == name)
}
