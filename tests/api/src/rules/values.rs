//! The API accepts the times and names that it prints.

use api::text::format_utc;
use kernel::Command;
use kernel::base::envelope::STATEMENT_TYPE;
use kernel::model::points::{SealStatement, SignedStatement};
use kernel::rules::points::statement::StatementTree;
use serde_json::json;

use super::samples::rig;
use super::{Operation, assert_none, read_as_admin};
use crate::rig::{Rig, id, key};

#[tokio::test]
async fn every_period_takes_the_times_that_answers_have() {
    let rig = rig().await;
    let now_ms = rig.group.now_ms();
    let mut findings = Vec::new();

    for operation in Operation::all().iter().filter(|operation| operation.parameters().contains(&"from")) {
        let selection = if operation.parameters().contains(&"all") { "all=true&" } else { "" };
        let forms = [|ms: u64| ms.to_string(), |ms| format_utc(ms).replace(' ', "%20")];

        for write in forms {
            let period = format!("from={}&to={}", write(now_ms - 60_000), write(now_ms + 60_000));
            let answer = read_as_admin(&rig, &format!("{}?{selection}{period}", operation.example_path())).await;
            if answer.status != 200 {
                findings.push(format!("{} with {period}: {}", operation.id(), answer.text));
            }
        }
    }

    assert_none(&findings);
}

/// Adds a validator, and lets it sign the statement of the next round.
async fn seal_statement(rig: &mut Rig) {
    rig.operate("POST", "/v1/validators", &json!({ "node": id(120), "address": "127.0.0.1:7201" })).await.ok();
    rig.settle(&[]).await;

    let statement = rig.group.read(|state| StatementTree::of(state).statement);
    let signatures = vec![(key(120).id(), key(120).sign(STATEMENT_TYPE, &statement.payload()))];
    let seal = SealStatement { signed: SignedStatement { statement, signatures }, previous: None };
    rig.propose(Command::SealStatement(Box::new(seal))).await;
}

#[tokio::test]
async fn every_read_about_a_node_takes_its_name() {
    let mut rig = rig().await;
    seal_statement(&mut rig).await;
    let key = id(1);
    let mut findings = Vec::new();

    for operation in Operation::all().iter().filter(|operation| !operation.is_change()) {
        let parameter = ["node", "nodes", "keys"].into_iter().find(|name| operation.parameters().contains(name));
        let slot = if operation.parameters().contains(&"slot") { "&slot=ban" } else { "" };
        let path = |node: &str| {
            let query = parameter.map(|name| format!("?{name}={node}{slot}")).unwrap_or_default();
            format!("{}{query}", operation.path_with(node))
        };
        if path(&key) == path("") {
            continue;
        }

        let by_key = read_as_admin(&rig, &path(&key)).await;
        for node in [key.as_str(), "follower-1", &key[..8]] {
            let answer = read_as_admin(&rig, &path(node)).await;
            if answer.status != 200 || answer.text.contains(&key) != by_key.text.contains(&key) {
                findings.push(format!("{}: {}", path(node), answer.text));
            }
        }
    }

    assert_none(&findings);
}

#[tokio::test]
async fn an_unknown_name_gets_the_nearest_one() {
    let rig = rig().await;
    assert_eq!(rig.get("/v1/nodes/folower-1").await.json()["similar"], "follower-1");
    assert_eq!(rig.get("/v1/nodes/nobody").await.json()["similar"], json!(null));
}
