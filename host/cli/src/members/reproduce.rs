//! The file of `pingward explain --reproduce`: the policies of a round, with their inputs and answers for all members.
//! `--replay` needs nothing else to derive the answers again.

use std::path::Path;

use api::json::to_json_text;
use api::members::explanation::Explanation;
use api::op;
use api::policies::{InputsView, JudgedView, PaidView, RowAnswer, TariffView};
use api::problem::Code;
use api::typed::Typed;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use commands::client::{ApiClient, printable};
use commands::failure::Failure;
use commands::files::{Destination, Existing, read_text};
use commands::options::output::OutputOptions;
use commands::text::pluralize;
use kernel::base::format::hex;
use kernel::model::policies::{Fault, FaultKind, Policy, Slot};
use kernel::rules::rounds::calls::Inputs;
use kernel::{Digest, NodeId, Standing};
use policy::{Environment, Purpose};
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::policies::author::capture;
use crate::policies::author::component::create_engine;

/// Largest file: enough for a million members under the default policies.
const MAX_BYTES: u64 = 1 << 30;
const FILE_HINT: &str = "name a file that `pingward explain NODE --reproduce` wrote";

#[derive(Serialize, Deserialize)]
struct DecisionFile {
    /// The key of the member whose decision is in question.
    node: Typed<NodeId>,
    calls: Vec<RecordedCall>,
}

#[derive(Serialize, Deserialize)]
struct RecordedCall {
    inputs: InputsView,
    /// The WebAssembly file in base64.
    component: String,
}

/// Fetches the calls of an explained round, and writes them to a new file.
pub async fn write(api: &ApiClient, explanation: &Explanation, file: &Path) -> Result<(), Failure> {
    let round = explanation.round;
    let destination = Destination::find(file, Existing::Keep)?;

    let mut calls = Vec::new();
    for slot in [Slot::Ban, Slot::Reward] {
        match fetch(api, round, slot).await {
            Err(failure) if failure.has_code(Code::NotCalled) => {}
            call => calls.push(call?),
        }
    }

    let node = explanation.node.clone();
    if !calls.iter().flat_map(|call| &call.inputs.members).any(|row| row.node == node) {
        let message = format!("no policy decided about this node in round {round}");
        return Err(Failure::new(message, "choose another round with --round"));
    }

    destination.write(to_json_text(&DecisionFile { node, calls }).as_bytes())
}

async fn fetch(api: &ApiClient, round: u64, slot: Slot) -> Result<RecordedCall, Failure> {
    let page = async |skip: usize| api.read(op::Inputs(round).with(&format!("slot={slot}&skip={skip}"))).await;
    let mut inputs = page(0).await?;
    while inputs.members.len() < inputs.population {
        let members = page(inputs.members.len()).await?.members;
        if members.is_empty() {
            return Err(Failure::new("the super sent only some of the nodes", "ask another super"));
        }
        inputs.members.extend(members);
    }

    let mut component = Vec::new();
    let mut append = |piece: &[u8]| {
        component.extend_from_slice(piece);
        Ok(())
    };
    api.download(op::RoundComponent(round).with(&format!("slot={slot}")), &mut append).await?;

    Ok(RecordedCall { inputs, component: STANDARD.encode(component) })
}

/// Runs the calls of a file. Fails at the first difference.
pub fn replay(file: &Path, output: OutputOptions) -> Result<(), Failure> {
    let location = file.display().to_string();
    let text = read_text(file, "the decision", MAX_BYTES, FILE_HINT)?;
    let invalid =
        |why: String| Failure::new(format!("this is not a recorded decision: {why}"), FILE_HINT).at(&location);
    let recorded: DecisionFile =
        serde_json::from_str(&text).map_err(|error| invalid(config::json::explain_error(&text, &error)))?;
    if recorded.calls.is_empty() {
        return Err(invalid("it has no call of a policy".into()));
    }

    let engine = create_engine()?;
    let mut results = Vec::new();
    for call in &recorded.calls {
        results.push(call.replay(&engine, &recorded.node).map_err(|why| {
            let message = format!("the {} policy in round {}: {why}", call.inputs.slot, call.inputs.round);
            let hint = "fetch the file again; if it still differs, ask the operator to run `pingward audit`";
            Failure::new(printable(&message), hint).at(&location)
        })?);
    }

    output.print(&json!({ "node": recorded.node, "calls": results }), |_| {
        let calls: String = results.iter().map(call_text).collect();
        let round = recorded.calls.first().map_or(0, |call| call.inputs.round);
        format!("node {}\n{calls}Any super shows these digests at /v1/rounds/{round}.\n", recorded.node)
    })
}

fn call_text(call: &ReplayedCall) -> String {
    let ReplayedCall { slot, name, round, members, decision, policy, input, .. } = call;
    let members = pluralize(members, "node", "nodes");
    let result = if call.repeated {
        format!("the same answer for {members}, byte for byte")
    } else {
        "there is no answer to compare".into()
    };

    format!(
        "round {round}, {slot} policy {name}: {result}\n  \
         decision  {decision}\n  policy    {policy}\n  input     {input}\n"
    )
}

/// The result of a call that was run again.
#[derive(Serialize)]
struct ReplayedCall {
    slot: Typed<Slot>,
    round: u64,
    name: String,
    members: usize,
    /// Whether there was an answer to compare.
    repeated: bool,
    decision: String,
    answer: Option<RowAnswer>,
    policy: Typed<Digest>,
    input: Typed<Digest>,
}

/// A policy's answer in the form of the file.
struct DerivedAnswer {
    rows: Vec<RowAnswer>,
    memory: Vec<u8>,
    tariff: Option<TariffView>,
}

impl RecordedCall {
    /// Returns the result, or the first difference.
    fn replay(&self, engine: &policy::Engine, node: &Typed<NodeId>) -> Result<ReplayedCall, String> {
        let view = &self.inputs;
        let inputs = capture::inputs(view)?;
        let component =
            STANDARD.decode(&self.component).map_err(|error| format!("its component is not base64: {error}"))?;

        let digest = Digest::of_policy(Digest::of(&component), Digest::of(inputs.config.as_bytes()));
        for (what, expected, got) in [("policy", &view.policy, digest), ("input", &view.input, inputs.digest())] {
            if *expected != got {
                return Err(format!("{what} digest mismatch: expected {expected}, got {got}"));
            }
        }

        // With the extra fuel of a replay, a call that ran out of fuel in the round would answer here.
        let purpose = if view.fault.is_some() { Purpose::Simulation } else { Purpose::Replay };
        let environment = Environment { wasi_answers: view.wasi_answers(), limits: inputs.settings.policy_limits() };
        let policy = policy::prepare(engine, inputs.slot, &component, &inputs.config, purpose, environment)
            .map_err(|findings| findings.to_string())?;
        let own = view.members.iter().find(|row| row.node == *node).ok_or("the node is not among its rows")?;

        // Whether a call ends in time depends on the machine.
        let timed_out = view.fault.as_ref().is_some_and(|fault| fault.kind == FaultKind::Deadline);
        let decision = match (derive(&inputs, &policy), &view.fault) {
            _ if timed_out => "none: the policy ran out of time on the super".into(),
            (Err(fault), Some(recorded)) if recorded.kind == fault.kind => format!("none: it fails ({fault})"),
            (Err(fault), _) => return Err(format!("it fails here, but not in this way in the round: {fault}")),
            (Ok(_), Some(recorded)) => {
                return Err(format!("it answers here, but failed in the round ({})", recorded.kind));
            }
            (Ok(answer), None) => {
                compare(view, &answer, &policy)?;
                describe(own.answer, &policy)
            }
        };

        Ok(ReplayedCall {
            slot: view.slot.clone(),
            round: view.round,
            name: policy.description().name.clone(),
            members: view.members.len(),
            repeated: !timed_out,
            decision,
            answer: own.answer,
            policy: view.policy.clone(),
            input: view.input.clone(),
        })
    }
}

fn derive(inputs: &Inputs, policy: &dyn Policy) -> Result<DerivedAnswer, Fault> {
    if inputs.slot == Slot::Ban {
        let judged = inputs.judge(policy).result?;
        let rows = judged.standing.into_iter().zip(judged.strikes).zip(judged.until).zip(judged.reasons);
        let row =
            |(((standing, strikes), until), reason)| RowAnswer::Judged(JudgedView { standing, strikes, until, reason });
        return Ok(DerivedAnswer { rows: rows.map(row).collect(), memory: judged.memory, tariff: None });
    }

    let paid = inputs.reward(policy).result?;
    let rows =
        paid.points.into_iter().zip(paid.reasons).map(|(points, reason)| RowAnswer::Paid(PaidView { points, reason }));
    Ok(DerivedAnswer { rows: rows.collect(), memory: paid.memory, tariff: Some(paid.tariff.into()) })
}

fn compare(view: &InputsView, answer: &DerivedAnswer, policy: &dyn Policy) -> Result<(), String> {
    let bytes = policy.description().memory_bytes as usize;
    for (at, (row, derived)) in view.members.iter().zip(&answer.rows).enumerate() {
        if row.answer != Some(*derived) {
            let recorded = describe(row.answer, policy);
            let derived = describe(Some(*derived), policy);
            return Err(format!("for {} the file has [{recorded}], but the policy decides [{derived}]", row.node));
        }
        if row.memory_after != answer.memory.get(at * bytes..(at + 1) * bytes).map(|bytes| hex(bytes).to_string()) {
            return Err(format!("its memory of {} after the round differs", row.node));
        }
    }

    if view.tariff == answer.tariff { Ok(()) } else { Err("its tariff differs".into()) }
}

fn describe(answer: Option<RowAnswer>, policy: &dyn Policy) -> String {
    let (text, reason) = match answer {
        None => ("no answer".into(), 0),
        Some(RowAnswer::Paid(paid)) => (pluralize(&paid.points, "point", "points"), paid.reason),
        Some(RowAnswer::Judged(JudgedView { standing, strikes, until, reason })) => {
            let standing = Standing::from_policy(standing).map_or("unknown standing", Standing::name);
            let length =
                if until == 0 { String::new() } else { format!(" for {}", pluralize(&until, "round", "rounds")) };
            (format!("{standing}{length}, {}", pluralize(&strikes, "strike", "strikes")), reason)
        }
    };

    match policy.description().reason_text(reason) {
        "" => text,
        reason => format!("{text}: {reason}"),
    }
}
