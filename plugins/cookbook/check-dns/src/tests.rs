use pingward_sdk::check::Outcome::{Failed, Passed};
use pingward_sdk::testing::Trial;
use proptest::prelude::*;

use super::*;

const AUTHORITATIVE: u16 = 0x8400;
/// A pointer to the name of the question.
const ZONE: &[u8] = b"\xc0\x0c";
const SOA: &[u8] = b"\x02ns\xc0\x0c\x04root\xc0\x0c\xf0\x00\x00\x01................";
const NOT_DNS: &str = "the reply is not a valid DNS response to the query";

fn trial(keys: &str) -> Trial<Dns> {
    Trial::new(&format!(r#"{{"name":"Example.org."{keys}}}"#)).unwrap()
}

/// A response for `EXAMPLE.org` with records of owner, type and data.
fn response(flags: u16, kind: Type, records: &[(&[u8], Type, &[u8])]) -> Reply {
    let mut body = [0, flags, 1, records.len() as u16, 0, 0].map(u16::to_be_bytes).concat();
    body.extend(b"\x07EXAMPLE\x03org\0\0");
    body.extend([kind as u8, 0, 1]);

    for (owner, kind, data) in records {
        body.extend([owner, &[0, *kind as u8, 0, 1, 0, 0, 0, 60, 0, data.len() as u8][..], data].concat());
    }
    Reply::bytes(body)
}

fn soa() -> Reply {
    response(AUTHORITATIVE, Type::Soa, &[(ZONE, Type::Soa, SOA)])
}

#[test]
fn the_query_has_an_id_from_the_seed() {
    let query = b"\x07\x07\x01\0\0\x01\0\0\0\0\0\x01\x07example\x03org\0\0\x06\0\x01\0\0\x29\x04\xd0\0\0\0\0\0\0";
    assert_eq!(trial("").check.prepare(&Seed([7; 32]), 0), Request::send(query).read(1_232));
    assert_eq!(trial(r#","authoritative":true"#).request().body[2], 0);
    assert_eq!(Trial::<Dns>::new("{}").unwrap().request().body[12..17], [0, 0, 6, 0, 1]);
}

#[test]
fn the_serial_is_the_value() {
    assert_eq!(trial(r#","authoritative":true"#).judge(&soa()), (Passed, "serial {number}", 0xf000_0001));
    let cached = response(0x8180, Type::Soa, &[(ZONE, Type::Soa, SOA)]);
    assert_eq!(trial("").judge(&cached).0, Passed);
    assert_eq!(trial(r#","authoritative":true"#).judge(&cached), (Failed, "the answer is not authoritative", 0));
}

#[test]
fn one_record_must_have_the_expected_answer() {
    let ipv6 = Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1).octets();

    for (kind, answer, right, wrong) in [
        ("A", "192.0.2.1", &[192, 0, 2, 1][..], &[192, 0, 2, 2][..]),
        ("AAAA", "2001:db8::1", &ipv6, &[0; 16]),
        ("MX", "mail.example.org", b"\0\x0a\x04MAIL\xc0\x0c", b"\0\x0a\xc0\x0c"),
        ("NS", "ns.example.org.", b"\x02ns\xc0\x0c", b"\x02ns\0"),
        ("TXT", "v=1 ok", b"\x03v=1\x03 ok", b"\x03v=1"),
    ] {
        let trial = trial(&format!(r#","answer":"{answer}","type":"{}""#, kind.to_lowercase()));
        let code = trial.check.kind.1;
        let both = response(AUTHORITATIVE, code, &[(ZONE, code, wrong), (ZONE, code, right)]);
        assert_eq!(trial.judge(&both), (Passed, "gave the expected answer", 0), "{kind}");

        let reason = format!("the answer has no {kind} record \"{answer}\"");
        assert_eq!(trial.judge(&response(AUTHORITATIVE, code, &[(ZONE, code, wrong)])), (Failed, reason.as_str(), 0));
    }
}

#[test]
fn a_record_of_another_name_counts_only_after_an_alias() {
    let trial = trial(r#","type":"A""#);
    let other: &[u8] = b"\x03cdn\xc0\x0c";
    let records = [(ZONE, Type::Cname, other), (other, Type::A, &[192, 0, 2, 1][..])];
    assert_eq!(trial.judge(&response(AUTHORITATIVE, Type::A, &records)).0, Passed);

    let reply = response(AUTHORITATIVE, Type::A, &records[1..]);
    assert_eq!(trial.judge(&reply), (Failed, "the answer has no A record", 0));
}

#[test]
fn the_code_must_be_the_expected_one() {
    let with = |bits: u16| response(AUTHORITATIVE | bits, Type::Soa, &[]);
    assert_eq!(trial("").judge(&with(2)), (Failed, "answered with the unexpected code SERVFAIL", 0));
    assert_eq!(trial("").judge(&with(9)), (Failed, "answered with the unexpected code {number}", 9));
    let header_only = Reply::bytes([0, 0, 0x80, 5, 0, 0, 0, 0, 0, 0, 0, 0]);
    assert_eq!(trial("").judge(&header_only), (Failed, "answered with the unexpected code REFUSED", 0));

    let absent = trial(r#","code":"NXDOMAIN""#);
    assert_eq!(absent.judge(&with(3)).0, Passed);
    assert_eq!(absent.judge(&soa()), (Failed, "answered with the unexpected code NOERROR", 0));
    assert!(matches!(absent.judge(&with(0x203)), (Failed, reason, 0) if reason.starts_with("the server truncated")));
}

#[test]
fn anything_but_a_response_to_the_query_fails() {
    let trial = trial("");
    let mut replies = vec![
        Reply { seed: Seed([1; 32]), ..soa() },
        Reply::bytes(trial.request().body),
        response(AUTHORITATIVE, Type::A, &[(ZONE, Type::Soa, SOA)]),
        // The owner's name points to itself.
        response(AUTHORITATIVE, Type::Soa, &[(b"\xc0\x1d", Type::Soa, SOA)]),
    ];
    replies.extend((0..soa().body.len()).map(|length| Reply::bytes(&soa().body[..length])));

    for reply in replies {
        assert_eq!(trial.judge(&reply), (Failed, NOT_DNS, 0), "{:x?}", reply.body);
    }
}

#[test]
fn a_bad_config_is_refused_with_its_key() {
    let long = format!(r#"{{"name":"{}"}}"#, "a.".repeat(128));

    for (config, start) in [
        (r#"{"name":"a..b"}"#, "`name` is \"a..b\"; it must be a domain name"),
        (r#"{"name":"bücher.example"}"#, "`name` is"),
        (&long, "`name` is"),
        (r#"{"type":"ANY"}"#, "`type` is \"ANY\"; it may be A, AAAA, CNAME, MX, NS, PTR, SOA, TXT"),
        (r#"{"answer":"::1","type":"A"}"#, "`answer` is \"::1\"; with this `type` it must be an IPv4 address"),
        (r#"{"answer":"1","code":"REFUSED"}"#, "`answer` needs the `code` NOERROR"),
    ] {
        let error = Trial::<Dns>::new(config).unwrap_err();
        assert!(error.starts_with(start), "{config}: {error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn every_reply_gets_a_verdict_with_a_reason(
        (word, kind) in prop::sample::select(&TYPES[..]),
        data in prop_oneof![Just(SOA.to_vec()), any::<Vec<u8>>()],
        changes in prop::collection::vec((any::<prop::sample::Index>(), prop_oneof![Just(0xc0), 0..64_u8, any::<u8>()]), 0..4),
    ) {
        let mut reply = response(AUTHORITATIVE, kind, &[(ZONE, kind, &data)]);
        for (at, byte) in changes {
            *at.get_mut(&mut reply.body) = byte;
        }

        let trial = trial(&format!(r#","type":"{word}""#));
        prop_assert_ne!(trial.judge(&reply).1, "");
    }
}
