//! Compatibility: policies built for contract 1.0.0 still load and return the same results. A policy for an unsupported
//! version is rejected with a message that names both versions.
//!
//! Never rebuild the files in `tests/fixtures`: a release that rejects one of them breaks its users' policies.

use guests::{WIT, engine, judge, limits, valid_guest};
use kernel::model::policies::{Call, Column, Members, Policy as _, RoundInput, Slot};
use kernel::model::records::{BatchContext, Review, ReviewedRecord};
use kernel::{Digest, NodeId};
use policy::{PreparedPolicy, admit, inspect};
use test_support::seeds;

/// A component that was built when contract 1.0.0 was released.
struct Fixture {
    name: &'static str,
    slot: Slot,
    bytes: &'static [u8],
    /// Digest of the file, so that replacing it fails the test.
    digest: &'static str,
    /// Digest of the result that the policy returns in the test below.
    result_digest: &'static str,
}

const FIXTURES: [Fixture; 4] = [
    Fixture {
        name: "ban-strikes",
        slot: Slot::Ban,
        bytes: include_bytes!("../fixtures/1.0.0/ban-strikes.wasm"),
        digest: "sha256:162124d7ba8e13d8f16beccfc34e8817188ab711486d429010102aac3433d7a6",
        result_digest: "sha256:5f8e85f148dd1959418543645b40f273357995a0758112fce7b634e80fa25fcf",
    },
    // Returns points and a tariff; has no memory.
    Fixture {
        name: "reward-flat",
        slot: Slot::Reward,
        bytes: include_bytes!("../fixtures/1.0.0/reward-flat.wasm"),
        digest: "sha256:88d1df33962bc2a326f1b8008cb3246e3336d52d6a5d364622a46a762ce3fd63",
        result_digest: "sha256:d592b4faeb44b78fc839e968da4e4aa0d3e1633c6ee6db4ad45df7c31cf13926",
    },
    // Has memory for each member, and extra columns.
    Fixture {
        name: "ntp-pool",
        slot: Slot::Ban,
        bytes: include_bytes!("../fixtures/1.0.0/ntp-pool.wasm"),
        digest: "sha256:91970813593f20c039f6b38105f872f9865edd9420b68652d5046ad3ecb4c533",
        result_digest: "sha256:fe65b02f4cd2ee7306cb94095fdcb32be3418a69ffd79237ae337332cf9f58b4",
    },
    // Judges records.
    Fixture {
        name: "sign-basic",
        slot: Slot::Signing,
        bytes: include_bytes!("../fixtures/1.0.0/sign-basic.wasm"),
        digest: "sha256:21c8e50020294b62ad9bd611d8a011258f0258d51454141a1eb8082e72728ef9",
        result_digest: "sha256:ba769c7d1ff4d983deb7af4aacb769bd9745db443460ba0bce6102a931fb20fe",
    },
];

/// A config with which `sign-basic` refuses most records.
const PICKY: &str = r#"{"allow_empty":false,"json":true,"max_bytes":20}"#;

/// The verdicts on a batch with records of all kinds.
fn review_samples(policy: &PreparedPolicy) -> Vec<u16> {
    let long = [b'x'; 65_536];
    let bodies: [&[u8]; 4] = [b"a reading", b"", b"{\"json\":true}", &long];
    let records: Vec<ReviewedRecord<'_>> = (1..)
        .zip(bodies)
        .map(|(sequence, body)| ReviewedRecord {
            sequence,
            author: NodeId([3; 32]),
            digest: Digest::of(body),
            expires_ms: 1_767_225_700_000,
            body,
            facts: None,
        })
        .collect();

    let context = BatchContext { batch: 9, round: 7, ordered_ms: 1_767_225_600_000, set_size: 4 };
    policy.review(&Review { config: PICKY, context, records: &records }).result.unwrap()
}

/// Members of all kinds. The test does not use the built-in sample, because that may change.
fn members(extra: &[String]) -> Members {
    let each = 0..12_u8;
    Members {
        presence: each.clone().map(|at| at % 3).collect(),
        facts: each.clone().map(|at| u16::from(at % 7)).collect(),
        rtt_us: each.clone().map(|at| u32::from(at) * 1_000).collect(),
        observers: each.clone().map(|at| 0x0200 + u16::from(at % 3)).collect(),
        age: each.clone().map(|at| u32::from(at) * 100).collect(),
        standing: each.clone().map(|at| [0, 1, 2, 4][usize::from(at % 4)]).collect(),
        strikes: each.clone().map(|at| u16::from(at / 2)).collect(),
        earned: each.clone().map(u64::from).collect(),
        data: each.clone().map(u64::from).collect(),
        class: each.clone().map(|at| u32::from(at % 2)).collect(),
        group: each.clone().map(|at| u32::from(at % 5)).collect(),
        flags: each.clone().map(|at| u32::from(at % 8)).collect(),
        extra: extra
            .iter()
            .map(|name| Column { name: name.clone(), values: each.clone().map(|at| i64::from(at % 3)).collect() })
            .collect(),
    }
}

#[test]
fn policies_for_1_0_0_load_and_return_the_same_results() {
    // Each fixture takes seconds to compile. The last two use most of the contract.
    for Fixture { name, slot, bytes, digest, result_digest } in FIXTURES.into_iter().skip(seeds(2, 0, 0)) {
        assert_eq!(Digest::of(bytes).to_string(), digest, "{name}: the fixture was replaced");
        let config = if slot == Slot::Signing { PICKY } else { "{}" };
        let admitted =
            admit(engine(), slot, bytes, config, &limits()).unwrap_or_else(|refused| panic!("{name}: {refused}"));
        assert_eq!(admitted.description.name, name);

        let members = members(&admitted.description.extra);
        let round = RoundInput {
            number: 7,
            now_ms: 1_767_225_600_000,
            elapsed_ms: 10_000,
            interval_ms: 10_000,
            population: members.len() as u32,
            suspect: false,
            seed: Digest([7; 32]),
        };
        let memory = vec![1; members.len() * admitted.description.memory_bytes as usize];
        let call = Call { config: "{}", round: &round, members: &members, memory: &memory };

        let result = match slot {
            Slot::Ban => {
                let judgement = admitted.policy.judge(&call).result.unwrap();
                format!(
                    "{:?}",
                    (judgement.strikes, judgement.standing, judgement.until, judgement.reasons, judgement.memory)
                )
            }
            Slot::Reward => {
                let reward = admitted.policy.reward(&call).result.unwrap();
                let tariff = (reward.tariff.overclaim_bp, reward.tariff.overclaim_min, reward.tariff.record_fee);
                format!("{:?}", (reward.points, reward.reasons, reward.memory, tariff, reward.tariff.record_fee_kib))
            }
            Slot::Signing => format!("{:?}", (review_samples(&admitted.policy), &admitted.description.reasons)),
            Slot::Check => panic!("`pingward:policy@1.0.0` has no world for checks"),
        };
        assert_eq!(Digest::of(result.as_bytes()).to_string(), result_digest, "{name} returned {result}");
    }
}

/// A guest for a possible later contract, with another version and one more interface.
fn guest_for_version(version: &'static str) -> guests::Guest {
    let mut guest = valid_guest();
    guest.version = version;
    let more = "interface weather { is-raining: func() -> bool; }\n\n/// Fills the slot `reward`";
    guest.wit =
        WIT.replace("policy@1.0.0", &format!("policy@{version}")).replacen("/// Fills the slot `reward`", more, 1);
    guest
}

#[test]
fn newer_policy_with_additional_exports_is_admitted() {
    let mut guest = guest_for_version("1.1.0");
    guest.imports = "export pingward:policy/weather@1.1.0;";
    guest.more = r#"(func (export "pingward:policy/weather@1.1.0#is-raining") (result i32) (i32.const 1))"#.into();
    let admitted = guest.admit().unwrap();
    assert_eq!(judge(&admitted.policy, "{}").unwrap().standing, [0; 15]);
    let inspection = inspect(engine(), &guest.build(), "{}", &limits()).unwrap();
    assert_eq!((inspection.wit_version.as_deref(), inspection.wit_versions), (Some("1.1.0"), "1.0.x"));
}

#[test]
fn newer_policy_with_additional_imports_is_rejected_with_both_versions() {
    let mut guest = guest_for_version("1.1.0");
    guest.imports = "import pingward:policy/weather@1.1.0;";
    guest.head = r#"(import "pingward:policy/weather@1.1.0" "is-raining" (func $is-raining (result i32)))"#.into();
    let refused = guest.admit().unwrap_err().to_string();
    for words in ["`pingward:policy/weather@1.1.0#is-raining`", "version 1.1.0", "runs 1.0.x", "upgrade pingward"] {
        assert!(refused.contains(words), "{refused}\nlacks: {words}");
    }
}

#[test]
fn policy_for_another_major_version_is_rejected_with_both_versions() {
    for version in ["2.0.0", "0.1.0", "10.0.0"] {
        let refused = guest_for_version(version).admit().unwrap_err().to_string();
        for words in [&format!("version {version}"), "runs 1.0.x", "wit/policy.wit of this release"] {
            assert!(refused.contains(words), "{refused}\nlacks: {words}");
        }
    }
}

#[test]
fn each_folder_of_the_contract_resolves_alone() {
    let wit = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("wit");
    for (folder, world) in [("", "reward-policy"), ("check", "check-policy"), ("authors", "author-policy")] {
        let mut resolve = wit_parser::Resolve::default();
        let (package, _) = resolve.push_dir(wit.join(folder)).unwrap();
        resolve.select_world(&[package], Some(world)).unwrap();
    }

    // These are copies and not links, so that they survive a download or `cp -r`.
    for copy in ["check/deps/policy.wit", "authors/deps/policy.wit"] {
        assert!(std::fs::read_to_string(wit.join(copy)).unwrap() == WIT, "run: cp wit/policy.wit wit/{copy}");
    }
}
