//! The members that this super has refused for capacity, and that answer no other super. They get neither strikes nor
//! points until an operator raises a limit, so they cause the alert `members_refused`.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::view::{Alert, AlertCode};
use kernel::base::format::pluralize;
use kernel::base::limits::FULL_RETRY_ROUNDS;
use kernel::{NodeId, RoundId, State};
use parking_lot::RwLock;

/// A refused member gets this many rounds to answer at another super, before it counts as without a place.
const PLACEMENT_ROUNDS: u64 = 3;

/// Only the super's loop changes this list; any task may read it. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct RefusedMembers(Arc<RwLock<BTreeMap<NodeId, Refusals>>>);

#[derive(Debug)]
struct Refusals {
    /// The last settled round at the first refusal, and at the latest.
    first: RoundId,
    latest: RoundId,
    limit: String,
}

impl Refusals {
    fn has_lasted(&self, state: &State) -> bool {
        state.meta.settled.since(self.first) >= PLACEMENT_ROUNDS
    }
}

impl RefusedMembers {
    /// Records a refusal. `limit` says what is full. Keys of non-members are ignored, because anybody can make any
    /// number of them.
    pub(crate) fn insert(&self, node: NodeId, limit: &str, state: &State) {
        if state.members.contains_key(&node) {
            let (mut all, latest) = (self.0.write(), state.meta.settled);
            let first = all.get(&node).map_or(latest, |before| before.first);
            all.insert(node, Refusals { first, latest, limit: limit.to_owned() });
        }
    }

    pub(crate) fn remove(&self, node: &NodeId) {
        self.0.write().remove(node);
    }

    /// After a settlement: forgets the members that have found a place, or have stopped trying.
    pub(crate) fn update(&self, state: &State) {
        self.0.write().retain(|node, refusals| {
            let has_place = state.members.get(node).is_none_or(|member| member.has_answered());
            let is_trying = state.meta.settled.since(refusals.latest) <= 2 * FULL_RETRY_ROUNDS;
            is_trying && !(has_place && refusals.has_lasted(state))
        });
    }

    /// The limit that keeps a member out.
    pub fn limit(&self, node: &NodeId, state: &State) -> Option<String> {
        let has_answered = state.members.get(node)?.has_answered();
        self.0.read().get(node).filter(|_| !has_answered).map(|refusals| refusals.limit.clone())
    }

    /// The number of members without a place, and the alert about them.
    pub(crate) fn alert(&self, state: &State) -> Option<(usize, Alert)> {
        let all = self.0.read();
        let mut lasting = all.iter().filter(|(_, refusals)| refusals.has_lasted(state));
        let (node, Refusals { limit, .. }) = lasting.next()?;
        let name = state.members.get(node).map(|member| member.profile.name.clone()).filter(|name| !name.is_empty());
        let (name, count) = (name.unwrap_or_else(|| node.to_string()), lasting.count() + 1);
        let members = pluralize(&count, "node finds", "nodes find");
        let summary = format!("{members} no place, such as {name}, which is refused at a limit ({limit})");
        let hint = "for a full super, add one, or raise listen.max_followers and the limit of open files; otherwise \
                    raise guardrails.members or the limits beside it";
        Some((count, AlertCode::MembersRefused.alert(summary, hint)))
    }
}

#[cfg(test)]
mod tests {
    use kernel::members::QueueState;
    use kernel::round::Presence;
    use kernel::{Command, LogIndex, Settings, testing};

    use super::*;

    #[test]
    fn only_a_member_that_keeps_trying_and_answers_nowhere_raises_the_alert() {
        let [founder, placed, unplaced, stranger] = [1, 2, 3, 4].map(|byte| NodeId([byte; 32]));
        let (mut state, refused) = (State::default(), RefusedMembers::default());
        let joins = [(placed, "a"), (unplaced, "b")].map(|(node, name)| Command::Join(testing::join(node, name, 0)));
        let create = testing::create(testing::creation(founder, Settings::default(), 0));
        for (index, command) in
            (1..).zip([create, testing::raise_level(kernel::FeatureLevel::NEWEST, 0)].into_iter().chain(joins))
        {
            state.apply(LogIndex(index), &command).reply.unwrap();
        }
        for node in [placed, unplaced, stranger] {
            refused.insert(node, "the super: 6 followers", &state);
        }
        let hot = &mut state.members.get_mut(&placed).unwrap().hot;
        (hot.queue_state, hot.presence) = (QueueState::Queued, Presence::Up);
        assert!(refused.limit(&placed, &state).is_none() && refused.limit(&unplaced, &state).is_some());
        let mut summary_after = |round| {
            state.meta.settled = RoundId(round);
            refused.update(&state);
            refused.alert(&state).map(|(_, alert)| alert.summary)
        };
        assert_eq!(summary_after(PLACEMENT_ROUNDS - 1), None);
        let summary = "1 node finds no place, such as b, which is refused at a limit (the super: 6 followers)";
        assert_eq!(summary_after(PLACEMENT_ROUNDS).as_deref(), Some(summary));
        assert_eq!(summary_after(2 * FULL_RETRY_ROUNDS + 1), None);
    }
}
