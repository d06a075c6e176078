use pingward_sdk::check::Outcome::{Failed, Passed, Unknown};
use pingward_sdk::testing::Trial;
use proptest::prelude::*;

use super::*;

const OFFSET: &str = "clock is {micros} off, limit 100 ms";
const NOW_US: i64 = 1_767_225_600_000_000;
/// The first wrap-around of NTP's seconds, in February 2036.
const ERA_END_US: i64 = 2_085_978_496_000_000;

fn trial(config: &str) -> Trial<Ntp> {
    Trial::new(config).unwrap()
}

/// A reply of chrony 4.3 with stratum 2 and an offset of 1.2 µs.
fn chrony() -> Reply {
    let words: [u64; 6] = [
        0x2402_00e7_0000_0000,
        0x0000_0000_7f7f_0101,
        0xeeda_0fa8_a068_324c,
        0x0123_4567_89ab_cdef,
        0xeeda_0faa_667d_7cc7,
        0xeeda_0faa_6682_4318,
    ];

    let body = words.map(u64::to_be_bytes).concat();
    let seed = Seed(std::array::from_fn(|at| body[24 + at % 8]));
    Reply { seed, body, sent_us: 1_798_279_466_400_329, received_us: 1_798_279_466_400_446, ..Reply::default() }
}

/// The reply of chrony with other bytes at some offsets.
fn patched(patches: &[(usize, &[u8])]) -> Reply {
    let mut reply = chrony();
    for (at, bytes) in patches {
        reply.body[*at..at + bytes.len()].copy_from_slice(bytes);
    }
    reply
}

/// An exchange with these four times in µs: sent, received by the server, transmitted by it, and received.
fn timed(times: [i64; 4]) -> Reply {
    let [sent_us, arrived, left, received_us] = times.map(|us| us as u64);
    let reply =
        patched(&[(16, &[0; 8]), (32, &timestamp(arrived).to_be_bytes()), (40, &timestamp(left).to_be_bytes())]);
    Reply { sent_us, received_us, ..reply }
}

/// An exchange with a server whose clock is `offset` ahead, over a path that takes `out` and `back`.
fn exchange(now: i64, offset: i64, out: i64, back: i64) -> Reply {
    timed([now, now + out + offset, now + out + offset, now + out + back])
}

#[test]
fn the_request_has_the_nonce_and_no_time() {
    let mut packet = [0; 48];
    packet[0] = 0x23;
    packet[40..].copy_from_slice(&0x0123_4567_89ab_cdef_u64.to_be_bytes());
    assert_eq!(trial("{}").check.prepare(&chrony().seed, 1), Request::send(packet).read(48));
}

#[test]
fn a_reply_of_chrony_passes() {
    assert_eq!(trial("{}").judge(&chrony()), (Passed, OFFSET, 1));
    assert_eq!(trial(r#"{"max_stratum":2}"#).judge(&chrony()).0, Passed);
    assert_eq!(trial(r#"{"max_stratum":1}"#).judge(&chrony()), (Failed, "stratum {number}, limit 1", 2));

    for leap_second_or_version_3 in [0x64, 0xa4, 0x1c] {
        assert_eq!(trial("{}").judge(&patched(&[(0, &[leap_second_or_version_3])])).0, Passed);
    }
}

#[test]
fn a_wrong_clock_fails_also_at_the_end_of_an_era() {
    let trial = trial("{}");
    for now in [NOW_US, ERA_END_US - 500, ERA_END_US + 500, ERA_END_US + NOW_US] {
        for (offset, outcome) in
            [(0, Passed), (100_000, Passed), (-100_000, Passed), (101_001, Failed), (-5_000_000, Failed)]
        {
            assert_eq!(trial.judge(&exchange(now, offset, 1_000, 1_000)), (outcome, OFFSET, offset), "{now}");
        }
    }
    assert_eq!(trial.judge(&exchange(NOW_US, -NOW_US, 0, 0)), (Failed, OFFSET, -NOW_US));
}

#[test]
fn an_offset_that_the_path_can_explain_is_unknown() {
    let trial = trial("{}");
    let uncertain = "clock seems {micros} off, limit 100 ms, but the round trip was too slow to be sure";
    assert_eq!(trial.judge(&exchange(NOW_US, 0, 900_000, 10_000)), (Unknown, uncertain, 445_000));
    assert_eq!(trial.judge(&exchange(NOW_US, 5_000_000, 900_000, 10_000)), (Failed, OFFSET, 5_445_000));

    let stepped = timed([NOW_US, NOW_US, NOW_US, NOW_US - 1]);
    assert_eq!(trial.judge(&stepped), (Unknown, "the super's clock was set back during the check", 0));
}

#[test]
fn replies_without_a_usable_time_fail() {
    let trial = trial("{}");
    let hour = 3_600_000_000;

    for (reply, reason) in [
        (Reply { body: chrony().body[..47].into(), ..chrony() }, "not that of an NTP server"),
        (patched(&[(0, &[CLIENT])]), "not that of an NTP server"),
        (patched(&[(31, &[0])]), "does not repeat the timestamp"),
        (patched(&[(0, &[0xe4])]), "not synchronised"),
        (patched(&[(1, &[16])]), "not synchronised"),
        (patched(&[(19, &[0xab])]), "last set in the future"),
        (patched(&[(1, &[0]), (12, b"INIT")]), "not synchronised"),
        (patched(&[(0, &[0xe4, 0]), (12, b"RATE")]), "limits the rate"),
        (patched(&[(0, &[0xe4, 0]), (12, b"DENY")]), "denies access"),
        (timed([NOW_US, NOW_US + hour, NOW_US - hour, NOW_US + 1_000]), "contradict"),
        (timed([NOW_US, NOW_US - hour, NOW_US + hour, NOW_US + 1_000]), "contradict"),
    ] {
        let (outcome, text, _) = trial.judge(&reply);
        assert!(outcome == Failed && text.contains(reason), "{reason}: {outcome:?}, {text}");
    }
}

#[test]
fn a_server_fails_if_it_reports_a_larger_error_than_clients_accept() {
    let reason = "root distance {micros}, limit 1 s; the server needs a better time source";
    let delay = 5;
    let dispersion = 9;
    let precision = 3;
    assert_eq!(trial("{}").judge(&patched(&[(delay, &[2])])).0, Passed);

    for (reply, distance_us) in [
        (patched(&[(dispersion, &[16])]), 16_000_000),
        (patched(&[(delay, &[1]), (dispersion, &[1])]), 1_500_000),
        (patched(&[(precision, &[2])]), 4_000_000),
    ] {
        assert_eq!(trial("{}").judge(&reply), (Failed, reason, distance_us));
        assert_eq!(trial(r#"{"max_root_distance":"16s"}"#).judge(&reply).0, Passed);
    }
}

#[test]
fn the_limit_needs_a_unit() {
    assert_eq!(trial(r#"{"max_offset":"2s"}"#).reasons()[0], "clock is {micros} off, limit 2 s");
    let refused = |config| Trial::<Ntp>::new(config).unwrap_err();
    assert!(refused(r#"{"max_offset":100}"#).starts_with("`max_offset` must be a duration"));
    assert_eq!(refused(r#"{"max_stratum":16}"#), "`max_stratum` is 16; it may be 1 to 15");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn no_path_fails_a_server_within_the_limit(
        offset in -100_000..=100_000_i64,
        out in 0..3_000_000_i64,
        back in 0..3_000_000_i64,
    ) {
        prop_assert_ne!(trial("{}").judge(&exchange(NOW_US, offset, out, back)).0, Failed);
    }

    #[test]
    fn random_bytes_never_pass(
        body in any::<Vec<u8>>(),
        times in any::<[u8; 16]>(),
        sent_us in prop_oneof![Just(0), any::<u64>()],
        received_us in prop_oneof![Just(u64::MAX), any::<u64>()],
    ) {
        let trial = trial("{}");
        prop_assert_eq!(trial.judge(&Reply { body, ..chrony() }).0, Failed);
        prop_assert_ne!(trial.judge(&Reply { sent_us, received_us, ..patched(&[(32, &times)]) }).0, Passed);
    }
}
