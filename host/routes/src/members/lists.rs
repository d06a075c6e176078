//! Lists of members without a follower: their sync, and the first owner of such a member.
//!
//! A sync makes a list equal to the rows of a request. This super plans it from a copy of the state, and proposes the
//! planned operation. If the list changes in between, the kernel refuses it, and this super plans again.

use std::sync::Arc;

use api::action::ActionKind;
use api::change::Changed;
use api::hint;
use api::members::{FirstOwnerBody, ListSynced, Lists, SyncListBody};
use api::problem::{Code, Problem};
use api::sentences::Sentence as _;
use axum::extract::State;
use axum::http::StatusCode;
use kernel::base::format::{exact_duration, pluralize};
use kernel::model::members::{ListRow, Member, SyncSummary};
use kernel::observe::checks::exposure::PublishedKeys;
use kernel::rules::members::list::rows::{InputRow, prepare};
use kernel::rules::members::list::sync::{RowEffect, SyncPlan};
use kernel::{NodeId, Operation, Reply, State as Cluster};
use rest::input::{JsonBody, QueryParams, ReadQuery};
use rest::parameters::PreviewBody;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::path::PathParam;
use crate::planned::PlannedChange;
use crate::response::{ChangeResponse, ReadResponse};

/// Maximum bytes of a list: 100,000 rows with some labels.
const LIST_BYTES: usize = 32 << 20;
/// How often a sync is planned, if other changes of its list reach the log first.
const ATTEMPTS: usize = 3;
/// With shorter rounds, a sync warns that other people's servers get more requests than their owners expect.
const POLITE_INTERVAL_MS: u64 = 60_000;

pub async fn lists(
    State(app): State<App>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<Lists>, Problem> {
    app.read(app.await_freshness(query.level()).await?, views::lists_view).await
}

pub async fn sync_list(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(list): PathParam<String>,
    PreviewBody(body): PreviewBody<SyncListBody, LIST_BYTES>,
) -> Result<ChangeResponse<ListSynced>, Problem> {
    let request = (list.clone(), body.clone());
    let change = PlannedChange::new(&app, by, body.reason.clone(), body.dry_run, request).await?;
    let sync = Arc::new(SyncRequest { list, body, change });

    for _ in 0..ATTEMPTS {
        // The copy is cheap, and the plan then holds no lock.
        let state = app.read(app.await_linearizable().await?, Cluster::clone).await?.body;
        let shared = Arc::clone(&sync);
        let (planned, operation) =
            app.capacity.lists.run(app.capacity_timeout(), move || shared.plan(&state)).await??;
        let Some(operation) = operation else { return Ok(ChangeResponse(StatusCode::OK, planned)) };

        let answer = match sync.change.propose(&app, operation).await {
            Err(problem) if problem.code == Code::Changed => continue,
            Err(problem) => return Err(problem),
            // The first request with this key was still in flight, and had another plan.
            Ok(Reply::Synced(first)) if first.digest.to_string() != planned.preview_digest => {
                sync.repeated_answer(&first, planned)
            }
            Ok(_) => planned,
        };
        return Ok(ChangeResponse(StatusCode::OK, answer));
    }

    let detail = format!("other requests keep changing the list {}; this sync was not applied", sync.list);
    Err(Problem::new(Code::Changed, detail)
        .hint(hint![ActionKind::ListChanges, " shows who changes it; then sync again"]))
}

struct SyncRequest {
    list: String,
    body: SyncListBody,
    change: PlannedChange,
}

impl SyncRequest {
    /// Returns the answer, and the operation to propose: none for a dry run, a repeat or an equal list. The checks
    /// need no lock, because the kernel refuses a plan whose list has changed.
    fn plan(&self, state: &Cluster) -> Result<(ListSynced, Option<Operation>), Problem> {
        let Self { list, body, change } = self;
        state.check_reason(&body.reason)?;

        let rows: Vec<InputRow> = body.rows.iter().cloned().map(Into::into).collect();
        let mut prepared = prepare(&rows);
        if !body.declare_public {
            prepared.skip_new_keys(&PublishedKeys::of(state));
        }

        let plan = state.plan_sync(list, prepared);
        if let Some(Reply::Synced(first)) = change.first_reply(state)? {
            // The sync was applied, even if the cluster has no capacity for it any more.
            let planned = plan.as_ref().map(|plan| views::list_synced(state, plan)).unwrap_or_default();
            return Ok((self.repeated_answer(&first, planned), None));
        }

        let plan = plan?;
        let answer =
            ListSynced { dry_run: body.dry_run, warnings: warnings(state, &plan), ..views::list_synced(state, &plan) };
        let differs_from_preview =
            body.preview_digest.as_ref().is_some_and(|seen| seen.as_str() != answer.preview_digest);
        if differs_from_preview && !plan.changes.is_empty() {
            let detail = format!("the list {list} has changed since the preview; this sync was not applied");
            return Err(Problem::new(Code::Changed, detail).hint("repeat the sync, and check its new preview"));
        }

        if plan.shrinks() && !body.allow_shrink {
            let before = pluralize(&plan.members_before, "node", "nodes");
            let detail = format!("this would drop {} of the {before} of the list {list}", answer.dropped);
            return Err(Problem::new(Code::ListShrinks, detail));
        }

        let operation = if body.dry_run { None } else { state.sync_operation(&plan) };
        Ok((answer, operation))
    }

    /// The state stores only the numbers of the first answer, so the skipped rows come from a new plan.
    fn repeated_answer(&self, first: &SyncSummary, planned: ListSynced) -> ListSynced {
        let ListSynced { skipped, not_updated, .. } = planned;
        ListSynced { repeated: true, skipped, not_updated, ..ListSynced::of_summary(&self.list, first) }
    }
}

fn warnings(state: &Cluster, plan: &SyncPlan) -> Vec<String> {
    let mut new_rows = Vec::new();
    for (effect, _, row) in &plan.changes {
        if *effect != RowEffect::Dropped {
            new_rows.push(row);
        }
    }

    let mut warnings = Vec::new();
    warnings.extend(warn_about_interval(state, &new_rows));
    warnings.extend(warn_about_check(state, plan, &new_rows));
    warnings.extend(warn_about_zero_weights(&new_rows));

    let labels: Vec<_> = new_rows.iter().map(|row| &row.labels).collect();
    warnings.extend(state.unreadable_numbers_in(&labels).iter().map(|note| note.sentence() + "."));
    warnings.extend(state.values_lost_by_sync(plan).map(|lost| format!("{lost}.")));

    warnings.extend(warn_about_dropped_owners(state, plan));
    warnings
}

fn warn_about_interval(state: &Cluster, new_rows: &[&ListRow]) -> Option<String> {
    let interval_ms = state.latest_settings().interval_ms;
    if new_rows.is_empty() || interval_ms >= POLITE_INTERVAL_MS {
        return None;
    }

    let supers = state.group.seats.len();
    Some(format!(
        "These are other people's servers, and each gets {} every {}. For longer rounds: {}.",
        pluralize(&supers, "request", "requests"),
        exact_duration(interval_ms.into()),
        ActionKind::SetSetting.of(["round.interval_ms", "5m"]),
    ))
}

fn warn_about_check(state: &Cluster, plan: &SyncPlan, new_rows: &[&ListRow]) -> Option<String> {
    // A check that is scheduled for any later round counts too.
    let Some(check) = state.check_plan(kernel::RoundId(u64::MAX)) else {
        if plan.members_after == 0 {
            return None;
        }
        return Some(format!(
            "No check is active, so these nodes will be neither up nor in the pool. Stage and activate a check, and run {}.",
            ActionKind::SetSetting.of(["checks.mode", "observe"])
        ));
    };

    let mismatches = new_rows.iter().filter(|row| !row.endpoint.fits(check.transport)).count();
    if mismatches == 0 {
        return None;
    }

    let urls = pluralize(&mismatches, "URL has", "URLs have");
    Some(format!("The check speaks {}, and {urls} another scheme. These will probably fail.", check.transport))
}

fn warn_about_zero_weights(new_rows: &[&ListRow]) -> Option<String> {
    let drained = new_rows.iter().filter(|row| row.labels.has_zero_weight()).count();
    if drained == 0 {
        return None;
    }

    let rows = pluralize(&drained, "row has", "rows have");
    Some(format!("{rows} the weight 0. Such a node is checked, but gets no traffic."))
}

fn warn_about_dropped_owners(state: &Cluster, plan: &SyncPlan) -> Option<String> {
    let mut claimed: usize = 0;
    for (effect, node, _) in &plan.changes {
        if *effect == RowEffect::Dropped && state.members.get(node).is_some_and(Member::is_claimed) {
            claimed += 1;
        }
    }
    if claimed == 0 {
        return None;
    }

    let nodes = pluralize(&claimed, "dropped node has", "dropped nodes have");
    Some(format!("{nodes} an owner, and will earn nothing more. The points that are earned stay."))
}

pub async fn verify_owner(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<FirstOwnerBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let owner = NodeId::parse(&body.owner).map_err(|error| Problem::new(Code::BadJson, format!("owner: {error}")))?;
    apply_change(&app, by.about_members(vec![node]), body.reason, Operation::VerifyOwner { node, owner }).await
}
