use super::*;
use crate::model::rounds::fact;

fn merged(mode: &str, seats: &[&str]) -> Report {
    merged_partials(mode, &seats.iter().zip(0..).map(|(letters, seat)| checked(seat, letters)).collect::<Vec<_>>())
}

fn merged_partials(mode: &str, partials: &[PartialReport]) -> Report {
    merged_at(FeatureLevel::NEWEST, mode, partials)
}

#[test]
fn under_enforce_a_member_is_up_only_if_it_answers_and_passes() {
    let seats = ["pffffvsm-", "-pvf-v-m-"];
    let report = merged("enforce", &seats);
    assert_eq!(presence_letters(&report), "uuddd??dd");
    let failed: Vec<_> = (0..9).filter(|at| report.facts[*at] & fact::FAILED_CHECK != 0).collect();
    assert_eq!(failed, [2, 3, 4]);

    let observed = merged("observe", &seats);
    let off = merged("off", &seats);
    assert_eq!(presence_letters(&off), "uuuuuuudd");
    assert_eq!(observed.checks.as_ref().unwrap().seats, report.checks.unwrap().seats);
    assert_eq!(Report { checks: None, ..observed }, off);
}

#[test]
fn a_super_without_results_or_with_those_of_a_replaced_check_harms_nobody() {
    let mut replaced = checked(0, "pf");
    replaced.checks.as_mut().unwrap().policy = policy("check:2");
    for partial in [replaced, partial_from(0, "ss")] {
        assert_eq!(presence_letters(&merged_partials("enforce", &[partial])), "??");
    }
}

#[test]
fn a_few_replies_that_cause_faults_are_no_fault_of_the_round() {
    let has_fault = |letters| merged("enforce", &[letters]).checks.unwrap().fault.is_some();
    assert_eq!(["tpp", "ttpf", "ttp", "tvv"].map(has_fault), [false, false, true, true]);
}

#[test]
fn columns_that_do_not_fit_the_queue_are_refused() {
    let mut partial = checked(0, "ppp");
    assert_eq!(merge::check_lengths(&partial, 3), Ok(()));
    partial.checks.as_mut().unwrap().unpublished = vec![3];
    assert!(merge::check_lengths(&partial, 3).is_err());
    partial.checks = checked(0, "pp").checks;
    assert!(merge::check_lengths(&partial, 3).is_err());
}

#[test]
fn policies_get_the_median_value_and_each_supers_view() {
    let mut partials = ["pfp", "pfp", "pff"].iter().zip(0..).map(|(l, seat)| checked(seat, l)).collect::<Vec<_>>();
    for (partial, value) in partials.iter_mut().zip([7, 1_000_000, 9]) {
        let result = CheckResult { verdict: Verdict { value, ..PASSED }, duration_us: value as u32 };
        partial.checks.as_mut().unwrap().columns.set(0, result);
    }

    let mut world = World::with_checks("enforce", "ABC");
    let names = ["check.result", "check.reason", "check.value", "check.us", "observer.2.check-result"];
    let names = names.into_iter().chain(["observer.1.check-value", "observer.2.presence", "observer.5.check-result"]);
    world.state.policies.for_test().by_digest.get_mut(&policy("flat")).unwrap().description.extra =
        names.map(String::from).collect();

    let inputs = DecisionInputs::gather(&world.state, merged_partials("enforce", &partials), Vec::new(), 0);
    let members = inputs.inputs(Slot::Reward).unwrap().members;
    let columns: Vec<_> = members.extra.into_iter().map(|column| column.values).collect();
    let expected = [[1, 0, 1], [0, 1, 0], [9, 404, 0], [9, 0, 0], [1, 0, 0], [1_000_000, 404, 0], [1, 0, 0], [2, 2, 2]];
    assert_eq!(columns, expected);
    assert_eq!(members.observers, [0x0707, 0x0700, 0x0703]);
}

#[test]
fn a_reordered_report_keeps_each_members_checks() {
    let report = merged("enforce", &["pfv"]);
    let order = [0, 1, 2].map(fixture::node);
    let checks = report.reorder(&order, &[1, 2, 3].map(fixture::node)).checks.unwrap();
    let verdicts = [0, 1, 2].map(|at| checks.result_of(Seat(0), at).map(|result| result.verdict));
    assert_eq!(verdicts, [Some(NOT_FOUND), Some(HostReason::NoRoute.into()), None]);
    assert_eq!(checks.confirmed.count(), 0);
}
