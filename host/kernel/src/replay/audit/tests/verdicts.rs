//! The facts about authors in audits, statements and backtests.

use super::*;
use crate::base::envelope::ATTESTATION_TYPE;
use crate::model::records::{Order, PolicyReadiness, Record, Seal, SubmittedRecord, Verdict};
use crate::replay::backtest::signing::{NeedsMembers, PastBatch};
use crate::rules::checks::pool_basis::PoolBasis;

impl Cluster {
    fn activate_signing(&mut self, name: &str) {
        let upload = PolicyUpload::native(name);
        upload.staging(&[0, 1], 0).into_iter().for_each(|command| self.accept(command));
        for validator in (0..4).map(validator) {
            self.accept(Command::PolicyReadiness(PolicyReadiness { validator, policy: upload.digest(), error: None }));
        }
        self.operate(upload.activation());
        self.rounds(3, "ssss");
    }

    /// Orders a batch with one record of the member `a`.
    fn order_record(&mut self) {
        let record = Record::new(node("a"), format!("{{}}\n{}", self.log.len()).into_bytes(), None);
        let records = vec![SubmittedRecord { record, forward: 0, expires_ms: 1 << 20 }];
        self.accept(Command::Order(Box::new(Order { records, ..Order::default() })));
    }

    fn seal_of(&self, batch: u64, code: u16, signers: u8) -> Command {
        let attestation = self.state.attestation(&self.state.records.batches[&batch], &[code]).unwrap();
        let message = pae(ATTESTATION_TYPE, &attestation.payload());
        let signatures = (0..signers).map(|n| (validator(n), Signature(key(50 + n).sign(&message).to_bytes())));
        let attempt = attestation.attempt;
        let set_version = attestation.set_version;
        Command::Seal(Box::new(Seal {
            batch,
            attempt,
            set_version,
            codes: vec![code],
            signatures: signatures.collect(),
            times: None,
        }))
    }

    /// A cluster in which three batches are open.
    fn with_batches(level: FeatureLevel, policy: &str) -> Self {
        let mut cluster = Self::at_level(level);
        cluster.activate_signing(policy);
        (0..3).for_each(|_| cluster.order_record());
        cluster
    }
}

#[test]
fn audits_and_statements_find_a_verdict_that_rests_on_false_facts() {
    let mut honest = Cluster::with_batches(FeatureLevel::NEWEST, "quota");
    let mut lying = honest.clone();
    let calls = honest.audit().unwrap().policy_calls;
    for (batch, code) in [(3, 1), (1, 0)] {
        honest.accept(honest.seal_of(batch, code, 3));
    }
    assert_eq!(honest.audit().unwrap().policy_calls, calls + 2);
    assert!(!honest.apply(honest.seal_of(2, 1, 1)) && honest.audit().is_ok(), "a rejected seal proves nothing");

    let mut skipping = Auditor::new(State::default());
    skipping.skip_policies();
    assert_eq!(
        honest.audit_with(&mut skipping, false).unwrap().skipped_rounds,
        6,
        "five settled rounds, and the open one"
    );

    lying.accept(lying.seal_of(3, 0, 3));
    let found = difference(lying.audit());
    assert_eq!((found.subject.as_str(), found.node), ("code from the signing policy for record 3", Some(node("a"))));

    let cosign = |accepted| {
        let cluster = lying.state.group.cluster.clone();
        lying.cosign(&mut Cosigner::start(cluster, State::default(), None, None, accepted).unwrap())
    };
    assert_eq!(difference(cosign(RoundId(0))), found);
    cosign(found.round).unwrap();
}

#[test]
fn an_audit_finds_a_deleted_counter() {
    let mut cluster = Cluster::with_batches(FeatureLevel::NEWEST, "quota");
    let (key, _) = cluster.state.records.usage.iter().next().unwrap();
    cluster.state.records.for_test().usage.set(key, None);
    assert_eq!(difference(cluster.audit()).subject, "stored state, count of an author's records");
}

#[test]
fn a_quota_is_backtested_on_history_of_other_policies_and_levels() {
    for level in [FeatureLevel::SEVEN, FeatureLevel::NEWEST] {
        let mut cluster = Cluster::with_batches(level, "sign");
        for batch in [3, 1, 2] {
            cluster.accept(cluster.seal_of(batch, 0, 3));
        }

        let mut state = State::default();
        let quota = NativePolicy::parse("quota");
        let replay = |(command, after): &(Command, State)| PastBatch::replay(&mut state, after.group.applied, command);
        let verdicts = cluster.log.iter().filter_map(replay).flat_map(|past| past.evaluate(&quota, "{}").unwrap().0);
        assert_eq!(verdicts.map(|verdict| verdict == Verdict::Signed).collect::<Vec<_>>(), [false, true, true]);
    }
}

#[test]
fn a_quota_needs_level_8_and_can_then_judge_an_older_batch() {
    let mut cluster = Cluster::with_batches(FeatureLevel::SEVEN, "sign");
    assert!(
        cluster.state.records.usage.iter().next().is_none() && cluster.state.records.contents[&1].authors.is_none()
    );
    let upload = PolicyUpload::native("quota");
    upload.chunks().into_iter().for_each(|chunk| cluster.accept(chunk));
    assert!(upload.stage(0).feature().level() == FeatureLevel::EIGHT && !cluster.apply(upload.stage(0)));

    cluster.accept(testing::raise_level(FeatureLevel::EIGHT, 0));
    cluster.order_record();
    cluster.activate_signing("quota");

    let sent_count = |state: &State, batch: u64| {
        state.contents_to_evaluate(&state.records.batches[&batch]).unwrap().authors.map(|facts| facts[0].today.records)
    };
    assert_eq!(sent_count(&cluster.state, 4), None, "the batch keeps its policy, which does not read the facts");
    for batch in [1, 4, 1] {
        cluster.operate(Operation::RetryBatch(batch));
    }
    assert_eq!([4, 1].map(|batch| sent_count(&cluster.state, batch)), [Some(0), Some(1)], "no record counts twice");
}

#[test]
fn records_keep_the_basis_of_the_pool() {
    let mut cluster = Cluster::with_batches(FeatureLevel::NEWEST, "sign");
    let basis = PoolBasis::of(&cluster.state);
    cluster.order_record();
    cluster.accept(cluster.seal_of(1, 0, 3));
    assert!(PoolBasis::of(&cluster.state).matches(&basis));

    cluster.rounds(1, "ssss");
    assert!(!PoolBasis::of(&cluster.state).matches(&basis));
}

/// The state after history without settled members, and the number of its sealed batches.
fn replay_without_members(cluster: &Cluster) -> Result<(State, usize), NeedsMembers> {
    let mut state = State::default();
    let mut batches = 0;
    for (command, after) in &cluster.log {
        let batch =
            PastBatch::replay_without_members(&mut state, cluster.state.rounds.settled, after.group.applied, command)?;
        batches += usize::from(batch.is_some());
    }
    Ok((state, batches))
}

#[test]
fn batches_are_replayed_without_members_until_history_differs() {
    let mut cluster = Cluster::with_batches(FeatureLevel::NEWEST, "sign");
    cluster.rounds(2, "ssss");
    cluster.order_record();
    for batch in [3, 1, 4] {
        cluster.accept(cluster.seal_of(batch, 0, 3));
    }

    let (state, batches) = replay_without_members(&cluster).unwrap();
    assert_eq!((batches, &state.records.batches), (3, &cluster.state.records.batches));
    assert!(state.members.values().all(|member| member.hot.age == 0));

    let mut unsigned = cluster.clone();
    assert!(!unsigned.apply(unsigned.seal_of(2, 0, 1)));
    assert_eq!(replay_without_members(&unsigned).err(), Some(NeedsMembers));

    // Only the cluster refuses the first record, so its batch 5 has the second one.
    let mut charging = cluster.clone();
    for fee in [u32::MAX, 0] {
        charging.state.policies.for_test().tariff.record_fee = fee;
        charging.order_record();
    }
    charging.accept(charging.seal_of(5, 0, 3));
    assert_eq!(replay_without_members(&charging).err(), Some(NeedsMembers));

    let stale = Settle { settings_version: 99, ..cluster.decide("ssss") };
    assert!(!cluster.apply(Command::Settle(Box::new(stale))));
    assert_eq!(replay_without_members(&cluster).err(), Some(NeedsMembers), "history ends before the retry");
    cluster.rounds(1, "ssss");
    assert_eq!(replay_without_members(&cluster).err(), Some(NeedsMembers));
}
