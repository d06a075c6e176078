use std::sync::Mutex;

use super::*;
use crate::model::policies::interface::flag;
use crate::model::policies::memory::inflate_delta;
use crate::model::policies::{Memory, PolicyRow, Tariff};
use crate::model::rounds::{Indexed, PartialReport, cause, fact};
use crate::observe::rounds::fixture::{OPEN, node, partial_from, state};
use crate::observe::rounds::merge::merge;
use crate::rules::policies::columns::is_extra;
use crate::{MemberNumber, Points, RoundId, Standing};

/// The inputs of a policy call, and their digest as the caller computes it.
type RecordedCall = (RoundInput, Members, Vec<u8>, Digest);

/// Returns fixed answers and records its calls.
struct FixedPolicy {
    description: Description,
    reward: Reward,
    judgement: Judgement,
    calls: Mutex<Vec<RecordedCall>>,
}

impl FixedPolicy {
    fn record_call<T>(&self, call: &Call<'_>, slot: Slot, answer: &T) -> Evaluation<T>
    where
        T: Clone,
    {
        let recorded = (call.round.clone(), call.members.clone(), call.memory.to_vec(), call.digest(slot));
        self.calls.lock().unwrap().push(recorded);
        let log = vec![LogLine { level: 2, message: slot.name().into() }];
        Evaluation { result: Ok(answer.clone()), fuel: 7, log }
    }

    fn only_call(&self) -> RecordedCall {
        let calls = self.calls.lock().unwrap();
        let [call] = &calls[..] else { panic!("called {} times", calls.len()) };
        call.clone()
    }
}

impl Policy for FixedPolicy {
    fn description(&self) -> &Description {
        &self.description
    }

    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        self.record_call(call, Slot::Reward, &self.reward)
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        self.record_call(call, Slot::Ban, &self.judgement)
    }
}

/// A policy for `len` members with two bytes of memory each, which it sets to `memory`.
fn fixed_policy(len: usize, memory: u8, extra: &[&str]) -> FixedPolicy {
    let memory = vec![memory; 2 * len];
    FixedPolicy {
        description: Description {
            memory_bytes: 2,
            reasons: vec!["one".into()],
            extra: extra.iter().map(|name| (*name).into()).collect(),
            ..Description::default()
        },
        reward: Reward {
            points: vec![10; len],
            reasons: vec![1; len],
            memory: memory.clone(),
            tariff: Tariff::default(),
        },
        judgement: Judgement {
            strikes: vec![1; len],
            standing: vec![0; len],
            until: vec![0; len],
            reasons: vec![1; len],
            memory,
        },
        calls: Mutex::default(),
    }
}

const BAN: Digest = Digest([2; 32]);
const REWARD: Digest = Digest([1; 32]);

fn install_policy(state: &mut State, slot: Slot, policy: Digest, description: &Description) {
    let row = PolicyRow {
        ready_validators: Vec::new(),
        unready_validators: Vec::new(),
        slot,
        component: policy,
        config: format!("{{\"slot\":\"{slot}\"}}"),
        config_digest: policy,
        description: description.clone(),
        ready_seats: Vec::new(),
        staged: RoundId(0),
        unused_since: RoundId(0),
        unready_seats: Vec::new(),
        approvals: None,
    };
    state.policies.for_test().by_digest.insert(policy, row);

    let slot = state.policies.for_test().unmarked_slot(slot);
    slot.row.active = Some(policy);
    slot.memory = Memory::new(description.memory_bytes as usize);
}

/// A cluster of `len` members with these active policies.
fn cluster(len: u8, ban: &FixedPolicy, reward: &FixedPolicy) -> State {
    let mut state = state(2, len);
    state.rounds.for_test().settled_ms = 1_000;
    state.rounds.for_test().settled_digest = Digest([9; 32]);
    state.group.for_test().applied = LogIndex(77);
    state.settings.for_test().version = 3;
    install_policy(&mut state, Slot::Ban, BAN, &ban.description);
    install_policy(&mut state, Slot::Reward, REWARD, &reward.description);
    state
}

/// Merges the reports of two supers, each with one letter per member as in [`partial_from`].
fn report(state: &State, letters: [&str; 2]) -> Report {
    merge(state, &OPEN, &state.members.queue, &[partial_from(0, letters[0]), partial_from(1, letters[1])])
}

fn run(state: &State, report: Report, ban: &FixedPolicy, reward: &FixedPolicy) -> Settle {
    DecisionInputs::gather(state, report, Vec::new(), 12_500).run(Some(ban), Some(reward), "native").0
}

fn fault<T>(decision: &SlotDecision<T>) -> Option<FaultKind> {
    match &decision.answer {
        Answer::Fault(fault) => Some(fault.kind),
        Answer::Columns(_) | Answer::NotCalled => None,
    }
}

#[test]
fn a_reading_is_missing_without_its_name_and_for_a_member_in_doubt() {
    use crate::model::members::readings::MISSING;

    for (causes, expected) in [(0, [-3_500_000, 7, MISSING]), (cause::LAG, [-3_500_000, MISSING, MISSING])] {
        let ban = fixed_policy(3, 0, &[]);
        let reward = fixed_policy(3, 0, &["reading.temp", "reading.wind"]);
        let mut state = cluster(3, &ban, &reward);
        state.settings.for_test().active.set("readings.names", "temp").unwrap();

        let mut report = report(&state, ["sms", "sms"]);
        report.readings.0[0].values = vec![-3_500_000, 7, MISSING];
        report.guard_result.causes = causes;
        assert_eq!(
            report.reorder(&state.members.queue, &state.members.queue).readings,
            report.readings,
            "as a shadow gets them"
        );

        let inputs = DecisionInputs::gather(&state, report, Vec::new(), 12_500).inputs(Slot::Reward).unwrap();
        assert_eq!(inputs.members.extra[0].values, expected);
        assert_eq!(inputs.members.extra[1].values, [MISSING; 3]);
    }
}

#[test]
fn columns_contain_the_data_of_state_and_report() {
    let ban = fixed_policy(3, 0, &[]);
    let reward = fixed_policy(3, 0, &[]);
    let mut state = cluster(3, &ban, &reward);
    let member = state.members.get_mut(&node(1)).unwrap();
    member.profile.class = 5;
    member.profile.network_group = 6;
    member.profile.version.minor += 1;
    member.hot.age = 40;
    member.hot.strikes = 4;
    member.hot.standing = Standing::Probation;
    member.hot.earned = Points(99);
    state
        .policies
        .for_test()
        .unmarked_slot(Slot::Ban)
        .memory
        .row_mut(MemberNumber(1))
        .unwrap()
        .copy_from_slice(&[8, 9]);

    let mut first =
        PartialReport { rtt: vec![0, 700, 0], data: vec![Indexed { index: 1, value: 12 }], ..partial_from(0, "ms-") };
    first.return_requests.set(2);
    first.facts = vec![Indexed { index: 0, value: fact::LATE }];
    let second = PartialReport { rtt: vec![0, 500, 0], ..partial_from(1, "ms-") };
    let report = merge(&state, &OPEN, &state.members.queue, &[first, second]);

    let settle = run(&state, report.clone(), &ban, &reward);
    let (round, members, memory, digest) = ban.only_call();
    assert_eq!(
        members,
        Members {
            presence: vec![0, 1, 0],
            facts: vec![fact::MISSED | fact::LATE, 0, fact::ABSENT],
            rtt_us: vec![0, 500, 0],
            observers: vec![0x0300, 0x0303, 0],
            age: vec![0, 40, 0],
            standing: vec![0, 4, 0],
            strikes: vec![0, 4, 0],
            earned: vec![0, 99, 0],
            data: vec![0, 12, 0],
            class: vec![0, 5, 0],
            group: vec![0, 6, 0],
            flags: vec![0, flag::NEWER_VERSION, flag::ASKED_TO_RETURN],
            extra: Vec::new(),
        }
    );

    assert_eq!(memory, [0, 0, 8, 9, 0, 0]);
    assert_eq!(
        round,
        RoundInput {
            number: 10,
            now_ms: 12_500,
            elapsed_ms: 11_500,
            interval_ms: 10_000,
            population: 3,
            suspect: false,
            seed: Digest([9; 32]),
        }
    );

    assert_eq!((settle.ban.policy, settle.ban.input, settle.ban.fuel), (Some(BAN), Some(digest), 7));
    assert_eq!(settle.reward.input, Some(reward.only_call().3));
    assert_eq!((settle.round, settle.term, settle.now_ms), (report.round, report.term, 12_500));
    assert_eq!((settle.settings_version, settle.state_index, settle.engine.as_str()), (3, LogIndex(77), "native"));
    assert_eq!(settle.report, report);
}

#[test]
fn the_ban_policy_is_called_first_and_each_gets_its_own_memory_and_extra_columns() {
    let ban = fixed_policy(3, 1, &["observer.1.presence", "observer.1.rtt-us"]);
    let reward = fixed_policy(3, 2, &["observer.0.presence"]);
    let mut state = cluster(3, &ban, &reward);
    state
        .policies
        .for_test()
        .unmarked_slot(Slot::Reward)
        .memory
        .row_mut(MemberNumber(2))
        .unwrap()
        .copy_from_slice(&[5, 5]);
    let second = PartialReport { rtt: vec![300, 0, 0], ..partial_from(1, "sm-") };
    let report = merge(&state, &OPEN, &state.members.queue, &[partial_from(0, "s-m"), second]);

    let decision_inputs = DecisionInputs::gather(&state, report, Vec::new(), 2_000);
    assert_eq!(decision_inputs.policies(), (Some(BAN), Some(REWARD)));
    let (settle, log) = decision_inputs.run(Some(&ban), Some(&reward), "native");
    let order: Vec<Slot> = log.iter().map(|(slot, _)| *slot).collect();
    assert_eq!(order, [Slot::Ban, Slot::Reward]);

    let extra = |policy: &FixedPolicy| {
        policy.only_call().1.extra.iter().map(|c| (c.name.clone(), c.values.clone())).collect::<Vec<_>>()
    };
    assert_eq!(
        extra(&ban),
        [("observer.1.presence".into(), vec![1, 0, 2]), ("observer.1.rtt-us".into(), vec![300, 0, 0])]
    );
    assert_eq!(extra(&reward), [("observer.0.presence".into(), vec![1, 2, 0])]);
    assert_eq!(reward.only_call().2, [0, 0, 0, 0, 5, 5]);

    let Answer::Columns(columns) = &settle.reward.answer else { panic!() };
    assert_eq!(inflate_delta(&columns.delta, 6).unwrap(), [2, 2, 2, 2, 7, 7]);
}

#[test]
fn in_a_suspect_round_nobody_is_judged_and_only_rows_that_are_up_change() {
    let ban = fixed_policy(10, 1, &[]);
    let reward = fixed_policy(10, 3, &["observer.0.presence"]);
    let mut state = cluster(10, &ban, &reward);
    state
        .policies
        .for_test()
        .unmarked_slot(Slot::Reward)
        .memory
        .row_mut(MemberNumber(9))
        .unwrap()
        .copy_from_slice(&[5, 5]);
    let mut report = report(&state, ["ssssmmmmmm", "----------"]);
    report.facts[9] |= fact::LATE;
    assert_eq!(report.guard_result.causes, cause::MISSING);

    let decision_inputs = DecisionInputs::gather(&state, report, Vec::new(), 2_000);
    assert_eq!(decision_inputs.policies(), (None, Some(REWARD)));
    let (settle, _) = decision_inputs.run(Some(&ban), Some(&reward), "native");
    assert!(ban.calls.lock().unwrap().is_empty());
    assert_eq!((settle.ban.policy, settle.ban.input, settle.ban.answer), (Some(BAN), None, Answer::NotCalled));

    let (round, members, _, _) = reward.only_call();
    assert!(round.suspect);
    assert_eq!(members.presence, [1, 1, 1, 1, 2, 2, 2, 2, 2, 2]);
    assert_eq!((members.facts[9], members.observers[9], members.observers[0]), (0, 0, 0x0101));
    assert_eq!(members.extra[0].values, [1, 1, 1, 1, 2, 2, 2, 2, 2, 2]);

    let Answer::Columns(columns) = &settle.reward.answer else { panic!() };
    assert_eq!(columns.points, [10, 10, 10, 10, 0, 0, 0, 0, 0, 0]);
    assert_eq!(columns.reasons, [1, 1, 1, 1, 0, 0, 0, 0, 0, 0]);
    let change = inflate_delta(&columns.delta, 20).unwrap();
    assert_eq!(change, [[3; 8].as_slice(), &[0; 12]].concat());
}

#[test]
fn an_unchanged_memory_has_an_empty_delta() {
    let ban = fixed_policy(3, 0, &[]);
    let reward = fixed_policy(3, 0, &[]);
    let state = cluster(3, &ban, &reward);
    let Answer::Columns(columns) = run(&state, report(&state, ["sss", "sss"]), &ban, &reward).ban.answer else {
        panic!()
    };
    assert!(columns.delta.is_empty());
}

#[test]
fn an_invalid_answer_is_a_fault_of_its_slot_only() {
    type Break = fn(&mut FixedPolicy);
    let breaks: [(Break, Option<FaultKind>, Option<FaultKind>); 8] = [
        (|_| {}, None, None),
        (|policy| policy.judgement.until.push(0), Some(FaultKind::Length), None),
        (|policy| policy.judgement.standing[1] = 4, Some(FaultKind::Code), None),
        (|policy| policy.judgement.memory.truncate(5), Some(FaultKind::Length), None),
        (|policy| policy.reward.points.truncate(2), None, Some(FaultKind::Length)),
        (|policy| policy.reward.reasons[0] = 2, None, Some(FaultKind::Code)),
        (|policy| policy.reward.points = vec![1_000, 1_000, 1_001], None, Some(FaultKind::Points)),
        (|policy| policy.reward.points = vec![3_000, 0, i64::MIN], None, None),
    ];

    for (at, (spoil, ban_fault, reward_fault)) in breaks.into_iter().enumerate() {
        let mut ban = fixed_policy(3, 0, &[]);
        let mut reward = fixed_policy(3, 0, &[]);
        spoil(&mut ban);
        spoil(&mut reward);
        let state = cluster(3, &ban, &reward);
        let settle = run(&state, report(&state, ["sss", "sss"]), &ban, &reward);
        assert_eq!((fault(&settle.ban), fault(&settle.reward)), (ban_fault, reward_fault), "{at}");
        assert!(settle.ban.input.is_some() && settle.reward.fuel == 7, "input and fuel are recorded");
    }
}

#[test]
fn a_change_of_memory_over_the_limit_is_a_fault() {
    let mut ban = fixed_policy(3, 0, &[]);
    let reward = fixed_policy(3, 0, &[]);
    ban.description.memory_bytes = 4_096;
    // Random bytes, which cannot be compressed.
    ban.judgement.memory = (0..384_u32).flat_map(|i| Digest::of(&i.to_le_bytes()).0).collect();
    let mut state = cluster(3, &ban, &reward);
    assert_eq!(fault(&run(&state, report(&state, ["sss", "sss"]), &ban, &reward).ban), None);

    (state.settings.for_test().active.delta_base_bytes, state.settings.for_test().active.delta_member_bytes) =
        (10_000, 100);
    let settle = run(&state, report(&state, ["sss", "sss"]), &ban, &reward);
    assert_eq!((fault(&settle.ban), fault(&settle.reward)), (Some(FaultKind::Delta), None));
}

#[test]
fn a_slot_whose_policy_is_not_prepared_faults_and_one_without_a_policy_is_not_called() {
    let ban = fixed_policy(3, 0, &[]);
    let reward = fixed_policy(3, 0, &[]);
    let mut state = cluster(3, &ban, &reward);
    let up = report(&state, ["sss", "sss"]);
    let gather = |state: &State| DecisionInputs::gather(state, up.clone(), Vec::new(), 2_000);

    let (settle, _) = gather(&state).run(None, Some(&reward), "native");
    assert_eq!(
        (fault(&settle.ban), settle.ban.policy, settle.ban.input),
        (Some(FaultKind::NotPrepared), Some(BAN), None)
    );
    assert_eq!(fault(&settle.reward), None);

    // Another policy was compiled in its place.
    let mut other = fixed_policy(3, 0, &[]);
    other.description.memory_bytes = 3;
    let (settle, _) = gather(&state).run(Some(&other), Some(&other), "native");
    assert_eq!(fault(&settle.ban), Some(FaultKind::NotPrepared));

    state.policies.for_test().unmarked_slot(Slot::Ban).row.active = None;
    let (settle, _) = gather(&state).run(None, Some(&reward), "native");
    assert_eq!((settle.ban.policy, settle.ban.answer), (None, Answer::NotCalled));
}

#[test]
fn an_empty_queue_is_decided_too() {
    let ban = fixed_policy(0, 0, &[]);
    let reward = fixed_policy(0, 0, &[]);
    let state = cluster(0, &ban, &reward);
    let settle = run(&state, report(&state, ["", ""]), &ban, &reward);
    assert_eq!((fault(&settle.ban), fault(&settle.reward)), (None, None));
    assert_eq!(reward.only_call().0.population, 0);
}

#[test]
fn extra_columns_are_known_by_name() {
    for (name, known) in [
        ("observer.0.presence", true),
        ("observer.7.rtt-us", true),
        ("observer.8.presence", false),
        ("observer.01.presence", false),
        ("observer.0.rtt_us", false),
        ("observer.N.presence", false),
        ("presence", false),
    ] {
        assert_eq!(is_extra(name), known, "{name}");
    }
}

#[test]
fn extracted_inputs_give_the_same_answer() {
    let ban = fixed_policy(3, 7, &["observer.1.presence"]);
    let reward = fixed_policy(3, 8, &[]);
    let mut state = cluster(3, &ban, &reward);
    for at in 0..3 {
        state.members.get_mut(&node(at)).unwrap().hot.strikes = u16::from(at) + 1;
    }

    let decision_inputs = DecisionInputs::gather(&state, report(&state, ["sms", "-ss"]), Vec::new(), 12_500);
    let extracted = Slot::OF_ROUNDS.map(|slot| decision_inputs.inputs(slot).unwrap());
    let (settle, _) = decision_inputs.run(Some(&ban), Some(&reward), "native");
    assert_eq!(extracted.each_ref().map(|inputs| Some(inputs.digest())), [settle.reward.input, settle.ban.input]);
    assert_eq!(extracted[0].reward(&reward).result.unwrap(), reward.reward);
    assert_eq!(extracted[1].judge(&ban).result.unwrap(), ban.judgement);

    let selected = extracted[1].select_rows(&[2, 0, 9]);
    assert_eq!((selected.round.population, selected.members.strikes.clone()), (2, vec![3, 1]));
    assert_eq!((selected.memory.len(), selected.members.extra[0].values.len()), (4, 2));
    assert_eq!(selected.members.len(), selected.members.rtt_us.len());
    assert_eq!(extracted[1].select_rows(&[0, 1, 2]), extracted[1]);
}

#[test]
fn repeated_calls_are_checked_like_settlements() {
    let mut ban = fixed_policy(3, 0, &[]);
    let mut reward = fixed_policy(3, 0, &[]);
    ban.judgement.standing = vec![0, 4, 0];
    reward.reward.points = vec![3_001, 0, 0];
    let state = cluster(3, &ban, &reward);

    let decision_inputs = DecisionInputs::gather(&state, report(&state, ["sss", "sss"]), Vec::new(), 12_500);
    let fails = |slot, policy: &FixedPolicy| decision_inputs.inputs(slot).unwrap().check(policy).unwrap_err();
    let faults = (fails(Slot::Ban, &ban), fails(Slot::Reward, &reward));
    let settle = decision_inputs.clone().run(Some(&ban), Some(&reward), "native").0;
    assert_eq!((Some(faults.0.kind), Some(faults.1.kind)), (fault(&settle.ban), fault(&settle.reward)));
    assert_eq!((faults.0.kind, faults.1.kind), (FaultKind::Code, FaultKind::Points));

    let settle = decision_inputs.without_points_limit().run(Some(&ban), Some(&reward), "native").0;
    assert!(matches!(settle.reward.answer, Answer::Columns(columns) if columns.points == [3_001, 0, 0]));
}

#[test]
fn a_suspect_round_has_no_inputs_for_the_ban_policy_and_pays_only_members_that_are_up() {
    let ban = fixed_policy(2, 0, &[]);
    let reward = fixed_policy(2, 9, &[]);
    let state = cluster(2, &ban, &reward);
    let mut report = report(&state, ["sm", "sm"]);
    report.guard_result.causes = cause::LAG;

    let decision_inputs = DecisionInputs::gather(&state, report, Vec::new(), 12_500);
    assert_eq!(decision_inputs.inputs(Slot::Ban), None);
    let paid = decision_inputs.inputs(Slot::Reward).unwrap().reward(&reward).result.unwrap();
    assert_eq!((paid.points, paid.memory), (vec![10, 0], vec![9, 9, 0, 0]));
}
