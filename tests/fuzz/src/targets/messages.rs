//! Frames and messages between nodes.

use std::fmt::Debug;

use kernel::model::checks::Service;
use kernel::model::policies::WasiAnswers;
use kernel::model::records::RecordSet;
use kernel::rules::records::attempts::LostAttempts;
use kernel::rules::records::copies::Holdings;
use kernel::{Digest, Genesis, LogIndex, ProtocolVersion, RoundId, Term};
use prost::Message;
use wire::message::{FromFollower, Hello, Ping, Pong, Role, SuperAddress, ToFollower, Welcome};
use wire::records::{self, FromValidator, ToValidator, UnsealedBatch, ValidatorHello};
use wire::statements::{self, AuditReport};
use wire::{convert, frames, pb, rounds};

use super::{cluster, key};

const PING: Ping = Ping { round: RoundId(900), term: Term(2), nonce: 77, next_within_ms: 15_000 };

fn messages<T: Clone + Debug + PartialEq, P: Message + Default, E>(
    values: impl IntoIterator<Item = T>,
    write: impl Fn(T) -> P,
    read: impl Fn(P) -> Result<T, E>,
) {
    crate::round_trip(values, |value| write(value.clone()).encode_to_vec(), |bytes| read(P::decode(bytes).ok()?).ok());
}

/// Takes all frames, from bytes that arrive in pieces of this size.
fn take_all<F: frames::Frame>(bytes: &[u8], size: usize) -> Option<Vec<F>> {
    let (mut received, mut all) = (Vec::new(), Vec::new());
    for piece in bytes.chunks(size) {
        received.extend(piece);
        while let Some(frame) = frames::take(&mut received).ok()? {
            all.push(frame);
        }
        assert!(received.len() < 2 + wire::codec::MESSAGE_BYTES);
    }
    Some(all)
}

fn streams<F: frames::Frame + Debug>(sent: impl IntoIterator<Item = F>, is_valid: impl Fn(F) -> bool) {
    let mut stream = Vec::new();
    sent.into_iter().for_each(|frame| frames::put(&frame, &mut stream).unwrap());
    crate::check([stream], |bytes| {
        let all = take_all::<F>(bytes, usize::MAX);
        assert_eq!(all, take_all(bytes, 3));
        all.is_some_and(|all| all.into_iter().map(&is_valid).filter(|is_valid| !is_valid).count() == 0)
    });
}

#[test]
fn fuzz_frames_of_followers() {
    let (Ping { round, term, nonce, .. }, version) = (PING, ProtocolVersion::OURS);
    let hello = Hello {
        cluster: cluster().to_string(),
        role: Role::Follower,
        name: "one".into(),
        version,
        software: "0.6.0".into(),
        port: 7_101,
        rest: Some("192.0.2.1:8081".into()),
        service: Some(Service::new(443, "/a", "example.org").unwrap()),
        invitation: Some(vec![9; 24]),
        intent: wire::message::Intent::First,
    };
    let pong = Pong {
        round,
        term,
        nonce,
        version,
        data: 5,
        readings: [("temp", -3_500_000)].into_iter().collect(),
        address: "192.0.2.1:7101".into(),
    };
    let sent = [FromFollower::Hello(hello), FromFollower::Pong(pong), FromFollower::Ping(PING), FromFollower::Goodbye];
    streams(sent.map(|message| pb::FollowerFrame { message: convert::write_follower_message(message) }), |frame| {
        let read = convert::read_follower_message(frame.message.unwrap_or_default());
        let written = convert::write_follower_message(read.clone());
        written.map(|written| assert_eq!(convert::read_follower_message(written), read)).is_some()
    });
}

#[test]
fn fuzz_frames_of_supers() {
    let me = key(1).id();
    let welcome = Welcome {
        cluster: cluster(),
        leader: Some(key(2).id()),
        interval_ms: 10_000,
        timeout_ms: 2_000,
        settings_version: 3,
        reconnect_spread_ms: 5_000,
        backoff_cap_ms: 30_000,
        supers: vec![SuperAddress { key: key(2).id(), address: "192.0.2.1:7001".into() }],
        observers: 2,
        validator_set_version: 1,
        had_validators: false,
        keys_changed_at: LogIndex(0),
        ancestors: None,
        policies: None,
        time_ms: Some(1_767_225_600_000),
        public_url: None,
        reading_names: "temp".parse().unwrap(),
    };
    let sent = [ToFollower::Welcome(welcome), ToFollower::Ping(PING), ToFollower::Pong { nonce: 7 }, ToFollower::Alive];
    let frame = |message| pb::SuperFrame { message: Some(convert::write_super_message(message)), time_ms: Some(300) };
    streams(sent.map(frame), |frame| {
        let Ok(read) = convert::read_super_message(frame.message.unwrap_or_default(), me) else { return false };
        assert_eq!(convert::read_super_message(convert::write_super_message(read.clone()), me), Ok(read));
        true
    });
}

#[test]
fn fuzz_partial_reports() {
    let report = key(1).sign_partial(vec![0x80]);
    messages([report], |report| rounds::write_partial_report(&report), rounds::read_partial_report);
}

#[test]
fn fuzz_messages_of_validators() {
    let (cluster, policy) = (cluster().to_string(), Digest::of(b"policy"));
    let lost = LostAttempts { last_batch: 4, open: Some([(3, 1)].into()) };
    let stored = RecordSet::of(Genesis([1; 16]), 3..=9);
    let holdings =
        Holdings { stored, deleted: RecordSet::default(), as_of: LogIndex(9), withdrawn: Some(RecordSet::default()) };
    let hello = ValidatorHello {
        cluster: cluster.clone(),
        lost: Some(lost.clone()),
        stored_up_to: LogIndex(9),
        name: "one".into(),
        software: "0.6.0".into(),
        level: kernel::FeatureLevel::NEWEST,
        holdings: holdings.clone(),
        newest_seal: None,
    };
    let sent = [
        FromValidator::Hello(hello),
        FromValidator::StoredUpTo(LogIndex(300)),
        FromValidator::Holdings(holdings),
        FromValidator::DiskLow(true),
        FromValidator::FileGone(true),
        FromValidator::CannotWrite(true),
        FromValidator::Unreachable([kernel::NodeId([7; 32])].into()),
        FromValidator::EarlierDirectory(b"{}".to_vec()),
        FromValidator::PolicyReadiness { policy, error: Some("too large".into()) },
        FromValidator::Unsealed(UnsealedBatch::new(4, 1, "no quorum".into(), Some(vec![0, 2]))),
    ];
    messages(sent, |message| records::write_validator_message(&message), records::read_validator_message);
    let received = [
        ToValidator::Welcome { cluster, lost },
        ToValidator::LargePolicy {
            digest: policy,
            component: policy,
            config: "{}".into(),
            wasi_answers: WasiAnswers::NEWEST,
        },
        ToValidator::Policy {
            digest: policy,
            component: vec![0; 8],
            config: "{}".into(),
            wasi_answers: WasiAnswers::NEWEST,
        },
        ToValidator::BecomeCollector { batch: 4, attempt: 1 },
    ];
    messages(received, |message| records::write_super_message(&message), records::read_super_message);
    let report = AuditReport {
        settlement: None,
        checked: RoundId(7),
        problem: Some("no".into()),
        is_difference: true,
        signatures: vec![],
    };
    messages([report], |report| statements::write_report(&report), |report| statements::read_report(&report));
}
