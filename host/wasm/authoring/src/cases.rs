//! Test cases for policies, in TOML. There are four kinds:
//!
//! - Rounds: the case simulates a small cluster, whose members join, and answer or miss pings. The kernel settles each
//!   round and applies guardrails, probation and payments. So the case shows what a cluster would do, not only what the
//!   policy returns.
//! - One call: the policy's inputs for each member, and the expected result. [`CaseWriter`] writes recorded rounds and
//!   failed calls in this form.
//! - A batch: the records that a signing policy gets, and the expected verdict on each.
//! - Replies: what services send to a check, and the expected verdict on each.

use kernel::model::policies::{Fault, FaultKind, LimitSettings, LogLine, Policy as _, Slot, WasiAnswers};
use kernel::{Settings, Standing};
use policy::{
    Engine, Environment, Findings, Purpose, REHEARSAL_TIME, RehearsalFault, SyntheticRehearsal, admit,
    check_description, prepare,
};
use serde_json::Value as Json;
use toml::Spanned;

use crate::minimize::FailedCall;
use file::{CaseKeys, Expect, RecordRow, RoundEntry, Row, Source};
use invalid::InvalidValue;
use replies::ReplyRow;
use rounds::parse_round;

mod call;
mod file;
mod invalid;
mod records;
mod replies;
mod reported;
mod rounds;
mod simulated_cluster;
mod write;

pub use file::unhex;
pub(crate) use write::fields;
pub use write::{CaseWriter, Expected};

/// Maximum number of members of a case with rounds.
const MAX_MEMBERS: usize = 1_000;
/// Maximum number of members of a case with one call.
pub const MAX_CALL_MEMBERS: usize = 10_000;
/// Default length of a round, ms.
const INTERVAL_MS: u64 = 10_000;
/// Value of `expect.fault` if no fault may happen.
const NO_FAULT: &str = "none";

/// One test case.
#[derive(Clone, Debug)]
pub struct Case {
    keys: CaseKeys,
    source: Source,
    /// Overrides the config in the file.
    config: Option<String>,
    wasi_answers: WasiAnswers,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaseResult {
    pub name: String,
    /// Differences from the expected results, one per line. Empty if the case passed.
    pub differences: Vec<String>,
    /// All faults, one per line.
    pub faults: Vec<String>,
    /// Log lines of the policy.
    pub log: Vec<String>,
    /// Number of lines that came before `log`. Only a case with rounds leaves lines out.
    pub omitted_log_lines: usize,
    /// The fuel that a batch of records has used; `None` for other cases.
    pub fuel: Option<u64>,
    /// The first unexpected fault, with the inputs of the call.
    pub failed_call: Option<Box<FailedCall>>,
}

impl CaseResult {
    /// Whether all results are as expected.
    pub fn passed(&self) -> bool {
        self.differences.is_empty()
    }
}

/// Why cases cannot run.
#[derive(Debug, thiserror::Error)]
pub enum CaseError {
    /// The file is not a valid file of cases.
    #[error("{message}")]
    File {
        /// Line and column, if known.
        position: Option<(usize, usize)>,
        /// What is wrong.
        message: String,
        /// How to fix it, such as "did you mean `rounds`?".
        hint: Option<String>,
    },
    /// A case is invalid.
    #[error("case `{name}`: {message}")]
    Case {
        name: String,
        /// Its line and column.
        position: (usize, usize),
        /// What is wrong, and how to fix it.
        message: String,
    },
    /// Admission rejects the policy with the case's config.
    #[error("case `{name}`: a node would reject the policy with this config:\n{findings}")]
    Refused {
        name: String,
        /// Its line and column.
        position: (usize, usize),
        /// The config as canonical JSON.
        config: String,
        /// The reasons.
        findings: Findings,
    },
}

impl CaseError {
    /// Line and column in the file, from 1.
    pub const fn position(&self) -> Option<(usize, usize)> {
        match self {
            Self::File { position, .. } => *position,
            Self::Case { position, .. } | Self::Refused { position, .. } => Some(*position),
        }
    }

    /// How to fix it, such as "did you mean `rounds`?".
    pub fn hint(&self) -> Option<&str> {
        match self {
            Self::File { hint, .. } => hint.as_deref(),
            Self::Case { .. } | Self::Refused { .. } => None,
        }
    }
}

/// Reads a file of cases.
pub fn cases(text: &str) -> Result<Vec<Case>, CaseError> {
    let (source, file) = file::read(text)?;
    let cases: Vec<Case> = file
        .case
        .into_iter()
        .map(|keys| Case { keys, source: source.clone(), config: None, wasi_answers: WasiAnswers::NEWEST })
        .collect();

    for case in &cases {
        case.check()?;
    }
    Ok(cases)
}

impl Case {
    pub fn name(&self) -> &str {
        self.keys.name.get_ref()
    }

    /// The slot that the case is for, if it names one. Cases with records are for signing, and those with replies for check.
    pub fn slot(&self) -> Option<Slot> {
        let named_slot = self.keys.slot.as_ref().and_then(|slot| slot.parse().ok());
        match named_slot {
            None if self.has_replies() => Some(Slot::Check),
            None if self.is_batch() => Some(Slot::Signing),
            _ => named_slot,
        }
    }

    /// The same case with another config, as JSON with sorted keys and no spaces.
    #[must_use]
    pub fn with_config(self, config: String) -> Self {
        Self { config: Some(config), ..self }
    }

    /// The same case of one call, with the behaviour of WASI under which a cluster made that call.
    #[must_use]
    pub fn with_wasi_answers(self, wasi_answers: WasiAnswers) -> Self {
        Self { wasi_answers, ..self }
    }

    fn error(&self, message: impl Into<String>) -> CaseError {
        self.error_at(self.keys.name.span().start, message)
    }

    fn error_at(&self, at: usize, message: impl Into<String>) -> CaseError {
        CaseError::Case { name: self.name().into(), position: self.source.position(at), message: message.into() }
    }

    fn member_count(&self) -> usize {
        let letters = |round: &Spanned<RoundEntry>| parse_round(&round.get_ref().presence).1.chars().count();
        if self.has_replies() {
            self.replies().len()
        } else if self.is_batch() {
            self.records().len()
        } else if self.is_call() {
            self.rows().len()
        } else {
            self.keys.rounds.first().map_or(0, letters)
        }
    }

    const fn has_replies(&self) -> bool {
        self.keys.replies.is_some()
    }

    fn replies(&self) -> &[Spanned<ReplyRow>] {
        self.keys.replies.as_deref().unwrap_or_default()
    }

    /// Whether the case has a batch of records.
    const fn is_batch(&self) -> bool {
        self.keys.records.is_some()
    }

    /// The records of a batch.
    fn records(&self) -> &[Spanned<RecordRow>] {
        self.keys.records.as_deref().unwrap_or_default()
    }

    /// Whether the case has one call instead of rounds.
    const fn is_call(&self) -> bool {
        self.keys.members.is_some()
    }

    /// The members of one call.
    fn rows(&self) -> &[Spanned<Row>] {
        self.keys.members.as_deref().unwrap_or_default()
    }

    fn check(&self) -> Result<(), CaseError> {
        if let Some(slot) = &self.keys.slot
            && self.slot().is_none()
        {
            return Err(self.error(file::unknown_word_text(slot, "slot", &Slot::ALL.map(Slot::name))));
        }

        if self.has_replies() {
            self.check_replies()?;
        } else if self.slot() == Some(Slot::Check) {
            return Err(self.error("a case for a check needs `replies`, with a row for each reply"));
        } else if self.keys.now_ms.is_some() {
            return Err(self.error("`now_ms` is only for `replies`; with `members`, use `round.now_ms`"));
        } else if self.is_batch() {
            self.check_records()?;
        } else if self.slot() == Some(Slot::Signing) || self.keys.batch.is_some() {
            return Err(
                self.error("a case for a signing policy needs `records`, with a row for each record of a batch")
            );
        } else if self.is_call() {
            self.check_call()?;
        } else {
            self.check_rounds()?;
        }

        self.check_expect()
    }

    /// What the lists in `expect` describe.
    const fn rows_key(&self) -> &'static str {
        if self.has_replies() {
            "replies"
        } else if self.is_batch() {
            "records"
        } else {
            "members"
        }
    }

    fn check_expect(&self) -> Result<(), CaseError> {
        let expect = &self.keys.expect;
        let members = self.member_count();
        let each = self.rows_key();
        let lengths = [
            expect.verdict.as_ref().map(Vec::len),
            expect.outcome.as_ref().map(Vec::len),
            expect.value.as_ref().map(Vec::len),
            expect.standing.as_ref().map(Vec::len),
            expect.strikes.as_ref().map(Vec::len),
            expect.points.as_ref().map(Vec::len),
            expect.reason.as_ref().map(Vec::len),
            expect.until.as_ref().map(Vec::len),
            expect.memory.as_ref().map(Vec::len),
        ];
        if lengths.into_iter().flatten().any(|length| length != members) {
            return Err(self.error(format!("`expect`: each list must have one value for each of the {members} {each}")));
        }

        if *expect == Expect::default() {
            let keys = if self.has_replies() {
                "outcome, reason, value, request"
            } else if self.is_batch() {
                "verdict, reason"
            } else if self.is_call() {
                "standing, strikes, points, reason, until, memory, tariff"
            } else {
                "standing, strikes, points, reason, until"
            };
            return Err(self.error(format!("`expect` is empty: add {keys} or fault")));
        }

        if self.has_replies() {
            self.check_replies_expect()?;
        } else if expect.outcome.is_some() || expect.value.is_some() || expect.request.is_some() {
            return Err(self.error("`expect.outcome`, `expect.value` and `expect.request` are only for `replies`"));
        } else if self.is_batch() {
            self.check_records_expect()?;
        } else if expect.verdict.is_some() {
            return Err(self.error("`expect.verdict` is only for records; for members use `expect.standing`"));
        }

        let names = Standing::ALL.map(Standing::name);
        if let Some(other) = expect.standing.iter().flatten().find(|standing| !names.contains(&standing.as_str())) {
            return Err(self.error(file::unknown_word_text(other, "standing", &names)));
        }

        let kinds: Vec<&str> = FaultKind::ALL.map(FaultKind::name).into_iter().chain([NO_FAULT]).collect();
        match expect.fault.as_ref().filter(|kind| !kinds.contains(&kind.as_str())) {
            Some(other) => Err(self.error(file::unknown_word_text(other, "kind of fault", &kinds))),
            None => Ok(()),
        }
    }

    fn interval_ms(&self) -> u64 {
        self.keys.interval_ms.unwrap_or(INTERVAL_MS)
    }

    /// Runs the case with a component.
    ///
    /// # Errors
    /// [`CaseError::Case`] for an invalid config or a wrong slot, [`CaseError::Refused`] if admission rejects the
    /// component.
    pub fn run(&self, engine: &Engine, slot: Slot, component: &[u8]) -> Result<CaseResult, CaseError> {
        let config = self.config()?;
        let settings = self.cluster_settings()?;

        if let Some(other) = self.slot().filter(|other| *other != slot) {
            return Err(
                self.error(format!("the case is for the slot {other}, but the component is for the slot {slot}"))
            );
        }
        let needed = match slot {
            Slot::Reward | Slot::Ban => "members",
            Slot::Signing => "records",
            Slot::Check => "replies",
        };
        if self.rows_key() != needed {
            let message =
                format!("the case has members, but the component is for the slot {slot}: use `{needed}` instead");
            return Err(self.error(message));
        }

        let refused = |findings| self.refusal(&config, findings);
        let limits = settings.policy_limits();
        let environment = Environment { wasi_answers: self.wasi_answers(), limits };

        if self.has_replies() {
            let check = prepare(engine, slot, component, &config, Purpose::Live, environment).map_err(refused)?;
            return self.run_replies(&config, &check);
        }
        if self.is_batch() {
            let policy = prepare(engine, slot, component, &config, Purpose::Signing, environment).map_err(refused)?;
            return Ok(self.run_records(&config, &policy));
        }
        if self.is_call() {
            // `prepare` skips the self-test of `admit`: a case with one call may show why the policy fails that test.
            let policy = prepare(engine, slot, component, &config, Purpose::Live, environment).map_err(refused)?;

            // An unknown column would pass as zeros. The size of the memory is no concern of a single call.
            let limits = LimitSettings { state_bytes: u32::MAX, ..limits };
            check_description(slot, policy.description(), &limits).map_err(refused)?;
            return self.run_call(slot, &config, settings, &policy);
        }

        let admitted = admit(engine, slot, component, &config, &limits).map_err(refused)?;
        self.run_rounds(slot, component, &config, settings, &admitted)
    }

    /// Whether the case's config and settings are meant to work in the rounds of a cluster.
    pub fn suits_rehearsal(&self) -> bool {
        !FaultKind::ALL.into_iter().any(|kind| self.expects(kind))
    }

    /// Rehearses a reward or ban policy as a super would, with the case's config and settings. Returns the first fault.
    ///
    /// # Errors
    /// As for [`Self::run`].
    pub fn rehearse(&self, engine: &Engine, slot: Slot, component: &[u8]) -> Result<Option<RehearsalFault>, CaseError> {
        let config = self.config()?;
        let settings = self.cluster_settings()?;
        let environment = Environment::unstaged(settings.policy_limits());
        let policy = prepare(engine, slot, component, &config, Purpose::Live, environment)
            .map_err(|findings| self.refusal(&config, findings))?;

        let rehearsal =
            SyntheticRehearsal { slot, policy: &policy, config: &config, settings: &settings, classes: &[] };
        Ok(rehearsal.run(REHEARSAL_TIME).fault)
    }

    fn refusal(&self, config: &str, findings: Findings) -> CaseError {
        let position = self.source.position(self.keys.name.span().start);
        CaseError::Refused { name: self.name().into(), position, config: config.into(), findings }
    }

    fn wasi_answers(&self) -> WasiAnswers {
        let has_fixed_random = self.keys.round.as_ref().is_some_and(|round| round.fixed_random);
        if has_fixed_random { self.wasi_answers.min(WasiAnswers::Clock) } else { self.wasi_answers }
    }

    /// Whether the case expects a fault of this kind.
    fn expects(&self, kind: FaultKind) -> bool {
        self.keys.expect.fault.as_deref() == Some(kind.name())
    }

    /// The config as canonical JSON, with sorted keys and no spaces. Configs are hashed and passed to policies in this
    /// form.
    fn config(&self) -> Result<String, CaseError> {
        match &self.config {
            Some(config) => Ok(config.clone()),
            None => Ok(Json::Object(self.config_json()?).to_string()),
        }
    }

    fn cluster_settings(&self) -> Result<Settings, CaseError> {
        let mut settings = Settings::default();
        if !self.keys.rounds.is_empty() {
            settings.interval_ms = self.interval_ms();
            settings.joins_round = MAX_MEMBERS as u64;
        }
        for (key, value) in &self.keys.settings {
            let text = value.as_str().map_or_else(|| value.to_string(), ToString::to_string);
            settings.set_unchecked(key, &text).map_err(|error| self.error(format!("`settings`: {key}: {error}")))?;
        }

        settings.check().map_err(|error| self.error(format!("`settings`: {error}")))?;
        Ok(settings)
    }

    fn config_json(&self) -> Result<serde_json::Map<String, Json>, CaseError> {
        fn to_json(value: &toml::Value) -> Result<Json, InvalidValue> {
            Ok(match value {
                toml::Value::String(text) => Json::from(text.as_str()),
                toml::Value::Integer(number) => Json::from(*number),
                toml::Value::Boolean(value) => Json::from(*value),
                toml::Value::Array(all) => Json::Array(all.iter().map(to_json).collect::<Result<_, _>>()?),
                toml::Value::Table(table) => Json::Object(
                    table.iter().map(|(k, v)| Ok((k.clone(), to_json(v)?))).collect::<Result<_, InvalidValue>>()?,
                ),
                toml::Value::Float(number) => {
                    Json::from(config::json::whole_number(*number).ok_or(InvalidValue::FractionInConfig(*number))?)
                }
                toml::Value::Datetime(_) => return Err(InvalidValue::DateInConfig),
            })
        }
        let all = self.keys.config.iter().map(|(key, value)| Ok((key.clone(), to_json(value)?)));
        all.collect::<Result<_, InvalidValue>>().map_err(|invalid| self.error(invalid.to_string()))
    }

    /// The kind of fault that the case expects; `None` if no fault may happen.
    fn expected_fault(&self) -> Option<&str> {
        self.keys.expect.fault.as_deref().filter(|kind| *kind != NO_FAULT)
    }

    /// Compares the faults with the expected fault, and describes a difference.
    fn fault_difference(&self, faults: &[(u64, Fault)]) -> Option<String> {
        match self.expected_fault() {
            Some(kind) if !faults.iter().any(|(_, fault)| fault.kind.name() == kind) => Some(missing_fault_text(kind)),
            None if !faults.is_empty() => {
                let faults: Vec<String> =
                    faults.iter().map(|(round, fault)| format!("round {round}: {fault}")).collect();
                Some(format!("the policy failed: {}", faults.join("; ")))
            }
            Some(_) | None => None,
        }
    }

    /// The same for a batch of records or replies. Each fault comes with the input that caused it.
    fn batch_fault_differences(&self, faults: &[(String, Fault)]) -> Vec<String> {
        match self.expected_fault() {
            Some(kind) if faults.iter().any(|(_, fault)| fault.kind.name() == kind) => Vec::new(),
            Some(kind) => vec![missing_fault_text(kind)],
            None => faults.iter().map(|(input, fault)| format!("the policy failed with {input}: {fault}")).collect(),
        }
    }
}

/// A row in messages, such as `member 2 (alice)`.
fn row_label(kind: &str, at: usize, name: &str) -> String {
    if name.is_empty() { format!("{kind} {}", at + 1) } else { format!("{kind} {} ({name})", at + 1) }
}

fn messages(log: Vec<LogLine>) -> Vec<String> {
    log.into_iter().map(|line| line.message).collect()
}

/// Describes that an expected fault did not happen.
fn missing_fault_text(kind: &str) -> String {
    let hint = "if the policy is fixed, write its results into `expect`, or `expect.fault = \"none\"`";
    format!("expected a fault of the kind {kind}, but none happened; {hint}")
}

#[cfg(test)]
mod tests;
