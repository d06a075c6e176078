//! Warns and bans members whose uptime in a sliding window is too low.
//!
//! Config: `window` (`1d`), `warn_below` (`90%`), `ban_below` (`80%`), `ban_for` (`1h`).
//!
//! - An unknown presence, a suspect round or a miss during declared maintenance changes nothing.
//! - The time for which a member was switched off counts as downtime when it is back.
//! - Downtime is compared with the whole window, also for a new member. So a member is banned only when a perfect rest
//!   of its first window could no longer save it.
//! - The host clears the memory after a ban, and when `window` changes.

mod share;
#[cfg(test)]
mod tests;
mod window;

use pingward_sdk::check::Limit;
use pingward_sdk::{
    About, BanPolicy, Config, Judgement, Members, Memory, Policy, Presence, Reasons, Round, Row, Standing, Verdict,
    extra,
};

use crate::share::{PERCENT, Share};
use crate::window::{MIN_ROUNDS, Period};

const SECOND_US: i64 = 1_000_000;
const HOUR_US: i64 = 3_600 * SECOND_US;
const DAY_US: i64 = 24 * HOUR_US;
/// The memory begins with the time away that is counted already, and the window follows.
const AWAY_BYTES: usize = 8;
/// The window forgives its oldest part early, so a dead member might never fall below a lower limit.
const MIN_LIMIT: Share = Share(3 * PERCENT);

/// An index into the reasons: the three below, and then one for each step.
#[derive(Clone, Copy, Debug)]
struct Why(usize);

const UNKNOWN: Why = Why(0);
const MAINTENANCE: Why = Why(1);
const TOO_NEW: Why = Why(2);
const FIRST_STEP: usize = 3;

impl Reasons for Why {
    fn place(self) -> u16 {
        self.0 as u16
    }
}

/// The policy with its config.
#[derive(Clone, Debug)]
pub struct Uptime {
    window: Limit,
    warn_below: Share,
    ban_below: Share,
    ban_for: Limit,
    /// The shares that reasons can name, highest first. Reasons are fixed texts, so they name the next step above a
    /// member's uptime. Both limits are steps, so all uptimes of a step have the same standing.
    steps: Vec<Share>,
}

impl Uptime {
    const fn window_ms(&self) -> u64 {
        self.window.us.unsigned_abs() / 1_000
    }

    fn judge_one(&self, round: &Round, row: &Row, away_ms: u64, block: &mut [u8]) -> Verdict {
        let Some((counted_away, block)) = block.split_first_chunk_mut() else { return Verdict::stay(row) };
        let counted_ms = counted_away_ms(counted_away, away_ms);

        let is_down = match row.presence {
            Presence::Unknown => return Verdict::stay(row).because(UNKNOWN),
            Presence::Down | Presence::Up if round.suspect => return Verdict::stay(row).because(UNKNOWN),
            Presence::Down if row.in_maintenance() => return Verdict::stay(row).because(MAINTENANCE),
            Presence::Down => true,
            Presence::Up => false,
        };

        let window_ms = self.window_ms();
        let round_ms = round.interval_ms.max(1);
        if let off_ms @ 1.. = away_ms.saturating_sub(counted_ms) {
            *counted_away = (!away_ms).to_le_bytes();
            window::record(block, window_ms, Period { ms: off_ms, rounds: off_ms / round_ms, is_down: true });
        }

        let totals = window::record(block, window_ms, Period { ms: round_ms, rounds: 1, is_down });
        let strikes = u16::try_from(totals.down_ms.div_ceil(round_ms)).unwrap_or(u16::MAX);
        if totals.rounds < MIN_ROUNDS {
            return Verdict::new(Standing::Good).strikes(strikes).because(is_down.then_some(TOO_NEW));
        }

        let uptime = Share::of(window_ms.saturating_sub(totals.down_ms), window_ms);
        let step = self.steps.partition_point(|step| *step > uptime).checked_sub(1);
        let why = step.map(|step| Why(FIRST_STEP + step));

        let verdict = if uptime < self.ban_below {
            let rounds = self.ban_for.us.unsigned_abs().div_ceil(round_ms.saturating_mul(1_000));
            Verdict::new(Standing::Banned).until(u32::try_from(rounds).unwrap_or(u32::MAX)).because(why)
        } else if uptime < self.warn_below {
            Verdict::new(Standing::Warned).because(why)
        } else {
            Verdict::new(Standing::Good).because(why.filter(|_| is_down))
        };

        verdict.strikes(strikes)
    }

    fn reasons(&self) -> Vec<String> {
        let Self { window, warn_below, ban_below, ban_for, steps } = self;
        let mut texts = vec![
            "was not observed: the round does not count".into(),
            "missed under declared maintenance: the round does not count".into(),
            format!("missed a round; uptime is judged after {MIN_ROUNDS} observed rounds"),
        ];

        let ban =
            if ban_below.0 == 0 { "there are no bans".into() } else { format!("a ban follows below {ban_below}") };
        texts.extend(steps.iter().map(|step| {
            if step <= ban_below {
                format!("banned for {ban_for}: uptime over {window} is under {step}; the limit is {ban_below}")
            } else if step <= warn_below {
                format!("warned: uptime over {window} is under {step}; the limit is {warn_below}, and {ban}")
            } else if warn_below == ban_below {
                format!("missed a round: uptime over {window} is under {step}; {ban}")
            } else {
                format!("missed a round: uptime over {window} is under {step}; a warning follows below {warn_below}")
            }
        }));

        texts
    }
}

/// The time away that needs no counting. Empty memory is a fresh start, so that includes all time before it. The bits are
/// stored inverted, to differ from empty memory.
fn counted_away_ms(stored: &mut [u8; AWAY_BYTES], away_ms: u64) -> u64 {
    if *stored == [0; AWAY_BYTES] {
        *stored = (!away_ms).to_le_bytes();
    }
    !u64::from_le_bytes(*stored)
}

impl Policy for Uptime {
    fn configure(config: &mut Config) -> Result<Self, String> {
        let window = config.duration("window")?.unwrap_or(Limit { us: DAY_US });
        let warn_below = Share::read(config, "warn_below", 90)?;
        let ban_below = Share::read(config, "ban_below", 80)?;
        let ban_for = config.duration("ban_for")?.unwrap_or(Limit { us: HOUR_US });

        if !(10 * SECOND_US..=365 * DAY_US).contains(&window.us) {
            return Err(format!("`window` is {window}; it may be 10 s to 365 days"));
        }
        // The default guardrail would shorten the ban, and the reason would then be untrue.
        if ban_for.us > 30 * DAY_US {
            return Err(format!("`ban_for` is {ban_for}; it may be at most 30 days"));
        }
        for (key, limit) in [("warn_below", warn_below), ("ban_below", ban_below)] {
            if limit.0 > 0 && limit < MIN_LIMIT {
                return Err(format!("`{key}` is {limit}; it may be {MIN_LIMIT} to 100 %, or 0 % for never"));
            }
        }
        if warn_below < ban_below {
            return Err(format!(
                "`warn_below` ({warn_below}) is under `ban_below` ({ban_below}), so the ban would come first; raise \
                 `warn_below`"
            ));
        }

        // Whole percents, and tenths above 99 %.
        let tenths = (1..10).map(|tenth| 99 * PERCENT + tenth * PERCENT / 10);
        let mut steps: Vec<Share> = (1..100).map(|percent| percent * PERCENT).chain(tenths).map(Share).collect();
        steps.push(Share::ALL);
        for limit in [warn_below, ban_below] {
            if limit.0 > 0
                && let Err(index) = steps.binary_search(&limit)
            {
                steps.insert(index, limit);
            }
        }
        steps.reverse();
        Ok(Self { window, warn_below, ban_below, ban_for, steps })
    }

    fn about(&self) -> About {
        // The parts of another window have another length, so they must not be taken over.
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"))
            .extra(extra::AWAY_MS)
            .memory(AWAY_BYTES as u32 + window::BYTES, &format!("ban-uptime/2/{}ms", self.window_ms()))
            .reasons(self.reasons())
    }
}

impl BanPolicy for Uptime {
    fn judge(&self, round: &Round, members: &Members<'_>, memory: &mut Memory) -> Result<Judgement, String> {
        let away_ms = members.column(extra::AWAY_MS)?;
        Ok(Judgement::each_with(members, memory, |row, block| {
            self.judge_one(round, &row, away_ms.of(&row).unsigned_abs(), block)
        }))
    }
}

pingward_sdk::export_ban!(Uptime);
