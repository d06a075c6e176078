//! Network failures of a single super: no member is struck for them, and dead members are still banned on time.

use test_support::seeds;

use super::*;
use crate::model::rounds::GuardResult;

/// TCP retransmits a lost packet after this time, and doubles the time for each further attempt (the minimum on Linux).
const RETRANSMISSION_US: u64 = 200_000;
/// A follower that receives nothing for this long dials again.
const REDIAL_US: u64 = 3 * I;

/// A period in which no packet passes between the super and its followers, and the super has no route.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cut {
    pub from_us: u64,
    pub until_us: u64,
}

/// When data arrives that TCP sends at `sent_us`; `None` if the connection is closed before.
pub(super) fn arrival(cut: Option<Cut>, sent_us: u64) -> Option<u64> {
    let Some(Cut { from_us, until_us }) = cut.filter(|cut| (cut.from_us..cut.until_us).contains(&sent_us)) else {
        return Some(sent_us);
    };
    if until_us - from_us > REDIAL_US {
        return None;
    }

    let mut at_us = sent_us;
    let mut wait_us = RETRANSMISSION_US;
    while at_us < until_us {
        at_us += wait_us;
        wait_us *= 2;
    }
    Some(at_us)
}

impl Sim {
    /// Cuts the super off. After a long cut its followers dial again. Until then, the super may or may not have noticed
    /// that their old streams are dead.
    fn cut_off(&mut self, length_us: u64, notices: bool) {
        let cut = Cut { from_us: self.now_us, until_us: self.now_us + length_us };
        self.cut = Some(cut);
        if length_us <= REDIAL_US {
            return self.run(cut.until_us);
        }
        self.run(if notices { cut.from_us + REDIAL_US } else { cut.until_us });
        self.disconnect_followers(0, self.now_us, cut.until_us);
        self.run(cut.until_us);
    }

    /// All rounds in which members got strikes.
    fn strikes(&self) -> Vec<(RoundId, GuardResult)> {
        let struck = |record: &&RoundRecord| !record.guard_result.is_suspect() && record.counts.1 > 0;
        self.rounds.iter().filter(struck).map(|record| (record.round, record.guard_result)).collect()
    }
}

/// Tries cuts of each length, beginning at many points of a round, in a network of `count` followers.
fn try_cuts(count: u8, lengths_us: &[u64], phases: u64) {
    for length_us in lengths_us {
        for phase in 0..phases {
            let seed = u64::from(count) << 32 | *length_us << 8 | phase;
            let mut sim = Sim::new(1, 1, count, seed);
            sim.run(6 * I + I * phase / phases);
            sim.cut_off(*length_us, phase % 2 == 0);
            sim.run(sim.now_us + 8 * I);

            let case = format!("{count} followers, {length_us} us, phase {phase} of {phases}");
            assert!(sim.strikes().is_empty(), "{case}: {:?}", sim.strikes());
            assert!(sim.moves.is_empty(), "{case}: {:?}", sim.moves);
            assert_eq!(sim.rounds.last().unwrap().counts.0, u32::from(count), "{case}: all have returned");
        }
    }
}

#[test]
fn no_member_is_struck_while_the_super_is_cut_off() {
    let sizes = seeds(vec![2, 5], vec![2, 3, 5, 20], (2..=50).collect());
    let lengths_us = &seeds(
        vec![I / 10, I / 2, 2 * I, 7 * I / 2],
        vec![I / 50, I / 10, I / 5, I / 4, 3 * I / 10, I / 2, 9 * I / 10, 2 * I, 7 * I / 2, 9 * I],
        (1..30).map(|step| step * I / 10).chain((3..15).map(|rounds| rounds * I)).collect(),
    );

    std::thread::scope(|scope| {
        for count in sizes {
            scope.spawn(move || try_cuts(count, lengths_us, seeds(2, 6, 12)));
        }
    });

    // In this case, a ping is sent on a closed stream just before the cut ends, and another follower reconnects at
    // once.
    try_cuts(3, &[6 * I], 12);
    // With one follower, a cut is noticed only if it lasts until the end of a walk.
    try_cuts(1, &[2 * I, 7 * I / 2, 20 * I], seeds(2, 6, 12));
}

#[test]
fn a_dead_member_is_banned_on_time_even_in_a_network_of_one() {
    for count in [1, 2, 3, 5, 20] {
        for (phase, behaviour) in
            (0..20).step_by(seeds(13, 1, 1)).zip([Behaviour::Dead, Behaviour::Mute].into_iter().cycle())
        {
            let mut sim = Sim::new(1, 1, count, u64::from(count) << 8 | phase);
            let died_us = 6 * I + I * phase / 20;
            sim.run(died_us);
            sim.set_behaviour(0, behaviour);
            sim.run(20 * I);

            let after = sim.opened.iter().filter(|(_, at_us)| **at_us > died_us).map(|(round, _)| *round);
            let fifth = after.into_iter().nth(4).unwrap();
            let banned = sim.moves.iter().find(|moved| moved.to == Standing::Banned).unwrap();
            assert!(banned.node == node(0) && banned.round <= fifth, "{count}, {phase}, {behaviour:?}: {banned:?}");
            assert!(sim.moves.iter().all(|moved| moved.node == node(0)));
            assert!(
                sim.rounds.iter().all(|record| !record.guard_result.is_suspect()),
                "{count}, {phase}, {behaviour:?}"
            );
        }
    }
}

/// All followers lose power at the same time. They are not judged before they return.
#[test]
fn followers_that_lose_power_together_are_not_struck() {
    for count in [2, 3, 5, 8, 20] {
        for phase in (0..10).step_by(seeds(7, 1, 1)) {
            let mut sim = Sim::new(1, 1, count, u64::from(count) << 8 | phase);
            sim.run(6 * I + I * phase / 10);
            (0..count).for_each(|i| sim.set_behaviour(i, Behaviour::Dead));
            sim.run(sim.now_us + 8 * I);

            (0..count).for_each(|i| sim.set_behaviour(i, Behaviour::Steady));
            sim.disconnect_followers(0, sim.now_us, sim.now_us);
            sim.run(sim.now_us + 8 * I);

            assert!(sim.strikes().is_empty(), "{count} followers, phase {phase}: {:?}", sim.strikes());
            assert_eq!(sim.rounds.last().unwrap().counts.0, u32::from(count));
        }
    }
}

#[test]
fn below_level_10_the_only_follower_leaves_the_queue_once_an_operator_confirms_the_loss() {
    // A super that loses all its followers cannot rule out an outage of its own. From level 6 on, that spares the strike.
    for (level, standing) in [(FeatureLevel::FIVE, Standing::Banned), (FeatureLevel(9), Standing::Good)] {
        let mut sim = Sim::new(1, 1, 1, 3);
        sim.state.settings.for_test().level = level;
        sim.run(6 * I);
        sim.set_behaviour(0, Behaviour::Dead);
        sim.run(20 * I);

        assert!(sim.moves.is_empty());
        let last = sim.rounds.last().unwrap();
        assert_eq!((last.counts.1, last.guard_result.causes), (1, cause::MISSING | cause::CUT_OFF));

        sim.apply(testing::operate(Operation::AcceptRound, "sold", 0));
        sim.run(32 * I);
        let hot = &sim.state.members[&node(0)].hot;
        assert_eq!((hot.standing, hot.queue_state.is_out(), sim.state.rounds.suspect), (standing, true, false));
    }
}
