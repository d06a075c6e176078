//! Payouts with real keys. The transcripts in `transcripts/payouts` show who is paid.

use std::collections::BTreeSet;
use std::convert::Infallible;

use super::last_paid::{AddressChange, Search};
use super::*;
use crate::base::envelope::{KEY_REPLACEMENT_TYPE, OWNER_TYPE, PAYOUT_ADDRESS_TYPE};
use crate::base::limits::PAYOUT_WAIT_DAYS;
use crate::model::access::signed::tests::{id, signed};
use crate::model::access::{OperatorRole, ProofError};
use crate::model::members::{KeyError, OwnerAction, OwnerRequest};
use crate::model::points::{Basis, Decimals, PayoutAddress, PayoutRequest, Price, Share};
use crate::rules::points::statement::StatementTree;
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, Genesis, Leave, NodeId, Operation, Reply, Restore, Settings, Super};

mod after;
mod books;
mod year;

const OWNER: u8 = 50;

fn address_request(world: &World, signer: u8, sequence: u64, address: &str) -> Command {
    let fields = format!(r#""node":"{}","sequence":{sequence},"address":"{address}""#, id(1));
    signed(&world.state, PAYOUT_ADDRESS_TYPE, &[signer], &fields).unwrap()
}

fn set_address(world: &mut World, signer: u8, sequence: u64, address: &str) -> Result<Reply, Rejection> {
    world.apply(address_request(world, signer, sequence, address)).reply
}

fn set_owner(world: &mut World, signer: u8, sequence: u64, owner: u8) {
    let fields = format!(r#""node":"{}","sequence":{sequence},"owner":"{}""#, id(1), id(owner));
    world.submit(OWNER_TYPE, &[signer, owner], &fields).unwrap();
}

fn address(world: &World) -> Option<&str> {
    world.state.members[&id(1)].payout_address().map(PayoutAddress::as_str)
}

pub(crate) fn close(world: &mut World, name: &str) -> (Payout, Vec<PayoutRow>) {
    close_with(world, PayoutRequest::new(name, 0))
}

pub(crate) fn close_with(world: &mut World, request: PayoutRequest) -> (Payout, Vec<PayoutRow>) {
    let reply = world.operate("", world.state.assume_same_books(request).into_operation()).reply;
    let Ok(Reply::Payout { payout, .. }) = reply else { panic!("{reply:?}") };
    let rows = world.stored_rows.payout_rows[&payout.number].to_vec();
    (*payout, rows)
}

/// The terms with the digest of their preview.
pub(crate) fn previewed(state: &State, terms: PayoutRequest) -> PayoutRequest {
    let terms = state.assume_same_books(terms);
    let Ok(PayoutPlan::New(_, rows)) = state.plan_payout(&terms) else { return terms };
    PayoutRequest { digest: state.payout_digest(terms.until.as_ref(), &rows), ..terms }
}

impl World {
    /// The rows that some keys have in a payout, as the store finds them.
    fn rows_of(&self, payout: &Payout, keys: &BTreeSet<NodeId>) -> Result<Vec<(usize, PayoutRow)>, Infallible> {
        let rows = self.stored_rows.payout_rows[&payout.number].iter().cloned().enumerate();
        Ok(rows.filter(|(_, row)| keys.contains(&row.node) || row.owner.is_some_and(|it| keys.contains(&it))).collect())
    }

    /// The addresses that a preview with these rows marks.
    fn address_changes(&self, rows: &[PayoutRow]) -> Vec<AddressChange> {
        let Some(search) = Search::new(&self.state, rows) else { return Vec::new() };
        search.run(rows, |payout, keys| self.rows_of(payout, keys)).unwrap()
    }
}

/// Returns these rows of a payout, and tells whether points moved.
pub(crate) fn return_rows(world: &mut World, name: &str, rows: Vec<(u32, PayoutRow)>) -> Result<bool, Rejection> {
    let reply = world.operate("", Operation::ReturnPayout { name: name.into(), rows }).reply?;
    Ok(matches!(reply, Reply::Payout { is_new: true, .. }))
}

/// A rate in a currency with two decimals.
pub(crate) fn rate(text: &str) -> Option<Price> {
    Some(Price::new(Basis::Rate, text, Decimals::new(2)).unwrap())
}

/// The members 1 and 2 with 20 points each, of which the first has an address.
pub(crate) fn with_address() -> World {
    let mut world = World::with_keys(&[1, 2]);
    set_address(&mut world, 1, 1, "bank 1").unwrap();
    world
}

#[test]
fn an_owner_key_ends_what_the_thief_of_the_nodes_key_has_set() {
    let mut world = World::with_keys(&[1]);
    set_address(&mut world, 1, 1, "thief").unwrap();
    let prepared = address_request(&world, 1, 9, "thief");
    set_owner(&mut world, 1, 2, OWNER);
    assert_eq!(world.apply(prepared).reply, Err(Rejection::Key(KeyError::WrongSigner(id(OWNER)))));
    let (payout, rows) = close(&mut world, "march");
    assert_eq!((rows, payout.without_address), (vec![], Share { members: 1, points: Points(20) }));

    set_address(&mut world, OWNER, 1, "owner").unwrap();
    assert_eq!(set_address(&mut world, 9, 2, "stranger"), Err(Rejection::Key(KeyError::WrongSigner(id(OWNER)))));
    assert_eq!(address(&world), Some("owner"));
}

#[test]
fn a_new_owner_clears_the_address_and_a_new_key_keeps_it() {
    let mut world = World::with_keys(&[1]);
    set_owner(&mut world, 1, 1, OWNER);
    set_address(&mut world, OWNER, 1, "seller").unwrap();
    set_owner(&mut world, OWNER, 2, 51);
    assert_eq!(address(&world), None);

    set_address(&mut world, 51, 3, "buyer").unwrap();
    set_owner(&mut world, OWNER, 2, 51);
    assert_eq!(address(&world), Some("buyer"), "a replay of the sale clears nothing");

    let fields = format!(r#""node":"{}","sequence":4,"new_key":"{}""#, id(1), id(4));
    world.submit(KEY_REPLACEMENT_TYPE, &[51, 4], &fields).unwrap();
    world.settle(&SimulatedRound::default());
    let address = PayoutAddress::parse("buyer").unwrap();
    let row = PayoutRow {
        node: id(4),
        name: "n".into(),
        owner: Some(id(51)),
        address,
        points: Points(30),
        points_before: None,
    };
    assert_eq!(close(&mut world, "march").1, [row]);
}

#[test]
fn an_address_does_not_change_by_a_replayed_reordered_expired_or_forged_request() {
    let mut world = World::with_keys(&[1]);
    let [first, skipped, third, late] = [1, 2, 3, 4].map(|n| address_request(&world, 1, n, &format!("bank {n}")));
    let Command::Owner(request) = late.clone() else { panic!("another command") };
    let action = OwnerAction::SetPayoutAddress { address: Some("super".into()) };
    let forged = Command::Owner(Box::new(OwnerRequest { action, ..*request }));

    world.apply(first.clone()).reply.unwrap();
    world.apply(third).reply.unwrap();
    assert_eq!(world.apply(forged).reply, Err(Rejection::Forged));
    assert_eq!(world.apply(skipped).reply, Err(Rejection::StaleSequence { next: 4 }));
    assert!(world.apply(first).events.is_empty());

    world.now_ms += 3_600_000;
    world.settle(&SimulatedRound::default());
    assert!(matches!(world.apply(late).reply, Err(Rejection::Expired { .. })));
    assert_eq!(address(&world), Some("bank 3"));
}

#[test]
fn only_an_explicit_null_clears_the_address() {
    let mut world = with_address();
    assert!(matches!(signed(&world.state, PAYOUT_ADDRESS_TYPE, &[1], r#""sequence":2"#), Err(ProofError::Payload(_))));
    assert!(matches!(set_address(&mut world, 1, 2, ""), Err(Rejection::Malformed { .. })));
    world.submit(PAYOUT_ADDRESS_TYPE, &[1], r#""sequence":2,"address":null"#).unwrap();
    assert_eq!(address(&world), None);
}

#[test]
fn a_preview_shows_what_an_admin_then_closes() {
    let mut world = with_address();
    let request = world.state.assume_same_books(PayoutRequest::new("march", 0));
    let Ok(PayoutPlan::New(planned, planned_rows)) = world.state.plan_payout(&request) else { panic!("no plan") };
    let (payout, rows) = close(&mut world, "march");
    assert_eq!((&Payout { index: payout.index, ..planned }, planned_rows), (&payout, rows));
    assert_eq!(world.state.plan_payout(&PayoutRequest::new("march", 7)), Ok(PayoutPlan::Closed(payout)));
    assert_eq!(world.state.role_for(&Operation::ClosePayout { name: "april".into(), minimum: 0 }), OperatorRole::Admin);
}

#[test]
fn a_name_stays_closed_after_a_restart_and_a_restore() {
    let mut world = with_address();
    let first = close(&mut world, "march");
    world.settle(&SimulatedRound::default());
    world.restore([]);
    assert_eq!(close(&mut world, "march"), first);

    let founder = Super { node: node("new"), name: "new".into(), address: "b:1".into() };
    let restore = Restore { genesis: Genesis([9; 16]), founder, now_ms: world.now_ms, level: FeatureLevel::NEWEST };
    world.apply(Command::Restore(Box::new(restore))).reply.unwrap();
    assert_eq!(close(&mut world, "march"), first);

    world.operate("", Operation::ConfirmRestore).reply.unwrap();
    assert_eq!((close(&mut world, "april").0.paid.points, world.state.paid_points()), (Points(10), Points(30)));
}

#[test]
fn a_statement_counts_paid_points_as_claimed() {
    let mut world = with_address();
    close(&mut world, "march");
    world.settle(&SimulatedRound::default());
    let tree = StatementTree::of(&world.state);
    let proof = tree.proof(&id(1)).unwrap();
    assert!(tree.statement.covers(&proof));
    assert_eq!([proof.holding.earned, proof.holding.claimed, proof.holding.wallet], [10, 20, 0].map(Points));
}

#[test]
fn the_digest_of_rows_has_the_documented_form() {
    let address = PayoutAddress::parse("ab").unwrap();
    let row = PayoutRow {
        node: NodeId([1; 32]),
        name: "c".into(),
        owner: None,
        address,
        points: Points(258),
        points_before: None,
    };
    let bytes = [&[1; 32][..], &[0; 32], &[0, 0, 0, 0, 0, 0, 1, 2], b"\0\0\0\x02ab\0\0\0\x01c"].concat();
    assert_eq!(rows_digest([&row, &row]), Digest::of(&bytes.repeat(2)));
}

#[test]
fn at_level_5_an_absent_member_does_not_wait_for_a_payout_for_ever() {
    let settings = Settings { interval_ms: 3_600_000, forget_days: 1, ..Settings::default() };
    let mut world = World::at_level(FeatureLevel::FIVE, settings, &["flat"]);
    world.apply(Command::Join(world.join("A")));
    world.apply(world.owner_request(node("A"), OwnerAction::SetPayoutAddress { address: Some("bank".into()) }));
    (0..2).for_each(|_| drop(world.settle(&SimulatedRound::default())));
    world.apply(Command::Leave(Leave { node: node("A"), now_ms: world.now_ms }));

    let mut hours = 0;
    while !world.state.members.is_empty() && hours < 9_999 {
        world.now_ms += 3_600_000;
        world.apply_quickly(Command::Settle(Box::new(world.settlement(&SimulatedRound::default()))));
        hours += 1;
    }
    assert_eq!(hours / 24, PAYOUT_WAIT_DAYS);
    assert!(world.state.ledger.wallets[&node("A")].balance > Points::ZERO);
}
