//! Runs a candidate in the way that suits its slot, and turns what it finds into concerns. Nothing in the cluster changes.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use api::kinds::ConcernKind;
use api::view::{PolicyConcern, PolicyVerdict, Rehearsed};
use kernel::policies::PolicyRow;
use kernel::policies::interface::{Call, Description, Evaluation, Judgement, Policy, Reward, Slot};
use kernel::records::fee::FeeChange;
use kernel::replay::rehearsal::signing::{SignedRecord, SigningConcern, SigningRehearsal};
use kernel::replay::rehearsal::{Concern, NoAnswer, Rehearsal};
use kernel::{Command, Digest, RoundId, State};
use policy::{REHEARSAL_TIME, RehearsalResult, SyntheticRehearsal};
use store::{Store, StoreError};

use super::Assessment;
use crate::group::Group;
use crate::round_keys::RoundKeys;

/// A timeout may come from a busy machine, so the last round is tried this often.
const ATTEMPTS: usize = 3;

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
    let settled = state.meta.settled.0;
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
        let watched = WatchedPolicy::new(policy);
        let synthetic =
            SyntheticRehearsal { slot: self.slot, policy: &watched, config, settings: &settings, classes: &classes };
        let RehearsalResult { fault, rounds, reached_ban, pay_period_ms } = synthetic.run(REHEARSAL_TIME);

        let found = match &self.last_round {
            Some(round) => run_last_round(round, policy),
            None if !classes.is_empty() => {
                let text =
                    "the policy was not tried on your nodes, because no recent round has trusted results for them";
                Some(PolicyConcern::new(ConcernKind::NoResult, text))
            }
            None if watched.has_answered.load(Ordering::Relaxed) => None,
            None => Some(timed_out()),
        };
        // If both runs fail, only the synthetic run's fault is shown, because it has more detail.
        let found = found.filter(|found| fault.is_none() || found.kind != ConcernKind::Faults);

        let mut concerns =
            Vec::from_iter(fault.map(|fault| PolicyConcern::new(ConcernKind::Faults, fault.to_string())));
        concerns.extend(found);
        match with_attempts(|| self.fee_change(policy)) {
            Ok(change) => concerns.extend(change.map(|it| PolicyConcern::new(ConcernKind::Other, it.to_string()))),
            Err(NoAnswer) => concerns.push(timed_out()),
        }
        concerns.dedup();

        let unreadable = self.state.unreadable_numbers(&self.digest);
        concerns.extend(unreadable.iter().map(|number| PolicyConcern::new(ConcernKind::Other, number.to_string())));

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
        let meta = &self.state.meta;
        Ok(round.tariff(policy)?.and_then(|requested| FeeChange::between(&meta.tariff, &requested, &meta.settings)))
    }
}

fn run_last_round(round: &Rehearsal, policy: &dyn Policy) -> Option<PolicyConcern> {
    let concern = match with_attempts(|| round.run(policy)) {
        Ok(concern) => concern?,
        Err(NoAnswer) => return Some(timed_out()),
    };

    let kind = match concern {
        Concern::Fails(_) | Concern::FailsAfterStrikes(_) => ConcernKind::Faults,
        Concern::ExcludesMost { .. } | Concern::StrikesMost { .. } => ConcernKind::ExcludesMost,
        // A round in which no member could be paid is no evidence against the policy.
        Concern::PaysNobody { payable: 0 } => ConcernKind::NoResult,
        Concern::PaysNobody { .. } => ConcernKind::PaysNobody,
    };
    Some(PolicyConcern::new(kind, concern.to_string()))
}

fn with_attempts<T>(attempt: impl Fn() -> Result<T, NoAnswer>) -> Result<T, NoAnswer> {
    (0..ATTEMPTS).find_map(|_| attempt().ok()).ok_or(NoAnswer)
}

fn timed_out() -> PolicyConcern {
    let text = "the rehearsal has no result, because the policy did not answer within policy_limits.deadline_ms. The \
                policy is too slow, or this super is busy";
    PolicyConcern::new(ConcernKind::NoResult, text)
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
        PolicyConcern::new(kind, concern.to_string())
    });
    (concerns.collect(), Rehearsed { records: Some(tried), ..Rehearsed::default() })
}

/// Notes what the calls of a run have returned. A run that finds nothing is a pass only if the policy has answered.
struct WatchedPolicy<'a> {
    policy: &'a dyn Policy,
    /// Whether any call has ended with a result or with a deterministic fault.
    has_answered: AtomicBool,
}

impl<'a> WatchedPolicy<'a> {
    const fn new(policy: &'a dyn Policy) -> Self {
        Self { policy, has_answered: AtomicBool::new(false) }
    }

    fn note<T>(&self, evaluation: Evaluation<T>) -> Evaluation<T> {
        let is_machine_fault = evaluation.result.as_ref().is_err_and(|fault| !fault.kind.is_deterministic());
        self.has_answered.fetch_or(!is_machine_fault, Ordering::Relaxed);
        evaluation
    }
}

impl Policy for WatchedPolicy<'_> {
    fn description(&self) -> &Description {
        self.policy.description()
    }

    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        self.note(self.policy.reward(call))
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        self.note(self.policy.judge(call))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use kernel::Settings;
    use kernel::policies::interface::{Fault, FaultKind};
    use kernel::round::Presence;
    use kernel::testing;

    use super::*;
    use crate::test_cluster::{TestCluster, TestPolicy};

    /// `is_late` chooses the calls that miss the deadline. It counts those after the simulated rounds.
    struct SlowPolicy {
        policy: TestPolicy,
        calls: AtomicUsize,
        is_late: fn(usize) -> bool,
    }

    impl Policy for SlowPolicy {
        fn description(&self) -> &Description {
            self.policy.description()
        }

        fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
            let is_simulated = call.round.number > 1_000_000 && self.calls.load(Ordering::Relaxed) == 0;
            if !is_simulated && (self.is_late)(self.calls.fetch_add(1, Ordering::Relaxed)) {
                return Evaluation::native(Err(Fault::new(FaultKind::Deadline, "late")));
            }
            self.policy.reward(call)
        }

        fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
            self.policy.judge(call)
        }
    }

    fn kinds(is_late: fn(usize) -> bool) -> Vec<ConcernKind> {
        let TestCluster { state, mut policy, .. } = TestCluster::new(Settings::default(), 1);
        policy.is_paying = false;

        let digest = state.slot(Slot::Reward).row.active.unwrap();
        let last_round = Rehearsal::gather(&state, digest, &testing::report(&state, |_| Presence::Up), &state.queue);
        let rounds = Rounds { slot: Slot::Reward, digest, state, last_round };

        let slow = SlowPolicy { policy, calls: AtomicUsize::new(0), is_late };
        rounds.run(&slow, "{}").0.iter().map(|concern| concern.kind.known().unwrap()).collect()
    }

    #[test]
    fn a_timeout_is_tried_again_and_hides_no_concern() {
        use ConcernKind::{NoResult, PaysNobody};

        assert_eq!(kinds(|_| false), [PaysNobody]);
        assert_eq!(kinds(|call| call < 2), [PaysNobody]);
        assert_eq!(kinds(|_| true), [NoResult]);
        // The last round takes two calls, and the next ones ask for the fee.
        assert_eq!(kinds(|call| call >= 2), [PaysNobody, NoResult]);
    }
}
