//! Runs a check's component and its native build on the same random seeds and replies, and compares their results.

use kernel::model::checks::{Reply, Seed, exchange};
use kernel::model::policies::Slot;
use pingward_sdk::check::Check;
use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};

use crate::admitted;

const NOW_US: u64 = 1_767_225_600_000_000;

/// An answer of a time server to the request with this seed.
fn ntp_reply(seed: Seed) -> impl Strategy<Value = Vec<u8>> {
    (0..17_u8, -6..6_i64).prop_map(move |(stratum, offset)| {
        let time = ((NOW_US / 1_000_000 + 2_208_988_800).strict_add_signed(offset) << 32).to_be_bytes();
        [&[0x24, stratum][..], &[0; 14], &time, &seed[..8], &time, &time].concat()
    })
}

/// An answer of a name server to a query for the SOA record of the root, which may be cut short.
fn dns_reply(seed: Seed) -> impl Strategy<Value = Vec<u8>> {
    (any::<[u8; 20]>(), prop_oneof![Just(0), 0..50_usize]).prop_map(move |(numbers, missing)| {
        let header = [0x84, 0, 0, 1, 0, 1, 0, 0, 0, 0];
        let soa = [0, 0, 6, 0, 1];
        let whole = [&seed[..2], &header, &soa, &soa, &[0, 0, 0, 9, 0, 22, 0, 0], &numbers].concat();
        whole[..whole.len() - missing].to_vec()
    })
}

fn reply(seed: Seed) -> impl Strategy<Value = Reply> {
    let body = prop_oneof![
        prop::collection::vec(any::<u8>(), 0..60),
        "(ok|ö)?(1767[0-9]{6}|-?[0-9]{1,22})?\n?".prop_map(String::into_bytes),
        "\\{\"result\":(\"0x[0-9a-f]{1,17}\"|[0-9]{1,9}|null)\\}?".prop_map(String::into_bytes),
        ntp_reply(seed),
        dns_reply(seed),
    ];
    let status = prop_oneof![4 => Just(200_u16), 1 => Just(404), 1 => 100..1_000_u16];
    let headers = prop::collection::vec(("[a-z-]{1,9}", "[ -~]{0,9}"), 0..3);

    (status, headers, body, prop::bool::weighted(0.1), 0..3_000_000_u64).prop_map(
        move |(status, headers, body, truncated, took_us)| Reply {
            seed,
            status,
            headers,
            body,
            truncated,
            sent_us: NOW_US,
            received_us: NOW_US + took_us,
        },
    )
}

pub fn compare_with_native<C: Check>(component: &[u8], config: &str) {
    let check = admitted(Slot::Check, component, config).policy;
    let settings =
        ProptestConfig { cases: test_support::seeds(3, 8, 8), failure_persistence: None, ..ProptestConfig::default() };
    let mut runner = TestRunner::new_with_rng(settings, TestRng::deterministic_rng(RngAlgorithm::ChaCha));
    let batches = prop::collection::vec(any::<Seed>().prop_flat_map(reply), 1..40);

    let compared = runner.run(&batches, |replies| {
        let now_ms = NOW_US / 1_000;
        let seeds = replies.iter().map(|reply| reply.seed).collect::<Vec<_>>();
        let requests = exchange::prepare(&check, config, now_ms, &seeds).result.unwrap();
        prop_assert_eq!(requests, native::prepare_checks::<C>(config, now_ms, &seeds));
        let verdicts = exchange::grade(&check, config, &replies).result.unwrap();
        prop_assert_eq!(verdicts, native::grade_replies::<C>(config, &replies));
        Ok(())
    });
    compared.unwrap_or_else(|error| panic!("{config}: {error}"));
}
