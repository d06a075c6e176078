//! Orders without their records.

use super::*;
use crate::base::cbor::Codec as _;
use crate::records::outline::OrderOutline;

fn order_of(records: &[Record]) -> Order {
    let records =
        (0..).zip(records).map(|(forward, record)| SubmittedRecord { record: record.clone(), forward, expires_ms: 9 });
    let forward = Forward { ingress: id(&key(2)), payload: vec![1, 2], signature: Signature([3; 64]) };
    Order { now_ms: 5, forwards: vec![forward], records: records.collect(), via: Some(id(&key(3))) }
}

#[test]
fn an_outline_and_the_records_give_the_same_order() {
    let [first, second, other] = ["a", "b", "c"].map(|body| record(&key(1), body));
    let unsigned = Record::new(first.author, first.payload.clone(), None);
    let order = order_of(&[first.clone(), second.clone(), unsigned]);

    let outline = OrderOutline::from_cbor(&OrderOutline::of(order.clone()).to_cbor()).unwrap();
    assert_eq!(outline.fill(&[other, second, first]), Some(order));
}

#[test]
fn no_other_record_fills_an_outline() {
    let [first, second] = ["a", "b"].map(|body| record(&key(1), body));
    let outline = OrderOutline::of(order_of(&[first.clone(), second]));

    for other in [record(&key(1), "c"), record(&key(2), "b")] {
        assert_eq!(outline.clone().fill(&[first.clone(), other]), None);
    }
}
