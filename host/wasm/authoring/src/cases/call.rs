//! Runs a test case that has one call: validates its rows, builds the policy's inputs, and compares the result.
//!
//! The host checks the result first, as in a cluster, but applies no guardrails.

use kernel::base::format::hex;
use kernel::model::members::readings::MISSING;
use kernel::model::policies::interface::{flag, presence};
use kernel::model::policies::{
    Column, Description, Extra, Fault, Groups, LogLine, Members, MemorySchema, Observed, Policy, RoundInput, Slot,
};
use kernel::model::rounds::fact;
use kernel::rules::rounds::calls::Inputs;
use kernel::{Digest, FeatureLevel, Settings, Standing};
use policy::samples::NOW_MS;

use super::file::{self, Expect, RoundKeys, Row, RowPresence, TariffKeys, Wide, unhex};
use super::invalid::InvalidValue;
use super::reported::check_requested;
use super::{Case, CaseError, CaseResult, INTERVAL_MS, MAX_CALL_MEMBERS, messages, row_label};
use crate::minimize::FailedCall;

/// The parts of a policy's result that a case can check.
#[derive(Debug, Default)]
struct CallResult {
    standing: Vec<u8>,
    strikes: Vec<u16>,
    until: Vec<u32>,
    points: Vec<i64>,
    reasons: Vec<u16>,
    memory: Vec<u8>,
    tariff: Option<TariffKeys>,
}

/// One property of a member, as text.
struct Comparison {
    property: &'static str,
    /// `None` if the case does not check the property.
    expected: Option<String>,
    /// `None` if the policy's result lacks the property.
    got: Option<String>,
}

impl Case {
    pub(super) fn check_call(&self) -> Result<(), CaseError> {
        let keys = &self.keys;
        if self.rows().len() > MAX_CALL_MEMBERS {
            return Err(self.error(format!("`members` can have at most {MAX_CALL_MEMBERS} rows")));
        }
        if !keys.rounds.is_empty() {
            return Err(self.error("a case has either `rounds`, or `members` for one call, and not both"));
        }
        if keys.start != file::Start::default() || keys.interval_ms.is_some() {
            let message = "`start` and `interval_ms` are only for `rounds`; with `members`, set the values in each row, and the \
                        length of a round in `round.interval_ms`";
            return Err(self.error(message));
        }

        for spanned in self.rows() {
            Self::check_row(spanned.get_ref())
                .map_err(|invalid| self.error_at(spanned.span().start, invalid.to_string()))?;
        }

        let seed = keys.round.as_ref().map_or("", |round| &round.seed);
        if !seed.is_empty() && unhex(seed).is_none_or(|bytes| bytes.len() != 32) {
            return Err(self.error("`round.seed` must have 64 hex digits"));
        }
        Ok(())
    }

    fn check_row(row: &Row) -> Result<(), InvalidValue> {
        if let Some(other) = row.facts.iter().find(|name| bit(name, &fact::NAMES, 16).is_none()) {
            return Err(unknown_word(other, "fact", &fact::NAMES));
        }
        if let Some(other) = row.flags.iter().find(|name| bit(name, &flag::NAMES, 32).is_none()) {
            return Err(unknown_word(other, "flag", &flag::NAMES));
        }

        let names = Standing::ALL.map(Standing::name);
        if let Some(other) = row.standing.as_ref().filter(|name| !names.contains(&name.as_str())) {
            return Err(unknown_word(other, "standing", &names));
        }

        match unhex(&row.memory) {
            Some(_) => Ok(()),
            None => Err(InvalidValue::MemoryNotHex(row.memory.clone())),
        }
    }

    /// The inputs of the call; `None` for all other kinds of cases.
    ///
    /// # Errors
    /// [`CaseError::Case`] if the config or the settings are invalid, or if the rows do not fit the policy's
    /// description.
    pub fn inputs(&self, slot: Slot, description: &Description) -> Result<Option<Inputs>, CaseError> {
        if !self.is_call() {
            return Ok(None);
        }
        self.call_inputs(slot, self.config()?, self.cluster_settings()?, description).map(Some)
    }

    fn call_inputs(
        &self,
        slot: Slot,
        config: String,
        settings: Settings,
        description: &Description,
    ) -> Result<Inputs, CaseError> {
        let rows: Vec<&Row> = self.rows().iter().map(|row| row.get_ref()).collect();
        let mut memory = Vec::with_capacity(rows.len() * description.memory_bytes as usize);
        for spanned in self.rows() {
            let row = row_memory(spanned.get_ref(), description);
            memory.extend(row.map_err(|invalid| self.error_at(spanned.span().start, invalid.to_string()))?);
        }

        let extra = self.extra(description)?;
        Ok(Inputs {
            slot,
            config,
            round: round(self.keys.round.as_ref(), rows.len()),
            members: columns(&rows, extra),
            memory,
            settings,
        })
    }

    fn extra(&self, description: &Description) -> Result<Vec<Column>, CaseError> {
        let known: Vec<&str> = description.extra.iter().map(String::as_str).collect();
        for spanned in self.rows() {
            let row = spanned.get_ref();
            check_extra(row, &known)
                .and_then(|()| check_requested(&row.readings, description))
                .map_err(|message| self.error_at(spanned.span().start, message))?;
        }

        let rows: Vec<&Row> = self.rows().iter().map(|row| row.get_ref()).collect();
        Ok(description.extra.iter().map(|name| extra_column(name, &rows)).collect())
    }

    pub(super) fn run_call(
        &self,
        slot: Slot,
        config: &str,
        settings: Settings,
        policy: &dyn Policy,
    ) -> Result<CaseResult, CaseError> {
        let inputs = self.call_inputs(slot, config.into(), settings, policy.description())?;
        let (answer, log) = call_policy(&inputs, policy);

        let round = inputs.round.number;
        let faults = match &answer {
            Ok(_) => Vec::new(),
            Err(fault) => vec![(round, fault.clone())],
        };

        let mut differences: Vec<String> = self.fault_difference(&faults).into_iter().collect();
        if let Ok(result) = &answer {
            differences.extend(self.call_differences(result, policy.description()));
        }

        let mut failed_call = None;
        if let Err(fault) = answer
            && !self.expects(fault.kind)
        {
            let names = self.rows().iter().map(|row| row.get_ref().name.clone()).collect();
            failed_call = Some(Box::new(FailedCall { inputs, names, fault }));
        }

        Ok(CaseResult {
            name: self.name().into(),
            differences,
            faults: faults.iter().map(|(round, fault)| format!("round {round}: {fault}")).collect(),
            log: messages(log),
            omitted_log_lines: 0,
            fuel: None,
            failed_call,
        })
    }

    fn call_differences(&self, result: &CallResult, description: &Description) -> Vec<String> {
        let expect = &self.keys.expect;

        let mut out = Vec::new();
        for (at, row) in self.rows().iter().enumerate() {
            let label = row_label("member", at, &row.get_ref().name);
            for Comparison { property, expected, got } in member_comparisons(expect, result, description, at) {
                let Some(expected) = expected else { continue };
                let got = got.unwrap_or_else(|| "nothing".into());
                if expected != got {
                    out.push(format!("{label}: {property} should be {expected}, but is {got}"));
                }
            }
        }

        if let Some(expected) = expect.tariff.filter(|expected| Some(*expected) != result.tariff) {
            out.push(format!(
                "the tariff should be {}, but is {}",
                tariff_text(Some(expected)),
                tariff_text(result.tariff)
            ));
        }
        out
    }
}

fn unknown_word(word: &str, what: &'static str, known: &[&'static str]) -> InvalidValue {
    InvalidValue::UnknownWord { word: word.into(), what, known: known.to_vec() }
}

/// Checks that a row has only the `known` extra columns, and only integers in them.
fn check_extra(row: &Row, known: &[&str]) -> Result<(), String> {
    for (name, value) in &row.extra {
        if known.is_empty() {
            return Err(format!("`extra` has `{name}`, but the policy requests no extra columns"));
        }
        if !known.contains(&name.as_str()) {
            return Err(file::unknown_word_text(name, "extra column", known));
        }
        if !value.is_integer() {
            return Err(format!("`extra`: `{name}` must be an integer, not {value}"));
        }
    }
    Ok(())
}

/// The expected and the actual properties of the member in the row `at`.
fn member_comparisons(expect: &Expect, result: &CallResult, description: &Description, at: usize) -> Vec<Comparison> {
    let row_bytes = description.memory_bytes as usize;
    let memory = result.memory.get(at * row_bytes..(at + 1) * row_bytes);
    let expected_memory = expect.memory.as_ref().and_then(|all| all.get(at));

    vec![
        Comparison {
            property: "standing",
            expected: text(expect.standing.as_ref(), at),
            got: result.standing.get(at).map(|code| standing_name(*code).into()),
        },
        Comparison {
            property: "strikes",
            expected: text(expect.strikes.as_ref(), at),
            got: text(Some(&result.strikes), at),
        },
        Comparison {
            property: "points",
            expected: text(expect.points.as_ref(), at),
            got: text(Some(&result.points), at),
        },
        Comparison { property: "until", expected: text(expect.until.as_ref(), at), got: text(Some(&result.until), at) },
        Comparison {
            property: "reason",
            expected: text(expect.reason.as_ref(), at).map(|reason| format!("\"{reason}\"")),
            got: result.reasons.get(at).map(|code| quoted_reason(*code, description)),
        },
        Comparison {
            property: "memory",
            expected: expected_memory.cloned(),
            got: memory.map(|row| comparable_memory(row, expected_memory, description)),
        },
    ]
}

fn standing_name(code: u8) -> &'static str {
    Standing::ALL.get(usize::from(code)).map_or("none", |standing| standing.name())
}

/// Codes start at 1. The text is empty for 0, and for a code that the policy does not describe.
fn quoted_reason(code: u16, description: &Description) -> String {
    let text = usize::from(code).checked_sub(1).and_then(|at| description.reasons.get(at));
    format!("\"{}\"", text.map_or("", String::as_str))
}

fn tariff_text(tariff: Option<TariffKeys>) -> String {
    tariff.map_or_else(
        || "none, because this is a ban policy".into(),
        |TariffKeys { overclaim_bp, overclaim_min, record_fee, record_fee_kib }| {
            format!(
                "{{ overclaim_bp = {overclaim_bp}, overclaim_min = {overclaim_min}, record_fee = {record_fee}, \
                 record_fee_kib = {record_fee_kib} }}"
            )
        },
    )
}

fn text<T: ToString>(column: Option<&Vec<T>>, at: usize) -> Option<String> {
    column.and_then(|column| column.get(at)).map(ToString::to_string)
}

fn call_policy(inputs: &Inputs, policy: &dyn Policy) -> (Result<CallResult, Fault>, Vec<LogLine>) {
    match inputs.slot {
        Slot::Ban => {
            let run = inputs.judge(policy);
            let result = run.result.map(|judgement| CallResult {
                standing: judgement.standing,
                strikes: judgement.strikes,
                until: judgement.until,
                reasons: judgement.reasons,
                memory: judgement.memory,
                ..CallResult::default()
            });
            (result, run.log)
        }
        Slot::Reward => {
            let run = inputs.reward(policy);
            let result = run.result.map(|reward| CallResult {
                points: reward.points,
                reasons: reward.reasons,
                memory: reward.memory,
                tariff: Some(TariffKeys {
                    overclaim_bp: reward.tariff.overclaim_bp,
                    overclaim_min: reward.tariff.overclaim_min,
                    record_fee: reward.tariff.record_fee,
                    record_fee_kib: reward.tariff.record_fee_kib,
                }),
                ..CallResult::default()
            });
            (result, run.log)
        }
        // Unreachable: `run` rejects cases with members for these slots.
        Slot::Signing | Slot::Check => (Ok(CallResult::default()), Vec::new()),
    }
}

/// The position of the bit with this name. Bits without a name are written as `bit9`.
pub(super) fn bit(name: &str, names: &[&str], bits: u32) -> Option<u32> {
    let at = names.iter().position(|known| *known == name).and_then(|at| u32::try_from(at).ok());
    at.or_else(|| name.strip_prefix("bit")?.parse().ok()).filter(|at| *at < bits)
}

/// The number in which the bits with these names are set.
fn bit_mask(names: &[String], known: &[&str], bits: u32) -> u32 {
    names.iter().filter_map(|name| bit(name, known, bits)).fold(0_u32, |mask, at| mask | 1 << at)
}

/// Whether the policy's schema names an earlier layout, whose rows it gets with zeros at their end.
fn takes_earlier_rows(description: &Description) -> bool {
    MemorySchema::new(description, Digest::default()).has_predecessor()
}

fn row_memory(row: &Row, description: &Description) -> Result<Vec<u8>, InvalidValue> {
    let mut memory = unhex(&row.memory).unwrap_or_default();
    let found = memory.len();
    let expected = description.memory_bytes as usize;
    if found > expected {
        return Err(InvalidValue::MemoryTooLong { found, expected });
    }
    if found > 0 && found < expected && !takes_earlier_rows(description) {
        return Err(InvalidValue::MemoryTooShort { found, expected });
    }

    memory.resize(expected, 0);
    Ok(memory)
}

/// A member's memory after the call, in hex. If the `expected` one has an earlier layout, the added bytes are left out.
fn comparable_memory(row: &[u8], expected: Option<&String>, description: &Description) -> String {
    let mut text = hex(row).to_string();
    if let Some(expected) = expected.filter(|expected| !expected.is_empty() && takes_earlier_rows(description)) {
        text.truncate(expected.len());
    }
    text
}

fn round(keys: Option<&RoundKeys>, population: usize) -> RoundInput {
    let keys = keys.cloned().unwrap_or_default();
    let interval_ms = keys.interval_ms.unwrap_or(INTERVAL_MS);
    let seed = unhex(&keys.seed).and_then(|bytes| bytes.try_into().ok());

    RoundInput {
        number: keys.number.unwrap_or(1),
        now_ms: keys.now_ms.unwrap_or(NOW_MS),
        elapsed_ms: keys.elapsed_ms.unwrap_or(interval_ms),
        interval_ms,
        population: population as u32,
        suspect: keys.suspect,
        seed: Digest(seed.unwrap_or_default()),
    }
}

/// The default values of `asked` and `seen`: seat 0 pinged the member, unless its presence is unknown, and got an
/// answer if the member is up.
pub(super) const fn default_observers(presence: RowPresence) -> (u8, u8) {
    match presence {
        RowPresence::Up => (1, 1),
        RowPresence::Down => (1, 0),
        RowPresence::Unknown => (0, 0),
    }
}

fn columns(rows: &[&Row], extra: Vec<Column>) -> Members {
    fn each<T>(rows: &[&Row], value: impl Fn(&Row) -> T) -> Vec<T> {
        rows.iter().map(|row| value(row)).collect()
    }

    Members {
        presence: each(rows, |row| match row.presence {
            RowPresence::Up => presence::UP,
            RowPresence::Down => presence::DOWN,
            RowPresence::Unknown => presence::UNKNOWN,
        }),
        facts: each(rows, |row| bit_mask(&row.facts, &fact::NAMES, 16) as u16),
        rtt_us: each(rows, |row| row.rtt_us),
        observers: each(rows, |row| {
            let (asked, seen) = default_observers(row.presence);
            u16::from(row.asked.unwrap_or(asked)) << 8 | u16::from(row.seen.unwrap_or(seen))
        }),
        age: each(rows, |row| row.age),
        standing: each(rows, |row| row.standing.as_deref().and_then(Standing::parse).unwrap_or_default().code()),
        strikes: each(rows, |row| row.strikes),
        earned: each(rows, |row| row.earned),
        data: each(rows, |row| {
            let Wide(data) = row.data;
            data
        }),
        class: each(rows, |row| row.class),
        group: each(rows, |row| row.group),
        flags: each(rows, |row| bit_mask(&row.flags, &flag::NAMES, 32)),
        extra,
    }
}

/// An extra column. A row that gives no value gets the implied one.
fn extra_column(name: &str, rows: &[&Row]) -> Column {
    let mut values = Vec::new();
    for (row, implied) in rows.iter().zip(implied_column(name, rows)) {
        let given = row.extra.get(name).and_then(toml::Value::as_integer);
        values.push(given.unwrap_or(implied));
    }
    Column { name: name.into(), values }
}

/// An extra column as it follows from the ordinary keys of the rows.
fn implied_column(name: &str, rows: &[&Row]) -> Vec<i64> {
    match Extra::parse(name) {
        Some(Extra::Observed(Observed::ResponseUs)) => rows.iter().map(|row| row.rtt_us.into()).collect(),
        Some(Extra::Observed(observed)) => vec![observed.missing(); rows.len()],
        Some(Extra::Owner) => {
            let mut owners = Groups::default();
            rows.iter().map(|row| if row.owner.is_empty() { 0 } else { owners.number_of(&row.owner) }).collect()
        }
        Some(Extra::Reading(name)) => {
            rows.iter().map(|row| row.readings.get(&name).map_or(MISSING, |reading| reading.0)).collect()
        }
        Some(Extra::AwayMs) => rows.iter().map(|row| row.away_ms).collect(),
        Some(Extra::Label(column)) => {
            let labels: Vec<_> = rows.iter().map(|row| row.labels.0.get(&column.key)).collect();
            column.values(&labels, FeatureLevel::NEWEST)
        }
        Some(Extra::Listed | Extra::LastBanMs | Extra::LastBanEndMs) | None => vec![0; rows.len()],
    }
}
