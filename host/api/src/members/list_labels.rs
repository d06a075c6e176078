//! The values of labels that a sync removes or replaces, as JSON.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::kinds::LabelEffect;
use crate::typed::Typed;

/// The members of a list whose value of one label disappears in the same way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ListLabelChange {
    /// The label's key.
    pub key: String,
    /// `removed` if the new rows lack the label, or `replaced` if they have another value.
    #[schema(value_type = String)]
    pub kind: Typed<LabelEffect>,
    /// Number of members.
    pub count: u64,
    /// The change in words, with the first members and their values.
    pub text: String,
}
