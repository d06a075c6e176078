use std::collections::BTreeMap;

use super::*;
use crate::base::envelope::{
    CLAIM_TYPE, KEY_REPLACEMENT_TYPE, MAINTENANCE_TYPE, OBJECTION_TYPE, OWNER_TYPE, PAYOUT_ADDRESS_TYPE,
};
use crate::base::limits::STORED_QUEUES;
use crate::model::access::OperatorRole;
use crate::model::access::signed::tests::id;
use crate::model::approvals::Approvers;
use crate::model::checks::Endpoint;
use crate::model::members::{AdmissionError, KeyError, Terms, WindowEnd, WindowRequest};
use crate::model::points::{Payout, PayoutAddress, PayoutError};
use crate::model::records::Validator;
use crate::restore::plan::SurvivingFiles;
use crate::rules::points::payout::tests::{close, with_address};
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{
    Command, Digest, FeatureLevel, Genesis, Operation, Points, Restore, SettingChange, Standing, StartTerm, Super, Term,
};

const OWNER: u8 = 50;

impl World {
    /// Restores this world as a backup, and applies the decisions of `later` again.
    pub(crate) fn restore_backup(&mut self, genesis: u8, later: Option<&Self>) {
        self.restore_with(genesis, later, false);
    }

    pub(in crate::restore) fn restore_with(&mut self, genesis: u8, later: Option<&Self>, keeps_supers: bool) {
        if let Some(later) = later {
            assert!(later.state.complements(&self.state));
            self.now_ms = later.now_ms;
        }

        let backup = self.state.clone();
        let rows = self.stored_rows.payout_rows.clone();
        let founder = Super { node: node("new"), name: "new".into(), address: "b:1".into() };
        let genesis = Genesis([genesis; 16]);
        let now_ms = self.now_ms;
        self.apply(Command::Restore(Box::new(Restore { genesis, founder, now_ms, level: FeatureLevel::NEWEST })))
            .reply
            .unwrap();

        let files = later.map(|later| SurvivingFiles {
            state: later.state.clone(),
            payout_rows: later.stored_rows.payout_rows.iter().map(|(number, rows)| (*number, rows.to_vec())).collect(),
        });
        let rows_of = |payout: &Payout| Ok(rows[&payout.number].to_vec());
        let mut state = self.state.clone();
        let apply = |state: &mut State, operation| self.recover(operation).map(|_| state.clone_from(&self.state));
        state.recover_from(&backup, files, keeps_supers, rows_of, apply).unwrap();
        self.check_consistency();
    }

    /// Starts the super that has restored a backup.
    pub(crate) fn start_restored(&mut self) {
        self.term.0 += 1;
        self.apply(crate::testing::start_term(self.term.0, node("new"), self.now_ms)).reply.unwrap();
    }

    fn recover(&mut self, operation: Operation) -> Result<Reply, Rejection> {
        self.apply(crate::testing::operate(operation, "", self.now_ms)).reply
    }

    pub(in crate::restore) fn sign_for(
        &mut self,
        payload_type: &str,
        signers: &[u8],
        member: u8,
        sequence: u64,
        field: &str,
    ) {
        let fields = format!(r#""node":"{}","sequence":{sequence},{field}"#, id(member));
        self.submit(payload_type, signers, &fields).unwrap();
    }

    pub(in crate::restore) fn settle_rounds(&mut self, rounds: usize) {
        (0..rounds).for_each(|_| drop(self.settle(&SimulatedRound::default())));
    }

    /// The number of differences by subject. The lost super of the earlier incarnation is left out.
    pub(in crate::restore) fn findings(&self, is_applied: bool) -> Vec<(Subject, u32)> {
        let mut counts = BTreeMap::new();
        for difference in self.state.restore_differences().filter(|it| it.is_applied == is_applied) {
            *counts.entry(difference.subject).or_default() += 1;
        }
        counts.remove(&Subject::Supers);
        counts.into_iter().collect()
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

    let term = Term(world.state.group.term.0 + 1);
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
    let mut world = with_address();
    let mut later = with_address();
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
    later.state.approvals.for_test().approvers = Some(Approvers { version: 3, ..Approvers::default() });

    world.restore_backup(9, Some(&later));
    let state = &world.state;
    assert_eq!((state.latest_key(&id(1)), state.check_key(&id(2))), (id(5), Err(AdmissionError::Expelled)));
    assert!(state.is_closed() && state.hides_payout_addresses() && state.next_approvers_version() == 4);

    let member = &state.members[&id(5)];
    assert_eq!((member.owner_key(), member.payout_address().unwrap().as_str()), (Some(id(OWNER)), "bank 2"));
    let then = &later.state.members[&id(5)];
    assert_eq!((member.hot.earned, member.paid_out()), (then.hot.earned, then.paid_out()));
    assert_eq!((rows.len(), state.paid_points()), (2, march.paid.points));

    let joined_later = &state.members[&id(3)];
    assert_eq!(joined_later.payout_address().unwrap().as_str(), "bank 3");
    assert_eq!(joined_later.paid_out(), later.state.members[&id(3)].paid_out());
    assert_eq!(world.findings(false), [(Subject::Settings, 1)]);
    assert_eq!(close(&mut world, "march").1, rows);
}

#[test]
fn the_maintenance_of_operators_returns_from_a_backup_and_from_a_later_state() {
    let add = |key| {
        let request = WindowRequest { nodes: vec![id(key)], start_ms: None, end: WindowEnd::After(3_600_000) };
        Operation::AddMaintenance(request)
    };
    let mut world = World::with_keys(&[1, 2, 3]);
    world.operate("before", add(1)).reply.unwrap();
    world.operate("cancelled later", add(3)).reply.unwrap();

    let mut later = world.clone();
    later.operate("after", add(2)).reply.unwrap();
    later.operate("done", Operation::LiftMaintenance { nodes: vec![id(3)], choice: Default::default() }).reply.unwrap();

    world.restore_backup(9, Some(&later));
    assert_eq!([1, 2, 3].map(|key| world.state.members[&id(key)].operator_windows().len()), [1, 1, 0]);
    assert!(world.findings(true).contains(&(Subject::Maintenance, 2)));
}

#[test]
fn decisions_about_members_are_applied_again_or_listed() {
    let mut world = World::with_keys(&[1, 2, 3]);
    world.operate("by mistake", Operation::Ban { node: id(3), rounds: 500 }).reply.unwrap();

    let mut later = world.clone();
    later.join_key(4).unwrap();
    let endpoint = Endpoint::parse("mirror.example.org:80/debian", "").ok();
    let operator = Digest::of(b"token");
    for operation in [
        Operation::SetClass { node: id(4), class: 7 },
        Operation::ApproveEndpoint { node: id(1), endpoint: endpoint.clone() },
        Operation::Ban { node: id(2), rounds: 50 },
        Operation::LiftNodes(vec![id(3)]),
        Operation::Admit { node: id(9), terms: Terms::default() },
        Operation::AddOperator {
            name: "on-call".into(),
            role: OperatorRole::Operator,
            digest: operator,
            valid_ms: None,
        },
    ] {
        later.operate("decided", operation).reply.unwrap();
    }

    later.sign_for(MAINTENANCE_TYPE, &[1], 1, 1, r#""duration_ms":3600000"#);
    later.sign_for(OBJECTION_TYPE, &[2], 2, 1, r#""reason":"it was up""#);
    later.settle_rounds(10);

    world.restore_backup(9, Some(&later));
    let [first, second, third, fourth] = [1, 2, 3, 4].map(|key| &world.state.members[&id(key)]);
    assert_eq!(first.windows(), later.state.members[&id(1)].windows());
    assert_eq!((first.profile.approved_endpoint(), fourth.profile.class), (endpoint.as_ref(), 7));
    assert_eq!(second.ban(world.state.rounds.settled).map(|ban| ban.until), Some(world.state.rounds.settled.plus(40)));
    assert_eq!((second.profile.reason.as_str(), third.hot.standing), ("decided", Standing::Good));

    let applied = [(Subject::Joins, 1), (Subject::Maintenance, 1), (Subject::Endpoints, 1), (Subject::Classes, 1)];
    assert_eq!(world.findings(true)[1..], [&applied[..], &[(Subject::Bans, 2)]].concat());
    let lost = [(Subject::Admissions, 1), (Subject::Objections, 1), (Subject::Operators, 1)];
    assert!(world.findings(false).ends_with(&lost), "{:?}", world.findings(false));
}

#[test]
fn the_list_is_whole_stays_after_the_confirmation_and_survives_a_second_attempt() {
    let backup = World::with_keys(&[1]);
    let mut first = backup.clone();
    let mut second = backup.clone();
    let mut later = backup;
    for key in 11..=18 {
        later.operate("", Operation::Admit { node: id(key), terms: Terms::default() }).reply.unwrap();
    }

    first.restore_backup(9, Some(&later));
    assert_eq!(first.findings(false), [(Subject::Admissions, 8)]);

    second.restore_backup(10, Some(&first));
    second.operate("", Operation::ConfirmRestore).reply.unwrap();
    assert_eq!(second.findings(false), [(Subject::Admissions, 8), (Subject::Restores, 1)]);
    assert!(second.state.confirmed_restore().is_some() && second.state.unconfirmed_restore().is_none());
}

#[test]
fn a_buyer_does_not_get_the_points_that_the_seller_has_claimed() {
    let mut world = World::with_keys(&[1]);
    world.sign_for(OWNER_TYPE, &[1, OWNER], 1, 1, &format!(r#""owner":"{}""#, id(OWNER)));
    let mut later = world.clone();
    later.settle_rounds(1);
    later.sign_for(CLAIM_TYPE, &[OWNER], 1, 1, r#""amount":30"#);
    later.sign_for(OWNER_TYPE, &[OWNER, 51], 1, 2, &format!(r#""owner":"{}""#, id(51)));

    world.restore_backup(9, Some(&later));
    let member = &world.state.members[&id(1)];
    assert_eq!((member.owner_key(), member.hot.earned, member.claimed()), (Some(id(51)), Points(0), Points(30)));
    assert_eq!(world.state.wallet_balance(&id(OWNER)), Points(30));
}

#[test]
fn a_restore_of_an_older_backup_includes_a_newer_one_only_through_its_files() {
    let older = with_address();
    let mut newer = with_address();
    newer.settle_rounds(1);
    for later in [None, Some(&newer)] {
        let mut attempt = with_address();
        attempt.now_ms = newer.now_ms + 1_000;
        attempt.restore_backup(9, later);
        assert!(attempt.state.includes(&older.state) && !older.state.complements(&attempt.state));
        assert_eq!(attempt.state.includes(&newer.state), later.is_some());
    }
}

#[test]
fn returned_points_are_paid_once() {
    for is_paid_again in [false, true] {
        let mut world = with_address();
        let mut later = with_address();
        close(&mut world, "march");
        let rows = (0..).zip(close(&mut later, "march").1).collect();
        later.operate("", Operation::ReturnPayout { name: "march".into(), rows }).reply.unwrap();
        if is_paid_again {
            close(&mut later, "april");
        }

        world.restore_backup(9, Some(&later));
        let books = |state: &State| (state.members[&id(1)].hot.earned, state.paid_points(), state.ledger.issued);
        assert_eq!(books(&world.state), books(&later.state));
    }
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

fn add_validator(world: &mut World, name: &str) {
    let validator = Validator { node: node(name), name: name.into(), address: "v:1".into(), has_connected: true };
    world.operate("", Operation::AddValidator(validator)).reply.unwrap();
}

#[test]
fn the_validators_of_the_surviving_files_return_as_one_set() {
    let mut backup = World::create(crate::Settings::default(), &[]);
    ["kept", "stolen"].into_iter().for_each(|name| add_validator(&mut backup, name));
    let mut later = backup.clone();
    add_validator(&mut later, "newer");
    later.operate("", Operation::RemoveValidator(node("stolen"))).reply.unwrap();
    let mut without_files = backup.clone();
    without_files.restore_backup(8, None);
    assert_eq!(without_files.state.records.validators.set, [], "the backup cannot know of a later removal");

    backup.restore_backup(9, Some(&later));
    let validators = &backup.state.records.validators;
    assert_eq!((validators.keys(), validators.sets.len()), ([node("kept"), node("newer")].into(), 1));
    assert!(backup.findings(true).contains(&(Subject::Validators, 2)));
    assert!(backup.findings(false).iter().all(|(subject, _)| *subject != Subject::Validators));
}

#[test]
fn only_a_super_that_the_operator_keeps_may_rejoin_without_a_token() {
    use crate::model::access::{Applicant, TrustedRole};
    use crate::rules::access::permits::return_secret;
    for keeps_supers in [false, true] {
        let mut world = World::create(crate::Settings::default(), &[]);
        let later = world.clone();
        let old = world.state.group.seats[0].holder.node;
        world.restore_with(9, Some(&later), keeps_supers);

        let digest = Digest::of(&return_secret(&world.state.group.cluster, old));
        let may_join = |node, after_days: u64| {
            let applicant = Applicant { node, role: TrustedRole::Super, name: String::new(), address: "a:1".into() };
            world.state.check_permit(digest, &applicant, world.state.clock.stamp_ms + after_days * 86_400_000).is_ok()
        };
        assert_eq!([may_join(old, 0), may_join(old, 7), may_join(node("thief"), 0)], [keeps_supers, false, false]);
        let listed = world.state.restore_differences().filter(|it| it.subject == Subject::Supers);
        assert_eq!(listed.map(|it| it.is_applied).collect::<Vec<_>>(), [keeps_supers]);
    }
}
