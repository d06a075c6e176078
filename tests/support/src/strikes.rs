//! Reads a member's strikes from the stored rounds. An answer clears strikes, so the present count cannot show that
//! there was none.

use std::ops::{Bound, RangeBounds};

use serde_json::Value;

/// Asserts that a member had no strike in these rounds; `..` is the whole history. See [`first_strike`].
///
/// # Panics
/// It had one, or history cannot tell.
pub async fn assert_no_strike(get: impl AsyncFn(&str) -> Value, node: &str, rounds: impl RangeBounds<u64>) {
    if let Some(round) = first_strike(&get, node, rounds).await {
        let explanation = get(&format!("/v1/nodes/{node}/explain?round={round}")).await;
        panic!("{} ({node}) had a strike in round {round}: {}", explanation["name"], explanation["text"]);
    }
}

/// The first of these rounds after which a member had a strike, or in which the ban policy warned, suspended or banned
/// it. `get` returns a super's answer for a path, and `node` is the member's key.
///
/// # Panics
/// History cannot tell: the member is unknown or was queued in none of the rounds, or a round is not stored.
pub async fn first_strike(get: impl AsyncFn(&str) -> Value, node: &str, rounds: impl RangeBounds<u64>) -> Option<u64> {
    let in_verdicts = first_in_verdicts(&get, node, &rounds).await;
    // A suspect round shows no verdict about a missing member, but a warning in such a round would be a move.
    let in_moves = first_in_moves(&get, node, &rounds).await;
    in_verdicts.into_iter().chain(in_moves).min()
}

async fn first_in_moves(get: &impl AsyncFn(&str) -> Value, node: &str, rounds: &impl RangeBounds<u64>) -> Option<u64> {
    let mut after = "0".to_owned();
    loop {
        let page = get(&format!("/v1/nodes/{node}/moves?after={after}")).await;
        for moved in page["moves"].as_array().unwrap() {
            let round = moved["round"].as_u64().unwrap();
            if rounds.contains(&round) && moved["by"] == "policy" && !is_unpunished(&moved["to"]) {
                return Some(round);
            }
        }
        after = page["next"].as_str()?.to_owned();
    }
}

fn is_unpunished(standing: &Value) -> bool {
    ["good", "probation"].contains(&standing.as_str().unwrap())
}

async fn first_in_verdicts(
    get: &impl AsyncFn(&str) -> Value,
    node: &str,
    rounds: &impl RangeBounds<u64>,
) -> Option<u64> {
    let stored = stored_rounds(get, node, rounds).await;
    let queued: Vec<_> = stored.iter().filter(|round| round["queued"] == true).collect();
    assert!(!queued.is_empty(), "{node} was in the queue in none of {} rounds", stored.len());

    for round in queued {
        let number = round["round"].as_u64().unwrap();
        let explanation = get(&format!("/v1/nodes/{node}/explain?round={number}")).await;
        assert_eq!(explanation["round"], number, "round {number} is not explained: {explanation}");

        let verdict = &explanation["verdict"];
        if verdict.is_null() {
            let is_miss = round["presence"] == "down" && round["suspect"] == false;
            let has_failed = explanation["ban_policy"]["fault"].is_object();
            assert!(!is_miss || has_failed, "{node} missed round {number}, whose verdict is not stored");
        } else if verdict["strikes"] != 0 || !is_unpunished(&verdict["standing"]) {
            return Some(number);
        }
    }

    // If the last rounds were suspect and gave a strike all the same, only the present count has it.
    if rounds.end_bound() == Bound::Unbounded {
        let now = &get(&format!("/v1/nodes/{node}/explain")).await["now"];
        if now["strikes"].as_u64().unwrap() > 0 {
            return Some(now["round"].as_u64().unwrap());
        }
    }
    None
}

/// The member's items of `/v1/nodes/{node}/rounds`, one for each of these rounds.
async fn stored_rounds(get: &impl AsyncFn(&str) -> Value, node: &str, rounds: &impl RangeBounds<u64>) -> Vec<Value> {
    let first = match rounds.start_bound() {
        Bound::Included(first) => 1.max(*first),
        Bound::Excluded(before) => before + 1,
        Bound::Unbounded => 1,
    };

    let mut stored = Vec::new();
    let mut next = first;
    while rounds.contains(&next) {
        let page = get(&format!("/v1/nodes/{node}/rounds?after={}", next - 1)).await;
        let items = page["rounds"].as_array().unwrap_or_else(|| panic!("{node} has no history: {page}"));
        for round in items {
            if rounds.contains(&next) {
                assert_eq!(round["round"], next, "round {next} is not stored");
                stored.push(round.clone());
                next += 1;
            }
        }
        if page["next"].is_null() {
            break;
        }
    }

    let is_complete = rounds.end_bound() == Bound::Unbounded || !rounds.contains(&next);
    assert!(is_complete, "round {next} is not settled yet");
    stored
}
