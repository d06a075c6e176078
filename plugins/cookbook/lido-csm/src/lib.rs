//! Lido's community staking module: compares the performance of a member with that of all others.
//!
//! Time is divided into frames. After each frame, the performance of a member (answered / observed rounds) must reach a
//! threshold: the mean of all members minus a leeway, at least 0. A member below it gets a strike, and is banned after
//! enough strikes within the last frames.
//!
//! Config: `frame_minutes` (40,320; 1 to 1,000,000), `leeway_bp` (300; 0 to 10,000), `strikes` (3; 1 to 8) within
//! `window_frames` (6; 1 to 8), `ban_days` (30; 1 to 30). Members of the class `identified_class` (0: none; up to
//! 4,294,967,295) have `identified_leeway_bp` (500; 0 to 10,000) and `identified_strikes` (4; 1 to 8).
//!
//! - An unknown presence and a suspect round count neither as observed nor as answered.
//! - A frame closes with the first judged round after it, for all members at once. Strikes age in every frame.
//! - Members that were not in the queue when the frame closed, or were never observed in it, are not judged for it.

use pingward_sdk::{
    About, BanPolicy, Config, Judgement, Members, Memory, Policy, Presence, Round, Row, Standing, Verdict, reasons,
};

/// Bytes of memory per member.
const MEMORY_BYTES: u32 = 13;

const MINUTES_PER_DAY: u64 = 1_440;

/// The policy with its config.
#[derive(Clone, Copy, Debug)]
pub struct FrameStrikes {
    frame_minutes: u64,
    window_frames: u32,
    ban_days: u64,
    usual: Curve,
    identified_class: u32,
    identified: Curve,
}

/// The limits for a member.
#[derive(Clone, Copy, Debug)]
struct Curve {
    leeway_bp: u16,
    strikes: u32,
}

reasons! {
    /// Reasons for a member's standing.
    enum Why of rule: &FrameStrikes {
        Strike: "below the mean of all minus the leeway in the frame that closed: a strike",
        HasStrikes: format!("has strikes from the last {} frames", rule.window_frames),
        Ejected: format!("ejected: too many strikes within {} frames", rule.window_frames),
        Unknown: "was not observed: nothing moves",
    }
}

/// The memory of a member. Zeros for a new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
struct Duties {
    /// Frame of the counts, from 1; 0 before the first observed round.
    frame: u32,
    /// Observed rounds in this frame.
    assigned: u32,
    /// Answered rounds in this frame.
    done: u32,
    /// A bit for each closed frame; the lowest bit is the latest frame. 1 = below the threshold.
    strikes: u8,
}

impl Duties {
    fn read(block: &[u8]) -> Self {
        let [frame, assigned, done] =
            [0, 4, 8].map(|at| block.get(at..).and_then(<[u8]>::first_chunk).map_or(0, |b| u32::from_le_bytes(*b)));
        Self { frame, assigned, done, strikes: block.get(12).copied().unwrap_or_default() }
    }

    fn write(self, block: &mut [u8]) {
        for (at, word) in [(0, self.frame), (4, self.assigned), (8, self.done)] {
            if let Some(place) = block.get_mut(at..).and_then(<[u8]>::first_chunk_mut) {
                *place = word.to_le_bytes();
            }
        }

        if let Some(place) = block.get_mut(12) {
            *place = self.strikes;
        }
    }

    /// Closes the current frame, with or without a strike, and continues with frame `now`.
    const fn close(&mut self, now: u32, below: bool, window_frames: u32) {
        let frames = now.saturating_sub(self.frame);
        let shifted = ((self.strikes as u64) << 1 | below as u64).checked_shl(frames.saturating_sub(1));
        let bits = match shifted {
            Some(bits) => bits & ((1 << window_frames) - 1),
            None => 0,
        };
        *self = Self { frame: now, assigned: 0, done: 0, strikes: bits as u8 };
    }
}

/// The sums over all members in the newest frame with counts. Members are compared with them when the frame closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
struct Totals {
    frame: u32,
    assigned: u64,
    done: u64,
}

impl Totals {
    /// Adds a member's counts. Only those of the newest frame are included.
    fn add(&mut self, duties: &Duties) {
        if duties.frame > self.frame {
            *self = Self { frame: duties.frame, assigned: 0, done: 0 };
        }
        if duties.frame == self.frame {
            self.assigned = self.assigned.saturating_add(u64::from(duties.assigned));
            self.done = self.done.saturating_add(u64::from(duties.done));
        }
    }

    /// Whether a member is below the threshold, `done / assigned < mean - leeway`, computed without division.
    fn is_below(&self, duties: &Duties, leeway_bp: u16) -> bool {
        if duties.frame != self.frame || duties.assigned == 0 || self.assigned == 0 {
            return false;
        }

        let all = i128::from(self.assigned);
        let threshold = i128::from(self.done) * 10_000 - i128::from(leeway_bp) * all;
        i128::from(duties.done) * 10_000 * all < threshold * i128::from(duties.assigned)
    }
}

/// Values that are the same for all members in a round.
#[derive(Clone, Copy, Debug)]
struct Now {
    frame: u32,
    newest: Totals,
    ban_rounds: u32,
}

impl FrameStrikes {
    const fn curve(&self, row: &Row) -> Curve {
        if row.class != 0 && row.class == self.identified_class { self.identified } else { self.usual }
    }

    /// Reads a member's memory. After a ban, it starts empty.
    fn recall(&self, row: &Row, block: &[u8]) -> Duties {
        let duties = Duties::read(block);
        let is_back = row.standing == Standing::Probation && duties.strikes.count_ones() >= self.curve(row).strikes;
        if is_back { Duties::default() } else { duties }
    }

    /// Sums up the newest frame with counts. In the first round of a frame, this is the previous one, which closes.
    fn now(&self, round: &Round, members: &Members<'_>, memory: &mut Memory) -> Now {
        let frame = u32::try_from(round.now_ms / (self.frame_minutes * 60_000)).unwrap_or(u32::MAX - 1) + 1;
        let mut newest = Totals::default();
        for (row, block) in members.rows().zip(memory.blocks()) {
            newest.add(&self.recall(&row, block));
        }

        let ban_rounds = self.ban_days * MINUTES_PER_DAY * 60_000 / round.interval_ms.max(1);
        Now { frame, newest, ban_rounds: ban_rounds.clamp(1, u64::from(u32::MAX)) as u32 }
    }

    /// The decision on a member after a round.
    #[inline]
    fn judge_one(&self, now: &Now, row: &Row, block: &mut [u8]) -> Verdict {
        let mut duties = self.recall(row, block);
        let curve = self.curve(row);

        let mut below = false;
        let closes = duties.frame != 0 && duties.frame < now.frame;
        if closes {
            below = now.newest.is_below(&duties, curve.leeway_bp);
            duties.close(now.frame, below, self.window_frames);
        }

        if row.presence != Presence::Unknown {
            duties.frame = now.frame;
            duties.assigned = duties.assigned.saturating_add(1);
            duties.done = duties.done.saturating_add(u32::from(row.presence == Presence::Up));
        }
        duties.write(block);

        let strikes = duties.strikes.count_ones();
        if row.presence == Presence::Unknown && !closes {
            return Self::unmoved(now.ban_rounds, row).strikes(strikes as u16);
        }

        let (standing, until, reason) = match strikes {
            0 => (Standing::Good, 0, None),
            _ if strikes >= curve.strikes => (Standing::Banned, now.ban_rounds, Some(Why::Ejected)),
            _ if below => (Standing::Warned, 0, Some(Why::Strike)),
            _ => (Standing::Warned, 0, Some(Why::HasStrikes)),
        };
        Verdict { standing, strikes: strikes as u16, until, reason: reason.into() }
    }

    fn unmoved(ban_rounds: u32, row: &Row) -> Verdict {
        let until = match row.standing {
            Standing::Banned => ban_rounds,
            Standing::Good | Standing::Warned | Standing::Suspended | Standing::Probation => 0,
        };
        Verdict { standing: row.standing, strikes: row.strikes, until, reason: Why::Unknown.into() }
    }
}

impl Policy for FrameStrikes {
    fn configure(config: &mut Config) -> Result<Self, String> {
        let frame_minutes = config.integer("frame_minutes", 40_320, 1..=1_000_000)?;
        let window_frames = config.integer("window_frames", 6, 1..=8)? as u32;
        let ban_days = config.integer("ban_days", 30, 1..=30)?;

        let usual = Curve {
            leeway_bp: config.integer("leeway_bp", 300, 0..=10_000)? as u16,
            strikes: config.integer("strikes", 3, 1..=8)? as u32,
        };
        let identified_class = config.integer("identified_class", 0, 0..=4_294_967_295)? as u32;
        let identified = Curve {
            leeway_bp: config.integer("identified_leeway_bp", 500, 0..=10_000)? as u16,
            strikes: config.integer("identified_strikes", 4, 1..=8)? as u32,
        };

        for (key, strikes) in [("strikes", usual.strikes), ("identified_strikes", identified.strikes)] {
            if strikes > window_frames {
                return Err(format!(
                    "`{key}` ({strikes}) is above `window_frames` ({window_frames}); nobody would ever have so many"
                ));
            }
        }

        Ok(Self { frame_minutes, window_frames, ban_days, usual, identified_class, identified })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"))
            // The memory is only valid for frames of the same length.
            .memory(MEMORY_BYTES, &format!("lido-csm/1/{}", self.frame_minutes))
            .reasons(Why::texts(self))
    }
}

impl BanPolicy for FrameStrikes {
    fn judge(&self, round: &Round, members: &Members<'_>, memory: &mut Memory) -> Result<Judgement, String> {
        let now = self.now(round, members, memory);
        Ok(Judgement::each_with(members, memory, |row, block| {
            if round.suspect { Self::unmoved(now.ban_rounds, &row) } else { self.judge_one(&now, &row, block) }
        }))
    }
}

pingward_sdk::export_ban!(FrameStrikes);

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test that fails may panic")]
mod tests {
    use std::collections::BTreeMap;

    use pingward_sdk::testing::{Cluster, describe};
    use proptest::prelude::*;

    use super::*;

    const WARNED: Standing = Standing::Warned;
    const SUSPENDED: Standing = Standing::Suspended;
    const BANNED: Standing = Standing::Banned;
    const PROBATION: Standing = Standing::Probation;

    /// Frames of ten rounds.
    const TEN: &str = r#"{"frame_minutes":10}"#;

    fn minutes(population: u32) -> Cluster {
        let mut cluster = Cluster::new(population);
        cluster.round.interval_ms = 60_000;
        cluster.round.now_ms = 600_000;
        cluster
    }

    /// Runs whole frames in which three members are always up. Returns the first member's standing after each frame.
    fn frames(cluster: &mut Cluster, bad: &[bool]) -> Vec<Standing> {
        let mut seen = Vec::new();
        for bad in bad {
            for _ in 0..10 {
                cluster.judge::<FrameStrikes>(TEN, if *bad { "-+++" } else { "++++" }).unwrap();
            }
            seen.push(after(cluster));
        }
        seen
    }

    /// The first member's standing after the frame has closed.
    fn after(cluster: &Cluster) -> Standing {
        let mut next = cluster.clone();
        next.judge::<FrameStrikes>(TEN, "????").unwrap();
        next.standing(0)
    }

    /// Which members get a strike, from their assigned and done duties.
    fn below(duties: &[(u32, u32)], leeway_bp: u16) -> Vec<bool> {
        let duties: Vec<Duties> = duties
            .iter()
            .map(|(assigned, done)| Duties { frame: 1, assigned: *assigned, done: *done, strikes: 0 })
            .collect();
        let mut totals = Totals::default();
        duties.iter().for_each(|duties| totals.add(duties));
        duties.iter().map(|duties| totals.is_below(duties, leeway_bp)).collect()
    }

    // Two published numbers are not tested. 0.9453125 is the performance over three kinds of duties, but here pings are
    // the only duty. 103 duties at a share of 0.85 concern the payment.

    #[test]
    fn golden_three_points_below_the_mean_pass_and_less_does_not() {
        // The mean is 48,500 of 50,000 = 0.97.
        let duties = [(10_000, 9_400), (10_000, 9_399), (10_000, 10_000), (10_000, 10_000), (10_000, 9_701)];
        assert_eq!(below(&duties, 300), [false, true, false, false, false]);
        assert_eq!(below(&duties, 500), [false; 5]);

        // The mean is weighted by duties, not by members: 979,700 of 1,010,000 = 0.97.
        let duties = [(100_000, 94_000), (10_000, 9_399), (900_000, 876_301)];
        assert_eq!(below(&duties, 300)[..2], [false, true]);
    }

    #[test]
    fn golden_bad_frames_1_3_5_are_out_at_5() {
        let seen = frames(&mut minutes(4), &[true, false, true, false, true]);
        assert_eq!(seen, [WARNED, WARNED, WARNED, WARNED, BANNED]);
    }

    #[test]
    fn golden_bad_frames_1_4_6_are_out_at_6() {
        let mut cluster = minutes(4);
        let seen = frames(&mut cluster, &[true, false, false, true, false, true]);
        assert_eq!(seen, [WARNED, WARNED, WARNED, WARNED, WARNED, BANNED]);
        cluster.judge::<FrameStrikes>(TEN, "++++").unwrap();
        assert_eq!(
            (cluster.members.strikes[0], cluster.until[0], cluster.reasons[0]),
            (3, 43_200, Why::Ejected.into())
        );
    }

    #[test]
    fn golden_bad_frames_1_4_7_stay() {
        let seen = frames(&mut minutes(4), &[true, false, false, true, false, false, true]);
        assert_eq!(seen, [WARNED; 7]);
    }

    #[test]
    fn golden_everybody_down_alike_is_nobody_below() {
        let mut cluster = minutes(4);
        for letters in ["----", "++++", "----", "----"] {
            (0..25).for_each(|_| cluster.judge::<FrameStrikes>(TEN, letters).unwrap());
        }
        assert_eq!(cluster.members.strikes, [0; 4]);
        assert_eq!(below(&[(10, 0), (20, 0)], 0), [false, false]);
    }

    #[test]
    fn the_threshold_is_never_below_zero() {
        assert_eq!(below(&[(100, 0), (100, 5)], 300), [false, false]);
        assert_eq!(below(&[(100, 0), (100, 7)], 300), [true, false]);
        assert_eq!(below(&[(0, 0), (100, 7)], 0), [false, false]);
    }

    #[test]
    fn identified_members_have_more_leeway_and_a_strike_more() {
        let config = r#"{"frame_minutes":10,"identified_class":7,"identified_leeway_bp":10000}"#;
        let mut cluster = minutes(3);
        cluster.members.class = vec![7, 1, 0];
        (0..11).for_each(|_| cluster.judge::<FrameStrikes>(config, "--+").unwrap());
        assert_eq!(cluster.members.strikes, [0, 1, 0]);

        let config = r#"{"frame_minutes":10,"identified_class":7,"identified_leeway_bp":0}"#;
        let mut cluster = minutes(3);
        cluster.members.class = vec![7, 1, 0];
        (0..31).for_each(|_| cluster.judge::<FrameStrikes>(config, "--+").unwrap());
        assert_eq!((cluster.standing(0), cluster.standing(1)), (WARNED, BANNED));
        (0..10).for_each(|_| cluster.judge::<FrameStrikes>(config, "--+").unwrap());
        assert_eq!(cluster.standing(0), BANNED);
    }

    #[test]
    fn no_news_counts_nowhere() {
        let mut cluster = minutes(4);
        cluster.judge::<FrameStrikes>(TEN, "-+++").unwrap();
        let memory = cluster.memory.clone();
        cluster.judge::<FrameStrikes>(TEN, "????").unwrap();
        cluster.round.suspect = true;
        cluster.judge::<FrameStrikes>(TEN, "--++").unwrap();
        assert_eq!((&cluster.memory, cluster.reasons[0]), (&memory, Why::Unknown.into()));

        // A frame without observations ages the strikes, but gives no new one.
        cluster.round.suspect = false;
        (0..7).for_each(|_| cluster.judge::<FrameStrikes>(TEN, "-+++").unwrap());
        let seen: Vec<u16> = (0..61)
            .map(|_| {
                cluster.judge::<FrameStrikes>(TEN, "?+++").unwrap();
                cluster.members.strikes[0]
            })
            .collect();
        assert_eq!((seen[0], seen[59], seen[60]), (1, 1, 0));
    }

    #[test]
    fn a_ban_is_asked_for_until_it_comes_and_then_the_sheet_is_clean() {
        let mut cluster = minutes(4);
        frames(&mut cluster, &[true; 3]);
        for letters in ["++++", "-+++"] {
            cluster.members.standing[0] = SUSPENDED.code();
            cluster.judge::<FrameStrikes>(TEN, letters).unwrap();
            assert_eq!(cluster.standing(0), BANNED);
        }

        cluster.members.standing[0] = PROBATION.code();
        cluster.judge::<FrameStrikes>(TEN, "-+++").unwrap();
        assert_eq!((cluster.standing(0), cluster.members.strikes[0]), (PROBATION, 0));
    }

    #[test]
    fn who_was_out_of_the_queue_when_its_frame_closed_is_not_judged_for_it() {
        let mut cluster = minutes(4);
        (0..9).for_each(|_| cluster.judge::<FrameStrikes>(TEN, "----").unwrap());
        let before = cluster.memory[..13].to_vec();
        (0..15).for_each(|_| cluster.judge::<FrameStrikes>(TEN, "-+++").unwrap());
        assert_eq!(cluster.members.strikes[0], 2);

        // The member was away in the meantime, so neither the open frame of the others nor the closed ones apply to it.
        cluster.memory[..13].copy_from_slice(&before);
        cluster.judge::<FrameStrikes>(TEN, "++++").unwrap();
        assert_eq!((cluster.members.strikes[0], Duties::read(&cluster.memory).assigned), (0, 1));
    }

    #[test]
    fn the_order_of_the_rows_does_not_matter() {
        let mut cluster = minutes(4);
        let mut turned = minutes(4);

        for round in 0..45 {
            let letters: String = (0..4).map(|i| ['+', '-', '+', '?', '-'][(round * 3 + i * i * 7) % 5]).collect();
            cluster.judge::<FrameStrikes>(TEN, &letters).unwrap();
            turned.judge::<FrameStrikes>(TEN, &letters.chars().rev().collect::<String>()).unwrap();
            turned.members.strikes.reverse();
            assert_eq!(cluster.members.strikes, turned.members.strikes);
            turned.members.strikes.reverse();
        }
    }

    #[test]
    fn a_bad_config_is_refused_with_the_reason() {
        let refused = |config| describe::<FrameStrikes>(config).unwrap_err();
        assert_eq!(refused(r#"{"leeway_bp":10001}"#), "`leeway_bp` is 10001; it may be 0 to 10000");
        assert_eq!(
            refused(r#"{"strikes":4,"window_frames":3}"#),
            "`strikes` (4) is above `window_frames` (3); nobody would ever have so many"
        );

        let description = describe::<FrameStrikes>(TEN).unwrap();
        assert_eq!((description.memory_bytes, description.memory_schema.as_str()), (13, "lido-csm/1/10"));
    }

    /// A simple implementation that stores all observations and all bad frames of a member.
    #[derive(Clone, Default)]
    struct Log {
        seen: BTreeMap<u64, Vec<bool>>,
        bad: BTreeMap<u64, bool>,
    }

    /// Closes frame `frame`. Compares each performance with the mean over a common denominator, not by cross products.
    fn close(logs: &mut [Log], frame: u64, leeway_bp: i128) {
        let of = |log: &Log| {
            log.seen
                .get(&frame)
                .map_or((0, 0), |seen| (seen.iter().filter(|up| **up).count() as i128, seen.len() as i128))
        };
        let (done, all) = logs.iter().map(of).fold((0, 0), |a, b| (a.0 + b.0, a.1 + b.1));

        for log in logs {
            let (mine, assigned) = of(log);
            // Use a common denominator for all fractions.
            let parts = 10_000 * all.max(1) * assigned.max(1);
            let threshold = (parts / all.max(1) * done - parts / 10_000 * leeway_bp).max(0);
            let bad = assigned > 0 && parts / assigned.max(1) * mine < threshold;
            log.bad.insert(frame, bad);
        }
    }

    proptest! {
        #[test]
        fn it_judges_as_a_reading_of_all_logs_does(
            population in 1..6_usize,
            (frame_minutes, leeway, strikes, more) in (1..9_u64, prop_oneof![Just(0), 0..6_000_u64], 1..4_u32, 0..4_u32),
            rounds in prop::collection::vec(
                (prop::collection::vec(prop_oneof![4 => Just('+'), 3 => Just('-'), 1 => Just('?')], 6),
                 prop_oneof![9 => Just(0_u64), 1 => 1..40_u64], prop_oneof![9 => Just(false), 1 => Just(true)]),
                1..90,
            ),
            put_off in 1..9_u32,
        ) {
            let window = strikes + more;
            let config = format!(
                r#"{{"frame_minutes":{frame_minutes},"identified_strikes":1,"leeway_bp":{leeway},"strikes":{strikes},"window_frames":{window}}}"#
            );
            let mut cluster = minutes(population as u32);
            let mut logs = vec![Log::default(); population];
            let mut waits = vec![0; population];
            let mut open: Option<u64> = None;

            for (letters, skipped_minutes, suspect) in rounds {
                cluster.round.now_ms += skipped_minutes * 60_000;
                cluster.round.suspect = suspect;
                let frame = cluster.round.now_ms / 60_000 / frame_minutes;

                for member in 0..population {
                    if cluster.standing(member) == BANNED || waits[member] > 0 {
                        waits[member] += 1;
                        let over = waits[member] > put_off && !suspect;
                        cluster.members.standing[member] = if over { PROBATION } else { SUSPENDED }.code();
                        let bad = logs[member].bad.range(open.map_or(0, |open| open.saturating_sub(u64::from(window)))..);
                        if over && bad.filter(|bad| *bad.1).count() >= strikes as usize {
                            logs[member] = Log::default();
                        }
                        waits[member] = if over { 0 } else { waits[member] };
                    }
                }

                let letters: String = letters[..population].iter().collect();
                cluster.judge::<FrameStrikes>(&config, &letters).unwrap();
                if suspect {
                    continue;
                }

                if let Some(before) = open.filter(|before| *before < frame) {
                    close(&mut logs, before, i128::from(leeway));
                }

                let any_known = letters.contains(['+', '-']);
                if any_known || open.is_some() {
                    open = Some(frame);
                }

                for (log, letter) in logs.iter_mut().zip(letters.chars()) {
                    if letter != '?' {
                        log.seen.entry(frame).or_default().push(letter == '+');
                    }
                }

                for (member, log) in logs.iter().enumerate() {
                    // The closed frames of the window are directly before the open one.
                    let from = frame.saturating_sub(u64::from(window));
                    let count = log.bad.range(from..frame).filter(|bad| *bad.1).count();
                    prop_assert_eq!(cluster.members.strikes[member] as usize, count, "{} of {}", member, population);
                    if letters.chars().nth(member) != Some('?') {
                        let standing = cluster.standing(member);
                        prop_assert_eq!(standing == BANNED, count >= strikes as usize);
                        prop_assert_eq!(standing == WARNED && count == 0, false);
                    }
                }
            }
        }
    }
}
