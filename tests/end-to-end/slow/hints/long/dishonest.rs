//! The hints about supers that have a wrong state, forge requests or lie about a round.

use api::status::AlertCode;
use cluster::kit::{
    Site, last_round, replace_super, start_followers, start_group, start_super, try_get, until, wait_for_rounds,
};
use kernel::model::points::Wallet;
use kernel::model::policies::{Policy, Slot};
use kernel::model::rounds::OpenRound;
use kernel::observe::rounds::merge;
use kernel::rules::rounds::calls::DecisionInputs;
use kernel::{Answer, Command, NodeId, Points, Rejection, Reply, RowWrite, testing};
use store::{Disk, Store};
use supernode::SuperPart;

use crate::hints::{command, operate, wait_for, wait_for_end, wait_for_hint, wait_for_voters};

/// Runs a stopped super in this process, where `act` controls it.
fn take_over(site: &Site, act: impl AsyncFnOnce(&SuperPart)) {
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let config = config::load(&site.folder.join("node.toml"), &[]).unwrap();
        let running = node::start(config, node::StartOptions::default()).await.unwrap();
        act(running.context().part::<SuperPart>().unwrap()).await;
        running.stop().await.unwrap();
    });
}

#[test]
pub fn a_super_with_a_wrong_state_is_replaced() {
    let folder = tempfile::tempdir().unwrap();
    let ([site, _, wrong], mut running) = start_group(folder.path(), "");
    let _followers = start_followers(&site, folder.path(), 1);
    wait_for_rounds(&wrong.api, 2);
    running.pop().unwrap().stop();
    let store = Store::open(&Disk::file(wrong.folder.join("data/super.redb")), u64::MAX).unwrap();
    let mut state = store.load().unwrap();
    state.ledger.for_test().treasury = state.ledger.treasury.minus(Points(20_000));
    let wallet = Wallet { balance: Points(20_000), ..Default::default() };
    let writes = [RowWrite::Wallet(NodeId([9; 32]), Some(wallet)), RowWrite::Meta(Box::new(state.meta()))];
    store.commit_log(&[], &writes, &store.last_applied().unwrap()).unwrap();
    store.checkpoint().unwrap();
    drop(store);
    let process = wrong.start();
    let alert = wait_for_hint(&site, AlertCode::StateDiverged, "super-3");

    assert!(alert.hint.contains("Replace a super"), "{alert:?}");
    process.stop();
    let refusal = cluster::kit::run_err(&wrong.folder, &["cluster", "restore", "--replace"]).1;
    assert!(refusal.contains("differs from that of the other supers"), "{refusal}");
    let _replacement = replace_super(&wrong, &site);
    wait_for_voters(&site, 3);
    wait_for_end(&site, AlertCode::StateDiverged);
}

#[test]
pub fn a_super_that_forges_is_removed() {
    let folder = tempfile::tempdir().unwrap();
    let ([site, _, thief], mut running) = start_group(folder.path(), "");
    wait_for_rounds(&thief.api, 3);
    running.pop().unwrap().stop();
    take_over(&thief, async |part| {
        let forged = || Command::Transfer(testing::transfer(NodeId([9; 32]), part.node, 1, 5, part.group.now_ms()));
        while part.group.propose(forged()).await != Ok(Err(Rejection::Forged)) {}
    });
    let alert = wait_for(&site, AlertCode::ForgedCommand);
    operate(&site, &[command(&alert, "cluster remove", &[]), vec!["--yes"]].concat());
    wait_for_end(&site, AlertCode::ForgedCommand);
}

/// Tries to settle a round in which the first member gets more points than the reward policy has decided.
async fn lie(part: &SuperPart) -> bool {
    let now_ms = part.group.now_ms();
    let inputs = part.group.read(|state| {
        let open = OpenRound { round: state.rounds.settled.next(), term: state.group.term, base: state.rounds.settled };
        DecisionInputs::gather(state, merge::merge(state, &open, &state.members.queue, &[]), Vec::new(), now_ms)
    });
    let prepared =
        |slot| part.group.read(|state| part.policies.prepared(state, &inputs.policy(slot)?, policy::Purpose::Live));
    let [reward, ban] = Slot::OF_ROUNDS.map(prepared);
    let [reward, ban] = [&reward, &ban].map(|policy| policy.as_ref().map(|policy| policy as &dyn Policy));
    let (mut settle, _) = inputs.run(ban, reward, policy::engine_name());
    let Answer::Columns(columns) = &mut settle.reward.answer else { return false };
    columns.points[0] = 777;
    matches!(part.group.propose(Command::Settle(Box::new(settle))).await, Ok(Ok(Reply::Settled { .. })))
}

#[test]
pub fn a_validator_accepts_a_wrong_round() {
    let folder = tempfile::tempdir().unwrap();
    let (site, running) = start_super(folder.path(), "[statements]\nrounds = 1\n");
    let _followers = start_followers(&site, folder.path(), 1);
    let validator = Site::of_validator(folder.path(), "v-1", &site);
    let process = validator.start();
    site.add_validator(&validator);
    let signed_round = || try_get(&site.api, "/v1/statements")?["latest"]["round"].as_u64();
    until("a statement", signed_round);
    running.stop();
    take_over(&site, async |part| while !lie(part).await {});
    let _running = site.start();
    let alert = wait_for(&site, AlertCode::StatementRefused);

    let audit = cluster::kit::run(&site.folder, &command(&alert, "audit", &[]));
    assert!(!audit.status.success() && String::from_utf8_lossy(&audit.stdout).contains("777"), "{audit:?}");
    assert!(alert.hint.contains("statements.accept_until_round"));
    let round = last_round(&site.api);
    validator.add_config(&format!("[statements]\naccept_until_round = {round}\n"));
    process.stop();
    let _validator = validator.start();
    until("a later statement", || signed_round().filter(|signed| *signed > round));
    wait_for_end(&site, AlertCode::StatementRefused);
}
