//! The set of validators: quorum, collectors, and removal of validators.

use super::*;

#[test]
fn a_quorum_stays_within_its_bounds() {
    for n in 1..=64 {
        let quorum = least_quorum(n);
        let faulty = (n - 1) / 3;
        assert!(quorum <= n && 3 * quorum > 2 * n, "{n}");
        assert!(n - faulty >= quorum, "the honest validators of {n} are a quorum");
    }

    let mut world = world(4, Settings { quorum: 4, ..Settings::default() });
    assert_eq!(world.state.quorum(), 4);
    world.operate("", Operation::RemoveValidator(id(&key(4)))).reply.unwrap();
    assert_eq!(world.state.quorum(), 3, "a smaller set lowers the quorum");

    for number in 4..=7 {
        add_validator(&mut world, number).unwrap();
    }
    assert_eq!(world.state.quorum(), 5);
}

#[test]
fn only_equivocation_removes_a_validator() {
    let mut world = world(4, Settings::default());
    let liar = key(2);
    let attestation = |root: &[u8], batch| Attestation {
        cluster: cluster(),
        batch,
        attempt: 0,
        set_version: 4,
        policy: policy("sign"),
        first_sequence: 1,
        count: 1,
        root: Digest::of(root),
    };

    let attested = |attestation: &Attestation| {
        let payload = attestation.payload();
        SignedAttestation { signature: sign(&liar, ATTESTATION_TYPE, &payload), payload }
    };
    let evidence = |first: &Attestation, second: &Attestation| Evidence {
        validator: id(&liar),
        first: attested(first),
        second: attested(second),
        now_ms: START_MS,
    };

    let a = attestation(b"a", 1);
    let b = attestation(b"b", 1);
    let foreign = |root| Attestation { cluster: ClusterId::default(), ..attestation(root, 1) };
    let mut forged = evidence(&a, &b);
    forged.second.payload = attestation(b"c", 1).payload();
    let mut framed = evidence(&a, &b);
    framed.validator = id(&key(3));
    let again = Attestation { set_version: 5, ..a.clone() };

    for invalid in [
        evidence(&a, &a),
        evidence(&a, &again),
        evidence(&a, &attestation(b"b", 2)),
        evidence(&a, &Attestation { attempt: 1, ..b.clone() }),
        evidence(&foreign(b"a"), &foreign(b"b")),
        forged,
        framed,
    ] {
        let reply = world.apply(Command::Evidence(Box::new(invalid))).reply;
        assert!(matches!(reply, Err(Rejection::Unsigned { .. })), "{reply:?}");
    }
    assert_eq!(world.state.records.validators.set.len(), 4);

    world.apply(Command::ValidatorConnected(ValidatorConnected { validator: id(&liar) })).reply.unwrap();
    let proven = Command::Evidence(Box::new(evidence(&a, &Attestation { set_version: 5, ..b })));
    assert_eq!(world.apply(proven.clone()).reply, Ok(Reply::Changed { count: 1 }));
    assert_eq!(world.apply(proven).reply, Err(Rejection::UnknownValidator));
    assert_eq!((world.state.records.validators.version, world.state.records.validators.set.len()), (5, 3));

    // The validator had connected before. If it returns, it may have signed roots that are missing in its table.
    add_validator(&mut world, 2).unwrap();
    assert!(world.state.records.validators.get(&id(&liar)).unwrap().has_connected);
}

#[test]
fn collectors_rotate_and_silent_ones_come_last() {
    let mut world = world(4, Settings { turn_ms: 1_000, handed_out: 2, stuck_turns: 2, ..Settings::default() });
    for body in ["a", "b", "c"] {
        order_bodies(&mut world, &[body]);
    }

    let set: Vec<NodeId> = world.state.records.validators.set.iter().map(|row| row.node).collect();
    let mut collectors = Collectors::default();
    let mut attached: BTreeSet<NodeId> = set.iter().copied().collect();
    let assign = |batch, index: usize| CollectorStep::Assign { batch, validator: set[index] };
    let mut tick = |world: &World, now_ms: u64, attached: &BTreeSet<NodeId>| {
        collectors.tick(now_ms * 1_000, &world.state, &intact(attached))
    };

    // Two batches at a time, each with its own collector.
    assert_eq!(tick(&world, 0, &attached), [assign(1, 1), assign(2, 2)]);
    assert_eq!(tick(&world, 999, &attached), []);

    // A collector is replaced at once if its stream breaks, and after a timeout if it is silent.
    attached.remove(&set[2]);
    assert_eq!(tick(&world, 999, &attached), [assign(2, 3)]);
    assert_eq!(tick(&world, 1_000, &attached), [assign(1, 3)]);
    seal(&mut world, 2, &[0], &[1, 2, 3]).unwrap();
    assert_eq!(tick(&world, 1_001, &attached), [assign(3, 3)]);

    // Validator 1, which is silent, and validator 2, which has no stream, are skipped.
    order_bodies(&mut world, &["d"]);
    seal(&mut world, 3, &[0], &[1, 2, 3]).unwrap();
    assert_eq!(tick(&world, 1_002, &attached), [assign(4, 0)]);

    // Nobody signs: the batch is reported once, after two full rotations.
    let mut stuck = Vec::new();
    for second in 2..20 {
        stuck.extend(
            tick(&world, second * 1_000 + 10, &attached)
                .into_iter()
                .filter(|step| matches!(step, CollectorStep::Stuck { .. })),
        );
    }
    assert_eq!(stuck, [CollectorStep::Stuck { batch: 1, turns: 2 }, CollectorStep::Stuck { batch: 4, turns: 2 }]);

    // With another set the rotation starts again.
    world.operate("", Operation::RemoveValidator(set[3])).reply.unwrap();
    attached.remove(&set[3]);
    let again = tick(&world, 20_000, &attached);
    assert_eq!(again.len(), 2, "{again:?}");
    assert!(tick(&world, 20_001, &BTreeSet::new()).is_empty(), "no validator is connected");
}

#[test]
fn a_silent_collector_returns_after_a_while_or_after_a_seal() {
    let mut world = world(4, Settings { turn_ms: 1_000, handed_out: 1, ..Settings::default() });
    let set: Vec<NodeId> = world.state.records.validators.set.iter().map(|row| row.node).collect();
    let attached: BTreeSet<NodeId> = set.iter().copied().collect();
    let assign = |batch, index: usize| CollectorStep::Assign { batch, validator: set[index] };
    for body in 1..=12 {
        order_bodies(&mut world, &[&body.to_string()]);
    }

    let mut collectors = Collectors::default();
    let mut tick = |world: &World, now_ms: u64| collectors.tick(now_ms * 1_000, &world.state, &intact(&attached));
    let seal_batch = |world: &mut World, batch: u64| seal(world, batch, &[0], &[1, 2, 3]).unwrap();

    // Validator 1 is silent, so validator 2 becomes the collector of batch 1, and later of batch 5 as well.
    assert_eq!(tick(&world, 0), [assign(1, 1)]);
    assert_eq!(tick(&world, 1_000), [assign(1, 2)]);
    for (batch, index) in [(2, 2), (3, 3), (4, 0), (5, 2)] {
        seal_batch(&mut world, batch - 1);
        assert_eq!(tick(&world, 1_000), [assign(batch, index)]);
    }

    // One collector after the other times out. Once all are silent, none is skipped. Batch 5 is then sealed while
    // validator 1 is its collector, so validator 1 is the only one that does not count as silent.
    for (now_ms, index) in [(2_000, 3), (3_000, 0), (4_000, 0), (5_000, 1)] {
        assert_eq!(tick(&world, now_ms), [assign(5, index)]);
    }
    seal_batch(&mut world, 5);
    assert_eq!(tick(&world, 5_000), [assign(6, 1)]);

    // Sixty times `turn_ms` after their own timeouts, first validator 2 and then validator 3 are selected again.
    for (batch, now_ms, index) in [(7, 62_500, 1), (8, 62_500, 1), (9, 62_500, 1), (10, 62_500, 2), (11, 63_500, 3)] {
        seal_batch(&mut world, batch - 1);
        assert_eq!(tick(&world, now_ms), [assign(batch, index)]);
    }
}

#[test]
fn a_key_has_one_role() {
    let mut world = world(1, Settings::default());
    let member = world.join("A");
    world.apply(Command::Join(member.clone())).reply.unwrap();

    let validator = |node| Validator { node, name: String::new(), address: "a:1".into(), has_connected: false };
    let refused = world.operate("", Operation::AddValidator(validator(member.node))).reply;
    assert_eq!(refused, Err(Rejection::WrongRole));
    let refused = world.operate("", Operation::AddValidator(validator(crate::transcripts::world::node("super")))).reply;
    assert_eq!(refused, Err(Rejection::WrongRole));

    let mut join = member;
    join.node = id(&key(1));
    assert_eq!(world.apply(Command::Join(join)).reply, Err(Rejection::WrongRole));
}
