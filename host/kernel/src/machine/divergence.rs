//! Checks whether all supers have the same state.
//!
//! Replicas that apply the same log have the same state, unless a disk error, a bug or an old copy of a data folder
//! changes one of them. Each settlement therefore stores a digest of the members' and wallets' holdings. Every super
//! sends this digest with its next partial report. If the digests differ, a leader settles the round only if most
//! supers have the same state as the leader. Otherwise it could pay points from a wrong state.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::base::hasher::Hasher;
use crate::base::id::{Digest, Seat};
use crate::machine::state::State;
use crate::round::leader::MergeInput;

/// The result of comparing the supers' digests of one settlement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Divergence {
    /// Supers whose digest differs from the majority's; all supers that sent one if there is no majority.
    pub seats: Vec<Seat>,
    /// The digest that most supers have; `None` if there is no majority.
    pub majority: Option<Digest>,
}

impl State {
    /// Digest of the treasury, the points and standings of members, and the wallets' balances.
    pub(crate) fn holdings_digest(&self) -> Digest {
        let mut hasher = Hasher::default();
        for number in [self.meta.treasury.0, self.meta.issued.0] {
            hasher.update(number.to_le_bytes());
        }
        // One update for many members is several times faster than one for each field.
        let mut bytes = Vec::new();
        for member in self.members.values() {
            let hot = &member.hot;
            bytes.extend(member.profile.summary().number.0.to_le_bytes());
            bytes.extend([hot.queue_state as u8, hot.standing.code()]);
            bytes.extend(hot.strikes.to_le_bytes());
            for number in [hot.until.0, hot.earned.0 as u64, hot.claimed.0 as u64] {
                bytes.extend(number.to_le_bytes());
            }
            if bytes.len() >= 8 << 10 {
                hasher.update(&bytes);
                bytes.clear();
            }
        }
        hasher.update(&bytes);
        for (key, wallet) in &self.wallets {
            hasher.update(key.0);
            hasher.update(wallet.balance.0.to_le_bytes());
        }
        hasher.finish()
    }
}

impl MergeInput {
    /// Compares the digests in the partial reports; `None` if they are all equal.
    #[must_use]
    pub fn divergence(&self) -> Option<Divergence> {
        let reported = || self.partials.iter().filter_map(|partial| Some((partial.seat, partial.holdings_digest?)));
        let mut counts: BTreeMap<Digest, usize> = BTreeMap::new();
        reported().for_each(|(_, digest)| *counts.entry(digest).or_default() += 1);
        if counts.len() < 2 {
            return None;
        }
        let all: usize = counts.values().sum();
        let majority = counts.into_iter().find(|(_, count)| 2 * count > all).map(|(digest, _)| digest);
        let seats = reported().filter(|(_, digest)| Some(*digest) != majority).map(|(seat, _)| seat).collect();
        Some(Divergence { seats, majority })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::round::fixture::{OPEN, partial_from};
    use crate::round::{OpenRound, PartialReport};

    fn merge_input(states: &[Option<u8>]) -> MergeInput {
        let partial = |(seat, state): (usize, &Option<u8>)| PartialReport {
            holdings_digest: state.map(|byte| Digest([byte; 32])),
            ..partial_from(seat as u8, "s")
        };
        let partials = states.iter().enumerate().map(partial).collect();
        MergeInput { open: OpenRound { ..OPEN }, queue: Vec::new().into(), partials, signed: Vec::new() }
    }

    #[test]
    fn supers_diverge_if_they_differ_from_the_majority_or_if_there_is_none() {
        let seats = |seats: &[u8]| seats.iter().map(|seat| Seat(*seat)).collect::<Vec<_>>();
        for (states, expected) in [
            (&[Some(1), Some(1), None][..], None),
            (&[Some(1)], None),
            (&[None, None], None),
            (&[Some(1), Some(2), Some(1)], Some((&[1][..], Some(1)))),
            (&[Some(2), Some(1), Some(1), None], Some((&[0], Some(1)))),
            (&[Some(1), Some(2)], Some((&[0, 1], None))),
        ] {
            let expected = expected.map(|(diverging, majority): (&[u8], Option<u8>)| Divergence {
                seats: seats(diverging),
                majority: majority.map(|byte| Digest([byte; 32])),
            });
            assert_eq!(merge_input(states).divergence(), expected, "{states:?}");
        }
    }
}
