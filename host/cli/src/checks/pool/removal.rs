//! Takes removed nodes out of a file that otherwise keeps its old list. A node is removed if the supers name it neither
//! as an entry nor as a candidate: for example, it is banned, or fails while others pass.
//!
//! The file ends with comments that identify the node of each line. So list and record change in one step, and a new
//! run of this command needs no other memory.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use api::checks::{EndpointOrigin, OldReason, PoolView, Server};
use kernel::Digest;
use kernel::base::format::hex;

use super::format::{self, HEADER, NGINX_PLACEHOLDER};
use super::haproxy;
use super::layout::FileFormat;

/// Marks a file that a removal has shortened. Such a file follows any pool that is at least as large, despite `--min`.
pub const SHORTENED: &str = "# Nodes were removed from this list on purpose.\n";
const SCOPE: &str = "# scope: ";
const RECORD: &str = "# ids: ";
/// Some readers limit the length of a line, also that of a comment.
const IDS_PER_LINE: usize = 5;
/// Too many digits for anybody to find a key that begins like that of another node.
const KEY_DIGITS: usize = 20;

/// The node and endpoint of a line: the beginning of the key, `+` if approved or `~` if declared, and the round.
struct LineId {
    key: String,
    origin: EndpointOrigin,
}

impl LineId {
    fn parse(text: &str) -> Option<Self> {
        let (key, round) = text.split_once(['+', '~'])?;
        let origin = EndpointOrigin { approved: text.contains('+'), round: round.parse().ok()? };
        Some(Self { key: key.into(), origin })
    }

    /// `origins` has the entries and the candidates of the pool.
    fn is_removed(&self, origins: &BTreeMap<&str, EndpointOrigin>, pool: &PoolView) -> bool {
        // A backup lacks the endpoints that came after it, although nobody has removed them.
        if let Some(old) = &pool.old
            && old.reason == OldReason::Restored
            && self.origin.round >= old.since_round
        {
            return false;
        }
        match origins.get(self.key.as_str()) {
            None => true,
            // A declared endpoint moves without an operator, for example to the follower's other address after a failure.
            Some(origin) if !origin.approved && !self.origin.approved => false,
            Some(origin) => *origin != self.origin,
        }
    }
}

impl fmt::Display for LineId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.key, if self.origin.approved { '+' } else { '~' }, self.origin.round)
    }
}

fn short_key(key: &str) -> &str {
    key.get(..KEY_DIGITS).unwrap_or(key)
}

pub fn is_remark(line: &str) -> bool {
    line == SHORTENED || line.starts_with(SCOPE) || line.starts_with(RECORD)
}

/// The line has a digest, because no text of a super may reach the file.
fn scope_line(scope: &str) -> String {
    let Digest([a, b, c, d, e, f, ..]) = Digest::of(scope.as_bytes());
    format!("{SCOPE}{}\n", hex(&[a, b, c, d, e, f]))
}

/// The comments for servers in the order of their lines.
pub fn record_of(scope: &str, servers: &[&Server]) -> String {
    let id = |server: &&Server| LineId { key: short_key(&server.node.to_string()).into(), origin: server.origin };
    scope_line(scope) + &record(servers.iter().map(id))
}

fn record(ids: impl IntoIterator<Item = LineId>) -> String {
    let ids: Vec<_> = ids.into_iter().map(|id| id.to_string()).collect();
    ids.chunks(IDS_PER_LINE).map(|chunk| format!("{RECORD}{}\n", chunk.join(" "))).collect()
}

/// A file without its removed nodes.
pub struct Remainder {
    pub text: String,
    pub members: usize,
}

/// What remains of a file of this command; `None` if no removal has shortened it, now or earlier.
pub fn remainder(text: &str, file_format: FileFormat, pool: &PoolView) -> Option<Remainder> {
    // With a mistyped label or the address of another cluster, all nodes would seem removed.
    let scope = scope_line(pool.scope.as_deref()?);
    if !text.contains(&scope) {
        return None;
    }

    let candidates = pool.candidates.as_ref()?;
    // A sync that moves all URLs to HTTPS must not empty the file before the new ones are checked.
    let pending: BTreeSet<_> =
        candidates.iter().filter(|candidate| candidate.pending).map(|candidate| short_key(&candidate.node)).collect();
    let mut origins = BTreeMap::new();
    origins.extend(pool.entries.iter().map(|entry| (short_key(&entry.node), entry.origin)));
    origins.extend(candidates.iter().map(|candidate| (short_key(&candidate.node), candidate.origin)));

    let list = text.split_inclusive('\n').filter(|line| !format::is_remark(line) && *line != NGINX_PLACEHOLDER);
    let (head, lines): (Vec<_>, Vec<_>) =
        list.partition(|line| file_format == FileFormat::Haproxy && haproxy::is_head(line));
    let words = text.lines().filter_map(|line| line.strip_prefix(RECORD)).flat_map(str::split_whitespace);
    let ids: Vec<_> = words.filter_map(LineId::parse).collect();
    // Somebody has edited the file.
    if ids.len() != lines.len() {
        return None;
    }

    let mut kept_lines = String::new();
    let mut kept_ids = Vec::new();
    for (id, line) in ids.into_iter().zip(&lines) {
        if pending.contains(id.key.as_str()) || !id.is_removed(&origins, pool) {
            kept_lines.push_str(line);
            kept_ids.push(id);
        }
    }

    let members = kept_ids.len();
    if members == lines.len() && !text.contains(SHORTENED) {
        return None;
    }

    if members == 0 && file_format == FileFormat::Nginx {
        kept_lines.push_str(NGINX_PLACEHOLDER);
    }
    Some(Remainder {
        text: format!("{HEADER}{}{kept_lines}{scope}{}{SHORTENED}", head.concat(), record(kept_ids)),
        members,
    })
}
