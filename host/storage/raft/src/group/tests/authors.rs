//! The leader records which super has proposed a command or a change of the group.

use kernel::base::cbor::Codec as _;
use kernel::model::access::OperatorRole;
use kernel::{AuthMethod, Author, ClusterEvent, Command, Digest, NodeId, Operate, Operation};
use tokio::sync::broadcast::Receiver;
use tokio::time::Instant;
use wire::raft::{ChangeRequest, MembershipChange};

use super::*;

/// A command that adds an operator, and names a wrong super as its origin.
fn add_operator(name: &str, role: OperatorRole) -> Command {
    let operation = Operation::AddOperator { name: name.into(), role, digest: token(name), valid_ms: None };
    let author = Some(Author { operator: None, via: Some(key(9)) });
    Command::Operate(Operate { by: AuthMethod::Token, reason: String::new(), now_ms: 1, operation, author })
}

fn token(name: &str) -> Digest {
    Digest::of(name.as_bytes())
}

/// The operator and the super of the next line of the change log.
async fn next_author(events: &mut Receiver<Arc<ClusterEvent>>) -> (Option<String>, Option<NodeId>) {
    loop {
        if let ClusterEvent::Changed(change) = &*in_time(events.recv()).await.unwrap() {
            return (change.operator.clone(), change.via);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn no_super_can_name_another_as_the_origin_of_a_command() {
    let (_network, nodes) = group(3).await;
    let at = leader(&nodes).await;
    let leader = &nodes[at].group;
    let other = &nodes[(at + 1) % 3].group;
    let mut events = leader.events();
    in_time(leader.propose(add_operator("a", OperatorRole::Auditor))).await.unwrap().unwrap();
    assert_eq!(next_author(&mut events).await, (None, Some(leader.inner.key)));

    // A dishonest super sends its batch as it is.
    let core = other.inner.core().unwrap();
    let to = leader.replica().unwrap();
    let batch = ["b", "c"].map(|name| add_operator(name, OperatorRole::Auditor).to_cbor());
    let replica = core.replica(to).unwrap();
    let deadline = Instant::now() + Duration::from_secs(10);
    other.inner.calls.forward(core.route(to), &replica, batch.into(), deadline).await.unwrap();
    for _ in 0..2 {
        assert_eq!(next_author(&mut events).await, (None, Some(other.inner.key)));
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_of_the_group_needs_an_admin_and_names_its_author() {
    let (_network, nodes) = group(3).await;
    let at = leader(&nodes).await;
    let [leader, asking, removed] = [0, 1, 2].map(|offset| &nodes[(at + offset) % 3].group);
    for (name, role) in [("ada", OperatorRole::Admin), ("bob", OperatorRole::Operator)] {
        in_time(leader.propose(add_operator(name, role))).await.unwrap().unwrap();
    }

    let removal = |name: &str| ChangeRequest {
        operator: Some((name.into(), token(name))),
        ..MembershipChange::Remove(removed.inner.key).into()
    };
    for name in ["bob", "revoked"] {
        assert!(matches!(in_time(asking.change(removal(name))).await, Err(ChangeError::Refused { .. })), "{name}");
    }

    let mut events = leader.events();
    in_time(asking.change(removal("ada"))).await.unwrap();
    assert_eq!(next_author(&mut events).await, (Some("ada".into()), Some(asking.inner.key)));
}
