//! A cluster that has returned to an old state, and the certificates of the batches that it has lost.

use super::*;
use crate::base::envelope::TIME_TYPE;
use crate::model::records::{ProofScope, SignedTime, SignedTimes};
use crate::model::restore::{Subject, ValidatorAhead};

/// The certificate of the second batch of a history that continues this one.
fn later_certificate(old: &World) -> Certificate {
    let mut later = old.clone();
    order_bodies(&mut later, &["lost"]);
    seal(&mut later, 2, &[0], &[1, 2, 3]).unwrap();
    later.state.records.batches[&2].certificate(&cluster()).unwrap()
}

/// Four validators, and one batch.
fn old_state() -> World {
    let mut old = world(4, Settings::default());
    order_bodies(&mut old, &["before"]);
    old
}

/// Applies a report as a super would that has not checked it. Returns whether records have stopped.
fn report(world: &mut World, certificate: Option<Certificate>) -> bool {
    let ahead = ValidatorAhead {
        validator: id(&key(1)),
        checked: RoundId(if certificate.is_some() { 0 } else { 1_000 }),
        is_replaced: false,
        now_ms: world.now_ms,
        certificate: certificate.map(Box::new),
    };
    world.apply(Command::ValidatorAhead(ahead)).reply.unwrap();
    world.state.has_lost_records()
}

#[test]
fn the_certificate_of_a_lost_batch_stops_records_until_a_restore() {
    let mut old = old_state();
    let certificate = later_certificate(&old);
    assert!(old.state.evidence_in_certificate(id(&key(1)), &certificate, 0).is_some());
    assert!(report(&mut old, Some(certificate.clone())) && old.state.holds_payouts());

    // Neither a change of the set nor another report ends the stop.
    old.operate("", Operation::RemoveValidator(id(&key(4)))).reply.unwrap();
    assert!(report(&mut old, None));
    let records = vec![submitted(&key(100), "new", old.now_ms + 600_000)];
    let order = Order { now_ms: old.now_ms, forwards: Vec::new(), records, via: None };
    assert_eq!(old.apply(Command::Order(Box::new(order))).reply, Err(Rejection::LostHistory));
    assert_eq!(seal(&mut old, 1, &[0], &[1, 2, 3]), Err(Rejection::LostHistory));
    assert_eq!(old.operate("", Operation::ConfirmRestore).reply, Err(Rejection::LostHistory));

    let files = old.clone();
    old.restore_backup(21, Some(&files));
    old.start_restored();
    let lost = old.state.restore_differences().filter(|it| matches!(it.subject, Subject::History | Subject::Restores));
    assert_eq!(Vec::from_iter(lost.map(|it| (it.subject, it.node()))), [(Subject::History, Some(id(&key(1))))]);
    assert!(!report(&mut old, Some(certificate)));
    assert_eq!(order_bodies(&mut old, &["new"]), [ordered_at(1, 1)]);
}

#[test]
fn a_set_that_has_sealed_lost_batches_gets_no_limit() {
    for is_reported_first in [true, false] {
        let mut old = old_state();
        let certificate = later_certificate(&old);
        if is_reported_first {
            assert!(report(&mut old, Some(certificate.clone())));
        }
        old.operate("", Operation::RemoveValidator(id(&key(4)))).reply.unwrap();
        assert!(report(&mut old, Some(certificate.clone())));

        let tenure = old.state.records.validators.limits.as_ref().unwrap().tenures[&4];
        assert_eq!(tenure.check(&ProofScope::of_batch(&certificate)), Ok(()));
    }
}

#[test]
fn a_report_without_a_certificate_widens_no_tenure() {
    let mut old = old_state();
    let certificate = later_certificate(&old);
    assert!(!report(&mut old, None));
    assert!(old.state.has_lost_history());
    old.operate("", Operation::RemoveValidator(id(&key(4)))).reply.unwrap();

    let tenure = old.state.records.validators.limits.as_ref().unwrap().tenures[&4];
    assert!(tenure.check(&ProofScope::of_batch(&certificate)).is_err());
}

#[test]
fn a_super_waits_for_a_quorum_of_the_validators_that_may_have_signed() {
    let mut old = old_state();
    for (connected, to_hear) in [(0, 0), (2, 2), (4, 3)] {
        old.state
            .records
            .for_test()
            .validators
            .set
            .iter_mut()
            .enumerate()
            .for_each(|(at, row)| row.has_connected = at < connected);
        assert_eq!(old.state.validators_to_hear(), to_hear);
    }
}

#[test]
fn less_than_a_quorum_stops_no_records() {
    let mut old = old_state();
    let mut certificate = later_certificate(&old);
    assert!(!report(&mut old, None) && old.state.holds_payouts());

    // The first validator was the whole set of version 1.
    let attestation = Attestation { set_version: 1, ..certificate.attestation.clone() };
    let signatures = vec![(id(&key(1)), sign(&key(1), ATTESTATION_TYPE, &attestation.payload()))];
    assert!(!report(&mut old, Some(Certificate { attestation, signatures, times: None })));

    certificate.attestation.batch += 1;
    assert!(!report(&mut old, Some(certificate)));
    assert_eq!(order_bodies(&mut old, &["new"]), [ordered_at(2, 2)]);
}

#[test]
fn a_batch_whose_number_is_used_again_is_told_apart_by_its_signed_time() {
    for (delay_ms, is_lost) in [(0, false), (5_000, true)] {
        let mut old = old_state();
        let mut certificate = later_certificate(&old);
        let ordered_ms = old.now_ms;
        let payload = SignedTime::payload(&certificate.attestation, ordered_ms, ordered_ms);
        let signed = |number: u8| SignedTime {
            validator: id(&key(number)),
            seen_ms: ordered_ms,
            signature: sign(&key(number), TIME_TYPE, &payload),
        };
        certificate.times = Some(SignedTimes { ordered_ms, signers: [1, 2, 3].map(signed).into() });

        old.now_ms += delay_ms;
        order_bodies(&mut old, &[if is_lost { "other" } else { "lost" }]);
        assert_eq!(report(&mut old, Some(certificate)), is_lost);
    }
}
