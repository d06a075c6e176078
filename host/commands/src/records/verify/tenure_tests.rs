//! Validators come, go and return while records and statements flow. After each change, `verify` must accept every real
//! proof, and refuse later ones from all removed keys together with a minority of the present set.
//!
//! Old disks and changes that never commit come before some restores. The admin then follows the printed advice.

use std::collections::BTreeSet;

use api::directory::SetName;
use api::header::Header;
use api::points::HoldingView;
use kernel::base::envelope::{ATTESTATION_TYPE, RECORD_TYPE, STATEMENT_TYPE, TIME_TYPE};
use kernel::base::random::Random;
use kernel::model::points::{SealStatement, SignedStatement, Statement};
use kernel::model::records::certificate::leaves;
use kernel::model::records::validators::least_quorum;
use kernel::model::records::{
    Attestation, Order, Record, Seal, SealedBatch, SetId, SignedTime, SignedTimes, SubmittedRecord, Validator, Verdict,
    tree,
};
use kernel::model::restore::Recovery;
use kernel::model::rounds::Presence;
use kernel::rules::points::statement::StatementTree;
use kernel::rules::records::set_import::KeyConflict;
use kernel::testing::{self, ClusterSetup, NativePolicy, PolicyUpload};
use kernel::{
    ClusterId, Command, Feature, FeatureLevel, Genesis, LogIndex, NodeId, Operation, Restore, RoundId, Settings, State,
};
use net::keys::NodeKey;
use wire::records::record_with_proof;

use super::*;

const KEYS: u8 = 7;
const HOUR_MS: u64 = 3_600_000;

fn key(number: u8) -> NodeKey {
    NodeKey::from_seed(&[number; 32])
}

fn key_of(node: NodeId) -> NodeKey {
    (1..=KEYS).map(key).find(|key| key.id() == node).unwrap()
}

enum Proof {
    Record(Box<RecordView>),
    Statement(Value),
}

impl Proof {
    fn verify(&self, keys: &Directory) -> Result<(), Failure> {
        match self {
            Self::Record(record) => {
                RecordVerifier { keys: Some(keys), body: None, last: None }.verify(record).map(drop)
            }
            Self::Statement(view) => statements::verify(view.clone(), Some(keys), &mut Reliance::default()).map(drop),
        }
    }
}

/// What the super has done with its old state before the restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mishap {
    Nothing,
    /// It has admitted the listed validators, after the hellos of the others.
    OldDisk,
    /// It has admitted them after a wait in vain.
    OldDiskWithoutHellos,
    /// Its log ends with the change of a validator that no other super has received.
    UncommittedChange(u8),
}

struct Cluster {
    seed: u64,
    state: State,
    random: Random,
    now_ms: u64,
    backup: Option<State>,
    real: Vec<Proof>,
    newest_seal: Option<Certificate>,
    /// The numbers of the records and the rounds of the statements that the present set has sealed, and no ended set
    /// can have: they follow all earlier ones and the upgrade.
    own_records: Vec<u64>,
    own_rounds: Vec<RoundId>,
    last_sealed: u64,
}

impl Cluster {
    fn new(seed: u64, level: FeatureLevel) -> Self {
        let mut cluster = Self {
            seed,
            state: State::default(),
            random: Random::new(seed),
            now_ms: 1_800_000_000_000,
            backup: None,
            real: Vec::new(),
            newest_seal: None,
            own_records: Vec::new(),
            own_rounds: Vec::new(),
            last_sealed: 0,
        };

        let now_ms = cluster.now_ms;
        let founder = key(100).id();
        let setup = ClusterSetup::new(founder, Settings::default(), &["sign", "flat", "strikes"], now_ms);
        cluster.state = ClusterSetup { level, ..setup }.state();
        cluster.apply(&Command::Join(testing::join(key(101).id(), "member", now_ms)));
        cluster.toggle_validator(1);
        cluster
    }

    fn apply(&mut self, command: &Command) {
        self.state.apply_next(command).reply.unwrap();
    }

    fn directory(&self) -> Directory {
        serde_json::from_value(to_json(&views::directory(&self.state, self.now_ms))).unwrap()
    }

    fn step(&mut self) {
        self.now_ms += 1_000;
        match self.random.below(20) {
            0..=3 => {
                let number = 1 + self.random.below(KEYS.into()) as u8;
                self.toggle_validator(number);
            }
            4..=8 => self.order(),
            9..=13 => self.seal_any_batch(),
            14..=16 => self.settle_and_seal_statement(),
            17 => self.backup = Some(self.state.clone()),
            18 => self.upgrade(),
            _ => self.restore_after_any_mishap(),
        }
    }

    fn restore_after_any_mishap(&mut self) {
        let turn = self.seed as usize + self.state.ancestors().len();
        let uncommitted = Mishap::UncommittedChange(1 + (turn % usize::from(KEYS)) as u8);
        let mishap = [Mishap::Nothing, Mishap::OldDisk, Mishap::OldDiskWithoutHellos, uncommitted][turn % 4];

        let reopened = self.restore(mishap);
        let is_old_disk = matches!(mishap, Mishap::OldDisk | Mishap::OldDiskWithoutHellos);
        assert!(is_old_disk || reopened == 0, "seed {}: {mishap:?} has ended a set too early", self.seed);
    }

    fn toggle_validator(&mut self, number: u8) {
        let node = key(number).id();
        let operation = match self.state.records.validators.get(&node) {
            Some(_) if self.state.records.validators.set.len() == 1 => return,
            Some(_) => Operation::RemoveValidator(node),
            None => Operation::AddValidator(Validator {
                node,
                name: String::new(),
                address: "a:1".into(),
                has_connected: false,
            }),
        };
        self.operate(operation);
        self.forget_own_proofs();
    }

    fn forget_own_proofs(&mut self) {
        self.own_records.clear();
        self.own_rounds.clear();
    }

    fn upgrade(&mut self) {
        if !self.state.has(Feature::Tenures) {
            self.apply(&testing::raise_level(FeatureLevel::NEWEST, self.now_ms));
            self.forget_own_proofs();
        }
    }

    fn record(&self, body: &str) -> SubmittedRecord {
        let expires_ms = self.now_ms + HOUR_MS;
        let header =
            Header { cluster: self.state.group.cluster.to_string(), nonce: self.now_ms.to_string(), expires_ms };
        let payload = header.payload(body.as_bytes());
        let signature = key(102).sign(RECORD_TYPE, &payload);
        SubmittedRecord { record: Record::new(key(102).id(), payload, Some(signature)), forward: 0, expires_ms }
    }

    fn order(&mut self) {
        let records = (0..=self.random.below(2)).map(|number| self.record(&number.to_string())).collect();
        self.apply(&Command::Order(Box::new(Order { now_ms: self.now_ms, records, ..Order::default() })));
    }

    /// Batches can overtake each other, and wait while the set changes. Some clocks are wrong, and some seals lack times.
    fn seal_any_batch(&mut self) {
        let pending: Vec<u64> = self.state.records.index.pending.iter().copied().collect();
        if pending.is_empty() {
            return;
        }

        let batch = self.state.records.batches[&pending[self.random.index(pending.len())]].clone();
        let records: Vec<Record> =
            self.state.records.contents[&batch.number].records.iter().map(|it| it.record.clone()).collect();
        let codes = vec![0; records.len()];
        let attestation = self.state.attestation(&batch, &codes).unwrap();
        let skew_ms = if self.random.below(4) == 0 { None } else { Some(self.random.below(3) * HOUR_MS) };
        let certificate = certify(attestation, &self.state.records.validators.keys(), batch.ordered_ms, skew_ms);

        let Certificate { signatures, times, .. } = certificate.clone();
        let set_version = self.state.records.validators.version;
        self.apply(&Command::Seal(Box::new(Seal {
            batch: batch.number,
            attempt: 0,
            set_version,
            codes,
            signatures,
            times,
        })));
        self.newest_seal = Some(certificate.clone());
        self.real.push(record_proof(certificate, batch.ordered_ms, records));

        if batch.first_sequence > self.last_sealed {
            self.own_records.push(batch.first_sequence);
            self.last_sealed = *batch.sequences().end();
        }
    }

    fn settle_and_seal_statement(&mut self) {
        let report = testing::report(&self.state, |_| Presence::Up);
        let [ban, reward] = ["strikes", "flat"].map(NativePolicy::parse);
        self.apply(&Command::Settle(Box::new(testing::settlement(&self.state, report, &ban, &reward, self.now_ms))));

        let statement = StatementTree::of(&self.state).statement;
        if self.state.awaits_statement(&statement) {
            let (signed, proof) = self.sign_statement(statement, &self.state.records.validators.keys());
            self.own_rounds.push(signed.statement.round);
            self.apply(&Command::SealStatement(Box::new(SealStatement {
                signed,
                previous: self.state.ledger.statement,
            })));
            self.real.push(proof);
        }
    }

    fn sign_statement(&self, statement: Statement, signers: &BTreeSet<NodeId>) -> (SignedStatement, Proof) {
        let payload = statement.payload();
        let signatures = signers.iter().map(|node| (*node, key_of(*node).sign(STATEMENT_TYPE, &payload))).collect();
        let signed = SignedStatement { statement, signatures };
        let holding = StatementTree::of(&self.state).proof(&key(101).id()).unwrap();
        let proof = Proof::Statement(to_json(&HoldingView::of(&holding, &signed)));
        (signed, proof)
    }

    /// Restores the last backup. The validators return, and bring the last directory of the old incarnation.
    /// Returns how many sets the admin had to reopen.
    fn restore(&mut self, mishap: Mishap) -> usize {
        let Some(backup) = self.backup.take() else { return 0 };
        let last = self.directory();
        let returning = self.state.records.validators.keys();
        self.state = backup;
        let open_sets = self.suffer(mishap, &returning);

        let genesis = Genesis([8 + self.state.ancestors().len() as u8; 16]);
        let founder = self.state.group.seats[0].holder.clone();
        let restore = Restore { genesis, founder, now_ms: self.now_ms, level: FeatureLevel::NEWEST };
        self.apply(&Command::Restore(Box::new(restore)));
        self.operate(Operation::Recover(Box::new(Recovery::OpenSets(open_sets))));
        self.apply(&testing::start_term(self.state.group.term.0 + 1, key(100).id(), self.now_ms));
        self.apply(&Command::AddRecordFacts(Box::new(trust::record_facts(&last))));

        self.last_sealed = 0;
        self.add_missing(&returning);
        self.follow_advice(&last)
    }

    fn operate(&mut self, operation: Operation) {
        self.apply(&testing::operate(operation, "", self.now_ms));
    }

    fn add_missing(&mut self, validators: &BTreeSet<NodeId>) {
        let missing = validators - &self.state.records.validators.keys();
        (1..=KEYS)
            .filter(|number| missing.contains(&key(*number).id()))
            .for_each(|number| self.toggle_validator(number));
    }

    /// Returns the sets whose end is not committed.
    fn suffer(&mut self, mishap: Mishap, listed: &BTreeSet<NodeId>) -> Vec<SetId> {
        let set = SetId { genesis: self.state.group.cluster.genesis, version: self.state.records.validators.version };
        match mishap {
            Mishap::Nothing => {}
            Mishap::OldDisk => {
                let validator = self.state.records.validators.set[0].node;
                let seal = self.newest_seal.as_ref();
                if let Some(sign) =
                    seal.and_then(|seal| self.state.evidence_in_certificate(validator, seal, self.now_ms))
                {
                    self.apply(&Command::ValidatorAhead(sign));
                }
                self.add_missing(listed);
            }
            Mishap::OldDiskWithoutHellos => self.add_missing(listed),
            Mishap::UncommittedChange(number) => {
                self.toggle_validator(number);
                return vec![set];
            }
        }
        Vec::new()
    }

    /// Lets the saved keys count, and reopens the sets that `verify` names. Returns their number.
    fn follow_advice(&mut self, saved: &Directory) -> usize {
        let saved = trust::record_facts(saved).sets;
        if !KeyConflict::between(self.state.records.validators.earlier_sets(), &saved).is_empty() {
            self.operate(Operation::ReplaceSets(saved));
        }

        let directory = self.directory();
        let mut named = BTreeSet::new();
        for failure in self.real.iter().filter_map(|proof| proof.verify(&directory).err()) {
            let advice = failure.hint.as_deref().and_then(|hint| hint.split_once("`pingward validators reopen "));
            let (_, set) = advice.unwrap_or_else(|| panic!("seed {}: no advice in {failure:?}", self.seed));
            named.insert(set.trim_end_matches('`').parse::<SetName>().unwrap());
        }

        for name in &named {
            let set = SetId { genesis: name.genesis.unwrap(), version: name.version };
            self.operate(Operation::ReopenSet { set, until_ms: None });
        }
        named.len()
    }

    /// Even all keys of an open or reopened set can sign nothing after the end of their incarnation.
    fn check_ends(&self) {
        let directory = self.directory();
        let real = StatementTree::of(&self.state).statement;
        for earlier in self.state.records.validators.earlier_sets() {
            let cluster = ClusterId { genesis: earlier.genesis, ..real.cluster.clone() };
            let time_ms = earlier.end.unwrap().time_ms + 1;
            let newest = earlier.sets.last().unwrap().0;

            for (version, keys) in earlier.sets.iter().filter(|it| it.0 == newest || earlier.is_reopened(it.0)) {
                let forged = Statement { cluster: cluster.clone(), time_ms, set_version: *version, ..real.clone() };
                let (_, proof) = self.sign_statement(forged, &keys.iter().copied().collect());
                let refusal = proof.verify(&directory).unwrap_err();
                assert!(refusal.message.contains("proves no time after"), "seed {}: {}", self.seed, refusal.message);
            }
        }
    }

    fn seal_new_batch(&mut self) {
        self.now_ms += 1_000;
        self.order();
        self.seal_any_batch();
    }

    /// All forgeries that these keys can make in the name of a set.
    fn forgeries(&self, set_version: u64, signers: &BTreeSet<NodeId>) -> Vec<Proof> {
        let mut forged = Vec::new();
        let records = vec![self.record("forged").record];
        let digests = [(records[0].digest(), &Verdict::Signed)];

        for first_sequence in self.own_records.last().copied().into_iter().chain([self.last_sealed + 1]) {
            // The thief tries the batch number and the times that are most likely to be within the tenure.
            let batches = self
                .state
                .records
                .batches
                .values()
                .filter(|it| it.sealed.iter().any(|seal| seal.set_version == set_version));
            let (batch, ordered_ms) = batches.map(|it| (it.number, it.ordered_ms)).next().unwrap_or((1, self.now_ms));
            let attestation = Attestation {
                cluster: self.state.group.cluster.clone(),
                batch,
                attempt: 0,
                set_version,
                policy: PolicyUpload::native("sign").digest(),
                first_sequence,
                count: 1,
                root: tree::root(leaves(first_sequence, digests)),
            };
            forged.push(record_proof(certify(attestation, signers, ordered_ms, None), ordered_ms, records.clone()));
        }

        let real = StatementTree::of(&self.state).statement;
        let tenure = trust::set_of(&self.directory(), &real.cluster, set_version).unwrap().tenure;
        let time_ms = tenure.and_then(|tenure| tenure.times_ms).map_or(self.now_ms, |span| span.first);
        let next_round = self.state.ledger.statement.map_or(RoundId(1), |last| last.round.next());
        for round in self.own_rounds.last().copied().into_iter().chain([next_round]) {
            forged.push(self.sign_statement(Statement { round, time_ms, set_version, ..real.clone() }, signers).1);
        }
        forged
    }

    /// Returns how many forgeries had a quorum of their set.
    fn check_forgeries(&mut self, seed: u64) -> usize {
        // The largest minority that is no quorum, and all keys outside the present set.
        let mut honest: Vec<NodeId> = self.state.records.validators.keys().into_iter().collect();
        for _ in 0..(honest.len() - 1) / 2 {
            honest.remove(self.random.index(honest.len()));
        }

        let directory = self.directory();
        let mut with_quorum = 0;
        for (version, keys) in &self.state.records.validators.sets {
            let stolen: BTreeSet<NodeId> = keys.iter().copied().filter(|node| !honest.contains(node)).collect();
            if stolen.len() < least_quorum(keys.len()) {
                continue;
            }

            for forged in self.forgeries(*version, &stolen) {
                let refusal = forged.verify(&directory).expect_err(&format!("seed {seed}: a forgery of set {version}"));
                assert!(refusal.message.contains("never sealed"), "seed {seed}: {}", refusal.message);
                with_quorum += 1;
            }
        }
        with_quorum
    }

    fn check_real_proofs(&self, seed: u64) {
        let directory = self.directory();
        for proof in &self.real {
            assert!(proof.verify(&directory).is_ok(), "seed {seed}: {:?}", proof.verify(&directory));
        }
    }
}

/// `skew_ms` is the error of the first signer's clock, which is behind; `None` gives a certificate without times.
fn certify(attestation: Attestation, signers: &BTreeSet<NodeId>, ordered_ms: u64, skew_ms: Option<u64>) -> Certificate {
    let payload = attestation.payload();
    let signatures = signers.iter().map(|node| (*node, key_of(*node).sign(ATTESTATION_TYPE, &payload))).collect();

    let times = skew_ms.map(|skew_ms| {
        let mut times = Vec::new();
        for (position, validator) in (0..).zip(signers.iter().copied()) {
            let seen_ms = ordered_ms - skew_ms + position * skew_ms;
            let signature = key_of(validator).sign(TIME_TYPE, &SignedTime::payload(&attestation, ordered_ms, seen_ms));
            times.push(SignedTime { validator, seen_ms, signature });
        }
        SignedTimes { ordered_ms, signers: times }
    });
    Certificate { attestation, signatures, times }
}

fn record_proof(certificate: Certificate, ordered_ms: u64, records: Vec<Record>) -> Proof {
    let verdicts = vec![Verdict::Signed; records.len()];
    let records = records.into_iter().map(Into::into).collect();
    let batch =
        SealedBatch { log_index: LogIndex(2), previous: LogIndex(1), ordered_ms, certificate, verdicts, records };
    Proof::Record(Box::new(RecordView::of(&record_with_proof(&batch, 0).unwrap())))
}

#[test]
fn every_real_proof_verifies_and_no_minority_makes_a_later_one() {
    let mut real = 0;
    let mut forged = 0;
    let mut restores = 0;
    for seed in 0..test_support::seeds(6, 60, 2_000) {
        let level = FeatureLevel(Feature::Tenures.level().0 - u32::from(seed % 2 == 1));
        let mut cluster = Cluster::new(seed, level);

        for step in 1..=80 {
            cluster.step();
            if step % 8 == 0 && cluster.state.has(Feature::Tenures) {
                forged += cluster.check_forgeries(seed);
            }
            if step % 40 == 0 {
                cluster.check_real_proofs(seed);
                cluster.check_ends();
            }
        }
        real += cluster.real.len();
        restores += cluster.state.ancestors().len();
    }
    assert!(real > 100 && forged > 100 && restores > 2, "{real} real proofs, {forged} forgeries, {restores} restores");
}

#[test]
fn an_ended_set_cannot_move_a_proof_to_another_time_or_batch() {
    let mut cluster = Cluster::new(0, FeatureLevel::NEWEST);
    cluster.order();
    let batch = cluster.state.records.batches[&1].clone();
    let records: Vec<Record> = cluster.state.records.contents[&1].records.iter().map(|it| it.record.clone()).collect();
    let attestation = cluster.state.attestation(&batch, &vec![0; records.len()]).unwrap();
    cluster.seal_any_batch();
    cluster.settle_and_seal_statement();
    let statement = StatementTree::of(&cluster.state).statement;
    let signers = cluster.state.records.validators.keys();
    cluster.toggle_validator(2);

    let directory = cluster.directory();
    let refusal = |proof: Proof| proof.verify(&directory).err().map(|failure| failure.message);
    let signed = |attestation: &Attestation, ordered_ms, skew_ms| {
        refusal(record_proof(certify(attestation.clone(), &signers, ordered_ms, skew_ms), ordered_ms, records.clone()))
    };
    assert_eq!(signed(&attestation, 1, None), None, "without times, a proof claims none");
    assert!(signed(&attestation, 1, Some(0)).unwrap().ends_with("never sealed this time"));
    assert!(signed(&attestation, batch.ordered_ms, Some(9 * HOUR_MS)).unwrap().ends_with("never sealed this time"));
    assert!(signed(&Attestation { batch: 2, ..attestation }, 1, None).unwrap().ends_with("this batch number"));

    let postdated = Statement { time_ms: statement.time_ms + 1, ..statement };
    assert!(refusal(cluster.sign_statement(postdated, &signers).1).unwrap().ends_with("never sealed this time"));
}

#[test]
fn only_an_old_disk_without_hellos_needs_a_reopening() {
    let cases = [(Mishap::OldDisk, 0), (Mishap::OldDiskWithoutHellos, 1), (Mishap::UncommittedChange(3), 0)];
    for (mishap, reopened) in cases {
        let mut cluster = Cluster::new(0, FeatureLevel::NEWEST);
        cluster.seal_new_batch();
        cluster.backup = Some(cluster.state.clone());
        cluster.seal_new_batch();
        cluster.toggle_validator(2);
        cluster.seal_new_batch();

        assert_eq!(cluster.restore(mishap), reopened, "{mishap:?}");
        cluster.check_real_proofs(0);
        cluster.check_ends();
    }
}

#[test]
fn an_open_set_proves_no_time_after_the_end_until_an_admin_moves_it() {
    let mut cluster = Cluster::new(0, FeatureLevel::NEWEST);
    cluster.order();
    let records: Vec<Record> = cluster.state.records.contents[&1].records.iter().map(|it| it.record.clone()).collect();
    let attestation = cluster.state.attestation(&cluster.state.records.batches[&1], &vec![0; records.len()]).unwrap();
    let signers = cluster.state.records.validators.keys();
    cluster.backup = Some(cluster.state.clone());
    cluster.restore(Mishap::Nothing);

    let end_ms = cluster.state.records.validators.restore_end.unwrap().time_ms;
    let [at_end, too_late, without_times] = [(end_ms, Some(0)), (end_ms + 1, Some(0)), (end_ms + 1, None)]
        .map(|(ms, skew_ms)| record_proof(certify(attestation.clone(), &signers, ms, skew_ms), ms, records.clone()));
    let directory = cluster.directory();
    assert!(at_end.verify(&directory).is_ok() && without_times.verify(&directory).is_ok());
    let hint = too_late.verify(&directory).unwrap_err().hint.unwrap();
    assert!(hint.starts_with("do not trust it") && hint.contains("--until"), "{hint}");

    let set = SetId { genesis: attestation.cluster.genesis, version: 1 };
    cluster.operate(Operation::ReopenSet { set, until_ms: Some(end_ms + 1) });
    assert!(too_late.verify(&cluster.directory()).is_ok());
}

#[test]
fn older_keys_ask_for_newer_ones_that_confirm_a_set() {
    let mut cluster = Cluster::new(0, FeatureLevel::NEWEST);
    let older = cluster.directory();
    cluster.toggle_validator(2);
    cluster.seal_new_batch();
    assert!(cluster.real[0].verify(&older).unwrap_err().hint.unwrap().contains("newer keys must confirm"));
}
