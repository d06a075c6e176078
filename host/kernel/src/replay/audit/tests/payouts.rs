//! Tests the audit of stored payouts.

use crate::Points;
use crate::model::access::signed::tests::id;
use crate::model::points::{Payout, PayoutAddress, PayoutRequest, PayoutRow};
use crate::replay::audit::{Auditor, Stop};
use crate::rules::points::payout::tests::{close, close_with, rate, return_rows, with_address};

#[test]
fn an_audit_finds_every_change_of_a_stored_payout() {
    let mut world = with_address();
    let (payout, rows) = close(&mut world, "march");
    let auditor = Auditor::new(world.state.clone());
    let found = |rows: &[PayoutRow]| match auditor.compare_payout(&payout, rows) {
        Err(Stop::Difference(found)) => found.subject,
        other => panic!("{other:?}"),
    };
    assert_eq!(auditor.compare_payout(&payout, &rows), Ok(()));

    let row = rows[0].clone();
    let address = PayoutAddress::parse("bank 2").unwrap();
    assert_eq!(found(&[]), "number of rows of the payout march");
    assert_eq!(found(&[PayoutRow { points: Points(21), ..row.clone() }]), "points in the rows of the payout march");
    for changed in [
        PayoutRow { address, ..row.clone() },
        PayoutRow { node: id(2), ..row.clone() },
        PayoutRow { owner: Some(id(2)), ..row.clone() },
        PayoutRow { name: "m".into(), ..row },
    ] {
        assert_eq!(found(&[changed]), "digest of the rows of the payout march");
    }

    let mut stored = world.state.clone();
    stored.ledger.for_test().payouts.insert(1, Payout { name: "may".into(), ..payout });
    let Err(Stop::Difference(found)) = auditor.compare_state(&stored) else { panic!("no difference") };
    assert_eq!(found.subject, "stored state, payouts, field `name`");
}

#[test]
fn an_audit_finds_a_wrong_amount_and_a_return_of_other_points() {
    let mut world = with_address();
    let (_, rows) = close_with(&mut world, PayoutRequest { price: rate("1"), ..PayoutRequest::new("march", 0) });
    return_rows(&mut world, "march", vec![(0, PayoutRow { points: Points(7), ..rows[0].clone() })]).unwrap();
    let (_, later) = close_with(&mut world, PayoutRequest { price: rate("1"), ..PayoutRequest::new("april", 0) });
    return_rows(&mut world, "april", vec![(0, later[0].clone())]).unwrap();

    let auditor = Auditor::new(world.state.clone());
    let found =
        |number: u32, rows: &[PayoutRow]| match auditor.compare_payout(&world.state.ledger.payouts[&number], rows) {
            Err(Stop::Difference(found)) => found.subject,
            other => format!("{other:?}"),
        };

    assert_eq!(found(1, &rows), "returned points of the payout march");
    assert_eq!(found(2, &later), "Ok(())");
    let changed = PayoutRow { points_before: Some(Points(1)), ..later[0].clone() };
    assert_eq!(found(2, &[changed]), "rows with a wrong amount of the payout april");
}
