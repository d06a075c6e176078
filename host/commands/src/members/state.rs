//! The rows about a node's state, for `nodes NODE` and `status`.

use api::members::StateView;

use crate::text::{field, time};

/// No rows for a node without a state, such as a super.
pub(crate) fn rows(view: &StateView) -> Vec<(&'static str, String)> {
    let mut rows = Vec::new();
    rows.extend(view.state.map(|state| ("state", state.to_string())));
    rows.extend(view.state_since_ms.map(|since_ms| ("since", time(since_ms))));
    rows.extend(view.state_cause.as_ref().map(|cause| ("cause", field(cause))));
    rows
}
