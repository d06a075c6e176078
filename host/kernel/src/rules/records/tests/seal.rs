//! Sealing of batches.

use super::*;
use crate::model::records::Proof;

#[test]
fn only_a_quorum_of_distinct_members_seals() {
    let mut world = world(4, Settings::default());
    order_bodies(&mut world, &["a", "b"]);
    let unsigned = |reply| matches!(reply, Err(Rejection::Unsigned { .. }));
    for signers in [&[][..], &[1, 2], &[1, 1, 2], &[1, 2, 9]] {
        assert!(unsigned(seal(&mut world, 1, &[0, 0], signers)), "{signers:?}");
    }

    // Signatures over other verdicts, a code that the policy does not have, and a missing verdict.
    let mut forged = create_seal(&world, 1, &[0, 0], &[1, 2, 3]);
    forged.codes = vec![0, 1];
    assert!(unsigned(world.apply(Command::Seal(Box::new(forged.clone()))).reply));
    forged.codes = vec![0, 3];
    assert!(unsigned(world.apply(Command::Seal(Box::new(forged.clone()))).reply));
    forged.codes = vec![0];
    assert!(unsigned(world.apply(Command::Seal(Box::new(forged))).reply));

    assert_eq!(seal(&mut world, 1, &[0, POLICY_FAULT], &[4, 2, 1]), Ok(Reply::Done));
    let batch = world.state.records.batches[&1].clone();
    assert_eq!(seal(&mut world, 1, &[0, 0], &[1, 2, 3]), Ok(Reply::Done), "repeating a seal changes nothing");
    assert_eq!(world.state.records.batches[&1], batch);
    assert_eq!(seal(&mut world, 1, &[0, 0], &[]), Ok(Reply::Done));

    let counters = world.state.records.counters;
    assert_eq!((counters.sealed, counters.signed, counters.refused), (1, 1, 1));
    assert!(world.state.records.contents.is_empty(), "bodies are dropped at the seal");

    let certificate = batch.certificate(&world.state.group.cluster).unwrap();
    certificate.check(&world.state.records.validators.keys(), 3).unwrap();
    let proof = batch.proofs(&world.state.group.cluster).unwrap().proof(1).unwrap();
    assert_eq!(proof.verdict, Verdict::Refused("policy_fault".into()));
    assert_eq!(
        (proof.check(batch.records[1].digest), proof.check(batch.records[0].digest)),
        (Ok(()), Err(ProofError::Path))
    );
}

#[test]
fn signatures_of_an_old_set_or_attempt_are_refused() {
    let mut world = world(4, Settings::default());
    order_bodies(&mut world, &["a"]);
    let old = create_seal(&world, 1, &[0], &[1, 2, 3]);
    let root = world.state.attestation(&world.state.records.batches[&1], &[0]).unwrap().root;

    world.operate("", Operation::RemoveValidator(id(&key(4)))).reply.unwrap();
    assert_eq!(world.apply(Command::Seal(Box::new(old))).reply, Err(Rejection::StaleSet { version: 5 }));
    assert_eq!(world.state.quorum(), 3);

    let old = create_seal(&world, 1, &[0], &[1, 2, 3]);
    assert_eq!(
        world.state.attestation(&world.state.records.batches[&1], &[0]).unwrap().root,
        root,
        "the root is the same"
    );
    world.stage("sign-all", true);
    world.operate("", Operation::RetryBatch(1)).reply.unwrap();
    assert_eq!(world.apply(Command::Seal(Box::new(old))).reply, Err(Rejection::StaleAttempt { attempt: 1 }));

    assert_eq!(seal(&mut world, 1, &[0], &[1, 2, 3]), Ok(Reply::Done));
    assert_eq!(world.operate("", Operation::RetryBatch(1)).reply, Err(Rejection::UnknownBatch));
}

#[test]
fn a_batch_keeps_the_policy_under_which_it_was_ordered() {
    let mut world = world(1, Settings::default());
    order_bodies(&mut world, &["a"]);

    world.stage("sign-all", true);
    let activate = Operation::Activate { slot: Slot::Signing, policy: policy("sign-all"), round: None };
    let refused = world.operate("", activate.clone()).reply;
    assert_eq!(refused, Err(Rejection::ValidatorsNotReady { ready: 0, needed: 1 }));

    let readiness = |error| PolicyReadiness { validator: id(&key(1)), policy: policy("sign-all"), error };
    world.apply(Command::PolicyReadiness(readiness(None))).reply.unwrap();
    world.operate("", activate).reply.unwrap();
    for _ in 0..3 {
        world.settle(&SimulatedRound::default());
    }
    assert_eq!(world.state.slot(Slot::Signing).row.active, Some(policy("sign-all")));

    order_bodies(&mut world, &["b"]);
    let policy_of = |batch: u64| world.state.records.batches[&batch].policy;
    assert_eq!((policy_of(1), policy_of(2)), (policy("sign"), policy("sign-all")));

    // The policy stays as long as a batch needs it.
    world.operate("", Operation::Rollback(Slot::Signing)).reply.unwrap();
    for _ in 0..3 {
        world.settle(&SimulatedRound::default());
    }
    assert!(world.state.policies.contains_key(&policy("sign-all")));
    assert_eq!(seal(&mut world, 2, &[0], &[1]), Ok(Reply::Done));

    // A validator that reports that it cannot run the policy is no longer ready.
    world.apply(Command::PolicyReadiness(readiness(Some("out of memory".into())))).reply.unwrap();
    let row = &world.state.policies[&policy("sign-all")];
    assert_eq!((row.ready_validators.len(), row.unready_validators.len()), (0, 1));
}

#[test]
fn digests_are_stored_until_they_expire_and_certificates_for_n_batches() {
    let mut world = world(1, Settings { certificates: 2, ..Settings::default() });
    for (number, body) in (1..).zip(["a", "b", "c", "d"]) {
        order_bodies(&mut world, &[body]);
        seal(&mut world, number, &[0], &[1]).unwrap();
    }
    assert_eq!(
        (world.state.records.batches.len(), world.state.records.index.digests.len()),
        (4, 4),
        "all digests are stored until they expire"
    );

    world.now_ms += 600_000;
    order_bodies(&mut world, &["e"]);
    // The certificates of the last two sealed batches are still stored. The new batch is not sealed yet.
    assert_eq!(world.state.records.batches.keys().copied().collect::<Vec<_>>(), [3, 4, 5]);
    assert!(
        world.state.records.batches[&4].proofs(&world.state.group.cluster).is_none(),
        "its digests have been dropped"
    );
    assert!(world.state.records.batches[&4].certificate(&world.state.group.cluster).is_some());
    assert_eq!(world.state.records.index.digests.len(), 1);
    assert_eq!(order_bodies(&mut world, &["a"]), [ordered_at(6, 6)], "after its expiry it is a new record");
}

/// Changes each byte of the signed payload, the signatures, the path and the record.
#[test]
fn any_changed_byte_is_detected() {
    let mut world = world(4, Settings::default());
    order_bodies(&mut world, &["a", "b", "c"]);
    seal(&mut world, 1, &[0, 2, 0], &[1, 2, 3]).unwrap();
    let batch = world.state.records.batches[&1].clone();
    let proof = batch.proofs(&world.state.group.cluster).unwrap().proof(1).unwrap();
    let set = world.state.records.validators.keys();

    let is_valid = |proof: &Proof, digest, set: &BTreeSet<NodeId>| {
        proof.check(digest).is_ok() && proof.certificate.check(set, 3).is_ok()
    };
    let stored = record(&key(100), "b");
    assert!(is_valid(&proof, stored.digest(), &set));

    let bytes = minicbor::to_vec(&proof).unwrap();
    for at in 0..bytes.len() {
        for bit in [0, 7] {
            let mut changed = bytes.clone();
            changed[at] ^= 1 << bit;
            let Ok(decoded) = minicbor::decode::<Proof>(&changed) else { continue };
            assert!(decoded == proof || !is_valid(&decoded, stored.digest(), &set), "byte {at}, bit {bit}");
        }
    }

    for at in 0..stored.payload.len() {
        let mut payload = stored.payload.clone();
        payload[at] ^= 1;
        let changed = Record::new(stored.author, payload, stored.signature);
        assert!(!is_valid(&proof, changed.digest(), &set) && !changed.is_signed());
    }

    let few = Certificate { signatures: proof.certificate.signatures[..2].to_vec(), ..proof.certificate.clone() };
    assert_eq!(few.check(&set, 3), Err(ProofError::Quorum { signatures: 2, needed: 3 }));
    assert_eq!(
        Certificate { signatures: Vec::new(), ..few }.check(&set, 0),
        Err(ProofError::Quorum { signatures: 0, needed: 1 })
    );
}

#[test]
fn by_default_only_the_latest_expired_batches_stay() {
    let mut world = world(1, Settings::default());
    for number in 1..=260 {
        world.now_ms += 1_000;
        let record = submitted(&key(100), &format!("{number}"), world.now_ms + 1);
        order(&mut world, vec![record]);
        seal(&mut world, number, &[0], &[1]).unwrap();
    }
    assert_eq!(world.state.records.batches.keys().next(), Some(&4));
}
