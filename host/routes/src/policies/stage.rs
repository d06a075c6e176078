//! Staging and dry runs of policies.
//!
//! The route reads a form with a component and a config (`StageForm`). Then `stage_policy` makes them a candidate for
//! the slot, or `preview` only reports what they would do.
//!
//! This node checks each component before it sends it to the cluster. Only the compilation runs in a separate process.

use std::sync::Arc;

use api::action::ActionKind;
use api::checks::CheckView;
use api::hint;
use api::json::non_empty;
use api::kinds::ConcernKind;
use api::policies::{
    DryRunView, PolicyAbout, PolicyConcern, PolicyParts, RemovedView, ShadowFault, ShadowView, StagedView, TrialView,
};
use api::problem::{Code, Problem};
use axum::body::Body;
use axum::extract::{DefaultBodyLimit, FromRequest as _, Multipart, Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use config::builtin::{self, Builtin};
use config::json::{ConfigInput, JsonError};
use kernel::base::limits::{COMPONENT_BYTES, CONFIG_BYTES};
use kernel::base::plain::shortened;
use kernel::base::text::decode;
use kernel::model::checks::service::text_with_address;
use kernel::model::policies::{FaultKind, MemorySchema, Slot};
use kernel::rules::policies::Switch;
use kernel::{Command, Digest, NodeId, OperateOnce, Operation, State as Cluster};
use policy::{Admitted, Findings};
use rest::capacity::blocking;
use rest::input::{QueryParams, body};
use rest::store_failed;
use serde::Deserialize;
use serde_json::json;
use supernode::checks::trial::TrialResult;
use supernode::policy_manager::{Assessment, CREDENTIAL_CHECK, Candidate, Staged};
use supernode::shadow;
use utoipa::IntoParams;
use views::{name_of, replicas};

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::path::{PathParam, require_round_slot};
use crate::response::{ChangeResponse, Freshness};
use crate::short_ids::{Origin, find_node};

/// Maximum bytes of a body: the largest component, the largest config with spaces and escaped characters, and the form
/// around them.
const BODY_BYTES: usize = COMPONENT_BYTES + 4 * CONFIG_BYTES + (64 << 10);

/// Parameters of staging a policy.
#[derive(Clone, Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct StageQuery {
    /// Do not stage the policy: simulate it on up to 100 of the last rounds that the active policy has decided, and
    /// return how its decisions differ. Not available in the slots `signing` and `check`.
    #[serde(default)]
    pub dry_run: bool,
    /// Do not stage the policy: check it, and return `about`, `diff` and `verdict`. Unlike `dry_run`, this works in every slot.
    #[serde(default)]
    pub preview: bool,
    /// Like `preview`, and also check the service of this member once: its key, the first digits or its name. The result
    /// counts for nothing. Only in the slot `check`.
    pub try_on: Option<String>,
}

pub async fn stage(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(slot): PathParam<Slot>,
    QueryParams(query): QueryParams<StageQuery>,
    request: Request,
) -> Result<Response, Problem> {
    let form = StageForm::read(request).await?;
    let query = StageQuery { dry_run: query.dry_run || form.dry_run, ..query };
    let declare_public = form.declare_public;
    let (component, config) = form.resolve(&app, slot).await?;
    let component_bytes = Arc::clone(&component);
    let config_digest = Digest::of(config.as_bytes());

    let answer = if query.dry_run || query.preview || query.try_on.is_some() {
        preview(&app, slot, component, config, declare_public, &query)
            .await
            .map(|view| ChangeResponse(StatusCode::OK, view).into_response())
    } else {
        let staged = stage_policy(&app, slot, component, &config, declare_public, &by).await;
        staged.map(|view| ChangeResponse(StatusCode::CREATED, view).into_response())
    };

    match answer {
        Ok(response) => Ok(response),
        Err(problem) => {
            let component_digest = blocking(move || Digest::of(&component_bytes)).await?;
            Err(describe_refusal(problem, slot, component_digest, config_digest))
        }
    }
}

/// Adds the policy's digest to an error, for approvers to sign. An outdated built-in component also gets a hint.
fn describe_refusal(mut problem: Problem, slot: Slot, component_digest: Digest, config_digest: Digest) -> Problem {
    if problem.code == Code::NotAdmitted && builtin::is_earlier_version(&component_digest) {
        problem = problem.hint(hint![
            "this built-in policy is from an earlier release, and may lack newer keys. Fix the config, or stage \
             this release's version: ",
            ActionKind::StageBuiltin.of([slot]),
        ]);
    }
    problem.with("digest", Digest::of_policy(component_digest, config_digest).to_string())
}

async fn stage_policy(
    app: &App,
    slot: Slot,
    component: Arc<[u8]>,
    config: &str,
    declare_public: bool,
    by: &ChangeAuthor,
) -> Result<StagedView, Problem> {
    app.require(slot.feature()).await?;
    let staged = match by.key {
        Some(key) => stage_once(app, key, slot, component, config, declare_public, by).await?,
        None => admit_and_stage(app, slot, component, config, declare_public, by).await?,
    };
    let assessment = super::warnings::assess_stored(app, slot, staged.policy).await?;

    // The policy may be removed already: a slot has at most four candidates, and newer ones replace the oldest.
    let view = app.read(Freshness::LOCAL, move |state| staged_view(slot, &staged, assessment, state));
    view.await?.body.ok_or_else(|| Problem::of(Code::UnknownPolicy))
}

fn staged_view(slot: Slot, staged: &Staged, assessment: Assessment, state: &Cluster) -> Option<StagedView> {
    let row = state.policies.get(&staged.policy)?;
    let handover = state.handover_to(slot, staged.policy, row.schema(), Switch::Activation);
    let removed = staged
        .removed
        .as_ref()
        .map(|removed| RemovedView { digest: removed.policy.into(), name: non_empty(&removed.name) });

    let mut notes = Vec::from_iter(reset_keys_note(slot, row.into(), state));
    notes.extend(state.missing_label_values(row).map(|missing| missing.to_string()));

    Some(StagedView {
        slot: slot.into(),
        digest: staged.policy.into(),
        component: row.component.into(),
        config_digest: row.config_digest.into(),
        name: non_empty(&row.description.name),
        version: non_empty(&row.description.version),
        memory_bytes: row.description.memory_bytes,
        memory_schema: non_empty(&row.description.memory_schema),
        incoming_memory: handover.incoming_memory().map(Into::into),
        handover: Some(handover.into()),
        memory_empty: staged.memory_empty,
        strikes_reset: staged.strikes_reset,
        removed,
        replicas: replicas(row, state),
        approvals: views::approvals_view(&staged.policy, state),
        about: PolicyAbout::of(row.into(), &state.settings.active),
        diff: views::differences_to_active(slot, row.into(), state),
        notes,
        warnings: assessment.verdict.warnings(),
        rehearsed: assessment.rehearsed,
        verdict: assessment.verdict,
    })
}

/// Stages a policy, unless a request with the same idempotency key has staged it already.
///
/// Staging takes several commands, none of which has a key. So one more command stores the key afterwards.
async fn stage_once(
    app: &App,
    key: Digest,
    slot: Slot,
    component: Arc<[u8]>,
    config: &str,
    declare_public: bool,
    by: &ChangeAuthor,
) -> Result<Staged, Problem> {
    let _exclusive = app.caches.in_flight.enter(key).await;

    let bytes = Arc::clone(&component);
    let component_digest = blocking(move || Digest::of(&bytes)).await?;
    let policy = Digest::of_policy(component_digest, Digest::of(config.as_bytes()));
    let request = Digest::of(format!("stage {slot} {policy}").as_bytes());

    let first_reply = app.answer_from_state(move |state| state.first_reply(&key, request).transpose()).await?;
    if let Some(reply) = first_reply {
        reply?;
        by.repeat.set();
        return Ok(app.read(Freshness::LOCAL, move |state| already_staged(slot, policy, state)).await?.body);
    }

    let staged = admit_and_stage(app, slot, component, config, declare_public, by).await?;

    // This operation only stores the key. Staging adds no replica, so 0 is a placeholder.
    let group = &app.part.group;
    let operate = by.decide(Operation::StoreGroupChange { replica: 0 }, String::new(), group.now_ms());
    let stored = group.propose(Command::OperateOnce(Box::new(OperateOnce { key, request, tag: None, operate }))).await;
    // The policy is staged, so the error must not claim that the request had no effect.
    stored.map_err(|_| Problem::of(Code::OutcomeUnknown))??;
    Ok(staged)
}

/// The result for a repeated request, which removes no candidate.
fn already_staged(slot: Slot, policy: Digest, state: &Cluster) -> Staged {
    Staged {
        policy,
        memory_empty: state.memory_empty(slot, policy, Switch::Activation),
        strikes_reset: state.strikes_reset(slot, policy, Switch::Activation),
        removed: None,
    }
}

async fn admit_and_stage(
    app: &App,
    slot: Slot,
    component: Arc<[u8]>,
    config: &str,
    declare_public: bool,
    by: &ChangeAuthor,
) -> Result<Staged, Problem> {
    let method = by.operator.method();
    let author = by.operator.author();
    let staged =
        app.part.policies.stage_candidate(slot, component, config, declare_public, method, Some(author)).await?;
    staged.map_err(|findings| not_admitted(&findings))
}

/// Checks a policy without staging it. `try_on` adds one check of a member, and `dry_run` a simulation of past rounds.
async fn preview(
    app: &App,
    slot: Slot,
    bytes: Arc<[u8]>,
    config: String,
    declare_public: bool,
    query: &StageQuery,
) -> Result<DryRunView, Problem> {
    if query.dry_run {
        require_round_slot(slot)?;
    }
    let trial_node = match &query.try_on {
        Some(text) if slot == Slot::Check => Some(find_node(app, Origin::Query("try_on"), text).await?),
        Some(_) => {
            return Err(
                Problem::new(Code::BadQuery, "try_on: only a check can be tried on a node").hint("use dry_run=true")
            );
        }
        None => None,
    };

    let part = &app.part;
    let (limits, history_end) =
        part.group.read(|state| (state.latest_settings().policy_limits(), (state.rounds.settled, state.group.applied)));
    let admitted = part.policies.admit(slot, Arc::clone(&bytes), config.clone(), declare_public, limits).await?;
    let admitted: Admitted = admitted.map_err(|findings| not_admitted(&findings))?;

    let digest = admitted.digest;
    let description = admitted.description.clone();
    let config_text = config.clone();
    let component = admitted.component;
    let read = app.read(Freshness::LOCAL, move |state| {
        let policy = PolicyParts { component, config: &config_text, description: &description };
        preview_view(slot, digest, policy, state)
    });
    let mut view = read.await?.body;

    if let Some(node) = trial_node {
        return Ok(DryRunView { trial: Some(try_check(app, node, &admitted, &config).await?), ..view });
    }

    let row = shadow::unstaged_row(slot, &admitted, &config, history_end.0);
    view.notes.extend(part.group.read(|state| state.missing_label_values(&row)).map(|missing| missing.to_string()));
    let candidate = Box::new(Candidate { digest, row, component: bytes, policy: Some(admitted.policy.clone()) });
    let mut verdict = part.policies.assess(&candidate).await?.verdict;
    if !query.dry_run {
        return Ok(DryRunView { verdict: Some(verdict), ..view });
    }

    let store = Arc::clone(&part.store);
    let group = part.group.clone();
    let policies = part.policies.clone();
    let simulation = app.capacity.replays.run(app.capacity_timeout(), move || {
        let run = shadow::dry_run(&group, &store, &policies, slot, &admitted, &config, history_end)?;
        Ok(run.map(|run| ShadowView::from_dry_run(&run)))
    });
    let differences = simulation.await?.map_err(store_failed)?;
    if verdict.find(ConcernKind::Faults).is_none() {
        verdict.concerns.extend(differences.as_ref().and_then(past_fault));
    }
    Ok(DryRunView { differences, verdict: Some(verdict), ..view })
}

/// The concern about a fault in the past rounds of a dry run. A timeout may come from this machine, and is none.
fn past_fault(run: &ShadowView) -> Option<PolicyConcern> {
    let fault = run.fault.as_ref().filter(|fault| fault.kind.known().is_some_and(FaultKind::is_deterministic))?;
    let ShadowFault { round, kind, message } = fault;
    let text = format!(
        "the policy would have failed in round {round}: {kind}: {message}. Correct the policy or its config before you \
         activate it"
    );
    Some(PolicyConcern::new(ConcernKind::Faults, text))
}

/// The part of a preview that needs no call of the policy.
fn preview_view(slot: Slot, digest: Digest, policy: PolicyParts<'_>, state: &Cluster) -> DryRunView {
    let schema = MemorySchema::new(policy.description, policy.component);
    let handover = state.handover_to(slot, digest, schema, Switch::Activation);
    let evicted =
        state.candidate_to_evict(slot, &digest).and_then(|oldest| Some((oldest, state.policies.get(&oldest)?)));

    DryRunView {
        digest: digest.into(),
        name: non_empty(&policy.description.name),
        version: non_empty(&policy.description.version),
        differences: None,
        approvals: views::approvals_view(&digest, state),
        about: PolicyAbout::of(policy, &state.settings.active),
        diff: views::differences_to_active(slot, policy, state),
        notes: Vec::from_iter(reset_keys_note(slot, policy, state)),
        handover: Some(handover.into()),
        removes: evicted
            .map(|(oldest, row)| RemovedView { digest: oldest.into(), name: non_empty(&row.description.name) }),
        trial: None,
        verdict: None,
    }
}

/// Runs a check policy once against the service of `node`.
async fn try_check(app: &App, node: NodeId, policy: &Admitted, config: &str) -> Result<TrialView, Problem> {
    let seat = app.part.policies.seat().ok_or_else(|| Problem::of(Code::NoLeader))?;
    let tried = app.part.checks.try_candidate(node, &policy.policy, config).await;
    let TrialResult { url, result, resolved, .. } =
        tried.ok_or_else(|| Problem::new(Code::UnknownNode, "try_on: this node is not a follower of the cluster"))?;

    let this_super = app.part.node;
    let (name, observer) =
        app.read(Freshness::LOCAL, move |state| (name_of(state, &node), name_of(state, &this_super))).await?.body;

    let mut check = CheckView::of(seat, observer, result, &policy.description.reasons);
    check.text = non_empty(&text_with_address(&check.text.unwrap_or_default(), resolved));
    Ok(TrialView { node: node.into(), name, url, check })
}

/// The parts of the form.
#[derive(Default)]
struct StageForm {
    component: Option<Arc<[u8]>>,
    component_digest: Option<Digest>,
    builtin: Option<String>,
    config: Option<ConfigInput>,
    declare_public: bool,
    dry_run: bool,
}

impl StageForm {
    async fn read(request: Request) -> Result<Self, Problem> {
        let (parts, sent_body) = request.into_parts();
        let request = Request::from_parts(parts.clone(), sent_body);
        // Read the complete body first. Until then the request uses no capacity, so slow clients do not block others.
        let bytes = body(request, BODY_BYTES).await?;
        let mut request = Request::from_parts(parts, Body::from(bytes));
        // The parser of forms has a limit of its own, which is 2 MB by default.
        DefaultBodyLimit::max(BODY_BYTES).apply(&mut request);

        let mut multipart = Multipart::from_request(request, &())
            .await
            .map_err(|_| bad_form("Content-Type: expected multipart/form-data with a boundary"))?;

        let mut form = Self::default();
        while let Some(field) = multipart.next_field().await.map_err(|error| bad_form(error.body_text()))? {
            let name = field.name().unwrap_or_default().to_string();
            let bytes = field.bytes().await.map_err(|error| bad_form(error.body_text()))?;
            form.add_part(&name, &bytes)?;
        }
        Ok(form)
    }

    fn add_part(&mut self, name: &str, bytes: &[u8]) -> Result<(), Problem> {
        match name {
            "component" if self.component.is_none() => self.component = Some(Arc::from(bytes)),
            "component_digest" if self.component_digest.is_none() => {
                let digest = String::from_utf8_lossy(bytes).parse::<Digest>();
                self.component_digest = Some(digest.map_err(|error| bad_form(format!("component_digest: {error}")))?);
            }
            "builtin" if self.builtin.is_none() => self.builtin = Some(String::from_utf8_lossy(bytes).into_owned()),
            "config" if self.config.is_none() => {
                let text = decode(bytes).map_err(|error| bad_form(format!("config: {error}; {}", error.hint())))?;
                self.config = Some(ConfigInput::parse(&text).map_err(|error| bad_config(&error))?);
            }
            "declare_public" => self.declare_public |= read_switch(name, bytes)?,
            "dry_run" => self.dry_run |= read_switch(name, bytes)?,
            "component" | "component_digest" | "builtin" | "config" => {
                return Err(bad_form(format!("{name}: this part occurs twice")));
            }
            other => {
                return Err(bad_form(format!(
                    "unknown part `{other}`; the parts are `component`, `component_digest`, `builtin`, `config`, \
                     `declare_public` and `dry_run`"
                )));
            }
        }
        Ok(())
    }

    /// The component and the config that the form names.
    async fn resolve(self, app: &App, slot: Slot) -> Result<(Arc<[u8]>, String), Problem> {
        let component = match (self.component, self.component_digest) {
            (Some(_), Some(_)) => return Err(bad_form("component_digest: not valid together with `component`")),
            (None, Some(digest)) => Some(stored_component(app, digest).await?),
            (component, None) => component,
        };

        match (component, self.builtin, self.config) {
            (Some(component), None, config) => Ok((component, whole_config(config.as_ref(), "{}")?)),
            (None, Some(name), config) => {
                let found = find_builtin(slot, &name)?;
                Ok((found.component.into(), whole_config(config.as_ref(), found.config)?))
            }
            (None, None, Some(patch)) => {
                let (component, config) = active_policy(app, slot).await?;
                Ok((component, patch.apply_to(&config).map_err(|error| bad_config(&error))?))
            }
            (Some(_), Some(_), _) => Err(bad_form("builtin: this part cannot be used together with `component`")),
            (None, None, None) => Err(bad_form("component: this part is missing")),
        }
    }
}

fn read_switch(name: &str, bytes: &[u8]) -> Result<bool, Problem> {
    String::from_utf8_lossy(bytes).parse().map_err(|_| bad_form(format!("{name}: expected `true` or `false`")))
}

fn whole_config(input: Option<&ConfigInput>, default: &str) -> Result<String, Problem> {
    input.map_or_else(|| Ok(default.into()), ConfigInput::whole).map_err(|error| bad_config(&error))
}

async fn stored_component(app: &App, digest: Digest) -> Result<Arc<[u8]>, Problem> {
    let freshness = app.await_linearizable().await?;
    let read = app.read(freshness, move |state| state.policies.components.get(&digest).cloned());

    read.await?
        .body
        .ok_or_else(|| bad_form("component_digest: the cluster has no such component").hint("send it as `component`"))
}

/// The component and the config of the slot's active policy.
async fn active_policy(app: &App, slot: Slot) -> Result<(Arc<[u8]>, String), Problem> {
    let freshness = app.await_linearizable().await?;
    let read = app.read(freshness, move |state| {
        let (_, row) = state.active(slot)?;
        Some((state.policies.components.get(&row.component).cloned()?, row.config.clone()))
    });

    read.await?.body.ok_or_else(|| {
        bad_form(format!("component: the slot {slot} has no active policy that could get this config"))
            .hint("name a component: a file, or a built-in one")
    })
}

fn find_builtin(slot: Slot, name: &str) -> Result<&'static Builtin, Problem> {
    let bare_name = name.strip_prefix("builtin:").unwrap_or(name);
    let of_slot = builtin::ALL.iter().filter(|builtin| builtin.slot == slot);
    if let Some(found) = of_slot.clone().find(|builtin| builtin.name == bare_name) {
        return Ok(found);
    }

    let names: Vec<&str> = of_slot.map(|builtin| builtin.name).collect();
    let detail = format!("builtin: the slot {slot} has no built-in component `{}`", shortened(name, 64));
    Err(bad_form(detail).hint(hint![
        format!("use {}; ", names.join(" or ")),
        ActionKind::ListBuiltins,
        " describes them"
    ]))
}

fn bad_form(detail: impl Into<String>) -> Problem {
    Problem::new(Code::BadForm, detail)
}

fn bad_config(error: &JsonError) -> Problem {
    bad_form(format!("config: {error}"))
}

/// The error for a component that failed an admission check.
fn not_admitted(findings: &Findings) -> Problem {
    let finding_rows =
        findings.iter().map(|finding| json!({ "check": finding.check, "what": finding.message, "cure": finding.hint }));
    let finding_rows: Vec<_> = finding_rows.collect();

    let first = findings.iter().next();
    let detail = first.map_or_else(String::new, |finding| format!("{}: {}", finding.check, finding.message));
    let problem = Problem::new(Code::NotAdmitted, detail).with("findings", finding_rows);
    match first {
        Some(finding) if finding.check == CREDENTIAL_CHECK => {
            problem.hint(hint![finding.hint.clone(), hint!["; for that, add ", ActionKind::DeclarePublic]])
        }
        Some(finding) => problem.hint(finding.hint.clone()),
        None => problem,
    }
}

fn reset_keys_note(slot: Slot, policy: PolicyParts<'_>, state: &Cluster) -> Option<String> {
    PolicyParts::from(state.active(slot)?.1).reset_keys_note(policy, state.settings.active.interval_ms)
}
