//! The test of a super's own link, for pings and checks alike. See `protocol.md#link`.
//!
//! To a super that has lost a [`Path`], all members on it seem silent, one after the other. So at a [`Silence`], the
//! super also asks *witnesses*: other members on that path that were working. Such an extra attempt is a *control*. Its
//! answer shows only that the path works, and counts neither for nor against the witness.
//!
//! ```text
//! a is silent, witnesses b and c answer in time   the path works, unless it loses packets
//! a is silent, and so are b and c                 this super may be cut off
//! a is silent, and there is no witness            the path is untested
//! ```
//!
//! A path that loses packets still delivers most answers, but many of them after a retransmission. That shows in all
//! attempts of a round.
//!
//! Not here: what a doubt is worth, and how long it may last. [`blame`](super::blame) decides that.

use std::collections::{BTreeMap, BTreeSet};

use crate::Ip;

/// At a silence, controls raise the number of attempts at witnesses to this value.
const CONTROLS: usize = 8;
/// Most attempts that are compared with one silence. If there are more, they are sampled evenly. Otherwise the work of
/// an outage would grow with the square of the number of members.
const SAMPLED_ATTEMPTS: usize = 1_024;
/// A path works if at least one in this many witnesses answers.
pub(super) const ANSWER_SHARE: usize = 3;
/// A path is lossy if at least one in this many attempts was lost or retransmitted.
const LOSS_SHARE: usize = 4;
/// Fewer members with losses may have bad links of their own.
const LOSSY_MEMBERS: usize = 3;
/// An answer counts as retransmitted if it takes this much longer than twice the member's fastest, µs. TCP waits for at
/// least a round trip and 200 ms.
const RETRANSMISSION_US: u64 = 150_000;

/// A part of a super's link that can fail alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Path {
    Ipv4,
    Ipv6,
    /// The lookup of names.
    Names,
}

impl Path {
    pub(super) const FAMILIES: [Self; 2] = [Self::Ipv4, Self::Ipv6];

    pub const fn of(ip: Ip) -> Self {
        match ip {
            Ip::V4(_) => Self::Ipv4,
            Ip::V6(_) => Self::Ipv6,
        }
    }
}

/// The state of a path at a silence, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PathState {
    Working,
    /// There was no witness.
    Untested,
    Lossy,
    /// Some witnesses answered, but too few.
    MostlySilent,
    Silent,
}

/// The paths on which a super has doubted silences in one round, each with its worst state.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Doubts(BTreeMap<Path, PathState>);

impl Doubts {
    pub fn add(&mut self, path: Path, state: PathState) {
        let worst = self.0.entry(path).or_insert(state);
        *worst = state.max(*worst);
    }

    pub fn iter(&self) -> impl Iterator<Item = (Path, PathState)> {
        self.0.iter().map(|(path, state)| (*path, *state))
    }
}

/// A member that has not answered.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Silence {
    pub position: u32,
    pub path: Path,
    pub since_us: u64,
    /// The member's time for an answer. Attempts count if they begin in its first quarter.
    pub timeout_us: u64,
}

impl Silence {
    /// Witnesses must answer by this time. The path then worked while the member could still answer, even if a packet
    /// was lost and sent again.
    pub(crate) const fn deadline_us(self) -> u64 {
        self.since_us.saturating_add(self.timeout_us / 2)
    }
}

/// Identifies an attempt to reach a witness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AttemptId {
    path: Path,
    index: usize,
}

impl AttemptId {
    pub const fn path(self) -> Path {
        self.path
    }
}

#[derive(Clone, Copy, Debug)]
struct Attempt {
    position: u32,
    sent_us: u64,
    answered_us: Option<u64>,
    /// False if nothing was sent, or if this super was delayed.
    can_show_loss: bool,
}

#[derive(Clone, Debug, Default)]
struct PathLog {
    witnesses: BTreeSet<u32>,
    /// In the order in which they began.
    attempts: Vec<Attempt>,
    /// The shortest time of each witness that has answered in this round, µs.
    fastest_us: BTreeMap<u32, u64>,
    last_answered: Option<u32>,
}

/// One super's attempts to reach witnesses in one round. Members are positions in the queue.
#[derive(Clone, Debug, Default)]
pub(crate) struct LinkTest {
    paths: BTreeMap<Path, PathLog>,
}

impl LinkTest {
    pub(crate) fn add_witness(&mut self, path: Path, position: u32) {
        self.paths.entry(path).or_default().witnesses.insert(position);
    }

    /// The path whose witnesses speak for a member on `path`. For the only member of an address family, that is the
    /// other family, because its death would otherwise never count.
    pub(crate) fn tested_path(&self, path: Path, position: u32) -> Path {
        let has_others = |path| self.paths.get(&path).is_some_and(|log| log.witnesses.iter().any(|at| *at != position));
        if path == Path::Names || has_others(path) {
            return path;
        }
        Path::FAMILIES.into_iter().find(|family| has_others(*family)).unwrap_or(path)
    }

    /// The witnesses that need a control now. `random` must be a number that no member can know in advance.
    pub(crate) fn choose_controls(&self, silence: Silence, random: u64, is_spared: impl Fn(u32) -> bool) -> Vec<u32> {
        let Some(log) = self.paths.get(&silence.path) else { return Vec::new() };
        let Some(last) = log.witnesses.last() else { return Vec::new() };

        // Attempts that began at about the same time test the path as well as controls do.
        let asked: Vec<u32> = log.attempts_at(silence).take(CONTROLS).map(|attempt| attempt.position).collect();
        let needed = CONTROLS - asked.len();

        // Members that knew their witnesses could fall silent together, so the choice begins at a random one.
        // In a large outage of members, that would miss the few that show that the path works. The last one that
        // answered therefore comes first.
        let first = (random % (u64::from(*last) + 1)) as u32;
        let drawn = log.witnesses.range(first..).chain(log.witnesses.range(..first)).copied();
        let candidates = log.last_answered.into_iter().chain(drawn.filter(|at| Some(*at) != log.last_answered));
        let free = candidates.filter(|at| *at != silence.position && !asked.contains(at));
        let chosen: Vec<u32> = free.clone().filter(|at| !is_spared(*at)).take(needed).collect();

        // Without any witness, the member would be blamed for a lost path. So a spared one is asked after all.
        let has_no_witness = chosen.is_empty() && asked.is_empty();
        if has_no_witness { free.take(1).collect() } else { chosen }
    }

    /// Notes an attempt to reach a witness. One without a stream is silent as well, although nothing `is_sent`.
    pub(crate) fn note_attempt(&mut self, path: Path, position: u32, now_us: u64, is_sent: bool) -> AttemptId {
        let attempts = &mut self.paths.entry(path).or_default().attempts;
        attempts.push(Attempt { position, sent_us: now_us, answered_us: None, can_show_loss: is_sent });
        AttemptId { path, index: attempts.len() - 1 }
    }

    /// Only the first answer to an attempt counts.
    pub(crate) fn note_answer(&mut self, id: AttemptId, at_us: u64) {
        let Some(attempt) = self.paths.get_mut(&id.path).and_then(|log| log.attempts.get_mut(id.index)) else { return };
        let answered_us = *attempt.answered_us.get_or_insert(at_us);
        let Attempt { position, sent_us, .. } = *attempt;
        self.note_alive(id.path, position, answered_us.saturating_sub(sent_us));
    }

    /// Notes that a witness has answered in this round, and that a round trip to it needs at most `round_trip_us`.
    pub(crate) fn note_alive(&mut self, path: Path, position: u32, round_trip_us: u64) {
        let log = self.paths.entry(path).or_default();
        let fastest_us = log.fastest_us.entry(position).or_insert(round_trip_us);
        *fastest_us = round_trip_us.min(*fastest_us);
        log.last_answered = Some(position);
    }

    /// Notes that a delay of this super may have slowed the attempts that began from `since_us` on.
    pub(crate) fn note_delay(&mut self, since_us: u64) {
        for log in self.paths.values_mut() {
            for attempt in log.attempts.iter_mut().rev().take_while(|attempt| attempt.sent_us >= since_us) {
                attempt.can_show_loss = false;
            }
        }
    }

    /// Call this when the round's attempts have ended.
    pub(crate) fn results(&self) -> LinkResults<'_> {
        // The time of a lookup depends on caches, so it shows no loss.
        let lossy = Path::FAMILIES.into_iter().filter(|path| self.paths.get(path).is_some_and(PathLog::is_lossy));
        LinkResults { test: self, lossy: lossy.collect() }
    }
}

impl PathLog {
    /// The attempts at other members that began soon enough after a silence to test the path for it.
    fn attempts_at(&self, silence: Silence) -> impl Iterator<Item = &Attempt> {
        let until_us = silence.since_us.saturating_add(silence.timeout_us / 4);
        let first = self.attempts.partition_point(|attempt| attempt.sent_us < silence.since_us);
        let end = self.attempts.partition_point(|attempt| attempt.sent_us <= until_us);
        let attempts = self.attempts.get(first..end).unwrap_or_default();
        let sampled = attempts.iter().step_by(attempts.len().div_ceil(SAMPLED_ATTEMPTS).max(1));
        sampled.filter(move |attempt| attempt.position != silence.position)
    }

    fn is_lossy(&self) -> bool {
        let mut attempts = 0;
        let mut losses = 0;
        let mut members = BTreeSet::new();
        for attempt in self.attempts.iter().filter(|attempt| attempt.can_show_loss) {
            // A witness that has never answered may be dead.
            let Some(fastest_us) = self.fastest_us.get(&attempt.position) else { continue };
            let limit_us = fastest_us.saturating_mul(2).saturating_add(RETRANSMISSION_US);
            let has_lost_packet =
                attempt.answered_us.is_none_or(|at_us| at_us.saturating_sub(attempt.sent_us) > limit_us);
            attempts += 1;
            if has_lost_packet {
                losses += 1;
                members.insert(attempt.position);
            }
        }

        let are_losses_widespread = members.len() >= LOSSY_MEMBERS;
        let are_losses_frequent = losses * LOSS_SHARE >= attempts;
        are_losses_widespread && are_losses_frequent
    }
}

/// A finished [`LinkTest`].
pub(crate) struct LinkResults<'a> {
    test: &'a LinkTest,
    lossy: Vec<Path>,
}

impl LinkResults<'_> {
    pub(crate) fn is_lossy(&self, path: Path) -> bool {
        self.lossy.contains(&path)
    }

    /// What the witnesses show about the path at the time of a silence.
    pub(crate) fn state_at(&self, silence: Silence) -> PathState {
        let Some(log) = self.test.paths.get(&silence.path) else { return PathState::Untested };

        // A later answer could also come from a path that returned when the member's time was over.
        let mut asked = 0;
        let mut answered = 0;
        for attempt in log.attempts_at(silence) {
            let is_in_time = attempt.answered_us.is_some_and(|at_us| at_us <= silence.deadline_us());
            asked += 1;
            answered += usize::from(is_in_time);
        }

        // Witnesses can be dead themselves, so a share of answers is enough for a working path.
        let have_enough_answered = answered * ANSWER_SHARE >= asked;
        if asked == 0 {
            PathState::Untested
        } else if answered == 0 {
            PathState::Silent
        } else if !have_enough_answered {
            PathState::MostlySilent
        } else if self.is_lossy(silence.path) {
            PathState::Lossy
        } else {
            PathState::Working
        }
    }
}

#[cfg(test)]
mod tests;
