//! A close names the last payout in the payer's books.

use super::*;
use crate::model::points::PayoutError;

fn close_after(world: &mut World, name: &str, after: Option<&str>) -> Result<bool, Rejection> {
    let request = PayoutRequest { after: after.map(String::from), ..PayoutRequest::new(name, 0) };
    let reply = world.operate("", request.into_operation()).reply?;
    Ok(matches!(reply, Reply::Payout { is_new: true, .. }))
}

fn outdated(later: &[&str]) -> Result<bool, Rejection> {
    let count = later.len() as u32;
    Err(Rejection::Payout(PayoutError::AfterOutdated {
        later: later.iter().map(|name| (*name).into()).collect(),
        count,
    }))
}

#[test]
fn an_old_copy_of_the_state_closes_nothing_until_it_has_the_payers_last_payout() {
    let mut world = with_address();
    let mut old = world.clone();
    assert_eq!(close_after(&mut world, "january", Some("none")), Ok(true));

    old.settle(&SimulatedRound::default());
    let unknown = Err(Rejection::Payout(PayoutError::AfterUnknown("january".into())));
    assert_eq!(close_after(&mut old, "february", Some("january")), unknown);
    assert_eq!(close_after(&mut old, "january", Some("january")), unknown, "the payer takes this for a repeat");
    assert_eq!(close_after(&mut old, "february", None), Err(Rejection::Payout(PayoutError::AfterMissing)));
    assert_eq!(old.state.paid_points(), Points::ZERO);
}

#[test]
fn only_the_last_payout_is_accepted_and_a_repeat_needs_none() {
    let mut world = with_address();
    for (name, after) in [("a", "None"), ("b", "A"), ("c", "b")] {
        assert_eq!(close_after(&mut world, name, Some(after)), Ok(true));
    }

    assert_eq!(close_after(&mut world, "d", Some("none")), outdated(&["a", "b", "c"]));
    assert_eq!(close_after(&mut world, "d", Some("a")), outdated(&["b", "c"]));
    for after in [None, Some("a"), Some("unknown")] {
        assert_eq!(close_after(&mut world, "b", after), Ok(false));
    }
    assert!(matches!(close_after(&mut world, "NONE", Some("c")), Err(Rejection::Malformed { .. })));
}

#[test]
fn a_refusal_names_a_limited_number_of_payouts() {
    let mut world = with_address();
    (0..25).for_each(|number| drop(close(&mut world, &number.to_string())));
    let text = world.state.check_after("1").unwrap_err().to_string();
    assert!(text.contains("23 later payouts: 2, 3, ") && text.contains(", 21 and others;"), "{text}");
}

#[test]
fn at_level_14_a_close_names_nothing_and_a_payout_called_none_stays_usable() {
    let mut world = World::at_level(FeatureLevel(14), Settings::default(), &["flat"]);
    assert_eq!(close_after(&mut world, "a", Some("ignored by the supers of that level")), Ok(true));
    assert_eq!(close_after(&mut world, "none", None), Ok(true));

    world.apply(crate::testing::raise_level(FeatureLevel::NEWEST, world.now_ms)).reply.unwrap();
    assert_eq!(close_after(&mut world, "none", None), Ok(false));
    assert_eq!(close_after(&mut world, "b", Some("none")), Ok(true));
    assert_eq!(close_after(&mut world, "c", Some("none")), outdated(&["b"]));
}
