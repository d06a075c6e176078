//! The shipped checks: their components return the same results as their native builds, within the default limits.

use guests::random_replies::compare_with_native;
use guests::{admitted, engine, limits};
use kernel::model::checks::exchange::{self, BATCH_BYTES, REPLY_BYTES};
use kernel::model::checks::{Reply, Transport};
use kernel::model::policies::{FaultKind, LimitSettings, Slot};
use policy::inspect;

const HTTP: &[u8] = include_bytes!("../../../../../plugins/prebuilt/check-http.wasm");
const TCP: &[u8] = include_bytes!("../../../../../plugins/prebuilt/check-tcp.wasm");
const NTP: &[u8] = include_bytes!("../../../../../plugins/prebuilt/check-ntp.wasm");

const FILES: &str = r#"{"files":{"/a":"e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855",
    "/b":"2689367b205c16ce32ed4200942b8b8b1e262dfc70d9bc9fbc77c49699a4f1df"}}"#;

#[test]
fn check_http_matches_its_native_build() {
    for config in [
        "{}",
        r#"{"contains":"ok","headers":{"accept":"text/plain"},"path":"/health","statuses":[200,404],"tls":true}"#,
        r#"{"max_age":"6h"}"#,
        r#"{"max_age":"6h","time_after":"ok"}"#,
        r#"{"body":"{}","number":"/result"}"#,
        r#"{"chain_id":1}"#,
        FILES,
    ] {
        compare_with_native::<check_http::Http>(HTTP, config);
    }
}

#[test]
fn check_tcp_matches_its_native_build() {
    for config in ["{}", r#"{"expect":"ok","send":"PING\r\n","tls":true}"#] {
        compare_with_native::<check_tcp::Tcp>(TCP, config);
    }
}

#[test]
fn check_ntp_matches_its_native_build() {
    for config in ["{}", r#"{"max_offset":"5s","max_stratum":2}"#] {
        compare_with_native::<check_ntp::Ntp>(NTP, config);
    }
}

#[test]
fn limits_grow_with_the_bytes_of_replies() {
    let check = admitted(Slot::Check, HTTP, FILES).policy;
    let reply = Reply { status: 200, body: vec![7; REPLY_BYTES as usize], ..Reply::default() };
    let replies = vec![reply; BATCH_BYTES / REPLY_BYTES as usize];
    let grade = |limits| exchange::grade(&check.with_limits(limits), FILES, &replies).result;
    let lowest_base = LimitSettings { fuel_base: 1_000_000, ..limits() };
    grade(lowest_base).unwrap();
    assert_eq!(grade(LimitSettings { fuel_member: 0, ..lowest_base }).unwrap_err().kind, FaultKind::Fuel);
}

#[test]
fn no_page_makes_the_search_for_a_time_use_up_the_fuel() {
    let lowest_base = LimitSettings { fuel_base: 1_000_000, ..limits() };
    for (config, bytes) in [(r#"{"max_age":1}"#, 4_096), (r#"{"max_age":1,"time_after":"aab"}"#, REPLY_BYTES as usize)]
    {
        let check = admitted(Slot::Check, HTTP, config).policy.with_limits(lowest_base);
        for part in [&b"\n"[..], b"<", b"a", b"\xff", b"Jan Jan Jan Jan\n", b"date:a a a\n", b"<timestamp>1767171600"] {
            let body = part.iter().copied().cycle().take(bytes).collect();
            let replies = vec![Reply { status: 200, body, ..Reply::default() }; 16];
            let result = exchange::grade(&check, config, &replies).result;
            assert!(result.is_ok(), "{config} {part:?}: {result:?}");
        }
    }
}

#[test]
fn inspection_shows_the_world_and_the_transport_of_the_config() {
    let inspection = inspect(engine(), HTTP, r#"{"tls":true}"#, &limits()).unwrap();
    assert_eq!(
        (inspection.world().as_deref(), inspection.wit_version.as_deref()),
        (Some("check-policy"), Some("1.0.0"))
    );
    assert_eq!(inspection.describe_result.unwrap().transport, Some(Transport::Https));
}
