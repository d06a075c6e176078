//! The cookbook's check, and its policies that read the results of checks: components and native builds agree.

use guests::random_replies::compare_with_native;
use guests::random_rounds::{admitted, check_ban_policy, check_reward_policy, rounds};
use kernel::model::policies::Slot;
use proptest::prelude::*;

const DNS: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/check-dns.wasm");
const RPC_LAG: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/rpc-lag.wasm");
const RPC_BAN: &[u8] = include_bytes!("../../../../../plugins/prebuilt/cookbook/rpc-ban.wasm");

#[test]
fn check_dns_matches_its_native_build() {
    for config in ["{}", r#"{"authoritative":true,"name":"example.org","type":"A"}"#] {
        compare_with_native::<check_dns::Dns>(DNS, config);
    }
}

#[test]
fn rpc_lag_and_rpc_ban_match_their_native_builds() {
    let reward = admitted(Slot::Reward, RPC_LAG, "{}");
    let ban = admitted(Slot::Ban, RPC_BAN, "{}");
    proptest!(ProptestConfig::with_cases(6), |(rounds in rounds())| {
        check_reward_policy::<rpc_lag::RpcLag>(&reward, "{}", &rounds)?;
        check_ban_policy::<rpc_ban::RpcBan>(&ban, "{}", &rounds)?;
    });
}
