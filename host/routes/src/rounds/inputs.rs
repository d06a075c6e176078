//! The input of a policy in a settled round, rebuilt from history and checked against the digest in the settlement.
//! Rebuilding takes seconds of CPU time, so only operators can request it, unless `rest.public_inputs` is set.
//!
//! `rebuild` restores the state of the round and gathers the input again; `RebuiltCall` turns it into the response.
//! A second route returns the policy's component, so that a client can repeat the call.

use std::sync::Arc;

use api::json::non_empty;
use api::policies::{FaultSaid, InputRow, InputsView, JudgedView, PaidView, RowAnswer, TariffView};
use api::problem::{Code, Problem};
use axum::extract::{FromRequestParts, State};
use axum::http::request::Parts;
use kernel::base::format::hex;
use kernel::model::policies::memory::inflate_delta;
use kernel::model::policies::{Fault, PolicyRow, Slot};
use kernel::rules::rounds::calls::{DecisionInputs, Inputs};
use kernel::{Answer, Digest, NodeId, RoundId, Settle, SlotRecord, State as Cluster};
use rest::access::Caller;
use rest::input::{QueryParams, ReadLevel};
use serde::Deserialize;
use store::{Store, StoreError};
use supernode::group::Group;
use utoipa::IntoParams;

use crate::App;
use crate::path::{PathParam, require_round_slot};
use crate::response::{Freshness, ReadResponse};
use crate::rounds::past_state::PastState;
use crate::rounds::unknown_round;
use crate::short_ids::{Origin, find_node};

/// Maximum number of members per response.
const MAX_MEMBERS: usize = 10_000;
/// Maximum estimated bytes of a response. The command line client rejects responses above 16 MiB.
const MAX_BYTES: usize = 14 << 20;
/// Estimated bytes per member without the policy's memory, which is included twice (before and after the call) in hex.
const ROW_BYTES: usize = 400;
/// Estimated bytes of one super's check of a member, with the longest text.
const CHECK_BYTES: usize = 450;

/// Parameters of the request for a policy's input.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct InputsQuery {
    /// `reward` or `ban`.
    pub slot: String,
    /// Return only these members: public keys of 64 hex digits, separated by commas. The default is all members.
    pub nodes: Option<String>,
    /// Leave out this number of members, and return as many of the others as fit into a response. Without it, too many
    /// members are an error.
    pub skip: Option<u32>,
    /// How fresh the data must be; the default is `linearizable`. The response header `Pingward-Read` has the level
    /// used and the applied log index.
    pub read: Option<ReadLevel>,
}

/// A client that may read the inputs and components of policies.
pub struct InputsReader;

impl FromRequestParts<App> for InputsReader {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &App) -> Result<Self, Problem> {
        let is_public = app.part.public_inputs;
        if Caller::from_request_parts(parts, app).await?.is_operator() || is_public {
            return Ok(Self);
        }
        Err(Problem::new(Code::NoToken, "only operators may read the inputs of policies, because rest.public_inputs is false")
            .hint("use an operator's token or the admin socket, or ask the operator to run the command or to set rest.public_inputs"))
    }
}

/// Parameters of the request for a policy's component.
#[derive(Clone, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct RoundComponentQuery {
    /// `reward` or `ban`.
    pub slot: String,
}

pub async fn round_component(
    _: InputsReader,
    State(app): State<App>,
    PathParam(round): PathParam<RoundId>,
    QueryParams(query): QueryParams<RoundComponentQuery>,
) -> Result<Vec<u8>, Problem> {
    let slot: Slot = query.slot.parse().map_err(|_| Problem::of(Code::UnknownSlot))?;
    require_round_slot(slot)?;

    let read = app.history(
        Freshness::LOCAL,
        move |store| find_component(store, round, slot),
        move |lookup, state| match lookup {
            ComponentLookup::Found(bytes) => Ok(bytes),
            ComponentLookup::NotStored => Err(no_component(round, slot)),
            ComponentLookup::UnknownRound => Err(unknown_round(round, state.rounds.settled)),
        },
    );
    let component = read.await?.body?;
    Ok(component.to_vec())
}

enum ComponentLookup {
    Found(Arc<[u8]>),
    NotStored,
    UnknownRound,
}

fn find_component(store: &Store, round: RoundId, slot: Slot) -> Result<ComponentLookup, StoreError> {
    let Some(record) = store.round(round)? else { return Ok(ComponentLookup::UnknownRound) };
    let Some(policy) = record.slot_record(slot).and_then(|stored| stored.policy) else {
        return Ok(ComponentLookup::NotStored);
    };
    let Some(row) = store.past_policy(policy)? else { return Ok(ComponentLookup::NotStored) };
    let Some(bytes) = store.past_component(row.component)? else { return Ok(ComponentLookup::NotStored) };
    Ok(ComponentLookup::Found(bytes))
}

fn no_component(round: RoundId, slot: Slot) -> Problem {
    Problem::new(Code::InputsUnknown, format!("no component of a {slot} policy is stored for round {round}"))
        .hint("try a later round")
}

pub async fn inputs(
    _: InputsReader,
    State(app): State<App>,
    PathParam(round): PathParam<RoundId>,
    QueryParams(query): QueryParams<InputsQuery>,
) -> Result<ReadResponse<InputsView>, Problem> {
    let slot: Slot = query.slot.parse().map_err(|_| Problem::of(Code::UnknownSlot))?;
    require_round_slot(slot)?;
    let nodes = match query.nodes.as_deref() {
        Some(text) => Some(find_requested_nodes(&app, text).await?),
        None => None,
    };

    let group = app.part.group.clone();
    let caches = Arc::clone(&app.caches);
    let freshness = app.await_freshness(query.read.unwrap_or_default()).await?;
    let view = app.history(
        freshness,
        move |store| {
            let keys = nodes.map(|nodes| keys_in_round(&group, store, round, nodes)).transpose()?;
            rebuild(store, &caches.past_state, round, slot, keys.as_deref(), query.skip)
        },
        move |result, state| match result {
            RebuildResult::Inputs(view) => Ok(*view),
            RebuildResult::UnknownRound => Err(unknown_round(round, state.rounds.settled)),
            RebuildResult::Problem(problem) => Err(problem),
        },
    );
    view.await?.transpose()
}

async fn find_requested_nodes(app: &App, text: &str) -> Result<Vec<NodeId>, Problem> {
    let mut keys = Vec::new();
    for key in text.split(',') {
        keys.push(find_node(app, Origin::Query("nodes"), key).await?);
    }
    if keys.len() > MAX_MEMBERS { Err(too_many(keys.len(), MAX_MEMBERS)) } else { Ok(keys) }
}

/// The keys that these members had in a round. They differ if an owner has replaced a key since.
fn keys_in_round(group: &Group, store: &Store, round: RoundId, nodes: Vec<NodeId>) -> Result<Vec<NodeId>, StoreError> {
    let Some(record) = store.round(round)? else { return Ok(nodes) };
    let former = store.former_keys_at(record.index)?;

    Ok(group.read(|state| {
        let mut keys = Vec::new();
        for node in &nodes {
            let former_key = state.members.get(node).and_then(|member| former.get(&member.profile.number));
            keys.push(*former_key.unwrap_or(node));
        }
        keys
    }))
}

fn too_many(members: usize, max: usize) -> Problem {
    Problem::new(Code::TooManyMembers, format!("the response would have {members} members, but the limit is {max}"))
        .with("members", members)
        .with("most", max)
}

enum RebuildResult {
    Inputs(Box<InputsView>),
    UnknownRound,
    Problem(Problem),
}

fn rebuild(
    store: &Store,
    past_state: &PastState,
    round: RoundId,
    slot: Slot,
    nodes: Option<&[NodeId]>,
    skip: Option<u32>,
) -> Result<RebuildResult, StoreError> {
    let Some(record) = store.round(round)? else { return Ok(RebuildResult::UnknownRound) };
    let slot_record = record.slot_record(slot);
    // Only a call of the policy leaves the digest of an input.
    let (Some(slot_record), Some(input_digest)) = (slot_record, slot_record.and_then(|stored| stored.input)) else {
        return Ok(RebuildResult::Problem(not_called(slot, round, slot_record, record.guard_result.is_suspect())));
    };
    let wants_all_members = nodes.is_none() && skip.is_none();
    if wants_all_members && record.members.len() > MAX_MEMBERS {
        return Ok(RebuildResult::Problem(too_many(record.members.len(), MAX_MEMBERS)));
    }

    let Some(settle) = store.settlement(round)? else { return Ok(RebuildResult::UnknownRound) };
    let Some(state) = past_state.at(store, settle.state_index)? else {
        let detail = format!("the stored history is too short to rebuild the policy's input of round {round}");
        let hint = "try a later round; to keep more history, raise history.max_bytes";
        return Ok(RebuildResult::Problem(Problem::new(Code::InputsUnknown, detail).hint(hint)));
    };

    let decision = DecisionInputs::gather(&state, settle.report.clone(), Vec::new(), settle.now_ms);
    let inputs = decision.inputs(slot).filter(|inputs| inputs.digest() == input_digest);
    let policy = slot_record.policy.and_then(|digest| Some((digest, state.policies.get(&digest)?)));
    let (Some(inputs), Some((policy_digest, row))) = (inputs, policy) else {
        let detail = format!(
            "digest mismatch: the rebuilt input of round {round} differs from {input_digest} in its settlement"
        );
        return Ok(RebuildResult::Problem(Problem::new(Code::InputsUnknown, detail)));
    };

    let queue: Vec<NodeId> = state.queued().map(|(node, _)| *node).collect();
    let positions = match select_positions(round, &queue, nodes, skip, members_that_fit(&settle, row)) {
        Ok(positions) => positions,
        Err(problem) => return Ok(RebuildResult::Problem(problem)),
    };

    let call = RebuiltCall {
        state: &state,
        settle: &settle,
        policy_digest,
        row,
        inputs: &inputs,
        input_digest,
        fault: slot_record.fault.as_ref(),
        queue: &queue,
    };
    Ok(RebuildResult::Inputs(Box::new(call.view(&positions))))
}

/// The number of members that fit into a response, by the estimated bytes of each.
fn members_that_fit(settle: &Settle, row: &PolicyRow) -> usize {
    let checking_seats = settle.report.checks.as_ref().map_or(0, |checks| checks.seats.len());
    let member_bytes = ROW_BYTES + 4 * row.description.memory_bytes as usize + checking_seats * CHECK_BYTES;
    MAX_BYTES / member_bytes
}

/// The positions in the queue of the members that the response shows.
fn select_positions(
    round: RoundId,
    queue: &[NodeId],
    nodes: Option<&[NodeId]>,
    skip: Option<u32>,
    max_members: usize,
) -> Result<Vec<usize>, Problem> {
    if let Some(missing) = nodes.and_then(|nodes| nodes.iter().find(|node| !queue.contains(node))) {
        let detail = format!("{missing} was not in the queue in round {round}");
        return Err(Problem::new(Code::UnknownNode, detail).hint("name members of that round"));
    }

    let mut positions = Vec::new();
    for (at, node) in queue.iter().enumerate() {
        if nodes.is_none_or(|nodes| nodes.contains(node)) {
            positions.push(at);
        }
    }

    if let Some(skip) = skip {
        positions = positions.into_iter().skip(skip as usize).take(max_members.min(MAX_MEMBERS)).collect();
    }
    if positions.len() > max_members {
        return Err(too_many(positions.len(), max_members));
    }
    Ok(positions)
}

fn not_called(slot: Slot, round: RoundId, slot_record: Option<&SlotRecord>, suspect: bool) -> Problem {
    let fault = slot_record.and_then(|stored| stored.fault.as_ref()).map(|fault| fault.message.clone());
    let why = match (slot_record.and_then(|stored| stored.policy), fault) {
        (None, _) => "the slot had no policy".to_string(),
        (Some(_), Some(fault)) => fault,
        (Some(_), None) if suspect => "the round was suspect, so no member was judged".into(),
        (Some(_), None) => "there was nothing to decide".into(),
    };
    Problem::new(Code::NotCalled, format!("the {slot} policy was not called in round {round}: {why}"))
}

/// A policy's call that was rebuilt from history.
struct RebuiltCall<'a> {
    state: &'a Cluster,
    settle: &'a Settle,
    policy_digest: Digest,
    row: &'a PolicyRow,
    inputs: &'a Inputs,
    input_digest: Digest,
    /// Why the answer was discarded. The answer may still be stored.
    fault: Option<&'a Fault>,
    queue: &'a [NodeId],
}

impl RebuiltCall<'_> {
    fn view(&self, positions: &[usize]) -> InputsView {
        let round = &self.inputs.round;
        let members = &self.inputs.members;
        let tariff = if self.inputs.slot == Slot::Reward { self.tariff() } else { None };
        // No call depends on the names of readings, and a client that reproduces the call refuses a key that it lacks.
        let settings =
            self.inputs.settings.entries().into_iter().filter(|(key, _)| *key != kernel::Settings::READING_NAMES);
        let memory_after = self.memory_after();

        InputsView {
            round: round.number,
            slot: self.inputs.slot.into(),
            cluster: self.state.group.cluster.to_string(),
            policy: self.policy_digest.into(),
            component: self.row.component.into(),
            name: non_empty(&self.row.description.name).unwrap_or_default(),
            version: non_empty(&self.row.description.version).unwrap_or_default(),
            config: serde_json::from_str(&self.row.config).unwrap_or_default(),
            memory_bytes: self.row.description.memory_bytes,
            reasons: self.row.description.reasons.clone(),
            engine: self.settle.engine.clone(),
            answers_wasi: self.row.description.answers_wasi,
            answers_clock: self.row.description.answers_clock,
            answers_seed: self.row.description.answers_seed,
            input: self.input_digest.into(),
            now_ms: round.now_ms,
            elapsed_ms: round.elapsed_ms,
            interval_ms: round.interval_ms,
            suspect: round.suspect,
            seed: hex(&round.seed.0).to_string(),
            population: members.len(),
            settings: settings.map(|(key, value)| (key.to_string(), value)).collect(),
            extra: members.extra.iter().map(|column| column.name.clone()).collect(),
            fault: self.fault.map(fault_view),
            tariff,
            members: positions.iter().map(|at| self.member(*at, memory_after.as_ref())).collect(),
        }
    }

    fn tariff(&self) -> Option<TariffView> {
        let Answer::Columns(columns) = &self.settle.reward.answer else { return None };
        Some(columns.tariff.into())
    }

    fn member(&self, at: usize, after: Option<&Vec<u8>>) -> InputRow {
        let members = &self.inputs.members;
        let node = self.queue.get(at).copied().unwrap_or(NodeId([0; 32]));
        let name = self.state.members.get(&node).map(|member| member.profile.name.clone());
        let checks = self.settle.report.checks.as_ref();

        InputRow {
            node: node.into(),
            name: name.unwrap_or_default(),
            presence: cell(&members.presence, at),
            facts: cell(&members.facts, at),
            rtt_us: cell(&members.rtt_us, at),
            observers: cell(&members.observers, at),
            age: cell(&members.age, at),
            standing: cell(&members.standing, at),
            strikes: cell(&members.strikes, at),
            earned: cell(&members.earned, at),
            data: cell(&members.data, at),
            class: cell(&members.class, at),
            group: cell(&members.group, at),
            flags: cell(&members.flags, at),
            memory: self.member_memory(&self.inputs.memory, at),
            extra: members.extra.iter().map(|column| cell(&column.values, at)).collect(),
            checks: checks.map(|checks| views::checks_at(self.settle.round, checks, at, self.state)),
            answer: self.answer(at),
            memory_after: after.map(|after| self.member_memory(after, at)),
        }
    }

    fn answer(&self, at: usize) -> Option<RowAnswer> {
        match (&self.settle.ban.answer, &self.settle.reward.answer, self.inputs.slot) {
            (Answer::Columns(columns), _, Slot::Ban) => Some(RowAnswer::Judged(JudgedView {
                standing: cell(&columns.standing, at),
                strikes: cell(&columns.strikes, at),
                until: cell(&columns.until, at),
                reason: cell(&columns.reasons, at),
            })),
            (_, Answer::Columns(columns), Slot::Reward) => Some(RowAnswer::Paid(PaidView {
                points: cell(&columns.points, at),
                reason: cell(&columns.reasons, at),
            })),
            _ => None,
        }
    }

    /// One member's part of the policy's memory, in hex.
    fn member_memory(&self, memory: &[u8], at: usize) -> String {
        let bytes = self.row.description.memory_bytes as usize;
        let part = memory.get(at * bytes..(at + 1) * bytes).unwrap_or_default();
        hex(part).to_string()
    }

    /// The policy's memory after the call. The settlement contains only its XOR with the memory before the call.
    fn memory_after(&self) -> Option<Vec<u8>> {
        let delta = match self.inputs.slot {
            Slot::Ban => match &self.settle.ban.answer {
                Answer::Columns(columns) => &columns.delta,
                Answer::Fault(_) | Answer::NotCalled => return None,
            },
            Slot::Reward => match &self.settle.reward.answer {
                Answer::Columns(columns) => &columns.delta,
                Answer::Fault(_) | Answer::NotCalled => return None,
            },
            Slot::Signing | Slot::Check => return None,
        };

        let change = inflate_delta(delta, self.inputs.memory.len())?;
        Some(self.inputs.memory.iter().zip(change).map(|(before, change)| before ^ change).collect())
    }
}

/// One member's value in a column, or the default if the column is too short.
fn cell<T: Copy + Default>(column: &[T], at: usize) -> T {
    column.get(at).copied().unwrap_or_default()
}

fn fault_view(fault: &Fault) -> FaultSaid {
    FaultSaid { kind: fault.kind.into(), message: fault.message.clone() }
}
