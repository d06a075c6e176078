//! Sends a validator the setup, policies, batches and seals that it has not received from this leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use kernel::model::policies::Slot;
use kernel::model::records::{Batch, PastRecords, SealedBatch, Validators};
use kernel::rules::policies::upload::is_large;
use kernel::rules::records::attempts::LostAttempts;
use kernel::rules::records::fee::RecordFee;
use kernel::{Digest, FeatureLevel, LogIndex, State};
use tokio::sync::mpsc;
use wire::records::{OpenBatch, SigningSetup, ToValidator};

/// Maximum number of seals sent to a validator that reconnects. It fetches older ones from other validators.
const MAX_SENT_SEALS: usize = 512;

/// The batches that streams have sent from one state, by their numbers. Further streams share them.
pub(super) type SharedBatches = BTreeMap<u64, Arc<OpenBatch>>;

/// The stream of one validator.
pub(super) struct ValidatorStream {
    /// Distinguishes this stream from an earlier one of the same validator.
    pub(super) number: u64,
    pub(super) out: mpsc::Sender<ToValidator>,
    /// The log index up to which the validator has stored all sealed batches.
    pub(super) stored_to: LogIndex,
    pub(super) level: FeatureLevel,
    /// The attempts from which the validator abstains.
    pub(super) lost: LostAttempts,
    pub(super) sent: SentState,
}

/// What this super has sent to a validator since this super became the leader.
#[derive(Default)]
pub(super) struct SentState {
    leading: bool,
    /// Identifies the last signing setup by the tag of the validator set, the version of the settings, the signing
    /// policies, and the index of the group's membership. A new setup makes the validator fetch the list of supers.
    setup: Option<(Digest, u64, BTreeSet<Digest>, LogIndex)>,
    active_policy: Option<Digest>,
    /// The past records at the last setup. After a change, the validator needs a new directory too.
    past: Option<PastRecords>,
    /// The fee at the last setup, for the same reason.
    fee: RecordFee,
    policies: BTreeSet<Digest>,
    /// The unsealed batches that were sent, each with its attempt.
    batches: BTreeSet<(u64, u32)>,
    /// Seals up to this log index need not be sent.
    sealed: LogIndex,
    earlier_seals: bool,
}

impl ValidatorStream {
    /// Sends everything that the validator lacks. Returns `false` if its queue is full.
    pub(super) fn send_updates(&mut self, state: &State, leads: bool, batches: &mut SharedBatches) -> bool {
        if self.sent.leading != leads {
            // Another leader may have sent other updates meanwhile, so send everything again.
            self.sent = SentState { leading: leads, sealed: self.stored_to, ..SentState::default() };
            if !self.send(ToValidator::IsLeader(leads)) {
                return false;
            }
        }

        !leads
            || self.send_setup(state)
                && self.send_policies(state)
                && self.send_batches(state, batches)
                && self.send_seals(state)
    }

    /// Includes a policy in the next updates. A validator reports its readiness only when it receives the policy.
    pub(super) fn repeat_policy(&mut self, policy: &Digest) {
        self.sent.policies.remove(policy);
    }

    pub(super) fn awaits_earlier_seals(&self) -> bool {
        self.sent.leading && !self.sent.earlier_seals
    }

    /// If the queue is full, the stream still awaits them.
    pub(super) fn send_earlier_seals(&mut self, seals: &[&SealedBatch]) {
        self.sent.earlier_seals = seals.iter().all(|&seal| self.send(ToValidator::EarlierSeal(Box::new(seal.clone()))));
    }

    fn send(&self, message: ToValidator) -> bool {
        self.out.try_send(message).is_ok()
    }

    fn send_setup(&mut self, state: &State) -> bool {
        let settings = &state.settings.active;
        let policies = signing_policies(state);
        let setup =
            Some((state.validators_tag(), state.settings.version, policies.clone(), state.group.membership_index));
        let fee = RecordFee::of(&state.policies.tariff);
        let active_policy = state.slot(Slot::Signing).row.active;
        if self.sent.setup == setup
            && self.sent.active_policy == active_policy
            && self.sent.fee == fee
            && self.sent.past == state.records.validators.past
        {
            return true;
        }

        self.sent.setup = setup;
        self.sent.active_policy = active_policy;
        self.sent.fee = fee;
        self.sent.past.clone_from(&state.records.validators.past);

        self.send(ToValidator::SigningSetup(Box::new(SigningSetup {
            validators: Validators {
                earlier: None,
                past: None,
                limits: None,
                restore_end: None,
                ..state.records.validators.clone()
            },
            quorum: u32::try_from(state.quorum()).unwrap_or(u32::MAX),
            collect_timeout_ms: settings.turn_ms,
            limits: settings.policy_limits(),
            policies,
            active_policy,
            keys_changed_at: state.records.keys_changed_at.unwrap_or_default(),
        })))
    }

    fn send_policies(&mut self, state: &State) -> bool {
        let current = signing_policies(state);
        self.sent.policies.retain(|digest| current.contains(digest));

        // The active policy comes first, because batches wait for it.
        for digest in state.slot(Slot::Signing).row.active.into_iter().chain(current) {
            if self.sent.policies.contains(&digest) {
                continue;
            }
            let Some(row) = state.policies.get(&digest) else { continue };
            let Some(component) = state.policies.components.get(&row.component) else { continue };

            let config = row.config.clone();
            let wasi_answers = row.description.wasi_answers();
            let policy = if !self.level.has(row.description.feature()) {
                // An earlier release could load the component, and would then sign other verdicts. Without the bytes,
                // it reports that it cannot run the policy.
                ToValidator::Policy { digest, component: Vec::new(), config, wasi_answers }
            } else if is_large(component.len()) {
                ToValidator::LargePolicy { digest, component: row.component, config, wasi_answers }
            } else {
                ToValidator::Policy { digest, component: component.to_vec(), config, wasi_answers }
            };

            if !self.send(policy) {
                return false;
            }
            self.sent.policies.insert(digest);
        }

        true
    }

    fn send_batches(&mut self, state: &State, shared: &mut SharedBatches) -> bool {
        self.sent.batches.retain(|(batch, _)| state.records.index.pending.contains(batch));
        for batch in state.open_batches() {
            if self.sent.batches.contains(&(batch.number, batch.attempt)) {
                continue;
            }

            let Some(contents) = state.contents_to_evaluate(batch) else { continue };
            let open =
                shared.entry(batch.number).or_insert_with(|| Arc::new(OpenBatch::new(Batch::clone(batch), contents)));
            if !self.send(ToValidator::Batch(Arc::clone(open))) {
                return false;
            }
            self.sent.batches.insert((batch.number, batch.attempt));
        }

        true
    }

    fn send_seals(&mut self, state: &State) -> bool {
        let from = self.sent.sealed;
        if state.records.counters.sealed_at <= from {
            return true;
        }

        let new_seals: Vec<(LogIndex, u64)> =
            state.records.index.seals.range(LogIndex(from.0 + 1)..).map(|(at, n)| (*at, *n)).collect();
        // Send only the last `MAX_SENT_SEALS` batches, and only if the state still has their records. The validator
        // fetches the others from other validators.
        for (at, number) in new_seals.iter().skip(new_seals.len().saturating_sub(MAX_SENT_SEALS)) {
            let Some(batch) = state.records.batches.get(number).filter(|batch| !batch.records.is_empty()) else {
                continue;
            };
            if !self.send(ToValidator::Sealed(Box::new(Batch::clone(batch)))) {
                return false;
            }
            self.sent.sealed = *at;
        }

        self.sent.sealed = state.records.counters.sealed_at;
        true
    }
}

fn signing_policies(state: &State) -> BTreeSet<Digest> {
    state.policies.iter().filter(|(_, row)| row.slot == Slot::Signing).map(|(digest, _)| *digest).collect()
}
