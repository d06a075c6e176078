//! Tests statements and audits with whole nodes and real policies.

use config::Storage;
use kernel::base::envelope::PAYOUT_ADDRESS_TYPE;
use kernel::model::points::{PayoutAddress, PayoutRow};
use kernel::model::policies::Policy;
use kernel::model::records::{Order, Record, SubmittedRecord, Validator};
use kernel::model::rounds::OpenRound;
use kernel::observe::rounds::merge;
use kernel::rules::rounds::calls::DecisionInputs;
use kernel::{Answer, Entry, FeatureLevel, LogIndex, Operation, RowWrite, SettingChange};
use net::dial::Dialer;
use net::known_peers::KnownPeers;
use node::audit::{AuditError, AuditResult};
use store::{Backup, Disk, SpoolLocation, Store};
use supernode::SuperPart;

use super::*;
use crate::kit::cluster::operate;
use crate::kit::records::{submit, wait_until_stored};

/// A cluster with a statement in every round, and a follower that has earned points.
pub(super) async fn start_cluster(supers: usize) -> (TestCluster, Vec<Node>) {
    let cluster = TestCluster::of(supers, 500).await;
    let followers = cluster.followers(1).await;
    until(cluster.supers()[0], "the level", |state| (state.settings.level == FeatureLevel::NEWEST).then_some(())).await;
    let change = SettingChange { key: "statements.rounds".into(), value: "1".into() };
    operate(&cluster, Operation::ChangeSettings(vec![change])).await;
    all_earn(cluster.supers()[0], &followers, 0).await;
    (cluster, followers)
}

/// Starts a validator whose data folder outlives it, and adds it to the set.
pub(super) async fn start_validator(cluster: &TestCluster, number: u8, accept_until_round: u64) -> Node {
    start_validator_with(cluster, number, accept_until_round, StartOptions::default()).await
}

async fn start_validator_with(
    cluster: &TestCluster,
    number: u8,
    accept_until_round: u64,
    options: StartOptions,
) -> Node {
    let name = format!("validator-{number}");
    let config = Config::in_memory(Role::Validator, &name, &cluster.folder(&name));
    let config = Config { supers: cluster.addresses(), storage: Storage::Disk, accept_until_round, ..config };
    let key = Some(NodeKey::from_seed(&[200 + number; 32]));
    let started = node::start(config, StartOptions { key, ..options }).await.unwrap();

    let node = started.context().node;
    let address = started.grpc_address().unwrap().to_string();
    operate(cluster, Operation::AddValidator(Validator { node, name, address, has_connected: false })).await;
    started
}

/// Waits for the statement of a round that is not settled yet.
pub(super) async fn next_statement(node: &Node) -> RoundId {
    let settled = group(node).read(|state| state.rounds.settled);
    until(node, "a statement", |state| Some(state.ledger.statement?.round).filter(|round| *round > settled)).await
}

pub(super) fn backup(node: &Node) -> Vec<u8> {
    let (_, spool) = node.context().part::<SuperPart>().unwrap().store.snapshot(&SpoolLocation::memory()).unwrap();
    spool.read(0, 1 << 30).unwrap()
}

/// Audits stores, and compiles each policy only once.
pub(super) struct Auditing(TempDir);

impl Auditing {
    pub(super) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn open(&self, backup: &[u8]) -> Result<Store, AuditError> {
        let file = self.0.path().join("backup");
        let store = Store::open(&Disk::memory(), u64::MAX)?;
        std::fs::write(&file, backup).unwrap();
        store.restore_backup(&Backup::read(std::fs::File::open(file).unwrap())?, &())?;
        Ok(store)
    }

    fn store(&self, store: &Store) -> Result<AuditResult, AuditError> {
        let cache = Some(compiler::cache(self.0.path(), &NodeKey::from_seed(&[9; 32])));
        let engine = compiler::engine(StartOptions::default().compiler, cache).unwrap();
        node::audit::audit(store, engine, &mut |_, _| ())
    }

    pub(super) fn backup(&self, backup: &[u8]) -> Result<AuditResult, AuditError> {
        self.store(&self.open(backup)?)
    }
}

/// Settles a round in which the first member gets more points than the reward policy decided.
async fn lie(leader: &Node) -> RoundId {
    let context = leader.context();
    let group = group(leader);
    loop {
        let now_ms = group.now_ms();
        let inputs = group.read(|state| {
            let open =
                OpenRound { round: state.rounds.settled.next(), term: state.group.term, base: state.rounds.settled };
            DecisionInputs::gather(state, merge::merge(state, &open, &state.members.queue, &[]), Vec::new(), now_ms)
        });

        let policies = &context.part::<SuperPart>().unwrap().policies;
        let prepared =
            |slot| group.read(|state| policies.prepared(state, &inputs.policy(slot)?, policy::Purpose::Live));
        let [reward, ban] = Slot::OF_ROUNDS.map(prepared);
        let [reward, ban] = [&reward, &ban].map(|policy| policy.as_ref().map(|policy| policy as &dyn Policy));
        let (mut settle, _) = inputs.run(ban, reward, policy::engine_name());

        let Answer::Columns(columns) = &mut settle.reward.answer else { continue };
        columns.points[0] = 777;
        // The honest settlement of this round may come first.
        if let Ok(Ok(Reply::Settled { round })) = group.propose(Command::Settle(Box::new(settle))).await {
            return round;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_lies_gets_no_statement() {
    let (cluster, followers) = start_cluster(1).await;
    let leader = cluster.supers()[0];
    let follower = followers[0].context().node;
    let route = format!("/v1/statements/{follower}");
    assert_eq!(http::get(leader, &route).await["detail"], "this cluster makes no statements: it has no validators");

    let validator = start_validator(&cluster, 1, 0).await;
    let honest = next_statement(leader).await;

    // The validator is down during the lie. A keyframe after the lie must not hide it.
    let context = leader.context();
    let key = validator.context().node;
    let part = context.part::<SuperPart>().unwrap();
    validator.stop().await.unwrap();
    let round = lie(leader).await;
    part.store.store_keyframe().unwrap();
    let validator = start_validator(&cluster, 1, 0).await;

    let problem = until(leader, "the validator's objection", |_| part.audit_reports.get(&key)?.problem).await;
    assert!(problem.starts_with(&format!("difference in round {round},")), "{problem}");
    assert!(problem.contains("points from the reward policy: recorded 777"), "{problem}");

    let status = http::get(leader, "/v1/statements").await;
    assert_eq!(status["validators"][0]["problem"], problem);
    assert!(status["latest"]["round"].as_u64().unwrap() < round.0, "{status}");
    assert!(part.alerts.health().alerts().iter().any(|alert| alert.code == "statement_refused"));

    let found = Auditing::new().backup(&backup(leader)).unwrap().difference.unwrap();
    assert_eq!((found.round, found.node), (round, Some(follower)));

    validator.stop().await.unwrap();
    let validator = start_validator(&cluster, 1, round.0).await;
    next_statement(leader).await;
    assert!(http::get(leader, &route).await["earned"].as_i64().unwrap() > 777);

    let earlier = http::get(leader, &format!("{route}?round={honest}")).await;
    assert_eq!((&earlier["statement"]["round"], &earlier["standing"]), (&Value::from(honest.0), &"good".into()));
    assert_eq!(http::get(leader, &format!("{route}?round=1")).await["code"], "no_statement");
    assert_eq!(http::get(leader, &format!("/v1/statements/{key}")).await["code"], "unknown_account");

    end(followers.into_iter().chain([validator]).collect()).await;
    drop(context);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_continue_with_a_new_leader_and_a_late_validator() {
    let (mut cluster, mut nodes) = start_cluster(3).await;
    // Validators that start from a keyframe must fetch the components of the policies.
    for node in cluster.supers() {
        node.context().part::<SuperPart>().unwrap().store.store_keyframe().unwrap();
    }
    nodes.push(start_validator(&cluster, 1, 0).await);
    next_statement(cluster.supers()[0]).await;

    let (leads, _) = cluster.leading().await;
    nodes.push(start_validator(&cluster, 2, 0).await);
    cluster.kill(leads).await;
    let survivor = cluster.supers()[0];
    // A survivor that lags may still have to apply a statement that only the first validator has signed.
    until(survivor, "the second validator", |state| (state.records.validators.set.len() == 2).then_some(())).await;
    next_statement(survivor).await;

    let holding = http::get(survivor, &format!("/v1/statements/{}", nodes[0].context().node)).await;
    assert_eq!(holding["statement"]["signatures"].as_array().unwrap().len(), 2, "{holding}");
    let result = Auditing::new().backup(&backup(survivor)).unwrap();
    assert!(result.difference.is_none() && result.totals.statements >= 2, "{result:?}");

    let key = NodeKey::from_seed(&[77; 32]);
    let stranger = Dialer { key, known: KnownPeers::in_memory(), network_faults: Default::default() };
    let (channel, _) = stranger.connect(&cluster.addresses()[(leads + 1) % 3]).await.unwrap();
    let mut client = wire::pb::statements_client::StatementsClient::new(channel);
    let start = client.start(wire::pb::AuditStartRequest::default()).await.unwrap_err();
    let rounds = client.rounds(wire::pb::AuditRoundsRequest::default()).await.unwrap_err();
    assert_eq!([start.code(), rounds.code()], [tonic::Code::PermissionDenied; 2]);

    end(nodes).await;
    cluster.stop().await;
}

/// 64,000 hex digits, which deflate to a little more than half.
fn large_body(number: usize) -> String {
    let digests = (0..1_000).map(|at| Digest::of(format!("{number} {at}").as_bytes()).to_string());
    digests.map(|digest| digest.replace("sha256:", "")).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_validator_gets_each_record_once_and_a_missing_one_from_the_leader() {
    let (cluster, mut nodes) = start_cluster(1).await;
    let leader = cluster.supers()[0];
    let network = NetworkFaults::enabled();
    let options = StartOptions { network_faults: network.clone(), ..StartOptions::default() };
    let validator = start_validator_with(&cluster, 1, 0, options).await;

    // After these, the validator has all policies.
    wait_until_stored(&validator, submit(&nodes[0], "first").await.0).await;
    next_statement(leader).await;

    let bodies = Vec::from_iter((0..32).map(large_body));
    let body_bytes: usize = bodies.iter().map(String::len).sum();
    let before = network.carried_bytes();
    for body in &bodies {
        wait_until_stored(&validator, submit(&nodes[0], body).await.0).await;
    }
    next_statement(leader).await;
    let carried = network.carried_bytes() - before;
    assert!((body_bytes..body_bytes * 13 / 10).contains(&carried), "{carried} bytes for {body_bytes} in records");

    // An expired record is in the log, but no validator is asked to sign it.
    let record = Record::new(NodeId([1; 32]), format!("{{}}\n{}", large_body(32)).into_bytes(), None);
    let expired = Order { records: vec![SubmittedRecord { record, forward: 0, expires_ms: 1 }], ..Order::default() };
    let before = network.carried_bytes();
    propose(&group(leader), Command::Order(Box::new(expired))).await.unwrap();
    next_statement(leader).await;
    assert!(network.carried_bytes() - before > 32_000);

    // After losing its disk, the validator replays history, and no other validator has the records.
    validator.stop().await.unwrap();
    let options = StartOptions { records: Some(Disk::memory()), ..StartOptions::default() };
    nodes.push(start_validator_with(&cluster, 1, 0, options).await);
    next_statement(leader).await;

    end(nodes).await;
    cluster.stop().await;
}

const MEMBERS_TABLE: u8 = 1;
/// A position within the name in a member's row.
const NAME_OFFSET: usize = 4;

/// Changes one bit in the last row of a table, and corrects the backup's digest.
fn flip(backup: &[u8], table: u8) -> Vec<u8> {
    let number = |at: usize| u32::from_be_bytes(backup[at..at + 4].try_into().unwrap()) as usize;
    let magic = b"pingward snapshot\n".len();
    let mut at = magic + 4 + number(magic);
    let mut target = None;
    while backup[at] != 0xff {
        let value = at + 9 + number(at + 1);
        let len = number(at + 5);
        // The middle of a member's row can be the reason for a missed round, and an audit does not compare that text.
        let offset = if table == MEMBERS_TABLE { NAME_OFFSET } else { len / 2 };
        if backup[at] == table {
            target = Some(value + offset);
        }
        at = value + len;
    }

    let mut flipped = backup[..=at].to_vec();
    flipped[target.unwrap()] ^= 1;
    flipped.extend(Digest::of(&flipped).0);
    flipped
}

/// Stores the same commands with a keyframe after each round, and with too little space for the uploads of components.
fn trimmed_copy(store: &Store) -> Store {
    let copy = Store::open(&Disk::memory(), 64 << 10).unwrap();
    let mut state = State::default();
    let copied = store.for_each_command(LogIndex(0), LogIndex(u64::MAX), |index, command| {
        let outcome = state.apply(index, &command);
        copy.commit(&[Entry { index, command }], &outcome.writes).unwrap();
        if matches!(outcome.reply, Ok(Reply::Settled { .. })) {
            copy.store_keyframe().unwrap();
        }
        true
    });

    assert!(copied.unwrap());
    copy
}

#[tokio::test(flavor = "multi_thread")]
async fn an_audit_finds_one_flipped_byte_and_accepts_trimmed_history() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let followers = lab.followers(1, &super_1).await;
    all_earn(&super_1, &followers, 0).await;

    let claim = signed(&group(&super_1), CLAIM_TYPE, json!({ "sequence": 1, "amount": "all" }), &[&follower_key(0)]);
    propose(&group(&super_1), claim).await.unwrap();
    all_earn(&super_1, &followers, 0).await;

    let backup = backup(&super_1);
    let auditing = Auditing::new();
    end(followers.into_iter().chain([super_1]).collect()).await;

    let whole = auditing.backup(&backup).unwrap();
    assert_eq!((&whole.difference, whole.totals.rounds, whole.wallets), (&None, whole.last_round.0, 1));

    let tables =
        [(MEMBERS_TABLE, "members"), (4, "commands"), (5, "rounds"), (6, "columns"), (9, "wallets"), (15, "ledger")];
    for (table, name) in tables {
        match auditing.backup(&flip(&backup, table)) {
            Ok(result) => assert!(result.difference.is_some(), "{name}"),
            Err(error) => {
                assert!(matches!(error, AuditError::Store(store::StoreError::Damaged { .. })), "{name}: {error}")
            }
        }
    }

    let trimmed = auditing.store(&trimmed_copy(&auditing.open(&backup).unwrap())).unwrap();
    assert_eq!((&trimmed.difference, &trimmed.first_skipped), (&None, &None));
    assert!(trimmed.trusted_until > RoundId(0) && trimmed.totals.policy_calls > 0, "{trimmed:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_and_audits_cover_a_payout() {
    let (cluster, mut nodes) = start_cluster(1).await;
    let leader = cluster.supers()[0];
    let key = follower_key(0);
    nodes.push(start_validator(&cluster, 1, 0).await);
    until(leader, "the level", |state| (state.settings.level == FeatureLevel::NEWEST).then_some(())).await;

    let request = signed(&group(leader), PAYOUT_ADDRESS_TYPE, json!({ "sequence": 1, "address": "bank 1" }), &[&key]);
    propose(&group(leader), request).await.unwrap();
    operate(&cluster, group(leader).read(|state| kernel::testing::close_payout(state, "march", 0))).await;
    let paid = group(leader).read(State::paid_points).0;

    next_statement(leader).await;
    let holding = http::get(leader, &format!("/v1/statements/{}", key.id())).await;
    assert!(paid > 0 && holding["claimed"] == paid && holding["wallet"] == 0, "{paid}: {holding}");

    let backup = backup(leader);
    let auditing = Auditing::new();
    end(nodes).await;
    cluster.stop().await;

    let whole = auditing.open(&backup).unwrap();
    let trimmed = trimmed_copy(&whole);
    for store in [whole, trimmed] {
        assert_eq!(auditing.store(&store).unwrap().difference, None);

        let row = PayoutRow {
            address: PayoutAddress::parse("bank 2").unwrap(),
            ..store.all_payout_rows(1).unwrap().remove(0)
        };
        store.commit(&[], &[RowWrite::PayoutRows(1, [row].into())]).unwrap();
        assert_eq!(
            auditing.store(&store).unwrap().difference.unwrap().subject,
            "digest of the rows of the payout march"
        );
    }
}
