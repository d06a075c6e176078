use super::*;
use crate::base::envelope::{APPROVAL_TYPE, APPROVERS_TYPE, CHANGE_APPROVAL_TYPE, CLAIM_TYPE, PAYOUT_ADDRESS_TYPE};
use crate::model::access::signed::tests::{id, payload, sign, signed};
use crate::model::members::Terms;
use crate::model::points::{Basis, CutOff, Decimals, PayoutRequest, Price};
use crate::model::policies::{FaultKind, Slot};
use crate::model::settings::config_file::FileReading;
use crate::rules::approvals::changes::Void;
use crate::rules::approvals::words::rows_line;
use crate::rules::points::payout::tests::{close_with, previewed, rate, with_address};
use crate::transcripts::world::{SimulatedRound, World, policy};
use crate::{Command, Compensation, Digest, FeatureLevel, Operate, Operation, Points, RoundId, SettingChange};

fn list(world: &World, (version, threshold): (u64, u32), keys: &[u8], signers: &[u8]) -> Operation {
    let keys: Vec<_> = keys.iter().map(|number| format!(r#"{{"name":"k{number}","key":"{}"}}"#, id(*number))).collect();
    let fields = format!(r#""version":{version},"threshold":{threshold},"keys":[{}]"#, keys.join(","));
    Operation::SetApprovers(sign(APPROVERS_TYPE, signers, &payload(&world.state, &fields)))
}

fn of_policy(name: &str) -> String {
    format!(r#""slot":"reward","policy":"{}""#, policy(name))
}

fn activation(name: &str) -> Operation {
    Operation::Activate { slot: Slot::Reward, policy: policy(name), round: None }
}

fn lacks_signatures(reply: Result<Reply, Rejection>) -> bool {
    matches!(reply, Err(Rejection::Approval(ApprovalError::TooFew { .. })))
}

impl World {
    /// Two of the keys 11, 12 and 13 must approve, and `all:1` is staged.
    fn with_approvers() -> Self {
        let mut world = Self::with_keys(&[1]);
        world.operate("", list(&world, (1, 2), &[11, 12, 13], &[11, 12])).reply.unwrap();
        world.stage("all:1", true).reply.unwrap();
        world
    }

    fn active_after(&mut self, rounds: u32, reward_fault: Option<FaultKind>) -> Option<Digest> {
        (0..rounds).for_each(|_| drop(self.settle(&SimulatedRound { reward_fault, ..SimulatedRound::default() })));
        self.state.slot(Slot::Reward).row.active
    }
}

#[test]
fn a_policy_decides_only_after_enough_different_approvers_have_signed() {
    let mut world = World::with_approvers();
    let stranger = Err(Rejection::Approval(ApprovalError::NoApprover(id(9))));
    assert_eq!(world.submit(APPROVAL_TYPE, &[9], &of_policy("all:1")), stranger);
    (0..2).for_each(|_| drop(world.submit(APPROVAL_TYPE, &[11], &of_policy("all:1")).unwrap()));
    let emergency = Operation::EmergencyActivate { slot: Slot::Reward, policy: policy("all:1"), round: None };
    assert!(lacks_signatures(world.operate("", emergency).reply));
    let joint = Operation::ActivateAll { policies: Vec::from([policy("all:1")]), round: None, emergency: true };
    assert!(lacks_signatures(world.operate("", joint).reply));

    let expired = signed(&world.state, APPROVAL_TYPE, &[12], &of_policy("all:1")).unwrap();
    world.now_ms += 3_600_000;
    world.active_after(1, None);
    assert!(matches!(world.apply(expired).reply, Err(Rejection::Expired { .. })));
    assert!(lacks_signatures(world.operate("", activation("all:1")).reply));

    world.submit(APPROVAL_TYPE, &[13], &of_policy("all:1")).unwrap();
    world.stage("all:1", true).reply.unwrap();
    world.operate("", activation("all:1")).reply.unwrap();
    assert_eq!(world.active_after(2, None), Some(policy("all:1")));
}

#[test]
fn no_rollback_leads_to_an_unapproved_policy() {
    let mut world = World::with_approvers();
    world.submit(APPROVAL_TYPE, &[11, 12], &of_policy("all:1")).unwrap();
    world.operate("", activation("all:1")).reply.unwrap();
    world.active_after(2, None);
    assert!(lacks_signatures(world.operate("", Operation::Rollback(Slot::Reward)).reply));
    assert_eq!(world.active_after(5, Some(FaultKind::Trap)), Some(policy("all:1")));
}

#[test]
fn a_scheduled_policy_needs_the_approvals_of_its_first_round() {
    let mut world = World::with_approvers();
    world.submit(APPROVAL_TYPE, &[11, 12], &of_policy("all:1")).unwrap();
    world.operate("", activation("all:1")).reply.unwrap();
    world.operate("", list(&world, (2, 2), &[12, 13], &[12, 13])).reply.unwrap();
    assert_eq!(world.active_after(3, None), Some(policy("flat")));
}

#[test]
fn only_the_approvers_change_their_list_and_each_list_works_once() {
    let mut world = World::with_keys(&[]);
    assert!(lacks_signatures(world.operate("", list(&world, (1, 2), &[11, 12], &[11, 9])).reply));
    for (threshold, keys) in [(0, &[11][..]), (3, &[11, 12]), (1, &[11, 11])] {
        assert!(world.operate("", list(&world, (1, threshold), keys, &[11, 12])).reply.is_err());
    }

    let first = list(&world, (1, 2), &[11, 12], &[11, 12]);
    let off = list(&world, (2, 0), &[], &[11, 12]);
    assert_eq!(world.operate("", off.clone()).reply, Err(Rejection::Approval(ApprovalError::Version { next: 1 })));
    world.operate("", first.clone()).reply.unwrap();
    for signers in [&[9][..], &[11], &[9, 11]] {
        assert!(lacks_signatures(world.operate("", list(&world, (2, 1), &[9], signers)).reply));
    }

    world.operate("", off.clone()).reply.unwrap();
    assert!(world.operate("", first).reply.is_err() && world.state.approvers().is_none());
    world.operate("", list(&world, (3, 1), &[11], &[11])).reply.unwrap();
    assert!(world.operate("", off).reply.is_err() && world.state.approvers().is_some());

    let late = list(&world, (4, 0), &[], &[11]);
    world.now_ms += 3_600_000;
    assert!(matches!(world.operate("", late).reply, Err(Rejection::Expired { .. })));
}

impl World {
    /// Two of the keys 11, 12 and 13 must approve everything.
    fn require_all(&mut self) {
        self.require_all_of(1, [11, 12, 13]);
    }

    fn require_all_of(&mut self, version: u64, keys: [u8; 3]) {
        let keys = keys.map(|number| format!(r#"{{"name":"k{number}","key":"{}"}}"#, id(number))).join(",");
        let fields = format!(
            r#""version":{version},"threshold":2,"keys":[{keys}],"require":["settings","payouts","compensations"]"#
        );
        let list = sign(APPROVERS_TYPE, &[11, 12], &payload(&self.state, &fields));
        self.operate("", Operation::SetApprovers(list)).reply.unwrap();
    }

    /// The number of the request for an operation that lacks approvals.
    fn ask_approvers(&mut self, operation: &Operation) -> u64 {
        let reply = self.operate("", operation.clone()).reply;
        let Err(Rejection::Approval(ApprovalError::Requested { number, .. })) = reply else { panic!("{reply:?}") };
        number
    }

    fn signed_fields(&self, number: u64) -> String {
        let request = self.state.change_requests(0).find(|request| request.number == number).unwrap();
        format!(r#""request":{number},"change":{}"#, serde_json::to_string(&request.lines).unwrap())
    }

    fn by_token(&mut self, operation: Operation) -> Result<Reply, Rejection> {
        let operate = Operate { by: AuthMethod::Token, ..crate::testing::decision(operation, "", self.now_ms) };
        self.apply(Command::Operate(operate)).reply
    }
}

fn compensation(points: i64) -> Operation {
    let line = Compensation { node: id(1), points: Points(points), round: RoundId(1), reason: String::new() };
    Operation::Compensate(vec![line])
}

fn interval(value: &str) -> Vec<SettingChange> {
    vec![SettingChange { key: "round.interval_ms".into(), value: value.into() }]
}

fn first_payout(name: &str, minimum: u64) -> PayoutRequest {
    PayoutRequest { after: Some("none".into()), ..PayoutRequest::new(name, minimum) }
}

#[test]
fn an_approval_lets_exactly_its_change_pass_once() {
    let close = |minimum| first_payout("march", minimum).into_operation();
    let admit = |owner| Operation::Admit { node: id(2), terms: Terms { owner: Some(id(owner)), ..Terms::default() } };
    for (approved, other) in [
        (compensation(5), compensation(6)),
        (close(1), close(2)),
        (Operation::ChangeSettings(interval("5000")), Operation::ChangeSettings(interval("4000"))),
        (admit(8), admit(9)),
    ] {
        let mut world = World::with_keys(&[1]);
        world.require_all();
        let number = world.ask_approvers(&approved);
        let fields = world.signed_fields(number);

        (0..2).for_each(|_| drop(world.submit(CHANGE_APPROVAL_TYPE, &[11], &fields).unwrap()));
        assert!(world.submit(CHANGE_APPROVAL_TYPE, &[9], &fields).is_err());
        assert!(world.submit(CHANGE_APPROVAL_TYPE, &[12], &fields.replace("[\"", "[\"x")).is_err());
        assert_eq!(world.ask_approvers(&approved), number);

        world.submit(CHANGE_APPROVAL_TYPE, &[12], &fields).unwrap();
        assert_ne!(world.ask_approvers(&other), number);
        (100..120).for_each(|points| assert_ne!(world.ask_approvers(&compensation(points)), number));
        world.operate("", approved).reply.unwrap();

        assert_ne!(world.ask_approvers(&compensation(5)), number);
        let replayed = world.submit(CHANGE_APPROVAL_TYPE, &[11, 12], &fields);
        assert_eq!(replayed, Err(Rejection::Approval(ApprovalError::UnknownRequest)));
    }
}

#[test]
fn an_approval_ends_with_its_signers_or_its_week() {
    let close = first_payout("march", 1).into_operation();
    let events: [fn(&mut World); 2] =
        [|world| world.now_ms += APPROVAL_MS + 3_600_000, |world| world.require_all_of(2, [12, 13, 14])];
    for event in events {
        let mut world = World::with_keys(&[1]);
        world.require_all();
        let number = world.ask_approvers(&close);
        world.submit(CHANGE_APPROVAL_TYPE, &[11, 12], &world.signed_fields(number)).unwrap();
        event(&mut world);
        world.ask_approvers(&close);
    }
}

#[test]
fn a_payout_is_approved_while_rounds_go_on_and_its_return_needs_approvals_too() {
    let mut world = with_address();
    world.require_all();
    let now_ms = world.state.clock.stamp_ms;
    let member = world.state.members[&id(1)].profile.number;
    let close = |world: &World, rate, until_ms| {
        let until = Some(CutOff::new(until_ms, 0, [(member, Points(20))]));
        let price = Price::new(Basis::Rate, rate, Decimals::new(2)).ok();
        previewed(&world.state, PayoutRequest { price, until, ..PayoutRequest::new("march", 0) }).into_operation()
    };

    let number = world.ask_approvers(&close(&world, "0.5", now_ms));
    let fields = world.signed_fields(number);
    assert!(
        fields.contains("price: 0.5 for each point")
            && fields.contains("worth 10")
            && fields.contains("20 points to bank 1"),
        "{fields}"
    );

    world.settle(&SimulatedRound::default());
    world.submit(CHANGE_APPROVAL_TYPE, &[11, 12], &fields).unwrap();
    assert_ne!(world.ask_approvers(&close(&world, "5", now_ms)), number);
    assert_ne!(world.ask_approvers(&close(&world, "0.5", now_ms - 1)), number);
    world.operate("", close(&world, "0.5", now_ms)).reply.unwrap();

    let rows = vec![(0, world.stored_rows.payout_rows[&1][0].clone())];
    let back = Operation::ReturnPayout { name: "march".into(), rows };
    let number = world.ask_approvers(&back);
    world.submit(CHANGE_APPROVAL_TYPE, &[11, 12], &world.signed_fields(number)).unwrap();
    world.operate("", back).reply.unwrap();
    assert_eq!(world.state.paid_points(), Points::ZERO);

    let without_cut_off = crate::testing::close_payout(&world.state, "april", 0);
    let number = world.ask_approvers(&without_cut_off);
    world.settle(&SimulatedRound::default());
    assert_eq!(world.ask_approvers(&without_cut_off), number);
}

impl World {
    fn approve_all(&mut self, operation: &Operation) -> u64 {
        let number = self.ask_approvers(operation);
        self.submit(CHANGE_APPROVAL_TYPE, &[11, 12], &self.signed_fields(number)).unwrap();
        number
    }

    fn request_about(&mut self, payload_type: &str, key: u8, sequence: u64, field: &str) {
        self.submit(payload_type, &[key], &format!(r#""node":"{}","sequence":{sequence},{field}"#, id(key))).unwrap();
    }

    fn void_cause(&self, number: u64) -> Option<Void> {
        self.state.void_cause(self.state.change_requests(0).find(|request| request.number == number).unwrap())
    }
}

#[test]
fn an_approved_payout_pays_the_rows_that_were_shown_and_a_changed_row_waits() {
    let mut world = World::with_keys(&[1, 2, 3, 4, 5]);
    for key in 1..=4 {
        world.request_about(PAYOUT_ADDRESS_TYPE, key, 1, &format!(r#""address":"bank {key}""#));
    }
    world.require_all();

    let price = Price::new(Basis::Budget, "100", Decimals::new(0)).ok();
    let terms = PayoutRequest { price, ..first_payout("march", 0) };
    let number = world.approve_all(&terms.clone().into_operation());
    let requested_ms = world.state.clock.stamp_ms;
    let words = world.signed_fields(number);

    world.approve_all(&compensation(1_000));
    world.operate("", compensation(1_000)).reply.unwrap();
    world.request_about(PAYOUT_ADDRESS_TYPE, 2, 2, r#""address":"thief""#);
    world.request_about(CLAIM_TYPE, 3, 1, r#""amount":15"#);
    world.operate("", Operation::Expel(id(4))).reply.unwrap();
    world.request_about(PAYOUT_ADDRESS_TYPE, 5, 1, r#""address":"late""#);
    world.settle(&SimulatedRound::default());
    assert_eq!(world.void_cause(number), None);

    let (payout, rows) = close_with(&mut world, terms);
    let paid = rows.iter().enumerate().filter(|(position, _)| !payout.is_returned(*position));
    let paid: Vec<_> = paid.map(|(_, row)| (row.node, row.points, payout.amount_of(row))).collect();
    assert_eq!(paid, [(id(1), Points(20), Some(25))], "neither more points nor a larger share of the budget");
    assert!(words.contains(&rows_line(payout.digest)) && rows.len() == 4, "{words}");
    assert_eq!([1, 2, 3].map(|key| world.state.members[&id(key)].hot.earned.0), [1_010, 30, 15]);
    assert_eq!(payout.until_ms, Some(requested_ms));
    assert!(world.state.attachments.keys().eq([&crate::state::attachments::PAID_LINES]));
    world.check_consistency();
}

#[test]
fn a_request_that_no_change_can_use_is_void() {
    let mut world = with_address();
    world.require_all();
    let close = |name: &str| PayoutRequest { price: rate("1"), ..first_payout(name, 0) }.into_operation();
    let set = |value| Operation::ChangeSettings(interval(value));

    let later = PayoutRequest { price: rate("1"), after: Some("march-b".into()), ..PayoutRequest::new("march", 0) };

    for (operation, other, cause, again) in [
        (close("march"), close("march-b"), Void::OtherPayout, later.into_operation()),
        (set("5000"), set("4000"), Void::Outdated, set("5000")),
    ] {
        let number = world.approve_all(&operation);
        world.approve_all(&other);
        assert_eq!(world.void_cause(number), None);
        world.operate("", other).reply.unwrap();
        assert_eq!(world.void_cause(number), Some(cause));
        assert_ne!(world.ask_approvers(&again), number);
    }
}

#[test]
fn a_close_after_a_wrong_payout_opens_no_request() {
    let mut world = with_address();
    world.require_all();
    let close = PayoutRequest { after: Some("lost".into()), ..PayoutRequest::new("march", 0) };
    assert!(matches!(world.operate("", close.into_operation()).reply, Err(Rejection::Payout(_))));
    assert_eq!(world.state.change_requests(world.now_ms).count(), 0);
}

#[test]
fn the_config_file_needs_approvals_too() {
    let mut world = World::with_keys(&[]);
    world.require_all();
    world.operate("", Operation::ApplyFileSettings(Vec::new())).reply.unwrap();
    let number = world.ask_approvers(&Operation::ApplyFileSettings(interval("5000")));
    assert_eq!(world.ask_approvers(&Operation::ChangeSettings(interval("5000"))), number);
}

#[test]
fn an_edited_setting_stays_pending_while_its_request_waits() {
    let mut world = World::with_keys(&[]);
    world.raise_level(FeatureLevel::NEWEST);
    world.require_all();
    let reading = FileReading::new(world.state.only_super().unwrap(), &[("round.interval_ms".into(), "5_000".into())]);
    world.operate("", Operation::ReadFile(Box::new(reading))).reply.unwrap();

    assert_eq!(world.state.check_file_settings(&interval("5000")), Ok(()), "the first attempt opens the request");
    world.ask_approvers(&Operation::ChangeSettings(interval("5000")));
    assert_eq!(world.state.pending_file_settings(), interval("5000"));
    assert!(matches!(world.state.check_file_settings(&interval("5000")), Err(Rejection::Approval(_))));
}

#[test]
fn a_token_neither_resets_the_approvers_nor_gets_a_super_that_could() {
    let mut world = World::with_keys(&[1]);
    let permit = Operation::IssuePermit { digest: Digest::of(b"p"), role: TrustedRole::Super, valid_ms: 60_000 };
    world.by_token(permit.clone()).unwrap();
    world.require_all();
    assert_eq!(world.state.permits(0).count(), 0);
    assert_eq!(world.by_token(permit), Err(Rejection::Approval(ApprovalError::SuperByToken)));
    assert_eq!(world.by_token(Operation::ResetApprovers), Err(Rejection::Approval(ApprovalError::NeedsSocket)));

    let reset = crate::testing::decision(Operation::ResetApprovers, "", world.now_ms);
    world.apply(Command::Operate(reset)).reply.unwrap();
    world.by_token(compensation(5)).unwrap();
    world.operate("", list(&world, (3, 1), &[14], &[14])).reply.unwrap();
}
