//! Reads rounds, members and accounts from a super's API, and waits for them.

use serde_json::Value;

use super::{get, try_get, until, until_event};

/// Number of the last settled round; `None` if the node does not answer, or knows no round yet.
fn try_last_round(api: &str) -> Option<u64> {
    try_get(api, "/v1/status")?["round"].as_u64()
}

/// Number of the last settled round, 0 before the first. Waits until the node tells it.
#[track_caller]
pub fn last_round(api: &str) -> u64 {
    until(&format!("the last round of {api}"), || try_last_round(api))
}

/// Waits until round `wanted` is settled.
pub fn wait_for_round(api: &str, wanted: u64) {
    until_event(api, &format!("round {wanted}"), || (try_last_round(api)? >= wanted).then_some(()));
}

/// Waits until `count` more rounds are settled.
pub fn wait_for_rounds(api: &str, count: u64) {
    wait_for_round(api, last_round(api) + count);
}

/// Waits for a trusted round in which `count` members are up. The guard misses only members that were up in such a round,
/// and a member is also paid in a suspect one.
pub fn wait_for_trusted_round(api: &str, count: usize) {
    wait_for_round(api, 1);
    until_event(api, &format!("a trusted round with {count} members"), || {
        let round = get_round(api, last_round(api));
        (round["suspect"] == false && round["up"] == count).then_some(())
    });
}

/// The key of the member with this name. Unlike [`find_member`], it gives `None` only if there is no such member.
#[track_caller]
pub fn member_key(api: &str, name: &str) -> Option<String> {
    let nodes = get(api, "/v1/nodes?limit=1000");
    let member = nodes["nodes"].as_array().unwrap().iter().find(|node| node["name"] == name)?;
    Some(member["node"].as_str().unwrap().into())
}

/// The member with this name, from `/v1/nodes/{node}`. `None` also if the node does not answer, which suits a wait.
pub fn find_member(api: &str, name: &str) -> Option<Value> {
    let nodes = try_get(api, "/v1/nodes?limit=1000")?;
    let node = nodes["nodes"].as_array()?.iter().find(|node| node["name"] == name)?["node"].as_str()?.to_string();
    try_get(api, &format!("/v1/nodes/{node}"))
}

/// Waits until a member has a standing. Returns the member. The standing must last until the test ends it, as the ban
/// of a dead node does; for any other, use [`wait_for_move`].
pub fn wait_for_standing(api: &str, name: &str, wanted: &str) -> Value {
    until_event(api, &format!("{name} to be {wanted}"), || {
        find_member(api, name).filter(|member| member["standing"] == wanted)
    })
}

/// Waits until a member's history has a change to a standing, which may have ended since. Returns the round of the
/// latest such change.
pub fn wait_for_move(api: &str, name: &str, wanted: &str) -> u64 {
    until_event(api, &format!("{name} to have been {wanted}"), || {
        let member = find_member(api, name)?;
        let history = try_get(api, &format!("/v1/nodes/{}/moves", member["node"].as_str()?))?;
        history["moves"].as_array()?.iter().rfind(|moved| moved["to"] == wanted)?["round"].as_u64()
    })
}

/// Waits until a member has earned more than `points`. Returns the member.
#[track_caller]
pub fn wait_for_more_than(api: &str, name: &str, points: i64) -> Value {
    until(&format!("{name} to have more than {points} points"), || {
        find_member(api, name).filter(|member| member["earned"].as_i64() > Some(points))
    })
}

/// Waits until a member has points. Returns the member.
#[track_caller]
pub fn wait_until_paid(api: &str, name: &str) -> Value {
    wait_for_more_than(api, name, 0)
}

/// Waits until a member has more points than it has now. Returns the member.
#[track_caller]
pub fn wait_until_paid_again(api: &str, name: &str) -> Value {
    wait_for_more_than(api, name, until(name, || find_member(api, name)?["earned"].as_i64()))
}

/// A round from `/v1/rounds/{n}`.
pub fn get_round(api: &str, number: u64) -> Value {
    get(api, &format!("/v1/rounds/{number}"))
}

/// What the policy of a slot did in a round; null if the round lacks that slot.
pub fn slot_of_round(api: &str, number: u64, slot: &str) -> Value {
    let round = get_round(api, number);
    round["slots"].as_array().unwrap().iter().find(|run| run["slot"] == slot).cloned().unwrap_or_default()
}

/// Asserts that treasury, earned points and wallets sum to zero. Rounds may go on, but no claims or transfers.
pub fn assert_accounts_balance(api: &str) {
    let read_treasury = || get(api, "/v1/accounts/treasury")["balance"].as_i64().unwrap();
    let (treasury, rewards) = until("a reading of the accounts that no payment interrupts", || {
        let treasury = read_treasury();
        let rewards = get(api, "/v1/rewards?limit=1000");
        (read_treasury() == treasury).then_some((treasury, rewards))
    });

    let mut sum = treasury;
    for line in rewards["rewards"].as_array().unwrap() {
        sum += line["earned"].as_i64().unwrap();
        let key = line["node"].as_str().unwrap();
        sum += get(api, &format!("/v1/accounts/{key}"))["wallet"].as_i64().unwrap();
    }
    assert_eq!(sum, 0, "the sum of all accounts is not zero");
}
