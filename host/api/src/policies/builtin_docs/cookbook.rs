//! The documentation of the policies in `plugins/cookbook`.

use super::{Docs, key, misses, optional};

pub(super) static ALL: [Docs; 15] = [
    Docs {
        name: "tor-flags",
        summary: "Pays more to nodes that are stable and known for long, like Tor's flags.",
        keys: &[
            key("up_bp", "9800", "share of uptime that is always enough for Guard, basis points"),
            key("running_minutes", "45", "minutes without an answer after which a run ends"),
            key("stable_minutes", "7200", "mean length of runs that is always enough for Stable, minutes"),
            key("familiar_minutes", "11520", "weighted age that is always enough for Guard, minutes"),
            key("running_points", "4", "points for the flag Running"),
            key("stable_points", "3", "further points for the flag Stable"),
            key("guard_points", "3", "further points for the flag Guard"),
            key("step_minutes", "720", "minutes after which the past loses weight"),
            key("keep_percent", "95", "weight that the past keeps at each step, percent"),
            key("per_group", "2", "most Running nodes in one network; 0 = no limit"),
        ],
    },
    Docs {
        name: "solana-tvc",
        summary: "Pays more for faster answers, like Solana's timely vote credits.",
        keys: &[
            key("unit_us", "50000", "one step of latency, microseconds"),
            key("grace", "2", "steps of latency that still earn all credits"),
            key("most", "8", "credits for a fast answer; each further step costs one, down to 1"),
            key("points_per_credit", "1", "points for each credit"),
        ],
    },
    Docs {
        name: "ripe-atlas",
        summary: "Pays for each minute that a node is connected, like RIPE Atlas.",
        keys: &[
            key("credits_per_minute", "15", "points per minute; its product with `anchor_factor` must divide 60,000"),
            key("anchor_class", "1", "class of anchors; 0 = no anchors"),
            key("anchor_factor", "10", "factor for the points of anchors"),
            key("post_secs", "60", "seconds between two payments; 0 = every round"),
        ],
    },
    Docs {
        name: "network-share",
        summary: "Divides one reward among the nodes of a /24 or /64 network.",
        keys: &[
            key("points_per_round", "1000", "points of a full share"),
            key("full_shares", "1", "nodes of a network that earn a full share; more nodes divide these shares"),
        ],
    },
    Docs {
        name: "owner-cap",
        summary: "Limits the points that all nodes of one owner earn in a round.",
        keys: &[
            key("points_per_round", "100", "the full pay of a node"),
            key("owner_limit", "1000", "most points for all nodes with one owner key"),
            key("needs_owner", "false", "whether a node without an owner key earns nothing"),
        ],
    },
    Docs {
        name: "work-share",
        summary: "Divides the points of each round by a number in a label, such as bytes served.",
        keys: &[
            key("label", r#""bytes""#, "the label with each node's number"),
            key("points", "1000", "points of one round for all nodes together"),
        ],
    },
    Docs {
        name: "rpc-lag",
        summary: "Pays RPC nodes by their lag behind the median height. Needs a check.",
        keys: &[
            key("points", "100", "points for a node within `grace`"),
            key("grace", "2", "blocks that a node may lag with full pay"),
            optional("max_lag", "11", "most blocks of lag that earn anything; without it, `grace` + 9"),
            optional("max_ahead", "6", "most blocks above the median; without it, 3 times `grace`, but at least 1"),
        ],
    },
    Docs {
        name: "ntp-pool",
        summary: "Suspends nodes by a decaying score, like the NTP pool.",
        keys: &[
            key("observers", "0", "seats with separate scores, whose median applies; 0 = one score for all"),
            key("listed", "10", "lowest score for a good standing, 0 to 19"),
            key("start", "0", "score of a new node, 0 to 20"),
            key("mail", "15", "a score this far below zero gets a reason of its own"),
            key("latency_percent", "0", "share of the round-trip time that counts as the clock's offset, percent"),
            key("recent_secs", "1200", "seconds after which a score without a probe is ignored"),
            key("fallback_secs", "2700", "replaces `recent_secs` if all scores are older than that"),
            key("probe_secs", "0", "least seconds between two counted probes of an observer; 0 = every round"),
            key("slow_probe_secs", "0", "the same for nodes with a score of -90 or below"),
        ],
    },
    Docs {
        name: "cosmos-window",
        summary: "Suspends nodes that miss too many of the last rounds, like Cosmos.",
        keys: &[
            misses(
                "window",
                "100",
                "rounds in the window; above 1,952, raise `policy_limits.state_bytes` to `window` / 8 + 12",
            ),
            key("min_signed_bp", "5000", "lowest share of answered rounds in the window, basis points"),
            key("jail_secs", "600", "seconds until a suspended node may ask to return"),
        ],
    },
    Docs {
        name: "storj-online",
        summary: "Suspends nodes by their mean uptime over 30 days, like Storj.",
        keys: &[
            key("window_secs", "43200", "length of a window, seconds"),
            key("windows", "60", "windows in the period; more than 60 need a higher `policy_limits.state_bytes`"),
            key("online_bp", "6000", "lowest score without a suspension, basis points"),
            key("grace_secs", "604800", "grace period, seconds; a review lasts one period longer"),
            key("disqualify", "false", "whether a low score at the end of the review causes the longest allowed ban"),
            key("stray", "true", "whether a node that was never up in a whole period gets the longest allowed ban"),
        ],
    },
    Docs {
        name: "oxen-credit",
        summary: "Lets uptime earn credit for downtime, and bans nodes without it, like Oxen.",
        keys: &[
            key("credit_minutes_per_day", "48", "minutes of credit for each day of uptime"),
            key("start_minutes", "120", "credit of a new node, minutes"),
            key("most_minutes", "2880", "largest credit, minutes"),
            key("least_minutes", "120", "credit that a failing node needs to avoid a ban, minutes"),
            key("proof_minutes", "125", "minutes for which an answer counts"),
            key("ban_days", "30", "length of a ban, days"),
        ],
    },
    Docs {
        name: "lido-csm",
        summary: "Bans nodes that are repeatedly below the mean of all nodes, like Lido.",
        keys: &[
            key("frame_minutes", "40320", "length of a frame, minutes"),
            key("window_frames", "6", "frames for which a strike counts, 1 to 8"),
            key("ban_days", "30", "length of a ban, days"),
            key("leeway_bp", "300", "how far a node may be below the mean without a strike, basis points"),
            key("strikes", "3", "strikes that cause a ban, 1 to 8"),
            key("identified_class", "0", "class with limits of its own; 0 = none"),
            key("identified_leeway_bp", "500", "`leeway_bp` for that class"),
            key("identified_strikes", "4", "`strikes` for that class"),
        ],
    },
    Docs {
        name: "fail2ban-repeat",
        summary: "Bans a node for longer each time, and forgives after a month without a ban, like fail2ban.",
        keys: &[
            key("max_misses", "5", "misses within `find_minutes` that cause a ban, 1 to 16"),
            key("find_minutes", "10", "minutes for which a miss counts"),
            key("ban_minutes", "10", "length of a ban with the factor 1, minutes"),
            key("factors", "[1,2,4,8,16,32,64]", "list of rising factors for the bans in a row; the last one repeats"),
            key("forgive_days", "30", "days after a ban from which the next one has the first factor again"),
        ],
    },
    Docs {
        name: "rpc-ban",
        summary: "Suspends RPC nodes that are far from the median height. Needs a check.",
        keys: &[
            key("max_lag", "11", "most blocks behind the median height"),
            key("max_ahead", "6", "most blocks above the median height"),
            misses("ban", "5", "misses in a row after which a node is banned"),
            key("ban_rounds", "60", "length of a ban, rounds"),
        ],
    },
    Docs {
        name: "check-dns",
        summary: "Sends one query to a name server over UDP.",
        keys: &[
            key("name", r#"".""#, "the name to ask for"),
            key(
                "type",
                r#""SOA""#,
                "SOA, A, AAAA, CNAME, MX, NS, PTR or TXT; the serial of an SOA record becomes the value",
            ),
            key("code", r#""NOERROR""#, "the expected response code: NOERROR, NXDOMAIN or REFUSED"),
            optional(
                "answer",
                r#""192.0.2.1""#,
                "the record that the answer must contain; without it, any record of the type",
            ),
            key("authoritative", "false", "whether the answer must be authoritative"),
        ],
    },
];
