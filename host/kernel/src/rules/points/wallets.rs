//! Drops empty wallets. A wallet outlives the member with the same key, and keeps what is known about that key.

use crate::State;
use crate::base::limits::{EMPTY_WALLET_MS, KEY_STATUSES, RETIRED_KEYS};
use crate::model::members::KeyStatus;
use crate::model::points::Wallet;

impl State {
    /// Drops wallets that have been empty for a day, except those of admitted and expelled keys. Of retired keys,
    /// replaced keys and former members, the latest wallets stay too, up to a limit for each kind.
    pub(crate) fn drop_empty_wallets(&mut self, now_ms: u64) {
        let is_expired = |wallet: &Wallet| {
            let can_be_retried = wallet.transfer.as_ref().is_some_and(|last| last.expires_ms > now_ms);
            !can_be_retried
                && wallet.empty_since_ms.is_some_and(|since| now_ms.saturating_sub(since) >= EMPTY_WALLET_MS)
        };

        let mut dropped = Vec::new();
        let mut retired = Vec::new();
        let mut replaced = Vec::new();
        let mut former = Vec::new();
        for (key, wallet) in self.ledger.wallets.iter().filter(|(_, wallet)| is_expired(wallet)) {
            match (wallet.status.as_deref(), wallet.retired_ms) {
                (Some(KeyStatus::Admitted(_) | KeyStatus::Expelled { .. }), _) => {}
                (Some(KeyStatus::Replaced { time_ms, .. }), _) => replaced.push((*time_ms, *key)),
                (None, Some(retired_ms)) => retired.push((retired_ms, *key)),
                (None, None) => match &wallet.former {
                    Some(member) => former.push((member.removed_ms, *key)),
                    None => dropped.push(*key),
                },
            }
        }

        for (mut keys, limit) in [(retired, RETIRED_KEYS), (replaced, KEY_STATUSES), (former, KEY_STATUSES)] {
            if let Some(surplus @ 1..) = keys.len().checked_sub(limit) {
                keys.sort_unstable();
                dropped.extend(keys.iter().take(surplus).map(|(_, key)| *key));
            }
        }

        for key in dropped {
            self.ledger.drop_empty_wallet(&key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transcripts::world::{START_MS, SimulatedRound, World, node};
    use crate::{RowWrite, Settings};

    #[test]
    fn an_empty_wallet_is_dropped_a_day_later() {
        let mut world = World::create(Settings::default(), &[]);
        let wallet = |empty_since_ms| Some(Wallet { empty_since_ms, ..Wallet::default() });
        let rows = [("A", wallet(Some(START_MS))), ("B", wallet(Some(START_MS + 10_000))), ("C", wallet(None))];
        world.restore(rows.map(|(name, row)| RowWrite::Wallet(node(name), row)));
        world.now_ms = START_MS + EMPTY_WALLET_MS - 10_000;
        world.settle(&SimulatedRound::default());
        let left: Vec<_> = world.state.ledger.wallets.keys().copied().collect();
        assert_eq!(left, [node("B"), node("C")]);
    }

    #[test]
    fn the_oldest_retirements_are_dropped_beyond_the_limit() {
        let mut state = World::create(Settings::default(), &[]).state;
        let key = |number: u64| node(&number.to_string());
        for number in 0..RETIRED_KEYS as u64 + 3 {
            let wallet = Wallet { empty_since_ms: Some(0), retired_ms: Some(number), ..Wallet::default() };
            state.ledger.for_test().wallets.insert(key(number), wallet);
        }

        state.drop_empty_wallets(EMPTY_WALLET_MS);
        assert_eq!(state.ledger.wallets.len(), RETIRED_KEYS);
        assert_eq!([2, 3].map(|number| state.is_retired(&key(number))), [false, true]);
    }
}
