//! Feature levels. A level is the version of the rules by which `apply` changes the state.
//!
//! All replicas must derive the same state from the same log. This includes supers of two releases that run together,
//! and old entries that are replayed from history. So a release that changes `apply` keeps the old behaviour for lower
//! levels. Every super reports the highest level that it supports; the leader raises the cluster's level with
//! [`Command::RaiseLevel`](crate::Command::RaiseLevel) once all supers support it. A level never
//! falls.
//!
//! | level | what changed |
//! |---|---|
//! | 0 | release 0.1.0 |
//! | 1 | release 0.2.0, see below |
//! | 2 | release 0.3.0, see below |
//! | 3 | release 0.4.0, see below |
//! | 4 | release 0.5.0, see below |
//! | 5 | release 0.6.0, see below |
//! | 6 | release 0.7.0, see below |
//! | 7 | release 0.8.0, see below |
//! | 8 | release 0.9.0, see below |
//!
//! To add a level: add its constant and make it [`FeatureLevel::NEWEST`], test for it with [`State::has_level`]
//! wherever `apply` changes its behaviour, and describe it here. The stored state then gets a new format automatically,
//! which `host/docs/storage.md` must list. A new operation names its level in its
//! [`properties`](crate::operator::properties).
//!
//! From level 1 on:
//!
//! - Strikes belong to the ban policy that counted them, and are saved with its memory when another policy replaces it.
//!   The end of a ban clears strikes and memory. A ban that a guardrail postpones stays pending, even if the policy
//!   cleared its memory.
//! - If a policy fails only because an operator lowered a limit, it stays active. The time limit is an exception.
//! - A narrower `cluster.accept_versions` takes effect after the notice period.
//! - The config file changes settings only in a group of one super, and only if the file that was read last was also
//!   that super's.
//! - The total of all points ever issued, and each amount in a claim or compensation, stay within 2^53 − 1.
//! - A claim or transfer that repeats the last sequence gets the same answer if amount and receiver are the same. Below
//!   level 1 it had to be the same message byte for byte.
//! - Each settlement stores a digest of the holdings, so that supers can compare their states.
//!
//! From level 2 on:
//!
//! - The answers to operators' requests with an idempotency key are stored. See
//!   [`idempotency`](crate::operator::idempotency). A restore from a backup drops those about changes that it undoes.
//! - Operators can remove members that left and have no points. See [`remove`](crate::members::remove).
//! - A member is not forgotten before all its claims have expired. Below level 2, only the last claim counted.
//! - The change log has singular nouns for a compensation of one line or one point.
//!
//! From level 3 on:
//!
//! - History has tables that earlier releases would refuse in a snapshot.
//! - Each ban is stored with its [`grounds`](crate::settlement::grounds).
//! - The log stores statements that a quorum of the validators has signed. See [`statement`](crate::points::statement).
//! - Settlements count each member's uptime and failures. See [`reliability`](crate::members::reliability).
//! - Owners can declare maintenance, retire a member and object to a ban. See [`owner`](crate::members::owner).
//!
//! From level 4 on:
//!
//! - Operators can issue permits, with which supers and validators join. See [`permits`](crate::supers::permits).
//! - The values of members that change in each round are stored as columns.
//!
//! From level 5 on:
//!
//! - The record of a round has its [`exceptions`](crate::settlement::exceptions), such as the members whose moves were held.
//! - An answer can end a suspension in a suspect round.
//! - A goodbye spares the strike even if the member returns before the settlement. A round that it excuses is not paid.
//! - A retired member is not counted as down, and its key stays refused after its removal.
//! - Members with earned points are removed too; the points go to their wallets. A member that has been absent for
//!   `guardrails.forget_days` leaves the queue, even if no policy bans it.
//! - Signed requests have [`receipts`](crate::points::receipts), idempotency keys and a limit for their sequence.
//! - Accepting an objection ends only the contested decision, and a member can object to a later one meanwhile.
//! - No rollback returns to a policy that was rolled back, or cancels an automatic one. Repeating an activation, a
//!   change of settings or of a class, or the acceptance of moves has no further effect.
//! - Each slot counts the faults of its policy in a row.
//! - A jump of the cluster's time is stored, delays deletions, protects maintenance, and can be taken back. See
//!   [`time`](crate::time).
//! - All texts of operators and owners pass [`plain::check`](crate::base::plain::check).
//! - Members declare services, and supers check them with the component in a fourth slot. See [`checks`](crate::checks).
//! - Claims, transfers, owners' requests and records with a fee need their authors' signatures. See [`signed`](crate::signed).
//! - A network can be closed, and keys can be expelled. An open one also limits each /48. See
//!   [`admission`](crate::members::admission).
//! - Operators can have [`names`](crate::operator::names) and roles, members an owner [`key`](crate::members::owner::key),
//!   and policies can need [`approval`](crate::policies::approval).
//! - Members can have a payout address, and operators close [`payout`](crate::points::payout)s.
//! - The limits of reasons and objections count characters instead of bytes.
//! - Supers report coarser times, and history stores settlements as columns.
//! - The change log tells a rollback from an activation. The record of a round counts the banned members.
//!
//! From level 6 on:
//!
//! - A failed check is excused if other services show its cause too.
//! - Other [`changes`](crate::policies::approval::changes) than policies can need approvals. A removed key keeps its owner, and
//!   a token ends with the token that created it.
//! - A [`payout`](crate::points::payout) has a price, a cut-off and returns, and its minimum applies per address. Points
//!   wait for it after their member has left.
//! - A round counts the members that have [`left`](crate::RoundRecord::left), and history sums up presence by day.
//! - History has the [`past`](crate::members::owner::past) owners of members.
//! - A [`restore`](crate::supers::restore) applies later decisions again, and stops payouts until it is confirmed.
//! - The [`pool`](crate::checks::pool) has its own rule, and reports name the addresses that checks tried.
//! - A member that was not seen since an outage of the supers leaves the queue without a strike. See
//!   [`goodbye`](crate::members::goodbye). Reports name the members that a super rejected.
//!
//! From level 7 on:
//!
//! - Members and the records of rounds have the [`facts`](crate::round::facts) of each round.
//! - One function decides [`blame`](crate::round::blame), and reports have its excuses. A failed check counts although
//!   another super has no result. The guard has no cause `checks`.
//! - A [`common_cause`](crate::checks::common_cause) is a change in most services.
//! - Members that are behind together stay in the [`pool`](crate::checks::pool), and every failure of a member's own
//!   is [damped](crate::checks::damping).
//! - A member that a restore or an outage removed from the queue loses uptime after a grace period.
//! - Members can come from a [`list`](crate::members::list), and have [`labels`](crate::members::labels). An endpoint has a scheme,
//!   and approved ones may share an address. The state has the address at which a name passed, and the texts of the first page.
//! - A request to close a payout stores its rows, and the close pays those. With a cut-off, a preview's digest is that of its rows.
//! - The report of a restore is whole, and stays after its confirmation. See [`attachment`](crate::machine::attachment).
//!
//! From level 8 on:
//!
//! - Policies can request the members' labels, owners, response times and time [`away`](crate::members::away).
//!   A member's tag covers its labels, and a sync logs each change of a label that a policy reads.
//! - A policy's [`ban`](crate::settlement::ban) of a listed member has its length, and ends with a fresh start.
//! - A batch has facts about its records' authors if the signing policy reads them, and the state counts each author's
//!   records of the day.
//! - The leader renews the [`attempts`](crate::records::attempts) that a validator has lost, and one operation retries all batches.
//! - Each super reports its config file, and the state decides which edits apply.
//! - A check's request can have a placeholder for the supers' secret.
//! - A [`spot`](crate::checks::spot) check changes the pool between rounds.
//! - The state has the time of the last [`backup`](crate::supers::backup).
//! - Members have [`outages`](crate::members::outages), and one that is surely down stays so in a suspect round.
//! - A [sync](crate::members::list::apply) and the return of a payout are one command each. `apply` tests whether a config
//!   file may add a validator.
//! - A restore merges the balances of the backup and the surviving files. See [`branches`](crate::supers::restore::branches).
//! - A weight can be 0, a claimed member can change its path, and a listed one loses no uptime before it is queued.
//! - A doubt about a super's [`link`](crate::round::link) excuses pings and checks, and an answer clears strikes in any round.

use alloc::string::ToString;
use core::fmt;

use minicbor::data::Type;
use minicbor::{Decode, Decoder, Encode, Encoder, decode, encode};

use crate::policies::decide::Slot;
use crate::{ChangeLogEntry, ChangeSubject, Effects, Rejection, Reply, State};

/// A feature level. Rows and commands from before feature levels existed have level 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The first level after release 0.1.0.
    pub const ONE: Self = Self(1);
    /// The first level after release 0.2.0.
    pub const TWO: Self = Self(2);
    /// The first level after release 0.3.0.
    pub const THREE: Self = Self(3);
    /// The first level after release 0.4.0.
    pub const FOUR: Self = Self(4);
    /// The first level after release 0.5.0.
    pub const FIVE: Self = Self(5);
    /// The first level after release 0.6.0.
    pub const SIX: Self = Self(6);
    /// The first level after release 0.7.0.
    pub const SEVEN: Self = Self(7);
    /// The first level after release 0.8.0.
    pub const EIGHT: Self = Self(8);
    /// The highest level that this release supports.
    pub const NEWEST: Self = Self::EIGHT;
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

// Level 0 is encoded as an absent field, so rows and commands of level 0 keep the bytes from before levels existed.
impl<C> Encode<C> for FeatureLevel {
    fn encode<W: encode::Write>(&self, e: &mut Encoder<W>, _: &mut C) -> Result<(), encode::Error<W::Error>> {
        e.u32(self.0)?.ok()
    }

    fn is_nil(&self) -> bool {
        self.0 == 0
    }
}

impl<'b, C> Decode<'b, C> for FeatureLevel {
    fn decode(d: &mut Decoder<'b>, _: &mut C) -> Result<Self, decode::Error> {
        if d.datatype()? == Type::Null {
            d.null()?;
            return Ok(Self(0));
        }
        d.u32().map(Self)
    }

    fn nil() -> Option<Self> {
        Some(Self(0))
    }
}

impl Slot {
    /// The feature level from which all supers know the slot. Below it, no command may name the slot: a super of an earlier
    /// release could not decode that command.
    pub const fn level(self) -> FeatureLevel {
        match self {
            Self::Reward | Self::Ban | Self::Signing => FeatureLevel(0),
            Self::Check => FeatureLevel::FIVE,
        }
    }
}

impl State {
    /// Whether the cluster has reached a feature level.
    pub fn has_level(&self, level: FeatureLevel) -> bool {
        self.meta.level >= level
    }

    /// Refuses a request below a feature level.
    pub(crate) fn require_level(&self, level: FeatureLevel) -> Result<(), Rejection> {
        if self.has_level(level) {
            return Ok(());
        }
        Err(Rejection::Malformed { what: alloc::format!("the request: it needs feature level {level}") })
    }

    /// Raises the feature level. Does nothing if the cluster has reached it already.
    pub(crate) fn raise_level(
        &mut self,
        level: FeatureLevel,
        now_ms: u64,
        fx: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(now_ms);
        if level > self.meta.level {
            let from = core::mem::replace(&mut self.meta.level, level);
            if from < FeatureLevel::ONE {
                // Below level 1, the config file of a group's only super always applied.
                self.meta.file_owner = self.only_super();
            }
            self.restart_high_sequences(from, fx);
            self.upgrade_checks(from, fx);
            let change = ChangeLogEntry::new(ChangeSubject::FeatureLevel, from.to_string(), level.to_string());
            fx.add_change(ChangeLogEntry { now_ms, ..change });
        }
        Ok(Reply::Done)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scripts::world::World;
    use crate::{Command, Meta, RaiseLevel, Settings};

    #[test]
    fn level_0_has_the_bytes_of_rows_without_levels() {
        let meta = Meta::default();
        let zero = minicbor::to_vec(&meta).unwrap();
        let one = minicbor::to_vec(Meta { level: FeatureLevel::ONE, ..meta.clone() }).unwrap();
        assert_eq!((&zero[..2], &one[..2]), (&[0x98, 28][..], &[0x98, 29][..]), "lists of 28 and 29 fields");
        assert_eq!(decode::<Meta>(&zero).unwrap(), meta);
        assert_eq!(decode::<Meta>(&one).unwrap().level, FeatureLevel::ONE);
    }

    #[test]
    fn a_level_never_falls() {
        let mut world = World::at_level(FeatureLevel(0), Settings::default(), &[]);
        let raise = |level| Command::RaiseLevel(RaiseLevel { level: FeatureLevel(level), now_ms: 0 });
        for (level, expected) in [(2, 2), (1, 2), (2, 2), (3, 3)] {
            world.apply(raise(level)).reply.unwrap();
            assert_eq!(world.state.meta.level, FeatureLevel(expected));
        }
        assert!(raise(1).is_leader_only(), "no other super may submit it");
    }
}
