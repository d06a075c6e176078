//! Ordering of records, and its fees.

use super::*;

fn with_signature(record: &Record, signature: Option<Signature>) -> Record {
    Record::new(record.author, record.payload.clone(), signature)
}

#[test]
fn a_computed_digest_changes_neither_equality_nor_encoding() {
    let used = record(&key(100), "a");
    let unused = record(&key(100), "a");
    let digest = used.digest();
    assert_eq!(digest, Digest::of(&[&used.author.0[..], b"{}\na"].concat()));
    assert_eq!(used, unused);

    let bytes = minicbor::to_vec(&used).unwrap();
    assert_eq!(bytes, minicbor::to_vec(&unused).unwrap());
    assert_eq!(minicbor::decode::<Record>(&bytes).unwrap().digest(), digest);
    assert_ne!(used, with_signature(&used, None));
}

#[test]
fn a_record_is_ordered_once() {
    let mut world = world(4, Settings::default());
    assert_eq!(order_bodies(&mut world, &["a", "b"]), [ordered_at(1, 1), ordered_at(2, 1)]);

    // Repeated records beside a new one, and a record twice in one command.
    assert_eq!(
        order_bodies(&mut world, &["b", "c", "c", "a"]),
        [ordered_at(2, 1), ordered_at(3, 2), ordered_at(3, 2), ordered_at(1, 1)]
    );

    // A command without a new record creates no batch.
    assert_eq!(order_bodies(&mut world, &["a"]), [ordered_at(1, 1)]);
    assert_eq!((world.state.records.counters.batch, world.state.records.counters.sequence), (2, 3));

    assert_eq!(seal(&mut world, 1, &[0, 1], &[1, 2, 3]), Ok(Reply::Done));
    assert_eq!(order_bodies(&mut world, &["b"]), [ordered_at(2, 1)], "a record of a sealed batch keeps its number too");
}

#[test]
fn refused_records_cost_nothing_and_are_not_stored() {
    let mut world = world(4, Settings::default());
    let now_ms = world.now_ms;
    let author = key(100);
    let long = "x".repeat(crate::base::limits::RECORD_BODY + 1);
    let refused = |reject| OrderResult::Refused(Box::new(reject));
    let latest_ms = now_ms + 24 * 3_600_000;

    let results = order(
        &mut world,
        vec![
            submitted(&author, "late", now_ms),
            submitted(&author, "far", latest_ms + 1),
            submitted(&author, "fine", latest_ms),
        ],
    );
    assert_eq!(results[0], refused(Rejection::Expired { now_ms }));
    assert_eq!(results[1], refused(Rejection::ExpiresTooLate { latest_ms }));
    assert_eq!(results[2], ordered_at(1, 1));

    let results = order(&mut world, vec![submitted(&author, &long, latest_ms), submitted(&author, "late", latest_ms)]);
    assert!(matches!(&results[0], OrderResult::Refused(reject) if matches!(**reject, Rejection::Malformed { .. })));
    assert_eq!(results[1], ordered_at(2, 2));
}

#[test]
fn ordering_needs_a_policy_validators_and_capacity() {
    let refused = |world: &mut World| match order_bodies(world, &["a"]).remove(0) {
        OrderResult::Refused(reject) => *reject,
        OrderResult::At { .. } => panic!("ordered"),
    };

    let mut none = World::create(Settings::default(), &[]);
    assert_eq!(refused(&mut none), Rejection::NoPolicy);
    assert_eq!(refused(&mut world(0, Settings::default())), Rejection::NoValidators);

    let mut full = world(1, Settings { pending_batches: 2, ..Settings::default() });
    assert_eq!(
        (order_bodies(&mut full, &["b"]), order_bodies(&mut full, &["c"])),
        (vec![ordered_at(1, 1)], vec![ordered_at(2, 2)])
    );
    assert!(matches!(refused(&mut full), Rejection::RecordsFull { .. }));
    assert_eq!(seal(&mut full, 2, &[0], &[1]), Ok(Reply::Done), "batches can be sealed in any order");
    assert_eq!(order_bodies(&mut full, &["a"]), [ordered_at(3, 3)]);

    let mut full = world(1, Settings { digests: 2, ..Settings::default() });
    order_bodies(&mut full, &["b", "c"]);
    assert!(matches!(refused(&mut full), Rejection::RecordsFull { .. }));
}

#[test]
fn an_author_pays_the_fee_or_is_refused() {
    let mut world = world(4, Settings::default());
    let author = key(100);
    fund(&mut world, &author, 7);
    let mut meta = world.state.meta();
    (meta.tariff.record_fee, meta.tariff.record_fee_kib) = (2, 3);
    world.restore([RowWrite::Meta(Box::new(meta))]);

    // A record with a fee needs a valid header.
    let expires_ms = world.now_ms + 600_000;
    let with_header = |body: &str| {
        let header = format!(r#"{{"cluster":"{}","expires_ms":{expires_ms}}}"#, cluster());
        let payload = format!("{header}\n{body}").into_bytes();
        let signature = sign(&author, RECORD_TYPE, &payload);
        SubmittedRecord { record: Record::new(id(&author), payload, Some(signature)), forward: 0, expires_ms }
    };

    let paid = |number, fee| OrderResult::At { sequence: number, batch: number, fee: Some(Points(fee)) };
    assert_eq!(order(&mut world, vec![with_header("a")]), [paid(1, 5)]);
    assert_eq!(world.state.ledger.wallets[&id(&author)].balance, Points(2));
    let unpaid = OrderResult::Refused(Box::new(Rejection::Insufficient { needed: Points(5), balance: Points(2) }));
    // An empty body has no fee per KiB.
    assert_eq!(order(&mut world, ["b", "a", ""].map(with_header).into()), [unpaid, paid(1, 5), paid(2, 2)]);
    assert_eq!(world.state.ledger.wallets[&id(&author)].balance, Points(0));
}

#[test]
fn a_forward_covers_only_records_of_its_own_node() {
    let node = key(50);
    let author = key(100);
    let raw = |key: &SigningKey| with_signature(&record(key, "raw"), None);
    let forward = |cluster: ClusterId, records: &[&Record]| {
        let digests = records.iter().map(|record| record.digest()).collect();
        let payload = minicbor::to_vec(ForwardPayload { cluster, nonce: [1; 16], expires_ms: 5, digests }).unwrap();
        Forward { ingress: id(&node), signature: sign(&node, FORWARD_TYPE, &payload), payload }
    };

    let signed = record(&author, "a");
    let own = raw(&node);
    let foreign = raw(&author);
    let both = [&signed, &own];
    let valid = forward(cluster(), &both);
    assert_eq!(valid.check(&cluster(), &both).map(|payload| payload.expires_ms), Ok(5));
    assert_eq!(valid.check(&ClusterId::default(), &both), Err(ForwardError::Cluster));
    assert_eq!(valid.check(&cluster(), &[&signed]), Err(ForwardError::Records));
    assert_eq!(valid.check(&cluster(), &[&own, &signed]), Err(ForwardError::Records));
    assert_eq!(forward(cluster(), &[]).check(&cluster(), &[]), Err(ForwardError::Records));
    assert_eq!(forward(cluster(), &[&foreign]).check(&cluster(), &[&foreign]), Err(ForwardError::Author));

    let stolen = Forward { ingress: id(&author), ..valid.clone() };
    assert_eq!(stolen.check(&cluster(), &both), Err(ForwardError::Signature));
    let changed = with_signature(&signed, Some(sign(&node, RECORD_TYPE, &signed.payload)));
    assert_eq!(forward(cluster(), &[&changed]).check(&cluster(), &[&changed]), Err(ForwardError::Author));
    let malformed = Forward { payload: vec![1], ..valid };
    assert_eq!(malformed.check(&cluster(), &both), Err(ForwardError::Malformed));
}

#[test]
fn records_forged_by_a_leader_are_detected() {
    let mut world = world(1, Settings::default());
    let node = key(50);
    let own = with_signature(&record(&node, "own"), None);
    let other = with_signature(&record(&node, "forged"), None);

    let payload = minicbor::to_vec(ForwardPayload {
        cluster: cluster(),
        nonce: [1; 16],
        expires_ms: 5,
        digests: vec![own.digest()],
    });
    let payload = payload.unwrap();
    let forward = Forward { ingress: id(&node), signature: sign(&node, FORWARD_TYPE, &payload), payload };

    let expires_ms = world.now_ms + 1_000;
    let submitted = |record: Record, forward| SubmittedRecord { record, forward, expires_ms };
    let unsigned = with_signature(&record(&key(100), "a"), Some(Signature([0; 64])));
    let records = vec![
        submitted(own.clone(), 1),
        submitted(record(&key(100), "b"), 0),
        submitted(other.clone(), 1),
        submitted(unsigned.clone(), 1),
    ];

    let unused = Forward { payload: vec![9], ..forward.clone() };
    let order = Order { now_ms: world.now_ms, forwards: vec![unused, forward], records, via: None };
    world.apply(Command::Order(Box::new(order))).reply.unwrap();

    let contents = world.state.records.contents[&1].clone();
    let batch = (*world.state.records.batches[&1]).clone();
    assert_eq!(contents.unproven(&cluster(), &batch).unwrap(), [&other, &unsigned]);
    let unproven = contents.unproven(&ClusterId::default(), &batch).unwrap();
    assert_eq!(unproven.len(), 3, "a forward for another cluster proves nothing");

    let mut shorter = batch.clone();
    let mut reordered = batch;
    shorter.records.pop();
    reordered.records.swap(0, 1);
    for other_batch in [shorter, reordered] {
        assert_eq!(contents.unproven(&cluster(), &other_batch), None);
    }
}

#[test]
fn a_transfer_moves_points_once() {
    let mut world = World::create(Settings::default(), &[]);
    let a = id(&key(1));
    let b = id(&key(2));
    fund(&mut world, &key(1), 10);

    let now_ms = world.now_ms;
    let transfer = |from, sequence, to, amount: u64| Transfer {
        expires_ms: now_ms + 1_000,
        digest: Digest::of(format!("{sequence} {amount}").as_bytes()),
        ..testing::transfer(from, to, sequence, amount, now_ms)
    };
    let mut send = |transfer: Transfer| world.apply(Command::Transfer(transfer)).reply;
    let transferred = |amount, credited, wallet| {
        Ok(Reply::Transferred(Transferred {
            amount: Points(amount),
            credited: Points(credited),
            wallet: Points(wallet),
        }))
    };

    assert_eq!(
        send(transfer(a, 1, b, 1)),
        Err(Rejection::OutOfBounds { what: "amount".into(), min: 2, max: crate::base::limits::POINTS as u64 })
    );
    assert_eq!(send(transfer(a, 1, b, 11)), Err(Rejection::Insufficient { needed: Points(11), balance: Points(10) }));

    // The first credit to a new wallet costs one point. The refused transfers have not used up their sequence.
    assert_eq!(send(transfer(a, 1, b, 4)), transferred(4, 3, 6));
    assert_eq!(send(transfer(a, 1, b, 4)), transferred(4, 3, 6), "a repeated transfer gets the same answer");
    assert_eq!(send(transfer(a, 1, b, 5)), Err(Rejection::SequenceUsed { next: 2, points: Points(4), to: b }));
    assert_eq!(send(transfer(b, 1, a, 4)), Err(Rejection::Insufficient { needed: Points(4), balance: Points(3) }));
    assert_eq!(send(transfer(a, 7, b, 6)), transferred(6, 6, 0));
    assert_eq!(send(transfer(b, 1, b, 9)), transferred(9, 9, 9), "a wallet can pay itself");
    assert_eq!(
        send(transfer(id(&key(9)), 1, b, 1)),
        Err(Rejection::Insufficient { needed: Points(1), balance: Points(0) })
    );

    let late = Transfer { expires_ms: now_ms, ..transfer(b, 2, a, 1) };
    assert_eq!(send(late), Err(Rejection::Expired { now_ms }));
    let latest_ms = now_ms + 24 * 3_600_000;
    let far = Transfer { expires_ms: latest_ms + 1, ..transfer(b, 2, a, 1) };
    assert_eq!(send(far), Err(Rejection::ExpiresTooLate { latest_ms }));
    assert_eq!(world.state.ledger.treasury, Points(-9));
}
