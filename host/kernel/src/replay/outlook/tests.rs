use super::*;
use crate::model::members::Window;
use crate::model::policies::interface::{flag, presence};
use crate::model::policies::{Call, Description, Evaluation, Fault, FaultKind, Judgement, Reward};
use crate::model::rounds::cause;
use crate::rules::rounds::calls::DecisionInputs;
use crate::transcripts::world::{SimulatedRound, World, node};
use crate::{Command, Settings};

/// Counts all misses outside of maintenance in its memory. It warns at 2, suspends at 3 and bans at `ban`.
struct Counter {
    description: Description,
    ban: u8,
    strikes_per_miss: u16,
}

impl Policy for Counter {
    fn description(&self) -> &Description {
        &self.description
    }

    fn reward(&self, _: &Call<'_>) -> Evaluation<Reward> {
        Evaluation::native(Err(Fault::new(FaultKind::Trap, "not a reward policy")))
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        let mut memory = call.memory.to_vec();
        let members = call.members.len();
        let mut misses = Vec::new();
        let observed = call.members.presence.iter().zip(&call.members.flags);
        for (row, (code, flags)) in memory.chunks_mut(self.description.memory_bytes as usize).zip(observed) {
            row[0] += u8::from(*code == presence::DOWN && flags & flag::MAINTENANCE == 0);
            misses.push(row[0]);
        }

        Evaluation::native(Ok(Judgement {
            strikes: misses.iter().map(|n| u16::from(*n) * self.strikes_per_miss).collect(),
            standing: misses.iter().map(|n| [2, 3, self.ban].iter().filter(|at| n >= at).count() as u8).collect(),
            until: vec![5; members],
            reasons: vec![0; members],
            memory,
        }))
    }
}

fn cluster(ban: u8, strikes_per_miss: u16) -> (World, Counter) {
    cluster_with(Settings::default(), ban, strikes_per_miss)
}

fn cluster_with(settings: Settings, ban: u8, strikes_per_miss: u16) -> (World, Counter) {
    let mut world = World::create(settings, &["strikes"]);
    for name in ["A", "B", "C"] {
        world.apply(Command::Join(world.join(name)));
    }
    (0..2).for_each(|_| drop(world.settle(&SimulatedRound::default())));
    let description = world.state.active(Slot::Ban).unwrap().1.description.clone();
    (world, Counter { description, ban, strikes_per_miss })
}

fn settle(world: &mut World, policy: &Counter, down: &[&str], causes: u8) {
    let round = SimulatedRound { down: down.iter().map(|name| node(name)).collect(), causes, ..Default::default() };
    world.now_ms += world.state.settings.active.interval_ms;
    let inputs = DecisionInputs::gather(&world.state, world.settlement(&round).report, Vec::new(), world.now_ms);
    world.apply(Command::Settle(Box::new(inputs.run(Some(policy), None, "test").0))).reply.unwrap();
}

fn outlooks(world: &World, policy: &Counter) -> BTreeMap<NodeId, Outlook> {
    let projection = Projection::gather(&world.state, |_, member| world.state.is_missing(member));
    projection.map(|projection| projection.run(policy, || true)).unwrap_or_default()
}

#[test]
fn every_threshold_comes_true_in_its_round() {
    let (mut world, policy) = cluster(5, 1);
    for down in [&["A"][..], &["A"], &["A", "C"]] {
        settle(&mut world, &policy, down, 0);
    }

    let foreseen = outlooks(&world, &policy);
    let warnings: Vec<String> = foreseen.values().map(|outlook| outlook.warning().unwrap().text).collect();
    let expected = [
        "3 of 5 misses; if it stays away it is banned in about 20 s",
        "1 of 5 misses; if it stays away it is suspended in about 20 s and banned in about 40 s",
    ];
    assert_eq!(warnings, expected);

    for misses in 1..=4 {
        let before = world.state.clone();
        settle(&mut world, &policy, &["A", "C"], 0);
        for (node, outlook) in &foreseen {
            let now = world.state.members[node].hot.standing;
            let threshold = outlook.thresholds.iter().find(|threshold| threshold.misses == misses);
            assert_eq!(threshold.map_or(before.members[node].hot.standing, |threshold| threshold.standing), now);
        }
    }
}

#[test]
fn an_outage_is_announced_once_and_a_member_that_is_back_has_no_warning() {
    let (mut world, policy) = cluster(9, 1);
    let mut announced = AnnouncedWarnings::default();
    let mut round = |down: &[&str], causes| {
        settle(&mut world, &policy, down, causes);
        announced.end_outages(&world.state);
        outlooks(&world, &policy).get(&node("A")).map(|outlook| announced.announce(node("A"), outlook))
    };

    assert_eq!(round(&["A"], 0), Some(true));
    assert_eq!(round(&["A"], cause::LAG), None, "a suspect round does not count");
    assert_eq!(round(&["A"], 0), Some(false));
    assert_eq!(round(&[], 0), None);
    assert_eq!(round(&["A"], 0), Some(true));
}

#[test]
fn rounds_and_time_are_limited_and_a_score_is_not_called_misses() {
    let (mut world, policy) = cluster(200, 7);
    settle(&mut world, &policy, &["A"], 0);
    let outlook = &outlooks(&world, &policy)[&node("A")];
    assert_eq!(outlook.rounds, OUTLOOK_ROUNDS);
    assert_eq!(outlook.warning().unwrap().text, "the node is missing; if it stays away it is suspended in about 20 s");
    assert_eq!(outlook.warning().unwrap().causes, [WarningCause::Suspension]);
    let hurried = Projection::gather(&world.state, |other, _| *other == node("A")).unwrap().run(&policy, || false);
    assert_eq!((hurried[&node("A")].rounds, hurried[&node("A")].warning()), (1, None));
}

#[test]
fn planned_maintenance_postpones_the_thresholds_by_its_rounds() {
    let (world, policy) = cluster(5, 1);
    let mut projection = Projection::gather(&world.state, |other, _| *other == node("A")).unwrap();
    let now_ms = world.state.rounds.settled_ms;
    let owner = projection.state.members.get_mut(&node("A")).unwrap().profile.owner.get_or_insert_default();
    owner.windows = vec![Window { start_ms: now_ms + 25_000, end_ms: now_ms + 45_000 }];
    let outlook = &projection.run(&policy, || true)[&node("A")];
    let misses: Vec<u32> = outlook.thresholds.iter().map(|threshold| threshold.misses).collect();
    assert_eq!(misses, [2, 6, 8], "the window covers rounds 3 to 5");
}

/// The warning of C, which fails one round after A, in a cluster with these settings.
fn warning_of_second_failure(settings: Settings) -> String {
    let (mut world, policy) = cluster_with(settings, 5, 1);
    for down in [&["A"][..], &["A", "C"]] {
        settle(&mut world, &policy, down, 0);
    }
    outlooks(&world, &policy)[&node("C")].warning().unwrap().text
}

#[test]
fn a_held_move_is_foreseen_and_has_no_countdown() {
    // The hold outlasts the period of the limit.
    for moves_rounds in [360, 3] {
        assert_eq!(
            warning_of_second_failure(Settings { moves_min: 1, moves_rounds, ..Settings::default() }),
            "the node is missing; the ban policy wants it banned if it stays away, but a guardrail holds this for an operator"
        );
    }
}

#[test]
fn a_deferred_ban_is_foreseen_a_round_later() {
    let (mut world, policy) = cluster_with(Settings { bans_round_min: 1, ..Settings::default() }, 5, 1);
    settle(&mut world, &policy, &["A", "C"], 0);
    let ban_after = |outlook: &Outlook| outlook.thresholds.last().unwrap().misses;
    assert_eq!(outlooks(&world, &policy).values().map(ban_after).collect::<Vec<_>>(), [4, 5]);
}

#[test]
fn nothing_is_foreseen_for_rounds_that_will_be_suspect() {
    let (world, policy) = cluster(5, 1);
    let outlook = &Projection::gather(&world.state, |_, _| true).unwrap().run(&policy, || true)[&node("A")];
    assert_eq!(outlook, &Outlook { ends_suspect: true, ..Outlook::default() });
}

#[test]
fn members_that_stay_up_repeat_their_readings() {
    use crate::model::members::ReadingColumn;
    use crate::model::members::readings::MISSING;

    let (mut world, _) = cluster(5, 1);
    let away = *world.state.members.queue.first().unwrap();
    let gather = |state: &State| Projection::gather(state, |other, _| *other == away).unwrap();
    assert!(!gather(&world.state).needs_readings());

    let (policy, row) = world.state.active(Slot::Ban).unwrap();
    let mut row = row.clone();
    row.description.extra = vec!["reading.temp".into()];
    world.state.policies.for_test().by_digest.insert(policy, row);
    let mut projection = gather(&world.state);
    assert!(projection.needs_readings());

    // The third member was not in the last round.
    let readings = ReadingColumns(vec![ReadingColumn { name: "temp".into(), values: vec![1, 2] }]);
    projection.repeat_readings(readings, world.state.members.queue.iter().copied().take(2).collect());
    assert_eq!(projection.next_report().readings.column("temp").unwrap(), [MISSING, 2, MISSING]);
}
