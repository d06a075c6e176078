//! Helpers for faults of supers, for which no follower may get a strike.

use super::{find_member, get};

/// A ban policy that warns after the first missed ping, so that every wrong strike is detected.
pub const STRICT: &str = "[policy.ban]\ncomponent = \"builtin:ban-strikes\"\n\
                      config = { warn = 1, suspend = 2, ban = 3, ban_rounds = 10 }\n";

/// Names of followers with strikes or without a good standing.
pub fn followers_with_strikes(api: &str) -> Vec<String> {
    let nodes = get(api, "/v1/nodes?limit=1000");
    let followers = nodes["nodes"].as_array().unwrap().iter().filter(|node| node["role"] == "follower");
    followers
        .map(|node| node["name"].as_str().unwrap().to_string())
        .filter(|name| {
            let member = find_member(api, name).unwrap();
            member["standing"] != "good" || member["strikes"] != 0
        })
        .collect()
}
