//! A player generates random commands, applies them with the kernel, and returns the rows that each command writes.

use std::sync::LazyLock;

use ed25519_dalek::{Signer as _, SigningKey};
use kernel::base::envelope::{ATTESTATION_TYPE, CLAIM_TYPE, TRANSFER_TYPE, pae};
use kernel::model::access::Proof;
use kernel::model::policies::memory::encode_delta;
use kernel::model::policies::{Description, Slot, Tariff};
use kernel::model::records::{
    Attestation, Evidence, Forward, Order, PolicyReadiness, Seal, SignedAttestation, SubmittedRecord, Validator,
    ValidatorConnected,
};
use kernel::model::rounds::{GuardResult, OpenRound, PartialReport, Presence, Report, SeatReport, SignedPartialReport};
use kernel::testing::{self, PolicyUpload};
use kernel::{
    Amount, Answer, AuthMethod, BanColumns, Chunk, Claim, ClusterId, Command, Compensation, CreateCluster, Digest,
    Entry, FeatureLevel, Genesis, Ip, Join, Leave, LogIndex, NodeId, Operate, Operation, Points, Ready, RewardColumns,
    RowWrite, Seat, SettingChange, Settings, Settle, Signature, SlotDecision, State,
};

use super::draw::Draw;

const SUPER: NodeId = NodeId([200; 32]);

/// A command and the result of applying it.
#[derive(Clone, Debug)]
pub(crate) struct Step {
    pub(crate) entry: Entry,
    pub(crate) writes: Vec<RowWrite>,
    pub(crate) accepted: bool,
}

/// Generates random commands and applies them to its state.
#[derive(Clone)]
pub(crate) struct Player {
    pub(crate) state: State,
    pub(crate) draw: Draw,
    index: u64,
    pub(crate) now_ms: u64,
    sequence: u64,
    /// The feature level with which the cluster starts.
    level: FeatureLevel,
}

impl Player {
    pub(crate) fn new(seed: u64) -> Self {
        Self::at_level(FeatureLevel::NEWEST, seed)
    }

    pub(crate) fn at_level(level: FeatureLevel, seed: u64) -> Self {
        let state = State::default();
        let draw = Draw::new(seed);
        Self { state, draw, index: 0, now_ms: 1_700_000_000_000, sequence: 0, level }
    }

    /// Creates a player with a cluster of `members` members. Also returns the steps that created the cluster.
    pub(crate) fn with_members(seed: u64, members: u64) -> (Self, Vec<Step>) {
        Self::with_members_at(FeatureLevel::NEWEST, seed, members)
    }

    /// Like [`Player::with_members`], for a test of an earlier level's data.
    pub(crate) fn with_members_at(level: FeatureLevel, seed: u64, members: u64) -> (Self, Vec<Step>) {
        let mut player = Self::at_level(level, seed);
        let creation = [player.create_cluster(), player.start_term(), testing::raise_level(level, 0)];
        let mut steps = Vec::from(creation.map(|command| player.apply(command)));

        for number in 0..members {
            let join = player.join(number);
            steps.push(player.apply(join));
        }
        steps.push(player.settle());
        (player, steps)
    }

    /// Applies a command.
    pub(crate) fn apply(&mut self, command: Command) -> Step {
        self.index += 1;
        self.now_ms += self.draw.below(1_000);
        let index = LogIndex(self.index);
        let outcome = self.state.apply(index, &command);
        Step { entry: Entry { index, command }, writes: outcome.writes, accepted: outcome.reply.is_ok() }
    }

    /// Applies a random command. About one in four settles a round, and one in four concerns records.
    pub(crate) fn step(&mut self) -> Step {
        let command = if !self.state.is_created() {
            self.create_cluster()
        } else if self.state.settings.level < self.level {
            testing::raise_level(self.level, 0)
        } else if self.draw.below(4) == 0 {
            self.record_command()
        } else {
            self.command()
        };
        self.apply(command)
    }

    /// Generates a command that does not concern records.
    pub(crate) fn command(&mut self) -> Command {
        match self.draw.below(30) {
            0..10 => Command::Settle(Box::new(self.settlement())),
            10..16 => {
                let member = self.draw.below(80);
                self.join(member)
            }
            16 => Command::Leave(Leave { node: self.node(), now_ms: self.now_ms }),
            17 => self.start_term(),
            18..22 => self.claim(),
            22..26 => self.operate(),
            26..28 => self.chunk(),
            28 => self.stage(),
            _ => self.activate(),
        }
    }

    /// Settles the next round.
    pub(crate) fn settle(&mut self) -> Step {
        let settle = self.settlement();
        self.apply(Command::Settle(Box::new(settle)))
    }

    /// Generates a command about records. Without an active signing policy, generates the next command that is needed
    /// to activate one.
    fn record_command(&mut self) -> Command {
        if self.state.slot(Slot::Signing).row.active.is_none() {
            return self.signing_setup_command();
        }

        match self.draw.below(16) {
            0 => {
                let validator = id(1 + self.draw.below(3));
                self.operation(Operation::RemoveValidator(validator))
            }
            1 | 2 => {
                let validator = self.validator();
                self.operation(Operation::AddValidator(validator))
            }
            3 => Command::ValidatorConnected(ValidatorConnected { validator: id(1 + self.draw.below(3)) }),
            4 => match self.random_pending_batch() {
                Some(batch) => self.operation(Operation::RetryBatch(batch)),
                None => self.order(),
            },
            5..9 => self.seal(),
            9 => self.transfer(),
            10 => self.evidence(),
            _ => self.order(),
        }
    }

    fn signing_setup_command(&mut self) -> Command {
        let Some(component) = self.state.policies.components.values().next() else { return self.chunk() };
        let staged = self.state.policies.iter().find(|(_, row)| row.slot == Slot::Signing);
        let Some((policy, row)) = staged.map(|(policy, row)| (*policy, row.clone())) else {
            let reasons = vec!["too long".into(), "spam".into()];
            let description =
                Description { name: "sign".into(), version: "1".into(), reasons, ..Description::default() };
            return PolicyUpload::new(Slot::Signing, component, description).stage(self.now_ms);
        };

        if row.ready_seats.is_empty() {
            return Command::Ready(Ready { seat: Seat(0), policy });
        }
        let unready = self
            .state
            .records
            .validators
            .keys()
            .into_iter()
            .find(|validator| !row.ready_validators.contains(validator));
        match unready {
            Some(validator) => Command::PolicyReadiness(PolicyReadiness { validator, policy, error: None }),
            None => self.operation(Operation::Activate { slot: Slot::Signing, policy, round: None }),
        }
    }

    pub(crate) fn operation(&mut self, operation: Operation) -> Command {
        Command::Operate(Operate { by: AuthMethod::Token, ..testing::decision(operation, "because", self.now_ms) })
    }

    fn validator(&mut self) -> Validator {
        let address = format!("10.0.0.1:{}", 7_000 + self.draw.below(2));
        Validator { node: id(1 + self.draw.below(3)), name: String::new(), address, has_connected: false }
    }

    fn random_pending_batch(&mut self) -> Option<u64> {
        let pending: Vec<u64> = self.state.records.index.pending.iter().copied().collect();
        let position = self.draw.below(pending.len().max(1) as u64) as usize;
        pending.get(position).copied()
    }

    fn order(&mut self) -> Command {
        let expires_ms = self.now_ms + 5_000;
        let count = 1 + self.draw.below(3);
        let records =
            (0..count).map(|_| SubmittedRecord { record: self.draw.record(), forward: 0, expires_ms }).collect();
        let forward = Forward { ingress: self.node(), payload: vec![1, 2, 3], signature: self.draw.signature() };
        Command::Order(Box::new(Order { now_ms: self.now_ms, forwards: vec![forward], records, via: None }))
    }

    /// Generates a seal for a pending batch, signed by all validators.
    fn seal(&mut self) -> Command {
        let Some(number) = self.random_pending_batch() else { return self.order() };
        let batch = self.state.records.batches[&number].clone();
        let codes: Vec<u16> = batch.records.iter().map(|_| self.draw.below(3) as u16).collect();
        let Some(attestation) = self.state.attestation(&batch, &codes) else { return self.order() };

        let payload = attestation.payload();
        let set = self.state.records.validators.keys();
        let signatures = (1..4).map(|number| (id(number), sign(number, ATTESTATION_TYPE, &payload)));
        Command::Seal(Box::new(Seal {
            batch: number,
            attempt: batch.attempt,
            set_version: self.state.records.validators.version,
            codes,
            signatures: signatures.filter(|(node, _)| set.contains(node)).collect(),
            times: None,
        }))
    }

    fn transfer(&mut self) -> Command {
        self.sequence += 1;
        let from = self.node();
        let to = self.node();
        let amount = 1 + self.draw.below(9);
        if self.signs() {
            return self.signed(TRANSFER_TYPE, &format!(r#""to":"{to}","amount":{amount}"#), &[from]);
        }
        Command::Transfer(testing::transfer(from, to, self.sequence, amount, self.now_ms))
    }

    /// Evidence that a validator signed two roots.
    fn evidence(&mut self) -> Command {
        let number = 1 + self.draw.below(3);
        let signed_attestation = |player: &mut Self| {
            let attestation = Attestation {
                cluster: player.state.group.cluster.clone(),
                batch: 1,
                attempt: 0,
                set_version: 1,
                policy: Digest([0; 32]),
                first_sequence: 1,
                count: 1,
                root: player.draw.digest(),
            };
            let payload = attestation.payload();
            SignedAttestation { signature: sign(number, ATTESTATION_TYPE, &payload), payload }
        };

        let first = signed_attestation(self);
        let second = signed_attestation(self);
        Command::Evidence(Box::new(Evidence { validator: id(number), first, second, now_ms: self.now_ms }))
    }

    fn node(&mut self) -> NodeId {
        let member = self.draw.below(80);
        self.member_key(member)
    }

    /// The key of a member. From 80 on, no random command uses it.
    pub(crate) fn member_key(&self, member: u64) -> NodeId {
        match SIGNERS.get(member as usize) {
            Some(key) if self.signs() => NodeId(key.verifying_key().to_bytes()),
            _ => node(member),
        }
    }

    /// Whether members have real keys, and sign their requests.
    fn signs(&self) -> bool {
        self.level >= FeatureLevel::FIVE
    }

    /// A request with these fields in its payload, besides cluster, sequence and expiry.
    pub(crate) fn signed(&mut self, payload_type: &str, fields: &str, signers: &[NodeId]) -> Command {
        self.sequence += 1;
        let cluster = &self.state.group.cluster;
        let sequence = self.sequence;
        let expires_ms = self.now_ms + 60_000;
        let payload = format!(r#"{{"cluster":"{cluster}","sequence":{sequence},"expires_ms":{expires_ms},{fields}}}"#);

        let signature = |signer: &NodeId| {
            let key = SIGNERS.iter().find(|key| key.verifying_key().to_bytes() == signer.0).unwrap();
            (*signer, Signature(key.sign(&pae(payload_type, payload.as_bytes())).to_bytes()))
        };
        let signatures = signers.iter().map(signature).collect();
        Proof::new(payload.into_bytes(), signatures).command(payload_type, cluster, self.now_ms, None).unwrap()
    }

    fn create_cluster(&self) -> Command {
        let cluster = ClusterId { id: "lab".into(), genesis: Genesis([3; 16]) };
        testing::create(CreateCluster { cluster, ..testing::creation(SUPER, Settings::legacy_defaults(), self.now_ms) })
    }

    fn start_term(&self) -> Command {
        testing::start_term(self.state.group.term.0 + 1, SUPER, self.now_ms)
    }

    fn join(&mut self, member: u64) -> Command {
        Command::Join(Join {
            software: format!("0.1.{}", self.draw.below(3)),
            ip: Ip::V4([10, (member >> 8) as u8, member as u8, 1]),
            port: 7_000 + self.draw.below(2) as u16,
            ..testing::join(self.member_key(member), &format!("follower-{member}"), self.now_ms)
        })
    }

    fn claim(&mut self) -> Command {
        let node = self.node();
        let to = if self.draw.below(2) == 0 { node } else { self.node() };
        let amount = match self.draw.below(4) {
            0 => Amount::All,
            _ => Amount::Exactly(1 + self.draw.below(60)),
        };
        self.claim_of(node, amount, to)
    }

    pub(crate) fn claim_of(&mut self, node: NodeId, amount: Amount, to: NodeId) -> Command {
        if self.signs() {
            let amount = if let Amount::Exactly(points) = amount { points.to_string() } else { r#""all""#.into() };
            let signer = self.state.members.get(&node).and_then(|member| member.owner_key()).unwrap_or(node);
            return self.signed(CLAIM_TYPE, &format!(r#""node":"{node}","to":"{to}","amount":{amount}"#), &[signer]);
        }
        self.sequence += 1;
        Command::Claim(Claim { to, ..testing::claim(node, self.sequence, amount, self.now_ms) })
    }

    fn operate(&mut self) -> Command {
        let node = self.node();
        let settled = self.state.rounds.settled;
        let slot = self.draw.one_of(&Slot::ALL);
        let operation = match self.draw.below(9) {
            0 => Operation::AcceptRound,
            1 => Operation::AcceptMoves(slot),
            2 | 3 => Operation::Ban { node, rounds: 1 + self.draw.below(5) },
            4 => Operation::LiftNodes(vec![node]),
            5 => Operation::Compensate(vec![Compensation {
                node,
                points: Points(1 + self.draw.below(50) as i64),
                round: settled,
                reason: "outage".into(),
            }]),
            6 => Operation::SetClass { node, class: self.draw.below(4) as u32 },
            7 => Operation::ChangeSettings(vec![SettingChange {
                key: "guard.suspect_rounds".into(),
                value: (1 + self.draw.below(5)).to_string(),
            }]),
            _ => Operation::Rollback(slot),
        };
        self.operation(operation)
    }

    fn chunk(&mut self) -> Command {
        let whole = component(self.draw.below(6));
        let component = Digest::of(&whole);
        let offset = self.state.policies.uploads.get(&component).map_or(0, |(_, bytes)| bytes.len());
        let bytes = whole[offset.min(whole.len() / 2)..].iter().copied().take(whole.len() / 2).collect();
        Command::Chunk(Chunk { component, size: whole.len() as u32, offset: offset as u32, bytes })
    }

    fn stage(&mut self) -> Command {
        let number = self.draw.below(6);
        let description = Description {
            name: format!("policy-{number}"),
            version: "1".into(),
            memory_bytes: 8 * (number as u32 % 3),
            memory_schema: "m".into(),
            reasons: vec!["missed".into(), "late".into()],
            ..Description::default()
        };
        let upload = PolicyUpload::new(Slot::ALL[number as usize % 3], &component(number), description);
        PolicyUpload { config: format!("{{\"a\":{number}}}"), by: AuthMethod::Console, ..upload }.stage(self.now_ms)
    }

    fn activate(&mut self) -> Command {
        if self.state.policies.is_empty() {
            return self.stage();
        }

        let position = self.draw.below(self.state.policies.len() as u64) as usize;
        let (policy, slot) = self.state.policies.iter().map(|(digest, row)| (*digest, row.slot)).nth(position).unwrap();
        if self.state.policies[&policy].ready_seats.is_empty() {
            return Command::Ready(Ready { seat: Seat(0), policy });
        }
        testing::operate(Operation::Activate { slot, policy, round: None }, "a better one", self.now_ms)
    }

    /// A settlement of the next round, with decisions where policies are active.
    pub(crate) fn settlement(&mut self) -> Settle {
        let round = self.state.rounds.settled.next();
        let term = self.state.group.term;
        let members = self.state.members.queue.len();
        let settings_version = self.state.settings.version;
        let open = OpenRound { round, term, base: self.state.rounds.settled };

        let report =
            testing::report(&self.state, |_| Presence::from_code([1, 1, 1, 1, 0, 2][self.draw.below(6) as usize]));
        let rtt: Vec<u16> =
            report.presence.iter().map(|code| u16::from(*code == 1) * self.draw.below(30_000) as u16).collect();
        let partial = PartialReport {
            rtt: rtt.clone(),
            lag_ms: 1,
            open_since_ms: 5,
            secret: [7; 16],
            level: self.level,
            ..testing::partial_report(&self.state.group.cluster, open, Seat(0), members)
        };
        let payload = minicbor::to_vec(&partial).unwrap();

        let report = Report {
            pinged: vec![1; members],
            answered: vec![1; members],
            seats: vec![SeatReport { lag_ms: 1, open_since_ms: 5, ..SeatReport::flawless(rtt) }],
            guard_result: GuardResult { causes: u8::from(self.draw.below(6) == 0), ..GuardResult::default() },
            ..report
        };

        Settle {
            round,
            term,
            now_ms: self.now_ms,
            settings_version,
            report,
            partials: vec![SignedPartialReport { signer: SUPER, payload, signature: Signature([9; 64]) }],
            ban: self.ban(members),
            reward: self.reward(members),
            engine: "none".into(),
            state_index: LogIndex(1),
        }
    }

    fn ban(&mut self, members: usize) -> SlotDecision<BanColumns> {
        let (policy, delta) = self.memory(Slot::Ban);
        let columns = BanColumns {
            strikes: (0..members).map(|_| self.draw.below(3) as u16).collect(),
            standing: (0..members).map(|_| [0, 0, 0, 0, 0, 0, 1, 2, 3][self.draw.below(9) as usize]).collect(),
            until: (0..members).map(|_| self.draw.below(4) as u32).collect(),
            reasons: (0..members).map(|_| self.draw.below(3) as u16).collect(),
            delta,
        };
        slot_decision(policy, columns)
    }

    fn reward(&mut self, members: usize) -> SlotDecision<RewardColumns> {
        let (policy, delta) = self.memory(Slot::Reward);
        let columns = RewardColumns {
            points: (0..members).map(|_| self.draw.below(12) as i64 - 1).collect(),
            reasons: (0..members).map(|_| self.draw.below(3) as u16).collect(),
            delta,
            tariff: Tariff { overclaim_bp: 1_000, overclaim_min: 1, record_fee: 0, record_fee_kib: 0 },
        };
        slot_decision(policy, columns)
    }

    /// The slot's active policy, and a random change of its memory.
    fn memory(&mut self, slot: Slot) -> (Option<Digest>, Vec<u8>) {
        let Some((digest, row)) = self.state.active(slot) else { return (None, Vec::new()) };
        let len = row.description.memory_bytes as usize * self.state.members.queue.len();
        let after: Vec<u8> = (0..len).map(|_| self.draw.below(40).saturating_sub(37) as u8).collect();
        (Some(digest), encode_delta(&vec![0; len], &after))
    }
}

fn slot_decision<T>(policy: Option<Digest>, columns: T) -> SlotDecision<T> {
    match policy {
        Some(_) => SlotDecision { policy, input: policy, answer: Answer::Columns(columns), fuel: 12_345 },
        None => SlotDecision { policy, input: None, answer: Answer::NotCalled, fuel: 0 },
    }
}

/// The keys of members and owners, for a player that signs.
static SIGNERS: LazyLock<Vec<SigningKey>> = LazyLock::new(|| (10..100).map(key).collect());

/// The signing key of a validator. It must be a real key, because the kernel verifies signatures.
fn key(number: u64) -> SigningKey {
    SigningKey::from_bytes(&[number as u8; 32])
}

fn id(number: u64) -> NodeId {
    NodeId(key(number).verifying_key().to_bytes())
}

fn sign(number: u64, payload_type: &str, payload: &[u8]) -> Signature {
    Signature(key(number).sign(&pae(payload_type, payload)).to_bytes())
}

/// The key of a member that never signs. The state does not check that it is a point of the curve.
fn node(member: u64) -> NodeId {
    NodeId(Digest::of(&member.to_be_bytes()).0)
}

fn component(number: u64) -> Vec<u8> {
    (0..1_000 + number).flat_map(|at| (at * (number + 3)).to_be_bytes()).collect()
}
