//! Verifies records by following `protocol.md#verify-a-record`, as a program in another language would.
//!
//! The verifier sees only the page and the API's JSON. It takes the order of fields and the types from the page, and
//! has its own CBOR, Merkle path and DSSE. Signatures are checked by aws-lc, which nodes do not use for records.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use kernel::Digest;
use kernel::model::records::Verdict;
use rustls::SignatureScheme;
use serde_json::{Value, json};

use super::tests::{sample_at, verify_record};

fn page() -> String {
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/protocol.md")).unwrap();
    page.split("### Verify a record").nth(1).unwrap().split("\n#").next().unwrap().into()
}

/// The code span that follows these words on the page.
fn code_after<'a>(page: &'a str, words: &str) -> &'a str {
    page.split_once(words).unwrap().1.split('`').nth(1).unwrap()
}

fn sha256(parts: &[&[u8]]) -> Vec<u8> {
    Digest::of(&parts.concat()).0.into()
}

fn hex(text: &str) -> Vec<u8> {
    let digits = text.trim_start_matches("sha256:");
    (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap()
}

fn cbor_head(major: u8, value: u64) -> Vec<u8> {
    let (extra, bytes) = match value {
        0..24 => (value as u8, 0),
        24..0x100 => (24, 1),
        0x100..0x1_0000 => (25, 2),
        0x1_0000..0x1_0000_0000 => (26, 4),
        _ => (27, 8),
    };
    [&[major << 5 | extra], &value.to_be_bytes()[8 - bytes..]].concat()
}

fn cbor_string(major: u8, bytes: &[u8]) -> Vec<u8> {
    [&cbor_head(major, bytes.len() as u64), bytes].concat()
}

fn attestation(page: &str, certificate: &Value) -> Vec<u8> {
    let fields = code_after(page, "the CBOR array").strip_prefix("[[id, genesis], ").unwrap().trim_end_matches(']');
    let (id, genesis) = text(&certificate["cluster"]).split_once('#').unwrap();
    let mut items = vec![[cbor_head(4, 2), cbor_string(3, id.as_bytes()), cbor_string(2, &hex(genesis))].concat()];
    items.extend(fields.split(", ").map(|name| match certificate[name].as_u64() {
        Some(number) => cbor_head(0, number),
        None => cbor_string(2, &hex(text(&certificate[name]))),
    }));
    [cbor_head(4, items.len() as u64), items.concat()].concat()
}

fn is_signed(key: &Value, signature: &Value, kind: &str, payload: &[u8]) -> bool {
    let message = [format!("DSSEv1 {} {kind} {} ", kind.len(), payload.len()).as_bytes(), payload].concat();
    let schemes = net::tls::provider().signature_verification_algorithms.mapping;
    let ed25519 = schemes.iter().find(|(scheme, _)| *scheme == SignatureScheme::ED25519).unwrap().1[0];
    ed25519.verify_signature(&hex(text(key)), &message, &STANDARD.decode(text(signature)).unwrap()).is_ok()
}

fn root(leaf: &[u8], certificate: &Value) -> Option<Vec<u8>> {
    let mut index = number(&certificate["index"]);
    let mut last = number(&certificate["count"]) - 1;
    let mut path = certificate["path"].as_array().unwrap().iter().map(|hash| hex(text(hash)));
    let mut hash = sha256(&[&[0], leaf]);

    while last > 0 {
        if index % 2 == 1 {
            hash = sha256(&[&[1], &path.next()?, &hash]);
        } else if index < last {
            hash = sha256(&[&[1], &hash, &path.next()?]);
        }
        index /= 2;
        last /= 2;
    }

    path.next().is_none().then_some(hash)
}

/// The number of the first step on the page that fails.
fn failed_step(record: &Value, keys: &Value) -> Option<u8> {
    let page = page();
    let certificate = &record["certificate"];
    let payload =
        [text(&record["header"]).as_bytes(), b"\n", &STANDARD.decode(text(&record["body"])).unwrap()].concat();
    let digest = sha256(&[&hex(text(&record["author"])), &payload]);
    let header: Value = serde_json::from_str(text(&record["header"])).unwrap();
    let is_authentic = record["signature"].is_null()
        || is_signed(&record["author"], &record["signature"], code_after(&page, "payload with the type"), &payload);

    let sequence = number(&record["sequence"]);
    let index = number(&certificate["index"]);
    let leaf: Vec<u8> = code_after(&page, "The leaf is")
        .split(", ")
        .flat_map(|name| match name {
            "sequence" => sequence.to_be_bytes().to_vec(),
            "digest" => digest.clone(),
            "verdict" => vec![u8::from(certificate["verdict"] == "refused")],
            other => text(&certificate[other]).as_bytes().to_vec(),
        })
        .collect();

    let kind = code_after(&page, "attestation with the type");
    let signed = attestation(&page, certificate);
    let signatures = certificate["signatures"].as_array().unwrap();
    let incarnation = incarnation_of(certificate, keys);
    let sets = incarnation.unwrap_or(&keys["validators"])["sets"].as_array().unwrap();
    let set = sets.iter().find(|set| set["version"] == certificate["set_version"]).unwrap()["keys"].as_array().unwrap();
    let signers = set.iter().filter(|key| signatures.iter().any(|signature| signature["validator"] == **key)).count();

    let steps = [
        digest == hex(text(&record["digest"])) && header["cluster"] == certificate["cluster"],
        is_authentic,
        index < number(&certificate["count"]) && sequence == number(&certificate["first_sequence"]) + index,
        root(&leaf, certificate) == Some(hex(text(&certificate["root"]))),
        signatures.iter().all(|one| is_signed(&one["validator"], &one["signature"], kind, &signed)),
        incarnation.is_some() && signers == signatures.len() && signers * 3 > set.len() * 2,
    ];
    let failed = (1..).zip(steps).find(|(_, holds)| !holds).map(|(step, _)| step);
    failed.or_else(|| {
        let incarnation = incarnation?;
        let limits = [is_within_tenure(record, incarnation), is_before_end(record, incarnation)];
        (8..).zip(limits).find(|(_, holds)| !holds).map(|(step, _)| step)
    })
}

fn incarnation_of<'a>(certificate: &Value, keys: &'a Value) -> Option<&'a Value> {
    if keys["cluster"] == certificate["cluster"] {
        return Some(&keys["validators"]);
    }
    keys["validators"]["earlier"].as_array()?.iter().find(|earlier| earlier["cluster"] == certificate["cluster"])
}

fn is_before_end(record: &Value, incarnation: &Value) -> bool {
    let has_times = record["certificate"]["times"].as_array().is_some_and(|times| !times.is_empty());
    let end = &incarnation["end"];
    !has_times || end.is_null() || number(&record["ordered_ms"]) <= number(&end["time_ms"])
}

fn includes(span: &Value, value: u64) -> bool {
    !span.is_null()
        && number(&span["first"]) <= value
        && (value <= number(&span["last"]) || span["last"] == (1_u64 << 53) - 1)
}

fn is_within_tenure(record: &Value, incarnation: &Value) -> bool {
    let certificate = &record["certificate"];
    let mut tenures = incarnation["tenures"].as_array().into_iter().flatten();
    let Some(entry) = tenures.find(|entry| includes(&entry["sets"], number(&certificate["set_version"]))) else {
        return true;
    };

    let tenure = &entry["tenure"];
    let first = number(&certificate["first_sequence"]);
    let seen = certificate["times"].as_array().unwrap().iter().map(|time| &time["seen_ms"]);
    (first..first + number(&certificate["count"])).all(|sequence| includes(&tenure["records"], sequence))
        && includes(&tenure["batches"], number(&certificate["batch"]))
        && seen.chain([&record["ordered_ms"]]).all(|time| includes(&tenure["times_ms"], number(time)))
}

fn sample(verdict: Verdict, index: u32, first_sequence: u64) -> (Value, Value) {
    let (record, keys) = sample_at(verdict, index, first_sequence);
    (json!(record), json!(keys))
}

#[test]
fn the_page_suffices_to_verify_a_record() {
    for verdict in [Verdict::Signed, Verdict::Refused("zu groß".into())] {
        // CBOR has five lengths of numbers.
        for first_sequence in [1, 24, 300, 70_000, 1 << 40] {
            for index in 0..3 {
                let (record, keys) = sample(verdict.clone(), index, first_sequence);
                assert_eq!(failed_step(&record, &keys), None, "{record}");
            }
        }
    }
}

#[test]
fn each_step_of_the_page_rejects_a_change() {
    let (record, keys) = sample(Verdict::Refused("too long".into()), 1, 11);
    let signatures = &record["certificate"]["signatures"];
    for (field, value, step) in [
        ("/body", json!("b3RoZXI="), 1),
        ("/signature", signatures[0]["signature"].clone(), 2),
        ("/sequence", json!(13), 3),
        ("/certificate/verdict", json!("signed"), 4),
        ("/certificate/reason", json!("too short"), 4),
        ("/certificate/attempt", json!(1), 5),
        ("/certificate/signatures", json!([signatures[0], signatures[1]]), 6),
        ("/certificate/signatures", json!([signatures[0], signatures[1], signatures[1]]), 6),
    ] {
        let mut changed = record.clone();
        *changed.pointer_mut(field).unwrap() = value;
        assert_eq!(failed_step(&changed, &keys), Some(step), "{field}");
    }
}

#[test]
fn the_page_and_the_program_agree_on_tenures() {
    let (record, mut keys) = sample(Verdict::Signed, 1, 11);
    let ordered_ms = number(&record["ordered_ms"]);
    let span = |first: u64, last: u64| json!({ "first": first, "last": last });
    let exact =
        json!({ "records": span(11, 13), "batches": span(4, 4), "times_ms": span(ordered_ms, ordered_ms + 2_100) });

    for (field, value, is_valid) in [
        ("records", span(11, 13), true),
        ("times_ms", span(0, (1 << 53) - 1), true),
        ("records", span(11, 12), false),
        ("records", span(12, 13), false),
        ("batches", Value::Null, false),
        ("times_ms", span(ordered_ms + 1, ordered_ms + 2_100), false),
        ("times_ms", span(ordered_ms, ordered_ms + 2_099), false),
    ] {
        let mut tenure = exact.clone();
        tenure[field] = value;
        keys["validators"]["tenures"] = json!([{ "sets": span(1, 2), "tenure": tenure }]);
        assert_eq!(failed_step(&record, &keys), if is_valid { None } else { Some(8) }, "{tenure}");

        let (view, directory) = serde_json::from_value(json!([record, keys])).unwrap();
        assert_eq!(verify_record(&view, Some(&directory)).is_ok(), is_valid, "{tenure}");
    }
}

#[test]
fn the_page_and_the_program_agree_on_the_end_of_an_incarnation() {
    let (record, mut keys) = sample(Verdict::Signed, 1, 11);
    let ordered_ms = number(&record["ordered_ms"]);
    keys["validators"]["earlier"] = json!([{ "cluster": keys["cluster"], "sets": keys["validators"]["sets"] }]);
    keys["cluster"] = json!(format!("restored#{}", "09".repeat(16)));

    for (time_ms, is_valid) in [(ordered_ms, true), (ordered_ms - 1, false)] {
        keys["validators"]["earlier"][0]["end"] = json!({ "time_ms": time_ms, "decided_ms": 1 });
        assert_eq!(failed_step(&record, &keys), if is_valid { None } else { Some(9) });

        let (view, directory) = serde_json::from_value(json!([record, keys])).unwrap();
        assert_eq!(verify_record(&view, Some(&directory)).is_ok(), is_valid);
    }
}
