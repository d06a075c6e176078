//! Reads the rules from the config.

use pingward_sdk::check::{Limit, excerpt};
use pingward_sdk::config::Value;
use pingward_sdk::{Config, Standing};

use crate::labels::{Columns, NumberColumns};
use crate::rule::{Condition, PAID, Rule};

/// Keeps the fuel for each member, and the number of reasons, within the host's limits.
const MAX_RULES: usize = 32;
/// The default of the cluster setting `guardrails.points_member`, which a policy cannot read.
const GUARDRAIL: u64 = 1_000;
const DEFAULT_POINTS: u64 = 10;
const KEYS: [&str; 9] =
    ["class", "labels", "min_labels", "max_rtt", "standing", "min_age", "min_value", "max_value", "points"];

pub(crate) fn rules(
    config: &mut Config,
    labels: &mut Columns,
    numbers: &mut NumberColumns,
) -> Result<Vec<Rule>, String> {
    let rules = config.take("rules");
    let max_points = config.integer("max_points", GUARDRAIL, 1..=1_000_000_000)?;

    let rules = match rules {
        None => vec![Value::Object(vec![("points".into(), Value::Whole(DEFAULT_POINTS))])],
        Some(Value::List(rules)) if (1..=MAX_RULES).contains(&rules.len()) => rules,
        Some(_) => {
            return Err(format!("`rules` must be a list of 1 to {MAX_RULES} rules, such as [{{\"points\":10}}]"));
        }
    };

    let numbered = (1..).zip(&rules);
    numbered
        .map(|(number, value)| rule(value, max_points, labels, numbers).map_err(|why| format!("rule {number}: {why}")))
        .collect()
}

/// Supers round shorter round trips up to this.
const MIN_RTT_US: i64 = 64;

fn rule(value: &Value, max_points: u64, labels: &mut Columns, numbers: &mut NumberColumns) -> Result<Rule, String> {
    let Value::Object(entries) = value else { return Err("a rule must be a table, such as {\"points\":10}".into()) };
    if let Some((unknown, _)) = entries.iter().find(|(key, _)| !KEYS.contains(&key.as_str())) {
        return Err(format!("unknown key `{}`; {}", excerpt(unknown), hint(unknown)));
    }

    let get = |key: &str| entries.iter().find(|(found, _)| found == key).map(|(_, value)| value);
    let mut conditions = Vec::new();

    if let Some(value) = get("class") {
        let class = integer(value).and_then(|class| u32::try_from(class).ok());
        conditions.push(Condition::Class(class.ok_or("`class` must be a whole number from 0 to 4294967295")?));
    }
    if let Some(value) = get("labels") {
        conditions.extend(labels.read(value)?.into_iter().map(Condition::Label));
    }
    if let Some(value) = get("min_labels") {
        conditions.extend(numbers.read(value)?.into_iter().map(Condition::MinLabel));
    }
    if let Some(value) = get("max_rtt") {
        let limit = duration("max_rtt", value, "50ms")?;
        if limit.us < MIN_RTT_US {
            return Err(format!("it can never match, because supers report no round trip under {MIN_RTT_US} µs"));
        }
        conditions.push(Condition::MaxRtt(limit));
    }
    if let Some(value) = get("standing") {
        conditions.push(Condition::Standing(standings(value)?));
    }
    if let Some(value) = get("min_age") {
        conditions.push(Condition::MinAge(duration("min_age", value, "7d")?));
    }

    let bound = |key| get(key).map(|value| integer(value).ok_or(format!("`{key}` must be a whole number"))).transpose();
    match (bound("min_value")?, bound("max_value")?) {
        (None, None) => {}
        (Some(low), Some(high)) if low > high => {
            return Err(format!("it can never match, because `min_value` ({low}) is above `max_value` ({high})"));
        }
        (low, high) => conditions.push(Condition::Value(low.unwrap_or(i64::MIN), high.unwrap_or(i64::MAX))),
    }

    let points = match get("points") {
        Some(Value::Whole(points)) if *points <= max_points => *points as i64,
        Some(Value::Whole(points)) => {
            return Err(format!(
                "`points` is {points}, above `max_points` ({max_points}); pay less, or raise both `max_points` and \
                 the cluster setting `guardrails.points_member`"
            ));
        }
        Some(_) => return Err(format!("`points` must be a whole number from 0 to {max_points}")),
        None => return Err("`points` is missing; say what the rule pays".into()),
    };

    Ok(Rule { conditions, points })
}

pub(crate) fn integer(value: &Value) -> Option<i64> {
    match value {
        Value::Whole(number) => i64::try_from(*number).ok(),
        Value::Negative(number) => Some(*number),
        Value::Null | Value::Boolean(_) | Value::Fraction | Value::Text(_) | Value::List(_) | Value::Object(_) => None,
    }
}

fn duration(key: &str, value: &Value, example: &str) -> Result<Limit, String> {
    let limit = if let Value::Text(text) = value { Limit::parse(text) } else { None };
    limit.ok_or_else(|| {
        format!("`{key}` must be a duration such as \"{example}\": a whole number above 0 with us, ms, s, m, h or d")
    })
}

/// Reads one standing, or a list of them.
fn standings(value: &Value) -> Result<Vec<Standing>, String> {
    const EXPECTED: &str = "`standing` must be \"good\", \"warned\" or \"probation\", or a list of them";
    let names = match value {
        Value::List(names) if !names.is_empty() => names.as_slice(),
        one => std::slice::from_ref(one),
    };

    let mut standings = Vec::new();
    for name in names {
        let Value::Text(name) = name else { return Err(EXPECTED.into()) };
        if name == "suspended" || name == "banned" {
            return Err(format!("a {name} member is never paid; {EXPECTED}"));
        }
        let (_, standing) = PAID.iter().find(|(known, _)| known == name).ok_or(EXPECTED)?;
        if !standings.contains(standing) {
            standings.push(*standing);
        }
    }

    Ok(standings)
}

/// Suggests the key that differs from an unknown one in the fewest letters, in any order, or else lists all keys.
fn hint(unknown: &str) -> String {
    let difference = |known: &str| {
        let count = |word: &str, letter: u8| word.bytes().filter(|found| *found == letter).count();
        (b' '..=b'~').map(|letter| count(unknown, letter).abs_diff(count(known, letter))).sum::<usize>()
    };

    match KEYS.iter().map(|known| (difference(known), known)).min() {
        Some((letters, known)) if letters <= 3 => format!("did you mean `{known}`?"),
        _ => format!("a rule knows `{}`", KEYS.join("`, `")),
    }
}
