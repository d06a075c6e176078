//! `pingward policy capture`: writes a recorded policy call as a test case, with its inputs and decisions.

use std::path::{Path, PathBuf};

use api::op;
use api::policies::{InputsView, RowAnswer};
use api::problem::Code;
use api::typed::Typed;
use authoring::{CaseWriter, Expected, FailedCall, unhex};
use clap::Args;
use commands::failure::Failure;
use commands::files::{Destination, Existing, write_failure};
use commands::options::connection::ConnectionOptions;
use commands::options::resolve;
use commands::options::values::{require_round_slot, slot};
use commands::text::{note, pluralize, print};
use kernel::model::policies::{
    Column, Description, Fault, FaultKind, Judgement, Members, Reward, RoundInput, Slot, Tariff, WasiAnswers,
};
use kernel::rules::rounds::calls::Inputs;
use kernel::{Digest, Settings};
use serde_json::json;

use super::component::{create_engine, read_component};
use super::fault::{smallest_text, write_new_file};

/// Maximum number of rounds in a file.
const MAX_ROUNDS: u64 = 100;
/// Largest file that `policy test` reads.
pub const MAX_CASES_BYTES: usize = 64 << 20;

/// Write a recorded round as a test case: the policy's inputs for each member, and its decisions
///
/// The super rebuilds the call from its history and checks it against the digest in the round's settlement. The case is
/// TOML for `pingward policy test`: the same component gives the same decisions, and a changed policy or config shows
/// the differences. You can also capture a call that failed; with --component, the case contains only the fewest
/// members that cause the fault.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward policy capture --slot ban --round 812 --config super-1/node.toml
  pingward policy capture --slot ban --round 812 --nodes follower-3,follower-7 --out-file two.toml
  pingward policy capture --slot ban --round 812 --component my-ban.wasm
  pingward policy test my-ban.wasm --cases ban-round-812.toml")]
pub struct Capture {
    /// The policy's slot
    #[arg(long, value_parser = slot)]
    slot: Slot,
    /// The round; `pingward rounds` lists all rounds, `pingward policy list` those with a fault
    #[arg(long, value_name = "N")]
    round: u64,
    /// Write N rounds, starting with --round, as one case each
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=MAX_ROUNDS))]
    rounds: u64,
    /// Write only these members: keys, at least 8 digits of them, or names, separated by commas
    #[arg(long, value_name = "NODE,...", value_delimiter = ',')]
    nodes: Vec<String>,
    /// The file to write, or `-` for standard output; existing files are never overwritten. The default is
    /// SLOT-round-N.toml
    #[arg(long = "out-file", value_name = "FILE|-")]
    out: Option<PathBuf>,
    /// Also run the case with this component file or builtin:NAME, and reduce a fault to the fewest members that cause it
    #[arg(long, value_name = "FILE")]
    component: Option<PathBuf>,
    #[command(flatten)]
    connection: ConnectionOptions,
}

/// A recorded round and the case made from it.
struct CapturedCase {
    view: InputsView,
    inputs: Inputs,
    names: Vec<String>,
    text: String,
    /// Describes the members that cause the fault; empty if there was no search for them.
    fault_text: String,
}

impl Capture {
    pub async fn run(self) -> Result<(), Failure> {
        require_round_slot(self.slot)?;
        let destination = self.out.as_deref().map(|out| Destination::find(out, Existing::Keep)).transpose()?;

        let component = match self.component.as_deref() {
            Some(file) => Some((file, read_component(file)?)),
            None => None,
        };
        let mut cases = self.fetch_cases().await?;
        // If the component decides differently from the round, the command fails only after it has written the cases.
        let comparison = match component {
            Some((file, bytes)) => run_cases(&mut cases, file, &bytes)?,
            None => Ok(()),
        };

        let text = cases.iter().map(|case| case.text.as_str()).collect::<Vec<_>>().join("\n");
        if text.len() > MAX_CASES_BYTES {
            let message =
                format!("the cases have {} bytes; the limit of `policy test` is {MAX_CASES_BYTES}", text.len());
            return Err(Failure::new(message, "choose fewer rounds, or some members with --nodes"));
        }

        let path = match destination.map(Destination::shared) {
            Some(stream) if stream.is_standard_output() => return print(&text).and(comparison),
            Some(destination) => destination.write(text.as_bytes()).map(|()| destination.path().to_owned())?,
            None => self.write_new(&text)?,
        };
        let answer = json!({ "file": path.display().to_string(), "cases": cases.len() });
        self.connection.output.print(&answer, |_| summary(&path, &cases, self.component.as_deref()))?;
        comparison
    }

    /// Returns a case for each of the chosen rounds in which the policy was called.
    async fn fetch_cases(&self) -> Result<Vec<CapturedCase>, Failure> {
        let api = self.connection.operator_api()?;

        let mut query = format!("slot={}", self.slot);
        let mut nodes = Vec::new();
        for node in &self.nodes {
            nodes.push(resolve::node(&api, node).await?.to_string());
        }
        if !nodes.is_empty() {
            query.push_str(&format!("&nodes={}", nodes.join(",")));
        }

        let mut cases = Vec::new();
        for round in self.round..self.round.saturating_add(self.rounds) {
            match api.read(op::Inputs(round).with(&query)).await {
                Ok(view) => cases.push(CapturedCase::of(view)?),
                Err(failure) if self.rounds > 1 && failure.has_code(Code::NotCalled) => {
                    note(&format!("skipping round {round}: {}", failure.message));
                }
                Err(failure) => return Err(failure),
            }
        }

        if cases.is_empty() {
            return Err(Failure::new("the policy was not called in any of these rounds", "choose other rounds"));
        }
        Ok(cases)
    }

    /// Writes a file whose name says what it has.
    fn write_new(&self, text: &str) -> Result<PathBuf, Failure> {
        let last = self.round.saturating_add(self.rounds - 1);
        let stem = match self.rounds {
            1 => format!("{}-round-{}", self.slot, self.round),
            _ => format!("{}-rounds-{}-{last}", self.slot, self.round),
        };
        write_new_file(Path::new(""), &stem, text).map_err(|error| write_failure(Path::new(&stem), &error))
    }
}

fn summary(path: &Path, cases: &[CapturedCase], component: Option<&Path>) -> String {
    let path = path.display();
    let mut text = String::new();
    for case in cases {
        let view = &case.view;
        let outcome = match &view.fault {
            Some(fault) => {
                format!("the policy failed: {}: {}", fault.kind, commands::client::printable(&fault.message))
            }
            None => "with the policy's decisions".into(),
        };

        let all = pluralize(&view.population, "member", "members");
        let count = case.inputs.members.len();
        let members = if count == view.population { all } else { format!("{count} of {all}") };
        let slot = &view.slot;
        let name = commands::client::printable(&view.name);
        let round = view.round;
        text.push_str(&format!("round {round}, {slot}, {name}: {members}, {outcome}\n{}", case.fault_text));
    }

    let component = component.map_or_else(|| "POLICY.wasm".to_string(), |file| file.display().to_string());
    format!("{text}wrote {path}\nrun it: pingward policy test {component} --cases {path}\n")
}

/// Runs the cases. If one fails with the same fault as in its round, it is reduced to the fewest members that cause the
/// fault. The inner result is the comparison with the round: an error if a decision differs from the recorded one.
fn run_cases(cases: &mut [CapturedCase], file: &Path, bytes: &[u8]) -> Result<Result<(), Failure>, Failure> {
    let engine = create_engine()?;
    let location = file.display().to_string();

    let mut hint = None;
    for case in cases {
        let parsed_cases = authoring::cases(&case.text).map_err(|error| Failure::plain(error.to_string()))?;
        for parsed_case in parsed_cases {
            let result = parsed_case
                .with_wasi_answers(case.wasi_answers(bytes))
                .run(&engine, case.inputs.slot, bytes)
                .map_err(|error| Failure::plain(error.to_string()).at(&location))?;

            if !result.passed() {
                hint.get_or_insert_with(|| difference_hint(&case.view.component, Digest::of(bytes)));
            }
            for line in &result.differences {
                note(&format!("round {}: {}", case.view.round, commands::client::printable(line)));
            }
            if result.passed() && case.view.fault.is_some() {
                case.minimize(&engine, bytes)?;
            }
        }
    }

    Ok(match hint {
        None => Ok(()),
        Some(hint) => Err(Failure::new("the component's decisions differ from those of the round", hint).at(location)),
    })
}

/// Why the `given` component decides differently from the `recorded` one.
fn difference_hint(recorded: &Typed<Digest>, given: Digest) -> String {
    if *recorded == given {
        "this is the round's component; it may need the members that --nodes left out, or a call reached the time limit"
            .into()
    } else {
        format!("the round ran the component {recorded}, but this one is {given}")
    }
}

impl CapturedCase {
    fn of(view: InputsView) -> Result<Self, Failure> {
        let release_mismatch = |message: String| {
            Failure::new(format!("round {}: {message}", view.round), "use the same release as the node that you ask")
        };

        let inputs = inputs(&view).map_err(release_mismatch)?;
        let names: Vec<String> = view.members.iter().map(|row| row.name.clone()).collect();
        let is_complete = inputs.members.len() == view.population;
        if is_complete && view.input != inputs.digest() {
            return Err(release_mismatch(format!("digest mismatch: expected {}, got {}", view.input, inputs.digest())));
        }

        let text = case_toml(&view, &inputs, &names).map_err(release_mismatch)?;

        // Read the case back: it must reproduce the call exactly.
        let description = Description {
            memory_bytes: view.memory_bytes,
            reasons: view.reasons.clone(),
            extra: view.extra.clone(),
            ..Description::default()
        };
        let reread = authoring::cases(&text).and_then(|read| match read.as_slice() {
            [case] => case.inputs(inputs.slot, &description),
            _ => Ok(None),
        });

        match reread {
            Ok(Some(reread)) if reread.digest() == inputs.digest() => {
                Ok(Self { view, inputs, names, text, fault_text: String::new() })
            }
            Ok(_) => Err(release_mismatch(
                "it cannot be written as a case: TOML cannot represent the policy's inputs".into(),
            )),
            Err(error) => Err(release_mismatch(format!("it cannot be written as a case: {error}"))),
        }
    }

    /// What the component's calls of WASI return while it runs this case.
    fn wasi_answers(&self, component: &[u8]) -> WasiAnswers {
        // The round's own component runs as it did in the round.
        if self.view.component == Digest::of(component) {
            return self.view.wasi_answers();
        }

        // Any other component runs as in `policy test`. It gets the newest answers, unless the round had fixed random
        // bytes: `Clock` is the newest set whose random bytes do not follow from the seed.
        if self.view.has_fixed_random() { WasiAnswers::Clock } else { WasiAnswers::NEWEST }
    }

    /// Reduces the case to the fewest members that cause its fault.
    fn minimize(&mut self, engine: &policy::Engine, bytes: &[u8]) -> Result<(), Failure> {
        let Some(fault) = &self.view.fault else { return Ok(()) };
        let Some(kind) = fault.kind.known() else { return Ok(()) };
        let fault = Fault::new(kind, &fault.message);

        let inputs = self.inputs.clone();
        let names = self.names.clone();
        let limits = inputs.settings.policy_limits();
        let environment = policy::Environment { wasi_answers: self.wasi_answers(bytes), limits };
        let policy = policy::prepare(engine, inputs.slot, bytes, &inputs.config, policy::Purpose::Live, environment)
            .map_err(|findings| Failure::plain(findings.to_string()))?;
        let Some(smallest) = (FailedCall { inputs, names, fault }).minimize(&policy) else { return Ok(()) };

        self.fault_text = smallest_text(&smallest);
        self.inputs = smallest.call.inputs;
        self.names = smallest.call.names;
        self.text = case_toml(&self.view, &self.inputs, &self.names).map_err(Failure::plain)?;
        Ok(())
    }
}

/// The comments at the top of a case: its origin, and advice for the author.
fn case_remarks(view: &InputsView, inputs: &Inputs) -> Vec<String> {
    let mut remarks = vec![
        format!(
            "Captured from the cluster {}: the inputs of the {} policy in round {}.",
            view.cluster, view.slot, view.round
        ),
        format!("Policy: {} {}, {}; engine {}.", view.name, view.version, view.policy, view.engine),
        format!("Digest of the inputs in the settlement: {}.", view.input),
    ];

    let members = inputs.members.len();
    if members != view.population {
        remarks.push(format!(
            "This case has {members} of {}. A policy that compares members may need all of them.",
            pluralize(&view.population, "member", "members")
        ));
    }

    if let Some(fault) = &view.fault {
        remarks.push(format!("The policy failed: {}: {}", fault.kind, fault.message));
        if fault.kind == FaultKind::Deadline {
            remarks.push(
                "The policy reached the time limit. On another machine, the same call may finish in time.".into(),
            );
        }
        remarks.push("After fixing the policy, write the expected decisions here, or: expect.fault = \"none\"".into());
    }

    remarks
}

/// The text of a case that expects this result.
fn toml_expecting(view: &InputsView, inputs: &Inputs, names: &[String], expected: Expected<'_>) -> String {
    let remarks = case_remarks(view, inputs);
    let name = format!("{}, round {}", view.slot, view.round);
    let has_fixed_random = view.has_fixed_random();
    CaseWriter { remarks: &remarks, name: &name, inputs, has_fixed_random, names, expected }.text()
}

/// The text of a case that expects what the round recorded: the policy's fault, or its decisions.
fn case_toml(view: &InputsView, inputs: &Inputs, names: &[String]) -> Result<String, String> {
    if let Some(fault) = &view.fault {
        let kind = fault.kind.known().ok_or_else(|| format!("there is no fault `{}`", fault.kind))?;
        return Ok(toml_expecting(view, inputs, names, Expected::Fault(kind)));
    }

    let missing = || "the answer of a member is missing".to_string();
    let mut memory = Vec::new();
    for row in &view.members {
        memory.extend(row.memory_after.as_deref().and_then(unhex).ok_or_else(missing)?);
    }

    match inputs.slot {
        Slot::Ban => {
            let judged = view.members.iter().map(|row| match row.answer {
                Some(RowAnswer::Judged(judged)) => Ok(judged),
                Some(RowAnswer::Paid(_)) | None => Err(missing()),
            });
            let judged: Vec<_> = judged.collect::<Result<_, _>>()?;
            let judgement = Judgement {
                strikes: judged.iter().map(|row| row.strikes).collect(),
                standing: judged.iter().map(|row| row.standing).collect(),
                until: judged.iter().map(|row| row.until).collect(),
                reasons: judged.iter().map(|row| row.reason).collect(),
                memory,
            };

            Ok(toml_expecting(view, inputs, names, Expected::Judged(&judgement, &view.reasons)))
        }
        Slot::Reward => {
            let paid = view.members.iter().map(|row| match row.answer {
                Some(RowAnswer::Paid(paid)) => Ok(paid),
                Some(RowAnswer::Judged(_)) | None => Err(missing()),
            });
            let paid: Vec<_> = paid.collect::<Result<_, _>>()?;
            let tariff = view.tariff.ok_or_else(missing)?;
            let reward = Reward {
                points: paid.iter().map(|row| row.points).collect(),
                reasons: paid.iter().map(|row| row.reason).collect(),
                memory,
                tariff: Tariff {
                    overclaim_bp: tariff.overclaim_bp,
                    overclaim_min: tariff.overclaim_min,
                    record_fee: tariff.record_fee,
                    record_fee_kib: tariff.record_fee_kib,
                },
            };

            Ok(toml_expecting(view, inputs, names, Expected::Paid(&reward, &view.reasons)))
        }
        slot @ (Slot::Signing | Slot::Check) => Err(format!("a {slot} policy decides no rounds")),
    }
}

/// The inputs of a recorded call, as the policy got them.
pub fn inputs(view: &InputsView) -> Result<Inputs, String> {
    let rows = &view.members;
    let mut settings = Settings::default();
    for (key, value) in &view.settings {
        settings.set_unchecked(key, value).map_err(|error| format!("the setting {key}: {error}"))?;
    }

    let mut memory = Vec::new();
    for row in rows {
        let bytes = unhex(&row.memory).filter(|bytes| bytes.len() == view.memory_bytes as usize);
        memory.extend(bytes.ok_or("a member's memory has the wrong length")?);
    }

    let extra = view.extra.iter().enumerate().map(|(at, name)| {
        let values: Option<Vec<i64>> = rows.iter().map(|row| row.extra.get(at).copied()).collect();
        Ok(Column { name: name.clone(), values: values.ok_or("an extra column is too short")? })
    });
    let seed = unhex(&view.seed).and_then(|bytes| bytes.try_into().ok()).ok_or("the seed is not a digest")?;

    Ok(Inputs {
        slot: view.slot.known().ok_or_else(|| format!("there is no slot `{}`", view.slot))?,
        config: config::json::canonical(&view.config.to_string()).map_err(|error| error.to_string())?,
        round: RoundInput {
            number: view.round,
            now_ms: view.now_ms,
            elapsed_ms: view.elapsed_ms,
            interval_ms: view.interval_ms,
            population: u32::try_from(rows.len()).map_err(|_| "too many members")?,
            suspect: view.suspect,
            seed: Digest(seed),
        },
        members: Members {
            presence: rows.iter().map(|row| row.presence).collect(),
            facts: rows.iter().map(|row| row.facts).collect(),
            rtt_us: rows.iter().map(|row| row.rtt_us).collect(),
            observers: rows.iter().map(|row| row.observers).collect(),
            age: rows.iter().map(|row| row.age).collect(),
            standing: rows.iter().map(|row| row.standing).collect(),
            strikes: rows.iter().map(|row| row.strikes).collect(),
            earned: rows.iter().map(|row| row.earned).collect(),
            data: rows.iter().map(|row| row.data).collect(),
            class: rows.iter().map(|row| row.class).collect(),
            group: rows.iter().map(|row| row.group).collect(),
            flags: rows.iter().map(|row| row.flags).collect(),
            extra: extra.collect::<Result<_, String>>()?,
        },
        memory,
        settings,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hint_says_whether_the_round_ran_this_component() {
        let recorded = Digest::of(b"recorded");
        let other = Digest::of(b"other");

        assert!(difference_hint(&recorded.into(), recorded).starts_with("this is the round's component"));
        assert_eq!(
            difference_hint(&recorded.into(), other),
            format!("the round ran the component {recorded}, but this one is {other}")
        );
    }
}
