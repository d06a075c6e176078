//! The health of the network in one sentence.

use kernel::base::format::pluralize;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{MemberCounts, OldReason};

/// The least share of serving nodes in a healthy network, per cent.
const HEALTHY_PERCENT: u64 = 90;
/// The least share in a network that is only degraded.
const DEGRADED_PERCENT: u64 = 50;

/// The verdict on a network.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum HealthState {
    /// At least 90 % of the nodes serve.
    Healthy,
    /// At least half of them serve, or the pool is old.
    Degraded,
    /// Less than half of them serve.
    Down,
    /// This super has no current data, or over a quarter of the nodes were not observed.
    #[default]
    Unknown,
    /// There are no nodes.
    Empty,
}

/// The health of a network. A node serves if it is up and, while a check is active, in the pool.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NetworkHealth {
    /// `healthy` from 90 % of the observed nodes serving, `degraded` from 50 % or with an old pool, else `down`; `unknown`
    /// without current data; `empty` without nodes.
    pub state: HealthState,
    /// One sentence for people.
    pub text: String,
    /// Why the numbers may be wrong; null if there is no reason.
    pub caveat: Option<String>,
    /// Number of members that are neither retired nor expelled.
    pub nodes: u64,
    /// Number of endpoints in the pool; null unless a check is active.
    pub pool: Option<u64>,
}

impl NetworkHealth {
    /// Judges the last settled round. `old` is the reason why the super's data or the pool is old.
    pub fn of(counts: &MemberCounts, pool: Option<u64>, old: Option<OldReason>, is_suspect: bool) -> Self {
        let (up, nodes) = (counts.up, counts.total.saturating_sub(counts.retired + counts.expelled));
        let verdict = |state, text, caveat| Self { state, text, caveat, nodes, pool };
        let of_all = |count: u64| format!("{count} of {}", pluralize(&nodes, "node", "nodes"));
        if let Some(old) = old.filter(|old| !old.is_shared()) {
            let caveat = format!("In its last round, {} {} up.", of_all(up), if up == 1 { "was" } else { "were" });
            let text = format!("The state of the network is unknown: {}.", old.text());
            return verdict(HealthState::Unknown, text, Some(caveat));
        }
        if nodes == 0 {
            return verdict(HealthState::Empty, "The network has no nodes.".into(), None);
        }
        let is_surely_down = 100 * (up + counts.unknown) < DEGRADED_PERCENT * nodes;
        if 4 * counts.unknown > nodes && !is_surely_down {
            let text = format!(
                "The state of the network is unknown: the last round has no result for {}.",
                of_all(counts.unknown)
            );
            return verdict(HealthState::Unknown, text, None);
        }

        // An old pool lists nodes that have not passed, so its size proves nothing.
        let current_pool = pool.filter(|_| old.is_none());
        let serving = current_pool.map_or(up, |pool| pool.min(up));
        let (state, word) = match 100 * serving / (nodes - counts.unknown) {
            HEALTHY_PERCENT.. if old.is_none() => (HealthState::Healthy, "healthy"),
            DEGRADED_PERCENT.. => (HealthState::Degraded, "degraded"),
            _ if serving > 0 => (HealthState::Down, "mostly down"),
            _ => (HealthState::Down, "down"),
        };
        let are = |count: u64| if count == 1 { "is" } else { "are" };
        let of_pool = match current_pool {
            Some(pool) => format!(", and {pool} {} in the pool", are(pool)),
            None if old.is_some() => ", and the pool is old".into(),
            None => String::new(),
        };
        let doubt = if is_suspect {
            Some("The last round is suspect: the supers may have missed answers.".to_owned())
        } else {
            let matters = 100 * counts.unknown > (100 - HEALTHY_PERCENT) * nodes;
            matters.then(|| format!("The last round has no result for {}.", of_all(counts.unknown)))
        };
        let is = if doubt.is_some() { "seems to be" } else { "is" };
        let text = format!("The network {is} {word}: {} {} up{of_pool}.", of_all(up), are(up));
        verdict(state, text, old.map(|old| format!("The pool is not renewed, because {}.", old.text())).or(doubt))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sentence_is_true_in_every_state() {
        let text = |(up, unknown, retired), pool, old, is_suspect| {
            let counts = MemberCounts { total: 10, up, unknown, retired, ..MemberCounts::default() };
            NetworkHealth::of(&counts, pool, old, is_suspect).text
        };
        let (no_leader, unchecked) = (Some(OldReason::NoLeader), Some(OldReason::Unchecked));
        for (found, end) in [
            (text((9, 0, 0), None, None, false), "is healthy: 9 of 10 nodes are up."),
            (text((8, 2, 0), None, None, false), "seems to be healthy: 8 of 10 nodes are up."),
            (text((1, 0, 9), Some(1), None, false), "is healthy: 1 of 1 node is up, and 1 is in the pool."),
            (text((5, 0, 0), None, None, true), "seems to be degraded: 5 of 10 nodes are up."),
            (text((10, 0, 0), Some(4), None, false), "is mostly down: 10 of 10 nodes are up, and 4 are in the pool."),
            (text((0, 0, 0), None, None, false), "is down: 0 of 10 nodes are up."),
            (text((10, 0, 0), Some(10), unchecked, false), "is degraded: 10 of 10 nodes are up, and the pool is old."),
            (text((10, 0, 0), Some(10), no_leader, false), "is unknown: the super has no leader."),
            (text((1, 3, 0), None, None, false), "seems to be mostly down: 1 of 10 nodes is up."),
            (text((7, 3, 0), None, None, false), "is unknown: the last round has no result for 3 of 10 nodes."),
            (text((0, 0, 10), None, None, false), "has no nodes."),
        ] {
            assert!(found.ends_with(end), "{found}");
        }
    }
}
