//! Removal of members by an operator. The cluster removes members that left long ago by itself, see
//! [`queue`](super::queue). An operator need not wait for that.
//!
//! Invariants: no member of the queue is removed, no points are lost, no ban or suspension gets shorter, and no claim
//! is paid twice.

use super::queue::is_expelled_server;
use crate::base::limits::{REMOVED_MEMBERS, STORED_QUEUES};
use crate::model::members::Member;
use crate::model::points::Account;
use crate::{
    ChangeSubject, Decision, Effects, Feature, LedgerLine, LineKind, NodeId, Points, Rejection, Reply, RoundId,
    Standing, State,
};

/// A settlement in flight may still name a member that has just left. After this number of rounds, none does.
pub(super) const MIN_ROUNDS_ABSENT: u64 = STORED_QUEUES as u64;

impl State {
    /// Why a member cannot be removed; `None` if it can.
    pub fn removal_obstacle(&self, member: &Member) -> Option<String> {
        let hot = &member.hot;
        let settled = self.rounds.settled;
        if member.is_on_list() {
            return Some("it is on a list: take its row out, and sync the list first".into());
        }
        let wallet = self.members.numbers.get(&member.profile.number).and_then(|node| self.ledger.wallets.get(node));
        if self.has(Feature::SafeDefaults) && is_expelled_server(member, wallet) {
            return Some("it is expelled, and its server could return under another id: admit it first".into());
        }
        // Its id could otherwise be listed again at once, and get another owner.
        if member.is_claimed() && member.retirement().is_none() && !self.stays_only_for_points(member) {
            return Some("an owner has claimed it: it is forgotten after `guardrails.forget_days`".into());
        }
        if !hot.queue_state.is_out() {
            return Some("it is in the queue: stop the node first".into());
        }

        if let Some(ban) = member.active_ban(settled) {
            return Some(format!("it is banned through round {}: lift the ban first", ban.until));
        }
        // A removed member returns in good standing.
        if hot.standing == Standing::Suspended && (hot.until == RoundId(0) || hot.until > settled) {
            return Some("it is suspended: lift the suspension first".into());
        }
        if hot.pending_ban.is_some() {
            return Some("its ban is postponed: lift the ban first".into());
        }

        if hot.earned != Points::ZERO && !self.has(Feature::RemovalToWallet) {
            return Some(format!("it has earned {} points and not claimed them", hot.earned));
        }
        if self.payout_wait().holds(member, settled) {
            let is_expelled =
                self.members.numbers.get(&member.profile.number).is_some_and(|node| self.check_key(node).is_err());
            let remedy = match self.accepted_address(member) {
                None => "its owner must set a payout address, or claim them",
                Some(_) if is_expelled && self.has(Feature::ReadmissionForPayout) => "admit it again, then close one",
                Some(_) => "close one first",
            };
            return Some(format!("its {} points wait for a payout: {remedy}", hot.earned));
        }

        if member.profile.claim.as_ref().is_some_and(|claim| claim.expires_ms > self.clock.confirmed_ms()) {
            return Some("its last claim can still be repeated: retry in a day".into());
        }
        if member.has_unexpired_request(self.clock.confirmed_ms()) {
            return Some("a signed request of its owner has not expired yet: retry later, at most a day".into());
        }

        let rounds_absent = member.rounds_absent(settled);
        if rounds_absent >= MIN_ROUNDS_ABSENT {
            return None;
        }
        Some(format!("it has left only now: retry after round {}", settled.plus(MIN_ROUNDS_ABSENT - rounds_absent)))
    }

    /// Whether the member has earned points, and has been absent for longer than `guardrails.forget_days`.
    fn stays_only_for_points(&self, member: &Member) -> bool {
        let settings = &self.settings.active;
        self.has(Feature::SafeDefaults)
            && member.hot.earned > Points::ZERO
            && member.rounds_absent(self.rounds.settled) > settings.rounds_in_days(settings.forget_days)
    }

    /// The members that can be removed, and could have joined again in the last `days` days but did not. In ascending
    /// order of key.
    pub fn absent_members(&self, days: u64) -> impl Iterator<Item = NodeId> + '_ {
        let rounds = if days == 0 { 0 } else { self.settings.active.rounds_in_days(days) };
        let is_absent = move |member: &Member| member.rounds_absent(self.rounds.settled) >= rounds;
        let absent = self.members.iter().filter(move |(_, member)| is_absent(member));
        absent.filter(move |(_, member)| self.removal_obstacle(member).is_none()).map(|(node, _)| *node)
    }

    /// Removes one member.
    pub(crate) fn remove_member(
        &mut self,
        node: NodeId,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let member = self.members.get(&node).ok_or_else(|| self.no_member(&node))?;
        if let Some(why) = self.removal_obstacle(member) {
            return Err(Rejection::NotRemovable { why });
        }
        let from = describe_absence(member, self.rounds.settled);
        self.forget_member(node, effects);
        decision.log_change(ChangeSubject::Removal(node), from, "removed".into(), effects);
        Ok(Reply::Changed { count: 1 })
    }

    /// Removes the members that were absent for a number of days, but not more than [`REMOVED_MEMBERS`].
    pub(crate) fn remove_absent_members(
        &mut self,
        days: u64,
        decision: Decision<'_>,
        effects: &mut Effects,
    ) -> Result<Reply, Rejection> {
        let nodes: Vec<NodeId> = self.absent_members(days).take(REMOVED_MEMBERS).collect();
        for node in &nodes {
            self.forget_member(*node, effects);
        }

        let count = nodes.len() as u64;
        if count > 0 {
            let absent = match days {
                0 => "absent".into(),
                1 => "absent for 1 day".into(),
                _ => format!("absent for {days} days"),
            };
            decision.log_change(ChangeSubject::RemovalOfAbsent(count), absent, format!("{count} removed"), effects);
        }
        Ok(Reply::Changed { count })
    }

    /// Moves all earned points of a member to the wallet of its owner, or else its own, without a fee.
    pub(crate) fn claim_earned(&mut self, node: NodeId, reason: &str, effects: &mut Effects) {
        let Some(member) = self.members.get_mut(&node).filter(|member| member.hot.earned > Points::ZERO) else {
            return;
        };
        let points = member.hot.earned;
        let owner = member.owner_key().unwrap_or(node);
        self.ledger.claim(&mut member.hot, owner, points, Points::ZERO);

        let from = Account::Earned(node);
        let to = Account::Wallet(owner);
        let line = self.ledger_line(LineKind::Claim, from, to, points, self.clock.stamp_ms);
        effects.add_line(LedgerLine { reason: reason.into(), ..line });
    }

    /// Moves the points and the retirement of a member to its wallet, before the member is removed.
    pub(crate) fn move_to_wallet(&mut self, node: NodeId, effects: &mut Effects) {
        self.claim_earned(node, "the node was removed", effects);
        self.remember_owner(node);
        let Some(retirement) = self.members.get(&node).and_then(Member::retirement) else { return };
        self.ledger.note_retirement(node, retirement.time_ms, self.clock.stamp_ms);
    }
}

fn describe_absence(member: &Member, settled: RoundId) -> String {
    format!("{}, absent for {} rounds", member.hot.standing, member.rounds_absent(settled))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::members::{Hot, PendingBan};
    use crate::transcripts::world::{SimulatedRound, World, node};
    use crate::{Command, Leave, Operation, RowWrite, Settings};

    #[test]
    fn the_rows_of_a_removed_member_are_deleted() {
        let mut world = World::create(Settings::default(), &["strikes"]);
        let join = world.join("A");
        world.apply(Command::Join(join));
        world.settle(&SimulatedRound::default());
        world.apply(Command::Leave(Leave { node: node("A"), now_ms: world.now_ms }));
        for _ in 0..=MIN_ROUNDS_ABSENT {
            world.settle(&SimulatedRound::default());
        }
        assert_eq!(world.state.absent_members(0).collect::<Vec<_>>(), [node("A")]);

        let removed = world.operate("gone", Operation::RemoveMember(node("A")));
        assert_eq!(removed.reply, Ok(Reply::Changed { count: 1 }));
        assert!(removed.writes.contains(&RowWrite::Profile(node("A"), None)));
        assert!(world.state.members.is_empty() && world.state.members.numbers.is_empty());
    }

    #[test]
    fn a_removal_does_not_end_a_suspension_or_a_postponed_ban() {
        let mut world = World::create(Settings::default(), &[]);
        let join = world.join("A");
        world.apply(Command::Join(join));
        world.settle(&SimulatedRound::default());
        world.apply(Command::Leave(Leave { node: node("A"), now_ms: world.now_ms }));
        for _ in 0..=MIN_ROUNDS_ABSENT {
            world.settle(&SimulatedRound::default());
        }

        let absent = &world.state.members[&node("A")];
        let obstacle = |hot: Hot| world.state.removal_obstacle(&Member { hot: hot.into(), ..absent.clone() });
        assert_eq!(obstacle((*absent.hot).clone()), None);
        let suspended = |until| Hot { standing: Standing::Suspended, until: RoundId(until), ..(*absent.hot).clone() };
        for until in [0, 100] {
            assert_eq!(obstacle(suspended(until)).unwrap(), "it is suspended: lift the suspension first");
        }
        assert_eq!(obstacle(suspended(1)), None, "the suspension is over");

        let pending_ban = Some(PendingBan { rounds: 9, reason: 1 });
        let postponed = Hot { pending_ban, ..(*absent.hot).clone() };
        assert_eq!(obstacle(postponed).unwrap(), "its ban is postponed: lift the ban first");
    }
}
