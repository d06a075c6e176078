use proptest::prelude::*;
use test_support::seeds;

use super::*;
use crate::base::limits::{MAINTENANCE_WINDOWS, OBJECTION_CHARS, OPEN_OBJECTIONS};
use crate::model::members::{MaintenanceError, Objection, ObjectionError};
use crate::model::policies::Slot;
use crate::model::policies::interface::flag;
use crate::observe::rounds::guard;
use crate::rules::rounds::calls::DecisionInputs;
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, FeatureLevel, Leave, Operation, Settings, Standing, testing};

const HOUR: u64 = 3_600_000;
const DAY: u64 = 24 * HOUR;

/// A cluster whose only member, A, was up for one round.
fn cluster() -> World {
    cluster_at(FeatureLevel::NEWEST)
}

fn cluster_at(level: FeatureLevel) -> World {
    let mut world = World::at_level(level, Settings::default(), &["strikes", "flat"]);
    join(&mut world).unwrap();
    settle(&mut world, 2, &SimulatedRound::default());
    world
}

fn join(world: &mut World) -> Result<Reply, Rejection> {
    world.apply(Command::Join(world.join("A"))).reply
}

fn settle(world: &mut World, rounds: u64, observed: &SimulatedRound) {
    (0..rounds).for_each(|_| drop(world.settle(observed)));
}

fn down() -> SimulatedRound {
    SimulatedRound { down: [node("A")].into(), ..SimulatedRound::default() }
}

fn member(world: &World) -> &Member {
    &world.state.members[&node("A")]
}

fn request(world: &World, action: OwnerAction) -> OwnerRequest {
    let sequence = member(world).next_owner_sequence();
    let now_ms = world.now_ms;
    OwnerRequest { expires_ms: now_ms + HOUR, ..testing::owner_request(node("A"), sequence, action, now_ms) }
}

fn ask(world: &mut World, action: OwnerAction) -> Result<Reply, Rejection> {
    world.apply(Command::Owner(Box::new(request(world, action)))).reply
}

fn declare(world: &mut World, in_ms: u64, duration_ms: u64) -> Result<Reply, Rejection> {
    ask(world, OwnerAction::DeclareMaintenance { start_ms: Some(world.now_ms + in_ms), duration_ms })
}

fn object(world: &mut World, reason: &str) -> Result<Reply, Rejection> {
    ask(world, OwnerAction::Object { reason: reason.into() })
}

fn answer(world: &mut World, accepted: bool) -> Result<Reply, Rejection> {
    world
        .operate("", Operation::AnswerObjection { node: node("A"), accepted, reason: "checked".into(), number: None })
        .reply
}

#[test]
fn rounds_that_overlap_a_window_have_the_flag_and_a_miss_does_not_make_them_suspect() {
    let mut world = cluster();
    declare(&mut world, 15_000, 20_000).unwrap();
    for is_covered in [false, true, true, true, false] {
        let report = world.settlement(&down()).report;
        assert_eq!(guard::evaluate(&report, &world.state).missing, u32::from(!is_covered));
        let inputs = DecisionInputs::gather(&world.state, report, Vec::new(), world.now_ms + 10_000);
        for slot in Slot::OF_ROUNDS {
            assert_eq!(inputs.inputs(slot).unwrap().members.flags[0] == flag::MAINTENANCE, is_covered);
        }
        world.settle(&SimulatedRound::default());
    }
}

#[test]
fn a_window_needs_notice_and_quota_and_an_early_end_returns_the_rest() {
    use MaintenanceError::{NoWindow, Overlap, Quota, Start, TooShort};
    use Rejection::Maintenance;

    let mut world = cluster();
    for in_ms in [9_999, 91 * DAY] {
        assert!(matches!(declare(&mut world, in_ms, HOUR), Err(Maintenance(Start { .. }))));
    }
    assert_eq!(declare(&mut world, HOUR, 1), Err(Maintenance(TooShort { min_ms: 10_000 })));

    let over_quota = |hours| Err(Maintenance(Quota { quota_ms: 8 * HOUR, available_ms: hours * HOUR }));
    assert_eq!(declare(&mut world, HOUR, u64::MAX), over_quota(8));
    declare(&mut world, HOUR, 6 * HOUR).unwrap();
    assert!(matches!(declare(&mut world, 2 * HOUR, HOUR), Err(Maintenance(Overlap(_)))));
    assert_eq!(declare(&mut world, DAY, 3 * HOUR), over_quota(2));

    world.now_ms += 2 * HOUR;
    let end = OwnerAction::EndMaintenance { start_ms: None };
    ask(&mut world, end.clone()).unwrap();
    assert_eq!(ask(&mut world, end.clone()), Err(Maintenance(NoWindow)));
    assert_eq!(declare(&mut world, DAY, 8 * HOUR), over_quota(7));

    world.now_ms += 30 * DAY;
    declare(&mut world, HOUR, 8 * HOUR).unwrap();
    ask(&mut world, end).unwrap();
    assert_eq!(member(&world).windows(), [], "old and cancelled windows are dropped");
}

#[test]
fn requests_per_round_and_stored_windows_are_limited() {
    let mut world = cluster();
    for count in 1..=MAINTENANCE_WINDOWS as u64 {
        declare(&mut world, count * HOUR, 10_000).unwrap();
        if count.is_multiple_of(OWNER_REQUESTS_ROUND.into()) {
            assert_eq!(ask(&mut world, OwnerAction::EndMaintenance { start_ms: None }), Err(Rejection::SlowDown));
            world.settle(&SimulatedRound::default());
        }
    }
    assert_eq!(declare(&mut world, 20 * DAY, 10_000), Err(Rejection::Maintenance(MaintenanceError::TooMany)));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(seeds(32, 256, 256)))]

    #[test]
    fn a_window_is_accepted_exactly_if_no_30_days_exceed_the_quota(
        wanted in prop::collection::vec((1..80_usize, 1..7_usize), 1..30),
    ) {
        let settings = Settings { maintenance_minutes: 7 * 24 * 60, ..Settings::default() };
        let mut windows = Vec::new();
        let mut days = [0_u8; 120];
        for (start, length) in wanted {
            let mut next = days;
            next[start..start + length].iter_mut().for_each(|day| *day += 1);
            let fits = !next.contains(&2) && next.windows(30).all(|period| period.iter().sum::<u8>() <= 7);
            let mut state = State::default();
            state.settings.for_test().active = settings.clone();
            let planned = maintenance::plan(&windows, Some(start as u64 * DAY), length as u64 * DAY, 0, &state);
            prop_assert_eq!(planned.is_ok(), fits);
            if let Ok(window) = planned {
                maintenance::insert(&mut windows, window, 0);
                days = next;
            }
        }
    }
}

#[test]
fn a_request_takes_effect_once() {
    let mut world = cluster();
    let first = request(&world, OwnerAction::DeclareMaintenance { start_ms: None, duration_ms: HOUR });
    let expired = OwnerRequest { expires_ms: world.now_ms, ..first.clone() };
    assert_eq!(world.state.check_owner_request(&expired), Err(Rejection::Expired { now_ms: world.now_ms }));

    let first = Command::Owner(Box::new(first));
    assert_eq!(world.apply(first.clone()).events.len(), 1);
    let retried = world.apply(first.clone());
    assert_eq!((retried.reply, retried.events.len()), (Ok(Reply::Done), 0));

    ask(&mut world, OwnerAction::EndMaintenance { start_ms: None }).unwrap();
    assert_eq!(world.apply(first).reply, Ok(Reply::Done));
    assert_eq!(member(&world).windows(), [], "the repeat does not bring the window back");
}

#[test]
fn below_level_5_only_the_last_request_can_be_repeated() {
    let mut world = cluster_at(FeatureLevel::FOUR);
    let first = request(&world, OwnerAction::DeclareMaintenance { start_ms: None, duration_ms: HOUR });
    let first = Command::Owner(Box::new(first));
    for _ in 0..2 {
        assert_eq!(world.apply(first.clone()).reply, Ok(Reply::Done));
    }
    ask(&mut world, OwnerAction::EndMaintenance { start_ms: None }).unwrap();
    assert_eq!(world.apply(first).reply, Err(Rejection::StaleSequence { next: 2 }));
}

#[test]
fn a_retired_member_keeps_its_points_and_cannot_return() {
    let mut world = cluster();
    ask(&mut world, OwnerAction::Retire { reason: "sold".into() }).unwrap();
    assert_eq!(join(&mut world), Err(Rejection::Retired));

    settle(&mut world, 6, &SimulatedRound::default());
    assert_eq!((member(&world).hot.queue_state, member(&world).hot.earned), (QueueState::Out, Points(10)));
    assert_eq!(join(&mut world), Err(Rejection::Retired));

    assert!(world.operate("", Operation::RemoveMember(node("A"))).reply.is_err(), "the request could be replayed");
    world.now_ms += HOUR;
    world.operate("", Operation::RemoveMember(node("A"))).reply.unwrap();
    assert_eq!(join(&mut world), Err(Rejection::Retired));
}

#[test]
fn below_level_5_a_retired_key_can_join_after_its_removal() {
    let mut world = cluster_at(FeatureLevel::FOUR);
    ask(&mut world, OwnerAction::Retire { reason: "sold".into() }).unwrap();
    settle(&mut world, 6, &SimulatedRound::default());
    world.now_ms += HOUR;
    world.operate("", Operation::RemoveMember(node("A"))).reply.unwrap();
    assert_eq!(join(&mut world), Ok(Reply::Joined { new: true }));
}

#[test]
fn a_member_can_retire_before_its_first_round() {
    let mut world = World::create(Settings::default(), &[]);
    join(&mut world).unwrap();
    ask(&mut world, OwnerAction::Retire { reason: String::new() }).unwrap();
    assert_eq!(world.state.members.joins, 0, "it does not enter the queue after all");
}

#[test]
fn an_objection_gets_one_answer_and_accepting_it_lifts_the_ban() {
    let mut world = cluster();
    assert_eq!(object(&mut world, "why?"), Err(Rejection::Objection(ObjectionError::NotExcluded)));

    settle(&mut world, 4, &down());
    for text in [" ", "a\nb", "\u{1b}[2J", "a\u{202e}b", &"x".repeat(OBJECTION_CHARS + 1)] {
        assert!(matches!(object(&mut world, text), Err(Rejection::Malformed { .. })), "{text:?}");
    }
    object(&mut world, "it was online").unwrap();
    assert_eq!(object(&mut world, "hello?"), Err(Rejection::Objection(ObjectionError::StillOpen)));

    answer(&mut world, false).unwrap();
    assert_eq!(member(&world).hot.standing, Standing::Banned);
    assert_eq!(answer(&mut world, true), Err(Rejection::Objection(ObjectionError::NoneOpen)));
    let earliest_ms = world.now_ms + DAY;
    assert_eq!(object(&mut world, "again"), Err(Rejection::Objection(ObjectionError::Answered { earliest_ms })));

    world.operate("", Operation::Ban { node: node("A"), rounds: 99 });
    object(&mut world, "this is another ban").unwrap();
    answer(&mut world, true).unwrap();
    assert_eq!(member(&world).hot.standing, Standing::Good);
}

#[test]
fn a_suspended_member_is_forgotten_only_after_its_suspension_and_then_starts_like_a_new_key() {
    let mut world = World::create(Settings { interval_ms: HOUR, forget_days: 1, ..Settings::default() }, &["strikes"]);
    join(&mut world).unwrap();
    settle(&mut world, 3, &down());
    world.apply(Command::Leave(Leave { node: node("A"), now_ms: world.now_ms }));
    settle(&mut world, 25, &down());
    assert_eq!(member(&world).hot.standing, Standing::Suspended);

    settle(&mut world, 1, &down());
    assert_eq!(join(&mut world), Ok(Reply::Joined { new: true }));
    assert_eq!((member(&world).hot.standing, member(&world).hot.age), (Standing::Good, 0));
}

fn ban(world: &mut World, rounds: u64, reason: &str) {
    world.operate(reason, Operation::Ban { node: node("A"), rounds }).reply.unwrap();
}

/// Lets a ban of at most five rounds end, and A return on probation.
fn serve_ban(world: &mut World) {
    settle(world, 5, &SimulatedRound::default());
    join(world).unwrap();
    world.settle(&SimulatedRound::default());
}

fn accept(world: &mut World, number: Option<u32>, reason: &str) -> Result<Reply, Rejection> {
    world
        .operate("", Operation::AnswerObjection { node: node("A"), accepted: true, reason: reason.into(), number })
        .reply
}

#[test]
fn a_retired_member_is_not_counted_as_down_and_stays_refused_after_its_removal() {
    for by_operator in [true, false] {
        let mut world = World::create(Settings { interval_ms: HOUR, forget_days: 1, ..Settings::default() }, &[]);
        join(&mut world).unwrap();
        settle(&mut world, 2, &SimulatedRound::default());
        ask(&mut world, OwnerAction::Retire { reason: String::new() }).unwrap();
        settle(&mut world, 6, &SimulatedRound::default());
        assert_eq!(member(&world).hot.tally.unwrap().presence, crate::model::rounds::Presence::Unknown);

        if by_operator {
            world.operate("", Operation::RemoveMember(node("A"))).reply.unwrap();
        }
        settle(&mut world, 60, &SimulatedRound::default());
        assert!(world.state.members.is_empty());
        assert_eq!(join(&mut world), Err(Rejection::Retired));
    }
}

#[test]
fn accepting_an_objection_leaves_a_later_decision_in_force() {
    type Later = fn(&mut World);
    let later_decisions: [(Later, Standing); 4] = [
        (|world| ban(world, 99, "floods"), Standing::Banned),
        (|world| settle(world, 2, &down()), Standing::Suspended),
        (|world| settle(world, 4, &down()), Standing::Banned),
        (
            |world| {
                ban(world, 2, "floods");
                serve_ban(world);
            },
            Standing::Probation,
        ),
    ];

    for (later, standing) in later_decisions {
        let mut world = cluster();
        ban(&mut world, 2, "slow");
        object(&mut world, "it was not slow").unwrap();
        serve_ban(&mut world);
        later(&mut world);

        let before = member(&world).hot.clone();
        accept(&mut world, None, "right").unwrap();
        assert_eq!((before.standing, &before), (standing, &member(&world).hot));
        assert_eq!(member(&world).objection().unwrap().status().name(), "accepted");
    }
}

#[test]
fn an_objection_from_below_level_5_does_not_lift_a_later_ban() {
    let mut world = cluster_at(FeatureLevel::FOUR);
    ban(&mut world, 2, "slow");
    object(&mut world, "it was not slow").unwrap();
    ban(&mut world, 99, "floods");
    world.raise_level(FeatureLevel::NEWEST);
    accept(&mut world, None, "right").unwrap();
    assert_eq!(member(&world).hot.standing, Standing::Banned);
}

#[test]
fn accepting_an_objection_after_the_ban_ends_its_probation_and_keeps_later_strikes() {
    let mut world = cluster();
    settle(&mut world, 4, &down());
    object(&mut world, "it was online").unwrap();
    serve_ban(&mut world);
    world.settle(&down());
    accept(&mut world, None, "right").unwrap();
    assert_eq!((member(&world).hot.standing, member(&world).hot.strikes), (Standing::Good, 1));
    assert_eq!(object(&mut world, "again"), Err(Rejection::Objection(ObjectionError::NotExcluded)));
}

#[test]
fn each_decision_can_have_an_open_objection_and_an_answer_is_for_one_of_them() {
    let mut world = cluster();
    let still_open = Err(Rejection::Objection(ObjectionError::StillOpen));
    for number in 1..=OPEN_OBJECTIONS as u64 {
        ban(&mut world, 10 * number, &format!("ban {number}"));
        object(&mut world, "wrong").unwrap();
        assert_eq!(object(&mut world, "the same ban"), still_open);
    }
    let contested = |objection: &Objection| objection.contested.as_ref().unwrap().reason.clone();
    assert_eq!(member(&world).objections().map(contested).collect::<Vec<_>>(), ["ban 1", "ban 2", "ban 3", "ban 4"]);

    ban(&mut world, 99, "ban 5");
    assert_eq!(object(&mut world, "too many"), still_open);
    for _ in 0..2 {
        assert_eq!(accept(&mut world, None, "right"), Ok(Reply::Changed { count: 1 }), "the oldest, also in a repeat");
    }

    object(&mut world, "wrong").unwrap();
    assert_eq!(accept(&mut world, Some(9), "right"), Err(Rejection::Objection(ObjectionError::NoneOpen)));
    assert_eq!(accept(&mut world, Some(4), "right"), Ok(Reply::Changed { count: 4 }));
    assert_eq!(member(&world).hot.standing, Standing::Banned);
    assert_eq!(accept(&mut world, Some(5), "right"), Ok(Reply::Changed { count: 5 }));
    assert_eq!(member(&world).hot.standing, Standing::Good);
}
