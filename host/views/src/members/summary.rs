//! Counts over all members.

use api::members::{HeldMember, MemberCounts};
use api::status::MembersByActivity;
use kernel::model::members::{AdmissionError, Member, QueueState};
use kernel::model::rounds::{Condition, Presence};
use kernel::{NodeId, State};

/// Most members in a summary, and in a sentence.
const LISTED_HELD_MEMBERS: usize = 100;

/// The held members that a summary lists.
pub fn first_held_members(state: &State) -> Vec<HeldMember> {
    let held = state.held_members().into_iter().take(LISTED_HELD_MEMBERS);
    held.map(|(node, member)| HeldMember {
        node: node.into(),
        name: api::json::non_empty(&member.profile.name),
        strikes: member.hot.strikes,
    })
    .collect()
}

/// Counts a member, and returns its word in `shown_standings`.
pub fn count_member(counts: &mut MemberCounts, node: &NodeId, member: &Member, state: &State) -> &'static str {
    counts.total += 1;
    if state.check_key(node) == Err(AdmissionError::Expelled) {
        counts.expelled += 1;
        return "expelled";
    }
    if member.retirement().is_some() {
        counts.retired += 1;
        return "retired";
    }

    let count = if member.is_banned(state.rounds.settled) {
        &mut counts.banned
    } else {
        match (member.hot.queue_state, member.hot.presence) {
            (QueueState::Out, _) if state.enters_from_list(node, member) => &mut counts.unknown,
            (QueueState::Out, _) => &mut counts.left,
            (QueueState::OutOutdated, _) => &mut counts.outdated,
            (QueueState::Entering, _) | (_, Presence::Unknown) => &mut counts.unknown,
            (_, Presence::Up) => &mut counts.up,
            (_, Presence::Down) => &mut counts.down,
        }
    };
    *count += 1;

    member.standing_in_force(state.rounds.settled).name()
}

/// Counts a member.
pub fn count_activity(activity: &mut MembersByActivity, node: &NodeId, member: &Member, state: &State) {
    if !state.may_return(node, member) {
        return;
    }

    let condition = state.facts_of(member).condition;
    if state.is_active(node, member, condition, state.rounds.settled_ms) {
        activity.active.add(condition, 1);
        activity.up_in_window += u64::from(condition == Condition::Up && state.expects_maintenance(member, 1));
    } else {
        activity.inactive.add(condition, 1);
    }
}
