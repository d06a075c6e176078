//! Checks whether all supers have the same state.
//!
//! Replicas that apply the same log have the same state, unless a disk error, a bug or an old copy of a data folder
//! changes one of them. Each settlement therefore stores a digest of the members' and wallets' holdings. Every super
//! signs this digest in its next partial report.
//!
//! Each super assesses only itself, by the signed reports: the leader before it settles a round, and every replica when
//! it applies the settlement. A super is excluded if a majority of the seats has signed one digest and its own differs.
//! No single super can therefore exclude another one.
//!
//! Digests that differ without such a majority are a *dispute*. It excludes nobody. The leader settles no round, spends
//! no points and hands out no copy of its state, because that state may be the wrong one.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use minicbor::Decode;

use crate::base::hasher::Hasher;
use crate::model::operation_properties::InDispute;
use crate::model::rounds::{OpenRound, SignedPartialReport};
use crate::observe::rounds::merge;
use crate::{Command, Digest, NodeId, RoundId, State};

/// A report refers to one of the last two settlements, because at most two rounds are open.
const STORED_DIGESTS: usize = 2;

/// The result of comparing one super's state with the reports of a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// No report differs from this super's state, or a majority confirms it.
    Confirmed {
        /// The supers that signed another digest.
        differing: Vec<NodeId>,
    },
    /// A majority has another state. This super must be excluded.
    Outvoted {
        /// The settlement after which the states differ.
        round: RoundId,
    },
    /// The states differ, and none has a majority.
    Disputed {
        /// The supers that signed another digest.
        differing: Vec<NodeId>,
        /// The supers whose digest is missing. Their reports could end the dispute.
        missing: Vec<NodeId>,
    },
}

/// The digests of one super's latest settlements, and the dispute that it has found as leader.
#[derive(Clone, Debug, Default)]
pub struct StateCheck {
    digests: VecDeque<(RoundId, Digest)>,
    /// The supers that differ from this one in an open dispute; empty without a dispute.
    opponents: BTreeSet<NodeId>,
}

/// The fields of a [`PartialReport`](crate::model::rounds::PartialReport) that name a state. Decoding skips the large columns.
#[derive(Decode)]
struct ReportedState {
    #[n(1)]
    open: OpenRound,
    #[n(18)]
    holdings_digest: Option<Digest>,
}

impl StateCheck {
    /// Starts with a state that was loaded, or received as a snapshot.
    pub fn new(state: &State) -> Self {
        let mut check = Self::default();
        check.note_settlement(state);
        check
    }

    /// Stores the digest of the last settlement. A new settlement ends a dispute.
    pub fn note_settlement(&mut self, state: &State) {
        let settled = state.rounds.settled;
        let Some(digest) = state.ledger.holdings_digest.filter(|_| self.digest_after(settled).is_none()) else {
            return;
        };
        self.opponents.clear();
        self.digests.push_back((settled, digest));
        if self.digests.len() > STORED_DIGESTS {
            self.digests.pop_front();
        }
    }

    /// The settlement after which a majority has another state than this super; `None` if the reports prove no such
    /// difference. Call this with the reports of a committed settlement, before it is applied.
    pub fn outvoted_after(&self, state: &State, reports: &[SignedPartialReport]) -> Option<RoundId> {
        match self.compare(state, reports) {
            Comparison::Outvoted { round } => Some(round),
            Comparison::Confirmed { .. } | Comparison::Disputed { .. } => None,
        }
    }

    /// Compares the reports of the next round to settle, and begins or ends a dispute.
    pub fn compare_as_leader(&mut self, state: &State, reports: &[SignedPartialReport]) -> Comparison {
        let comparison = self.compare(state, reports);
        match &comparison {
            Comparison::Confirmed { .. } => self.opponents.clear(),
            Comparison::Disputed { differing, .. } => self.opponents.extend(differing),
            Comparison::Outvoted { .. } => {}
        }
        comparison
    }

    /// Whether a dispute is open.
    pub fn is_disputed(&self) -> bool {
        !self.opponents.is_empty()
    }

    /// Whether a leader may put a command into the log.
    pub fn allows(&self, command: &Command) -> bool {
        !self.is_disputed() || command.in_dispute() == InDispute::Allowed
    }

    /// Whether a leader may send its state to another super. In a dispute, the copy would count as a second witness and
    /// could outvote the right state. An operator who removes the opponents from the `voters` has decided the dispute.
    pub fn allows_snapshot(&self, voters: &BTreeSet<NodeId>) -> bool {
        self.opponents.is_disjoint(voters)
    }

    fn digest_after(&self, round: RoundId) -> Option<Digest> {
        self.digests.iter().find(|(settled, _)| *settled == round).map(|(_, digest)| *digest)
    }

    /// Whether a digest of the settlement of `base` contradicts this super's state.
    fn differs(&self, state: &State, base: RoundId, digest: Digest) -> bool {
        // A state that is behind at this log index has rejected a settlement that the signer has applied.
        base > state.rounds.settled || self.digest_after(base).is_some_and(|own| own != digest)
    }

    fn compare(&self, state: &State, reports: &[SignedPartialReport]) -> Comparison {
        // This runs for every round on every replica, so signatures are checked only after a difference.
        let mut unchecked = reports.iter().filter_map(|signed| minicbor::decode::<ReportedState>(&signed.payload).ok());
        let differs = |report: ReportedState| {
            report.holdings_digest.is_some_and(|digest| self.differs(state, report.open.base, digest))
        };
        if !self.is_disputed() && !unchecked.any(differs) {
            return Comparison::Confirmed { differing: Vec::new() };
        }

        let mut open = None;
        let mut digests = BTreeMap::new();
        for signed in reports {
            if let Ok(partial) = merge::check(signed, state)
                && *open.get_or_insert(partial.open) == partial.open
            {
                digests.extend(partial.holdings_digest.map(|digest| (signed.signer, digest)));
            }
        }

        let seats = state.group.seats.iter().filter(|row| open.is_none_or(|open| row.takes_part(&open)));
        let seats: Vec<NodeId> = seats.map(|row| row.holder.node).collect();
        let base = open.map_or(state.rounds.settled, |open| open.base);
        let differing = digests.iter().filter(|(_, digest)| self.differs(state, base, **digest));
        let differing: Vec<NodeId> = differing.map(|(node, _)| *node).collect();

        let signers = |digest: &Digest| digests.values().filter(|other| *other == digest).count();
        match digests.values().find(|digest| 2 * signers(digest) > seats.len()) {
            Some(majority) if !self.differs(state, base, *majority) => Comparison::Confirmed { differing },
            // The only voter of a group is a majority, but it is no better witness than a learner.
            Some(majority) if signers(majority) > 1 => Comparison::Outvoted { round: base },
            None if differing.is_empty() && !self.is_disputed() => Comparison::Confirmed { differing },
            Some(_) | None => {
                let missing = seats.into_iter().filter(|node| !digests.contains_key(node)).collect();
                Comparison::Disputed { differing, missing }
            }
        }
    }
}

impl State {
    /// Digest of the treasury, the points and standings of members, and the wallets' balances.
    pub(crate) fn holdings_digest(&self) -> Digest {
        let mut hasher = Hasher::default();
        for number in [self.ledger.treasury.0, self.ledger.issued.0] {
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

        for (key, wallet) in &self.ledger.wallets {
            hasher.update(key.0);
            hasher.update(wallet.balance.0.to_le_bytes());
        }
        hasher.finish()
    }
}

#[cfg(test)]
mod tests;
