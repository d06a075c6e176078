//! Bans during an outage. The guardrails spread those of one fault over several rounds, and people should read one text.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{GATHER_ROUNDS, Phase, Tracked};
use crate::notification::Stored;
use crate::reading::Key;
use crate::{Kind, Notification};

/// Most rounds that a ban waits, while further ones keep coming.
const MAX_ROUNDS: u64 = 10;

/// The bans that wait for those of other nodes.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct WaitingBans {
    bans: Vec<(Key, Stored)>,
    /// Rounds since the first of them, and since the last.
    rounds: u64,
    quiet_rounds: u64,
}

impl WaitingBans {
    pub(super) const fn is_empty(&self) -> bool {
        self.bans.is_empty()
    }

    pub(super) fn has(&self, node: Key) -> bool {
        self.bans.iter().any(|(key, _)| *key == node)
    }

    pub(super) fn add(&mut self, node: Key, ban: Notification) {
        self.bans.push((node, ban.into()));
        self.quiet_rounds = 0;
    }

    /// Call this once per round, with its notifications. The bans follow `down`, and precede `up` and `gone`.
    pub(super) fn release_into(&mut self, all: &mut Vec<Notification>, nodes: &BTreeMap<Key, Tracked>) {
        if self.is_empty() {
            return;
        }

        let banned: Vec<_> = self.bans.iter().map(|(key, _)| nodes.get(key).filter(|it| it.is_open())).collect();
        let began: BTreeSet<u64> = banned.iter().flatten().map(|tracked| tracked.outage.round).collect();
        let may_follow = |tracked: &Tracked| {
            let round = tracked.outage.round;
            let near = round.saturating_sub(GATHER_ROUNDS)..=round.saturating_add(GATHER_ROUNDS);
            tracked.phase == Phase::Down && !tracked.was_banned && began.range(near).next().is_some()
        };

        let has_ended = banned.iter().any(Option::is_none);
        let awaits_down = banned.iter().flatten().any(|tracked| matches!(tracked.phase, Phase::Failing { .. }));
        let may_grow = self.quiet_rounds < GATHER_ROUNDS && self.rounds < MAX_ROUNDS && nodes.values().any(may_follow);

        self.rounds += 1;
        self.quiet_rounds += 1;
        if has_ended || !awaits_down && !may_grow {
            all.extend(std::mem::take(self).bans.into_iter().map(|(_, ban)| ban.into()));
            all.sort_by_key(|one| (one.kind != Kind::Down, one.kind != Kind::Banned));
        }
    }
}
