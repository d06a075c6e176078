//! Pays by a table of rules: the first rule that matches a member pays its points.
//!
//! Config: `rules` (one rule that pays 10 points), `max_points` (1,000), `record_fee` (0) and `record_fee_kib` (0).
//! `README.md` lists the keys of a rule.
//!
//! - Only members that are up and not suspended are paid.
//! - The policy has no memory, so unknown presences and suspect rounds need no special handling.

mod labels;
mod parse;
mod rule;
#[cfg(test)]
mod tests;

use pingward_sdk::check::Outcome;
use pingward_sdk::{
    About, Config, Members, Memory, Pay, Policy, Presence, Reasons, RewardPolicy, Round, Settlement, Tariff, extra,
};

use crate::rule::{Condition, Member, Rule};

/// Whether the host refuses a character in a reason, although a label may have it. Many Persian names have U+200C.
const fn is_invisible(character: char) -> bool {
    matches!(character, '\u{200b}'..='\u{200d}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
}

/// The most bytes that the host accepts for the text of a reason.
const REASON_BYTES: usize = 200;
/// The highest value that the host accepts for each part of a fee.
const MAX_FEE: u64 = 1_000;
/// The reasons that do not depend on the rules. The codes below are their indices.
const FIXED_REASONS: [&str; 3] = ["did not answer", "was not observed", "is suspended"];
const DOWN: Why = Why(0);
const UNKNOWN: Why = Why(1);
const SUSPENDED: Why = Why(2);

/// An index into the reasons: the fixed ones, then one for each rule, then one for each condition of each rule.
#[derive(Clone, Copy, Debug)]
struct Why(usize);

impl Reasons for Why {
    fn place(self) -> u16 {
        self.0 as u16
    }
}

/// The policy with its config.
#[derive(Clone, Debug)]
pub struct Table {
    rules: Vec<Rule>,
    labels: labels::Columns,
    numbers: labels::NumberColumns,
    tariff: Tariff,
}

impl Table {
    fn pay(&self, member: &Member) -> Pay {
        match self.rules.iter().enumerate().find(|(_, rule)| rule.matches(member)) {
            Some((index, rule)) => Pay::points(rule.points).because(Why(FIXED_REASONS.len() + index)),
            None => Pay::NOTHING.because(self.nearest_miss(member)),
        }
    }

    /// The first unmet condition of the rule with the fewest unmet ones. Of equal rules the last one is chosen, because
    /// later rules usually ask for less.
    fn nearest_miss(&self, member: &Member) -> Option<Why> {
        let mut first_reason = FIXED_REASONS.len() + self.rules.len();
        let mut fewest = usize::MAX;
        let mut nearest = None;

        for rule in &self.rules {
            let unmet = rule.conditions.iter().filter(|condition| !condition.holds(member)).count();
            if unmet <= fewest {
                fewest = unmet;
                let index = rule.conditions.iter().position(|condition| !condition.holds(member));
                nearest = index.map(|index| Why(first_reason + index));
            }
            first_reason += rule.conditions.len();
        }

        nearest
    }

    fn reasons(&self) -> Vec<String> {
        let mut texts = FIXED_REASONS.map(String::from).to_vec();

        for (number, rule) in (1..).zip(&self.rules) {
            texts.push(format!("rule {number} pays {rule}"));
        }

        // After a rule without conditions, no member is left without a match.
        if self.rules.iter().all(|rule| !rule.conditions.is_empty()) {
            for (number, rule) in (1..).zip(&self.rules) {
                for condition in &rule.conditions {
                    texts.push(format!("no rule matches; the nearest is rule {number}, which needs {condition}"));
                }
            }
        }

        for text in &mut texts {
            text.retain(|character| !is_invisible(character));
            text.truncate(text.floor_char_boundary(REASON_BYTES));
        }
        texts
    }

    fn uses_times(&self) -> bool {
        self.rules.iter().flat_map(|rule| &rule.conditions).any(|condition| matches!(condition, Condition::MaxRtt(_)))
    }

    fn uses_checks(&self) -> bool {
        self.rules.iter().any(|rule| rule.values().is_some())
    }
}

impl Policy for Table {
    fn configure(config: &mut Config) -> Result<Self, String> {
        let (mut labels, mut numbers) = Default::default();
        let rules = parse::rules(config, &mut labels, &mut numbers)?;
        rule::refuse_unreachable(&rules)?;

        let each = config.integer("record_fee", 0, 0..=MAX_FEE)? as u32;
        let per_kib = config.integer("record_fee_kib", 0, 0..=MAX_FEE)? as u32;
        Ok(Self { rules, labels, numbers, tariff: Tariff::USUAL.records(each, per_kib) })
    }

    fn about(&self) -> About {
        let about = About::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")).reasons(self.reasons());
        let about = self.labels.names().chain(self.numbers.names()).fold(about, |about, name| about.extra(&name));
        let about = if self.uses_times() { about.extra(extra::RESPONSE_US) } else { about };
        if self.uses_checks() { about.checks() } else { about }
    }
}

impl RewardPolicy for Table {
    fn settle(&self, round: &Round, members: &Members<'_>, _memory: &mut Memory) -> Result<Settlement, String> {
        let checks = if self.uses_checks() { Some(members.checks()?) } else { None };
        let times = if self.uses_times() { Some(members.column(extra::RESPONSE_US)?) } else { None };
        let labels = self.labels.names().map(|name| members.column(&name)).collect::<Result<Vec<_>, _>>()?;
        let numbers = self.numbers.names().map(|name| members.column(&name)).collect::<Result<Vec<_>, _>>()?;

        let settlement = Settlement::each(members, |row| match row.presence {
            Presence::Down => Pay::NOTHING.because(DOWN),
            Presence::Unknown => Pay::NOTHING.because(UNKNOWN),
            Presence::Up if !row.standing.is_paid() => Pay::NOTHING.because(SUSPENDED),
            Presence::Up => self.pay(&Member {
                class: Some(row.class),
                labels: std::array::from_fn(|at| labels.get(at).map_or(0, |column| column.of(&row) as u32)),
                numbers: std::array::from_fn(|at| numbers.get(at)?.number(&row)),
                rtt_us: times.map(|times| times.of(&row)).filter(|us| *us > 0),
                standing: row.standing,
                age_us: u64::from(row.age).saturating_mul(round.interval_ms).saturating_mul(1_000),
                // The value of a failed check can be anything, such as a status.
                value: checks.filter(|checks| checks.outcome(&row) == Outcome::Passed).map(|checks| checks.value(&row)),
            }),
        });

        Ok(settlement.tariff(self.tariff))
    }
}

pingward_sdk::export_reward!(Table);
