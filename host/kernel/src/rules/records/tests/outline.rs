//! Orders without their records.

use super::*;
use crate::base::cbor::Codec as _;
use crate::rules::records::outline::OrderOutline;

fn order_of(records: &[Record]) -> Order {
    let records =
        (0..).zip(records).map(|(forward, record)| SubmittedRecord { record: record.clone(), forward, expires_ms: 9 });
    let forward = Forward { ingress: id(&key(2)), payload: vec![1, 2], signature: Signature([3; 64]) };
    Order { now_ms: 5, forwards: vec![forward], records: records.collect(), via: Some(id(&key(3))) }
}

#[test]
fn an_outline_and_the_records_give_the_same_order() {
    let unsigned = Record::new(id(&key(2)), b"{}\nb".to_vec(), None);
    let records = vec![record(&key(1), "a"), unsigned];
    let order = order_of(&records);

    let outline = OrderOutline::from_cbor(&OrderOutline::of(order.clone()).to_cbor()).unwrap();
    assert_eq!(outline.fill(records), Some(order));
}

#[test]
fn no_other_records_fill_an_outline() {
    let [first, second] = ["a", "b"].map(|body| record(&key(1), body));
    let outline = OrderOutline::of(order_of(&[first.clone(), second.clone()]));

    let other_author = Record::new(id(&key(2)), second.payload.clone(), second.signature);
    let other_payload = Record::new(second.author, first.payload.clone(), second.signature);
    let other_signature = Record::new(second.author, second.payload.clone(), first.signature);
    for other in [other_author, other_payload, other_signature] {
        assert_eq!(outline.clone().fill(vec![first.clone(), other]), None);
    }
    assert_eq!(outline.fill(vec![second, first]), None);
}

#[test]
fn an_outline_cannot_multiply_a_stored_record() {
    let stored = record(&key(1), "a");
    let outline = OrderOutline::of(order_of(&[stored.clone(), stored.clone()]));
    assert_eq!(outline.fill(vec![stored]), None);
}
