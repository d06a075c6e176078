use super::*;
use crate::Transfer;
use crate::model::rounds::PartialReport;
use crate::observe::rounds::fixture::{self, node, partial_from, row, sign};

/// A cluster with this number of seats, as a super sees it whose state after round 9 is named by a letter.
fn state(seats: usize, own: char) -> State {
    let mut state = fixture::state(seats as u8, 1);
    state.ledger.for_test().holdings_digest = Some(Digest([own as u8; 32]));
    state
}

/// One letter for the state of each seat; `-` = no report, `?` = a report without a digest.
fn reports(letters: &str) -> Vec<SignedPartialReport> {
    let report = |(letter, seat): (char, u8)| {
        let holdings_digest = (letter != '?').then_some(Digest([letter as u8; 32]));
        sign(&PartialReport { holdings_digest, ..partial_from(seat, "s") })
    };
    letters.chars().zip(0..).filter(|(letter, _)| *letter != '-').map(report).collect()
}

fn keys(seats: &[u8]) -> Vec<NodeId> {
    seats.iter().map(|seat| row(*seat).holder.node).collect()
}

const OUTVOTED: Comparison = Comparison::Outvoted { round: RoundId(9) };

#[test]
fn only_a_majority_of_the_seats_outvotes_a_super() {
    let confirmed = |seats: &[u8]| Comparison::Confirmed { differing: keys(seats) };
    let disputed =
        |seats: &[u8], missing: &[u8]| Comparison::Disputed { differing: keys(seats), missing: keys(missing) };

    for (letters, own, expected) in [
        ("a", 'a', confirmed(&[])),
        ("a--", 'a', confirmed(&[])),
        ("a??", 'a', confirmed(&[])),
        ("aab", 'a', confirmed(&[2])),
        ("aab", 'b', OUTVOTED),
        ("aa-", 'b', OUTVOTED),
        ("aaabb", 'b', OUTVOTED),
        ("ab", 'a', disputed(&[1], &[])),
        ("ab-", 'b', disputed(&[0], &[2])),
        ("-b?", 'a', disputed(&[1], &[0, 2])),
        ("baa--", 'a', disputed(&[0], &[3, 4])),
        ("b", 'a', disputed(&[0], &[])),
    ] {
        let state = state(letters.len(), own);
        let reports = reports(letters);
        let mut check = StateCheck::new(&state);
        assert_eq!(check.outvoted_after(&state, &reports).is_some(), expected == OUTVOTED, "{letters} {own}");
        assert_eq!(check.compare_as_leader(&state, &reports), expected, "{letters} {own}");
    }

    for letters in ["abc", "bba--", "bbaa"] {
        let state = state(letters.len(), 'a');
        assert_eq!(StateCheck::new(&state).outvoted_after(&state, &reports(letters)), None, "{letters}");
    }
}

#[test]
fn repeated_forged_and_unseated_reports_do_not_count() {
    let state = state(3, 'a');
    let check = StateCheck::new(&state);
    let wrong = reports("-bbb");
    assert_eq!(check.outvoted_after(&state, &wrong[..2]), Some(RoundId(9)));
    let forged = SignedPartialReport { signature: wrong[0].signature, ..wrong[1].clone() };
    for second in [wrong[0].clone(), forged, wrong[2].clone()] {
        assert_eq!(check.outvoted_after(&state, &[wrong[0].clone(), second]), None);
    }
}

#[test]
fn reports_are_compared_with_the_digest_of_their_base() {
    let mut state = state(3, 'a');
    let mut check = StateCheck::new(&state);
    (state.rounds.for_test().settled, state.ledger.for_test().holdings_digest) =
        (RoundId(10), Some(Digest([b'b'; 32])));
    check.note_settlement(&state);
    check.note_settlement(&state);
    assert_eq!(check.outvoted_after(&state, &reports("aaa")), None);
    assert_eq!(check.outvoted_after(&state, &reports("bbb")), Some(RoundId(9)));
    assert_eq!(StateCheck::new(&state).outvoted_after(&state, &reports("aaa")), None, "a start after the base");
}

#[test]
fn a_super_that_rejected_a_settlement_of_the_majority_is_outvoted() {
    let mut state = state(3, 'a');
    state.rounds.for_test().settled = RoundId(8);
    assert_eq!(StateCheck::new(&state).outvoted_after(&state, &reports("aa-")), Some(RoundId(9)));
}

#[test]
fn a_dispute_lasts_until_a_majority_or_an_operator_ends_it() {
    let transfer = Command::Transfer(Transfer {
        from: node(1),
        sequence: 1,
        expires_ms: 1,
        to: node(2),
        amount: 1,
        digest: Digest([0; 32]),
        now_ms: 0,
        key: None,
        proof: None,
        via: None,
    });

    let voters = |seats: &[u8]| keys(seats).into_iter().collect::<BTreeSet<_>>();
    let three = state(3, 'a');
    let mut check = StateCheck::new(&three);
    assert!(check.allows(&transfer) && check.allows_snapshot(&voters(&[0, 1, 2])));

    for letters in ["ab-", "a--", "---"] {
        assert!(matches!(check.compare_as_leader(&three, &reports(letters)), Comparison::Disputed { .. }), "{letters}");
        assert!(!check.allows(&transfer) && !check.allows_snapshot(&voters(&[0, 1, 2])), "{letters}");
    }
    assert!(check.allows_snapshot(&voters(&[0, 2])), "the opponent is being removed");

    for (state, letters) in [(&three, "aba"), (&state(1, 'a'), "ab")] {
        let mut check = check.clone();
        assert!(matches!(check.compare_as_leader(state, &reports(letters)), Comparison::Confirmed { .. }), "{letters}");
        assert!(check.allows(&transfer), "{letters}");
    }

    let mut later = three;
    later.rounds.for_test().settled = RoundId(10);
    check.note_settlement(&later);
    assert!(!check.is_disputed(), "another leader has settled the round");
}
