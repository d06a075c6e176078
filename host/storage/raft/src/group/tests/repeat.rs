//! Membership changes that are repeated, because their answer was lost.

use wire::raft::{ChangeRequest, MembershipChange};

use super::*;

fn begin(node: &Node, change: MembershipChange) -> ChangeRequest {
    ChangeRequest { target: node.group.change_target(&change), ..change.into() }
}

#[tokio::test(start_paused = true)]
async fn a_repeated_change_gets_the_first_answer_from_any_super() {
    let (network, nodes) = group(2).await;
    let third = Node::start(&network, &SuperSetup::new(2), false).await;
    let add = MembershipChange::Add { key: key(2), address: third.setup.address() };
    for change in [add, MembershipChange::Promote(key(2)), MembershipChange::Remove(key(2))] {
        let (index, _) = nodes[0].group.members_with_index().unwrap();
        let request = ChangeRequest { expected_index: Some(index.0), ..begin(&nodes[0], change.clone()) };

        // The second attempt arrives while the first one is running.
        let attempts =
            async { tokio::join!(nodes[0].group.change(request.clone()), nodes[1].group.change(request.clone())) };
        let (first, during) = in_time(attempts).await;
        in_time(third.group.wait_until_joined()).await.unwrap();
        assert_eq!((first.clone().ok(), &during), (third.group.replica(), &first), "{change:?}");

        for node in &nodes {
            assert_eq!(in_time(node.group.change(request.clone())).await, first, "{change:?}");
        }
        let other = in_time(nodes[0].group.change(change.clone().into())).await;
        assert!(matches!(other, Err(ChangeError::Refused { .. })), "a new request is no repetition: {other:?}");
    }

    assert_eq!(in_time(nodes[0].group.promote(key(1))).await.ok(), nodes[1].group.replica());
}

#[tokio::test(start_paused = true)]
async fn a_repeated_removal_spares_the_second_replica_of_a_key() {
    let (network, mut nodes) = group(3).await;
    let lost = nodes[2].group.replica().unwrap();
    nodes.pop().unwrap().kill().await;
    tokio::time::sleep(Duration::from_secs(2)).await;
    let empty = Node::start(&network, &SuperSetup::new(2), false).await;
    let new = in_time(nodes[0].group.add(key(2), empty.setup.address())).await.unwrap();

    let request = begin(&nodes[0], MembershipChange::Remove(key(2)));
    for _ in 0..2 {
        assert_eq!(in_time(nodes[0].group.change(request.clone())).await, Ok(lost));
    }
    assert_eq!(nodes[0].group.members().unwrap().last().unwrap().replica, new);
}
