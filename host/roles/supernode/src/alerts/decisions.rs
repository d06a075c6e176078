//! Alerts about rounds that are settled without a decision: long series of suspect rounds, policies that fail, and pay
//! that has stopped.
//!
//! They follow from the replicated state, so every super raises them, also after a restart.

use api::view::{Alert, AlertCode, FailureView, shares_silence};
use kernel::base::format::pluralize;
use kernel::policies::interface::Slot;
use kernel::round::cause;
use kernel::round::facts::Observation;
use kernel::{Digest, NodeId, State};

use super::{Findings, Health};

/// The advice for suspect rounds in which most checks fail.
const FAILED_CHECKS_HINT: &str = "most checks fail at once; `pingward explain NODE` shows why. Check the origin \
    of the services, and the supers' clocks and firewalls. If the check is wrong, run `pingward policy rollback \
    check`; if the services are really broken, `pingward rounds accept`";

/// The same advice if most services give no usable reply, which no origin explains.
const NO_REPLIES_HINT: &str = "most checks get no usable reply; `pingward explain NODE` shows why. Check that the \
    services run, and the supers' network, clocks and certificate authorities. If the check is wrong, run `pingward \
    policy rollback check`; if the services are really broken, `pingward rounds accept`";

/// A series of suspect rounds that is too long.
#[derive(Clone, Copy, Debug)]
pub struct SuspectRounds {
    count: u32,
    hint: &'static str,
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
    failure: Option<FailureView>,
    /// The setting whose lowered value makes it fail.
    limit: Option<String>,
}

/// `causes` are those of the last round.
pub(super) fn suspect_rounds(state: &State, causes: u8) -> Option<SuspectRounds> {
    let count = state.meta.suspect_rounds;
    (u64::from(count) >= state.meta.settings.suspect_rounds)
        .then(|| SuspectRounds { count, hint: suspect_hint(state, causes) })
}

/// The advice for suspect rounds, by the causes of the last one. Slow supers miss nodes, so lag comes first.
pub(crate) fn suspect_hint(state: &State, causes: u8) -> &'static str {
    let count = |wanted| state.queued().filter(|(_, member)| state.facts_of(member).observation == wanted).count();
    let silent = count(Observation::NoAnswer) + count(Observation::NotSeen);

    if causes & cause::LAG != 0 {
        "the supers are overloaded. Give their machines more processor time, or make the rounds longer with `pingward \
         cluster set round.interval_ms DURATION`"
    } else if count(Observation::FailedCheck) > count(Observation::Served).max(silent) {
        let without_reply = state.queued().filter(|(_, member)| shares_silence(member)).count();
        if 2 * without_reply > count(Observation::FailedCheck) { NO_REPLIES_HINT } else { FAILED_CHECKS_HINT }
    } else if causes & cause::CHECKS != 0 {
        "most checks of one super fail. Check its clock and its firewall"
    } else if causes == cause::DISAGREEMENT {
        "the supers reach different nodes. Check the network between the supers and the nodes"
    } else if causes == cause::LEADER {
        "the leader changes in each round. `pingward cluster members` shows which supers answer"
    } else if state.meta.seats.iter().filter(|row| !row.reported).count() > state.meta.seats.len() / 2 {
        "most supers' reports do not reach the leader. `pingward doctor` on each super shows whether the network is at fault"
    } else {
        "`pingward rounds` shows the cause; if the missing nodes are really gone, `pingward rounds accept`"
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
                let holder = &state.meta.seats.iter().find(|row| row.seat == *seat)?.holder;
                Some((holder.node, &holder.name, reason))
            });
            let validators = row.unready_validators.iter();
            let validators =
                validators.filter_map(|(node, reason)| Some((*node, &state.validators.get(node)?.name, reason)));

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

pub(super) fn failing_policies(state: &State) -> Vec<FailingPolicy> {
    let failing = |slot| FailingPolicy {
        slot,
        failure: state.recent_failure(slot).map(|failure| FailureView::of(slot, failure, state, &[])),
        limit: state.slot(slot).row.limiting_setting.clone(),
    };
    Slot::ALL.into_iter().filter(|slot| state.is_failing(*slot)).map(failing).collect()
}

impl FailingPolicy {
    fn alert(&self) -> Alert {
        let slot = self.slot;
        let summary = match &self.failure {
            Some(failure) => failure.summary(slot),
            None => format!("the {slot} policy failed in one of the last rounds"),
        };

        let hint = match (&self.limit, &self.failure) {
            (Some(limit), _) => format!("{limit} was lowered; raise it with `pingward cluster set {limit} VALUE`"),
            (None, Some(failure)) => failure.hint(slot),
            (None, None) => {
                format!("the leader's log has the fault; `pingward policy rollback {slot}` ends the policy")
            }
        };

        AlertCode::PolicyFailing.alert(summary, hint).about(slot).label("slot", slot)
    }
}

/// Nodes are up, but none earns any more.
#[derive(Clone, Debug)]
pub struct StoppedPay {
    rounds: u64,
    members: usize,
    /// The name of the active reward policy.
    policy: Option<String>,
    /// Whether its last call failed.
    has_fault: bool,
}

pub(super) fn stopped_pay(state: &State) -> Option<StoppedPay> {
    let (rounds, members) = state.stopped_pay()?;
    let policy = state.active(Slot::Reward).map(|(_, row)| row.description.name.clone());
    let has_fault = state.slot(Slot::Reward).row.faults_in_a_row.is_some();
    Some(StoppedPay { rounds, members, policy, has_fault })
}

impl StoppedPay {
    fn alert(&self) -> Alert {
        let cause = match &self.policy {
            Some(name) => format!("the reward policy is {name}"),
            None => "there is no reward policy".into(),
        };
        let rounds = self.rounds;
        let nodes = pluralize(&self.members, "node is", "nodes are");
        let summary = format!("no points were paid for {rounds} rounds, although {nodes} up; {cause}");

        // After faults, a rollback may pay credit again, and only the other alert knows that.
        let hint = if self.has_fault {
            "the policy fails; follow the hint of the alert `policy_failing`"
        } else {
            "`pingward explain NODE` shows the policy's reason. Correct the labels or the policy, or run `pingward \
             policy rollback reward`. If the pause is intended, run `pingward policy accept reward`"
        };
        AlertCode::PayStopped.alert(summary, hint)
    }
}

impl Health {
    pub(super) fn decision_findings(&self) -> Findings {
        let suspect = self.suspect_rounds.map(|SuspectRounds { count, hint }| {
            let summary = format!("the last {count} rounds were suspect, so nodes that are down are not judged");
            AlertCode::RoundsSuspect.alert(summary, hint)
        });

        let unready = self.unready_policies.iter().map(|UnreadyPolicy { slot, policy, node_name, reason, .. }| {
            let summary = format!("the {slot} policy {policy} cannot run on {node_name}: {reason}");
            let hint = format!("see the log of {node_name}; correct the cause there, or activate another policy");
            let alert = AlertCode::PolicyCannotRun.alert(summary, hint).about(format!("{policy} on {node_name}"));
            alert.label("slot", slot).label("name", node_name)
        });

        let mut findings = Findings::default();
        findings.report_all(AlertCode::RoundsSuspect, suspect);
        findings.report_all(AlertCode::PolicyCannotRun, unready);
        findings.report_all(AlertCode::PolicyFailing, self.failing_policies.iter().map(FailingPolicy::alert));
        findings.report_all(AlertCode::PayStopped, self.stopped_pay.iter().map(StoppedPay::alert));
        findings
    }
}

#[cfg(test)]
mod tests {
    use kernel::checks::failure::{CommonCause, Failure};
    use kernel::members::QueueState;
    use kernel::members::facts::LastSeen;
    use kernel::policies::PolicyFailure;
    use kernel::policies::interface::FaultKind;
    use kernel::round::facts::RoundFacts;
    use kernel::testing::{self, PolicyUpload};
    use kernel::{Command, LogIndex, RoundId, Seat, Settings, Unready};

    use super::*;

    const SUPER: NodeId = NodeId([1; 32]);

    fn alerts(state: &State) -> Vec<Alert> {
        let health = Health {
            suspect_rounds: suspect_rounds(state, cause::MISSING),
            unready_policies: unready_policies(state, SUPER),
            failing_policies: failing_policies(state),
            ..Health::default()
        };
        health.decision_findings().alerts().to_vec()
    }

    fn cluster() -> State {
        let mut state = State::default();
        let create = testing::create(testing::creation(SUPER, Settings::default(), 0));
        for command in [create, testing::raise_level(kernel::FeatureLevel::NEWEST, 0)] {
            state.apply(LogIndex(1), &command).reply.unwrap();
        }
        state
    }

    #[test]
    fn a_long_series_of_suspect_rounds_is_an_alert() {
        let mut state = cluster();
        state.meta.suspect_rounds = 2;
        assert_eq!(alerts(&state), []);
        state.meta.suspect_rounds = 3;
        assert_eq!(alerts(&state)[0].code, "rounds_suspect");
        let overloaded = suspect_hint(&state, cause::LAG | cause::MISSING);
        assert!(overloaded.contains("overloaded") && !overloaded.contains("rounds accept"), "{overloaded}");
    }

    #[test]
    fn the_advice_for_suspect_rounds_names_checks_only_if_most_members_fail_them() {
        let mut state = crate::test_cluster::TestCluster::new(Settings::default(), 3).state;
        state.meta.suspect_rounds = 3;
        for (observation, names_checks) in [(Observation::FailedCheck, true), (Observation::NotSeen, false)] {
            let facts = RoundFacts { observation, ..RoundFacts::default() };
            for member in state.members.values_mut() {
                member.hot.queue_state = QueueState::Queued;
                member.hot.last_seen = Some(LastSeen { facts, served_ms: 0 });
            }
            state.queue = state.members.keys().copied().collect();
            assert_eq!(alerts(&state)[0].hint == FAILED_CHECKS_HINT, names_checks);
        }
    }

    #[test]
    fn the_advice_for_suspect_rounds_names_an_origin_only_if_the_services_reply() {
        let mut state = crate::test_cluster::TestCluster::new(Settings::default(), 3).state;
        state.queue = state.members.keys().copied().collect();

        for has_replied in [true, false] {
            let since = RoundId(1);
            let cause = Some(CommonCause::Showing { since, measured_ms: 0 });
            let failure = Failure { since, cause, is_own: false, is_accepted: false, has_replied, is_witnessed: false };
            let facts = RoundFacts { observation: Observation::FailedCheck, ..RoundFacts::default() };
            for member in state.members.values_mut() {
                member.hot.queue_state = QueueState::Queued;
                member.hot.last_seen = Some(LastSeen { facts, served_ms: 0 });
                member.profile.service.get_or_insert_default().failure = Some(failure);
            }
            assert_eq!(suspect_hint(&state, 0).contains("origin"), has_replied);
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

        state.slots[0].row.active = Some(policy);
        assert!(alerts(&state)[0].summary.ends_with("cannot run on super-1: no memory"));
    }

    #[test]
    fn below_level_7_a_fault_in_the_last_rounds_is_an_alert() {
        let mut state = cluster();
        state.meta.level = kernel::FeatureLevel::SIX;
        state.slots[0].row.faults_in_a_row = Some(1);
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
        state.slots[0].row.failures = Some(vec![PolicyFailure {
            policy: Digest([0xab; 32]),
            name: "daily".into(),
            kind: Some(FaultKind::Points),
            round: RoundId(7),
            time_ms: 0,
            caused_rollback: true,
        }]);

        let [alert] = &alerts(&state)[..] else { panic!("expected one alert") };
        assert!(alert.summary.starts_with("the reward policy daily (abababab) failed in round 7 (1970-01-01"));
        assert!(alert.summary.ends_with("was replaced automatically, with a fault of the kind `points`"), "{alert:?}");
        assert!(alert.hint.contains("raise guardrails.points_member"), "{alert:?}");
    }
}
