use super::*;
use crate::base::envelope::{KEY_REPLACEMENT_TYPE, OWNER_TYPE, PAYOUT_ADDRESS_TYPE};
use crate::base::limits::STORED_QUEUES;
use crate::members::admission::AdmissionError;
use crate::members::owner::key::KeyError;
use crate::points::payout::PayoutError;
use crate::points::payout::tests::{close, with_address};
use crate::scripts::world::{SimulatedRound, World, node};
use crate::signed::tests::id;
use crate::{Command, FeatureLevel, Genesis, Restore, StartTerm, Super, Term};

const OWNER: u8 = 50;

impl World {
    /// Restores this world as a backup, and applies the decisions of `later` again.
    pub(crate) fn restore_backup(&mut self, genesis: u8, later: Option<&Self>) {
        let steps = later.map(|later| {
            assert!(later.state.continues(&self.state));
            self.now_ms = later.now_ms;
            let rows_of = |payout: &Payout| Ok::<_, ()>(later.stored_rows.payout_rows[&payout.number].to_vec());
            self.state.plan_recovery(&later.state, rows_of).unwrap()
        });
        let founder = Super { node: node("new"), name: "new".into(), address: "b:1".into() };
        let (genesis, now_ms) = (Genesis([genesis; 16]), self.now_ms);
        self.apply(Command::Restore(Box::new(Restore { genesis, founder, now_ms, level: FeatureLevel::NEWEST })))
            .reply
            .unwrap();
        for operation in steps.unwrap_or_default() {
            self.recover(operation).unwrap();
        }
        self.check_consistency();
    }

    fn recover(&mut self, operation: Operation) -> Result<Reply, Rejection> {
        self.apply(crate::testing::operate(operation, "", self.now_ms)).reply
    }

    fn sign_for(&mut self, payload_type: &str, signers: &[u8], member: u8, sequence: u64, field: &str) {
        let fields = format!(r#""node":"{}","sequence":{sequence},{field}"#, id(member));
        self.submit(payload_type, signers, &fields).unwrap();
    }

    fn settle_rounds(&mut self, rounds: usize) {
        (0..rounds).for_each(|_| drop(self.settle(&SimulatedRound::default())));
    }

    fn findings(&self, is_applied: bool) -> Vec<(Subject, u32)> {
        let findings = self.state.unconfirmed_restore().unwrap().findings.iter();
        findings.filter(|it| it.is_applied == is_applied).map(|it| (it.subject, it.count)).collect()
    }
}

fn replace_key(world: &mut World, old: u8, sequence: u64, new: u8) {
    world.sign_for(KEY_REPLACEMENT_TYPE, &[OWNER, new], old, sequence, &format!(r#""new_key":"{}""#, id(new)));
}

#[test]
fn a_restored_cluster_closes_no_payout_until_it_is_confirmed() {
    let mut world = with_address();
    world.restore_backup(9, None);
    assert_eq!(world.state.unconfirmed_restore().unwrap().recovered_until_ms, None);
    let refused = world.operate("", Operation::ClosePayout { name: "march".into(), minimum: 0 }).reply;
    assert_eq!(refused, Err(Rejection::Payout(PayoutError::UnconfirmedRestore)));
    world.restore_backup(10, None);
    assert_eq!(world.findings(false), [(Subject::Restores, 1)]);

    let term = Term(world.state.meta.term.0 + 1);
    world.apply(Command::StartTerm(StartTerm { term, leader: node("new"), now_ms: 0 })).reply.unwrap();
    let redirect = Operation::Recover(Box::new(Recovery::Owner(id(1), None, PayoutAddress::parse("thief").ok())));
    assert_eq!(world.recover(redirect), Err(Rejection::AlreadyFounded), "only the restore itself recovers");
    for count in [1, 0] {
        assert_eq!(world.operate("", Operation::ConfirmRestore).reply, Ok(Reply::Changed { count }));
    }
    assert_eq!(close(&mut world, "march").0.paid.points, Points(20));
}

#[test]
fn protections_and_payouts_that_followed_the_backup_are_applied_again() {
    let (mut world, mut later) = (with_address(), with_address());
    later.sign_for(OWNER_TYPE, &[1, OWNER], 1, 2, &format!(r#""owner":"{}""#, id(OWNER)));
    later.sign_for(PAYOUT_ADDRESS_TYPE, &[OWNER], 1, 1, r#""address":"bank 2""#);
    later.join_key(3).unwrap();
    later.sign_for(PAYOUT_ADDRESS_TYPE, &[3], 3, 1, r#""address":"bank 3""#);
    replace_key(&mut later, 1, 2, 4);
    later.settle_rounds(2);
    let (march, rows) = close(&mut later, "march");
    replace_key(&mut later, 4, 3, 5);
    later.settle_rounds(1);
    later.operate("thief", Operation::Expel(id(2))).reply.unwrap();
    let settings = [("cluster.admission", "invited"), ("payouts.hide_addresses", "true"), ("round.grace_rounds", "9")];
    let settings = settings.map(|(key, value)| SettingChange { key: key.into(), value: value.into() });
    later.operate("", Operation::ChangeSettings(settings.into())).reply.unwrap();
    later.state.meta.approvers = Some(Approvers { version: 3, ..Approvers::default() });

    world.restore_backup(9, Some(&later));
    let state = &world.state;
    assert_eq!((state.latest_key(&id(1)), state.check_key(&id(2))), (id(5), Err(AdmissionError::Expelled)));
    assert!(state.is_closed() && state.hides_payout_addresses() && state.next_approvers_version() == 4);
    let member = &state.members[&id(5)];
    assert_eq!((member.owner_key(), member.payout_address().unwrap().as_str()), (Some(id(OWNER)), "bank 2"));
    assert_eq!((member.hot.earned, member.paid_out()), (Points(0), later.state.members[&id(5)].paid_out()));
    assert_eq!((rows.len(), state.paid_points()), (2, march.paid.points));
    assert_eq!(state.former_member(&id(3)).unwrap().payout_address.as_ref().unwrap().as_str(), "bank 3");
    assert_eq!(world.findings(false), [(Subject::Joins, 1), (Subject::Settings, 1)]);
    assert_eq!(close(&mut world, "march").1, rows);
}

#[test]
fn a_restore_of_an_older_backup_does_not_continue_a_newer_one() {
    let (older, mut newer) = (with_address(), with_address());
    newer.settle_rounds(1);
    for later in [None, Some(&newer)] {
        let mut attempt = with_address();
        attempt.now_ms = newer.now_ms + 1_000;
        attempt.restore_backup(9, later);
        assert!(attempt.state.continues(&older.state));
        assert_eq!(attempt.state.continues(&newer.state), later.is_some());
    }
}

#[test]
fn returned_points_are_paid_once() {
    for is_paid_again in [false, true] {
        let (mut world, mut later) = (with_address(), with_address());
        close(&mut world, "march");
        let rows = (0..).zip(close(&mut later, "march").1).collect();
        later.operate("", Operation::ReturnPayout { name: "march".into(), rows }).reply.unwrap();
        if is_paid_again {
            close(&mut later, "april");
        }
        world.restore_backup(9, Some(&later));
        let books = |state: &State| (state.members[&id(1)].hot.earned, state.paid_points(), state.meta.issued);
        assert_eq!(books(&world.state), books(&later.state));
    }
}

#[test]
fn a_payout_whose_name_is_taken_is_reported() {
    let (mut world, mut later) = (with_address(), with_address());
    close(&mut world, "march");
    later.settle_rounds(1);
    let rows = (0..).zip(close(&mut later, "march").1).collect();
    later.operate("", Operation::ReturnPayout { name: "march".into(), rows }).reply.unwrap();
    assert!(!world.state.continues(&later.state));
    world.restore_backup(9, Some(&later));
    assert_eq!(world.findings(false), [(Subject::Payouts, 1), (Subject::Returns, 1)]);
    assert_eq!(world.state.paid_points(), Points(20));
}

#[test]
fn a_key_replacement_can_be_repeated_after_the_new_key_has_joined() {
    let mut world = with_address();
    world.sign_for(OWNER_TYPE, &[1, OWNER], 1, 2, &format!(r#""owner":"{}""#, id(OWNER)));
    world.restore_backup(9, None);
    world.join_key(4).unwrap();
    world.settle_rounds(3);
    let of_another = format!(r#""node":"{}","sequence":1,"new_key":"{}""#, id(1), id(2));
    assert_eq!(world.submit(KEY_REPLACEMENT_TYPE, &[OWNER, 2], &of_another), Err(Rejection::Key(KeyError::KeyInUse)));
    replace_key(&mut world, 1, 1, 4);
    world.settle_rounds(1);
    assert_eq!(world.join_key(4), Err(Rejection::SlowDown));
    let [member, duplicate] = [1, 4].map(|key| world.state.members[&id(key)].clone());
    assert!(duplicate.hot.earned > Points::ZERO);
    world.settle_rounds(STORED_QUEUES + 1);
    let merged = &world.state.members[&id(4)];
    assert_eq!((world.state.latest_key(&id(1)), merged.profile.number), (id(4), member.profile.number));
    assert_eq!(merged.hot.earned, member.hot.earned.plus(duplicate.hot.earned));
    assert_eq!(world.join_key(4), Ok(Reply::Joined { new: false }));
}
