//! A state in which every kind of command can be applied, and the steps that prepare such commands.

use anyhow::{Context as _, Result, anyhow};
use kernel::base::envelope::{
    APPROVERS_TYPE, ATTESTATION_TYPE, CLAIM_TYPE, OBJECTION_TYPE, OWNER_TYPE, PAYOUT_ADDRESS_TYPE, RECORD_TYPE,
    STATEMENT_TYPE,
};
use kernel::model::access::Proof;
use kernel::model::checks::{CheckColumns, CheckOutcome, Endpoint, PartialChecks, SpotChecks, SpotResult, Verdict};
use kernel::model::members::Terms;
use kernel::model::points::{SealStatement, SignedStatement, Statement};
use kernel::model::records::{
    Attestation, Evidence, Order, Record, Seal, SignedAttestation, SubmittedRecord, Validator,
};
use kernel::model::rounds::Presence;
use kernel::rules::members::list::key_of;
use kernel::rules::members::list::rows::{InputRow, prepare};
use kernel::rules::members::list::sync::SyncPlan;
use kernel::testing::{self, ClusterSetup, NativePolicy, PolicyUpload};
use kernel::{
    Command, Compensation, Digest, FeatureLevel, Genesis, Leave, NodeId, Operation, Points, Restore, RoundId, Settings,
    State, Super,
};
use net::keys::NodeKey;
use serde_json::{Value, json};

use crate::cluster::{founder, join, member_key};

/// Number of timed commands of each kind. Each turn has members and keys of its own.
pub(super) const TURNS: u32 = 21;
pub(super) const BAN: &str = "strikes";
pub(super) const SIGNING: &str = "sign";
pub(super) const ADDRESS: &str = "0x27b1fdb04752bbc536007a920d24acb045561c26";
pub(super) const VALID_MS: u64 = 60_000;
const REWARD: &str = "flat";
const CHECK: &str = "check";
const LIST: &str = "mirrors";

fn setup(now_ms: u64) -> Result<ClusterSetup> {
    let mut settings =
        Settings { members: 40_000, joins_round: 1_000_000, joins_group_round: 1_000_000, ..Settings::default() };
    settings.set("checks.mode", "observe").map_err(|why| anyhow!("{why:?}"))?;
    Ok(ClusterSetup::new(founder().id(), settings, &[REWARD, BAN, SIGNING, CHECK], now_ms))
}

/// Half of the members are followers, and the others are listed.
#[derive(Clone)]
pub(super) struct Network {
    pub(super) state: State,
    pub(super) now_ms: u64,
    /// Selects the members and keys that the next command is about.
    pub(super) turn: u32,
}

impl Network {
    pub(super) fn new(members: u32) -> Result<Self> {
        let now_ms = 1_767_225_600_000;
        let mut network = Self { state: setup(now_ms)?.state(), now_ms, turn: 0 };
        network.decide(Operation::AddValidator(network.validator_row(&validator())))?;

        for number in 0..members / 2 {
            network.apply(&Command::Join(join(number, now_ms)))?;
            // The admission of a key gives it a wallet, so that table grows with the network too.
            let node = NodeId(Digest::of(format!("admitted {number}").as_bytes()).0);
            network.decide(Operation::Admit { node, terms: Terms::default() })?;
        }
        let plan = network.plan(LIST, members - members / 2)?;
        if let Some(operation) = network.state.sync_operation(&plan) {
            network.decide(operation)?;
        }

        network.settle(3)?;
        Ok(network)
    }

    /// A copy that shares no members, so that no timed command has to copy them.
    pub(super) fn copy(&self) -> Self {
        let mut copy = self.clone();
        copy.state.members.for_test().by_key.values_mut().for_each(|_| ());
        copy
    }

    pub(super) fn apply(&mut self, command: &Command) -> Result<()> {
        let outcome = self.state.apply_next(command);
        outcome.reply.map(drop).map_err(|why| anyhow!("the kernel rejected `{}`: {why:?}", command.kind()))
    }

    pub(super) fn apply_all(&mut self, commands: &[Command]) -> Result<()> {
        commands.iter().try_for_each(|command| self.apply(command))
    }

    pub(super) fn decision(&self, operation: Operation) -> Command {
        testing::operate(operation, "benchmark", self.now_ms)
    }

    pub(super) fn decide(&mut self, operation: Operation) -> Result<()> {
        self.apply(&self.decision(operation))
    }

    pub(super) fn creation(&self) -> Result<Command> {
        Ok(testing::create(setup(self.now_ms)?.creation))
    }

    /// The settlement of the next round, in which all members are up.
    pub(super) fn settlement(&mut self) -> Command {
        self.now_ms += self.state.settings.active.interval_ms;
        let report = testing::report(&self.state, |_| Presence::Up);
        let [ban, reward] = [BAN, REWARD].map(NativePolicy::parse);
        Command::Settle(Box::new(testing::settlement(&self.state, report, &ban, &reward, self.now_ms)))
    }

    fn settle(&mut self, rounds: u32) -> Result<()> {
        for _ in 0..rounds {
            let settlement = self.settlement();
            self.apply(&settlement)?;
        }
        Ok(())
    }

    pub(super) fn restore(&self) -> Command {
        let genesis = Genesis([100 + self.turn as u8; 16]);
        let restore = Restore { genesis, founder: only_super(), now_ms: self.now_ms, level: FeatureLevel::NEWEST };
        Command::Restore(Box::new(restore))
    }

    /// Restores the cluster before the first turn.
    pub(super) fn restore_once(&mut self) -> Result<()> {
        if self.turn == 0 { self.apply(&self.restore()) } else { Ok(()) }
    }
}

/// The members, keys and values of a turn.
impl Network {
    pub(super) fn follower(&self) -> NodeId {
        self.follower_key().id()
    }

    pub(super) fn follower_key(&self) -> NodeKey {
        member_key(self.turn)
    }

    pub(super) fn listed(&self) -> NodeId {
        key_of(LIST, &format!("m{}", self.turn))
    }

    /// A key that the cluster does not know yet.
    pub(super) fn key(&self, purpose: &str) -> NodeKey {
        NodeKey::from_seed(&self.digest(purpose).0)
    }

    pub(super) fn digest(&self, purpose: &str) -> Digest {
        Digest::of(self.name(purpose).as_bytes())
    }

    pub(super) fn name(&self, purpose: &str) -> String {
        format!("{purpose}-{}", self.turn)
    }

    pub(super) fn endpoint(&self) -> Result<Endpoint> {
        Ok(Endpoint::parse(&format!("http://{}.example.org", self.name("approved")), "")?)
    }

    pub(super) fn terms(&self) -> Result<Terms> {
        Ok(Terms { endpoint: Some(self.endpoint()?), ..Terms::default() })
    }

    pub(super) fn candidate(&self) -> PolicyUpload {
        PolicyUpload::native(&format!("{REWARD}:{}", 100 + self.turn))
    }

    pub(super) fn compensation(&self) -> Vec<Compensation> {
        vec![Compensation { node: self.follower(), points: Points(100), round: RoundId(1), reason: "outage".into() }]
    }

    pub(super) fn validator_row(&self, key: &NodeKey) -> Validator {
        let address = format!("127.0.0.1:{}", 9_000 + self.turn);
        Validator { node: key.id(), name: String::new(), address, has_connected: false }
    }
}

/// Members and their owners.
impl Network {
    /// The plan that gives a list this number of rows.
    pub(super) fn plan(&self, list: &str, rows: u32) -> Result<SyncPlan> {
        let row = |number| InputRow {
            url: format!("http://m{number}.{list}.example.org/debian"),
            id: Some(format!("m{number}")),
            labels: Vec::new(),
        };
        let rows: Vec<_> = (0..rows).map(row).collect();
        self.state.plan_sync(list, prepare(&rows)).map_err(|why| anyhow!("the list was rejected: {why:?}"))
    }

    /// Before the first turn, lets the followers of all turns leave, and waits until they can be removed.
    pub(super) fn leave_once(&mut self) -> Result<()> {
        if self.turn > 0 {
            return Ok(());
        }
        for turn in 0..TURNS {
            self.apply(&Command::Leave(Leave { node: member_key(turn).id(), now_ms: self.now_ms }))?;
        }
        self.settle(6)
    }

    pub(super) fn spot_checks(&self) -> Result<Command> {
        let node = self.listed();
        let endpoint = self.state.members.get(&node).and_then(|member| member.profile.endpoint());
        let policy = PolicyUpload::native(CHECK).digest();

        let mut columns = CheckColumns::unchecked(1);
        columns.set(0, Verdict { outcome: CheckOutcome::Passed, reason: 0, value: 0 }.into());
        let checks = PartialChecks { policy, columns, unpublished: Vec::new(), fault: None, unconfirmed: Vec::new() };
        let result = SpotResult::of(node, endpoint.context("no endpoint")?, &checks, 0).context("no result")?;

        let via = Some(founder().id());
        Ok(Command::SpotChecks(SpotChecks { via, policy, results: vec![result], now_ms: self.now_ms }))
    }

    fn proof(&self, payload_type: &str, mut fields: Value, signers: &[&NodeKey]) -> Result<Proof> {
        let object = fields.as_object_mut().context("a payload must be an object")?;
        object.insert("cluster".into(), self.state.group.cluster.to_string().into());
        object.insert("expires_ms".into(), (self.now_ms + VALID_MS).into());

        let payload = fields.to_string().into_bytes();
        let signatures = signers.iter().map(|key| (key.id(), key.sign(payload_type, &payload))).collect();
        Ok(Proof::new(payload, signatures))
    }

    /// A signed request as a leader has it, with its signatures verified.
    pub(super) fn signed(&self, payload_type: &str, fields: Value, signers: &[&NodeKey]) -> Result<Command> {
        let proof = self.proof(payload_type, fields, signers)?;
        Ok(proof.command(payload_type, &self.state.group.cluster, self.now_ms, None)?)
    }

    /// A request that the turn's follower has signed.
    pub(super) fn request(&self, payload_type: &str, fields: Value) -> Result<Command> {
        self.signed(payload_type, fields, &[&self.follower_key()])
    }

    pub(super) fn claim(&mut self) -> Result<Command> {
        self.decide(Operation::Compensate(self.compensation()))?;
        self.request(CLAIM_TYPE, json!({ "sequence": 1, "amount": "all" }))
    }

    pub(super) fn objection(&mut self) -> Result<Command> {
        self.decide(Operation::Ban { node: self.follower(), rounds: 10 })?;
        self.request(OBJECTION_TYPE, json!({ "sequence": 1, "reason": "the node was up" }))
    }

    pub(super) fn first_owner(&self) -> Result<Command> {
        let owner = self.key("owner");
        let fields = json!({ "sequence": 1, "node": self.follower().to_string(), "owner": owner.id().to_string() });
        self.signed(OWNER_TYPE, fields, &[&self.follower_key(), &owner])
    }

    pub(super) fn payout_address(&self) -> Result<Command> {
        self.request(PAYOUT_ADDRESS_TYPE, json!({ "sequence": 1, "address": ADDRESS }))
    }

    /// Lets the turn's follower wait for a payout, and returns a name for that payout.
    pub(super) fn await_payout(&mut self) -> Result<String> {
        self.decide(Operation::Compensate(self.compensation()))?;
        self.apply(&self.payout_address()?)?;
        Ok(self.name("payout"))
    }
}

/// Policies and their approvers.
impl Network {
    /// Stages the turn's candidate, and returns its digest.
    pub(super) fn stage(&mut self, ready_seats: &[u8]) -> Result<Digest> {
        self.apply_all(&self.candidate().staging(ready_seats, self.now_ms))?;
        Ok(self.candidate().digest())
    }

    /// Makes [`approver`] the only one.
    pub(super) fn approvers(&self) -> Result<Operation> {
        let keys = json!([{ "name": "alice", "key": approver().id().to_string() }]);
        let fields = json!({ "version": self.state.next_approvers_version(), "threshold": 1, "keys": keys });
        self.proof(APPROVERS_TYPE, fields, &[&approver()]).map(Operation::SetApprovers)
    }
}

/// Records and validators.
impl Network {
    pub(super) fn order(&self) -> Command {
        let expires_ms = self.now_ms + VALID_MS;
        let cluster = self.state.group.cluster.to_string();
        let header = json!({ "cluster": cluster, "nonce": self.name("n"), "expires_ms": expires_ms });
        let payload = format!("{header}\nhello").into_bytes();
        let signature = self.follower_key().sign(RECORD_TYPE, &payload);

        let record = Record::new(self.follower(), payload, Some(signature));
        let records = vec![SubmittedRecord { record, forward: 0, expires_ms }];
        Command::Order(Box::new(Order { now_ms: self.now_ms, records, ..Order::default() }))
    }

    /// Orders a record, and returns the number of its batch.
    pub(super) fn open_batch(&mut self) -> Result<u64> {
        self.apply(&self.order())?;
        Ok(self.state.records.counters.batch)
    }

    fn attestation(&mut self) -> Result<Attestation> {
        let number = self.open_batch()?;
        let batch = self.state.records.batches.get(&number).context("the record was refused")?;
        self.state.attestation(batch, &[0]).context("the batch has no attestation")
    }

    pub(super) fn seal(&mut self) -> Result<Command> {
        let attestation = self.attestation()?;
        let signatures = vec![(validator().id(), validator().sign(ATTESTATION_TYPE, &attestation.payload()))];
        let Attestation { batch, attempt, set_version, .. } = attestation;
        Ok(Command::Seal(Box::new(Seal { batch, attempt, set_version, codes: vec![0], signatures, times: None })))
    }

    /// Adds a validator, and returns its key.
    pub(super) fn add_validator(&mut self) -> Result<NodeKey> {
        let key = self.key("validator");
        self.decide(Operation::AddValidator(self.validator_row(&key)))?;
        Ok(key)
    }

    pub(super) fn evidence(&mut self) -> Result<Command> {
        let key = self.add_validator()?;
        let attestation = self.attestation()?;
        let [first, second] = ["first", "second"].map(|root| {
            let payload = Attestation { root: self.digest(root), ..attestation.clone() }.payload();
            SignedAttestation { signature: key.sign(ATTESTATION_TYPE, &payload), payload }
        });
        Ok(Command::Evidence(Box::new(Evidence { validator: key.id(), first, second, now_ms: self.now_ms })))
    }

    /// The seal of a made-up statement. Only validators compare a statement with the balances.
    pub(super) fn statement(&mut self) -> Result<Command> {
        if self.turn == 0 {
            self.settle(TURNS)?;
        }

        let statement = Statement {
            cluster: self.state.group.cluster.clone(),
            round: RoundId(u64::from(self.turn) + 1),
            index: self.state.group.applied,
            time_ms: self.now_ms,
            settlement: self.state.rounds.settled_digest,
            set_version: self.state.records.validators.version,
            count: 1,
            root: self.digest("root"),
        };
        let signatures = vec![(validator().id(), validator().sign(STATEMENT_TYPE, &statement.payload()))];
        let signed = SignedStatement { statement, signatures };
        Ok(Command::SealStatement(Box::new(SealStatement { signed, previous: self.state.ledger.statement })))
    }
}

pub(super) fn only_super() -> Super {
    testing::creation(founder().id(), Settings::default(), 0).founder
}

pub(super) fn validator() -> NodeKey {
    NodeKey::from_seed(&[8; 32])
}

pub(super) fn approver() -> NodeKey {
    NodeKey::from_seed(&[9; 32])
}
