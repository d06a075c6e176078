//! fail2ban's rule: too many misses within some minutes cause a ban, and each repeated ban is longer.
//!
//! The end of a ban clears a member's memory, so the memory has only the times of its last misses. The length of the
//! next ban follows from two columns of the host, which describe the last ban.

use pingward_sdk::config::Value;
use pingward_sdk::{
    About, BanPolicy, Config, Judgement, Members, Memory, Policy, Presence, Round, Row, Standing, Verdict, extra,
    reasons,
};

const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 86_400_000;
/// The memory has the times of this many misses, the newest first. Each is in seconds since 1970; 0 = none.
const STORED_MISSES: u32 = 16;
const DEFAULT_FACTORS: [u64; 7] = [1, 2, 4, 8, 16, 32, 64];
const MAX_FACTOR: u64 = 1_000_000;

/// The policy with its config.
#[derive(Clone, Debug)]
pub struct Jail {
    max_misses: u16,
    find_minutes: u64,
    ban_minutes: u64,
    /// In rising order, and not empty.
    factors: Vec<u64>,
    forgive_days: u64,
}

reasons! {
    /// Reasons for a member's standing.
    enum Why of rule: &Jail {
        Missed: "missed a round",
        Banned: format!("banned after {} misses within {} minutes", rule.max_misses, rule.find_minutes),
        BannedAgain: format!(
            "banned after {} misses within {} minutes, and for longer because of a ban in the last {} days",
            rule.max_misses, rule.find_minutes, rule.forgive_days
        ),
    }
}

/// A member's last ban; both values are 0 if it had none.
#[derive(Clone, Copy)]
struct LastBan {
    length_ms: u64,
    end_ms: u64,
}

impl Jail {
    /// The decision on a member after a round. Its strikes are the misses that still count.
    fn judge_one(&self, round: &Round, row: &Row, last_ban: LastBan, misses: &mut [[u8; 4]]) -> Verdict {
        // A guardrail has deferred the ban. It stays due, even if the member answers meanwhile.
        if row.strikes >= self.max_misses {
            return self.ban(round, last_ban).strikes(row.strikes);
        }

        let now_s = u32::try_from(round.now_ms / 1_000).unwrap_or(u32::MAX);
        let is_miss = row.presence == Presence::Down && !row.in_maintenance() && !round.suspect;
        if is_miss {
            misses.rotate_right(1);
            if let Some(newest) = misses.first_mut() {
                *newest = now_s.to_le_bytes();
            }
        }

        let oldest_s = u64::from(now_s).saturating_sub(self.find_minutes * 60);
        let strikes = misses.iter().filter(|time| u64::from(u32::from_le_bytes(**time)) > oldest_s).count() as u16;
        if strikes >= self.max_misses {
            return self.ban(round, last_ban).strikes(strikes);
        }
        Verdict::new(Standing::Good).strikes(strikes).because(is_miss.then_some(Why::Missed))
    }

    /// A ban with the first length that exceeds the last ban, unless that ban is forgiven.
    fn ban(&self, round: &Round, last_ban: LastBan) -> Verdict {
        let is_repeat = round.now_ms.saturating_sub(last_ban.end_ms) < self.forgive_days * DAY_MS;
        let served_ms = if is_repeat { last_ban.length_ms } else { 0 };

        let mut length_ms = 0;
        for factor in &self.factors {
            length_ms = factor * self.ban_minutes * MINUTE_MS;
            if length_ms > served_ms {
                break;
            }
        }

        let rounds = u32::try_from(length_ms.div_ceil(round.interval_ms.max(1))).unwrap_or(u32::MAX);
        Verdict::new(Standing::Banned).until(rounds).because(if served_ms > 0 { Why::BannedAgain } else { Why::Banned })
    }
}

fn read_factors(config: &mut Config) -> Result<Vec<u64>, String> {
    const RULE: &str = "`factors` must be a list of 1 to 64 rising whole numbers from 1 to 1000000, such as [1, 2, 4]";
    let values = match config.take("factors") {
        None => return Ok(DEFAULT_FACTORS.into()),
        Some(Value::List(values)) if (1..=64).contains(&values.len()) => values,
        Some(_) => return Err(RULE.into()),
    };

    let mut factors = Vec::new();
    for value in values {
        match value {
            Value::Whole(factor @ 1..=MAX_FACTOR) if factors.last() < Some(&factor) => factors.push(factor),
            _ => return Err(RULE.into()),
        }
    }
    Ok(factors)
}

impl Policy for Jail {
    fn configure(config: &mut Config) -> Result<Self, String> {
        Ok(Self {
            max_misses: config.integer("max_misses", 5, 1..=STORED_MISSES.into())? as u16,
            find_minutes: config.integer("find_minutes", 10, 1..=525_600)?,
            ban_minutes: config.integer("ban_minutes", 10, 1..=525_600)?,
            factors: read_factors(config)?,
            forgive_days: config.integer("forgive_days", 30, 1..=3_650)?,
        })
    }

    fn about(&self) -> About {
        About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION"))
            .memory(4 * STORED_MISSES, "fail2ban-repeat/1")
            .reasons(Why::texts(self))
            .extra(extra::LAST_BAN_MS)
            .extra(extra::LAST_BAN_END_MS)
    }
}

impl BanPolicy for Jail {
    fn judge(&self, round: &Round, members: &Members<'_>, memory: &mut Memory) -> Result<Judgement, String> {
        let lengths = members.column(extra::LAST_BAN_MS)?;
        let ends = members.column(extra::LAST_BAN_END_MS)?;
        Ok(Judgement::each_with(members, memory, |row, bytes| {
            let last_ban = LastBan { length_ms: lengths.of(&row).unsigned_abs(), end_ms: ends.of(&row).unsigned_abs() };
            self.judge_one(round, &row, last_ban, bytes.as_chunks_mut().0)
        }))
    }
}

pingward_sdk::export_ban!(Jail);

#[cfg(test)]
mod tests;
