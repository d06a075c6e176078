//! The nodes that this super refuses, and that answer no other super. Only an operator can end most refusals, so they
//! appear in the log, the status and `explain`. Members without a place, or behind a router that changes ports, also cause
//! the alert `members_refused`. Other keys cause none, because anybody can make any number of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::view::{self, Alert, AlertCode, RefusalView, RefusedNode};
use kernel::base::format::pluralize;
use kernel::base::limits::FULL_RETRY_ROUNDS;
use kernel::members::{HelloRejection, Member};
use kernel::{NodeId, RoundId, Standing, State, is_name};
use parking_lot::RwLock;

use crate::alerts::Attention;

/// A refused member gets this many rounds to answer at another super, before it counts as without a place.
const PLACEMENT_ROUNDS: u64 = 3;
/// A super that has started raises the alert within this many rounds. A member without a place has the longest wait, to
/// which it adds up to a tenth, and its attempt can come just after a settlement.
const NOTICE_ROUNDS: u64 = FULL_RETRY_ROUNDS + FULL_RETRY_ROUNDS.div_ceil(10) + 1 + PLACEMENT_ROUNDS;
/// A follower that waits for an operator tries again within a minute. After this time, it has stopped trying, ms.
const RETRY_MS: u64 = 150_000;
/// Most keys of non-members. This also bounds the lines that they cause in the log.
const STRANGERS: usize = 100;
/// Most nodes that the status names.
const NAMED: usize = 20;

/// Only the super's loop changes this list; any task may read it. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct RefusedMembers(Arc<RwLock<Lists>>);

#[derive(Debug, Default)]
struct Lists {
    members: BTreeMap<NodeId, Refusals>,
    strangers: BTreeMap<NodeId, Refusals>,
}

#[derive(Debug)]
struct Refusals {
    /// The last settled round at the first refusal, and at the latest.
    first: RoundId,
    latest: RoundId,
    name: Option<String>,
    rejection: HelloRejection,
}

/// A rejection in words that fit the operator; `None` if it ends without one, or if the cluster's state shows it.
fn reason(rejection: &HelloRejection) -> Option<String> {
    Some(match rejection {
        HelloRejection::Full { what, .. } => format!("a limit is reached ({what})"),
        HelloRejection::PortMismatch { .. } => "a router changes its source port".into(),
        HelloRejection::PortTaken => "another node connects from the same address and port".into(),
        HelloRejection::Outdated { accept } => format!("its protocol version is not in {accept}"),
        HelloRejection::NotAdmitted(error) => format!("it is not admitted ({})", error.code()),
        HelloRejection::WrongCluster { .. }
        | HelloRejection::Banned { .. }
        | HelloRejection::Busy { .. }
        | HelloRejection::SlowDown { .. }
        | HelloRejection::WrongRole
        | HelloRejection::SameKey { .. }
        | HelloRejection::Malformed { .. }
        | HelloRejection::Retired => return None,
    })
}

fn view_of(rejection: &HelloRejection) -> RefusalView {
    RefusalView { code: rejection.code().into(), reason: reason(rejection).unwrap_or_default() }
}

/// What the operator can do; `None` if the refusal is what the operator has asked for.
const fn cure(rejection: &HelloRejection) -> Option<&'static str> {
    if matches!(rejection, HelloRejection::Full { .. }) {
        Some(
            "for a full super, add one, or raise listen.max_followers and the limit of open files; otherwise raise \
             guardrails.members or the limits beside it",
        )
    } else if breaks_port_rule(rejection) {
        Some("to admit nodes behind such routers, run `pingward cluster set round.require_declared_port false`")
    } else {
        None
    }
}

const fn breaks_port_rule(rejection: &HelloRejection) -> bool {
    matches!(rejection, HelloRejection::PortMismatch { .. } | HelloRejection::PortTaken)
}

impl Refusals {
    fn has_lasted(&self, state: &State) -> bool {
        state.meta.settled.since(self.first) >= PLACEMENT_ROUNDS
    }

    fn is_recent(&self, state: &State) -> bool {
        let rounds = (2 * FULL_RETRY_ROUNDS).max(RETRY_MS / state.meta.settings.interval_ms.max(1));
        state.meta.settled.since(self.latest) <= rounds
    }

    /// Whether the operator has dropped the rule.
    fn is_lifted(&self, state: &State) -> bool {
        breaks_port_rule(&self.rejection) && !state.meta.settings.requires_declared_port()
    }
}

impl RefusedMembers {
    /// Records a refusal, and logs the first one of a node.
    pub(crate) fn insert(&self, node: NodeId, name: &str, rejection: &HelloRejection, state: &State) {
        let Some(reason) = reason(rejection) else { return };

        let mut lists = self.0.write();
        let latest = state.meta.settled;
        let is_member = state.members.contains_key(&node);
        let list = if is_member { &mut lists.members } else { &mut lists.strangers };
        let first = list.get(&node).map(|before| before.first);
        if first.is_none() && !is_member && list.len() >= STRANGERS {
            return;
        }

        let name = is_name(name).then(|| name.to_owned());
        // A full super has a line of its own, because it can refuse thousands.
        if first.is_none() && !matches!(rejection, HelloRejection::Full { .. }) {
            tracing::warn!(%node, name, reason, hint = cure(rejection), "refusing a node");
        }

        list.insert(node, Refusals { first: first.unwrap_or(latest), latest, name, rejection: rejection.clone() });
    }

    pub(crate) fn remove(&self, node: &NodeId) {
        self.0.write().members.remove(node);
    }

    /// After a settlement: forgets the nodes that have found a place, or have stopped trying.
    pub(crate) fn update(&self, state: &State) {
        let mut lists = self.0.write();
        lists.members.retain(|node, refusals| {
            let member = state.members.get(node);
            let has_place = member.is_none_or(Member::has_answered) && refusals.has_lasted(state);
            // A member that is banned for its absence tries again only after the ban.
            let is_banned = member.is_some_and(|member| {
                member.hot.standing == Standing::Banned && member.hot.until >= state.meta.settled
            });
            (refusals.is_recent(state) || is_banned) && !has_place && !refusals.is_lifted(state)
        });

        lists.strangers.retain(|node, refusals| {
            refusals.is_recent(state) && !state.members.contains_key(node) && !refusals.is_lifted(state)
        });
    }

    /// Why a member is kept out.
    pub fn refusal(&self, node: &NodeId, state: &State) -> Option<RefusalView> {
        self.rejection(node, state).as_ref().map(view_of)
    }

    /// The limit that keeps a member out.
    pub fn limit(&self, node: &NodeId, state: &State) -> Option<String> {
        if let HelloRejection::Full { what, .. } = self.rejection(node, state)? { Some(what) } else { None }
    }

    fn rejection(&self, node: &NodeId, state: &State) -> Option<HelloRejection> {
        let has_answered = state.members.get(node)?.has_answered();
        self.0.read().members.get(node).filter(|_| !has_answered).map(|refusals| refusals.rejection.clone())
    }

    /// `None` if no node is refused.
    pub fn view(&self, state: &State) -> Option<view::Refusals> {
        let lists = self.0.read();
        let members =
            lists.members.iter().filter(|(node, _)| !state.members.get(node).is_some_and(Member::has_answered));
        let all = members.chain(&lists.strangers);
        let view = |(node, refusals): (&NodeId, &Refusals)| RefusedNode {
            node: node.to_string(),
            name: refusals.name.clone(),
            member: state.members.contains_key(node),
            refusal: view_of(&refusals.rejection),
        };

        let count = all.clone().count();
        (count > 0).then(|| view::Refusals { count, nodes: all.take(NAMED).map(view).collect() })
    }

    /// Whether each refused member has had the time to try again. A member that answers is not refused.
    pub(crate) const fn is_complete(attention: &Attention, has_silent_follower: bool) -> bool {
        !has_silent_follower || (attention.rounds >= NOTICE_ROUNDS && attention.time.as_millis() >= RETRY_MS as u128)
    }

    /// The number of members that wait for the operator, and the alert about them.
    pub(crate) fn alert(&self, state: &State) -> Option<(usize, Alert)> {
        let lists = self.0.read();
        let lasting = lists.members.iter().filter(|(_, refusals)| refusals.has_lasted(state));
        let mut waiting = lasting.filter_map(|(node, refusals)| Some((node, refusals, cure(&refusals.rejection)?)));
        let (node, Refusals { name, rejection, .. }, hint) = waiting.next()?;

        let name = name.clone().unwrap_or_else(|| node.to_string());
        let count = waiting.count() + 1;
        let summary =
            format!("{} refused, such as {name}: {}", pluralize(&count, "node is", "nodes are"), reason(rejection)?);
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
        let mut state = State::default();
        let refused = RefusedMembers::default();
        let joins = [(placed, "a"), (unplaced, "b")].map(|(node, name)| Command::Join(testing::join(node, name, 0)));
        let create = testing::create(testing::creation(founder, Settings::default(), 0));
        for (index, command) in
            (1..).zip([create, testing::raise_level(kernel::FeatureLevel::NEWEST, 0)].into_iter().chain(joins))
        {
            state.apply(LogIndex(index), &command).reply.unwrap();
        }

        let full = HelloRejection::Full { what: "the super: 6 followers".into(), retry_ms: 0 };
        for (node, name) in [(placed, "a"), (unplaced, "b"), (stranger, "<c>")] {
            refused.insert(node, name, &full, &state);
        }
        let hot = &mut state.members.get_mut(&placed).unwrap().hot;
        (hot.queue_state, hot.presence) = (QueueState::Queued, Presence::Up);

        assert!(refused.limit(&placed, &state).is_none() && refused.limit(&unplaced, &state).is_some());
        let listed = refused.view(&state).unwrap().nodes.into_iter().map(|it| (it.name, it.member));
        assert_eq!(listed.collect::<Vec<_>>(), [(Some("b".into()), true), (None, false)]);

        (10..=255).for_each(|byte| refused.insert(NodeId([byte; 32]), "", &full, &state));
        assert_eq!(refused.view(&state).map(|all| (all.count, all.nodes.len())), Some((1 + STRANGERS, NAMED)));

        let mut summary_after = |round| {
            state.meta.settled = RoundId(round);
            refused.update(&state);
            refused.alert(&state).map(|(_, alert)| alert.summary)
        };
        assert_eq!(summary_after(PLACEMENT_ROUNDS - 1), None);
        let summary = "1 node is refused, such as b: a limit is reached (the super: 6 followers)";
        assert_eq!(summary_after(PLACEMENT_ROUNDS).as_deref(), Some(summary));
        assert_eq!(summary_after(2 * FULL_RETRY_ROUNDS + 1), None);
    }
}
