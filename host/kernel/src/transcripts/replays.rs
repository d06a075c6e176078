//! Applies random commands of every kind to a cluster, while a shadow of each active policy follows its log. A policy
//! must never differ from itself.

use std::collections::BTreeSet;

use ed25519_dalek::Signer as _;
use test_support::seeds;

use super::random::CommandGenerator;
use super::world::{SimulatedRound, World, node, policy};
use crate::apply::idempotency::request_digest;
use crate::base::envelope::{
    APPROVAL_TYPE, APPROVERS_TYPE, ATTESTATION_TYPE, CHANGE_APPROVAL_TYPE, CLAIM_TYPE, PAYOUT_ADDRESS_TYPE,
    STATEMENT_TYPE, TRANSFER_TYPE, pae,
};
use crate::base::random::Random;
use crate::model::access::signed::tests::{id, payload, sign, signed};
use crate::model::approvals::ApprovalError;
use crate::model::checks::SpotChecks;
use crate::model::points::{SealStatement, SignedStatement};
use crate::model::policies::{Fault, FaultKind, Policy, Slot};
use crate::model::records::{
    Attestation, Evidence, Order, PolicyReadiness, RecordFacts, RecordSet, RenewAttempt, Seal, SignedAttestation,
    Validator, ValidatorConnected,
};
use crate::model::restore::{RecordBackup, ValidatorAhead};
use crate::model::rounds::cause;
use crate::model::time::{AdjustTime, ClockOffsets};
use crate::replay::backtest::{Recording, Run, Score};
use crate::replay::shadow::{Shadow, StopReason};
use crate::replay::simulation::Rules;
use crate::rules::points::statement::StatementTree;
use crate::rules::records::tests::{key, submitted};
use crate::rules::rounds::calls::DecisionInputs;
use crate::testing::{self, NativePolicy, PolicyUpload};
use crate::{
    Answer, Command, Digest, FeatureLevel, Join, LogIndex, NodeId, OperateIf, OperateOnce, Operation, Outcome,
    Rejection, Seat, Settings, Settle, Signature, State, Unready,
};

/// All kinds of commands but `restore`, which is in no log.
const KINDS: &str = "found lead join leave outdated banned_hello settle claim owner approve operate chunk stage ready \
    supers operate_if unready order seal seal_statement transfer evidence came able raise adjust_time spot_checks \
    renew_attempt add_record_facts records_returned record_backup validator_ahead operate_once";
/// The test is meaningful only if the cluster accepts commands of these kinds.
const ACCEPTED_KINDS: &str =
    "settle claim owner approve operate_if operate_once order seal evidence came able activate_all";

const POLICIES: [&str; 8] =
    ["flat", "count", "credit:3", "strikes:1,2,3,4", "streak:1,2,6,3", "clears:2,3", "sign", "sign-all"];
/// The keys of the validators, and in another series of the members that sign requests.
const KEYS: [u8; 4] = [1, 2, 3, 4];
const APPROVER: u8 = 11;
const STEPS: u32 = 800;

#[test]
fn each_active_policy_equals_itself_over_random_commands() {
    let mut kinds = BTreeSet::new();
    let mut accepted_kinds = BTreeSet::new();
    for seed in 0..seeds(3, 30, 300) {
        let mut cluster = Cluster::new(seed);
        for step in 0..STEPS {
            if step == STEPS / 2 {
                cluster.require_approvals();
            }
            cluster.step();
        }
        cluster.settle();

        kinds.append(&mut cluster.kinds);
        accepted_kinds.append(&mut cluster.accepted_kinds);
    }

    assert_eq!(kinds, KINDS.split(' ').collect::<BTreeSet<_>>());
    for kind in ACCEPTED_KINDS.split(' ') {
        assert!(accepted_kinds.contains(kind), "{kind}: {accepted_kinds:?}");
    }
}

struct Cluster {
    seed: u64,
    world: World,
    generator: CommandGenerator,
    /// One for each slot of rounds.
    shadows: [Shadow; 2],
    /// A backtest that must simulate what the shadow of the ban slot does.
    backtest: (Recording, Run),
    kinds: BTreeSet<&'static str>,
    accepted_kinds: BTreeSet<&'static str>,
}

impl Cluster {
    fn new(seed: u64) -> Self {
        let mut world = World::create(Settings::default(), &["flat", "strikes:1,2,3,4", "sign"]);
        world.checks_proofs = true;
        for number in KEYS {
            world.join_key(number).unwrap();
            world.operate("", add_validator(number)).reply.unwrap();
        }
        world.settle(&SimulatedRound::default());

        let shadows = Slot::OF_ROUNDS.map(|slot| shadow_of_active(&world.state, slot));
        let generator = CommandGenerator(Random::new(seed));
        let backtest = backtest_of_active(&world.state);
        Self { seed, world, generator, shadows, backtest, kinds: BTreeSet::new(), accepted_kinds: BTreeSet::new() }
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.generator.0.below(bound)
    }

    fn choose<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.generator.0.index(all.len())]
    }

    /// Applies a command to the cluster and its shadows, and compares them.
    fn apply(&mut self, command: Command) -> Outcome {
        let state = &self.world.state;
        let index = LogIndex(state.group.applied.0 + 1);
        let differences = self
            .shadows
            .each_mut()
            .map(|shadow| shadow.apply_entry(index, &command, &mut |inputs| decide(state, inputs)));

        let (recording, run) = &mut self.backtest;
        run.advance(&recording.replay(index, command.clone()), &mut |inputs| decide(state, inputs));

        let kind = command.kind();
        let is_joint = matches!(command.operation(), Some(Operation::ActivateAll { .. }));
        let outcome = self.world.apply_quickly(command);
        self.kinds.insert(kind);
        if outcome.reply.is_ok() {
            self.accepted_kinds.insert(if is_joint { "activate_all" } else { kind });
        }

        let state = &self.world.state;
        for (shadow, difference) in self.shadows.iter_mut().zip(differences) {
            let place = format!("seed {}, entry {}, {kind}, slot {}", self.seed, index.0, shadow.slot());
            let tally = shadow.tally();
            assert_eq!(tally.since.plus(tally.rounds), state.rounds.settled, "{place}: a round is missing");
            assert_eq!((tally.differing_members, tally.real), (0, tally.simulated), "{place}");
            assert_eq!(balances(&shadow.simulated), balances(state), "{place}");

            let Some(difference) = difference else { continue };
            if shadow.slot() == Slot::Ban {
                assert!(*self.backtest.1.state() == shadow.simulated, "{place}: the backtest differs from the shadow");
            }
            assert!(shadow.real == *state, "{place}: the replayed state is not the cluster's");
            if let Some(stop) = tally.stop {
                assert!(stop.reason == StopReason::Faults && difference.fault.is_some(), "{place}: {stop:?}");
            }
            if tally.stop.is_some() || state.slot(shadow.slot()).row.active != Some(shadow.policy()) {
                *shadow = shadow_of_active(state, shadow.slot());
                if shadow.slot() == Slot::Ban {
                    self.backtest = backtest_of_active(state);
                }
            }
        }
        outcome
    }

    fn step(&mut self) {
        match self.below(40) {
            0 => self.activate(),
            1 => self.close_payout(),
            2..6 => self.act_as_member(),
            6..10 => self.act_as_validator(),
            10..13 => self.apply_rare_command(),
            _ => {
                let command = self.generator.command(&mut self.world);
                // The generator's settlements have answers that no policy gave.
                if matches!(command, Command::Settle(_)) {
                    self.settle();
                } else {
                    self.apply(command);
                }
            }
        }
    }

    fn settle(&mut self) {
        let mut observed = SimulatedRound::default();
        for node in self.world.state.members.queue.clone().iter() {
            match self.below(12) {
                0 | 1 => observed.down.insert(*node),
                2 => observed.unknown.insert(*node),
                _ => continue,
            };
        }
        observed.causes = self.choose(&[0, 0, 0, 0, 0, cause::LAG]);

        let report = self.world.settlement(&observed).report;
        let inputs = DecisionInputs::gather(&self.world.state, report, Vec::new(), self.world.now_ms);
        let mut settle = decide(&self.world.state, inputs);
        match self.below(20) {
            0 => settle.reward.answer = Answer::Fault(Fault::new(FaultKind::Deadline, "a busy super")),
            1 => settle.settings_version += 1,
            _ => {}
        }
        self.apply(Command::Settle(Box::new(settle)));
    }

    /// Applies a decision with the present tag of its subject, as the console does.
    fn operate_with_tag(&mut self, operation: Operation) {
        let tag = self.world.state.tag_for(&operation).unwrap();
        let request = request_digest(&operation, "");
        let operate = testing::decision(operation, "", self.world.now_ms);
        let command = if self.generator.0.coin() {
            Command::OperateIf(OperateIf { tag, operate })
        } else {
            let key = Digest::of(&self.world.state.group.applied.0.to_be_bytes());
            Command::OperateOnce(Box::new(OperateOnce { key, request, tag: Some(tag), operate }))
        };
        self.apply(command);
    }

    fn submit(&mut self, payload_type: &str, signer: u8, fields: &str) {
        self.apply(signed(&self.world.state, payload_type, &[signer], fields).unwrap());
    }

    fn require_approvals(&mut self) {
        let keys = format!(r#"[{{"name":"a","key":"{}"}}]"#, id(APPROVER));
        let fields = format!(r#""version":1,"threshold":1,"keys":{keys},"require":["payouts"]"#);
        let list = sign(APPROVERS_TYPE, &[APPROVER], &payload(&self.world.state, &fields));
        let now_ms = self.world.state.clock.stamp_ms;
        self.apply(testing::operate(Operation::SetApprovers(list), "", now_ms)).reply.unwrap();
    }

    /// Stages a random policy, and gets all that its activation needs.
    fn prepare_policy(&mut self) -> PolicyUpload {
        let upload = PolicyUpload::native(self.choose(&POLICIES));
        let seats: Vec<u8> = self.world.state.group.seats.iter().map(|row| row.seat.0).collect();
        for command in upload.staging(&seats, self.world.now_ms) {
            self.apply(command);
        }

        let policy = upload.digest();
        for validator in self.world.state.records.validators.keys() {
            self.apply(Command::PolicyReadiness(PolicyReadiness { validator, policy, error: None }));
        }
        self.submit(APPROVAL_TYPE, APPROVER, &format!(r#""slot":"{}","policy":"{policy}""#, upload.slot));
        upload
    }

    fn activate(&mut self) {
        let upload = self.prepare_policy();
        if self.generator.0.coin() {
            self.operate_with_tag(upload.activation());
            return;
        }

        // The cluster rejects two policies for the same slot.
        let policies = vec![upload.digest(), self.prepare_policy().digest()];
        self.operate_with_tag(Operation::ActivateAll { policies, round: None, emergency: false });
    }

    /// If the payout needs approvals, members earn more before it is closed.
    fn close_payout(&mut self) {
        let name = format!("p{}", self.world.state.group.applied.0);
        let close = testing::operate(testing::close_payout(&self.world.state, &name, 0), "", self.world.now_ms);
        let Err(Rejection::Approval(ApprovalError::Requested { number, .. })) = self.apply(close.clone()).reply else {
            return;
        };

        let request = self.world.state.change_requests(0).find(|request| request.number == number).unwrap();
        let fields = format!(r#""request":{number},"change":{}"#, serde_json::to_string(&request.lines).unwrap());
        self.submit(CHANGE_APPROVAL_TYPE, APPROVER, &fields);
        self.settle();
        self.apply(close);
    }

    fn act_as_member(&mut self) {
        let number = self.choose(&KEYS);
        let node = id(number);
        let sequence = self.world.state.group.applied.0;
        let amount = 1 + self.below(40);

        match self.below(6) {
            0 | 1 => drop(self.apply(Command::Join(Join { node, ..self.world.join("n") }))),
            2 | 3 => self.submit(CLAIM_TYPE, number, &format!(r#""sequence":{sequence},"amount":{amount}"#)),
            4 => {
                let fields = format!(r#""sequence":{sequence},"amount":{amount},"to":"{}""#, id(9));
                self.submit(TRANSFER_TYPE, number, &fields);
            }
            _ => {
                let fields = format!(r#""node":"{node}","sequence":{sequence},"address":"bank {number}""#);
                self.submit(PAYOUT_ADDRESS_TYPE, number, &fields);
            }
        }
    }

    fn act_as_validator(&mut self) {
        let number = self.choose(&KEYS);
        let validator = validator_id(number);
        let state = &self.world.state;
        let now_ms = state.clock.stamp_ms;

        match self.generator.0.below(6) {
            0 => drop(self.apply(Command::ValidatorConnected(ValidatorConnected { validator }))),
            1 => {
                let error = self.choose(&[None, Some("out of memory")]).map(String::from);
                self.apply(Command::PolicyReadiness(PolicyReadiness { validator, policy: policy("sign"), error }));
            }
            2 => {
                let statement = StatementTree::of(state).statement;
                let signatures = signatures(state, STATEMENT_TYPE, &statement.payload());
                let seal = SealStatement {
                    signed: SignedStatement { statement, signatures },
                    previous: state.ledger.statement,
                };
                self.apply(Command::SealStatement(Box::new(seal)));
            }
            3 => {
                let [first, second] = [b"one", b"two"].map(|root| attest(state, number, Digest::of(root)));
                self.apply(Command::Evidence(Box::new(Evidence { validator, first, second, now_ms })));
                self.operate_with_tag(add_validator(number));
            }
            _ => {
                let records = vec![submitted(&key(100), &state.group.applied.0.to_string(), now_ms + 600_000)];
                self.apply(Command::Order(Box::new(Order { now_ms, forwards: Vec::new(), records, via: None })));
                self.seal_oldest_batch();
            }
        }
    }

    fn seal_oldest_batch(&mut self) {
        let state = &self.world.state;
        let Some(number) = state.records.index.pending.first() else { return };
        let batch = &state.records.batches[number];
        let codes = vec![0; batch.records.len()];
        let signatures = signatures(state, ATTESTATION_TYPE, &state.attestation(batch, &codes).unwrap().payload());

        let set_version = state.records.validators.version;
        let seal = Seal { batch: *number, attempt: batch.attempt, set_version, codes, signatures, times: None };
        self.apply(Command::Seal(Box::new(seal)));
    }

    fn apply_rare_command(&mut self) {
        let state = &self.world.state;
        let now_ms = self.world.now_ms;
        let ahead = ValidatorAhead {
            validator: validator_id(1),
            checked: state.rounds.settled,
            is_replaced: false,
            now_ms,
            certificate: None,
        };
        let adjustment =
            AdjustTime { now_ms, after: state.clock.time_changed_at(), jump_ms: 0, clocks: ClockOffsets::default() };

        let mut commands = vec![
            testing::create(testing::creation(node("super"), Settings::default(), now_ms)),
            testing::start_term(state.group.term.0 + 1, node("super"), now_ms),
            testing::update_supers(0, Vec::new(), now_ms),
            testing::raise_level(FeatureLevel::NEWEST, now_ms),
            Command::BannedHello(id(1)),
            Command::Unready(Unready { seat: Seat(0), policy: policy("flat"), reason: "out of memory".into() }),
            Command::AdjustTime(adjustment),
            Command::SpotChecks(SpotChecks { via: None, policy: policy("check"), results: Vec::new(), now_ms }),
            Command::RenewAttempt(RenewAttempt { batch: state.records.counters.batch, attempt: 0, disputed: None }),
            Command::AddRecordFacts(Box::<RecordFacts>::default()),
            Command::RecordsReturned(RecordSet::default()),
            Command::RecordBackup(RecordBackup { now_ms }),
            Command::ValidatorAhead(ahead),
        ];
        let command = commands.swap_remove(self.generator.0.index(commands.len()));
        self.apply(command);
    }
}

fn shadow_of_active(state: &State, slot: Slot) -> Shadow {
    let (digest, row) = state.active(slot).unwrap();
    Shadow::begin(state.clone(), slot, digest, row)
}

fn backtest_of_active(state: &State) -> (Recording, Run) {
    let score = Score::new(STEPS.into(), 0);
    let run = Run::on_history(
        state.clone(),
        state.active(Slot::Ban).unwrap(),
        &state.settings.active,
        Rules::default(),
        score,
    );
    (Recording::new(state.clone()), run)
}

/// Runs the native policies that `state` has stored.
fn decide(state: &State, inputs: DecisionInputs) -> Settle {
    let [ban, reward] = [Slot::Ban, Slot::Reward].map(|slot| {
        let row = &state.policies[&inputs.policy(slot)?];
        let mut native = NativePolicy::parse(str::from_utf8(&state.policies.components[&row.component]).unwrap());
        native.description = row.description.clone();
        Some(native)
    });
    let [ban, reward] = [&ban, &reward].map(|native| native.as_ref().map(|native| native as &dyn Policy));
    inputs.run(ban, reward, "native").0
}

/// The earned points of all members, and the points in all wallets.
fn balances(state: &State) -> Vec<(NodeId, i64)> {
    let earned = state.members.iter().map(|(node, member)| (*node, member.hot.earned.0));
    earned.chain(state.ledger.wallets.iter().map(|(key, wallet)| (*key, wallet.balance.0))).collect()
}

fn validator_id(number: u8) -> NodeId {
    NodeId(key(number).verifying_key().to_bytes())
}

fn add_validator(number: u8) -> Operation {
    let node = validator_id(number);
    Operation::AddValidator(Validator { node, name: String::new(), address: "a:1".into(), has_connected: false })
}

fn signature(number: u8, payload_type: &str, payload: &[u8]) -> Signature {
    Signature(key(number).sign(&pae(payload_type, payload)).to_bytes())
}

/// The signatures of all validators of the set, in ascending order of key.
fn signatures(state: &State, payload_type: &str, payload: &[u8]) -> Vec<(NodeId, Signature)> {
    let mut all = KEYS.map(|number| (validator_id(number), signature(number, payload_type, payload))).to_vec();
    all.retain(|(node, _)| state.records.validators.get(node).is_some());
    all.sort_unstable_by_key(|(node, _)| *node);
    all
}

fn attest(state: &State, number: u8, root: Digest) -> SignedAttestation {
    let attestation = Attestation {
        cluster: state.group.cluster.clone(),
        batch: 1,
        attempt: 0,
        set_version: state.records.validators.version,
        policy: policy("sign"),
        first_sequence: 1,
        count: 1,
        root,
    };
    let payload = attestation.payload();
    SignedAttestation { signature: signature(number, ATTESTATION_TYPE, &payload), payload }
}
