//! The alert about this super's own [link](kernel::observe::rounds::link). It follows from this super's walks, because the settled
//! rounds do not show a bad link while other supers reach the nodes.
//!
//! Followers leave a super that they cannot reach, which then has nothing more to doubt. So a round without any node does
//! not end an alert that began with followers.

use std::collections::BTreeMap;
use std::sync::Arc;

use kernel::observe::rounds::link::{Doubts, Path, PathState};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::findings::{Answer, Answers, LASTING_ROUNDS};

/// Rounds in a row without a doubt that end the alert. A bad link does not cause a silence in every round.
const QUIET_ROUNDS: u32 = 3;

/// What is wrong with this super's link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LinkTrouble {
    Doubted(Path, PathState),
    /// The validators reach other supers, but not this one.
    NoValidator,
}

/// The paths that were in doubt lately. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct LinkWatch(Arc<Mutex<Link>>);

#[derive(Debug, Default)]
struct Link {
    paths: BTreeMap<Path, Trouble>,
    /// The rounds that this process has walked.
    rounds: u32,
    /// The cluster's time when an operator last accepted the missing nodes, ms since 1970.
    accepted_ms: Option<u64>,
}

/// Who was in touch with this super in a round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Contact {
    /// Whether it has pinged any follower.
    pub has_pinged: bool,
    /// Whether a follower has answered, or a validator is connected.
    pub is_reached: bool,
}

#[derive(Clone, Copy, Debug)]
struct Trouble {
    state: PathState,
    doubted_rounds: u32,
    quiet_rounds: u32,
    had_followers: bool,
    /// The cluster's time of the last doubt, ms since 1970.
    doubted_ms: u64,
}

/// An open alert, as it is stored for the next start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DoubtedPath {
    path: String,
    is_lossy: bool,
    had_followers: bool,
    doubted_ms: u64,
}

impl LinkWatch {
    /// `now_ms` is the cluster's time.
    pub(crate) fn note_round(&self, doubts: &Doubts, contact: Contact, now_ms: u64) {
        let mut link = self.0.lock();
        link.rounds = link.rounds.saturating_add(1);

        let paths = &mut link.paths;
        for trouble in paths.values_mut() {
            let is_unknown = trouble.had_followers && !contact.is_reached && trouble.doubted_rounds >= LASTING_ROUNDS;
            trouble.quiet_rounds += u32::from(!is_unknown);
        }
        for (path, state) in doubts.iter() {
            let before = paths.get(&path);
            let doubted_rounds = before.map_or(1, |before| before.doubted_rounds.saturating_add(1));
            let had_followers = contact.has_pinged || before.is_some_and(|before| before.had_followers);
            paths.insert(path, Trouble { state, doubted_rounds, quiet_rounds: 0, had_followers, doubted_ms: now_ms });
        }
        paths.retain(|_, trouble| trouble.quiet_rounds < QUIET_ROUNDS);
    }

    /// An operator has accepted that the missing nodes are gone. A start repeats old commands, hence the time.
    pub(crate) fn accept(&self, accepted_ms: u64) {
        let mut link = self.0.lock();
        link.paths.retain(|_, trouble| trouble.doubted_ms > accepted_ms);
        link.accepted_ms = Some(accepted_ms);
    }

    pub(crate) fn accepted_ms(&self) -> Option<u64> {
        self.0.lock().accepted_ms
    }

    pub(crate) fn open(&self) -> Vec<DoubtedPath> {
        let link = self.0.lock();
        let open = link.paths.iter().filter(|(_, trouble)| trouble.doubted_rounds >= LASTING_ROUNDS);
        open.map(|(path, trouble)| DoubtedPath {
            path: name(*path).into(),
            is_lossy: trouble.state == PathState::Lossy,
            had_followers: trouble.had_followers,
            doubted_ms: trouble.doubted_ms,
        })
        .collect()
    }

    /// Continues the alerts of the previous process run.
    pub(crate) fn resume(&self, open: &[DoubtedPath]) {
        for path in [Path::Ipv4, Path::Ipv6, Path::Names] {
            if let Some(&DoubtedPath { is_lossy, had_followers, doubted_ms, .. }) =
                open.iter().find(|it| it.path == name(path))
            {
                let state = if is_lossy { PathState::Lossy } else { PathState::Silent };
                let trouble =
                    Trouble { state, doubted_rounds: LASTING_ROUNDS, quiet_rounds: 0, had_followers, doubted_ms };
                self.0.lock().paths.insert(path, trouble);
            }
        }
    }

    pub(crate) fn troubles(&self) -> Answers<LinkTrouble> {
        let link = self.0.lock();
        let mut all = Answers::default().conclusive_if(link.rounds >= QUIET_ROUNDS);
        for (path, trouble) in &link.paths {
            let has_lasted = trouble.doubted_rounds >= LASTING_ROUNDS;
            let facts = LinkTrouble::Doubted(*path, trouble.state);
            all.add(name(*path), if has_lasted { Answer::Present(facts) } else { Answer::Unknown });
        }
        all
    }
}

pub(crate) const fn name(path: Path) -> &'static str {
    match path {
        Path::Ipv4 => "IPv4",
        Path::Ipv6 => "IPv6",
        Path::Names => "DNS",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REACHED: Contact = Contact { has_pinged: true, is_reached: true };
    const ALONE: Contact = Contact { has_pinged: false, is_reached: false };

    #[test]
    fn repeated_doubts_raise_one_alert_that_outlasts_short_pauses() {
        let watch = LinkWatch::default();
        let alerts = "x---x-x--x---".chars().map(|letter| {
            let mut doubts = Doubts::default();
            if letter == 'x' {
                doubts.add(Path::Ipv6, PathState::Silent);
            }
            watch.note_round(&doubts, REACHED, 0);
            watch.troubles().present().count().to_string()
        });
        assert_eq!(alerts.collect::<String>(), "0000001111110");
    }

    #[test]
    fn without_nodes_the_alert_outlasts_a_restart_until_one_returns_or_an_operator_accepts() {
        let mut doubts = Doubts::default();
        doubts.add(Path::Ipv4, PathState::Silent);
        let before = LinkWatch::default();
        (0..LASTING_ROUNDS).for_each(|_| before.note_round(&doubts, Contact { has_pinged: true, ..ALONE }, 50));

        for is_accepted in [true, false] {
            let watch = LinkWatch::default();
            watch.resume(&before.open());
            watch.accept(40);
            (0..100).for_each(|_| watch.note_round(&Doubts::default(), ALONE, 60));
            assert!(watch.troubles().present().eq(before.troubles().present()));

            if is_accepted {
                watch.accept(70);
            } else {
                (0..QUIET_ROUNDS).for_each(|_| watch.note_round(&Doubts::default(), REACHED, 70));
            }
            assert!(watch.troubles().present().next().is_none() && watch.open().is_empty());
        }
    }
}
