//! Alerts about the decisions of rounds: long series of suspect rounds, faults and high fuel of policies, and pay that has
//! stopped.
//!
//! They follow from the replicated state, so every super raises them, also after a restart.

use api::members::HeldMember;
use api::policies::{FailureView, PreviousPolicy};
use kernel::model::policies::{FuelUse, Slot};
use kernel::model::rounds::{Observation, cause};
use kernel::{Digest, NodeId, RoundId, RoundRecord, State};
use views::shares_silence;

use super::Health;
use crate::findings::{Answer, Answers};

/// A series of suspect rounds that is too long.
#[derive(Clone, Copy, Debug)]
pub struct SuspectRounds {
    pub(super) count: u32,
    pub(super) cause: SuspectCause,
}

/// The likeliest cause of suspect rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SuspectCause {
    Overload,
    FailedChecks,
    /// Most services give no usable reply, which no origin explains.
    NoReplies,
    ChecksOfOneSuper,
    Disagreement,
    ChangingLeader,
    MissingReports,
    Other,
}

/// The report of a super or validator that it cannot run a policy.
#[derive(Clone, Debug)]
pub struct UnreadyPolicy {
    pub slot: Slot,
    pub policy: Digest,
    /// Display name of the node that cannot run it.
    pub node_name: String,
    /// Whether that node is this super.
    pub is_here: bool,
    pub reason: String,
}

/// A slot in which a policy has failed recently.
#[derive(Clone, Debug)]
pub struct FailingPolicy {
    pub slot: Slot,
    /// `None` if the fault happened below feature level 7.
    pub(super) failure: Option<FailureView>,
    /// The setting whose lowered value makes it fail.
    pub(super) limit: Option<String>,
    /// The policy to which a rollback would return.
    pub(super) previous: Option<PreviousPolicy>,
}

/// A policy that has recently needed most of its fuel.
#[derive(Clone, Debug)]
pub struct HighFuel {
    pub slot: Slot,
    pub(super) name: String,
    pub(super) used: FuelUse,
    pub(super) percent: u64,
}

/// `causes` are those of the last round.
pub(super) fn suspect_rounds(state: &State, causes: u8) -> Option<SuspectRounds> {
    let count = state.rounds.suspect_rounds;
    (u64::from(count) >= state.settings.active.suspect_rounds)
        .then(|| SuspectRounds { count, cause: suspect_cause(state, causes) })
}

/// `causes` are those of the last round. Slow supers miss nodes, so lag comes first.
pub(crate) fn suspect_cause(state: &State, causes: u8) -> SuspectCause {
    let count = |wanted| state.queued().filter(|(_, member)| state.facts_of(member).observation == wanted).count();
    let silent = count(Observation::NoAnswer) + count(Observation::NotSeen);

    if causes & cause::LAG != 0 {
        SuspectCause::Overload
    } else if count(Observation::FailedCheck) > count(Observation::Served).max(silent) {
        let without_reply = state.queued().filter(|(_, member)| shares_silence(member)).count();
        if 2 * without_reply > count(Observation::FailedCheck) {
            SuspectCause::NoReplies
        } else {
            SuspectCause::FailedChecks
        }
    } else if causes & cause::CHECKS != 0 {
        SuspectCause::ChecksOfOneSuper
    } else if causes == cause::DISAGREEMENT {
        SuspectCause::Disagreement
    } else if causes == cause::LEADER {
        SuspectCause::ChangingLeader
    } else if state.group.seats.iter().filter(|row| !row.reported).count() > state.group.seats.len() / 2 {
        SuspectCause::MissingReports
    } else {
        SuspectCause::Other
    }
}

pub(super) fn unready_policies(state: &State, this_super: NodeId) -> Vec<UnreadyPolicy> {
    let mut all = Vec::new();
    for slot in Slot::ALL {
        let row = &state.slot(slot).row;
        let scheduled = row.scheduled.and_then(|next| next.policy).filter(|next| Some(*next) != row.active);
        for policy in row.active.into_iter().chain(scheduled) {
            let Some(row) = state.policies.get(&policy) else { continue };
            let supers = row.unready_seats.iter().filter_map(|(seat, reason)| {
                let holder = &state.group.seats.iter().find(|row| row.seat == *seat)?.holder;
                Some((holder.node, &holder.name, reason))
            });
            let validators = row.unready_validators.iter();
            let validators = validators
                .filter_map(|(node, reason)| Some((*node, &state.records.validators.get(node)?.name, reason)));

            all.extend(supers.chain(validators).map(|(node, name, reason)| UnreadyPolicy {
                slot,
                policy,
                node_name: if name.is_empty() { node.to_string() } else { name.clone() },
                is_here: node == this_super,
                reason: reason.clone(),
            }));
        }
    }
    all
}

/// The rounds whose records have the messages of recent faults.
pub(super) fn rounds_of_faults(state: &State) -> Vec<RoundId> {
    Slot::ALL.into_iter().filter_map(|slot| Some(state.recent_failure(slot)?.round)).collect()
}

/// `rounds` are the records of [`rounds_of_faults`].
pub(super) fn failing_policies(state: &State, rounds: &[RoundRecord]) -> Vec<FailingPolicy> {
    let failing = |slot| FailingPolicy {
        slot,
        failure: state.recent_failure(slot).map(|failure| views::failure_view(slot, failure, state, rounds)),
        limit: state.slot(slot).row.limiting_setting.clone(),
        previous: views::previous_policy(slot, state),
    };
    Slot::ALL.into_iter().filter(|slot| state.is_failing(*slot)).map(failing).collect()
}

pub(super) fn high_fuel(state: &State) -> Vec<HighFuel> {
    let of_slot = |slot| {
        let used = state.high_fuel(slot)?;
        let name = state.active(slot)?.1.description.name.clone();
        Some(HighFuel { slot, name, used, percent: used.percent(&state.settings.active) })
    };
    Slot::OF_ROUNDS.into_iter().filter_map(of_slot).collect()
}

/// Nodes are up, but none earns any more.
#[derive(Clone, Debug)]
pub struct StoppedPay {
    pub(super) rounds: u64,
    pub(super) members: usize,
    /// The name of the active reward policy.
    pub(super) policy: Option<String>,
    /// Whether its last call failed.
    pub(super) has_fault: bool,
}

pub(super) fn stopped_pay(state: &State) -> Option<StoppedPay> {
    let (rounds, members) = state.stopped_pay()?;
    let policy = state.active(Slot::Reward).map(|(_, row)| row.description.name.clone());
    let has_fault = state.slot(Slot::Reward).row.faults_in_a_row.is_some();
    Some(StoppedPay { rounds, members, policy, has_fault })
}

/// The changes of standing by a slot's policy wait for an operator.
pub(super) struct HeldMoves<'a> {
    pub slot: Slot,
    /// The first of the members, and the number of all.
    pub members: &'a [HeldMember],
    pub count: usize,
}

pub(super) fn held_moves(health: &Health) -> Answers<HeldMoves<'_>> {
    let (members, count) = &health.held_members;
    let slots = health.held_slots.iter().copied();
    slots.map(|slot| (slot, Answer::Present(HeldMoves { slot, members, count: *count }))).collect()
}

#[cfg(test)]
mod tests {
    use api::status::Alert;
    use kernel::model::checks::{CommonCause, Failure};
    use kernel::model::members::QueueState;
    use kernel::model::members::facts::LastSeen;
    use kernel::model::policies::{FaultKind, PolicyFailure};
    use kernel::model::rounds::RoundFacts;
    use kernel::testing::{self, PolicyUpload};
    use kernel::{Command, LogIndex, Seat, Settings, Unready};

    use super::*;
    use crate::alerts::Wording as _;

    const SUPER: NodeId = NodeId([1; 32]);

    fn alerts(state: &State) -> Vec<Alert> {
        let health = Health {
            suspect_rounds: suspect_rounds(state, cause::MISSING),
            unready_policies: unready_policies(state, SUPER),
            failing_policies: failing_policies(state, &[]),
            ..Health::default()
        };
        health.alerts()
    }

    fn cluster() -> State {
        testing::ClusterSetup::new(SUPER, Settings::default(), &[], 0).state()
    }

    #[test]
    fn a_long_series_of_suspect_rounds_is_an_alert() {
        let mut state = cluster();
        state.rounds.for_test().suspect_rounds = 2;
        assert_eq!(alerts(&state), []);
        state.rounds.for_test().suspect_rounds = 3;
        assert_eq!(alerts(&state)[0].code, "rounds_suspect");
        let overloaded = suspect_cause(&state, cause::LAG | cause::MISSING).hint().to_string();
        assert!(overloaded.contains("overloaded") && !overloaded.contains("rounds accept"), "{overloaded}");
    }

    #[test]
    fn the_advice_for_suspect_rounds_names_checks_only_if_most_members_fail_them() {
        let mut state = crate::test_cluster::TestCluster::new(Settings::default(), 3).state;
        state.rounds.for_test().suspect_rounds = 3;
        for (observation, names_checks) in [(Observation::FailedCheck, true), (Observation::NotSeen, false)] {
            let facts = RoundFacts { observation, ..RoundFacts::default() };
            for member in state.members.for_test().by_key.values_mut() {
                member.hot.queue_state = QueueState::Queued;
                member.hot.last_seen = Some(LastSeen { facts, served_ms: 0 });
            }
            state.members.for_test().queue = state.members.keys().copied().collect();
            assert_eq!(alerts(&state)[0].hint.starts_with("most checks fail"), names_checks);
        }
    }

    #[test]
    fn the_advice_for_suspect_rounds_names_an_origin_only_if_the_services_reply() {
        let mut state = crate::test_cluster::TestCluster::new(Settings::default(), 3).state;
        state.members.for_test().queue = state.members.keys().copied().collect();

        for has_replied in [true, false] {
            let since = RoundId(1);
            let cause = Some(CommonCause::Showing { since, measured_ms: 0 });
            let failure = Failure { since, cause, is_own: false, is_accepted: false, has_replied, is_witnessed: false };
            let facts = RoundFacts { observation: Observation::FailedCheck, ..RoundFacts::default() };
            for member in state.members.for_test().by_key.values_mut() {
                member.hot.queue_state = QueueState::Queued;
                member.hot.last_seen = Some(LastSeen { facts, served_ms: 0 });
                member.profile.service.get_or_insert_default().failure = Some(failure);
            }
            assert_eq!(suspect_cause(&state, 0).hint().to_string().contains("origin"), has_replied);
        }
    }

    #[test]
    fn a_policy_in_use_that_cannot_run_is_an_alert() {
        let mut state = cluster();
        let upload = PolicyUpload::native("flat");
        let policy = upload.digest();
        let mut commands = upload.staging(&[], 0);
        commands.push(Command::Unready(Unready { seat: Seat(0), policy, reason: "no memory".into() }));
        for command in commands {
            state.apply(LogIndex(1), &command).reply.unwrap();
        }
        assert_eq!(alerts(&state), [], "the policy is only a candidate");

        state.policies.for_test().slots[0].row.active = Some(policy);
        assert!(alerts(&state)[0].summary.ends_with("cannot run on super-1: no memory"));
    }

    #[test]
    fn below_level_7_a_fault_in_the_last_rounds_is_an_alert() {
        let mut state = cluster();
        state.settings.for_test().level = kernel::FeatureLevel::SIX;
        state.policies.for_test().slots[0].row.faults_in_a_row = Some(1);
        let codes: Vec<_> = alerts(&state).into_iter().map(|alert| alert.code).collect();
        assert_eq!(codes, ["policy_failing"]);
    }

    #[test]
    fn stopped_pay_advises_no_rollback_while_the_policy_fails() {
        for has_fault in [true, false] {
            let alert = StoppedPay { rounds: 6, members: 1, policy: None, has_fault }.alert();
            assert_eq!(alert.hint.contains("rollback"), !has_fault, "{alert:?}");
        }
    }

    #[test]
    fn the_alert_names_a_policy_that_was_replaced_and_its_limit() {
        let mut state = cluster();
        state.policies.for_test().slots[0].row.failures = Some(vec![PolicyFailure {
            policy: Digest([0xab; 32]),
            name: "daily".into(),
            kind: Some(FaultKind::Points),
            round: RoundId(7),
            time_ms: 0,
            caused_rollback: true,
            series: None,
        }]);

        let [alert] = &alerts(&state)[..] else { panic!("expected one alert") };
        assert!(alert.summary.starts_with("the reward policy daily (abababab) failed in round 7 (1970-01-01"));
        assert!(alert.summary.ends_with("was replaced automatically, with a fault of the kind `points`"), "{alert:?}");
        assert!(alert.hint.contains("raise guardrails.points_member"), "{alert:?}");
    }
}
