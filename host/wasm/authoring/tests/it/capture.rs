//! Policy calls written as cases: a recorded round passes when it runs again, and a fault is reduced to the members
//! that cause it.

use authoring::{Case, CaseResult, CaseWriter, Expected, FailedCall, cases, measure};
use guests::{BAN_STRIKES, Guest, REWARD_FLAT, engine, limits, logging_guest, lottery_guest};
use kernel::Settings;
use kernel::model::policies::interface::sample;
use kernel::model::policies::{Policy, Slot, WasiAnswers};
use kernel::rules::rounds::calls::Inputs;
use policy::{Environment, Purpose, admit, admit_for_cluster, prepare};

/// A policy that panics if a member has the class 7.
fn panics_for_class_7() -> Guest {
    Guest {
        before: "(local.set $at (i32.load offset=128 (local.get $a)))
                 (block $done (loop $next
                   (br_if $done (i32.ge_u (local.get $i) (local.get $n)))
                   (if (i32.eq (i32.load (local.get $at)) (i32.const 7)) (then (call $log_panic) unreachable))
                   (local.set $at (i32.add (local.get $at) (i32.const 4)))
                   (local.set $i (i32.add (local.get $i) (i32.const 1)))
                   (br $next)))"
            .into(),
        ..logging_guest()
    }
}

/// A policy that panics with more than 12 members.
fn panics_above_12_members() -> Guest {
    let before = "(if (i32.gt_u (local.get $n) (i32.const 12)) (then (call $log_panic) unreachable))";
    Guest { before: before.into(), ..logging_guest() }
}

fn read_case(text: &str) -> Case {
    let mut read = cases(text).unwrap_or_else(|error| panic!("{error}\n{text}"));
    assert_eq!(read.len(), 1, "{text}");
    read.remove(0)
}

fn run_case(text: &str, component: &[u8]) -> CaseResult {
    read_case(text).run(engine(), Slot::Ban, component).unwrap()
}

#[test]
fn a_written_call_gets_the_random_bytes_of_its_round() {
    let component = lottery_guest().build();
    for answers in [WasiAnswers::Clock, WasiAnswers::Seed] {
        let policy = admit_for_cluster(engine(), Slot::Ban, &component, "{}", &limits(), answers).unwrap().policy;
        let (round, members, memory) = sample(policy.description());
        let settings = Settings::default();
        let inputs = Inputs { slot: Slot::Ban, config: "{}".into(), round, members, memory, settings };
        let judgement = policy.judge(&inputs.call()).result.unwrap();

        for has_fixed_random in [false, true] {
            let expected = Expected::Judged(&judgement, &[]);
            let writer =
                CaseWriter { remarks: &[], name: "draw", inputs: &inputs, has_fixed_random, names: &[], expected };
            assert_eq!(run_case(&writer.text(), &component).passed(), has_fixed_random != answers.has_seed());
        }
    }
}

#[test]
fn fault_in_a_case_is_reduced_to_one_member_and_reproduced() {
    let component = panics_for_class_7().build();
    let result = run_case(
        "[[case]]\nname = \"class 7 panics\"\nrounds = [\"++++ x 3\", \"+-++\"]\nstart.class = [1, 2, 7, 4]\n\
         start.strikes = [0, 0, 5, 0]\nexpect.standing = [\"good\", \"good\", \"good\", \"good\"]\n",
        &component,
    );
    assert!(result.differences.iter().any(|line| line.starts_with("the policy failed: round 2: trap: ")), "{result:?}");

    let failing = result.failed_call.expect("the failed call is missing");
    assert_eq!((failing.inputs.members.len(), failing.fault.kind.name()), (4, "trap"));
    assert_eq!(failing.inputs.round.number, 2, "the message names another round than the policy saw");

    let policy =
        prepare(engine(), Slot::Ban, &component, "{}", Purpose::Live, Environment::unstaged(limits())).unwrap();
    let minimal = failing.minimize(&policy).unwrap();
    assert_eq!((minimal.positions.as_slice(), minimal.population), ([2].as_slice(), 4));
    assert_eq!(minimal.call.names, ["member-3"]);
    let member_inputs = minimal.call.member_inputs(0);
    assert!(
        member_inputs.contains(&("class".into(), "7".into()))
            && member_inputs.contains(&("strikes".into(), "5".into())),
        "{member_inputs:?}"
    );

    let text = minimal.call.to_case();
    assert!(text.contains("too late"), "the panic's message is missing: {text}");
    let again = run_case(&text, &component);
    assert!(again.passed() && again.faults.len() == 1 && again.failed_call.is_none(), "{again:?}");

    // With a fixed policy, the case explains how to update it.
    let with_fixed_policy = run_case(&text, BAN_STRIKES);
    assert!(
        with_fixed_policy.differences[0].contains("none happened; if the policy is fixed"),
        "{with_fixed_policy:?}"
    );
    assert!(run_case(&text.replace("\"trap\"", "\"none\""), BAN_STRIKES).passed());

    // The case expects a fixed policy, but the policy still fails.
    let still_failing = run_case(&text.replace("\"trap\"", "\"none\""), &component);
    assert!(!still_failing.passed() && still_failing.failed_call.is_some(), "{still_failing:?}");
}

#[test]
fn fault_of_the_self_test_is_reduced_after_admission_fails() {
    let component = panics_above_12_members().build();
    let findings = admit(engine(), Slot::Ban, &component, "{}", &limits()).unwrap_err();
    assert_eq!(findings.0[0].check, "self-test");

    let policy =
        prepare(engine(), Slot::Ban, &component, "{}", Purpose::Live, Environment::unstaged(limits())).unwrap();
    let failing = FailedCall::from_self_test(&policy, Slot::Ban, "{}", &Settings::default()).unwrap();
    let minimal = failing.minimize(&policy).unwrap();
    assert_eq!(
        (minimal.positions.len(), minimal.population, minimal.ended_early),
        (13, 15, false),
        "13 members cause the fault"
    );
    assert!(run_case(&minimal.call.to_case(), &component).passed());
}

#[test]
fn fault_while_measuring_contains_its_call() {
    // This policy fails only with more than 100 members, so it passes the self-test.
    let before = "(if (i32.gt_u (local.get $n) (i32.const 100)) (then (call $log_panic) unreachable))";
    let guest = Guest { before: before.into(), ..logging_guest() };
    let admitted = guest.admit().unwrap();

    let failing =
        measure(&admitted.policy, Slot::Ban, "{}", 400, std::time::Duration::from_millis(1)).expect_err("it fails");
    assert_eq!(failing.inputs.members.len(), 400);
    let minimal = failing.minimize(&admitted.policy).unwrap();
    assert!((101..=110).contains(&minimal.positions.len()) && minimal.ended_early, "{}", minimal.positions.len());
}

fn inputs(slot: Slot, config: &str, policy: &dyn Policy) -> Inputs {
    let (round, members, memory) = sample(policy.description());
    Inputs { slot, config: config.into(), round, members, memory, settings: Settings::default() }
}

#[test]
fn recorded_round_passes_and_another_config_shows_differences() {
    let config = r#"{"ban":9,"suspend":4,"warn":2}"#;
    let admitted = admit(engine(), Slot::Ban, BAN_STRIKES, config, &limits()).unwrap();
    let inputs = inputs(Slot::Ban, config, &admitted.policy);
    let judgement = inputs.judge(&admitted.policy).result.unwrap();
    let reasons = &admitted.description.reasons;
    let expected = Expected::Judged(&judgement, reasons);
    let text =
        CaseWriter { remarks: &[], name: "round 100", inputs: &inputs, has_fixed_random: false, names: &[], expected }
            .text();

    let result = run_case(&text, BAN_STRIKES);
    assert!(result.passed(), "{result:?}\n{text}");

    let other = read_case(&text).with_config(r#"{"ban":9,"suspend":9,"warn":2}"#.into());
    let result = other.run(engine(), Slot::Ban, BAN_STRIKES).unwrap();
    assert_eq!(
        result.differences,
        ["member 10: strikes should be 0, but is 4"],
        "a member on probation keeps its 4 strikes if `suspend` is 9"
    );
}

#[test]
fn recorded_reward_round_passes() {
    let config = r#"{"points_per_round":7}"#;
    let admitted = admit(engine(), Slot::Reward, REWARD_FLAT, config, &limits()).unwrap();
    let inputs = inputs(Slot::Reward, config, &admitted.policy);
    let paid = inputs.reward(&admitted.policy).result.unwrap();
    let expected = Expected::Paid(&paid, &admitted.description.reasons);
    let text =
        CaseWriter { remarks: &[], name: "round 100", inputs: &inputs, has_fixed_random: false, names: &[], expected }
            .text();

    let result = read_case(&text).run(engine(), Slot::Reward, REWARD_FLAT).unwrap();
    assert!(result.passed(), "{result:?}\n{text}");

    let other = read_case(&text).with_config(r#"{"points_per_round":8}"#.into());
    assert!(!other.run(engine(), Slot::Reward, REWARD_FLAT).unwrap().passed());
}
