//! Pays members whose readings are plausible: within bounds, not stuck, and close to the median of their neighbours.
//!
//! Config: `readings` (checks of `temp`), `label` (`cell`) and `points` (10).

mod median;
mod number;
mod rule;
#[cfg(test)]
mod tests;

use pingward_sdk::check::excerpt;
use pingward_sdk::config::Value;
use pingward_sdk::{
    About, Config, Members, Memory, Pay, Policy, Presence, Reasons, RewardPolicy, Round, Row, Settlement, Tariff, extra,
};

use crate::median::Medians;
use crate::rule::{Flaw, HISTORY_BYTES, Rule};

/// The limit of the cluster setting `readings.names`.
const MAX_READINGS: usize = 8;
/// The reasons that concern no single reading. Those for the flaws of each rule follow them.
const COMMON_REASONS: [&str; 4] = ["reported plausible readings", "did not answer", "was not observed", "is suspended"];

/// An index into the reasons.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Why(usize);

const PLAUSIBLE: Why = Why(0);
const DOWN: Why = Why(1);
const UNKNOWN: Why = Why(2);
const SUSPENDED: Why = Why(3);

impl Reasons for Why {
    fn place(self) -> u16 {
        self.0 as u16
    }
}

/// The policy with its config.
#[derive(Clone, Debug)]
pub struct Readings {
    rules: Vec<Rule>,
    label: String,
    points: i64,
}

impl Readings {
    /// The rules that need memory, in the order of their histories in a member's block.
    fn rules_with_history(&self) -> impl Iterator<Item = &Rule> {
        self.rules.iter().filter(|rule| rule.stuck_after.is_some())
    }

    /// Differs for other readings, so that no reading inherits the history of another. Eight names would not fit into
    /// a schema, so it has their FNV-1a hash.
    fn schema(&self) -> String {
        let bytes = self.rules_with_history().flat_map(|rule| rule.name.bytes().chain([0]));
        let hash =
            bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3));
        format!("reward-readings/1/{hash:016x}")
    }

    fn reasons(&self) -> Vec<String> {
        let mut texts = Vec::from(COMMON_REASONS.map(String::from));
        for rule in &self.rules {
            texts.extend(Flaw::ALL.iter().filter_map(|flaw| rule.reason(*flaw, &self.label)));
        }
        texts
    }

    /// Checks one reading of each member. `history_at` is the position of its history in a member's block.
    fn check(
        &self,
        rule: &Rule,
        round: &Round,
        members: &Members<'_>,
        memory: &mut Memory,
        history_at: usize,
    ) -> Result<Vec<Result<i64, Flaw>>, String> {
        let column = members.column(&extra::reading(&rule.name))?;
        let mut results = Vec::with_capacity(round.population as usize);
        for row in members.rows() {
            let Some(reading) = column.number(&row).filter(|_| row.presence == Presence::Up) else {
                results.push(Err(Flaw::Missing));
                continue;
            };

            let block = memory.block(row.index).filter(|_| rule.stuck_after.is_some());
            let history = block.and_then(|block| block.get_mut(history_at..)?.first_chunk_mut::<HISTORY_BYTES>());
            let held_ms = history.map_or(0, |history| rule::record(history, reading, round.interval_ms));
            results.push(rule.check(reading, held_ms));
        }

        if let Some(limit) = rule.max_deviation {
            self.compare_neighbours(members, limit.0, &mut results)?;
        }
        Ok(results)
    }

    /// Rejects the readings that are far from the median. A reading that has failed already cannot move the median.
    fn compare_neighbours(
        &self,
        members: &Members<'_>,
        limit: i64,
        results: &mut [Result<i64, Flaw>],
    ) -> Result<(), String> {
        let groups = members.column(&extra::same_label(&self.label))?;
        let mut samples = Vec::with_capacity(results.len());
        for (row, result) in members.rows().zip(results.iter()) {
            // Members without the label have the group 0, but they are not each other's neighbours.
            if let Ok(reading) = *result
                && groups.of(&row) != 0
                && row.standing.is_paid()
            {
                samples.push((groups.of(&row), reading));
            }
        }

        let medians = Medians::of(samples);
        for (row, result) in members.rows().zip(results) {
            if result.is_ok_and(|reading| medians.is_far(groups.of(&row), reading, limit)) {
                *result = Err(Flaw::Far);
            }
        }
        Ok(())
    }
}

/// The reason for a member before its readings are checked.
fn first_reason(row: &Row) -> Why {
    match row.presence {
        Presence::Down => DOWN,
        Presence::Unknown => UNKNOWN,
        Presence::Up if row.standing.is_paid() => PLAUSIBLE,
        Presence::Up => SUSPENDED,
    }
}

fn parse_rules(value: Option<Value>) -> Result<Vec<Rule>, String> {
    let entries = match value {
        None => return Ok(vec![Rule::temperature()]),
        Some(Value::Object(entries)) if (1..=MAX_READINGS).contains(&entries.len()) => entries,
        Some(_) => {
            let example = r#"{"temp":{"min":"-3.5"}}"#;
            return Err(format!("`readings` must be a table of 1 to {MAX_READINGS} readings, such as {example}"));
        }
    };

    let mut rules = Vec::new();
    for (name, value) in &entries {
        rules.push(Rule::parse(name, value).map_err(|why| format!("reading `{}`: {why}", excerpt(name)))?);
    }
    Ok(rules)
}

fn is_label_key(key: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_';
    key.starts_with(|c: char| c.is_ascii_lowercase()) && key.chars().all(is_allowed) && key.len() <= 32
}

impl Policy for Readings {
    fn configure(config: &mut Config) -> Result<Self, String> {
        let rules = parse_rules(config.take("readings"))?;
        let label = config.string("label", "cell")?;
        if !is_label_key(&label) {
            return Err("`label` must begin with a letter, and have at most 32 of a-z, 0-9 and _".into());
        }

        Ok(Self { rules, label, points: config.integer("points", 10, 1..=1_000_000_000)? as i64 })
    }

    fn about(&self) -> About {
        let mut about = About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(self.reasons());
        for rule in &self.rules {
            about = about.extra(&extra::reading(&rule.name));
        }
        if self.rules.iter().any(|rule| rule.max_deviation.is_some()) {
            about = about.extra(&extra::same_label(&self.label));
        }

        match self.rules_with_history().count() {
            0 => about,
            count => about.memory((count * HISTORY_BYTES) as u32, &self.schema()),
        }
    }
}

impl RewardPolicy for Readings {
    fn settle(&self, round: &Round, members: &Members<'_>, memory: &mut Memory) -> Result<Settlement, String> {
        let mut reasons: Vec<Why> = members.rows().map(|row| first_reason(&row)).collect();
        let mut next_reason = COMMON_REASONS.len();
        let mut history_at = 0;

        for rule in &self.rules {
            let results = self.check(rule, round, members, memory, history_at)?;
            if rule.stuck_after.is_some() {
                history_at += HISTORY_BYTES;
            }

            // The flaws have the same order as in `Self::reasons`.
            for flaw in Flaw::ALL.into_iter().filter(|flaw| rule.reason(*flaw, &self.label).is_some()) {
                for (why, result) in reasons.iter_mut().zip(&results) {
                    if *why == PLAUSIBLE && *result == Err(flaw) {
                        *why = Why(next_reason);
                    }
                }
                next_reason += 1;
            }
        }

        let settlement = Settlement::each(members, |row| match reasons.get(row.index).copied() {
            Some(PLAUSIBLE) => Pay::points(self.points).because(PLAUSIBLE),
            why => Pay::NOTHING.because(why),
        });
        Ok(settlement.tariff(Tariff::USUAL))
    }
}

pingward_sdk::export_reward!(Readings);
