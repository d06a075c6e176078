//! Compares the documentation with the policies. They are called natively, because compiling each component takes
//! seconds.

use std::fmt::Debug;

use pingward_sdk::{Config, Policy};
use serde_json::{Map, Value};

use super::*;

/// Checks one policy and returns its name.
fn check<P: Policy + Debug>(name: &'static str) -> &'static str {
    let docs = of(name, &Digest::of(builtin::find(name).unwrap().component)).unwrap();
    let default = |key: &KeyDocs| serde_json::from_str::<Value>(key.default).unwrap();
    let configured = |values: Map<String, Value>| {
        let mut config = Config::parse(&Value::Object(values).to_string()).unwrap();
        let policy = P::configure(&mut config).unwrap();
        // The debug text of a config has the keys that were read, and those that are left.
        (format!("{policy:?}"), format!("{config:?}"))
    };

    // A default that depends on the interval differs from the same number in a config.
    let with_defaults =
        docs.keys.iter().filter(|key| key.default_max_ms.is_none()).map(|key| (key.key.into(), default(key)));
    let (policy, config) = configured(with_defaults.filter(|(_, value)| !value.is_null()).collect());
    assert_eq!(policy, configured(Map::new()).0, "the defaults of {name}");

    let keys: Vec<&str> = docs.keys.iter().map(|key| key.key).collect();
    assert_eq!(config, format!("Config {{ rest: [], known: {keys:?} }}"), "the keys of {name}");
    assert!(docs.keys.iter().all(|key| key.default != "null" || key.example != "null"), "a form needs the type");
    name
}

#[test]
fn every_builtin_has_the_documented_keys_and_defaults() {
    let checked = [
        check::<reward_flat::Flat>("reward-flat"),
        check::<ban_strikes::Strikes>("ban-strikes"),
        check::<sign_basic::Basic>("sign-basic"),
        check::<sign_quota::Quota>("sign-quota"),
        check::<check_http::Http>("check-http"),
        check::<check_tcp::Tcp>("check-tcp"),
        check::<check_ntp::Ntp>("check-ntp"),
        check::<reward_table::Table>("reward-table"),
        check::<reward_readings::Readings>("reward-readings"),
        check::<tor_flags::Flags>("tor-flags"),
        check::<solana_tvc::TimelyCredits>("solana-tvc"),
        check::<ripe_atlas::Credits>("ripe-atlas"),
        check::<network_share::NetworkShare>("network-share"),
        check::<owner_cap::OwnerCap>("owner-cap"),
        check::<work_share::WorkShare>("work-share"),
        check::<rpc_lag::RpcLag>("rpc-lag"),
        check::<ban_uptime::Uptime>("ban-uptime"),
        check::<ntp_pool::NtpPool>("ntp-pool"),
        check::<cosmos_window::Window>("cosmos-window"),
        check::<storj_online::Online>("storj-online"),
        check::<oxen_credit::DowntimeCredit>("oxen-credit"),
        check::<lido_csm::FrameStrikes>("lido-csm"),
        check::<fail2ban_repeat::Jail>("fail2ban-repeat"),
        check::<rpc_ban::RpcBan>("rpc-ban"),
        check::<check_dns::Dns>("check-dns"),
    ];

    for builtin in &builtin::ALL {
        assert!(checked.contains(&builtin.name), "{} is not checked", builtin.name);
    }
}

#[test]
fn a_copy_with_the_name_of_a_builtin_has_no_known_defaults() {
    assert!(of(builtin::BAN.name, &Digest::of(b"a copy")).is_none());
}
