//! One test for each rule of prices, cut-offs, previews, returns and leavers.

use super::*;
use crate::model::members::Terms;
use crate::model::points::{AmountError, CutOff, PayoutError};
use crate::{Amount, Compensation, RoundId, SettingChange, testing};

const ETHEREUM: &str = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed";

/// Members with 20 points each, and with these addresses unless they are empty. A round takes an hour. The table of members
/// has four rows for each `guardrails.rows_factor`.
fn network(rows_factor: u64, members: &[(&str, &str)]) -> World {
    network_at(FeatureLevel::NEWEST, rows_factor, members)
}

fn network_at(level: FeatureLevel, rows_factor: u64, members: &[(&str, &str)]) -> World {
    let settings = Settings { interval_ms: 3_600_000, forget_days: 1, members: 4, rows_factor, ..Settings::default() };
    let mut world = World::at_level(level, settings, &["flat"]);
    for (name, address) in members {
        world.apply(Command::Join(world.join(name))).reply.unwrap();
        if !address.is_empty() {
            give_address(&mut world, name, address).unwrap();
        }
    }
    rounds(&mut world, 3);
    world
}

fn give_address(world: &mut World, name: &str, address: &str) -> Result<Reply, Rejection> {
    let action = OwnerAction::SetPayoutAddress { address: Some(address.into()) };
    world.apply(world.owner_request(node(name), action)).reply
}

fn rounds(world: &mut World, count: u64) {
    for _ in 0..count {
        world.now_ms += 3_600_000;
        let settle = world.settlement(&SimulatedRound::default());
        world.apply_quickly(Command::Settle(Box::new(settle))).reply.unwrap();
    }
}

fn leave(world: &mut World, name: &str) {
    world.apply(Command::Leave(Leave { node: node(name), now_ms: world.now_ms })).reply.unwrap();
}

fn compensate(world: &mut World, name: &str, points: i64) {
    let line = Compensation { node: node(name), points: Points(points), round: RoundId(1), reason: String::new() };
    world.operate("", Operation::Compensate(vec![line])).reply.unwrap();
}

fn paid(rows: &[PayoutRow]) -> Vec<(&str, i64)> {
    rows.iter().map(|row| (row.name.as_str(), row.points.0)).collect()
}

fn earned(world: &World, name: &str) -> Option<i64> {
    world.state.members.get(&node(name)).map(|member| member.hot.earned.0)
}

fn refusal(world: &mut World, request: PayoutRequest) -> PayoutError {
    let reply = world.operate("", world.state.assume_same_books(request).into_operation()).reply;
    let Err(Rejection::Payout(error)) = reply else { panic!("{reply:?}") };
    error
}

#[test]
fn the_minimum_applies_per_address_and_not_to_a_member_that_left() {
    let mut world = network(9, &[("A", "shared"), ("B", "shared"), ("C", "c"), ("D", "d")]);
    leave(&mut world, "D");
    rounds(&mut world, 1);
    let (payout, rows) = close_with(&mut world, PayoutRequest::new("march", 60));
    assert_eq!(paid(&rows), [("a", 30), ("b", 30), ("d", 30)]);
    assert_eq!(payout.below_minimum, Share { members: 1, points: Points(30) });
}

#[test]
fn an_address_whose_amount_is_rounded_to_0_keeps_its_points() {
    let members = [("A", "shared"), ("B", "shared"), ("C", "c"), ("D", "d")];
    // 40 points are worth one cent.
    let terms = |name| PayoutRequest { price: rate("0.00025"), ..PayoutRequest::new(name, 0) };
    let mut world = network(9, &members);
    leave(&mut world, "D");
    let (payout, rows) = close_with(&mut world, terms("march"));
    assert_eq!(paid(&rows), [("a", 20), ("b", 20)]);
    assert_eq!((payout.below_minimum, earned(&world, "D")), (Share { members: 2, points: Points(40) }, Some(20)));

    rounds(&mut world, 2);
    assert!(paid(&close_with(&mut world, terms("april")).1).contains(&("c", 40)));

    let mut earlier = network_at(FeatureLevel(14), 9, &members);
    assert_eq!(close_with(&mut earlier, terms("march")).1.len(), 4);
}

/// A budget in a currency without decimals.
fn budget(text: &str) -> Option<Price> {
    Some(Price::new(Basis::Budget, text, Decimals::new(0)).unwrap())
}

#[test]
fn an_address_whose_share_of_a_budget_is_0_keeps_its_points() {
    let members = [("A", "shared"), ("B", "shared"), ("C", "c"), ("D", "d")];
    let close_at = |level, tokens, minimum| {
        let terms = PayoutRequest { price: budget(tokens), ..PayoutRequest::new("march", minimum) };
        let (payout, rows) = close_with(&mut network_at(level, 9, &members), terms);
        (rows.len(), payout.below_minimum.points.0, payout.amount_text(&rows).unwrap())
    };

    assert_eq!(close_at(FeatureLevel::NEWEST, "4", 0), (4, 0, "4".into()));
    assert_eq!(close_at(FeatureLevel::NEWEST, "3", 0), (2, 40, "3".into()), "the others share the whole budget");
    assert_eq!(close_at(FeatureLevel::NEWEST, "1", 0), (0, 80, "0".into()));
    assert_eq!(close_at(FeatureLevel::NEWEST, "1", 40), (2, 40, "1".into()), "points below the minimum have no share");
    assert_eq!(close_at(FeatureLevel(14), "1", 0), (4, 0, "0".into()));
}

#[test]
fn before_the_first_payout_points_wait_until_the_table_of_members_fills() {
    for (rows_factor, expected) in [(9, [Some(20), Some(30)]), (1, [None, None])] {
        let mut world = network(rows_factor, &[("A", ""), ("B", ""), ("C", ""), ("D", "")]);
        world.apply(world.owner_request(node("A"), OwnerAction::Retire { reason: String::new() })).reply.unwrap();
        leave(&mut world, "B");

        rounds(&mut world, 24 * PAYOUT_WAIT_DAYS);
        assert_eq!(["A", "B"].map(|name| earned(&world, name)), [Some(20), Some(30)]);
        rounds(&mut world, 3);
        assert_eq!(["A", "B"].map(|name| earned(&world, name)), expected);
    }
}

#[test]
fn points_that_are_worth_nothing_wait_until_the_table_of_members_fills() {
    let cases = [(9, rate("0.00001"), Some(30)), (1, rate("0.00001"), None), (1, budget("1"), None)];
    for (rows_factor, price, expected) in cases {
        let mut world = network(rows_factor, &[("A", "a"), ("B", "b"), ("C", "c")]);
        leave(&mut world, "A");
        rounds(&mut world, 2);
        close_with(&mut world, PayoutRequest { price, ..PayoutRequest::new("march", 0) });

        rounds(&mut world, 24 * (PAYOUT_WAIT_DAYS - 1));
        assert_eq!(earned(&world, "A"), Some(30));
        rounds(&mut world, 24 * 3);
        assert_eq!(earned(&world, "A"), expected);
    }
}

#[test]
fn the_amounts_of_rows_add_up_to_the_transfer_to_their_address() {
    let mut world = network(9, &[("A", "shared"), ("B", "b"), ("C", "shared")]);
    let price = Some(Price::new(Basis::Budget, "1", Decimals::new(1)).unwrap());
    let (payout, rows) = close_with(&mut world, PayoutRequest { price, ..PayoutRequest::new("march", 0) });
    assert_eq!(rows.iter().map(|row| payout.amount_of(row).unwrap()).collect::<Vec<_>>(), [3, 3, 3]);
    rounds(&mut world, 1);
    let (payout, rows) =
        close_with(&mut world, PayoutRequest { price: rate("0.0015"), ..PayoutRequest::new("may", 0) });
    assert_eq!(rows.iter().map(|row| payout.amount_of(row).unwrap()).collect::<Vec<_>>(), [1, 1, 2]);

    let price = rate("1").map(|price| Price { value: "1,5".into(), ..price });
    let request = PayoutRequest { price, ..PayoutRequest::new("june", 0) };
    assert_eq!(refusal(&mut world, request), PayoutError::Price(AmountError::Malformed));
}

#[test]
fn a_cut_off_pays_at_most_its_limits_and_the_balances() {
    let mut world = network(9, &[("A", "a"), ("B", "b"), ("C", "c")]);
    let limits =
        [("B", 99), ("A", 5)].map(|(name, points)| (world.state.members[&node(name)].profile.number, Points(points)));
    let now_ms = world.now_ms;
    let request =
        |name, time_ms| PayoutRequest { until: Some(CutOff::new(time_ms, 0, limits)), ..PayoutRequest::new(name, 0) };

    assert_eq!(refusal(&mut world, request("march", now_ms + 1)), PayoutError::FutureCutOff { now_ms });
    let (payout, rows) = close_with(&mut world, request("march", now_ms));
    assert_eq!((paid(&rows), payout.until_ms), (vec![("a", 5), ("b", 20)], Some(now_ms)));
    assert_eq!(refusal(&mut world, request("twin", now_ms)), PayoutError::Changed, "the limits are used up");
}

#[test]
fn a_close_is_refused_if_more_than_rounds_happened_since_its_preview() {
    let mut world = network(9, &[("A", "a"), ("B", ""), ("C", "c")]);
    let preview = |world: &World| previewed(&world.state, PayoutRequest::new("may", 0));
    let changes: [fn(&mut World); 6] = [
        |world| drop(give_address(world, "A", "thief")),
        |world| drop(give_address(world, "B", "b")),
        |world| compensate(world, "A", 1_000_000),
        |world| drop(world.operate("", Operation::Expel(node("C")))),
        |world| drop(close(world, "march")),
        |world| {
            let row = world.stored_rows.payout_rows[&1][1].clone();
            return_rows(world, "march", vec![(1, row)]).unwrap();
        },
    ];

    for change in changes {
        let request = preview(&world);
        change(&mut world);
        assert_eq!(refusal(&mut world, request), PayoutError::Changed);
    }

    let request = preview(&world);
    rounds(&mut world, 1);
    let first = close_with(&mut world, request.clone());
    assert_eq!(paid(&first.1), [("a", 10), ("b", 30)]);
    assert_eq!(close_with(&mut world, request), first, "a retry gets the first answer");
}

#[test]
fn at_level_6_any_compensation_outdates_a_preview_with_a_cut_off() {
    let mut world = network_at(FeatureLevel::SIX, 9, &[("A", "a"), ("B", "")]);
    let limits = world.state.members.values().map(|member| (member.profile.number, member.hot.earned));
    let until = Some(CutOff::new(world.now_ms, 0, limits));
    let request = previewed(&world.state, PayoutRequest { until, ..PayoutRequest::new("may", 0) });
    assert_eq!(paid(&close_with(&mut world.clone(), request.clone()).1), [("a", 20)]);
    compensate(&mut world, "B", 100);
    assert_eq!(refusal(&mut world, request), PayoutError::Changed);
}

#[test]
fn with_a_cut_off_a_close_is_refused_only_if_its_rows_differ_from_the_preview() {
    let mut world = network(9, &[("A", "a"), ("B", "b")]);
    compensate(&mut world, "A", 100);
    let limits = world.state.members.values().map(|member| (member.profile.number, member.hot.earned));
    let until = Some(CutOff::new(world.now_ms, 0, limits));
    let request = previewed(&world.state, PayoutRequest { until, ..PayoutRequest::new("may", 50) });

    compensate(&mut world, "B", 100);
    assert_eq!(paid(&close_with(&mut world.clone(), request.clone()).1), [("a", 120)]);

    leave(&mut world, "B");
    rounds(&mut world, 1);
    assert_eq!(refusal(&mut world, request), PayoutError::Changed, "a member that left is paid below the minimum");
}

#[test]
fn a_preview_marks_new_and_changed_addresses() {
    let mut world = network(9, &[("A", "a"), ("B", "b"), ("C", "")]);
    let (_, last) = close(&mut world, "march");
    give_address(&mut world, "B", "other").unwrap();
    give_address(&mut world, "C", "c").unwrap();
    rounds(&mut world, 1);

    let Ok(PayoutPlan::New(_, rows)) =
        world.state.plan_payout(&world.state.assume_same_books(PayoutRequest::new("april", 0)))
    else {
        panic!()
    };
    let changes = [(1, Some(last[1].address.clone())), (2, None)];
    let changes = changes.map(|(position, before)| AddressChange { position, before });
    assert_eq!(world.address_changes(&rows), changes);
}

#[test]
fn a_row_returns_once_and_is_neither_income_nor_a_claim() {
    let mut world = network(9, &[("A", "a"), ("B", "b")]);
    world.apply(Command::Claim(testing::claim(node("B"), 1, Amount::Exactly(5), world.now_ms))).reply.unwrap();
    let (_, rows) = close(&mut world, "march");
    let totals = |world: &World| {
        let member = &world.state.members[&node("B")];
        [member.hot.earned, member.claimed(), member.paid_out(), world.state.paid_points(), world.state.ledger.issued]
    };
    assert_eq!(totals(&world), [0, 5, 15, 35, 40].map(Points));

    let row = |position: u32, points| (position, PayoutRow { points: Points(points), ..rows[1].clone() });
    for wrong in [vec![row(2, 15)], vec![row(1, 36)], vec![row(1, -1)], vec![row(1, 15), row(1, 15)]] {
        assert_eq!(return_rows(&mut world, "march", wrong), Err(Rejection::Payout(PayoutError::WrongRows)));
    }
    assert_eq!(return_rows(&mut world, "may", vec![row(1, 15)]), Err(Rejection::Payout(PayoutError::Unknown)));

    for moves in [true, false] {
        assert_eq!(return_rows(&mut world, "march", vec![row(1, 15)]), Ok(moves));
        assert_eq!(totals(&world), [15, 5, 0, 20, 40].map(Points));
    }
    assert_eq!(paid(&close(&mut world, "april").1), [("b", 15)]);
}

#[test]
fn a_return_finds_a_member_that_retired_and_was_removed() {
    let mut world = network(9, &[("A", "closed account")]);
    world.apply(world.owner_request(node("A"), OwnerAction::Retire { reason: String::new() })).reply.unwrap();
    let (_, rows) = close(&mut world, "march");
    rounds(&mut world, 30);
    assert_eq!(earned(&world, "A"), None);

    return_rows(&mut world, "march", vec![(0, rows[0].clone())]).unwrap();
    assert_eq!(world.apply(Command::Join(world.join("A"))).reply, Err(Rejection::Retired));

    give_address(&mut world, "A", "new account").unwrap();
    rounds(&mut world, 30);
    let (_, rows) = close(&mut world, "april");
    assert_eq!((paid(&rows), rows[0].address.as_str()), (vec![("a", 20)], "new account"));
}

#[test]
fn points_wait_for_an_address_or_an_admission_until_the_table_of_members_fills() {
    for (rows_factor, without_address) in [(9, Some(20)), (1, None)] {
        let mut world = network(rows_factor, &[("A", ""), ("B", "b"), ("C", "")]);
        world.operate("", Operation::Expel(node("B"))).reply.unwrap();
        close(&mut world, "march");
        world.apply(world.owner_request(node("A"), OwnerAction::Retire { reason: String::new() })).reply.unwrap();
        rounds(&mut world, 24 * PAYOUT_WAIT_DAYS);

        for name in ["A", "B"] {
            let reply = world.operate("", Operation::RemoveMember(node(name))).reply;
            assert!(matches!(reply, Err(Rejection::NotRemovable { why }) if why.contains("wait for a payout")));
        }

        rounds(&mut world, 3);
        assert_eq!((earned(&world, "A"), earned(&world, "B")), (without_address, Some(30)));
    }
}

#[test]
fn an_admission_releases_the_points_of_an_expelled_member_that_has_retired() {
    let mut world = network(9, &[("A", "a")]);
    world.operate("", Operation::Expel(node("A"))).reply.unwrap();
    world.apply(world.owner_request(node("A"), OwnerAction::Retire { reason: String::new() })).reply.unwrap();
    assert_eq!(close(&mut world, "march").0.expelled.points, Points(20));
    world.operate("", Operation::Admit { node: node("A"), terms: Terms::default() }).reply.unwrap();
    assert_eq!(paid(&close(&mut world, "april").1), [("a", 20)]);
    assert_eq!(world.apply(Command::Join(world.join("A"))).reply, Err(Rejection::Retired));
}

#[test]
fn a_network_that_needs_ethereum_neither_accepts_nor_pays_another_address() {
    let mut world = network(9, &[("A", "bank"), ("B", ETHEREUM)]);
    let change = SettingChange { key: "payouts.addresses".into(), value: "ethereum".into() };
    world.operate("", Operation::ChangeSettings(vec![change])).reply.unwrap();
    rounds(&mut world, 2);

    for text in ["ADDRESS", "0x5aAe…eAed", &format!("eth:{ETHEREUM}"), &format!("<{ETHEREUM}>")] {
        assert!(matches!(give_address(&mut world, "A", text), Err(Rejection::Malformed { .. })), "{text}");
    }
    let (payout, rows) = close(&mut world, "march");
    assert_eq!((paid(&rows), payout.without_address.members), (vec![("b", 40)], 1));
}
