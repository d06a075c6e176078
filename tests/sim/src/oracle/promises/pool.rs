//! A rare failure costs a mirror little traffic. A partial mirror and a flapping port get almost none. These failures
//! are random, so the time in the pool is judged over the whole run.
//!
//! A dead or stale mirror leaves the pool at once. A failure or a change at the origin takes no mirror out of the pool.

use super::{Promise, SettledRound};
use crate::services::ServiceFault;
use crate::world::World;
use crate::{Micros, S};

/// The least time in the pool of the mirrors that fail 2 % of their checks, per cent.
const GOOD_PERCENT: u64 = 85;
/// The most time in the pool of a partial or flapping mirror, per cent. The manual's number is a lower long-run mean.
const BAD_PERCENT: u64 = 10;
/// The pool needs several failures to recognise a flaw, so the time until then does not count.
const WARM_UP_US: Micros = 1_000 * S;

#[derive(Debug, Default)]
pub(super) struct PoolTimes {
    rarely_failing: PoolTime,
    partial: PoolTime,
    flapping: PoolTime,
}

#[derive(Clone, Copy, Debug, Default)]
struct PoolTime {
    rounds: u64,
    rounds_in_pool: u64,
}

impl PoolTime {
    fn percent(self) -> u64 {
        100 * self.rounds_in_pool / self.rounds.max(1)
    }
}

impl World {
    pub(super) fn measure_pool(&mut self, round: &SettledRound<'_>) {
        if !round.is_calm {
            return;
        }

        for at in self.followers.len()..self.member_count() {
            let Some((since_us, flaw)) = self.services.fault_of(at) else { continue };
            let (node, state) = (self.node_of(at), &self.oracle.state);
            let is_mistaken_ban = round.is_mistaken && state.members[&node].hot.standing.is_excluded();
            if is_mistaken_ban || round.opened_us < since_us + WARM_UP_US {
                continue;
            }

            let times = &mut self.oracle.promises.pool;
            let time = match flaw {
                ServiceFault::FailsRarely => &mut times.rarely_failing,
                ServiceFault::LacksFile => &mut times.partial,
                ServiceFault::Flaps => &mut times.flapping,
                ServiceFault::Hangs | ServiceFault::RepliesWrongly | ServiceFault::Refuses | ServiceFault::IsStale => {
                    continue;
                }
            };
            time.rounds += 1;
            time.rounds_in_pool += u64::from(state.pool_entry(&node).is_some());
        }
    }

    pub(super) fn check_broken_mirrors(&mut self, round: &SettledRound<'_>) {
        use ServiceFault::{Hangs, IsStale, Refuses, RepliesWrongly};
        if !round.is_calm || round.record.guard_result.is_suspect() {
            return;
        }

        for at in self.followers.len()..self.member_count() {
            if let Some((since_us, fault @ (Hangs | Refuses | RepliesWrongly | IsStale))) = self.services.fault_of(at)
                && since_us < round.opened_us
            {
                self.count("rounds of broken mirrors");
                if self.oracle.state.pool_entry(&self.node_of(at)).is_some() {
                    let text = format!(
                        "{} has had the fault {fault:?} for a whole round, but is in the pool",
                        self.name_of(at)
                    );
                    self.break_promise(Promise::BrokenMirrorLeavesPool, &text);
                }
            }
        }
    }

    pub(super) fn check_pool_behind_origin(&mut self, round: &SettledRound<'_>) {
        let is_in_pool = |at: &usize| self.oracle.state.pool_entry(&self.node_of(*at)).is_some();
        if round.is_calm {
            let healthy = (0..self.member_count()).filter(|at| self.own_faults[*at].healthy_since_us.is_some());
            self.oracle.promises.pooled = healthy.filter(is_in_pool).collect();
            return;
        }

        // In the round in which the fault begins, it may look like one of the mirrors that are checked last.
        let has_fault = self.services.origin > 0 || self.services.deleted_files > 0;
        if !has_fault || round.opened_us < self.services.last_shared_fault_us {
            return;
        }

        let pooled = &self.oracle.promises.pooled;
        let (before, left) = (pooled.len(), pooled.iter().filter(|at| !is_in_pool(at)).count());
        self.count("rounds with a fault of the origin");
        if left > 0 {
            let cause = match self.services.deleted_files {
                0 => "the origin fails".into(),
                files => format!("the origin has deleted {files} files"),
            };
            self.break_promise(
                Promise::OriginKeepsPool,
                &format!("{cause}, and {left} of {before} mirrors left the pool"),
            );
        }
    }

    pub(super) fn check_pool_times(&mut self) {
        let PoolTimes { rarely_failing, partial, flapping } = self.oracle.promises.pool;
        let describe =
            |who: &str, time: PoolTime| format!("{who} in the pool in {} % of {} rounds", time.percent(), time.rounds);

        self.counts.insert("largest loss of rarely failing mirrors, %", 100 - rarely_failing.percent());
        if rarely_failing.percent() < GOOD_PERCENT {
            let text = describe("the mirrors that fail 2 % of their checks were", rarely_failing);
            self.break_promise(Promise::GoodMirrorsGetTraffic, &text);
        }

        for (who, counter, time) in [
            ("the mirror that lacks a file was", "largest time of a partial mirror in the pool, %", partial),
            ("the flapping port was", "largest time of a flapping port in the pool, %", flapping),
        ] {
            self.counts.insert(counter, time.percent());
            if time.percent() > BAD_PERCENT {
                self.break_promise(Promise::BadMirrorsGetNoTraffic, &describe(who, time));
            }
        }
    }
}
