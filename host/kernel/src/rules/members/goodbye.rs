//! What a goodbye does, how a super answers it, and what becomes of a member whose goodbye no super could take. See
//! `protocol.md#goodbye`.
//!
//! During an outage of the supers, a member that stops properly looks like one that crashes. So a member that no super
//! has pinged since an outage leaves the queue without a strike, in the first round in which its absence would count.

use crate::base::limits::{GOODBYE_WAIT_MS, GOODBYE_WINDOW_MS, GOODBYES};
use crate::model::members::{Absence, Hot, Profile, QueueState};
use crate::model::rounds::{Report, bit};
use crate::{Feature, Leave, NodeId, Rejection, Reply, State};

/// The cluster's answer to a goodbye.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum GoodbyeAnswer {
    /// The node is leaving the queue, or is out of it.
    Accepted,
    /// The member has used up its goodbyes, so it stays in the queue.
    OverLimit,
}

impl GoodbyeAnswer {
    /// The answer after a [`Leave`] was committed.
    pub const fn of(reply: &Result<Reply, Rejection>) -> Self {
        if matches!(reply, Err(Rejection::SlowDown)) { Self::OverLimit } else { Self::Accepted }
    }
}

impl State {
    /// The answer to a goodbye that would change nothing; `None` if a [`Leave`] must be committed.
    pub fn answer_goodbye(&self, node: &NodeId, now_ms: u64) -> Option<GoodbyeAnswer> {
        match self.members.get(node).filter(|_| self.can_leave(node)) {
            None => Some(GoodbyeAnswer::Accepted),
            Some(member) if member.profile.is_over_goodbye_limit(now_ms) => Some(GoodbyeAnswer::OverLimit),
            Some(_) => None,
        }
    }

    /// Whether a goodbye of this key has an effect. It has none if the member is already leaving or out of the queue.
    pub fn can_leave(&self, node: &NodeId) -> bool {
        let queue_state = self.members.get(node).map(|member| member.hot.queue_state);
        matches!(queue_state, Some(QueueState::Queued | QueueState::Entering))
    }

    pub(crate) fn leave(&mut self, leave: &Leave) -> Result<Reply, Rejection> {
        let now_ms = self.advance_time(leave.now_ms);
        let can_leave = self.can_leave(&leave.node);
        let member = self.members.get_mut(&leave.node).ok_or(Rejection::UnknownNode)?;
        // A member with an outdated version is not paid, and its goodbye must not change that.
        if !can_leave {
            return Ok(Reply::Done);
        }

        member.profile.count_goodbye(now_ms)?;
        if member.hot.queue_state == QueueState::Entering {
            member.hot.queue_state = QueueState::Out;
            member.hot.left_at = self.rounds.settled;
            self.release_join(&leave.node);
        } else {
            member.hot.queue_state = QueueState::Leaving;
        }

        Ok(Reply::Done)
    }
}

impl Profile {
    fn is_over_goodbye_limit(&self, now_ms: u64) -> bool {
        self.goodbyes.iter().filter(|at| now_ms.saturating_sub(**at) < GOODBYE_WINDOW_MS).count() >= GOODBYES
    }

    /// Counts a goodbye. Fails if the key has used up its goodbyes for the day.
    pub(super) fn count_goodbye(&mut self, now_ms: u64) -> Result<(), Rejection> {
        if self.is_over_goodbye_limit(now_ms) {
            return Err(Rejection::SlowDown);
        }
        self.goodbyes.retain(|at| now_ms.saturating_sub(*at) < GOODBYE_WINDOW_MS);
        self.goodbyes.push(now_ms);
        Ok(())
    }
}

/// A round in which no majority of the supers worked throughout, so that a goodbye may have been lost.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SuperOutage {
    /// One bit for each seat that has opened for followers again. Its pings were sent after the outage.
    reopened: u8,
}

impl SuperOutage {
    /// `state` must have the seats from before the report's round.
    pub(crate) fn of(report: &Report, state: &State) -> Option<Self> {
        let mut seats = 0;
        let mut steady = 0;
        let mut reopened = 0;
        let mut is_new = false;
        // A super that has never reported had no followers.
        for row in state.group.seats.iter().filter(|row| row.open_since_ms != 0) {
            let Some(seat) = report.seats.iter().find(|seat| seat.seat == row.seat) else { continue };
            let has_reopened = seat.open_since_ms != row.open_since_ms;
            // A goodbye outlasts a shorter pause.
            let is_steady = seat.reported && !has_reopened && seat.lag_ms < GOODBYE_WAIT_MS / 2;

            seats += 1;
            steady += u32::from(is_steady);
            reopened |= if has_reopened { bit(seat.seat) } else { 0 };
            is_new |= !is_steady && (seat.reported || row.reported);
        }

        if state.settings.level.has(Feature::LeaveAfterOutage) && is_new && steady * 2 <= seats {
            Some(Self { reopened })
        } else {
            None
        }
    }
}

impl Hot {
    /// Makes the member leave the queue without a strike, because an outage may have lost its goodbye.
    pub(crate) fn leave_after_outage(&mut self) {
        if self.queue_state == QueueState::Queued {
            self.queue_state = QueueState::Leaving;
            self.absence = Absence::RemovedBySupers;
        }
    }

    /// Tracks whether the member was seen since an outage. Call this after the round's observations are stored.
    /// `pinged` has one bit for each seat.
    pub(crate) fn note_outage(&mut self, outage: Option<SuperOutage>, pinged: u8) {
        self.is_unseen_since_outage = match outage {
            // The member was gone before the outage.
            _ if self.absence == Absence::Counted => false,
            Some(outage) => pinged & outage.reopened == 0,
            None => self.is_unseen_since_outage && pinged == 0,
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::rounds::{Exception, Presence, SeatReport, fact};
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{Command, FeatureLevel, RowWrite, Settings};

    /// A cluster with the member A, whose super has reported.
    fn cluster() -> World {
        cluster_at(FeatureLevel::NEWEST)
    }

    fn cluster_at(level: FeatureLevel) -> World {
        let mut world = World::at_level(level, Settings::default(), &["flat", "strikes"]);
        world.apply(Command::Join(world.join("A")));
        world.settle(&SimulatedRound::default());
        settle(&mut world, Presence::Up, 1);
        world
    }

    /// Settles a round in which A is absent unless it is up. Returns its exceptions.
    fn settle(world: &mut World, presence: Presence, open_since_ms: u64) -> Vec<Exception> {
        let having = |wanted| (presence == wanted).then(|| node("A")).into_iter().collect();
        let down = having(Presence::Down);
        let unknown = having(Presence::Unknown);
        let mut settle = world.settlement(&SimulatedRound { down, unknown, ..SimulatedRound::default() });
        let report = &mut settle.report;
        let is_up = presence == Presence::Up;
        (report.pinged, report.facts) = (vec![is_up.into()], vec![if is_up { 0 } else { fact::ABSENT }]);
        report.seats = vec![SeatReport { open_since_ms, ..SeatReport::flawless(Vec::new()) }];

        let writes = world.apply(Command::Settle(Box::new(settle))).writes;
        let record =
            writes.into_iter().find_map(|write| if let RowWrite::Round(row) = write { Some(row) } else { None });
        record.unwrap().exceptions.into_iter().flatten().map(|(_, exception)| exception).collect()
    }

    #[test]
    fn a_member_is_unseen_from_an_outage_until_its_next_ping() {
        use Presence::{Down, Unknown, Up};
        for (rounds, is_unseen) in [
            ([(Unknown, 2), (Unknown, 2)], true),
            ([(Unknown, 1), (Unknown, 1)], false),
            ([(Unknown, 2), (Up, 2)], false),
            ([(Up, 2), (Unknown, 2)], false),
            ([(Down, 1), (Unknown, 2)], false),
        ] {
            let mut world = cluster();
            for (presence, open_since_ms) in rounds {
                settle(&mut world, presence, open_since_ms);
            }
            assert_eq!(world.state.members[&node("A")].hot.is_unseen_since_outage, is_unseen, "{rounds:?}");
        }
    }

    /// At later levels, the merge gives this excuse, and not the settlement.
    #[test]
    fn at_level_6_only_a_member_that_was_not_seen_since_an_outage_leaves_without_a_strike() {
        use Presence::{Down, Unknown, Up};
        for (level, rounds, leaves) in [
            (FeatureLevel::SIX, &[(Unknown, 2), (Unknown, 2)][..], true),
            (FeatureLevel::FIVE, &[(Unknown, 2), (Unknown, 2)], false),
            (FeatureLevel::SIX, &[(Unknown, 1), (Unknown, 1)], false),
            (FeatureLevel::SIX, &[(Unknown, 2), (Up, 2)], false),
            (FeatureLevel::SIX, &[(Up, 2), (Unknown, 2)], false),
            (FeatureLevel::SIX, &[(Down, 1), (Unknown, 2)], false),
        ] {
            let mut world = cluster_at(level);
            for (presence, open_since_ms) in rounds {
                settle(&mut world, *presence, *open_since_ms);
            }

            let exceptions = settle(&mut world, Down, rounds[1].1);
            let hot = &world.state.members[&node("A")].hot;
            let seen = (hot.queue_state.is_out(), hot.strikes == 0, exceptions.contains(&Exception::Outage));
            assert_eq!(seen, (leaves, leaves, leaves), "{level:?} {rounds:?}");
        }
    }

    #[test]
    fn the_failure_of_a_minority_is_no_outage() {
        let mut state = cluster().state;
        let seats = || (0..3).map(crate::Seat);
        state.group.for_test().seats =
            seats().map(|seat| crate::model::rounds::SeatRow { seat, ..state.group.seats[0].clone() }).collect();
        for failed in 0..=3 {
            let of =
                |seat: crate::Seat| SeatReport { seat, reported: seat.0 >= failed, ..SeatReport::flawless(Vec::new()) };
            let report = Report { seats: seats().map(of).collect(), ..Report::default() };
            assert_eq!(SuperOutage::of(&report, &state).is_some(), failed >= 2);
        }
    }

    #[test]
    fn a_goodbye_over_the_limit_is_answered_as_such_and_a_repeated_one_counts_once() {
        let mut world = cluster();
        let node = node("A");
        for _ in 0..GOODBYES {
            assert_eq!(world.state.answer_goodbye(&node, world.now_ms), None);
            for _ in 0..2 {
                let reply = world.apply(Command::Leave(Leave { node, now_ms: world.now_ms })).reply;
                assert_eq!(GoodbyeAnswer::of(&reply), GoodbyeAnswer::Accepted);
            }
            assert_eq!(world.state.answer_goodbye(&node, world.now_ms), Some(GoodbyeAnswer::Accepted));
            world.apply(Command::Join(world.join("A"))).reply.unwrap();
            settle(&mut world, Presence::Up, 1);
        }

        assert_eq!(world.state.answer_goodbye(&node, world.now_ms), Some(GoodbyeAnswer::OverLimit));
        let reply = world.apply(Command::Leave(Leave { node, now_ms: world.now_ms })).reply;
        assert_eq!(GoodbyeAnswer::of(&reply), GoodbyeAnswer::OverLimit);
    }
}
