//! Runs a candidate in the way that suits its slot, and turns what it finds into concerns. Nothing in the cluster changes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use api::kinds::ConcernKind;
use api::policies::{PolicyConcern, PolicyVerdict, Rehearsed};
use api::sentences::Sentence as _;
use kernel::model::policies::{Call, Description, Evaluation, Judgement, Policy, PolicyRow, Reward, Slot};
use kernel::replay::rehearsal::signing::{SignedRecord, SigningConcern, SigningRehearsal};
use kernel::replay::rehearsal::{Concern, NoAnswer, Rehearsal};
use kernel::rules::records::fee::FeeChange;
use kernel::{Command, Digest, RoundId, State};
use policy::{REHEARSAL_TIME, RehearsalResult, SyntheticRehearsal, attempts};
use store::{Store, StoreError};

use super::Assessment;
use crate::group::Group;
use crate::round_keys::RoundKeys;

/// A suspect round says little about a policy, so the rehearsal looks this many rounds back for another.
const SEARCHED_ROUNDS: u64 = 20;

/// What a rehearsal needs from the state and from history.
pub(super) enum Material {
    Rounds(Box<Rounds>),
    /// `None` if the cluster has never signed a record.
    Records(Option<SigningRehearsal>),
}

pub(super) struct Rounds {
    slot: Slot,
    digest: Digest,
    /// A copy that has the candidate.
    state: State,
    /// The latest round that was not suspect; `None` if history has none with members, as in a new cluster.
    last_round: Option<Rehearsal>,
}

impl Material {
    /// Blocks the thread.
    pub fn gather(group: &Group, store: &Store, digest: Digest, row: &PolicyRow) -> Result<Self, StoreError> {
        if row.slot == Slot::Signing {
            return gather_records(group, store).map(Self::Records);
        }

        let state = group.read(|state| state.with_candidate(digest, row));
        let last_round = gather_last_round(group, store, &state, digest)?;
        Ok(Self::Rounds(Box::new(Rounds { slot: row.slot, digest, state, last_round })))
    }

    /// Blocks the thread.
    pub fn run(&self, policy: &dyn Policy, config: &str) -> Assessment {
        let (concerns, rehearsed) = match self {
            Self::Rounds(rounds) => rounds.run(policy, config),
            Self::Records(records) => run_on_records(records.as_ref(), policy, config),
        };
        Assessment { verdict: PolicyVerdict { concerns }, rehearsed: Some(rehearsed) }
    }
}

fn gather_last_round(
    group: &Group,
    store: &Store,
    state: &State,
    policy: Digest,
) -> Result<Option<Rehearsal>, StoreError> {
    let settled = state.rounds.settled.0;
    for round in (settled.saturating_sub(SEARCHED_ROUNDS)..=settled).rev().map(RoundId) {
        let (Some(record), Some(settle)) = (store.round(round)?, store.settlement(round)?) else { break };
        if settle.report.guard_result.is_suspect() {
            continue;
        }
        let Some(keys) = RoundKeys::read(group, store, &record)? else { break };
        return Ok(Rehearsal::gather(state, policy, &settle.report, &keys.sorted));
    }
    Ok(None)
}

fn gather_records(group: &Group, store: &Store) -> Result<Option<SigningRehearsal>, StoreError> {
    let Some(batches) = group.read(SigningRehearsal::batches) else { return Ok(None) };

    let mut records = Vec::new();
    for batch in batches {
        if let Some(Command::Order(order)) = store.entry(batch.log_index)? {
            records.extend(SignedRecord::of_batch(&batch, *order));
        }
    }
    Ok(Some(group.read(|state| SigningRehearsal::gather(state, records))))
}

impl Rounds {
    /// Runs a reward or ban policy on synthetic rounds with as many members as the cluster, then on the last settled round.
    fn run(&self, policy: &dyn Policy, config: &str) -> (Vec<PolicyConcern>, Rehearsed) {
        let settings = self.state.call_settings();
        let classes: Vec<u32> = self.state.queued().map(|(_, member)| member.profile.class).collect();
        let patient = PatientPolicy::new(policy);
        let synthetic =
            SyntheticRehearsal { slot: self.slot, policy: &patient, config, settings: &settings, classes: &classes };
        let RehearsalResult { fault, rounds, reached_ban, pay_period_ms } = synthetic.run(REHEARSAL_TIME);

        // An error means a timeout, which `patient` notes for all calls.
        let found = self.last_round.as_ref().map_or(Ok(None), |round| round.run(&patient));
        let fee_change = self.fee_change(&patient);

        let mut concerns =
            Vec::from_iter(fault.as_ref().map(|it| PolicyConcern::new(ConcernKind::Faults, it.to_string())));
        // If both runs fail, only the synthetic run's fault is shown, because it has more detail.
        if let Ok(Some(found)) = found
            && !(fault.is_some() && matches!(found, Concern::Fails(_)))
        {
            concerns.push(PolicyConcern::new(kind_of(&found), found.to_string()));
        }

        if self.last_round.is_none() && !classes.is_empty() {
            let text = "the policy was not tried on your nodes, because no recent round has trusted results for them";
            concerns.push(PolicyConcern::new(ConcernKind::NoResult, text));
        }
        if patient.has_timed_out.load(Ordering::Relaxed) {
            let text = "the rehearsal is incomplete, because the policy did not answer within \
                        policy_limits.deadline_ms. The policy is too slow, or this super is busy";
            concerns.push(PolicyConcern::new(ConcernKind::NoResult, text));
        }

        if let Ok(Some(change)) = fee_change {
            concerns.push(PolicyConcern::new(ConcernKind::Other, change.to_string()));
        }
        let unreadable = self.state.unreadable_numbers(&self.digest);
        concerns.extend(unreadable.iter().map(|number| PolicyConcern::new(ConcernKind::Other, number.sentence())));

        let past_rounds = Some(self.last_round.is_some().into());
        (concerns, Rehearsed { simulated_rounds: Some(rounds), past_rounds, reached_ban, pay_period_ms, records: None })
    }

    /// What a reward policy would do to the fee for records.
    fn fee_change(&self, policy: &dyn Policy) -> Result<Option<FeeChange>, NoAnswer> {
        if self.slot != Slot::Reward {
            return Ok(None);
        }

        let round = self.last_round.clone().or_else(|| Rehearsal::without_observations(&self.state, self.digest));
        let Some(round) = round else { return Ok(None) };
        Ok(round.tariff(policy)?.and_then(|requested| {
            FeeChange::between(&self.state.policies.tariff, &requested, &self.state.settings.active)
        }))
    }
}

const fn kind_of(concern: &Concern) -> ConcernKind {
    match concern {
        Concern::Fails(_) => ConcernKind::Faults,
        Concern::ExcludesMost { .. } | Concern::StrikesMost { .. } | Concern::FailsAfterStrikes(_) => {
            ConcernKind::ExcludesMost
        }
        // A round in which no member could be paid is no evidence against the policy.
        Concern::PaysNobody { payable: 0 } => ConcernKind::NoResult,
        Concern::PaysNobody { .. } => ConcernKind::PaysNobody,
    }
}

/// Runs a signing policy on the latest signed records, with the validators' limits.
fn run_on_records(
    records: Option<&SigningRehearsal>,
    policy: &dyn Policy,
    config: &str,
) -> (Vec<PolicyConcern>, Rehearsed) {
    let started = Instant::now();
    let mut tried = 0;
    let mut found = Vec::new();
    if let Some(records) = records {
        found = records.run(policy, config, || {
            tried += 1;
            started.elapsed() < REHEARSAL_TIME
        });
    }

    let concerns = found.iter().map(|concern| {
        let kind = match concern {
            SigningConcern::Fails { .. } => ConcernKind::Faults,
            SigningConcern::RefusesMost { .. } => ConcernKind::RefusesMost,
            SigningConcern::NoVerdict(_) | SigningConcern::NoRecords => ConcernKind::NoResult,
        };
        PolicyConcern::new(kind, concern.sentence())
    });
    (concerns.collect(), Rehearsed { records: Some(tried), ..Rehearsed::default() })
}

/// Repeats a call that times out. A run that finds nothing is a pass only if every call has got an answer.
struct PatientPolicy<'a> {
    policy: &'a dyn Policy,
    /// Whether all attempts of some call have timed out. No further call is repeated then.
    has_timed_out: AtomicBool,
}

impl<'a> PatientPolicy<'a> {
    const fn new(policy: &'a dyn Policy) -> Self {
        Self { policy, has_timed_out: AtomicBool::new(false) }
    }

    fn repeat<T>(&self, attempt: impl Fn() -> Evaluation<T>) -> Evaluation<T> {
        let evaluation = if self.has_timed_out.load(Ordering::Relaxed) { attempt() } else { attempts::repeat(attempt) };
        self.has_timed_out.fetch_or(attempts::is_inconclusive(&evaluation), Ordering::Relaxed);
        evaluation
    }
}

impl Policy for PatientPolicy<'_> {
    fn description(&self) -> &Description {
        self.policy.description()
    }

    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        self.repeat(|| self.policy.reward(call))
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        self.repeat(|| self.policy.judge(call))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use kernel::model::policies::{Fault, FaultKind};
    use kernel::model::rounds::Presence;
    use kernel::replay::rehearsal::PAY_DAY_ROUND;
    use kernel::{Settings, testing};

    use super::*;
    use crate::test_cluster::{TestCluster, TestPolicy};

    /// `is_late` gets the number of the round and of the call, and says whether the call misses the deadline.
    struct SlowPolicy {
        policy: TestPolicy,
        calls: AtomicUsize,
        is_late: fn(u64, usize) -> bool,
    }

    impl Policy for SlowPolicy {
        fn description(&self) -> &Description {
            self.policy.description()
        }

        fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
            if (self.is_late)(call.round.number, self.calls.fetch_add(1, Ordering::Relaxed)) {
                return Evaluation::native(Err(Fault::new(FaultKind::Deadline, "late")));
            }
            self.policy.reward(call)
        }

        fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
            self.policy.judge(call)
        }
    }

    fn kinds(is_paying: bool, is_late: fn(u64, usize) -> bool) -> Vec<ConcernKind> {
        let TestCluster { state, mut policy, .. } = TestCluster::new(Settings::default(), 1);
        policy.is_paying = is_paying;

        let digest = state.slot(Slot::Reward).row.active.unwrap();
        let last_round =
            Rehearsal::gather(&state, digest, &testing::report(&state, |_| Presence::Up), &state.members.queue);
        let rounds = Rounds { slot: Slot::Reward, digest, state, last_round };

        let slow = SlowPolicy { policy, calls: AtomicUsize::new(0), is_late };
        rounds.run(&slow, "{}").0.iter().map(|concern| concern.kind.known().unwrap()).collect()
    }

    #[test]
    fn a_call_that_times_out_is_repeated() {
        assert!(kinds(true, |_, call| call % 3 != 2).is_empty());
        assert_eq!(kinds(false, |_, call| call % 3 != 2), [ConcernKind::PaysNobody]);
    }

    #[test]
    fn any_call_without_an_answer_is_a_concern_and_hides_no_other() {
        assert_eq!(kinds(true, |_, _| true), [ConcernKind::NoResult]);
        assert_eq!(kinds(true, |round, _| round == PAY_DAY_ROUND), [ConcernKind::NoResult]);
        assert_eq!(kinds(true, |round, _| round < 10), [ConcernKind::NoResult]);
        assert_eq!(kinds(false, |_, call| call < 3), [ConcernKind::PaysNobody, ConcernKind::NoResult]);
    }
}
