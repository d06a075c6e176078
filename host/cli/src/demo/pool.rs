//! Follows the checks and the pool, and describes them as text.

use std::collections::{BTreeMap, BTreeSet};

use api::text::sort_text;
use kernel::model::checks::{CheckMode, CheckOutcome, CheckedRound};
use kernel::{NodeId, RoundId, State};

use super::tally::name;
use crate::client::printable;
use crate::text::{Columns, NONE, pluralize};

/// A line names this many members, and counts the others.
const MAX_NAMES: usize = 3;

/// What the screen has reported so far, so that only changes get a line.
#[derive(Debug, Default)]
pub struct PoolWatch {
    pooled: BTreeSet<NodeId>,
    /// The members whose last check failed. They stay during a ban, in which no checks run.
    failures: BTreeMap<NodeId, FailedCheck>,
}

#[derive(Debug)]
struct FailedCheck {
    reason: String,
    round: RoundId,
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
                    let before =
                        self.failures.insert(*node, FailedCheck { reason: reason.clone(), round: round.round });
                    if before.is_none_or(|before| before.reason != reason) {
                        failed.entry(reason).or_default().push(*node);
                    }
                }
                CheckOutcome::Passed => recovered.extend(self.failures.remove(node).map(|_| *node)),
                CheckOutcome::Unknown => {}
            }
        }

        let mut lines = Vec::new();
        for (reason, nodes) in &failed {
            lines.push(format!("check       {} failed: {reason}", names(state, nodes, MAX_NAMES)));
        }
        if !recovered.is_empty() {
            lines.push(format!("check       {} passed", names(state, &recovered, MAX_NAMES)));
        }
        lines.extend(self.record_pool(state));
        lines
    }

    fn record_pool(&mut self, state: &State) -> Option<String> {
        let before = std::mem::replace(&mut self.pooled, state.pool().iter().map(|entry| *entry.node).collect());
        let changes = [("added", self.pooled.difference(&before)), ("removed", before.difference(&self.pooled))];
        let changes: String = changes
            .into_iter()
            .map(|(verb, nodes)| (verb, nodes.copied().collect::<Vec<_>>()))
            .filter(|(_, nodes)| !nodes.is_empty())
            .map(|(verb, nodes)| format!("; {verb} {}", names(state, &nodes, MAX_NAMES)))
            .collect();

        if changes.is_empty() {
            return None;
        }
        Some(format!("pool        {}{changes}", size(self.pooled.len())))
    }

    /// The line above the table: the pool's size, and the main reason of failed checks. `None` if checks are off.
    pub fn headline(&self, state: &State) -> Option<String> {
        if state.check_mode() == CheckMode::Off {
            return None;
        }
        let failure = self.main_failure(state).map(|text| format!("   {text}")).unwrap_or_default();
        Some(format!("pool: {}{failure}", size(state.pool().len())))
    }

    /// The most common reason of failed checks. In a tie the latest wins, because a member that died during a check
    /// keeps its reason.
    fn main_failure(&self, state: &State) -> Option<String> {
        let mut by_reason: BTreeMap<&str, (Vec<NodeId>, RoundId)> = BTreeMap::new();
        for (node, failure) in &self.failures {
            let (nodes, latest) = by_reason.entry(&failure.reason).or_default();
            nodes.push(*node);
            *latest = failure.round.max(*latest);
        }

        let (reason, (nodes, _)) = by_reason.iter().max_by_key(|(_, (nodes, latest))| (nodes.len(), *latest))?;
        let others = if by_reason.len() > 1 { "; `pool` lists other reasons" } else { "" };
        Some(format!("{} failed: {reason}{others}", names(state, nodes, 1)))
    }

    /// The answer to the command `pool`: the members that are left out and why, then those in the pool.
    pub fn list(&self, state: &State) -> String {
        if state.check_mode() == CheckMode::Off {
            return "the pool is empty, because `checks.mode` is off".into();
        }

        let pooled: BTreeSet<&NodeId> = state.pool().iter().map(|entry| entry.node).collect();
        let mut members: Vec<_> =
            state.members.iter().map(|(node, member)| (name(state, node), node, member)).collect();
        members.sort_by_cached_key(|(name, node, _)| (pooled.contains(node), sort_text(name)));

        let mut table = Columns::new(&["name", "endpoint", "in the pool"]);
        for (name, node, member) in members {
            let answer = match (pooled.contains(node), self.failures.get(node).map(|failure| &failure.reason)) {
                (true, None) => "yes".into(),
                (true, Some(reason)) => format!("yes, but {reason}"),
                (false, Some(reason)) => format!("no: {reason}"),
                (false, None) => match views::state_view(node, member, None, state).state_cause {
                    Some(cause) => format!("no: {cause}"),
                    None => "no".into(),
                },
            };
            let endpoint = member.profile.endpoint().map_or_else(|| NONE.into(), |endpoint| endpoint.to_string());
            table.row([name, endpoint, answer]);
        }

        format!("{}{} may get traffic; programs read /v1/pool", table.whole_text("no followers"), size(pooled.len()))
    }
}

fn size(count: usize) -> String {
    pluralize(&count, "mirror", "mirrors")
}

/// The first `limit` names, with `follower-2` before `follower-10`, and the number of the others.
fn names(state: &State, nodes: &[NodeId], limit: usize) -> String {
    let mut names: Vec<String> = nodes.iter().map(|node| name(state, node)).collect();
    names.sort_by_cached_key(|name| sort_text(name));
    names.truncate(limit);
    match nodes.len() - names.len() {
        0 => names.join(", "),
        others => format!("{} and {others} more", names.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use kernel::Seat;
    use kernel::model::checks::{CheckColumns, CheckReport, HostReason, Verdict};

    use super::*;

    fn checked(round: u64, verdicts: [Verdict; 5]) -> CheckedRound {
        let mut columns = CheckColumns::unchecked(verdicts.len());
        verdicts.into_iter().enumerate().for_each(|(at, verdict)| columns.set(at, verdict.into()));
        let checks = CheckReport { seats: vec![(Seat(0), columns)], ..CheckReport::default() };
        let queue = (1..=5).map(|byte| NodeId([byte; 32])).collect();
        CheckedRound { round: RoundId(round), queue, is_suspect: false, checks }
    }

    #[test]
    fn the_headline_has_the_most_common_reason_and_in_a_tie_the_latest() {
        let state = State::default();
        let mut watch = PoolWatch::default();
        let mut record = |round, verdicts| {
            watch.record(&checked(round, verdicts), &state);
            watch.main_failure(&state).unwrap()
        };
        let refused = HostReason::Refused.with(80);
        let tls = HostReason::Tls.into();
        let void = HostReason::Busy.into();

        assert_eq!(
            record(1, [tls, void, void, void, void]),
            "01010101 failed: the TLS handshake failed; the check needs TLS on this port"
        );

        let latest = record(2, [void, refused, void, void, void]);
        assert_eq!(latest, "02020202 failed: connection refused on port 80; `pool` lists other reasons");

        record(3, [void, void, tls, void, void]);
        assert!(record(4, [void, refused, void, void, void]).starts_with("01010101 and 1 more failed: the TLS"));
    }

    #[test]
    fn only_a_new_result_gets_a_line() {
        let state = State::default();
        let mut watch = PoolWatch::default();
        let mut record = |verdicts| watch.record(&checked(1, verdicts), &state);
        let passed = Verdict { outcome: CheckOutcome::Passed, reason: 0, value: 0 };
        let refused = HostReason::Refused.with(80);
        let void = HostReason::Busy.into();

        assert_eq!(
            record([refused; 5]),
            ["check       01010101, 02020202, 03030303 and 2 more failed: connection refused on port 80"]
        );
        assert!(record([refused, void, refused, refused, refused]).is_empty());
        assert_eq!(
            record([passed, refused, HostReason::Tls.into(), refused, refused]),
            [
                "check       03030303 failed: the TLS handshake failed; the check needs TLS on this port",
                "check       01010101 passed"
            ]
        );
    }
}
