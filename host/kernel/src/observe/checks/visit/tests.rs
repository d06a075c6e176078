use std::collections::BTreeSet;

use super::*;
use crate::observe::checks::tests::{NOT_FOUND, PASSED};

/// One word for each address, and one letter for each request: it `p`asses, `f`ails, is `u`nknown, or meets a wrong
/// `c`ertificate. Or the address `r`efuses, has `n`o route, or the super is `b`usy.
fn visit(words: &str) -> Visit {
    let reply = |letter: u8| match letter {
        b'c' => Err(HostReason::CertificateName.into()),
        b'r' => Err(HostReason::Refused.into()),
        b'n' => Err(HostReason::NoRoute.into()),
        b'b' => Err(HostReason::Busy.into()),
        _ => Ok(Reply { body: vec![letter; 64 << 10], ..Reply::default() }),
    };

    let attempts = words.split(' ').zip(0..).map(|(word, at)| Attempt {
        address: Some(([192, 0, 2, at], 80).into()),
        is_reached: !word.contains(['r', 'n', 'b']),
        replies: word.bytes().map(reply).collect(),
        redirects: Vec::new(),
        duration_us: at.into(),
        expiry: None,
        has_handshake: false,
    });
    Visit { attempts: attempts.collect(), lookup_us: 0, was_resolved: true }
}

fn grade(replies: &[Reply]) -> Vec<Verdict> {
    assert!(replies.iter().map(Reply::bytes).sum::<usize>() <= BATCH_BYTES);
    let verdicts = replies.iter().map(|reply| match reply.body[0] {
        b'p' => PASSED,
        b'f' => NOT_FOUND,
        _ => Verdict::default(),
    });
    verdicts.collect()
}

#[test]
fn an_address_that_answers_wrongly_fails_the_service_and_one_that_clients_skip_does_not() {
    use CheckOutcome::{Failed, Passed, Unknown};
    // The outcome, the deciding address and request, and the number of addresses that passed.
    let cases = [
        ("p f", (Failed, 1, 0, 0)),
        ("p c", (Failed, 1, 0, 0)),
        ("r p n p", (Passed, 1, 0, 2)),
        ("u p", (Passed, 1, 0, 1)),
        ("n r", (Failed, 1, 0, 0)),
        ("r b", (Unknown, 1, 0, 0)),
        ("pp pp", (Passed, 0, 0, 2)),
        ("pp pf", (Failed, 1, 1, 0)),
        ("pp fr", (Failed, 1, 0, 0)),
        ("fp", (Failed, 0, 0, 0)),
        ("up", (Unknown, 0, 0, 0)),
    ];

    let conclusions = conclude(cases.iter().map(|(words, _)| visit(words)).collect(), grade);
    for ((words, expected), Conclusion { result, request, passed, .. }) in cases.into_iter().zip(conclusions) {
        assert_eq!((result.verdict.outcome, result.duration_us, request, passed.len()), expected, "{words}");
    }
}

#[test]
fn of_many_addresses_the_lowest_of_each_family_is_always_dialled_and_the_seed_chooses_the_others() {
    let ips: Vec<IpAddr> = (1..10_u8).rev().flat_map(|n| [[n; 16].into(), [n; 4].into()]).collect();
    let mut seen = BTreeSet::new();
    for seed in 0..8 {
        let selected = select_addresses(&ips, 80, None, &[seed; 32]).unwrap();
        assert_eq!((selected.len(), selected[0].ip(), selected[4].ip()), (8, ips[17], ips[16]));
        seen.extend(selected);
    }
    assert_eq!(seen.len(), ips.len());
}
