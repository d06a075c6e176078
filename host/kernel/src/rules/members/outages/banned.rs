//! Whether a follower that was banned for its silence runs again.
//!
//! No super pings a banned follower, so only its refused hellos show that. Some of them go through the log, so that all
//! supers say the same. Only people read the result.

use crate::model::members::outages::BannedHello;
use crate::model::members::{Absence, Member};
use crate::{Feature, NodeId, Reply, State};

/// Least number of rounds between two logged hellos of a member.
const PAUSE_ROUNDS: u64 = 10;
/// Least time between them, ms. With short rounds, a follower needs several for one retry.
const PAUSE_MS: u64 = 10_000;
/// The same for each member of the cluster, ms. This limits all repeated hellos to ten a second.
const PAUSE_PER_MEMBER_MS: u64 = 100;
/// A follower that was running when its ban began retries within this number of rounds.
const FIRST_RETRY_ROUNDS: u64 = 4;

impl State {
    /// Whether a follower has come back during its ban, keeps trying to connect, and has had no ping since.
    pub fn runs_again(&self, member: &Member) -> bool {
        self.recent_banned_hello(member).is_some_and(|hello| hello.is_return)
    }

    /// Whether a hello that was refused for a ban must go through the log.
    pub fn should_log_banned_hello(&self, node: &NodeId) -> bool {
        let Some(member) = self.members.get(node) else { return false };
        let settled = self.rounds.settled;

        let is_banned = member.active_ban(settled).is_some() && member.hot.queue_state.is_out();
        // A hello does not show that a service passes its checks again.
        let was_silent =
            member.lasting_outage().is_some_and(|outage| outage.cause != crate::model::members::OutageCause::Banned)
                && !member.lacks_service();
        let is_due = self
            .recent_banned_hello(member)
            .is_none_or(|hello| settled.since(hello.round) >= self.hello_pause_rounds());
        self.has(Feature::LoneBans) && is_banned && was_silent && is_due
    }

    pub(crate) fn note_banned_hello(&mut self, node: NodeId) -> Reply {
        // Another super may have reported the same attempt.
        let Some(member) = self.members.get(&node).filter(|_| self.should_log_banned_hello(&node)) else {
            return Reply::Done;
        };

        let round = self.rounds.settled;
        let is_return = match self.recent_banned_hello(member) {
            Some(earlier) => earlier.is_return,
            None => member.hot.absence == Absence::Counted || round.since(member.hot.left_at) > FIRST_RETRY_ROUNDS,
        };

        if let Some(member) = self.members.get_mut(&node)
            && let Some(outages) = &mut member.profile.outages
        {
            outages.banned_hello = Some(BannedHello { round, is_return });
        }
        Reply::Done
    }

    fn recent_banned_hello(&self, member: &Member) -> Option<BannedHello> {
        let hello = member.profile.open_outages()?.banned_hello;
        hello.filter(|hello| self.rounds.settled.since(hello.round) <= 2 * self.hello_pause_rounds())
    }

    fn hello_pause_rounds(&self) -> u64 {
        let pause_ms = PAUSE_MS.max(self.members.len() as u64 * PAUSE_PER_MEMBER_MS);
        PAUSE_ROUNDS.max(pause_ms / self.settings.active.interval_ms.max(1))
    }
}
