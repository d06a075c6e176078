//! Follows the checks and the pool, and describes them as text.

use std::collections::{BTreeMap, BTreeSet};

use kernel::base::id::NodeId;
use kernel::checks::CheckMode;
use kernel::checks::report::CheckedRound;
use kernel::checks::result::CheckOutcome;
use kernel::machine::state::State;

use super::tally::name;
use crate::client::printable;
use crate::text::{Columns, NONE, pluralize};

/// A line names this many members, and counts the others.
const MAX_NAMES: usize = 3;

/// What the screen has reported so far, so that only changes get a line.
#[derive(Debug, Default)]
pub struct PoolWatch {
    listed: BTreeSet<NodeId>,
    /// The reason of each member whose last check failed. It stays during a ban, in which no checks run.
    failures: BTreeMap<NodeId, String>,
}

impl PoolWatch {
    /// Returns a line for each new reason of failed checks, and one if the pool has changed.
    pub fn record(&mut self, round: &CheckedRound, state: &State) -> Vec<String> {
        let policy = round.checks.policy.and_then(|policy| state.policies.get(&policy));
        let reasons = policy.map(|row| row.description.reasons.as_slice()).unwrap_or_default();
        let mut failed: BTreeMap<String, Vec<NodeId>> = BTreeMap::new();
        let mut recovered = Vec::new();
        for (at, node) in round.queue.iter().enumerate() {
            let Some(verdict) = round.checks.result(at).map(|result| result.verdict) else { continue };
            match verdict.outcome {
                CheckOutcome::Failed => {
                    let text = verdict.text(reasons);
                    let reason = if text.is_empty() { "no reason given".into() } else { printable(&text) };
                    if self.failures.insert(*node, reason.clone()).as_ref() != Some(&reason) {
                        failed.entry(reason).or_default().push(*node);
                    }
                }
                CheckOutcome::Passed => recovered.extend(self.failures.remove(node).map(|_| *node)),
                CheckOutcome::Unknown => {}
            }
        }
        let failed =
            failed.iter().map(|(reason, nodes)| format!("{} failed: {reason}", names(state, nodes, MAX_NAMES)));
        let recovered = (!recovered.is_empty()).then(|| format!("{} passed", names(state, &recovered, MAX_NAMES)));
        let mut lines: Vec<String> = failed.chain(recovered).map(|line| format!("check       {line}")).collect();
        lines.extend(self.record_pool(state));
        lines
    }

    fn record_pool(&mut self, state: &State) -> Option<String> {
        let before = std::mem::replace(&mut self.listed, state.pool().iter().map(|entry| *entry.node).collect());
        let changes = [("added", self.listed.difference(&before)), ("removed", before.difference(&self.listed))];
        let changes: String = changes
            .into_iter()
            .map(|(verb, nodes)| (verb, nodes.copied().collect::<Vec<_>>()))
            .filter(|(_, nodes)| !nodes.is_empty())
            .map(|(verb, nodes)| format!("; {verb} {}", names(state, &nodes, MAX_NAMES)))
            .collect();
        (!changes.is_empty()).then(|| format!("pool        {}{changes}", size(self.listed.len())))
    }

    /// The line above the table: the pool's size, and the most common reason of failed checks. `None` if checks are off.
    pub fn headline(&self, state: &State) -> Option<String> {
        if state.check_mode() == CheckMode::Off {
            return None;
        }
        let mut by_reason: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
        for (node, reason) in &self.failures {
            by_reason.entry(reason).or_default().push(*node);
        }
        let mut line = format!("pool: {}", size(state.pool().len()));
        if let Some((reason, nodes)) = by_reason.iter().max_by_key(|(_, nodes)| nodes.len()) {
            line += &format!("   {} failed: {reason}", names(state, nodes, 1));
        }
        if by_reason.len() > 1 {
            line += "; `pool` lists other reasons";
        }
        Some(line)
    }

    /// The answer to the command `pool`: the members that are left out and why, then those in the pool.
    pub fn list(&self, state: &State) -> String {
        if state.check_mode() == CheckMode::Off {
            return "the pool is empty, because `checks.mode` is off".into();
        }
        let listed: BTreeSet<&NodeId> = state.pool().iter().map(|entry| entry.node).collect();
        let mut members: Vec<_> =
            state.members.iter().map(|(node, member)| (name(state, node), node, member)).collect();
        members.sort_by_cached_key(|(name, node, _)| (listed.contains(node), name.len(), name.clone()));
        let mut table = Columns::new(&["name", "endpoint", "in the pool"]);
        for (name, node, member) in members {
            let answer = match (listed.contains(node), self.failures.get(node)) {
                (true, None) => "yes".into(),
                (true, Some(reason)) => format!("yes, but {reason}"),
                (false, Some(reason)) => format!("no: {reason}"),
                (false, None) if !member.hot.standing.is_paid() => format!("no: {}", member.hot.standing.name()),
                (false, None) if !member.hot.trusted_up => "no: not seen up".into(),
                (false, None) => "no".into(),
            };
            let endpoint = member.profile.endpoint().map_or_else(|| NONE.into(), |endpoint| endpoint.to_string());
            table.row([name, endpoint, answer]);
        }
        format!("{}{} may get traffic; programs read /v1/pool", table.text("no followers"), size(listed.len()))
    }
}

fn size(count: usize) -> String {
    pluralize(&count, "mirror", "mirrors")
}

/// The first `limit` names, with `follower-2` before `follower-10`, and the number of the others.
fn names(state: &State, nodes: &[NodeId], limit: usize) -> String {
    let mut names: Vec<String> = nodes.iter().map(|node| name(state, node)).collect();
    names.sort_by(|a, b| (a.len(), a).cmp(&(b.len(), b)));
    names.truncate(limit);
    match nodes.len() - names.len() {
        0 => names.join(", "),
        others => format!("{} and {others} more", names.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use kernel::base::id::{RoundId, Seat};
    use kernel::checks::report::{CheckColumns, CheckReport};
    use kernel::checks::result::{HostReason, Verdict};

    use super::*;

    #[test]
    fn only_a_new_result_gets_a_line() {
        let (state, mut watch) = (State::default(), PoolWatch::default());
        let mut record = |verdicts: [Verdict; 5]| {
            let mut columns = CheckColumns::unchecked(verdicts.len());
            verdicts.into_iter().enumerate().for_each(|(at, verdict)| columns.set(at, verdict.into()));
            let checks = CheckReport { seats: vec![(Seat(0), columns)], ..CheckReport::default() };
            let queue = (1..=5).map(|byte| NodeId([byte; 32])).collect();
            watch.record(&CheckedRound { round: RoundId(1), queue, is_suspect: false, checks }, &state)
        };
        let passed = Verdict { outcome: CheckOutcome::Passed, reason: 0, value: 0 };
        let (refused, void) = (HostReason::Refused.with(80), HostReason::Busy.into());
        assert_eq!(
            record([refused; 5]),
            ["check       01010101, 02020202, 03030303 and 2 more failed: connection refused on port 80"]
        );
        assert!(record([refused, void, refused, refused, refused]).is_empty());
        assert_eq!(
            record([passed, refused, HostReason::Tls.into(), refused, refused]),
            ["check       03030303 failed: the TLS handshake failed", "check       01010101 passed"]
        );
    }
}
