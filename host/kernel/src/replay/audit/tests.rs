//! Tests re-execution with honest leaders and with leaders that lie.

use ed25519_dalek::Signer as _;

use super::*;
use crate::base::envelope::{CLAIM_TYPE, STATEMENT_TYPE, pae};
use crate::model::access::signed::tests::{id, signed};
use crate::model::command::*;
use crate::model::points::{SealStatement, SignedStatement};
use crate::model::policies::interface::presence;
use crate::model::policies::{Fault, FaultKind};
use crate::model::records::Validator;
use crate::model::rounds::{OpenRound, PartialReport, Report, SeatRow, cause};
use crate::observe::rounds::fixture::{key, partial_from, row, sign};
use crate::observe::rounds::leader::MergeInput;
use crate::rules::points::statement::StatementStates;
use crate::rules::rounds::calls::DecisionInputs;
use crate::testing::{self, NativePolicy, PolicyUpload};
use crate::transcripts::world::node;
use crate::{Genesis, ProtocolVersion, Settings, Signature, Standing};
use cluster::{Available, Cluster, signed_by, validator};

mod cluster;
mod listed;
mod payouts;
mod verdicts;

fn difference<T: fmt::Debug>(result: Result<T, Stop>) -> Difference {
    let Err(Stop::Difference(difference)) = result else { panic!("no difference: {result:?}") };
    *difference
}

fn columns<T>(decision: &mut SlotDecision<T>) -> &mut T {
    let Answer::Columns(columns) = &mut decision.answer else { panic!("the policy did not decide") };
    columns
}

#[test]
fn an_honest_cluster_has_no_difference_from_any_starting_point_before_or_after_an_upgrade() {
    let mut cluster = Cluster::at_level(FeatureLevel::FOUR);

    // Commands enter the log while the policies run, and a round opens before the queue changes.
    cluster.claim("a", "a");
    let settle = cluster.decide("sssm");
    let early = cluster.observe(2, "sssm");
    cluster.claim("b", "wallet");
    // The keys of these members cannot sign, which claims need from the next level on.
    cluster.accept(Command::RaiseLevel(RaiseLevel { level: FeatureLevel::NEWEST, now_ms: 0 }));
    cluster.join("aa");
    cluster.settle(settle);
    cluster.settle(cluster.decide_with(&early, |_| ()));

    // The settlement of a former leader wins against that of the new one.
    let late = cluster.decide("ssssm");
    cluster.start_term();
    let rejected = cluster.decide("sssss");
    cluster.settle(late);
    assert!(!cluster.apply(Command::Settle(Box::new(rejected))));
    assert_eq!(cluster.state.members[&node("d")].hot.standing, Standing::Banned);

    // A report is missing, and a policy exceeds its time limit.
    let mut observed = cluster.observe(1, "ssss");
    observed.partials.pop();
    observed.signed.pop();
    let mut settle = cluster.decide_with(&observed, |_| ());
    settle.reward.answer = Answer::Fault(Fault::new(FaultKind::Deadline, "too slow"));
    cluster.settle(settle);

    // A super is removed after it has reported.
    let observed = cluster.observe(1, "ssss");
    cluster.set_supers(1);
    cluster.settle(cluster.decide_with(&observed, |_| ()));

    // The first two rounds after a restore have no report.
    let genesis = Genesis([8; 16]);
    let level = FeatureLevel::NEWEST;
    cluster.accept(Command::Restore(Box::new(Restore { genesis, founder: row(0).holder, now_ms: 0, level })));
    cluster.start_term();
    cluster.join("a");
    let early = cluster.observe(2, "");
    cluster.rounds(1, "");
    cluster.settle(cluster.decide_with(&early, |_| ()));
    cluster.rounds(2, "s");

    let totals = cluster.audit().unwrap();
    assert_eq!((totals.rounds, totals.faults, totals.missing_reports), (11, 1, 1));
    for (_, state) in &cluster.log {
        let totals = cluster.audit_with(&mut Auditor::new(state.clone()), true).unwrap();
        assert_eq!(totals.rounds, 10_u64.saturating_sub(state.rounds.settled.0));
    }
}

#[test]
fn below_level_5_only_commands_with_an_effect_count_as_unchecked() {
    let mut cluster = Cluster::at_level(FeatureLevel::FOUR);
    let before = cluster.audit().unwrap().operator_commands;

    // Each start of a super submits the settings of its config file.
    (0..3).for_each(|_| cluster.operate(Operation::ApplyFileSettings(Vec::new())));
    cluster.operate(Operation::SetClass { node: node("a"), class: 7 });
    let transfer = Transfer { expires_ms: 1 << 20, ..testing::transfer(node("a"), node("b"), 1, 2, 0) };
    for _attempt in 0..2 {
        cluster.claim("a", "a");
        cluster.accept(Command::Transfer(transfer.clone()));
    }

    let totals = cluster.audit().unwrap();
    assert_eq!((totals.operator_commands - before, totals.claims, totals.transfers), (1, 1, 1));
}

#[test]
fn signed_requests_are_verified_and_forged_ones_are_counted() {
    let mut cluster = Cluster::new();
    cluster.accept(Command::Join(testing::join(id(1), "e", 0)));
    cluster.rounds(1, "ssss");
    cluster.rounds(1, "sssss");

    let claim = signed(&cluster.state, CLAIM_TYPE, &[1], r#""sequence":1,"amount":"all""#).unwrap();
    let Command::Claim(changed) = claim.clone() else { panic!("no claim") };
    assert!(!cluster.apply(Command::Claim(Claim { to: node("thief"), ..changed })));
    cluster.accept(claim);

    let totals = cluster.audit().unwrap();
    assert_eq!((totals.signed_requests, totals.forgeries, totals.claims), (1, 1, 0));
}

#[test]
fn each_lie_of_a_leader_is_named() {
    type Lie = fn(&Cluster, &mut Settle);
    let lies: [(&str, Lie); 13] = [
        ("points from the reward policy: recorded 11, derived 10", |_, s| columns(&mut s.reward).points[1] = 11),
        ("standing from the ban policy: recorded banned, derived good", |_, s| columns(&mut s.ban).standing[1] = 3),
        ("change of the ban policy's memory: recorded 0, derived 1", |_, s| columns(&mut s.ban).delta.clear()),
        ("field `record_fee`: recorded 9, derived 0", |_, s| columns(&mut s.reward).tariff.record_fee = 9),
        ("ban policy: recorded no call, derived a call", |_, s| s.ban.answer = Answer::NotCalled),
        ("digest of the ban policy's input", |_, s| s.now_ms += 1),
        ("log index of the policies' input", |_, s| s.state_index = LogIndex(2)),
        ("log index of the policies' input", |_, s| s.state_index = LogIndex(u64::MAX)),
        ("the signature is not valid", |c, s| s.partials[1].payload = c.observe(1, "ssss").signed.remove(1).payload),
        ("another round", |c, s| s.partials = c.observe(2, "sssm").signed),
        ("the seat has two reports", |_, s| s.partials[1] = s.partials[0].clone()),
        ("presence in the merged report: recorded down, derived up", |c, s| {
            *s = c.decide_with(&c.observe(1, "sssm"), |report| report.presence[0] = presence::DOWN);
        }),
        ("result of the guard: recorded suspect, derived trusted", |c, s| {
            *s = c.decide_with(&c.observe(1, "sssm"), |report| report.guard_result.causes = cause::LAG);
        }),
    ];

    for (expected, lie) in lies {
        let mut cluster = Cluster::new();
        let mut settle = cluster.decide("sssm");
        lie(&cluster, &mut settle);
        cluster.settle(settle);
        cluster.rounds(1, "ssss");
        let found = difference(cluster.audit());
        assert!(found.round == RoundId(3) && found.to_string().contains(expected), "{expected}: {found}");
    }
}

#[test]
fn a_settlement_cannot_avoid_its_check() {
    let cluster = Cluster::new();
    let honest = cluster.decide("ssss");
    let mut wrong = honest.clone();
    columns(&mut wrong.reward).points[0] = 99;

    for announced in [None, Some(honest)] {
        let mut auditor = Auditor::new(State::default());
        cluster.audit_with(&mut auditor, true).unwrap();
        if let Some(settle) = announced {
            auditor.announce(LogIndex(999), &Command::Settle(Box::new(settle))).unwrap();
        }
        let applied = auditor.apply(LogIndex(999), &Command::Settle(Box::new(wrong.clone())), &mut Available(true));
        assert_eq!(difference(applied).subject, "settlement");
    }
}

#[test]
fn below_level_5_a_changed_claim_contradicts_the_signatures_of_the_supers() {
    let mut cluster = Cluster::at_level(FeatureLevel::FOUR);
    cluster.claim("a", "a");
    let Some((Command::Claim(claim), _)) = cluster.log.last_mut() else { panic!("no claim") };
    claim.to = node("thief");
    assert_eq!(difference(cluster.audit()).subject, "stored state, balance of the wallet");
    cluster.rounds(2, "ssss");
    assert!(difference(cluster.audit()).subject.contains("that the supers signed after round 3"));
}

#[test]
fn the_guard_of_the_first_release_is_valid_only_at_its_level() {
    for (level, is_valid) in [(FeatureLevel(0), true), (FeatureLevel::NEWEST, false)] {
        let mut cluster = Cluster::at_level(level);
        cluster.settle(cluster.decide_with(&cluster.observe(1, "mmmm"), |report| report.guard_result.causes = 0));
        assert_eq!(cluster.audit().is_ok(), is_valid);
    }
}

#[test]
fn all_releases_give_policies_the_same_version_flag() {
    // The flag `newer_version` compares members with the leader's protocol version, which settlements do not store.
    // Before this version changes, they must store it. Otherwise old rounds would get other inputs.
    assert_eq!(ProtocolVersion::OURS.to_string(), "0.1");
}

#[test]
fn a_missing_policy_or_a_newer_level_is_no_difference() {
    let mut cluster = Cluster::new();
    let mut auditor = Auditor::new(State::default());
    assert!(matches!(cluster.audit_with(&mut auditor, false), Err(Stop::PolicyUnavailable { round: RoundId(1), .. })));
    assert_eq!(cluster.audit_with(&mut auditor.clone(), true), cluster.audit());
    auditor.skip_policies();
    assert_eq!(cluster.audit_with(&mut auditor, false).unwrap().skipped_rounds, 2);

    let level = FeatureLevel(FeatureLevel::NEWEST.0 + 1);
    cluster.accept(Command::RaiseLevel(RaiseLevel { level, now_ms: 0 }));
    cluster.rounds(1, "ssss");
    assert_eq!(cluster.audit(), Err(Stop::NewerLevel(level)));
}

fn seal(signed: SignedStatement) -> Command {
    Command::SealStatement(Box::new(SealStatement { signed, previous: None }))
}

#[test]
fn only_a_quorum_seals_a_statement_and_only_once() {
    let mut cluster = Cluster::new();
    let statement = StatementTree::of(&cluster.state).statement;
    for (signers, is_quorum) in [(&[0, 1][..], false), (&[0, 1, 1], false), (&[0, 1, 9], false), (&[0, 1, 3], true)] {
        let signed = signed_by(&statement, signers);
        let offered = signed.signatures.iter().map(|(node, signature)| (*node, &statement, *signature));
        assert_eq!(cluster.state.sealable_statement(offered).is_some(), is_quorum, "{signers:?}");
        assert_eq!(cluster.apply(seal(signed)), is_quorum, "{signers:?}");
    }
    assert!(!cluster.apply(seal(signed_by(&statement, &[0, 1, 2]))));
    assert_eq!(cluster.audit().unwrap().statements, 1);

    let mut changed = Cluster::new();
    changed.operate(Operation::RemoveValidator(validator(3)));
    assert!(!changed.apply(seal(signed_by(&statement, &[0, 1, 2]))));
    assert!(!Cluster::at_level(FeatureLevel::TWO).apply(seal(signed_by(&statement, &[0, 1, 2]))));

    let mut wrong = Cluster::new();
    wrong.accept(seal(signed_by(&Statement { root: Digest::of(b"other"), ..statement }, &[0, 1, 2])));
    assert_eq!(difference(wrong.audit()).subject, "root of the statement");
}

#[test]
fn the_states_of_the_last_two_statements_give_their_trees() {
    let mut cluster = Cluster::at_level(FeatureLevel::FOUR);
    cluster.rounds(1, "ssss");
    cluster.claim("a", "wallet");
    let mut states = StatementStates::default();
    for _ in 4..=9 {
        cluster.rounds(1, "ssss");
        states.note_settlement(&cluster.state);
    }

    for round in 4..=9 {
        let (_, state) = cluster.settlement(round).unwrap();
        let kept = states.get(state.group.applied).map(|kept| StatementTree::of(&kept).statement);
        assert_eq!(kept, [6, 8].contains(&round).then(|| StatementTree::of(state).statement), "{round}");
    }
}

#[test]
fn a_statement_proves_members_and_wallets() {
    let mut cluster = Cluster::new();
    cluster.accept(Command::Join(testing::join(id(1), "e", 0)));
    cluster.rounds(2, "sssss");
    let fields = format!(r#""sequence":1,"amount":5,"to":"{}""#, id(2));
    cluster.accept(signed(&cluster.state, CLAIM_TYPE, &[1], &fields).unwrap());
    cluster.rounds(2, "sssss");

    let tree = StatementTree::of(&cluster.state);
    for (key, expected) in [(id(1), (Some(Standing::Good), 25, 0)), (id(2), (None, 0, 4))] {
        let mut proof = tree.proof(&key).unwrap();
        assert_eq!((proof.holding.standing, proof.holding.earned.0, proof.holding.wallet.0), expected);
        assert!(tree.statement.covers(&proof));
        proof.holding.earned.0 += 1;
        assert!(!tree.statement.covers(&proof));
    }
    assert_eq!(tree.proof(&node("nobody")), None);
}

#[test]
fn a_validator_signs_nothing_after_a_lie_until_its_operator_accepts_the_round() {
    let mut cluster = Cluster::new();
    let mut settle = cluster.decide("ssss");
    columns(&mut settle.reward).points[1] = 500;
    cluster.settle(settle);
    cluster.rounds(3, "ssss");

    let id = &cluster.state.group.cluster;
    let mut cosigner = Cosigner::start(id.clone(), State::default(), None, None, RoundId(0)).unwrap();
    assert_eq!(difference(cluster.cosign(&mut cosigner)).node, Some(node("b")));
    assert_eq!(cosigner.statements().map(|statement| statement.round.0).collect::<Vec<_>>(), [2]);

    let restart = |round, accepted| {
        let state = cluster.settlement(round).unwrap().1.clone();
        let own = cosigner.checkpoint().cloned();
        cluster.cosign(&mut Cosigner::start(id.clone(), state, None, own, RoundId(accepted))?)
    };
    assert_eq!(difference(restart(1, 0)).round, RoundId(3));
    for round in [2, 3] {
        assert_eq!(restart(round, 0), Err(Stop::Gap { checked: RoundId(2) }), "the super hides round 3");
    }
    assert_eq!(restart(1, 3), Ok(vec![4, 6]));
    assert_eq!(restart(3, 4), Ok(vec![6]));
}

#[test]
fn a_validator_continues_from_its_checkpoint_or_from_a_statement_of_known_validators() {
    let mut cluster = Cluster::new();
    let id = cluster.state.group.cluster.clone();
    let mut cosigner = Cosigner::start(id.clone(), State::default(), None, None, RoundId(0)).unwrap();
    cluster.cosign(&mut cosigner).unwrap();
    cluster.rounds(4, "ssss");

    let after = |round| cluster.settlement(round).unwrap().1.clone();
    let restart = |state, signers: &[u8]| {
        let sealed = Some(signed_by(&StatementTree::of(&after(4)).statement, signers));
        cluster.cosign(&mut Cosigner::start(id.clone(), state, sealed, cosigner.checkpoint().cloned(), RoundId(0))?)
    };

    assert_eq!(restart(after(1), &[]), Ok(vec![2, 4, 6]));
    assert_eq!(restart(after(3), &[1, 2, 3]), Ok(vec![6]));
    assert_eq!(restart(after(3), &[1, 1, 8, 9]), Err(Stop::Gap { checked: RoundId(2) }));

    for round in [1, 3] {
        let mut forged = after(round);
        forged.members.get_mut(&node("a")).unwrap().hot.earned.0 += 1;
        assert!(difference(restart(forged, &[1, 2, 3])).subject.starts_with("history changed"));
    }
}
