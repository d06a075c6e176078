//! The labels of members, and the filter by labels in a query.

use std::collections::BTreeMap;
use std::sync::Arc;

use api::change::Changed;
use api::members::{LabelRowBody, LabelTableBody, LabelsBody, LabelsSet};
use api::problem::{Code, Problem};
use axum::extract::State;
use axum::http::StatusCode;
use kernel::model::members::labels::LABELS;
use kernel::model::members::list::is_member_name;
use kernel::model::members::{LabelFilter, Member};
use kernel::rules::members::labels::table::LabelRow;
use kernel::{NodeId, Operation, Reply, State as Cluster};
use rest::input::JsonBody;
use rest::parameters::PreviewBody;
use serde::Deserialize;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::path::PathParam;
use crate::planned::PlannedChange;
use crate::response::ChangeResponse;
use crate::short_ids::{Candidates, candidates};

/// Maximum bytes of a table: 250,000 rows with a key and a number.
const TABLE_BYTES: usize = 32 << 20;

/// The parameter `label`: filters that must all match, separated by semicolons.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(try_from = "String")]
pub struct LabelFilters(pub Vec<LabelFilter>);

impl TryFrom<String> for LabelFilters {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        if text.split(';').count() > LABELS {
            return Err(format!("name at most {LABELS} labels"));
        }
        text.split(';').map(str::parse).collect::<Result<_, _>>().map(Self).map_err(|error| error.to_string())
    }
}

impl LabelFilters {
    pub fn matches(&self, member: &Member) -> bool {
        self.0.iter().all(|filter| filter.matches(member))
    }
}

pub async fn set_labels(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<LabelsBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    // A label without a value gets the empty text, which removes the label.
    let mut labels: BTreeMap<_, _> =
        body.labels.into_iter().map(|(key, value)| (key, value.unwrap_or_default())).collect();
    let converted = app.read(app.await_linearizable().await?, move |state| {
        let node = state.latest_key(&node);
        let mut notes: Vec<String> = state.convert_row(&mut labels)?.iter().map(ToString::to_string).collect();
        notes.extend(state.values_lost_by_row(node, &labels).map(|lost| lost.to_string()));
        Ok::<_, kernel::Rejection>((node, labels, notes))
    });
    let (node, labels, notes) = converted.await?.body?;

    let operation = Operation::SetLabels { node, labels: labels.into_iter().collect() };
    let mut response = apply_change(&app, by.about_members(vec![node]), body.reason, operation).await?;
    response.1.notes = notes;
    Ok(response)
}

pub async fn set_label_table(
    by: ChangeAuthor,
    State(app): State<App>,
    PreviewBody(body): PreviewBody<LabelTableBody, TABLE_BYTES>,
) -> Result<ChangeResponse<LabelsSet>, Problem> {
    let change = Arc::new(PlannedChange::new(&app, by, body.reason.clone(), body.dry_run, body.clone()).await?);

    // A copy of the state is cheap, and planning on the copy holds no lock.
    let state = app.read(app.await_linearizable().await?, Cluster::clone).await?.body;
    let named = candidates(&app, body.rows.iter().map(node_text).collect()).await?;
    let shared = Arc::clone(&change);
    let (mut answer, operation) =
        app.capacity.lists.run(app.capacity_timeout(), move || plan(&body, &named, &shared, &state)).await??;

    if let Some(operation) = operation
        && let Reply::Changed { count } = change.propose(&app, operation).await?
    {
        answer.changed = count;
    }
    Ok(ChangeResponse(StatusCode::OK, answer))
}

/// The text by which a row names its node. A name is put in lower case, because spreadsheet programs capitalise words.
fn node_text(row: &LabelRowBody) -> String {
    let text = row.node.trim();
    let lower = text.to_lowercase();
    if is_member_name(&lower) { lower } else { text.into() }
}

/// A row with the keys that its text can mean. A label without a value gets the empty text, which removes it.
fn resolve_row(row: &LabelRowBody, named: &Candidates) -> LabelRow {
    let nodes = named.get(&node_text(row)).cloned().unwrap_or_default();
    let labels = row.labels.iter().map(|(key, value)| {
        let text = value.as_ref().map(String::from).unwrap_or_default();
        (key.clone(), text)
    });
    LabelRow { nodes, labels: labels.collect() }
}

/// The answer to a table, and the operation to propose. A repeated request, a dry run and an empty table have none.
fn plan(
    body: &LabelTableBody,
    named: &Candidates,
    change: &PlannedChange,
    state: &Cluster,
) -> Result<(LabelsSet, Option<Operation>), Problem> {
    state.check_reason(&body.reason)?;

    let rows: Vec<LabelRow> = body.rows.iter().map(|row| resolve_row(row, named)).collect();
    let plan = state.plan_labels(&body.keys, &rows, body.remove_others)?;
    let table = plan.table();
    let answer = LabelsSet { preview_digest: table.digest().to_string(), ..views::labels_set(&plan, state) };

    // A repeated request reports the number of changes that its first attempt made.
    if let Some(Reply::Changed { count }) = change.first_reply(state)? {
        let unchanged = (answer.unchanged + answer.changed).saturating_sub(count);
        return Ok((LabelsSet { repeated: true, changed: count, unchanged, changes: Vec::new(), ..answer }, None));
    }

    let answer = LabelsSet { dry_run: body.dry_run, ..answer };
    if plan.is_refused && !body.dry_run {
        let reasons: Vec<&str> = answer.skipped.iter().map(|rows| rows.text.as_str()).collect();
        let problem = Problem::new(Code::Malformed, format!("no label was set: {}", reasons.join(". ")));
        return Err(problem.hint("correct or remove these rows; a dry run lists them"));
    }

    if body.dry_run || table.rows.is_empty() {
        return Ok((answer, None));
    }
    if body.preview_digest.as_ref().is_some_and(|digest| digest.as_str() != answer.preview_digest) {
        let detail = "members or their labels have changed since the preview; no label was set";
        return Err(Problem::new(Code::Changed, detail).hint("repeat the command, and check its new preview"));
    }

    Ok((answer, Some(Operation::SetLabelTable(Box::new(table)))))
}
