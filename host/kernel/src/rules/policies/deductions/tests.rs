use super::*;
use crate::transcripts::world::{SimulatedRound, World, policy};
use crate::{Answer, Command, FeatureLevel, Operation, RoundId, RowWrite, Settings};

/// A cluster whose members have 100 points each.
pub(crate) fn cluster(level: FeatureLevel, members: u8) -> World {
    let settings = Settings { joins_round: 255, joins_group_round: 255, ..Settings::default() };
    let mut world = World::at_level(level, settings, &["flat"]);
    for key in 1..=members {
        world.join_key(key).unwrap();
    }
    world.settle(&SimulatedRound::default());
    settle(&mut world, |_| 100);
    world
}

/// Settles a round in which the policy asks for these points, by position in the queue.
pub(crate) fn settle(world: &mut World, points: impl FnMut(usize) -> i64) -> RoundRecord {
    let mut settle = world.settlement(&SimulatedRound::default());
    let Answer::Columns(columns) = &mut settle.reward.answer else { panic!("the policy has failed") };
    columns.points = (0..columns.points.len()).map(points).collect();

    let writes = world.apply(Command::Settle(Box::new(settle))).writes;
    writes.into_iter().find_map(|write| if let RowWrite::Round(record) = write { Some(*record) } else { None }).unwrap()
}

#[test]
fn deductions_are_large_if_they_exceed_the_pay_and_hit_more_members_than_the_guardrails_allow() {
    // The members, those that lose 30 points, the pay of each other one, and whether that is reported.
    for (members, losing, pay, is_large) in
        [(7, 5, 0, false), (7, 6, 179, true), (7, 6, 180, false), (50, 10, 0, false), (50, 11, 0, true)]
    {
        let mut world = cluster(FeatureLevel::NEWEST, members);
        settle(&mut world, |at| if at < losing { -30 } else { pay });
        assert_eq!(!world.state.large_deductions().is_empty(), is_large, "{losing} of {members}, paying {pay}");
    }
}

#[test]
fn the_report_adds_up_what_was_really_taken_and_lasts_until_it_is_accepted() {
    let mut world = cluster(FeatureLevel::NEWEST, 7);
    let tag = world.state.policies_tag();
    settle(&mut world, |_| -60);
    settle(&mut world, |at| if at < 6 { -60 } else { 0 });
    settle(&mut world, |_| 10);
    assert_eq!(world.state.policies_tag(), tag, "a conditional rollback stays possible");

    let expected = LargeDeductions {
        policy: policy("flat"),
        first_round: RoundId(3),
        last_round: RoundId(4),
        points: Points(660),
        members: 7,
    };
    assert_eq!(world.state.large_deductions(), [expected]);
    let totals: Vec<i64> = world.state.queued().map(|(_, member)| member.hot.deductions.0).collect();
    assert_eq!(totals, [100, 100, 100, 100, 100, 100, 60]);

    let writes = world.operate("", Operation::AcceptMoves(Slot::Reward)).writes;
    let is_change = |write: &&RowWrite| matches!(write, RowWrite::Change(_));
    assert_eq!(writes.iter().filter(is_change).count(), 1, "the pay has not paused");
    assert_eq!(world.state.large_deductions(), []);
}

#[test]
fn the_report_of_a_second_policy_does_not_replace_the_first() {
    let mut world = cluster(FeatureLevel::NEWEST, 7);
    world.stage("all:1", true);
    world.operate("", crate::testing::PolicyUpload::native("all:1").activation()).reply.unwrap();
    settle(&mut world, |_| -10);
    settle(&mut world, |_| -20);

    let reports = world.state.large_deductions().iter().map(|report| (report.policy, report.points.0));
    assert_eq!(Vec::from_iter(reports), [(policy("flat"), 70), (policy("all:1"), 140)]);
}

#[test]
fn an_earlier_level_stores_nothing_about_deductions() {
    let mut world = cluster(FeatureLevel(15), 7);
    settle(&mut world, |_| -60);
    assert_eq!(world.state.large_deductions(), []);
    assert!(world.state.members.values().all(|member| member.hot.deductions == Points::ZERO));
}
