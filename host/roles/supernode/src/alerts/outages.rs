//! The alert about a large outage, of the network or of groups of its members.
//!
//! Parts that fail together share one alert, which lasts until all of them have recovered. A part that fails later, fails
//! again or has twice as many failing nodes gets a further alert, so that a long outage hides no other one. A part
//! recovers at a lower share than its alert begins at, and only after some calm rounds.
//!
//! Members that an operator has banned have not failed, so they count only for the least size of a part.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::members::{GroupCount, OutageStart};
use api::status::{Alert, AlertCode};
use kernel::{RoundId, State};
use serde::{Deserialize, Serialize};
use views::{GroupTallies, GroupTally};

/// In a smaller network, the messages about single nodes say enough.
const MIN_NETWORK: u64 = 50;
const MIN_GROUP: u64 = 20;
/// The least number of failing nodes that begins an alert. Below half of it, a part has recovered.
const MIN_FAILING: u64 = 10;
/// The network's alert begins where its health becomes `degraded`.
const NETWORK_LIMITS: Limits = Limits { begin_percent: 10, end_percent: 7 };
/// A group is smaller, so chance moves its share further.
const GROUP_LIMITS: Limits = Limits { begin_percent: 25, end_percent: 10 };
/// For this many rounds, an alert takes in further parts.
const GATHER_ROUNDS: u32 = 3;
/// A part has recovered after this many calm rounds, or after [`CALM_MS`] if rounds are long.
const CALM_ROUNDS: u64 = 10;
const CALM_MS: u64 = 15 * 60_000;
/// Each open outage has its rank as a label, so that Prometheus sends an alert for it. Further ones share this rank.
const MAX_RANK: usize = 10;
/// The key of the whole network among the parts. That of a group is `label=value`.
pub(super) const NETWORK: &str = "";
/// Follows the key of a part in the name of an alert, if the part's earlier alert is still open for other parts.
pub(super) const AGAIN: &str = " (again)";

/// Whether `count` is at least twice `base`. It divides, because `base` can be [`u64::MAX`].
const fn is_at_least_double(count: u64, base: u64) -> bool {
    count / 2 >= base
}

/// Shares of failing nodes: an outage begins above the first, and ends at the second.
struct Limits {
    begin_percent: u64,
    end_percent: u64,
}

/// The network or one group, in one round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Part {
    /// `None` for the network.
    pub group: Option<GroupCount>,
    pub expected: u64,
    banned_by_operator: u64,
    /// Number of the nodes that fail in this round.
    pub failing: u64,
    /// The failing nodes that served until a policy banned them.
    pub banned: u64,
    /// These two also count the nodes that have been down for so long that they are no longer expected.
    pub up: u64,
    pub total: u64,
    pub since_ms: Option<u64>,
}

/// The parts by their keys.
type Parts = BTreeMap<String, Part>;

impl Part {
    fn new(tally: &GroupTally, group: Option<GroupCount>) -> Self {
        let failing = tally.confirmed.len() as u64;
        let since_ms = OutageStart::of_most(&tally.confirmed);
        Self {
            group,
            expected: tally.expected,
            banned_by_operator: tally.counts.total() - tally.unbanned.total(),
            failing,
            banned: tally.banned,
            up: tally.unbanned.up,
            total: tally.unbanned.total(),
            since_ms,
        }
    }

    fn all(state: &State) -> Parts {
        let tallies = GroupTallies::of(state);
        let mut parts = Parts::from([(NETWORK.to_owned(), Self::new(&tallies.network, None))]);

        let Some(label) = GroupTallies::label(state) else { return parts };
        for (value, tally) in &tallies.groups {
            let Some(value) = value else { continue };
            parts.insert(format!("{label}={value}"), Self::new(tally, tally.count(label)));
        }
        parts
    }

    const fn limits(&self) -> Limits {
        if self.group.is_some() { GROUP_LIMITS } else { NETWORK_LIMITS }
    }

    /// An operator's ban must not make a part too small for alerts.
    const fn has_size(&self, least: u64) -> bool {
        self.expected + self.banned_by_operator >= least
    }

    const fn has_large_outage(&self) -> bool {
        self.has_size(MIN_GROUP)
            && self.failing >= MIN_FAILING
            && 100 * self.failing > self.limits().begin_percent * self.expected
    }

    pub const fn has_few_failures(&self) -> bool {
        2 * self.failing < MIN_FAILING || 100 * self.failing <= self.limits().end_percent * self.expected
    }

    fn is_calm(&self, affected: &Affected) -> bool {
        self.has_few_failures() && 2 * self.up >= affected.size.min(self.total)
    }
}

/// A part that has an open alert.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Affected {
    /// Number of the nodes that were expected when it failed.
    size: u64,
    /// Rounds in a row in which it was calm.
    calm_rounds: u64,
    /// Number of the failing nodes that the alert stands for. It follows an outage that has shrunk for good.
    #[serde(rename = "failing", default = "Affected::unknown_failing")]
    reported_failing: u64,
    /// Rounds in a row with at most half of that number.
    #[serde(default)]
    smaller_rounds: u64,
}

impl Affected {
    /// For the file of a release that did not store the number. The next rounds lower it to the real one.
    const fn unknown_failing() -> u64 {
        u64::MAX
    }

    fn count_round(&mut self, part: Option<&Part>, rounds_to_recover: u64) {
        let is_calm = part.is_none_or(|part| part.is_calm(self));
        self.calm_rounds = if is_calm { self.calm_rounds + 1 } else { 0 };

        // Otherwise the remains of a large outage would hide the next one of the same size.
        let failing = part.map_or(0, |part| part.failing);
        let has_halved = is_at_least_double(self.reported_failing, failing);
        self.smaller_rounds = if has_halved { self.smaller_rounds + 1 } else { 0 };
        if self.smaller_rounds >= rounds_to_recover {
            self.reported_failing = failing;
            self.smaller_rounds = 0;
        }
    }
}

/// A part with a large outage that no alert stands for.
struct Unreported<'a> {
    key: &'a String,
    part: &'a Part,
}

/// An outage with an open alert.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct LargeOutage {
    /// The key of its largest part when it began. It identifies the alert.
    about: String,
    /// The parts that have not recovered, by their keys.
    parts: BTreeMap<String, Affected>,
    /// For this many rounds, it still takes in further parts.
    gathering_rounds: u32,
}

impl LargeOutage {
    /// The highest `reported_failing` among its parts.
    fn most_reported_failing(&self) -> Option<u64> {
        self.parts.values().map(|affected| affected.reported_failing).max()
    }

    /// Taking in a part sends no message, so the part must not be much worse than the alert has said.
    fn can_take_in(&self, new: &Unreported<'_>) -> bool {
        let is_similar = self.most_reported_failing().is_some_and(|most| !is_at_least_double(new.part.failing, most));
        self.gathering_rounds > 0 && is_similar && !self.parts.contains_key(new.key)
    }

    /// `new` are the parts, the largest first.
    fn take_in(&mut self, new: &[Unreported<'_>]) {
        for &Unreported { key, part } in new {
            let reported_failing = self.most_reported_failing().map_or(part.failing, |most| most.min(part.failing));
            let affected = Affected { size: part.expected, calm_rounds: 0, reported_failing, smaller_rounds: 0 };
            self.parts.insert(key.clone(), affected);
        }
    }

    /// Counts a round, and drops the parts that have been calm for `rounds_to_recover`.
    fn count_round(&mut self, parts: &Parts, rounds_to_recover: u64) {
        self.gathering_rounds = self.gathering_rounds.saturating_sub(1);
        self.parts.retain(|key, affected| {
            affected.count_round(parts.get(key), rounds_to_recover);
            affected.calm_rounds < rounds_to_recover
        });
    }

    fn failing_parts<'a>(&self, parts: &'a Parts) -> Vec<&'a Part> {
        let keys = self.parts.iter().filter(|(_, affected)| affected.calm_rounds == 0).map(|(key, _)| key);
        let mut failing_parts: Vec<&Part> = keys.filter_map(|key| parts.get(key)).collect();
        failing_parts.sort_by_key(|part| (part.group.is_some(), Reverse(part.failing)));
        failing_parts
    }

    fn facts(&self, parts: &Parts, rank: usize) -> OutageFacts {
        OutageFacts {
            about: self.about.clone(),
            rank,
            failing_parts: self.failing_parts(parts).into_iter().cloned().collect(),
            groups: self.parts.keys().filter_map(|key| parts.get(key)?.group.clone()).collect(),
            is_grouped: parts.len() > 1,
        }
    }
}

/// An outage with an open alert, after a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutageFacts {
    pub(super) about: String,
    pub(super) rank: usize,
    /// Its parts that are not calm: the network, and then the groups with the most failing nodes.
    pub(super) failing_parts: Vec<Part>,
    /// All its groups, including those that have just recovered.
    pub(super) groups: Vec<GroupCount>,
    /// Whether the network has groups at all.
    pub(super) is_grouped: bool,
}

/// Evaluates each settled round once.
#[derive(Debug, Default)]
pub(super) struct OutageWatch {
    /// The last evaluated round; `None` after a start.
    round: Option<RoundId>,
    /// Whether that round had a large outage without an alert. One fault shows in two rounds, so its alert waits for one.
    is_pending: bool,
    open: Vec<LargeOutage>,
    facts: Vec<OutageFacts>,
}

impl OutageWatch {
    /// Continues the outages of the previous process run, so that a restart neither ends nor repeats their alerts.
    pub fn resume(open: Vec<LargeOutage>) -> Self {
        Self { open, ..Self::default() }
    }

    pub fn open(&self) -> &[LargeOutage] {
        &self.open
    }

    /// Whether this is the alert of an outage that only waits for its calm rounds.
    pub fn is_ending(&self, alert: &Alert) -> bool {
        let is_calm = |outage: &LargeOutage| outage.parts.values().all(|part| part.calm_rounds > 0);
        alert.code == AlertCode::LargeOutage.name()
            && self.open.iter().filter(|it| it.about == alert.about).all(is_calm)
    }

    fn has_name(&self, about: &str) -> bool {
        self.open.iter().any(|outage| outage.about == about)
    }

    pub fn update(&mut self, state: &State) -> Vec<OutageFacts> {
        let round = state.rounds.settled;
        if self.round != Some(round) {
            // An outage that a start finds needs no wait.
            self.is_pending |= self.round.is_none();
            self.round = Some(round);

            let rounds_to_recover = (CALM_MS / state.settings.active.interval_ms.max(1)).clamp(2, CALM_ROUNDS);
            self.evaluate(&Part::all(state), rounds_to_recover);
        }
        self.facts.clone()
    }

    fn evaluate(&mut self, parts: &Parts, rounds_to_recover: u64) {
        let is_large_network = parts.get(NETWORK).is_some_and(|network| network.has_size(MIN_NETWORK));
        let large = parts.iter().filter(|(_, part)| is_large_network && part.has_large_outage());
        // A part needs an alert if it has none, or if its failing nodes have doubled since its last one.
        let mut new: Vec<Unreported<'_>> = large
            .map(|(key, part)| Unreported { key, part })
            .filter(|new| is_at_least_double(new.part.failing, self.reported_failing(new.key)))
            .collect();
        new.sort_by_key(|new| Reverse(new.part.failing));
        self.begin(&new);

        self.open.iter_mut().for_each(|outage| outage.count_round(parts, rounds_to_recover));
        self.open.retain(|outage| !outage.parts.is_empty());
        let ranked = self.open.iter().enumerate();
        self.facts = ranked.map(|(at, outage)| outage.facts(parts, MAX_RANK.min(at + 1))).collect();
    }

    /// The most failing nodes of a part that an open alert stands for; 0 if the part has no alert.
    fn reported_failing(&self, key: &str) -> u64 {
        let affected = self.open.iter().filter_map(|outage| outage.parts.get(key));
        affected.map(|affected| affected.reported_failing).max().unwrap_or(0)
    }

    /// `new` are the parts that need an alert, the largest first.
    fn begin(&mut self, new: &[Unreported<'_>]) {
        let was_pending = std::mem::take(&mut self.is_pending);
        let Some(largest) = new.first() else { return };

        if let Some(recent) = self.open.last_mut().filter(|recent| new.iter().all(|part| recent.can_take_in(part))) {
            recent.take_in(new);
            return;
        }
        if !was_pending {
            self.is_pending = true;
            return;
        }

        let mut about = largest.key.clone();
        while self.has_name(&about) {
            about.push_str(AGAIN);
        }
        let mut outage = LargeOutage { about, parts: BTreeMap::new(), gathering_rounds: 1 + GATHER_ROUNDS };
        outage.take_in(new);
        self.open.push(outage);
    }
}

#[cfg(test)]
mod tests;
