//! Tests how identifiers and versions are parsed and written.

use super::*;

#[test]
fn ids_survive_formatting_and_parsing() {
    let id = NodeId::checked(ed25519_dalek::SigningKey::from_bytes(&[7; 32]).verifying_key().to_bytes()).unwrap();
    assert_eq!(id.to_string().parse(), Ok(id));
    let digest = Digest::of(b"abc");
    assert_eq!(digest.to_string(), "sha256:ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
    assert_eq!(digest.to_string().parse(), Ok(digest));
    let cluster = ClusterId { id: "lab".into(), genesis: Genesis([5; 16]) };
    assert_eq!(cluster.to_string().parse(), Ok(cluster));
}

#[test]
fn weak_and_malformed_keys_are_refused() {
    let identity = "0100000000000000000000000000000000000000000000000000000000000000";
    for (text, error) in [
        (identity, ParseIdError::WeakKey),
        (&"0".repeat(64), ParseIdError::WeakKey),
        ("ab", ParseIdError::Length { expected: 64, found: 2 }),
        (&identity.replace("01", "0g"), ParseIdError::NotHex { at: 1 }),
    ] {
        assert_eq!(NodeId::parse(text), Err(error), "{text}");
    }
}

#[test]
fn keys_and_digests_are_understood_as_people_copy_them() {
    let id = NodeId::checked(ed25519_dalek::SigningKey::from_bytes(&[7; 32]).verifying_key().to_bytes()).unwrap();
    let upper = id.to_string().to_uppercase();
    for copied in [format!("0x{id}"), format!(" {id}\r\n"), format!("\"{id}\","), format!("\u{a0}“0X{upper}”"), upper]
    {
        assert_eq!(NodeId::parse(&copied), Ok(id), "{copied:?}");
    }
    assert_eq!(NodeId::parse(&format!("sha256:{id}")), Err(ParseIdError::DigestNotKey));

    let digest = Digest::of(b"abc");
    let digits = digest.to_string().replace("sha256:", "");
    for copied in [digits.clone(), format!("SHA256:{digits}"), format!("'Sha256: 0x{}' ", digits.to_uppercase())] {
        assert_eq!(copied.parse(), Ok(digest), "{copied:?}");
    }

    let shortened = ParseIdError::Shortened { expected: 64, found: 8 };
    assert_eq!("sha256:ba7816bf…".parse::<Digest>(), Err(shortened));
    assert_eq!(NodeId::parse("ba7816bf..."), Err(shortened));
}

#[test]
fn a_shortened_id_has_at_least_eight_digits() {
    for copied in ["ba7816bf", "BA7816BF…", "0xba7816bf...", " sha256:ba7816bf "] {
        assert_eq!(IdPrefix::parse(copied).unwrap().digits(), "ba7816bf", "{copied}");
    }
    for other in ["", "ba7816b", "follower-1", "ba7816bg", &"a".repeat(65)] {
        assert_eq!(IdPrefix::parse(other), None, "{other}");
    }

    let digest = Digest::of(b"abc");
    assert!(IdPrefix::parse("ba7816bf8").unwrap().digests().contains(&digest));
    assert!(!IdPrefix::parse("ba7816bf9").unwrap().digests().contains(&digest));
    let complete = IdPrefix::parse(&digest.to_string()).unwrap();
    assert_eq!(complete.keys(), NodeId(digest.0)..=NodeId(digest.0));
}

#[test]
fn version_ranges_use_the_syntax_of_cargo() {
    let range: VersionRange = ">=0.1, <0.2".parse().unwrap();
    assert!(range.accepts(ProtocolVersion { major: 0, minor: 1 }));
    assert!(!range.accepts(ProtocolVersion { major: 0, minor: 2 }));
    assert!(!range.accepts(ProtocolVersion { major: 1, minor: 1 }));
    assert_eq!(range.to_string(), ">=0.1, <0.2");
}

#[test]
fn a_range_covers_another_one_if_it_accepts_all_its_versions() {
    let all = ["*", ">=0.1, <0.3", "0.2", ">0.1, <=0.2", "=0.1", ">=0.1, <0.2", "~1", "^1.4", ">=1.4, <2", ">0.1.3"];
    let all: Vec<VersionRange> = all.iter().map(|text| text.parse().unwrap()).collect();
    let versions = || (0..4).flat_map(|major| (0..8).map(move |minor| ProtocolVersion { major, minor }));
    for (a, b) in all.iter().flat_map(|a| all.iter().map(move |b| (a, b))) {
        let expected = versions().all(|version| !b.accepts(version) || a.accepts(version));
        assert_eq!(a.covers(b), expected, "{a} and {b}");
    }
}
