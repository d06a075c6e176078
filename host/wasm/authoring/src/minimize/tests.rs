use kernel::model::policies::interface::sample;
use kernel::model::policies::{Call, Description, Evaluation, FaultKind, Judgement, Reward};

use super::*;
use crate::cases::cases;

/// A policy that fails if a function of its inputs returns a message.
struct FailingPolicy {
    description: Description,
    fails: fn(&Call<'_>) -> Option<String>,
}

impl Policy for FailingPolicy {
    fn description(&self) -> &Description {
        &self.description
    }

    fn reward(&self, _: &Call<'_>) -> Evaluation<Reward> {
        Evaluation::native(Err(Fault::new(FaultKind::NotPrepared, "not a reward policy")))
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        let len = call.members.len();
        Evaluation::native(match (self.fails)(call) {
            Some(message) => Err(Fault::new(FaultKind::Trap, &message)),
            None => Ok(Judgement {
                strikes: vec![0; len],
                standing: vec![0; len],
                until: vec![0; len],
                reasons: vec![0; len],
                memory: call.memory.to_vec(),
            }),
        })
    }
}

/// A population in which each member has a different `earned`.
fn call(members: usize) -> Inputs {
    let description = Description { memory_bytes: 2, ..Description::default() };
    let (round, columns, memory) = sample(&description);
    let settings = Settings::default();
    let sample = Inputs { slot: Slot::Ban, config: "{}".into(), round, members: columns, memory, settings };
    let mut inputs = sample.select_rows(&(0..members).map(|at| at % 15).collect::<Vec<_>>());
    inputs.members.earned = (0..members as u64).collect();
    inputs
}

fn smallest(members: usize, fails: fn(&Call<'_>) -> Option<String>) -> Option<MinimalFailure> {
    let description = Description { memory_bytes: 2, ..Description::default() };
    let policy = FailingPolicy { description, fails };
    let inputs = call(members);
    let fault = inputs.check(&policy).expect_err("the call must fail");
    let names = (0..members).map(|at| format!("m-{at}")).collect();
    FailedCall { inputs, names, fault }.minimize(&policy)
}

#[test]
fn finds_one_failing_member_among_ten_thousand() {
    let minimal = smallest(10_000, |call| {
        let at = call.members.earned.iter().position(|earned| *earned == 7_321)?;
        Some(format!("index out of bounds at {at} of {}", call.members.len()))
    })
    .unwrap();

    assert_eq!(
        (minimal.positions.as_slice(), minimal.population, minimal.ended_early),
        ([7_321].as_slice(), 10_000, false)
    );
    assert!(minimal.calls <= 30, "{}", minimal.calls);
    assert_eq!(minimal.call.names, ["m-7321"]);
    assert_eq!(minimal.call.fault.message, "index out of bounds at 0 of 1");

    let member_inputs = minimal.call.member_inputs(0);
    let value = |key: &str| member_inputs.iter().find(|(name, _)| name == key).map(|(_, value)| value.clone());
    assert_eq!((value("name"), value("earned")), (Some("m-7321".into()), Some("7321".into())));
}

#[test]
fn finds_two_members_that_fail_only_together() {
    let minimal = smallest(500, |call| {
        let both = [17, 403].iter().all(|earned| call.members.earned.contains(earned));
        both.then(|| "both members are present".into())
    })
    .unwrap();
    assert_eq!((minimal.positions, minimal.ended_early), (vec![17, 403], false));
}

#[test]
fn keeps_the_whole_population_if_all_are_needed() {
    let minimal = smallest(20, |call| (call.members.len() >= 20).then(|| "too many".into())).unwrap();
    assert_eq!((minimal.positions.len(), minimal.ended_early), (20, false));
    let minimal = smallest(9_000, |call| (call.members.len() >= 9_000).then(|| "too many".into())).unwrap();
    assert_eq!((minimal.positions.len(), minimal.ended_early), (9_000, true));
    assert!(minimal.calls <= MAX_CALLS + 1, "{}", minimal.calls);
}

#[test]
fn ignores_a_different_fault_of_fewer_members() {
    let minimal = smallest(64, |call| {
        if call.members.len() < 10 {
            return Some("attempt to divide by zero".into());
        }
        call.members.earned.contains(&3).then(|| "the policy failed at member 3".into())
    })
    .unwrap();
    assert!(minimal.positions.len() >= 10 && minimal.positions.contains(&3), "{:?}", minimal.positions);
}

#[test]
fn returns_none_if_the_fault_is_not_reproducible() {
    let description = Description { memory_bytes: 2, ..Description::default() };
    let policy = FailingPolicy { description, fails: |_| None };
    let inputs = call(3);
    let names = Vec::new();
    let failing = |kind| FailedCall { inputs: inputs.clone(), names: names.clone(), fault: Fault::new(kind, "late") };
    assert!(failing(FaultKind::Trap).minimize(&policy).is_none());
    assert!(failing(FaultKind::Deadline).minimize(&policy).is_none());
}

#[test]
fn finds_a_fault_without_members() {
    let description = Description::default();
    let policy = FailingPolicy { description, fails: |call| call.members.is_empty().then(|| "nobody".into()) };
    let failing = FailedCall::from_self_test(&policy, Slot::Ban, "{}", &Settings::default()).unwrap();
    let minimal = failing.minimize(&policy).unwrap();
    assert_eq!((minimal.positions.len(), minimal.population), (0, 0));
    assert_eq!(cases(&minimal.call.to_case()).unwrap().len(), 1);
    let never_fails = FailingPolicy { description: Description::default(), fails: |_| None };
    assert!(FailedCall::from_self_test(&never_fails, Slot::Ban, "{}", &Settings::default()).is_none());
}

#[test]
fn case_of_a_fault_contains_the_same_call() {
    let minimal =
        smallest(100, |call| call.members.earned.contains(&42).then(|| "\u{1b}[31m \"red\"\n".into())).unwrap();
    let text = minimal.call.to_case();
    assert!(!text.contains('\u{1b}') && text.contains("expect.fault = \"trap\""), "{text}");
    let read = cases(&text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    let description = Description { memory_bytes: 2, ..Description::default() };
    assert_eq!(read[0].inputs(Slot::Ban, &description).unwrap().unwrap(), minimal.call.inputs);
}
