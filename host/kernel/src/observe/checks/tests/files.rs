//! An origin that deletes or replaces the files that a check samples.

use super::*;
use crate::FeatureLevel;
use crate::base::random::Random;

const ALL: &str = "ABCDEFGH";
/// The reasons for one file, as `check-http` words them.
const REASONS: [&str; 3] = ["answered {number} for /a", "/a has another SHA-256", "answered {number} for /b"];

const fn failed(reason: u16, value: i64) -> Verdict {
    Verdict { outcome: CheckOutcome::Failed, reason, value }
}

fn with_files() -> World {
    with_files_at(FeatureLevel::NEWEST)
}

fn with_files_at(level: FeatureLevel) -> World {
    let mut world = World::with_checks_at(level, "enforce", ALL);
    world.measure_times();
    world.check_round("pppppppp");

    let mut row = world.state.policies[&policy("check")].clone();
    row.description.reasons = REASONS.map(String::from).into();
    world.restore([RowWrite::Policy(policy("check"), Some(Box::new(row)))]);
    world
}

/// The verdicts of a super when all mirrors but the last two fail.
fn most(verdict: Verdict) -> [Verdict; 8] {
    core::array::from_fn(|at| if at < 6 { verdict } else { PASSED })
}

#[test]
fn mirrors_that_follow_their_origin_together_stay_in_the_pool_without_a_strike() {
    for change in [failed(1, 404), failed(1, 410)] {
        // One of eight files has changed, or half of them, or all.
        for (supers, changed_files) in [(1, 1), (1, 4), (1, 8), (3, 1), (3, 4), (3, 8)] {
            let mut world = with_files();
            let mut random = Random::new(changed_files);
            for _ in 0..60 {
                let seats = (0..supers).map(|_| most(if random.below(8) < changed_files { change } else { PASSED }));
                world.settle_verdicts(&seats.collect::<Vec<_>>());

                assert_eq!(world.pooled(), ALL, "{change:?}, {supers} supers, {changed_files} files");
                assert!(world.state.members.values().all(|member| member.hot.strikes == 0));
            }
        }
    }
}

#[test]
fn a_bare_majority_is_enough_whether_it_lacks_the_file_or_serves_another() {
    let [missing, replaced] = [failed(1, 404), failed(2, 0)];
    let silent = HostReason::Timeout.with(1);
    let mut world = with_files();
    for _ in 0..10 {
        world.settle_verdicts(&[[missing, missing, replaced, replaced, PASSED, PASSED, PASSED, silent]; 3]);
        assert_eq!(world.pooled(), "ABEFG");
    }
}

#[test]
fn wrong_content_leaves_without_a_strike_while_another_mirror_passes() {
    let wrong = most(failed(2, 0));
    // The other supers may ask for other files.
    for seats in [&[wrong][..], &[wrong; 3], &[wrong, [PASSED; 8], [PASSED; 8]]] {
        for (level, pooled) in [(FeatureLevel::NEWEST, "GH"), (FeatureLevel(14), ALL)] {
            let mut world = with_files_at(level);
            for _ in 0..20 {
                world.settle_verdicts(seats);
                assert_eq!(world.pooled(), pooled, "{level:?}, {} supers", seats.len());
            }
            assert!(world.state.members.values().all(|member| member.hot.strikes == 0));
        }
    }
}

#[test]
fn mirrors_with_one_wrong_file_wait_although_they_are_the_majority() {
    let mut world = with_files();
    for round in 0..60 {
        world.settle_verdicts(&[most(if round % 4 == 0 { failed(2, 0) } else { PASSED })]);
        // The first failure causes no wait.
        assert!(round < 4 || world.pooled() == "GH", "{round}: {}", world.pooled());
    }

    // They are better than an empty pool.
    let errors = core::array::from_fn::<_, 8, _>(|at| if at < 6 { PASSED } else { failed(1, 503) });
    world.settle_verdicts(&[errors]);
    assert_eq!(world.pooled(), "ABCDEF");
}

#[test]
fn a_hash_that_no_mirror_has_empties_no_pool() {
    let mut world = with_files();
    world.settle_verdicts(&[most(failed(2, 0))]);
    for _ in 0..10 {
        world.settle_verdicts(&[[failed(2, 0); 8]]);
        assert_eq!(world.pooled(), ALL);
    }
}

#[test]
fn a_service_is_failing_unless_it_is_silent_together_with_most_others() {
    let silent = HostReason::Timeout.with(1);
    let alone = |verdict| core::array::from_fn(|at| if at == 0 { verdict } else { PASSED });
    let [wrong, good] = [alone(failed(2, 0)), [PASSED; 8]];
    for (rounds, is_failing) in [
        (&[wrong][..], true),
        (&[alone(silent)], true),
        (&[most(failed(1, 503))], true),
        (&[wrong, good, wrong, good], true),
        (&[wrong, good], false),
        (&[most(silent)], false),
    ] {
        let mut world = with_files();
        for verdicts in rounds {
            world.settle_verdicts(&[*verdicts]);
        }
        let (_, first) = world.state.queued().next().unwrap();
        assert_eq!(world.state.has_failing_service(first), is_failing, "{rounds:?}");
    }
}

#[test]
fn of_mirrors_that_follow_one_by_one_only_those_before_the_majority_leave() {
    let mut world = with_files();
    // Without strikes, nobody is banned and leaves the queue, as on a list.
    world.change_meta(|meta| meta.settings.set("checks.mode", "observe").unwrap());
    for followed in 1..=8 {
        let verdicts: [Verdict; 8] = core::array::from_fn(|at| if at < followed { failed(1, 404) } else { PASSED });
        for _ in 0..5 {
            world.settle_verdicts(&[verdicts; 3]);
        }
    }
    assert_eq!(world.pooled(), "EFGH");
}

#[test]
fn an_error_of_most_servers_still_sends_the_traffic_to_the_others() {
    let mut world = with_files();
    world.settle_verdicts(&[most(failed(1, 503)); 3]);
    assert_eq!(world.pooled(), "GH");
}
