//! Simulates validators that lose their disks while records wait. No validator may sign two roots for one batch and
//! attempt, and a bare quorum must seal all records without an operator once the faults stop.
//!
//! The kernel's rules and the validators' stores are the real ones; streams are a model. Records do not depend on
//! rounds, so this cluster has no members. Raft is reduced to one committed state, and to a super that is cut off from it.

mod oracle;
mod supers;
mod validator;

use std::collections::BTreeMap;

use kernel::base::envelope::RECORD_TYPE;
use kernel::base::random::{Random, mix};
use kernel::model::records::{Order, Record, SubmittedRecord, Validator};
use kernel::testing::{self};
use kernel::{Command, NodeId, Operation, Settings, State};
use net::keys::NodeKey;

use crate::random::Draw as _;
use crate::{MS, Micros, Options, RunResult, S};
use oracle::SignedRoots;
use supers::SuperNode;
use validator::ValidatorNode;

const START_MS: u64 = 1_767_225_600_000;
const STEP_US: Micros = 100 * MS;
const DEFAULT_LENGTH_US: Micros = 120 * S;
/// After the faults, the longest time without a seal while records wait.
const PATIENCE_US: Micros = 20 * S;
const SUPERS: usize = 3;

struct Cluster {
    options: Options,
    random: Random,
    /// The committed state.
    state: State,
    supers: [SuperNode; SUPERS],
    validators: Vec<ValidatorNode>,
    signed: SignedRoots,
    result: RunResult,
}

pub(crate) fn run(seed: u64, options: Options) -> RunResult {
    let mut cluster = Cluster::new(seed, options);
    let length_us = if options.length_us > 0 { options.length_us } else { DEFAULT_LENGTH_US };
    while cluster.now_us() < length_us && cluster.result.violation.is_none() {
        cluster.disturb();
        cluster.step();
    }
    cluster.leave_a_quorum();
    cluster.check_progress();
    cluster.result
}

impl Cluster {
    fn new(seed: u64, options: Options) -> Self {
        let mut random = Random::new(seed);
        let settings = Settings { turn_ms: 500, handed_out: random.one_of(&[2, 8, 64]), ..Settings::default() };
        let validators: Vec<_> = (1..=[3, 4, 7, 1][seed as usize % 4]).map(ValidatorNode::new).collect();
        let founder = NodeId([200; 32]);
        let mut commands = testing::ClusterSetup::new(founder, settings, &["sign"], START_MS).commands();
        for node in validators.iter().map(|validator| validator.key.id()) {
            let row = Validator { node, name: String::new(), address: "a:1".into(), has_connected: false };
            commands.push(testing::operate(Operation::AddValidator(row), "", START_MS));
        }
        let result = RunResult {
            seed,
            simulated_us: 0,
            events: 0,
            digest: 0,
            counts: BTreeMap::new(),
            violation: None,
            lines: Vec::new(),
        };
        let mut cluster = Self {
            options,
            random,
            state: State::default(),
            supers: Default::default(),
            validators,
            signed: SignedRoots::new(),
            result,
        };
        for command in commands {
            assert!(cluster.commit(&command), "{command:?}");
        }
        cluster.elect(0);
        cluster
    }

    const fn now_us(&self) -> Micros {
        self.result.simulated_us
    }

    /// Counts an event. `subject` is the number of its node or batch.
    fn note(&mut self, event: &'static str, subject: u64) {
        let result = &mut self.result;
        result.events += 1;
        result.digest = mix(result.digest ^ result.simulated_us ^ subject);
        *result.counts.entry(event).or_default() += 1;
        if self.options.logs_events {
            result.lines.push(format!("{} ms: {event}: {subject}", result.simulated_us / MS));
        }
    }

    /// Returns whether the kernel accepts the command.
    fn commit(&mut self, command: &Command) -> bool {
        self.state.apply_next(command).reply.is_ok()
    }

    fn step(&mut self) {
        self.result.simulated_us += STEP_US;
        for at in 0..SUPERS {
            for validator in 0..self.validators.len() {
                if self.random.chance_bp(2_000) {
                    self.connect(validator, at);
                }
                if self.random.chance_bp(7_000) {
                    self.deliver(at, validator);
                }
            }
            self.lead(at);
        }
    }

    /// Draws the fault or the record of one step.
    fn disturb(&mut self) {
        let (validator, at) = (self.random.index(self.validators.len()), self.random.index(SUPERS));
        match self.random.below(200) {
            0..16 => self.order_record(),
            16..19 => self.lose_disk(validator),
            19..21 => self.kill(validator),
            21..45 => self.validators[validator].start(),
            45..48 => _ = self.supers[at].streams.remove(&validator),
            48..50 => self.cut_off(at),
            50 => self.elect(at),
            _ => {}
        }
    }

    fn order_record(&mut self) {
        let (author, batch) = (NodeKey::from_seed(&[100; 32]), self.state.records.counters.batch + 1);
        let payload = format!("{{}}\n{batch}").into_bytes();
        let signature = author.sign(RECORD_TYPE, &payload);
        let now_ms = START_MS + self.now_us() / MS;
        let record = Record::new(author.id(), payload, Some(signature));
        let records = vec![SubmittedRecord { record, forward: 0, expires_ms: now_ms + 60_000 }];
        self.commit(&Command::Order(Box::new(Order { now_ms, records, ..Order::default() })));
        self.note("records submitted", batch);
    }

    /// Ends the faults. Of the validators beyond a quorum, some stay down, and some connect but never sign.
    fn leave_a_quorum(&mut self) {
        self.reunite();
        for validator in 0..self.validators.len() {
            self.validators[validator].start();
            if validator < self.state.quorum() {
                continue;
            }
            if self.random.chance_bp(5_000) {
                self.kill(validator);
            } else {
                self.validators[validator].is_mute = true;
            }
        }
        self.order_record();
    }
}
