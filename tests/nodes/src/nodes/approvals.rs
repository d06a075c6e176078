//! Tests a config file that names a policy without approvals.

use api::status::Alert;
use kernel::base::envelope::{APPROVAL_TYPE, APPROVERS_TYPE};
use kernel::{FeatureLevel, LogIndex, Operation};

use super::*;

fn with_ban_rounds(mut config: Config, rounds: u64) -> Config {
    let source = config.policies.get_mut(&Slot::Ban).unwrap();
    source.config = format!(r#"{{"ban":5,"ban_rounds":{rounds},"suspend":3,"warn":2}}"#);
    config
}

async fn reload_unapproved(node: &Node, config: &Config) -> Digest {
    let reload = reload_config(node, config).await.unwrap();
    let found = reload.slots.iter().find(|(slot, _)| *slot == Slot::Ban);
    let Some((_, ProposalResult::Waiting(unapproved))) = found else { panic!("{reload:?}") };
    unapproved.policy
}

fn approval_alerts(node: &Node) -> Vec<Alert> {
    let mut alerts = node.context().part::<SuperPart>().unwrap().alerts.health().alerts();
    alerts.retain(|alert| alert.code == "policy_unapproved");
    alerts
}

async fn wait_for_rounds(node: &Node, rounds: u64) {
    let last = group(node).read(|state| state.rounds.settled.plus(rounds));
    until(node, "more rounds", |state| (state.rounds.settled >= last).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_policy_of_the_file_waits_for_its_approvals_also_over_a_restart() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    until(&super_1, "the level", |state| (state.settings.level == FeatureLevel::NEWEST).then_some(())).await;

    let [ada, bob] = [8, 9].map(follower_key);
    let keys = json!([{ "name": "ada", "key": ada.id().to_string() }, { "name": "bob", "key": bob.id().to_string() }]);
    let list = json!({ "version": 1, "threshold": 2, "keys": keys });
    let operation = Operation::SetApprovers(sign(&group(&super_1), APPROVERS_TYPE, list, &[&ada, &bob]));
    decide(&group(&super_1), operation).await.unwrap();

    let approve = async |node: &Node, policy: Digest, signers: &[&NodeKey]| {
        let payload = json!({ "slot": "ban", "policy": policy.to_string() });
        propose(&group(node), signed(&group(node), APPROVAL_TYPE, payload, signers)).await.unwrap();
    };

    // An edit that is taken back no longer waits, so its approvals activate nothing.
    let withdrawn = reload_unapproved(&super_1, &with_ban_rounds(lab.config(), 77)).await;
    reload_config(&super_1, &lab.config()).await.unwrap();
    assert_eq!(approval_alerts(&super_1), []);
    approve(&super_1, withdrawn, &[&ada, &bob]).await;

    let config = with_ban_rounds(lab.config(), 78);
    let policy = reload_unapproved(&super_1, &config).await;
    approve(&super_1, policy, &[&ada]).await;

    super_1.stop().await.unwrap();
    let super_1 = lab.start_with(config).await.unwrap();
    let [alert] = approval_alerts(&super_1).try_into().unwrap();
    assert!(alert.summary.contains(&format!("{policy} of the config file has 1 of 2 approvals")), "{alert:?}");
    assert!(alert.hint.starts_with("approvers (bob) run `pingward policy approve"), "{alert:?}");
    wait_for_rounds(&super_1, 2).await;

    approve(&super_1, policy, &[&bob]).await;
    until(&super_1, "the activation", |state| (state.slot(Slot::Ban).row.active == Some(policy)).then_some(())).await;
    assert_eq!(approval_alerts(&super_1), []);

    let store = Arc::clone(&super_1.context().part::<SuperPart>().unwrap().store);
    let mut stagings = 0;
    let mut activations = Vec::new();
    let count = |_, command: Command| {
        stagings += u32::from(matches!(&command, Command::Stage(stage) if stage.config.contains(":78")));
        if let Some(Operation::Activate { policy, .. }) = command.operation() {
            activations.push(*policy);
        }
        true
    };
    store.for_each_command(LogIndex(0), LogIndex(u64::MAX), count).unwrap();
    activations.retain(|activated| [withdrawn, policy].contains(activated));
    assert_eq!((stagings, activations), (1, vec![policy]), "waiting adds nothing to the log");

    let changes = store.changes(None, 100).unwrap().items;
    let by_file = changes.iter().rfind(|change| change.by == Some(AuthMethod::File)).unwrap();
    assert_eq!((&by_file.operator, by_file.via), (&None, Some(super_1.context().node)));
    super_1.stop().await.unwrap();
}
