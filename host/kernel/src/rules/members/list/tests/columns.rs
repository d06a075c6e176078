//! What policies see of labels, owners and response times, and how labels are guarded.

use super::*;
use crate::model::checks::CheckResult;
use crate::observe::rounds::merge::merge;
use crate::transcripts::world::policy;
use crate::{Digest, RowWrite};

/// The state with a reward policy that requests one column.
fn requesting(world: &World, column: &str) -> State {
    let mut state = world.state.clone();
    state.policies.for_test().by_digest.get_mut(&policy("flat")).unwrap().description.extra = vec![column.into()];
    state
}

/// The values of `a`, `b` and `c` in a round in which each check takes 1,024 µs, and `c` fails.
fn column(world: &World, name: &str) -> [i64; 3] {
    let state = requesting(world, name);
    let positions = ["a", "b", "c"].map(|id| state.members.queue.binary_search(&key(id)).unwrap());
    let mut partial = checked(0, "---");
    for (at, verdict) in positions.into_iter().zip([PASSED, PASSED, NOT_FOUND]) {
        partial.checks.as_mut().unwrap().columns.set(at, CheckResult { verdict, duration_us: 1_024 });
    }

    let report = merge(&state, &world.next_round(), &state.members.queue, &[partial]);
    let inputs = DecisionInputs::gather(&state, report, Vec::new(), 0).inputs(Slot::Reward).unwrap();
    positions.map(|at| inputs.members.extra[0].values[at])
}

fn set_country(id: &str, country: &str) -> Operation {
    Operation::SetLabels { node: key(id), labels: vec![("country".into(), country.into())] }
}

#[test]
fn policies_see_labels_owners_and_the_duration_of_a_passed_check() {
    let mut world = World::with_list("enforce", "abc");
    world.sync(&["a http://a.org country=NZ", "b http://b.org country=NZ", "c http://c.org"]);
    world.operate("", set_country("b", "DE")).reply.unwrap();
    world.claim_listed("a");
    world.claim_listed("c");
    assert_eq!(column(&world, "label.country=NZ;DE"), [1, 2, 0]);
    assert_eq!(column(&world, "member.owner"), [1, 0, 1]);
    assert_eq!(column(&world, "member.response-us"), [1_024, 1_024, 0]);
}

#[test]
fn a_sync_records_each_change_of_a_label_that_a_policy_reads() {
    let mut world = World::with_list("enforce", "ab");
    world.sync(&["a http://a.org country=DE", "b http://b.org score=1"]);
    let mut state = requesting(&world, "label.country=NZ");

    let plan = state.plan_sync("mirrors", prepare(&rows(&["a http://a.org country=NZ", "b http://b.org score=2"])));
    let sync = testing::operate(Operation::ChangeList(plan.unwrap().parts().remove(0).into()), "", world.now_ms);
    let writes = state.apply_next(&sync).writes;

    let logged =
        |write| if let RowWrite::Change(row) = write { Some(format!("{}>{}", row.from, row.to)) } else { None };
    assert_eq!(writes.into_iter().filter_map(logged).collect::<Vec<_>>(), ["country=DE>country=NZ", ">2 changed"]);
}

#[test]
fn a_change_of_labels_with_an_old_tag_is_refused() {
    let mut world = World::with_list("enforce", "a");
    let tag = world.state.member_tag(&key("a"));
    world.operate_once(Digest::of(b"1"), tag, set_country("a", "DE")).reply.unwrap();
    let reply = world.operate_once(Digest::of(b"2"), tag, set_country("a", "NZ")).reply;
    assert!(matches!(reply, Err(Rejection::Changed { .. })), "{reply:?}");
}
