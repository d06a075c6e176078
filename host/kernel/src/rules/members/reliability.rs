//! The uptime and the failures of each member over the last month. See `protocol.md#uptime`.
//!
//! A large cluster stores only about a day of rounds, so the state has a summary of its own. Each member's [`Tally`]
//! counts the rounds of the current hour. The first settlement of the next hour moves it into the member's [`Past`](crate::model::members::Past),
//! which is stored only then. The [`Calendar`] counts the rounds of the cluster.
//!
//! All sums are *weights*. A round weighs its length in ms, or 1 before [`Feature::SafeDefaults`].
//!
//! Invariant: no decision depends on this data, and policies do not see it.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::base::limits::{BLOCK_MEMBERS, CLOCK_STEADY_MS};
use crate::model::members::reliability::{DAY_HOURS, HOUR_MS, Tally};
use crate::model::members::{Absence, Calendar, Member, QueueState, Uptime};
use crate::model::rounds::Presence;
use crate::model::time::Jump;
use crate::{Feature, FeatureLevel, RoundId, RoundRecord, Standing, State};

mod conversion;
mod read;

pub use conversion::assumed_length_ms;
pub use read::{Chances, NoForecast};

/// How a trusted round counts for a member.
///
/// A member outside of the queue is down if it is free to connect. Otherwise a dead node would keep the uptime that it
/// had when it was banned. A retired member is not free to connect.
fn counted_presence(member: &Member, round: RoundId, grace_rounds: u64, level: FeatureLevel) -> Presence {
    let hot = &member.hot;
    match hot.queue_state {
        QueueState::Queued | QueueState::Leaving | QueueState::Outdated => hot.presence,
        QueueState::Entering | QueueState::OutOutdated => Presence::Unknown,
        QueueState::Out => {
            let is_banned = hot.standing == Standing::Banned && round <= hot.until.plus(grace_rounds);
            let is_retired = level.has(Feature::RetiredIsNotDown) && member.retirement().is_some();
            let may_be_reconnecting = hot.absence == Absence::RemovedBySupers
                && (!level.has(Feature::LimitedReconnectGrace) || round <= hot.left_at.plus(grace_rounds));
            // Only a settlement can put a listed member into the queue.
            let waits_for_supers = level.has(Feature::UptimeOnceQueued) && member.is_on_list();
            if is_banned || is_retired || may_be_reconnecting || waits_for_supers {
                Presence::Unknown
            } else {
                Presence::Down
            }
        }
    }
}

impl State {
    /// Counts a round, before its settlement changes the queue.
    pub(crate) fn count_uptime(&mut self, record: &RoundRecord) {
        if !self.has(Feature::Reliability) {
            return;
        }

        let hour = record.now_ms / HOUR_MS;
        let first = || Calendar { start_ms: self.rounds.settled_ms, hour, ..Calendar::default() };
        let mut calendar = self.members.replace_calendar(None).unwrap_or_else(first);
        if self.has(Feature::SafeDefaults) && calendar.weighed_since.is_none() {
            self.weigh_earlier_rounds(&mut calendar);
            calendar.weighed_since = Some(record.round);
        }

        // A jump of days would push real days out of the month. It counts only when it has lasted for a while.
        let is_new_and_far = |jump: &Jump| {
            jump.size_ms > (DAY_HOURS * HOUR_MS).cast_signed()
                && record.now_ms < jump.at_ms.saturating_add(CLOCK_STEADY_MS)
        };
        if hour > calendar.hour && !self.clock.jumps().last().is_some_and(is_new_and_far) {
            self.begin_hour(&mut calendar, hour);
        }

        if !record.guard_result.is_suspect() {
            for member in self.members.values_mut() {
                let presence =
                    counted_presence(member, record.round, self.settings.active.grace_rounds, self.settings.level);
                let tally = member.hot.tally.unwrap_or_default();
                if tally.presence != presence {
                    let (Uptime { up, down }, last_known) = tally.total(calendar.weight);
                    member.hot.tally = Some(Tally { presence, since: calendar.weight, up, down, last_known });
                }
            }
            calendar.weight = calendar.weight.saturating_add(record.length_ms().unwrap_or(1));
        }
        self.members.replace_calendar(Some(calendar));
    }

    /// Moves each member's tally into its past, and drops the past of members that were removed.
    fn begin_hour(&mut self, calendar: &mut Calendar, hour: u64) {
        let mut totals = Vec::with_capacity(self.members.len());
        for member in self.members.values_mut() {
            let Some(tally) = member.hot.tally else { continue };
            totals.push((member.profile.summary().number, tally.total(calendar.weight)));
            let empty = Tally { presence: tally.presence, ..Tally::default() };
            if tally != empty {
                member.hot.tally = Some(empty);
            }
        }
        totals.sort_unstable_by_key(|(number, _)| *number);

        let pasts = self.members.pasts_mut();
        let mut old_blocks: BTreeSet<u32> = pasts.keys().copied().collect();
        for members in totals.chunk_by(|(a, _), (b, _)| a.0 / BLOCK_MEMBERS == b.0 / BLOCK_MEMBERS) {
            let block = members.first().map_or(0, |(number, _)| number.0 / BLOCK_MEMBERS);
            old_blocks.remove(&block);
            let mut old = pasts.remove(&block).map(Arc::unwrap_or_clone).into_iter().flatten().peekable();
            let rows = members.iter().map(|(number, (uptime, presence))| {
                while old.next_if(|(removed, _)| removed < number).is_some() {}
                let mut past = old.next_if(|(old, _)| old == number).map(|(_, past)| past).unwrap_or_default();
                past.add_hour(*uptime, *presence, calendar, hour);
                (*number, past)
            });

            pasts.insert(block, Arc::new(rows.collect()));
        }

        pasts.remove_if(|block, _| old_blocks.contains(block));
        calendar.begin_hour(hour, totals.iter().any(|(_, (_, presence))| *presence == Presence::Up));
    }
}

#[cfg(test)]
mod tests;
