//! The rehearsal of a signing policy.

use super::*;
use crate::Settings;
use crate::model::policies::{Description, FaultKind};
use crate::model::records::review::tests::Picky;
use crate::rules::records::tests::{key, order, seal, submitted, world};

/// Orders the bodies in one command, seals them with these codes, and tries [`Picky`].
fn rehearse(bodies: &[&str], codes: &[u16], kind: FaultKind, has_time: bool) -> Vec<SigningConcern> {
    let mut world = world(1, Settings::default());
    let records: Vec<_> = bodies.iter().map(|body| submitted(&key(100), body, world.now_ms + 600_000)).collect();
    order(&mut world, records.clone());
    seal(&mut world, 1, codes, &[1]).unwrap();

    let Some(batches) = SigningRehearsal::batches(&world.state) else { return Vec::new() };
    let signed = SignedRecord::of_batch(&batches[0], Order { records, ..Order::default() });
    let policy =
        Picky(Description { reasons: vec!["negative".into(), "unused".into()], ..Description::default() }, kind);
    SigningRehearsal::gather(&world.state, signed).run(&policy, "{}", || has_time)
}

#[test]
fn one_fault_or_a_majority_of_refusals_is_a_concern() {
    let run = |bodies: &[&str], codes: &[u16]| rehearse(bodies, codes, FaultKind::Trap, true);
    assert_eq!(run(&["a", "-b"], &[0, 0]), []);
    let most = SigningConcern::RefusesMost { refused: 2, tried: 3, commonest_reason: "negative".into() };
    assert_eq!(run(&["a", "-b", "-c"], &[0, 0, 0]), [most]);
    assert!(matches!(run(&["a", "!", "c"], &[0, 0, 0])[..], [SigningConcern::Fails { failed: 1, tried: 3, .. }]));

    assert_eq!(run(&["!"], &[1]), [], "nothing was signed");
    assert_eq!(run(&["a", "a", "!", "b"], &[0, 1, 0]), [], "a repeated record does not shift the verdicts");
}

#[test]
fn a_rehearsal_begins_with_the_newest_record_and_says_if_it_has_no_result() {
    let hurried = rehearse(&["a", "b", "-c"], &[0, 0, 0], FaultKind::Trap, false);
    assert!(matches!(hurried[..], [SigningConcern::RefusesMost { tried: 1, .. }]));
    assert!(matches!(rehearse(&["!"], &[0], FaultKind::Deadline, true)[..], [SigningConcern::NoVerdict(_)]));
    assert!(matches!(rehearse(&["!", "a"], &[0, 0], FaultKind::Deadline, true)[..], [SigningConcern::NoVerdict(_)]));

    let empty = SigningRehearsal::gather(&world(1, Settings::default()).state, Vec::new());
    assert_eq!(empty.run(&Picky(Description::default(), FaultKind::Trap), "{}", || true), [SigningConcern::NoRecords]);
}
