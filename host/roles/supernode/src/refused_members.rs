//! The nodes that this super refuses, and that answer no other super. Only an operator can end most refusals, so they
//! appear in the log, the status and `explain`. Members without a place, or behind a router that changes ports, also cause
//! the alert `members_refused`. Other keys cause none, because anybody can make any number of them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use api::action::ActionKind::SetSetting;
use api::action::Hint;
use api::hint;
use api::status::{RefusalView, RefusedNode};
use kernel::base::limits::{FULL_RETRY_ROUNDS, REFUSED_WAIT_MS};
use kernel::model::members::{AdmissionError, HelloRejection, Member};
use kernel::{NodeId, RoundId, Standing, State, is_name};
use parking_lot::RwLock;
use wire::bulletin::Refusal;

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

/// The members that wait for the operator, with one of them as an example.
#[derive(Clone, Debug)]
pub struct WaitingMembers {
    pub(crate) count: usize,
    pub(crate) name: String,
    pub(crate) rejection: HelloRejection,
}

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
pub(crate) fn reason(rejection: &HelloRejection) -> Option<String> {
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

/// Any other refusal ends without the operator, or is what the operator has asked for.
const fn needs_operator(rejection: &HelloRejection) -> bool {
    matches!(rejection, HelloRejection::Full { .. }) || breaks_port_rule(rejection)
}

/// What the operator can do about a rejection that [needs one](needs_operator).
pub(crate) fn cure(rejection: &HelloRejection) -> Hint {
    if breaks_port_rule(rejection) {
        return hint![
            "to admit nodes behind such routers, run ",
            SetSetting.of(["round.require_declared_port", "false"])
        ];
    }
    hint![
        "for a full super, add one, or raise listen.max_followers and the limit of open files; otherwise raise \
         guardrails.members or the limits beside it"
    ]
}

const fn breaks_port_rule(rejection: &HelloRejection) -> bool {
    matches!(rejection, HelloRejection::PortMismatch { .. } | HelloRejection::PortTaken)
}

impl Refusals {
    fn has_lasted(&self, state: &State) -> bool {
        state.rounds.settled.since(self.first) >= PLACEMENT_ROUNDS
    }

    fn is_recent(&self, state: &State) -> bool {
        let wait_ms = if self.is_expulsion() { REFUSED_WAIT_MS + RETRY_MS } else { RETRY_MS };
        let rounds = (2 * FULL_RETRY_ROUNDS).max(wait_ms / state.settings.active.interval_ms.max(1));
        state.rounds.settled.since(self.latest) <= rounds
    }

    const fn is_expulsion(&self) -> bool {
        matches!(self.rejection, HelloRejection::NotAdmitted(AdmissionError::Expelled))
    }

    /// Whether an admin has taken the expulsion back. The node learns that only at its next attempt.
    fn is_readmitted(&self, node: &NodeId, state: &State) -> bool {
        self.is_expulsion() && state.check_key(node) != Err(AdmissionError::Expelled)
    }

    /// Whether the operator has dropped the rule.
    fn is_lifted(&self, state: &State) -> bool {
        breaks_port_rule(&self.rejection) && !state.settings.active.requires_declared_port()
    }
}

/// `None` if no ban is in force.
fn last_banned_round(member: &Member, state: &State) -> Option<RoundId> {
    (member.hot.standing == Standing::Banned && member.hot.until >= state.rounds.settled).then_some(member.hot.until)
}

/// The members, apart from those of lists, that may be refused without this super knowing it.
#[derive(Clone, Copy, Debug, Default)]
pub struct SilentFollowers {
    exist: bool,
    /// The last round of the bans by a policy. A refusal does not cause an operator's ban, which can last for years.
    banned_until: Option<RoundId>,
}

impl SilentFollowers {
    pub(crate) fn of(state: &State) -> Self {
        let silent = || state.members.values().filter(|member| !member.is_listed() && !member.has_answered());
        let judged = silent().filter(|member| member.profile.decided_by.is_some());
        let banned_until = judged.filter_map(|member| last_banned_round(member, state)).max();
        Self { exist: silent().next().is_some(), banned_until }
    }
}

/// The wait, after a start or a pause, until each refused member has tried again.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RetryWait {
    /// The last round of the bans that can hide a refusal from before the wait.
    banned_until: Option<RoundId>,
    /// The time and the rounds of the wait when such a ban was last in force.
    banned_at: (Duration, u64),
    is_over: bool,
}

impl RetryWait {
    /// `time` and `rounds` have passed since the start or the pause.
    pub fn update(&mut self, time: Duration, rounds: u64, settled: RoundId, silent: SilentFollowers) {
        let has_waited_since = |(since_time, since_rounds): (Duration, u64)| {
            rounds >= since_rounds + NOTICE_ROUNDS && time >= since_time + Duration::from_millis(RETRY_MS)
        };

        // A member that is banned later has tried before. A large network always has a ban, so those must not count.
        let are_new_bans_known = has_waited_since((Duration::ZERO, 0));
        self.banned_until =
            if are_new_bans_known { self.banned_until.min(silent.banned_until) } else { silent.banned_until };
        if self.banned_until >= Some(settled) {
            self.banned_at = (time, rounds);
        }

        self.is_over = !silent.exist || has_waited_since(self.banned_at);
    }

    pub const fn is_over(&self) -> bool {
        self.is_over
    }
}

impl RefusedMembers {
    /// Records a refusal, and logs the first one of a node.
    pub(crate) fn insert(&self, node: NodeId, name: &str, rejection: &HelloRejection, state: &State) {
        let Some(reason) = reason(rejection) else { return };

        let mut lists = self.0.write();
        let latest = state.rounds.settled;
        let is_member = state.members.contains_key(&node);
        let list = if is_member { &mut lists.members } else { &mut lists.strangers };
        let first = list.get(&node).map(|before| before.first);
        if first.is_none() && !is_member && list.len() >= STRANGERS {
            return;
        }

        let name = is_name(name).then(|| name.to_owned());
        // A full super has a line of its own, because it can refuse thousands.
        if first.is_none() && !matches!(rejection, HelloRejection::Full { .. }) {
            let hint = needs_operator(rejection).then(|| cure(rejection).to_string());
            tracing::warn!(%node, name, reason, hint, "refusing a node");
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
            // A member that is banned for its absence tries again only after the ban, so its time begins then.
            if member.is_some_and(|member| last_banned_round(member, state).is_some()) {
                refusals.latest = state.rounds.settled;
            }
            refusals.is_recent(state) && !has_place && !refusals.is_lifted(state)
        });

        lists.strangers.retain(|node, refusals| {
            refusals.is_recent(state) && !state.members.contains_key(node) && !refusals.is_lifted(state)
        });
    }

    /// Why a member is kept out.
    pub fn refusal(&self, node: &NodeId, state: &State) -> Option<Refusal> {
        let has_answered = state.members.get(node)?.has_answered();
        let lists = self.0.read();
        let refusals = lists.members.get(node).filter(|_| !has_answered)?;
        if refusals.is_readmitted(node, state) {
            let reason = "it is admitted again after an expulsion, and has not tried to connect since".into();
            return Some(Refusal { code: RefusalView::READMITTED.into(), reason, limit: None });
        }

        let RefusalView { code, reason } = view_of(&refusals.rejection);
        let limit = if let HelloRejection::Full { what, .. } = &refusals.rejection { Some(what.clone()) } else { None };
        Some(Refusal { code: code.into(), reason, limit })
    }

    /// The refusals of at most `room` members.
    pub(crate) fn to_share(&self, state: &State, room: usize) -> Vec<(NodeId, Refusal)> {
        let nodes: Vec<NodeId> = self.0.read().members.keys().copied().collect();
        nodes.into_iter().filter_map(|node| Some((node, self.refusal(&node, state)?))).take(room).collect()
    }

    /// `None` if no node is refused.
    pub fn view(&self, state: &State) -> Option<api::status::Refusals> {
        let lists = self.0.read();
        let members =
            lists.members.iter().filter(|(node, _)| !state.members.get(node).is_some_and(Member::has_answered));
        let all = members.chain(&lists.strangers).filter(|(node, refusals)| !refusals.is_readmitted(node, state));
        let view = |(node, refusals): (&NodeId, &Refusals)| RefusedNode {
            node: node.into(),
            name: refusals.name.clone(),
            member: state.members.contains_key(node),
            refusal: view_of(&refusals.rejection),
        };

        let count = all.clone().count();
        (count > 0).then(|| api::status::Refusals { count, nodes: all.take(NAMED).map(view).collect() })
    }

    pub(crate) fn waiting(&self, state: &State) -> Option<WaitingMembers> {
        let lists = self.0.read();
        let lasting = lists.members.iter().filter(|(_, refusals)| refusals.has_lasted(state));
        let mut waiting = lasting.filter(|(_, refusals)| needs_operator(&refusals.rejection));
        let (node, Refusals { name, rejection, .. }) = waiting.next()?;

        let name = name.clone().unwrap_or_else(|| node.to_string());
        Some(WaitingMembers { count: waiting.count() + 1, name, rejection: rejection.clone() })
    }
}

#[cfg(test)]
mod tests {
    use kernel::model::members::QueueState;
    use kernel::model::rounds::Presence;
    use kernel::{Command, Settings, testing};

    use super::*;
    use crate::alerts::Wording as _;

    #[test]
    fn only_the_bans_from_the_first_rounds_prolong_the_wait() {
        let rounds_until_over = |banned_until: fn(u64) -> Option<u64>| {
            let mut wait = RetryWait::default();
            (0..1_000).find(|round| {
                let silent = SilentFollowers { exist: true, banned_until: banned_until(*round).map(RoundId) };
                wait.update(Duration::from_secs(60 * round), *round, RoundId(*round), silent);
                wait.is_over()
            })
        };

        assert_eq!(rounds_until_over(|_| None), Some(NOTICE_ROUNDS));
        assert_eq!(rounds_until_over(|round| (round <= 40).then_some(500)), Some(40 + NOTICE_ROUNDS), "it is lifted");
        assert_eq!(rounds_until_over(|round| Some(round + 100)), Some(99 + 2 * NOTICE_ROUNDS), "new bans keep coming");
    }

    #[test]
    fn a_readmitted_member_is_not_called_refused_and_is_expected_until_its_next_attempt() {
        let node = NodeId([2; 32]);
        let mut state = testing::ClusterSetup::new(NodeId([1; 32]), Settings::default(), &[], 0).state();
        state.apply_next(&Command::Join(testing::join(node, "a", 0))).reply.unwrap();

        // The state admits the key, so this refusal is from before its new admission.
        let refused = RefusedMembers::default();
        refused.insert(node, "a", &HelloRejection::NotAdmitted(AdmissionError::Expelled), &state);
        assert!(refused.view(&state).is_none());

        for (wait_ms, code) in [(REFUSED_WAIT_MS, Some(RefusalView::READMITTED)), (2 * REFUSED_WAIT_MS, None)] {
            state.rounds.for_test().settled = RoundId(wait_ms / state.settings.active.interval_ms);
            refused.update(&state);
            assert_eq!(refused.refusal(&node, &state).map(|refusal| refusal.code).as_deref(), code);
        }
    }

    #[test]
    fn only_a_member_that_keeps_trying_and_answers_nowhere_raises_the_alert() {
        let [founder, placed, unplaced, stranger] = [1, 2, 3, 4].map(|byte| NodeId([byte; 32]));
        let mut state = testing::ClusterSetup::new(founder, Settings::default(), &[], 0).state();
        let refused = RefusedMembers::default();
        for (node, name) in [(placed, "a"), (unplaced, "b")] {
            state.apply_next(&Command::Join(testing::join(node, name, 0))).reply.unwrap();
        }

        let full = HelloRejection::Full { what: "the super: 6 followers".into(), retry_ms: 0 };
        for (node, name) in [(placed, "a"), (unplaced, "b"), (stranger, "<c>")] {
            refused.insert(node, name, &full, &state);
        }
        let hot = &mut state.members.for_test().by_key.get_mut(&placed).unwrap().hot;
        (hot.queue_state, hot.presence) = (QueueState::Queued, Presence::Up);

        assert!(
            refused.refusal(&placed, &state).is_none() && refused.refusal(&unplaced, &state).unwrap().limit.is_some()
        );
        let listed = refused.view(&state).unwrap().nodes.into_iter().map(|it| (it.name, it.member));
        assert_eq!(listed.collect::<Vec<_>>(), [(Some("b".into()), true), (None, false)]);

        (10..=255).for_each(|byte| refused.insert(NodeId([byte; 32]), "", &full, &state));
        assert_eq!(refused.view(&state).map(|all| (all.count, all.nodes.len())), Some((1 + STRANGERS, NAMED)));

        let mut summary_after = |round| {
            state.rounds.for_test().settled = RoundId(round);
            refused.update(&state);
            refused.waiting(&state).map(|waiting| waiting.alert().summary)
        };
        assert_eq!(summary_after(PLACEMENT_ROUNDS - 1), None);
        let summary = "1 node is refused, such as b: a limit is reached (the super: 6 followers)";
        assert_eq!(summary_after(PLACEMENT_ROUNDS).as_deref(), Some(summary));
        assert_eq!(summary_after(2 * FULL_RETRY_ROUNDS + 1), None);

        refused.insert(unplaced, "b", &full, &state);
        let hot = &mut state.members.for_test().by_key.get_mut(&unplaced).unwrap().hot;
        (hot.standing, hot.until) = (Standing::Banned, RoundId(100));
        for (round, is_open) in [(100, true), (101, true), (101 + 2 * FULL_RETRY_ROUNDS, false)] {
            state.rounds.for_test().settled = RoundId(round);
            refused.update(&state);
            assert_eq!(refused.waiting(&state).is_some(), is_open, "a banned member has time to try again: {round}");
        }
    }
}
