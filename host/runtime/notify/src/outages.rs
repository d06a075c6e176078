//! When people learn that a node is down, and that it is back. Senders compare their readings with what they
//! have reported, so they miss only an outage that lies between two readings.
//!
//! Invariant: for each node, one `up` or `gone` follows each `down`, before the next `down`.

mod bans;
mod sentences;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use api::members::{NodeState, OutageView};
use kernel::rules::members::outages::together;
use kernel::{NodeId, RoundId};
use serde::{Deserialize, Serialize};

use self::bans::WaitingBans;
use crate::reading::{Key, Reading};
use crate::symptoms::{Failure, Symptoms};
use crate::{Kind, Notification};

/// With rounds of this length, a change waits for the next round only if others are about to follow it, ms.
pub const LONG_ROUND_MS: u64 = 60_000;
/// Most rounds that a change waits for others.
const GATHER_ROUNDS: u64 = 2;
/// A node flaps if it has more outages than this, each within [`STEADY_MS`] of the one before.
const FREE_OUTAGES: u32 = 3;
/// A node that flaps is back when it has served for this many rounds. Each further `down` doubles the number.
const PROOF_ROUNDS: u64 = 10;
/// The limit of that time, ms.
const STEADY_MS: u64 = 6 * 3_600_000;

/// The round after which a sender has read its nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// Its number. A watcher counts only the rounds after which it reads.
    pub number: u64,
    /// Its end, ms since 1970.
    pub time_ms: u64,
    /// Its length, ms.
    pub interval_ms: u64,
}

/// The outages that a sender has reported, or is about to. Senders store it, to continue after a restart.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ReportedOutages {
    nodes: BTreeMap<Key, Tracked>,
    symptoms: BTreeMap<Key, Symptoms>,
    #[serde(default)]
    bans: WaitingBans,
    /// The last round that changed a phase. It is stored instead of `updated`, so that a calm round writes no file.
    changed: Round,
    #[serde(skip)]
    updated: Option<Round>,
}

/// A node with a recent outage.
#[derive(Debug, Serialize, Deserialize)]
struct Tracked {
    phase: Phase,
    /// The node when its outage was confirmed, or since it is back.
    reading: Reading,
    outage: OutageView,
    /// Number of its outages in a row without [`STEADY_MS`] between them.
    outages: u32,
    /// How long it must serve to be back, ms; 0 unless it flaps.
    proof_ms: u64,
    /// Whether no sender has reported the outage, so that its end is no news either.
    is_unreported: bool,
    /// Whether the node was banned during the outage. A further ban is no news.
    #[serde(default)]
    was_banned: bool,
}

/// `due` is the round since which a notification waits for those of other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Phase {
    /// `down` waits.
    Failing {
        due: u64,
    },
    Down,
    /// The node serves, but not yet for its `proof_ms`, or it has not served in the last round.
    Proving {
        since_ms: u64,
    },
    /// `up` waits.
    Returning {
        since_ms: u64,
        due: u64,
    },
    Up {
        since_ms: u64,
    },
}

impl Tracked {
    /// Whether people expect a text about the end of its outage.
    const fn is_open(&self) -> bool {
        !matches!(self.phase, Phase::Up { .. }) && !self.reading.has_left_long_ago
    }
}

impl ReportedOutages {
    /// The last round that this has processed.
    pub fn last_round(&self) -> Round {
        self.updated.unwrap_or(self.changed)
    }

    /// Whether that round changed something that a sender should store.
    pub fn has_changed(&self) -> bool {
        self.updated == Some(self.changed)
    }

    /// Whether the next rounds can cause a notification without a change of a node.
    pub fn is_waiting(&self) -> bool {
        let waits = |tracked: &Tracked| !matches!(tracked.phase, Phase::Down | Phase::Up { .. });
        !self.bans.is_empty() || self.nodes.values().any(waits)
    }

    /// The nodes that this knows something about. One can occur twice.
    pub fn nodes(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.nodes.keys().chain(self.symptoms.keys()).map(|key| key.0)
    }

    /// Whether [`Self::update`] needs a reading of a node. It needs none of those that stay up or stay down.
    pub fn needs_reading(&self, node: NodeId, has_outage: bool, is_confirmed: bool) -> bool {
        match self.nodes.get(&Key(node)).map(|tracked| tracked.phase) {
            None | Some(Phase::Up { .. }) => has_outage,
            Some(Phase::Down) => !is_confirmed,
            Some(Phase::Failing { .. } | Phase::Proving { .. } | Phase::Returning { .. }) => true,
        }
    }

    /// Notes the readings after a new round. Returns the notifications to send, which belong into one message.
    pub fn update(&mut self, readings: &[Reading], round: Round) -> Vec<Notification> {
        let missed = round.number.saturating_sub(self.last_round().number).saturating_sub(1);
        let clock = Clock { round, missed };
        self.updated = Some(round);
        self.nodes.retain(|_, tracked| match tracked.phase {
            Phase::Up { since_ms } => round.time_ms.saturating_sub(since_ms) < STEADY_MS + tracked.proof_ms,
            _ => true,
        });

        let mut all = Vec::new();
        let mut present = Vec::new();
        for reading in readings {
            if reading.state.is_some_and(NodeState::is_gone) {
                all.extend(self.remove(reading.key, Some(reading), round.time_ms));
            } else if !matches!(reading.state, None | Some(NodeState::Unknown)) {
                present.push(reading);
            }
        }

        present.iter().for_each(|reading| self.note_failure(reading, clock));
        all.extend(self.report_failures(&present, round));
        present.iter().for_each(|reading| self.note_return(reading, clock));
        all.extend(self.report_returns(round));

        let had_bans = !self.bans.is_empty();
        self.bans.release_into(&mut all, &self.nodes);
        // A restore sets the numbers of rounds back.
        if !all.is_empty() || had_bans || round.number < self.changed.number {
            self.changed = round;
        }

        all
    }

    /// Adds the node's row and URL to any other notification about it, and decides whether that is only a symptom. A ban
    /// during an outage gives `None`: it waits for those of other nodes, and [`Self::update`] returns it.
    pub fn annotate(&mut self, mut notification: Notification, reading: &Reading) -> Option<Notification> {
        let is_open = self.nodes.get(&reading.key).is_some_and(Tracked::is_open);
        let failure = if is_open || reading.is_confirmed {
            Failure::Reported
        } else if reading.outage.is_some() {
            Failure::Unconfirmed
        } else {
            Failure::None
        };

        let mut symptoms = self.symptoms.remove(&reading.key).unwrap_or_default();
        symptoms.classify(&mut notification, failure);
        if symptoms != Symptoms::default() {
            self.symptoms.insert(reading.key, symptoms);
        }

        // `gone` follows, and says the same.
        notification.is_symptom |= notification.reports_leaving && is_open;
        notification.list.clone_from(&reading.list);
        notification.url.clone_from(&reading.url);
        if notification.kind != Kind::Banned || failure != Failure::Reported {
            return Some(notification);
        }

        let tracked = self.nodes.get_mut(&reading.key).filter(|tracked| tracked.is_open());
        if tracked.is_some_and(|tracked| std::mem::replace(&mut tracked.was_banned, true)) {
            return Some(Notification { is_symptom: true, ..notification });
        }

        self.bans.add(reading.key, notification);
        self.changed = self.last_round();
        None
    }

    /// Notes that the cluster no longer knows a node. Returns the end of its outage, if it had one.
    pub fn forget(&mut self, node: NodeId, time_ms: u64) -> Option<Notification> {
        self.symptoms.remove(&Key(node));
        self.remove(Key(node), None, time_ms)
    }

    /// Continues with a node's new key.
    pub fn replace_key(&mut self, old: NodeId, new: NodeId) {
        if let Some(mut tracked) = self.nodes.remove(&Key(old)) {
            tracked.reading.key = Key(new);
            self.nodes.insert(Key(new), tracked);
        }
        if let Some(symptoms) = self.symptoms.remove(&Key(old)) {
            self.symptoms.insert(Key(new), symptoms);
        }
    }

    fn remove(&mut self, key: Key, last: Option<&Reading>, time_ms: u64) -> Option<Notification> {
        let mut tracked = self.nodes.remove(&key).filter(Tracked::is_open)?;
        match last {
            Some(reading) => tracked.reading = reading.clone(),
            None => tracked.reading.state = None,
        }
        Some(tracked.gone(time_ms))
    }

    fn note_failure(&mut self, reading: &Reading, clock: Clock) {
        let Some(outage) = &reading.outage else { return };
        if !reading.is_confirmed {
            return;
        }

        let outages = match self.nodes.get(&reading.key) {
            None => 1,
            Some(Tracked { phase: Phase::Up { .. }, outages, .. }) => outages.saturating_add(1),
            Some(_) => return,
        };

        let interval_ms = clock.round.interval_ms;
        let due = clock.round_at(outage.from_ms.saturating_add(interval_ms.saturating_mul(2)));
        let tracked = Tracked {
            phase: if reading.has_left_long_ago { Phase::Down } else { Phase::Failing { due } },
            reading: Reading { outage: None, ..reading.clone() },
            outage: outage.clone(),
            outages,
            proof_ms: proof_ms(outages, interval_ms),
            // After missed rounds, another super may have reported the outage when it was new.
            is_unreported: reading.has_left_long_ago && clock.missed == 0,
            was_banned: self.bans.has(reading.key),
        };

        self.nodes.insert(reading.key, tracked);
        self.changed = clock.round;
    }

    fn note_return(&mut self, reading: &Reading, clock: Clock) {
        let Some(tracked) = self.nodes.get_mut(&reading.key) else { return };
        if tracked.is_unreported && reading.outage.is_none() {
            self.nodes.remove(&reading.key);
            self.changed = clock.round;
            return;
        }

        let Round { time_ms, interval_ms, .. } = clock.round;
        let since_ms = match tracked.phase {
            Phase::Down if reading.outage.is_none() => {
                reading.ended_ms.filter(|ms| *ms > tracked.outage.from_ms).unwrap_or(time_ms)
            }
            Phase::Proving { since_ms } | Phase::Returning { since_ms, .. } => since_ms,
            Phase::Failing { .. } | Phase::Down | Phase::Up { .. } => return,
        };
        // The clock may have been set back.
        let since_ms = since_ms.min(time_ms);

        // A follower that runs again has no outage in its reading. After its ban, it has yet to serve a round.
        let is_missing = reading.outage.is_some() || matches!(reading.state, Some(NodeState::Down | NodeState::Absent));
        let phase = if reading.is_confirmed {
            Phase::Down
        } else if is_missing || time_ms - since_ms < tracked.proof_ms {
            Phase::Proving { since_ms }
        } else if let Phase::Returning { .. } = tracked.phase {
            tracked.phase
        } else {
            let due = clock.round_at(since_ms.saturating_add(tracked.proof_ms.max(interval_ms)));
            Phase::Returning { since_ms, due }
        };

        tracked.reading = Reading { outage: None, ..reading.clone() };
        if std::mem::replace(&mut tracked.phase, phase) != phase {
            self.changed = clock.round;
        }
    }

    fn report_failures(&mut self, readings: &[&Reading], round: Round) -> Vec<Notification> {
        let unconfirmed = readings.iter().filter(|reading| !reading.is_confirmed);
        let others = unconfirmed.filter_map(|reading| reading.outage.as_ref()).map(|outage| outage.round).collect();
        let waiting = self.nodes.values_mut().filter_map(|tracked| match tracked.phase {
            Phase::Failing { due } => Some((due, tracked)),
            _ => None,
        });

        let mut all = Vec::new();
        for tracked in gathered(waiting.collect(), &others, round) {
            tracked.phase = Phase::Down;
            all.push(tracked.down(round.time_ms));
        }
        all
    }

    fn report_returns(&mut self, round: Round) -> Vec<Notification> {
        let still_down = self.nodes.values().filter(|tracked| tracked.phase == Phase::Down);
        let others = still_down.map(|tracked| tracked.outage.round).collect();
        let waiting = self.nodes.values_mut().filter_map(|tracked| match tracked.phase {
            Phase::Returning { due, .. } => Some((due, tracked)),
            _ => None,
        });

        let mut all = Vec::new();
        for tracked in gathered(waiting.collect(), &others, round) {
            let Phase::Returning { since_ms, .. } = tracked.phase else { continue };
            tracked.phase = Phase::Up { since_ms };
            all.push(tracked.up(since_ms, round.time_ms));
        }
        all
    }
}

#[derive(Clone, Copy)]
struct Clock {
    round: Round,
    /// Number of rounds before this one that the sender has not seen.
    missed: u64,
}

impl Clock {
    /// The round in which a sender that missed none would have noticed a change. So a super that was stopped agrees with
    /// the leader on what has been sent, and does not repeat it when it takes over.
    fn round_at(self, time_ms: u64) -> u64 {
        let interval_ms = self.round.interval_ms.max(1);
        let rounds_ago = self.round.time_ms.saturating_sub(time_ms).saturating_add(interval_ms / 2) / interval_ms;
        self.round.number - rounds_ago.min(self.missed)
    }
}

/// The waiting changes that no others will join. `others` has the first rounds of the outages that could change next.
fn gathered<'a>(waiting: Vec<(u64, &'a mut Tracked)>, others: &BTreeSet<u64>, round: Round) -> Vec<&'a mut Tracked> {
    let expects_others = |tracked: &Tracked| {
        let first = tracked.outage.round;
        let mut companions = others.range(first.saturating_sub(1)..=first.saturating_add(1));
        round.interval_ms < LONG_ROUND_MS || companions.next().is_some()
    };

    let mut ready = Vec::new();
    for group in together::group(waiting, |(due, _)| RoundId(*due)) {
        let may_grow = group.iter().any(|(due, tracked)| *due == round.number && expects_others(tracked));
        let is_overdue = group.iter().any(|(due, _)| round.number.abs_diff(*due) >= GATHER_ROUNDS);
        if is_overdue || !may_grow {
            ready.extend(group.into_iter().map(|(_, tracked)| tracked));
        }
    }
    ready
}

fn proof_ms(outages: u32, interval_ms: u64) -> u64 {
    let Some(doublings) = outages.checked_sub(FREE_OUTAGES + 1) else { return 0 };
    interval_ms.saturating_mul(PROOF_ROUNDS).saturating_mul(2_u64.saturating_pow(doublings)).min(STEADY_MS)
}
