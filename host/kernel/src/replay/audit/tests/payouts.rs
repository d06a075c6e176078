//! Tests the audit of stored payouts.

use crate::Points;
use crate::points::address::PayoutAddress;
use crate::points::payout::tests::{close, with_address};
use crate::points::payout::{Payout, PayoutRow};
use crate::replay::audit::{Auditor, Stop};
use crate::signed::tests::id;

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
    let (row, address) = (rows[0].clone(), PayoutAddress::parse("bank 2").unwrap());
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
    stored.payouts.insert(1, Payout { name: "may".into(), ..payout });
    let Err(Stop::Difference(found)) = auditor.compare_state(&stored) else { panic!("no difference") };
    assert_eq!(found.subject, "stored state, payouts, field `name`");
}
