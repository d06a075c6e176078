//! Tests which events each super reports.

use kernel::{AuthMethod, ClusterEvent, Command, Operate, Operation};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::TryRecvError;

use super::*;

/// Reads all waiting events, and returns the member classes that they report.
fn received_classes(events: &mut Receiver<Arc<ClusterEvent>>) -> Vec<u32> {
    let mut all = Vec::new();
    loop {
        match events.try_recv() {
            Ok(event) => {
                if let ClusterEvent::Changed(change) = &*event {
                    all.extend(change.to.parse::<u32>());
                }
            }
            Err(TryRecvError::Empty) => return all,
            Err(error) => panic!("{error}"),
        }
    }
}

/// Adds a member, whose class the tests set.
async fn add_member(node: &Node) {
    in_time(node.group.propose(join(0))).await.unwrap().unwrap();
}

/// Sets the member's class to each of these in turn; each change is reported.
async fn set_classes(node: &Node, classes: std::ops::Range<u32>) {
    let Command::Join(member) = join(0) else { panic!("a join") };
    for class in classes {
        let operation = Operation::SetClass { node: member.node, class };
        let command = Operate { by: AuthMethod::Token, reason: "a test".into(), now_ms: 1, operation, author: None };
        in_time(node.group.propose(Command::Operate(command))).await.unwrap().unwrap();
    }
}

/// Waits until each super has applied every acknowledged command.
async fn wait_until_caught_up(nodes: &[Node]) {
    for node in nodes {
        in_time(node.group.linearizable()).await.unwrap();
    }
}

/// Waits until this super leads.
async fn wait_until_leader(node: &Node) {
    let mut leadership = node.group.leadership();
    in_time(leadership.wait_for(|now| now.ready)).await.unwrap();
}

fn range(classes: std::ops::Range<u32>) -> Vec<u32> {
    classes.collect()
}

#[tokio::test(start_paused = true)]
async fn each_super_reports_each_event_once_and_no_old_ones() {
    let (network, mut nodes) = group(3).await;
    add_member(&nodes[0]).await;
    wait_until_caught_up(&nodes).await;

    let mut all: Vec<_> = nodes.iter().map(|node| node.group.events()).collect();
    set_classes(&nodes[0], 1..20).await;
    wait_until_caught_up(&nodes).await;
    for events in &mut all {
        assert_eq!(received_classes(events), range(1..20));
    }

    // One super misses some events, and returns within the same term.
    let setup = nodes.pop().unwrap().kill().await;
    set_classes(&nodes[0], 20..40).await;
    let back = Node::start(&network, &setup, false).await;
    all[2] = back.group.events();
    nodes.push(back);
    wait_until_caught_up(&nodes).await;
    assert_eq!(received_classes(&mut all[2]), [0; 0], "these events are from before its start");

    set_classes(&nodes[0], 40..60).await;
    wait_until_caught_up(&nodes).await;
    assert_eq!(received_classes(&mut all[0]), range(20..60));
    assert_eq!(received_classes(&mut all[1]), range(20..60));
    assert_eq!(received_classes(&mut all[2]), range(40..60));

    // Events are also reported once under another leader.
    in_time(nodes[0].group.transfer_leadership(Some(key(1)))).await.unwrap();
    wait_until_leader(&nodes[1]).await;
    set_classes(&nodes[0], 60..80).await;
    wait_until_caught_up(&nodes).await;
    for events in &mut all {
        assert_eq!(received_classes(events), range(60..80));
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_cut_a_super_reports_only_missed_events_of_the_current_term() {
    let (network, nodes) = group(3).await;
    add_member(&nodes[0]).await;
    wait_until_caught_up(&nodes).await;
    let mut events = nodes[2].group.events();

    // Cut off within a term.
    nodes[2].isolate();
    set_classes(&nodes[0], 1..10).await;
    network.heal();
    wait_until_caught_up(&nodes).await;
    assert_eq!(received_classes(&mut events), range(1..10));

    // Cut off during a change of leader.
    nodes[2].isolate();
    set_classes(&nodes[0], 10..20).await;
    in_time(nodes[0].group.transfer_leadership(Some(key(1)))).await.unwrap();
    wait_until_leader(&nodes[1]).await;
    network.heal();
    wait_until_caught_up(&nodes).await;
    set_classes(&nodes[1], 20..30).await;
    wait_until_caught_up(&nodes).await;
    assert_eq!(received_classes(&mut events), range(20..30), "events from the earlier leader are old");
}

#[tokio::test(start_paused = true)]
async fn a_group_of_one_reports_no_events_from_before_its_start() {
    let network = Arc::new(TestNetwork::default());
    let node = Node::start(&network, &SuperSetup::new(0), true).await;
    add_member(&node).await;
    let mut events = node.group.events();
    set_classes(&node, 1..5).await;
    assert_eq!(received_classes(&mut events), range(1..5));

    let setup = node.kill().await;
    let node = Node::start(&network, &setup, false).await;
    let mut events = node.group.events();
    set_classes(&node, 5..6).await;
    assert_eq!(received_classes(&mut events), [5]);
}
