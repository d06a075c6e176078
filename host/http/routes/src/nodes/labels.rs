//! The labels of a member, and the filter by labels in a query.

use api::problem::Problem;
use api::view::{Changed, LabelsBody};
use axum::extract::State;
use kernel::members::Member;
use kernel::members::labels::{LABELS, LabelFilter};
use kernel::{NodeId, Operation};
use rest::input::JsonBody;
use serde::Deserialize;

use crate::App;
use crate::conditions::ChangeAuthor;
use crate::operate::apply_change;
use crate::path::PathParam;
use crate::response::ChangeResponse;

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

/// Sets or removes labels of a member.
///
/// They override the labels of the member's list, and a sync leaves them alone.
#[utoipa::path(put, path = "/v1/nodes/{node}/labels", tag = "operator", request_body = LabelsBody,
    params(("node" = String, Path, description = "Public key of the node, 64 hex digits")),
    responses((status = 200, body = Changed)))]
pub async fn set_labels(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<LabelsBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let labels = body.labels.into_iter().map(|(key, value)| (key, value.unwrap_or_default())).collect();
    apply_change(&app, by.about_members(vec![node]), body.reason, Operation::SetLabels { node, labels }).await
}
