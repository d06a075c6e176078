//! Messages round-trip, received values are within their limits or malformed, and the encoding does not change.

use kernel::model::checks::{CheckOutcome, Service, Transport};
use kernel::model::policies::Slot;
use kernel::{Digest, LogIndex};
use proptest::option;
use proptest::prelude::*;
use prost::Message as _;

use super::*;
use crate::message::{
    CheckLine, OwnChecks, POLICY_NAME_BYTES, POLICY_VERSION_BYTES, Policies, PolicyName, ScheduledKind,
    ScheduledPolicy, SlotPolicies,
};

/// A usable key (RFC 8032, first test vector).
const KEY: &str = "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a";
const CLUSTER: &str = "lab#000102030405060708090a0b0c0d0e0f";

fn key() -> NodeId {
    KEY.parse().unwrap()
}

fn a_version() -> impl Strategy<Value = ProtocolVersion> {
    any::<(u16, u16)>().prop_map(|(major, minor)| ProtocolVersion { major, minor })
}

fn a_ping() -> impl Strategy<Value = Ping> {
    any::<(u64, u64, u64, u64)>().prop_map(|(round, term, nonce, next_within_ms)| Ping {
        round: RoundId(round),
        term: Term(term),
        nonce,
        next_within_ms,
    })
}

fn a_pong() -> impl Strategy<Value = Pong> {
    (a_ping(), a_version(), any::<u64>(), "[ -~]{0,64}").prop_map(|(ping, version, data, address)| Pong {
        round: ping.round,
        term: ping.term,
        nonce: ping.nonce,
        version,
        data,
        readings: [("temp", data.cast_signed() >> 11), ("pm25", data.cast_signed() % 9)].into_iter().collect(),
        address,
    })
}

fn a_hello() -> impl Strategy<Value = Hello> {
    let role = prop_oneof![Just(Role::Follower), Just(Role::Validator), Just(Role::Super), Just(Role::Bootstrap)];
    let texts = ("[ -~]{0,65}", "[ -~]{0,64}", "[ -~]{0,64}", option::of("[ -~]{0,64}"));
    let service = (any::<u16>(), "[ -~]{0,128}", "[ -~]{0,253}").prop_map(|(port, path, name)| Service {
        spelling: None,
        port,
        path,
        name,
        scheme: (port % 2 == 0).then_some(Transport::Https),
    });

    (
        role,
        texts,
        a_version(),
        any::<u16>(),
        option::of(service),
        option::of(proptest::collection::vec(any::<u8>(), 1..=SECRET_BYTES)),
        proptest::sample::select(vec![Intent::Attach, Intent::First, Intent::Additional, Intent::Leave]),
    )
        .prop_map(|(role, (cluster, name, software, rest), version, port, service, invitation, intent)| Hello {
            cluster,
            role,
            name,
            version,
            software,
            port,
            rest,
            service,
            invitation,
            intent,
        })
}

fn any_follower_message() -> impl Strategy<Value = FromFollower> {
    prop_oneof![
        a_hello().prop_map(FromFollower::Hello),
        a_pong().prop_map(FromFollower::Pong),
        a_ping().prop_map(FromFollower::Ping),
        Just(FromFollower::Goodbye),
        Just(FromFollower::Return),
        Just(FromFollower::Alive),
    ]
}

fn a_cluster() -> impl Strategy<Value = ClusterId> {
    ("[a-z0-9-]{1,32}", any::<[u8; 16]>()).prop_map(|(id, genesis)| ClusterId { id, genesis: Genesis(genesis) })
}

fn a_text() -> impl Strategy<Value = String> {
    "[ -~äß→]{0,130}"
}

fn a_refusal() -> impl Strategy<Value = HelloRejection> {
    prop_oneof![
        (a_cluster(), prop::collection::vec(any::<[u8; 16]>(), 0..=ANCESTORS)).prop_map(|(ours, ancestors)| {
            let ancestors = ancestors.into_iter().map(Genesis).collect();
            HelloRejection::WrongCluster { ours: ours.to_string(), ancestors }
        }),
        a_text().prop_map(|accept| HelloRejection::Outdated { accept }),
        (any::<(u64, u64)>(), a_text()).prop_map(|((until, until_ms), reason)| HelloRejection::Banned {
            until: RoundId(until),
            until_ms,
            reason
        }),
        any::<(u16, u16)>().prop_map(|(declared, seen)| HelloRejection::PortMismatch { declared, seen }),
        Just(HelloRejection::PortTaken),
        any::<u64>().prop_map(|retry_ms| HelloRejection::Busy { retry_ms }),
        (a_text(), any::<u64>()).prop_map(|(what, retry_ms)| HelloRejection::Full { what, retry_ms }),
        any::<u64>().prop_map(|retry_ms| HelloRejection::SlowDown { retry_ms }),
        Just(HelloRejection::WrongRole),
        "[ -~]{0,64}".prop_map(|from| HelloRejection::SameKey { from }),
        Just(HelloRejection::Retired),
        prop_oneof![
            Just(AdmissionError::NotInvited),
            Just(AdmissionError::UnknownInvitation),
            Just(AdmissionError::UsedInvitation),
            Just(AdmissionError::Expelled),
            Just(AdmissionError::Replaced(key())),
        ]
        .prop_map(HelloRejection::NotAdmitted),
        a_text().prop_map(|what| HelloRejection::Malformed { what }),
    ]
}

fn a_status() -> impl Strategy<Value = FollowerStatus> {
    let presence = prop_oneof![Just(Presence::Up), Just(Presence::Down), Just(Presence::Unknown)];
    let standing = prop_oneof![
        Just(Standing::Good),
        Just(Standing::Warned),
        Just(Standing::Suspended),
        Just(Standing::Banned),
        Just(Standing::Probation)
    ];
    let numbers = any::<(u64, i64, i64, Option<u64>, Option<u64>)>();

    let outcome = prop_oneof![Just(CheckOutcome::Passed), Just(CheckOutcome::Failed), Just(CheckOutcome::Unknown)];
    let line =
        ("[ -~]{0,64}", outcome, "[ -~]{0,256}", any::<u32>()).prop_map(|(observer, outcome, text, duration_us)| {
            let tried = (duration_us % 2 == 0).then(|| std::net::IpAddr::from(duration_us.to_be_bytes()).into());
            CheckLine { observer, outcome, reason: duration_us as u16, text, tried, duration_us }
        });
    let checks = (any::<bool>(), proptest::collection::vec(line, 0..=SUPERS))
        .prop_map(|(is_enforced, lines)| OwnChecks { is_enforced, lines });

    (presence, standing, numbers, a_text(), option::of(a_text()), option::of(checks)).prop_map(
        |(presence, standing, (round, earned, wallet, until, until_ms), reason, warning, checks)| FollowerStatus {
            status: MemberStatus {
                node: key(),
                round: RoundId(round),
                presence,
                standing,
                reason,
                earned: Points(earned),
                wallet: Points(wallet),
                until: until.map(RoundId),
            },
            until_ms,
            warning: warning.map(|text| Warning::new(WarningCause::Ban, text)),
            checks,
            state: until.map(|_| {
                Box::new(crate::message::StateReport {
                    word: "down".into(),
                    cause: "c".repeat(256),
                    since_ms: until_ms,
                    cure: "d".repeat(256),
                })
            }),
            maintenance: until.zip(until_ms).map(|(start_ms, end_ms)| Window { start_ms, end_ms }),
        },
    )
}

fn a_policy_name() -> impl Strategy<Value = PolicyName> {
    (any::<[u8; 32]>(), "[ -~äß]{0,64}", "[ -~äß]{0,32}").prop_map(|(digest, name, version)| PolicyName {
        digest: Digest(digest),
        name,
        version,
    })
}

fn a_scheduled_policy() -> impl Strategy<Value = ScheduledPolicy> {
    let kinds = [ScheduledKind::Scheduled, ScheduledKind::Returned, ScheduledKind::Emergency];
    (option::of(a_policy_name()), any::<u64>(), option::of(prop::sample::select(kinds.to_vec())))
        .prop_map(|(policy, round, kind)| ScheduledPolicy { policy, round: RoundId(round), kind })
}

fn policies() -> impl Strategy<Value = Policies> {
    let slots = prop::sample::subsequence(Slot::ALL.to_vec(), 0..=Slot::ALL.len());
    let of_slot = || (option::of(a_policy_name()), option::of(a_scheduled_policy()));
    (any::<(u64, u64)>(), slots, [of_slot(), of_slot()]).prop_map(|((as_of, settled), slots, contents)| Policies {
        as_of: LogIndex(as_of),
        settled: RoundId(settled),
        slots: slots
            .into_iter()
            .zip(contents)
            .map(|(slot, (active, scheduled))| SlotPolicies { slot, active, scheduled })
            .collect(),
    })
}

fn a_welcome() -> impl Strategy<Value = Welcome> {
    let supers = proptest::collection::vec("[ -~]{0,259}", 0..=SUPERS);
    (a_cluster(), any::<bool>(), any::<[u64; 5]>(), supers, option::of(policies())).prop_map(
        |(cluster, has_leader, [a, b, c, d, e], supers, policies)| Welcome {
            cluster,
            leader: has_leader.then(key),
            interval_ms: a,
            timeout_ms: b,
            settings_version: c,
            reconnect_spread_ms: d,
            backoff_cap_ms: e,
            supers: supers.into_iter().map(|address| SuperAddress { key: key(), address }).collect(),
            observers: e as u32,
            validator_set_version: e,
            had_validators: e % 2 == 1,
            keys_changed_at: LogIndex(e),
            ancestors: (d % 2 == 1).then(|| (0..e % 3).map(|_| Genesis([7; 16])).collect()),
            policies,
            time_ms: Some(a).filter(|ms| *ms > 0),
            public_url: has_leader.then(|| "https://ward.example.org".into()),
            reading_names: if has_leader { "temp,pm25" } else { "" }.parse().unwrap(),
        },
    )
}

fn any_super_message() -> impl Strategy<Value = ToFollower> {
    prop_oneof![
        a_welcome().prop_map(ToFollower::Welcome),
        (a_refusal(), option::of(1..u64::MAX))
            .prop_map(|(why, retry_ms)| ToFollower::Refused(RefusalMessage { refusal: why, retry_ms })),
        a_ping().prop_map(ToFollower::Ping),
        any::<u64>().prop_map(|nonce| ToFollower::Pong { nonce }),
        a_status().prop_map(ToFollower::Status),
        Just(ToFollower::Alive),
        Just(ToFollower::Goodbye(GoodbyeAnswer::Accepted)),
        Just(ToFollower::Goodbye(GoodbyeAnswer::OverLimit)),
    ]
}

/// Messages in whose encoding a few bytes were replaced. Only those that are still protobuf reach the conversion, and
/// random bytes almost never are.
fn damaged<M: prost::Message + Default + PartialEq + std::fmt::Debug>(
    valid: impl Strategy<Value = M>,
) -> impl Strategy<Value = M> {
    let replacements = prop::collection::vec(any::<(prop::sample::Index, u8)>(), 1..4);
    (valid, replacements).prop_filter_map("not protobuf, empty or unchanged", |(message, replacements)| {
        let mut bytes = message.encode_to_vec();
        for (at, byte) in replacements {
            *at.get_mut(&mut bytes) = byte;
        }
        M::decode(&*bytes).ok().filter(|damaged| *damaged != message && *damaged != M::default())
    })
}

proptest! {
    #[test]
    fn messages_of_followers_round_trip(message in any_follower_message()) {
        let bytes = write_follower_message(message.clone()).unwrap().encode_to_vec();
        prop_assert!(bytes.len() <= crate::codec::MESSAGE_BYTES);
        prop_assert_eq!(read_follower_message(pb::FromFollower::decode(&*bytes).unwrap()), message);
    }

    #[test]
    fn messages_of_supers_round_trip(message in any_super_message()) {
        let bytes = write_super_message(message.clone()).encode_to_vec();
        prop_assert!(bytes.len() <= crate::codec::MESSAGE_BYTES);
        prop_assert_eq!(read_super_message(pb::ToFollower::decode(&*bytes).unwrap(), key()), Ok(message));
    }

    #[test]
    fn a_damaged_message_of_a_follower_is_malformed_or_within_its_limits(
        message in damaged(any_follower_message().prop_map(|message| write_follower_message(message).unwrap())),
    ) {
        let read = read_follower_message(message);
        if let FromFollower::Pong(pong) = &read {
            prop_assert!(is_printable(&pong.address, PONG_ADDRESS_CHARS));
        }
        if let FromFollower::Hello(hello) = &read {
            prop_assert!(is_printable(&hello.cluster, CLUSTER_BYTES) && is_printable(&hello.name, NAME_BYTES));
        }
    }

    #[test]
    fn a_damaged_message_of_a_super_is_malformed_or_within_its_limits(
        message in damaged(any_super_message().prop_map(write_super_message)),
    ) {
        // The writer makes each text fit its limit, so a text beyond it would change.
        if let Ok(read) = read_super_message(message, key()) {
            prop_assert_eq!(read_super_message(write_super_message(read.clone()), key()), Ok(read));
        }
    }

    #[test]
    fn the_other_side_can_read_any_reason(reason in any::<String>()) {
        let banned = HelloRejection::Banned { until: RoundId(1), until_ms: 1, reason };
        let read = read_super_message(write_super_message(ToFollower::Refused(banned.into())), key());
        prop_assert!(matches!(read, Ok(ToFollower::Refused(RefusalMessage { refusal: HelloRejection::Banned { .. }, .. }))), "{:?}", read);
    }
}

#[test]
fn invalid_messages_are_malformed_with_a_reason() {
    let pong = || pb::Pong { version: Some(pb::Version { major: 0, minor: 1 }), ..pb::Pong::default() };
    let hello = || pb::Hello { version: Some(pb::Version { major: 0, minor: 1 }), role: 1, ..pb::Hello::default() };

    for (what, why) in [
        (None, "an unknown message"),
        (Some(FollowerWhat::Pong(pb::Pong { version: None, nonce: 7, ..pong() })), "no protocol version"),
        (
            Some(FollowerWhat::Pong(pb::Pong { address: "a".repeat(65), ..pong() })),
            "an address that is too long or not printable",
        ),
        (
            Some(FollowerWhat::Pong(pb::Pong { address: "a\nb".into(), ..pong() })),
            "an address that is too long or not printable",
        ),
        (Some(FollowerWhat::Hello(pb::Hello { role: 0, ..hello() })), "a hello without a role"),
        (Some(FollowerWhat::Hello(pb::Hello { role: 77, ..hello() })), "a hello without a role"),
        (Some(FollowerWhat::Hello(pb::Hello { port: 65_536, ..hello() })), "a port above 65535"),
        (
            Some(FollowerWhat::Hello(pb::Hello { name: "n".repeat(65), ..hello() })),
            "a name that is far too long or not printable",
        ),
        (
            Some(FollowerWhat::Hello(pb::Hello { version: Some(pb::Version { major: 65_536, minor: 0 }), ..hello() })),
            "a protocol version above 65535",
        ),
    ] {
        assert_eq!(read_follower_message(pb::FromFollower { what }), FromFollower::Malformed(Malformed(why)));
    }

    let short = pb::Welcome { cluster: CLUSTER.into(), leader: Some(vec![1; 31]), ..pb::Welcome::default() };
    let weak = pb::Welcome { cluster: CLUSTER.into(), leader: Some(vec![0; 32]), ..pb::Welcome::default() };
    for welcome in [short, weak] {
        let read = read_super_message(pb::ToFollower { what: Some(SuperWhat::Welcome(welcome)) }, key());
        assert_eq!(read, Err(Malformed("an invalid key of the leader")));
    }
}

/// The policies that a follower reads from a welcome with `policies`.
fn read_policies(policies: Option<pb::Policies>) -> Result<Option<Policies>, Malformed> {
    let welcome = pb::Welcome { cluster: CLUSTER.into(), policies, ..pb::Welcome::default() };
    let read = read_super_message(pb::ToFollower { what: Some(SuperWhat::Welcome(welcome)) }, key())?;
    let ToFollower::Welcome(welcome) = read else { panic!("{read:?}") };
    Ok(welcome.policies)
}

fn one_policy() -> pb::PolicyName {
    pb::PolicyName { digest: vec![7; 32], name: "ban-strikes".into(), version: "0.2.0".into() }
}

fn one_slot() -> pb::SlotPolicies {
    let scheduled = pb::ScheduledPolicy { policy: Some(one_policy()), round: 12, kind: 1 };
    pb::SlotPolicies { slot: pb::Slot::Ban.into(), active: Some(one_policy()), scheduled: Some(scheduled) }
}

fn of_slots(slots: Vec<pb::SlotPolicies>) -> Option<pb::Policies> {
    Some(pb::Policies { as_of: 5, settled: 10, slots })
}

#[test]
fn invalid_policies_are_malformed_with_a_reason() {
    assert!(read_policies(of_slots(vec![one_slot()])).unwrap().is_some(), "the unchanged slot must be valid");

    let name = |change: &dyn Fn(&mut pb::PolicyName)| {
        let mut policy = one_policy();
        change(&mut policy);
        policy
    };
    let digest = "an invalid digest of a policy";
    let long_name = "a policy's name that is too long or not printable";
    let long_version = "a policy's version that is too long or not printable";

    for (policy, why) in [
        (name(&|policy| policy.digest = vec![7; 31]), digest),
        (name(&|policy| policy.digest = Vec::new()), digest),
        (name(&|policy| policy.name = "n".repeat(POLICY_NAME_BYTES + 1)), long_name),
        (name(&|policy| policy.name = "a\nWARN b".into()), long_name),
        (name(&|policy| policy.name = "a\u{1b}[31m".into()), long_name),
        (name(&|policy| policy.name = "a\u{202e}b".into()), long_name),
        (name(&|policy| policy.version = "1".repeat(POLICY_VERSION_BYTES + 1)), long_version),
        (name(&|policy| policy.version = "1\u{7}".into()), long_version),
    ] {
        let active = pb::SlotPolicies { active: Some(policy.clone()), ..one_slot() };
        let scheduled = pb::ScheduledPolicy { policy: Some(policy), round: 12, kind: 1 };
        let scheduled = pb::SlotPolicies { scheduled: Some(scheduled), ..one_slot() };
        for slot in [active, scheduled] {
            assert_eq!(read_policies(of_slots(vec![slot])), Err(Malformed(why)));
        }
    }

    assert_eq!(read_policies(of_slots(vec![one_slot(), one_slot()])), Err(Malformed("a slot that occurs twice")));
    let unknown = pb::SlotPolicies { slot: 77, ..one_slot() };
    assert_eq!(read_policies(of_slots(vec![unknown; 9])), Err(Malformed("too many slots")));
}

#[test]
fn absent_or_unknown_policies_do_not_end_the_stream() {
    assert_eq!(read_policies(None), Ok(None));

    let unknown = pb::SlotPolicies { slot: 77, ..one_slot() };
    let scheduled = pb::ScheduledPolicy { policy: None, round: 12, kind: 77 };
    let with_unknown_kind = pb::SlotPolicies { scheduled: Some(scheduled), ..one_slot() };

    let policies = read_policies(of_slots(vec![unknown, with_unknown_kind])).unwrap().unwrap();
    let slots: Vec<Slot> = policies.slots.iter().map(|slot| slot.slot).collect();
    assert_eq!(slots, [Slot::Ban], "unknown slots are skipped");
    let expected = ScheduledPolicy { policy: None, round: RoundId(12), kind: None };
    assert_eq!(policies.slots[0].scheduled, Some(expected));
}

#[test]
fn a_follower_can_read_any_policy_name() {
    for (name, shown) in [
        ("ban\nrule", "ban?rule".to_owned()),
        ("\u{202e}nab", "?nab".into()),
        (&"规".repeat(64), "规".repeat(POLICY_NAME_BYTES / 3)),
    ] {
        let policy = PolicyName { digest: Digest([7; 32]), name: name.into(), version: name.into() };
        let slot = SlotPolicies { slot: Slot::Reward, active: Some(policy), scheduled: None };
        let policies = Policies { as_of: LogIndex(5), settled: RoundId(10), slots: vec![slot] };
        let read = read_policies(Some(policies::write(policies))).unwrap().unwrap();
        assert_eq!(read.slots[0].active.as_ref().unwrap().name, shown);
    }
}

/// Nodes of different releases exchange these bytes: change them only on purpose.
#[test]
fn the_encoding_is_stable() {
    let ping = Ping { round: RoundId(7), term: Term(2), nonce: 0x0102_0304_0506_0708, next_within_ms: 0 };
    let hello = Hello {
        cluster: CLUSTER.into(),
        role: Role::Follower,
        name: "f-1".into(),
        version: ProtocolVersion { major: 0, minor: 1 },
        software: "0.1.0".into(),
        port: 7101,
        rest: Some("a:1".into()),
        service: None,
        invitation: None,
        intent: Intent::Attach,
    };
    let pong = Pong {
        round: ping.round,
        term: ping.term,
        nonce: ping.nonce,
        version: hello.version,
        data: 300,
        readings: Readings::default(),
        address: "a:1".into(),
    };

    let cluster = "6c6162233030303130323033303430353036303730383039306130623063306430653066";
    for (message, hex) in [
        (FromFollower::Hello(hello), format!("0a400a24{cluster}10011a03662d31220210012a05302e312e3030bd373a03613a31")),
        (FromFollower::Pong(pong), "1219080710021908070605040302012202100128ac023203613a31".into()),
        (FromFollower::Ping(ping), "1a0d08071002190807060504030201".into()),
        (FromFollower::Goodbye, "2200".into()),
        (FromFollower::Return, "2a00".into()),
        (FromFollower::Alive, "3200".into()),
    ] {
        assert_eq!(
            kernel::base::format::hex(&write_follower_message(message.clone()).unwrap().encode_to_vec()).to_string(),
            hex,
            "{message:?}"
        );
    }

    let status = MemberStatus {
        node: key(),
        round: RoundId(7),
        presence: Presence::Down,
        standing: Standing::Suspended,
        reason: "m".into(),
        earned: Points(-1),
        wallet: Points(5),
        until: Some(RoundId(9)),
    };
    let welcome = Welcome {
        cluster: CLUSTER.parse().unwrap(),
        leader: Some(key()),
        interval_ms: 1_000,
        timeout_ms: 250,
        settings_version: 3,
        reconnect_spread_ms: 1_000,
        backoff_cap_ms: 1_500,
        supers: vec![SuperAddress { key: key(), address: "a:1".into() }],
        observers: 2,
        validator_set_version: 7,
        had_validators: false,
        keys_changed_at: LogIndex(0),
        ancestors: None,
        policies: None,
        time_ms: None,
        public_url: None,
        reading_names: ReadingNames::default(),
    };

    let policy = |seed, name: &str| PolicyName { digest: Digest([seed; 32]), name: name.into(), version: "1".into() };
    let scheduled =
        ScheduledPolicy { policy: Some(policy(9, "s")), round: RoundId(12), kind: Some(ScheduledKind::Returned) };
    let slots = vec![
        SlotPolicies { slot: Slot::Reward, active: None, scheduled: None },
        SlotPolicies { slot: Slot::Ban, active: Some(policy(8, "b")), scheduled: Some(scheduled) },
    ];
    let policies = Policies { as_of: LogIndex(300), settled: RoundId(10), slots };
    let welcome_with_policies = Welcome { supers: Vec::new(), policies: Some(policies), ..welcome.clone() };

    let active = "08".repeat(32);
    let scheduled = "09".repeat(32);
    for (message, hex) in [
        (
            ToFollower::Welcome(welcome),
            format!("0a85010a24{cluster}1220{KEY}18e80720fa01280330e80738dc0b42270a20{KEY}1203613a31480258077001"),
        ),
        (
            ToFollower::Welcome(welcome_with_policies),
            format!(
                "0ac5010a24{cluster}1220{KEY}18e80720fa01280330e80738dc0b48025267\
                 08ac02100a1a0208011a5c0802\
                 12280a20{active}1201621a0131\
                 1a2e0a280a20{scheduled}1201731a0131100c180258077001"
            ),
        ),
        (
            ToFollower::Refused(HelloRejection::Banned { until: RoundId(9), until_ms: 10, reason: "m".into() }.into()),
            "12091a070809100a1a016d".into(),
        ),
        (ToFollower::Ping(ping), "1a0d08071002190807060504030201".into()),
        (ToFollower::Pong { nonce: ping.nonce }, "2209090807060504030201".into()),
        (ToFollower::Alive, "3200".into()),
        (
            ToFollower::Status(FollowerStatus {
                status,
                until_ms: Some(10),
                warning: Some(Warning { text: "w".into(), causes: Vec::new(), certificate: None, other_machine: None }),
                checks: None,
                maintenance: None,
                state: None,
            }),
            "2a1408071002180322016d2801300a3809400a4a0177".into(),
        ),
    ] {
        assert_eq!(
            kernel::base::format::hex(&write_super_message(message.clone()).encode_to_vec()).to_string(),
            hex,
            "{message:?}"
        );
    }
}

#[test]
fn addresses_travel_beside_the_texts_of_a_status() {
    let good = pb::Own { standing: pb::Standing::Good.into(), ..Default::default() };
    let line = pb::CheckLine { text: "answered 404".into(), tried: Some("10.0.0.8".into()), ..Default::default() };
    let sent = pb::Own {
        warning: Some("same key".into()),
        other_machine: Some("10.0.0.7:1".into()),
        checks: Some(pb::OwnChecks { is_enforced: true, lines: vec![line] }),
        ..good
    };

    let mut status = read_status(sent.clone(), key()).unwrap();
    assert_eq!(write_status(status.clone()), sent);
    status.reveal_addresses();
    assert_eq!(status.warning.unwrap().text, "another machine connects from 10.0.0.7:1; same key");
    assert_eq!(status.checks.unwrap().lines[0].text, "answered 404, at 10.0.0.8");
}

#[test]
fn a_warning_about_a_certificate_changes_only_its_own_fields() {
    let good = pb::Own { standing: pb::Standing::Good.into(), ..Default::default() };
    let status = |warning| FollowerStatus { warning, ..read_status(good.clone(), key()).unwrap() };
    let certificate = Warning::about_certificate(7, "it expires; renew it".into());

    let others = [WarningCause::Ban, WarningCause::NoPoints].map(|cause| Some(Warning::new(cause, "a; b".into())));
    for other in others.into_iter().chain([None]) {
        let both = status(Warning::join([Some(certificate.clone()), other.clone()]));
        let sent = write_status(both.clone());
        assert_eq!(read_status(sent.clone(), key()).unwrap(), both);
        assert_eq!(pb::Own { certificate_warning: None, certificate_until_ms: 0, ..sent }, write_status(status(other)));
    }
}

#[test]
fn a_pong_loses_invalid_readings_and_has_a_limit_for_their_number() {
    let read = |readings: &[(&str, i64)]| {
        let readings =
            readings.iter().map(|&(name, millionths)| pb::Reading { name: name.into(), millionths }).collect();
        let pong = pb::Pong { version: Some(pb::Version { major: 0, minor: 1 }), readings, ..pb::Pong::default() };
        read_follower_message(pb::FromFollower { what: Some(FollowerWhat::Pong(pong)) })
    };

    let FromFollower::Pong(pong) = read(&[("temp", 1), ("a\nb", 2), ("far", i64::MAX), ("temp", 0)]) else { panic!() };
    assert_eq!(pong.readings, Readings::from_iter([("temp", 0)]));
    assert!(matches!(read(&[("temp", 1); readings::MAX_IN_PONG]), FromFollower::Pong(_)));
    assert!(matches!(read(&[("temp", 1); readings::MAX_IN_PONG + 1]), FromFollower::Malformed(_)));
}
