use super::*;
use crate::base::random::Random;
use crate::rules::points::compensate::content_key;
use crate::rules::policies::deductions::tests::{cluster, settle};
use crate::transcripts::world::World;
use crate::{Compensation, FeatureLevel, Operation};

fn search(state: &State, records: &[RoundRecord]) -> Result<Refunds, Rejection> {
    let mut search = RefundSearch::new(state);
    records.iter().rev().for_each(|record| search.add_round(record));
    search.finish()
}

fn pay(world: &mut World, refunds: &[Refund]) {
    let line = |&Refund { round, node, points }: &Refund| Compensation { node, points, round, reason: "back".into() };
    let lines: Vec<Compensation> = refunds.iter().map(line).collect();
    if !lines.is_empty() {
        let key = world.state.compensation_key(&lines, &content_key(&lines));
        world.operate("", Operation::CompensateOnce { key, lines }).reply.unwrap();
    }
}

#[test]
fn searches_from_any_round_give_each_deduction_back_exactly_once() {
    for seed in 0..20 {
        let mut random = Random::new(seed);
        let mut world = cluster(FeatureLevel::NEWEST, 3);
        let mut records = Vec::new();

        for _ in 0..25 {
            records.push(settle(&mut world, |_| random.index(60) as i64 - 40));
            if random.index(3) == 0 {
                let since = &records[random.index(records.len())..];
                let refunds = search(&world.state, since).unwrap();
                pay(&mut world, &refunds.lines);
                assert_eq!(search(&world.state, since).unwrap().lines, [], "seed {seed}");
            }
        }

        let rest = search(&world.state, &records).unwrap();
        pay(&mut world, &rest.lines);
        for (_, member) in world.state.queued() {
            let of_member = records.iter().map(|record| {
                record.points[record.members.iter().position(|number| *number == member.profile.number).unwrap()]
            });
            let rewards: i64 = of_member.filter(|points| *points > 0).sum();
            assert_eq!(member.hot.earned, Points(100 + rewards), "seed {seed}");
        }
    }
}

#[test]
fn a_smaller_compensation_settles_its_round_and_no_other() {
    let mut world = cluster(FeatureLevel::NEWEST, 1);
    let records = [settle(&mut world, |_| -10), settle(&mut world, |_| -20)];
    let node = world.state.members.queue[0];
    pay(&mut world, &[Refund { round: records[1].round, node, points: Points(5) }]);

    let refunds = search(&world.state, &records).unwrap();
    assert_eq!(refunds.lines, [Refund { round: records[0].round, node, points: Points(10) }]);
}

#[test]
fn deductions_that_may_have_been_given_back_are_refused() {
    let mut world = cluster(FeatureLevel::NEWEST, 1);
    let records = [settle(&mut world, |_| -10), settle(&mut world, |_| -20)];
    let through = records[0].round;
    world.state.ledger.for_test().unknown_lines_through = Some(through);

    assert_eq!(search(&world.state, &records), Err(Rejection::PossiblyPaid { through }));
    assert_eq!(search(&world.state, &records[1..]).unwrap().lines[0].points, Points(20));
}

#[test]
fn the_points_of_a_removed_member_are_counted_apart() {
    let mut world = cluster(FeatureLevel::NEWEST, 1);
    let mut record = settle(&mut world, |_| -10);
    record.members = vec![MemberNumber(77)];
    let refunds = search(&world.state, &[record]).unwrap();
    assert_eq!((refunds.lines.len(), refunds.of_removed_members), (0, Points(10)));
}

#[test]
fn periods_have_fixed_borders() {
    assert_eq!([1, 4_096, 4_097].map(|first| period_from(RoundId(first))), [1..=4_096, 4_096..=4_096, 4_097..=8_192]);
}
