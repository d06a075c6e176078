//! Tests the replacement of a running follower's key.

use kernel::FeatureLevel;
use kernel::base::envelope::{KEY_REPLACEMENT_TYPE, OWNER_TYPE};

use super::statements::{Auditing, backup};
use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_key_is_disconnected_and_the_new_key_earns_as_the_same_member() {
    let lab = Lab::new();
    let super_1 = lab.start().await;
    let mut followers = lab.followers(2, &super_1).await;
    all_earn(&super_1, &followers, 0).await;
    until(&super_1, "the level", |state| (state.settings.level == FeatureLevel::NEWEST).then_some(())).await;

    let group = group(&super_1);
    let [old, new, owner] = [0, 2, 9].map(follower_key);
    let number = group.read(|state| state.members[&old.id()].profile.number);
    let [node, new_key, owner_key] = [&old, &new, &owner].map(|key| key.id().to_string());
    for request in [
        signed(&group, OWNER_TYPE, json!({ "sequence": 1, "node": node, "owner": owner_key }), &[&old, &owner]),
        signed(
            &group,
            KEY_REPLACEMENT_TYPE,
            json!({ "sequence": 1, "node": node, "new_key": new_key }),
            &[&owner, &new],
        ),
    ] {
        propose(&group, request).await.unwrap();
    }

    let context = super_1.context();
    let part = context.part::<SuperPart>().unwrap();
    let before = until(&super_1, "the new key", |state| Some(state.members.get(&new.id())?.hot.earned.0)).await;
    followers.push(lab.follower(2, &super_1).await);
    all_earn(&super_1, &followers[2..], before).await;
    until(&super_1, "the new key's stream", |_| part.streams.is_connected(&new.id()).then_some(())).await;
    assert!(!part.streams.is_connected(&old.id()));
    group.read(|state| assert_eq!((state.members[&new.id()].profile.number, state.members.len()), (number, 2)));

    let lines = part.store.lines(new.id(), Some(number), None, 1_000).unwrap().items;
    assert!(lines.iter().map(|item| item.line.points.0).sum::<i64>() > before, "the old key's rewards are included");
    assert_eq!(Auditing::new().backup(&backup(&super_1)).unwrap().difference, None);
    drop(context);
    end(followers.into_iter().chain([super_1]).collect()).await;
}
