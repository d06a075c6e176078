//! Test cases for policies, in TOML. There are three kinds:
//!
//! - Rounds: the case simulates a small cluster, whose members join, and answer or miss pings. The kernel settles each
//!   round and applies guardrails, probation and payments. So the case shows what a cluster would do, not only what the
//!   policy returns.
//! - One call: the policy's inputs for each member, and the expected result. [`CaseWriter`] writes recorded rounds and
//!   failed calls in this form.
//! - A batch: the records that a signing policy gets, and the expected verdict on each.

use kernel::base::standing::Standing;
use kernel::base::units::Points;
use kernel::machine::settings::Settings;
use kernel::machine::state::State;
use kernel::policies::decide::{Fault, FaultKind, Slot};
use serde_json::Value as Json;
use toml::Spanned;

use crate::admit::{Admitted, admit, prepare};
use crate::finding::Findings;
use crate::minimize::FailedCall;
use crate::sandbox::Engine;

mod call;
mod file;
mod invalid;
mod records;
mod simulated_cluster;
mod write;

use file::{CaseKeys, Expect, PerMember, RecordRow, Row, Source};
use invalid::InvalidValue;
use simulated_cluster::{RejectedCommand, SimulatedCluster, node};
pub(crate) use write::fields;
pub use write::{CaseWriter, Expected};

/// Maximum number of members of a case with rounds.
const MAX_MEMBERS: usize = 1_000;
/// Maximum number of members of a case with one call.
pub const MAX_CALL_MEMBERS: usize = 10_000;
/// Maximum number of rounds of a case.
const MAX_ROUNDS: usize = 100_000;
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
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaseResult {
    pub name: String,
    /// Differences from the expected results, one per line. Empty if the case passed.
    pub differences: Vec<String>,
    /// All faults, one per line.
    pub faults: Vec<String>,
    /// Log lines of the policy, at most the last 20.
    pub log: Vec<String>,
    /// The first unexpected fault, with the inputs of the call.
    pub failed_call: Option<Box<FailedCall>>,
}

impl CaseResult {
    /// Whether all results are as expected.
    #[must_use]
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
        /// For a misspelt word: a suggestion, such as "did you mean `rounds`?".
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
    #[must_use]
    pub const fn position(&self) -> Option<(usize, usize)> {
        match self {
            Self::File { position, .. } => *position,
            Self::Case { position, .. } | Self::Refused { position, .. } => Some(*position),
        }
    }

    /// For a misspelt word: a suggestion, such as "did you mean `rounds`?".
    #[must_use]
    pub fn hint(&self) -> Option<&str> {
        match self {
            Self::File { hint, .. } => hint.as_deref(),
            Self::Case { .. } | Self::Refused { .. } => None,
        }
    }
}

/// Reads a file of cases.
///
/// # Errors
/// [`CaseError::File`], [`CaseError::Case`].
pub fn cases(text: &str) -> Result<Vec<Case>, CaseError> {
    let (source, file) = file::read(text)?;
    let cases: Vec<Case> =
        file.case.into_iter().map(|keys| Case { keys, source: source.clone(), config: None }).collect();
    for case in &cases {
        case.check()?;
    }
    Ok(cases)
}

impl Case {
    #[must_use]
    pub fn name(&self) -> &str {
        self.keys.name.get_ref()
    }

    /// The slot that the case is for, if it names one. Cases with records are always for signing.
    #[must_use]
    pub fn slot(&self) -> Option<Slot> {
        let named_slot = self.keys.slot.as_ref().and_then(|slot| slot.parse().ok());
        named_slot.or(self.is_batch().then_some(Slot::Signing))
    }

    /// The same case with another config, as JSON with sorted keys and no spaces.
    #[must_use]
    pub fn with_config(self, config: String) -> Self {
        Self { config: Some(config), ..self }
    }

    fn error(&self, message: impl Into<String>) -> CaseError {
        self.error_at(self.keys.name.span().start, message)
    }

    fn error_at(&self, at: usize, message: impl Into<String>) -> CaseError {
        CaseError::Case { name: self.name().into(), position: self.source.position(at), message: message.into() }
    }

    fn member_count(&self) -> usize {
        let letters = |round: &Spanned<String>| parse_round(round.get_ref()).1.chars().count();
        if self.is_batch() {
            self.records().len()
        } else if self.is_call() {
            self.rows().len()
        } else {
            self.keys.rounds.first().map_or(0, letters)
        }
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
        if let Some(slot) = self.keys.slot.as_ref().filter(|_| self.slot().is_none()) {
            return Err(self.error(file::unknown_word_text(slot, "slot", &Slot::ALL.map(Slot::name))));
        }
        if self.is_batch() {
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

    fn check_rounds(&self) -> Result<(), CaseError> {
        let (keys, members) = (&self.keys, self.member_count());
        if keys.rounds.is_empty() {
            let message = "the case has no inputs: add `rounds` with a letter for each member, or `members` with a row for each; \
                        for a signing policy, add `records` with a row for each record";
            return Err(self.error(message));
        }
        if members == 0 || members > MAX_MEMBERS {
            return Err(self.error(format!("`rounds` must have a letter for each member, 1 to {MAX_MEMBERS}")));
        }
        if keys.round.is_some() {
            return Err(self.error("`round` describes a single call: use it with `members`, not with `rounds`"));
        }
        if !(500..=3_600_000).contains(&self.interval_ms()) {
            return Err(self.error("`interval_ms` must be from 500 to 3600000"));
        }
        for spanned in &keys.rounds {
            let (round, at) = (spanned.get_ref(), spanned.span().start);
            let (_, presence, times) = parse_round(round);
            if presence.chars().count() != members {
                let message = format!("round \"{round}\" must have {members} members, like the first round");
                return Err(self.error_at(at, message));
            }
            if let Some(letter) = presence.chars().find(|letter| !"+-?m".contains(*letter)) {
                return Err(self.error_at(at, format!("round \"{round}\": `{letter}` is not one of + - ? m")));
            }
            if times.is_none_or(|times| times == 0) {
                let message =
                    format!("round \"{round}\": write the number of repetitions after ` x `, such as \"+- x 5\"");
                return Err(self.error_at(at, message));
            }
        }
        if self.sequence().count() > MAX_ROUNDS {
            return Err(self.error(format!("a case can have at most {MAX_ROUNDS} rounds")));
        }
        let start = &keys.start;
        let have_right_length = [
            PerMember::has_length(start.age.as_ref(), members),
            PerMember::has_length(start.strikes.as_ref(), members),
            PerMember::has_length(start.earned.as_ref(), members),
            PerMember::has_length(start.class.as_ref(), members),
            PerMember::has_length(start.rtt_us.as_ref(), members),
            PerMember::has_length(start.data.as_ref(), members),
        ];
        if have_right_length.contains(&false) {
            return Err(self.error(format!("`start`: a list must have one value for each of the {members} members")));
        }
        if keys.expect.memory.is_some() || keys.expect.tariff.is_some() {
            return Err(
                self.error("`expect.memory` and `expect.tariff` describe a single call: use them with `members`")
            );
        }
        Ok(())
    }

    fn check_expect(&self) -> Result<(), CaseError> {
        let (expect, members) = (&self.keys.expect, self.member_count());
        let each = if self.is_batch() { "records" } else { "members" };
        let lengths = [
            expect.verdict.as_ref().map(Vec::len),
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
            let keys = if self.is_batch() {
                "verdict, reason"
            } else if self.is_call() {
                "standing, strikes, points, reason, until, memory, tariff"
            } else {
                "standing, strikes, points, reason, until"
            };
            return Err(self.error(format!("`expect` is empty: add {keys} or fault")));
        }
        if self.is_batch() {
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

    /// All rounds in order, with repetitions: whether the round is suspect, and its letters.
    fn sequence(&self) -> impl Iterator<Item = (bool, &str)> {
        self.keys.rounds.iter().flat_map(|round| {
            let (suspect, presence, times) = parse_round(round.get_ref());
            std::iter::repeat_n((suspect, presence), times.unwrap_or_default())
        })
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
        if slot == Slot::Signing && !self.is_batch() {
            let message = "the case has members, but the component is for the slot signing: use `records` instead";
            return Err(self.error(message));
        }
        let refused = |findings| CaseError::Refused {
            name: self.name().into(),
            position: self.source.position(self.keys.name.span().start),
            config: config.clone(),
            findings,
        };
        let limits = settings.policy_limits();
        if self.is_batch() {
            let policy = prepare(engine, slot, component, &config, &limits).map_err(refused)?;
            return Ok(self.run_records(&config, &policy));
        }
        if self.is_call() {
            // `prepare` skips the self-test of `admit`: a case with one call may show why the policy fails that test.
            let policy = prepare(engine, slot, component, &config, &limits).map_err(refused)?;
            return self.run_call(slot, &config, settings, &policy);
        }
        let admitted = admit(engine, slot, component, &config, &limits).map_err(refused)?;
        let members = self.member_count();
        let mut cluster = SimulatedCluster::new();
        let rejected = |rejected: RejectedCommand| self.error(rejected.to_string());
        cluster
            .create_cluster(settings)
            .and_then(|()| cluster.install(slot, component, &config, &admitted))
            .map_err(rejected)?;
        for at in 0..members {
            cluster.join(at).map_err(rejected)?;
        }
        // Members enter the queue at the end of a settlement, so settle one round without members first.
        let start = &self.keys.start;
        cluster.round(false, "", start, &admitted.policy, slot).map_err(rejected)?;
        self.set_start(&mut cluster.state);
        let before: Vec<Points> = (0..members).map(|at| cluster.earned(at)).collect();
        for (suspect, presence) in self.sequence() {
            cluster.round(suspect, presence, start, &admitted.policy, slot).map_err(rejected)?;
        }
        Ok(CaseResult {
            name: self.name().into(),
            differences: self.differences(&cluster, &before, &admitted, slot),
            faults: cluster.faults.iter().map(|(round, fault)| format!("round {round}: {fault}")).collect(),
            failed_call: cluster.failed_call.take().filter(|failing| !self.expects(failing.fault.kind)),
            log: cluster.log,
        })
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
        if !self.is_call() && !self.is_batch() {
            (settings.interval_ms, settings.joins_round) = (self.interval_ms(), MAX_MEMBERS as u64);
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
                toml::Value::Float(number) => return Err(InvalidValue::FractionInConfig(*number)),
                toml::Value::Datetime(_) => return Err(InvalidValue::DateInConfig),
            })
        }
        let all = self.keys.config.iter().map(|(key, value)| Ok((key.clone(), to_json(value)?)));
        all.collect::<Result<_, InvalidValue>>().map_err(|invalid| self.error(invalid.to_string()))
    }

    fn set_start(&self, state: &mut State) {
        let start = &self.keys.start;
        for at in 0..self.member_count() {
            let Some(member) = state.members.get_mut(&node(at)) else { continue };
            member.hot.age = PerMember::value_at(start.age.as_ref(), at).unwrap_or(member.hot.age);
            member.hot.strikes = PerMember::value_at(start.strikes.as_ref(), at).unwrap_or_default();
            member.profile.class = PerMember::value_at(start.class.as_ref(), at).unwrap_or_default();
            let earned = Points(PerMember::value_at(start.earned.as_ref(), at).unwrap_or_default().into());
            member.hot.earned = earned;
            state.meta.treasury = state.meta.treasury.minus(earned);
        }
    }

    fn differences(
        &self,
        cluster: &SimulatedCluster,
        before: &[Points],
        admitted: &Admitted,
        slot: Slot,
    ) -> Vec<String> {
        let mut out = Vec::new();
        let expect = &self.keys.expect;
        let member = |at: usize| cluster.state.members.get(&node(at));
        let mut compare = |property: &str, at: usize, expected: String, got: String| {
            if expected != got {
                out.push(format!("member {}: {property} should be {expected}, but is {got}", at + 1));
            }
        };
        for at in 0..self.member_count() {
            if let Some(expected) = expect.standing.as_ref().and_then(|all| all.get(at)) {
                let got = member(at).map_or("gone", |member| member.hot.standing.name());
                compare("standing", at, expected.clone(), got.into());
            }
            if let Some(expected) = expect.strikes.as_ref().and_then(|all| all.get(at)) {
                compare("strikes", at, expected.to_string(), member(at).map_or(0, |m| m.hot.strikes).to_string());
            }
            if let Some(expected) = expect.points.as_ref().and_then(|all| all.get(at)) {
                let got = cluster.earned(at).minus(before.get(at).copied().unwrap_or(Points::ZERO));
                compare("points", at, expected.to_string(), got.0.to_string());
            }
            if let Some(expected) = expect.until.as_ref().and_then(|all| all.get(at)) {
                // Round 1 settled the joins, so the first round of the case is the cluster's second.
                let got = member(at).map_or(0, |m| m.hot.until.0.saturating_sub(1));
                compare("until", at, expected.to_string(), got.to_string());
            }
            if let Some(expected) = expect.reason.as_ref().and_then(|all| all.get(at)) {
                let got = match slot {
                    Slot::Ban => member(at).map_or_else(String::new, |member| member.profile.reason.clone()),
                    Slot::Reward => cluster.reward_reason(at, &admitted.description.reasons),
                    Slot::Signing => String::new(),
                };
                compare("reason", at, format!("\"{expected}\""), format!("\"{got}\""));
            }
        }
        out.extend(self.fault_difference(&cluster.faults));
        if !out.is_empty() && slot == Slot::Ban && self.keys.start.strikes.is_some() {
            out.push(
                "`start.strikes` stands for strikes that this same policy counted in earlier rounds: a newly activated \
                 policy starts with 0 strikes for each member"
                    .into(),
            );
        }
        out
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
}

/// Describes that an expected fault did not happen.
fn missing_fault_text(kind: &str) -> String {
    let hint = "if the policy is fixed, write its results into `expect`, or `expect.fault = \"none\"`";
    format!("expected a fault of the kind {kind}, but none happened; {hint}")
}

/// Whether the round is suspect, its letters, and its number of repetitions (`None` if invalid).
fn parse_round(round: &str) -> (bool, &str, Option<usize>) {
    let (presence, times) = match round.split_once(" x ") {
        Some((letters, times)) => (letters, times.trim().parse().ok()),
        None => (round, Some(1)),
    };
    match presence.strip_prefix('!') {
        Some(letters) => (true, letters.trim(), times),
        None => (false, presence.trim(), times),
    }
}

#[cfg(test)]
mod tests;
