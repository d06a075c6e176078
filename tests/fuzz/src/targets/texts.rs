//! Tokens, names, addresses and files that people write or copy.

use std::fmt::{Debug, Display};
use std::path::Path;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use kernel::model::checks::Endpoint;
use kernel::model::points::PayoutAddress;
use kernel::observe::checks::secret::Secret;
use kernel::rules::members::labels::numbers::read_column;
use kernel::{ClusterId, Digest, NodeId, ProtocolVersion};
use net::joining::token::JoinToken;
use wire::setup::TokenContent;

use super::{cluster, key};

const SUPER_CONFIG: &str = r#"
[node]
role = "super"

[listen]
grpc = "0.0.0.0:7001"
advertise = "super-1:7001"

[cluster]
id = "lab"
auto_join = true
supers = ["super-1:7001", "super-2:7001", "super-3:7001"]
"#;
const FOLLOWER_CONFIG: &str = include_str!("../../../../host/deploy/container/compose/follower.toml");

fn texts<S: AsRef<[u8]>>(samples: impl IntoIterator<Item = S>, read: impl Fn(&str) -> bool) {
    crate::check(samples, |bytes| read(&String::from_utf8_lossy(bytes)));
}

fn printed<T: FromStr + Display + PartialEq + Debug>(value: T) {
    crate::round_trip([value], |value| value.to_string().into(), |bytes| str::from_utf8(bytes).ok()?.parse().ok());
}

fn token_content() -> Vec<u8> {
    let supers = vec![(key(1).id(), "[2001:db8::1]:7001".into()), (key(2).id(), "super.example.org:7001".into())];
    TokenContent { cluster: cluster(), supers, secret: vec![9; 24], expires_ms: Some(5_000) }.to_bytes()
}

fn token_text(content: &[u8]) -> String {
    let checksum = Digest::of_parts(&[b"follower", content]);
    format!("pingward-follower.{}", BASE64.encode([content, &checksum.0[..4]].concat()))
}

#[test]
fn fuzz_payout_addresses() {
    let samples = ["0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed", "DE89 3704 0044 0532 0130 00", "Конто 7"];
    crate::round_trip(
        samples.map(|text| PayoutAddress::parse(text).unwrap()),
        |address| address.to_string().into(),
        |bytes| PayoutAddress::parse(str::from_utf8(bytes).ok()?).ok(),
    );
}

#[test]
fn fuzz_join_tokens() {
    let text = token_text(&token_content());
    let token: JoinToken = text.parse().unwrap();
    texts([text], |text| text.parse::<JoinToken>().inspect(|read| assert!(*read == token, "unnoticed damage")).is_ok());
    // Anybody can compute the checksum, so it does not protect the reader of the content.
    crate::check([token_content()], |content| {
        let read = token_text(content).parse::<JoinToken>();
        read.inspect(|token| assert!(token.to_string().parse::<JoinToken>().as_ref() == Ok(token))).is_ok()
    });
}

#[test]
fn fuzz_identifiers() {
    printed::<NodeId>(key(1).id());
    printed::<ClusterId>(cluster());
    printed(Digest::of(b"policy"));
    printed(ProtocolVersion::OURS);
}

#[test]
fn fuzz_addresses() {
    let keyed = format!("{}@super.example.org:7001", key(1).id());
    texts(["192.0.2.1:7001", "[2001:db8::1]:7001", &keyed], |text| config::parse_address(text).is_ok());
    texts(["192.0.2.1:443", "[2001:db8::1]:443", "example.org:443/a"], |text| Endpoint::parse(text, "").is_ok());
}

#[test]
fn fuzz_periods() {
    texts(["2026-03-04", "2026-03-04T10:00:00+01:00"], |text| {
        [(Some(text), None), (None, Some(text))].iter().all(|(from, to)| api::period::Period::parse(*from, *to).is_ok())
    });
}

#[test]
fn fuzz_text_encodings() {
    let utf16 = |unit: fn(u16) -> [u8; 2]| "\u{feff}a = \"ö\u{1f600}\"\r\n".encode_utf16().flat_map(unit).collect();
    let files: [Vec<u8>; 3] = ["\u{feff}a = \"ö\"\n".into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)];
    crate::check(files, |bytes| kernel::base::text::decode(bytes).is_ok());
}

#[test]
fn fuzz_config_files() {
    texts([SUPER_CONFIG, FOLLOWER_CONFIG], |text| config::parse(Path::new("node.toml"), text, &[]).is_ok());
}

#[test]
fn fuzz_json_of_policies() {
    let sample = r#"{"a":[1,-2,true,null,{"b":"\u00f6\ud83d\ude00\n"}],"c":18446744073709551615}"#;
    texts([sample], |text| pingward_sdk::Config::parse(text).is_ok());
}

#[test]
fn fuzz_secrets_of_checks() {
    texts(["a+b/c=\r\n", " user:\"pass\\word\" "], |text| Secret::parse(text).is_ok());
}

#[test]
fn fuzz_saved_records() {
    let line = r#"{"place":"7-0","record":{"header":"{\"ü\":1}","certificate":{"path":[]}}}"#;
    let page = format!(r#"[{{"complete":true,"records":[{line},{line}],"next":null}}]"#);
    crate::check([format!("{line}\n{line}\n"), page], |bytes| {
        let mut entries = commands::records::saved::entries::Entries::new(bytes, u64::MAX);
        let mut is_intact = true;
        while let Some(entry) = entries.next_entry().transpose() {
            is_intact &= entry.is_ok_and(|entry| entry.value.is_ok());
        }
        is_intact
    });
}

#[test]
fn fuzz_column_of_numbers() {
    let samples = ["1.2e+10|-6E-09|2_000", "1,200,000.25|600,000|9223372036854775807"];
    texts(samples, |text| read_column(text.split('|')).iter().all(Result::is_ok));
}

#[test]
fn fuzz_readings() {
    use kernel::model::members::readings;

    crate::check(["-3.5", "1.2e+3", "8999999999.999999"], |bytes| {
        let Ok(millionths) = readings::parse(&String::from_utf8_lossy(bytes)) else { return false };
        assert_eq!(readings::parse(&readings::format(millionths)), Ok(millionths));
        true
    });
}
