use api::payload::{ApprovalPayload, ClaimAmount, ClaimPayload, OwnerPayload, PayoutAddressPayload, RetirementPayload};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use kernel::base::envelope::{CLAIM_TYPE, OWNER_TYPE};
use kernel::model::policies::Slot;
use kernel::{Command, Genesis};
use serde_json::json;

use super::request::{Request, create_file, file_text};
use super::sign::requests_text;
use super::submit::read_requests;
use super::summary::Summary;
use super::*;

const HOUR_MS: u64 = 3_600_000;

fn key(seed: u8) -> NodeKey {
    NodeKey::from_seed(&[seed; 32])
}

fn signing() -> SigningContext {
    SigningContext { cluster: ClusterId { id: "lab".into(), genesis: Genesis([5; 16]) }, now_ms: 0, may_repeat: false }
}

fn sign_only(valid: Option<u64>) -> SignOptions {
    SignOptions { sign_only: Some("request.json".into()), valid, cluster: None }
}

fn claim(expires_ms: u64) -> ClaimPayload {
    let cluster = signing().cluster.to_string();
    let node = key(1).id().to_string();
    let to = key(3).id().to_string();
    ClaimPayload {
        cluster,
        sequence: 7,
        expires_ms,
        node: Some(node.into()),
        amount: ClaimAmount::Exactly(50),
        to: Some(to.into()),
    }
}

fn approval(expires_ms: u64) -> ApprovalPayload {
    ApprovalPayload {
        cluster: signing().cluster.to_string(),
        expires_ms,
        slot: Slot::Ban.into(),
        policy: "sha256:0".into(),
    }
}

fn through_file(request: &Request) -> Request {
    Request::parse_file(&file_text(std::slice::from_ref(request))).unwrap().remove(0)
}

#[test]
fn a_request_is_prepared_with_a_public_key_and_signed_elsewhere() {
    let node = key(1);
    let owner = key(2);
    let payload = |expires_ms| OwnerPayload {
        cluster: signing().cluster.to_string(),
        sequence: 7,
        expires_ms,
        node: node.id().into(),
        owner: owner.id().into(),
    };

    let signers = [node.clone().into(), Signer::Public(owner.id())];
    let mut request = through_file(&sign_only(None).prepare(&signing(), &signers, payload).unwrap());
    assert_eq!(
        request.check_complete().unwrap_err().message,
        format!("the request lacks the signature of {}", owner.id())
    );

    assert!(request.sign(&key(3)).unwrap_err().message.contains(&owner.id().to_string()));
    request.sign(&owner).unwrap();
    request.sign(&owner).unwrap();

    let proof = through_file(&request).envelope().to_proof(OWNER_TYPE, 2..=2).unwrap();
    let Ok(Command::Owner(command)) = proof.command(OWNER_TYPE, &signing().cluster, 0, None) else { panic!() };
    assert_eq!((command.node, command.signer(), command.expires_ms), (node.id(), node.id(), 23 * HOUR_MS));
}

#[test]
fn a_request_is_shown_with_every_field() {
    let request = Request::new(&claim(HOUR_MS), &[Signer::Public(key(2).id())]).unwrap();
    let [node, owner, to] = [1, 2, 3].map(|seed| key(seed).id());

    let expected = format!(
        "Claim 50 earned points of a node; no payout covers a wallet
  node             {node}
  to wallet        {to}
  cluster          {}
  sequence         7
  submit before    1970-01-01 01:00:00Z
  to be signed by  {owner}\n\n",
        signing().cluster
    );
    assert_eq!(requests_text(&[request]), expected);
}

#[test]
fn a_payload_cannot_hide_a_field_or_imitate_one() {
    let honest = serde_json::to_string(&claim(1)).unwrap();
    for extra in [r#""to":"thief","#, r#""fee":9,"#] {
        assert!(Summary::of(CLAIM_TYPE, honest.replacen('{', &format!("{{{extra}"), 1).as_bytes()).is_err(), "{extra}");
    }
    let reason = format!("x\n  node  other\u{1b}[2J{}", "\n".repeat(9_000));
    let payload = RetirementPayload { cluster: "lab".into(), sequence: 1, expires_ms: 1, node: None, reason };
    let text = requests_text(&[Request::new(&payload, &[]).unwrap()]);
    assert!(text.lines().count() == 7 && text.len() < 2_500 && !text.contains('\u{1b}'), "{text}");
}

#[test]
fn a_payout_address_is_shown_whole_or_refused() {
    let text = |address: Option<&str>| {
        let cluster = "lab".into();
        let address = address.map(Into::into);
        let payload = PayoutAddressPayload { cluster, sequence: 1, expires_ms: 1, node: None, address };
        Request::new(&payload, &[]).map(|request| requests_text(&[request]))
    };

    let longest = "z".repeat(kernel::base::limits::PAYOUT_ADDRESS_BYTES);
    assert!(text(Some(&longest)).unwrap().contains(&format!("address        {longest}\n")));
    assert!(text(None).unwrap().starts_with("Remove the payout address"));
    assert!(text(Some("account\u{200b}7")).unwrap_err().message.contains("invisible"));
}

#[test]
fn every_kind_of_request_can_be_shown() {
    for kind in PayloadKind::ALL {
        let error = Summary::of(kind.payload_type, b"{}").unwrap_err();
        assert!(error.contains("cluster"), "{}: {error}", kind.payload_type);
    }
}

#[test]
fn a_changed_or_foreign_file_is_refused() {
    let signed = Request::new(&claim(1), &[key(2).into()]).unwrap();
    let mut changed = serde_json::to_value(signed.envelope()).unwrap();
    changed["payload"] = BASE64.encode(serde_json::to_vec(&claim(2)).unwrap()).into();
    assert!(Request::parse_file(&changed.to_string()).unwrap_err().message.contains("changed after signing"));

    let record = json!({ "payloadType": kernel::base::envelope::RECORD_TYPE, "payload": "", "signatures": [] });
    for text in ["", "[]", "{}", "-----BEGIN PRIVATE KEY-----", &record.to_string()] {
        assert!(Request::parse_file(text).unwrap_err().hint.unwrap().contains("--sign-only"), "{text}");
    }

    // An envelope of another client names no signers, and still takes only as many signatures as its route.
    let mut bare = Request::parse_file(&serde_json::to_string(&signed.envelope()).unwrap()).unwrap().remove(0);
    assert!(bare.sign(&key(3)).unwrap_err().message.contains("no further signature"));
}

#[test]
fn copies_of_a_request_are_combined_and_no_file_is_overwritten() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, request: Request| {
        let file = folder.path().join(name);
        create_file(&file, &[request]).map(|()| file)
    };
    let signed = |expires_ms, seed| Request::new(&approval(expires_ms), &[key(seed).into()]).unwrap();

    let files =
        [("a", signed(1, 1)), ("b", signed(2, 1)), ("c", signed(1, 2))].map(|(name, it)| write(name, it).unwrap());
    let counts: Vec<_> = read_requests(&files).unwrap().iter().map(|request| request.signers().count()).collect();
    assert_eq!(counts, [2, 1]);

    assert!(write("a", signed(1, 3)).unwrap_err().message.ends_with("exists already"));
    let unsigned = write("d", Request::new(&approval(3), &[]).unwrap()).unwrap();
    assert_eq!(
        read_requests(std::slice::from_ref(&unsigned)).unwrap_err().location,
        Some(unsigned.display().to_string())
    );
}

#[test]
fn the_validity_has_the_limit_of_its_kind() {
    let expiry = |options: SignOptions, kind| options.expires_ms(&signing(), &kind).ok();
    assert_eq!(expiry(SignOptions::default(), ClaimPayload::KIND), Some(600_000));
    assert_eq!(expiry(sign_only(Some(24 * HOUR_MS)), ClaimPayload::KIND), Some(24 * HOUR_MS));
    assert_eq!(expiry(sign_only(Some(25 * HOUR_MS)), ClaimPayload::KIND), None);
    assert_eq!(expiry(sign_only(None), ApprovalPayload::KIND), Some(167 * HOUR_MS));
}

#[test]
fn a_public_key_needs_a_file_for_the_request() {
    let public = PathBuf::from(key(1).id().to_string());
    assert!(matches!(sign_only(None).signer(&public), Ok(Signer::Public(_))));
    assert!(SignOptions::default().signer(&public).unwrap_err().hint.unwrap().contains("--sign-only"));
}
