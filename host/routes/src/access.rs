//! Who may join the cluster, and who may operate it.

pub mod operators;
pub mod own;
pub mod permits;
pub(crate) mod signed;

use api::op;
use rest::input::ReadQuery;
use rest::{Route, Served as _};

use crate::App;

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::Permits::route(permits::list_permits).query::<ReadQuery>(),
        op::IssuePermit::route(permits::issue_permit),
        op::RevokePermit::route(permits::revoke_permit),
        op::Operators::route(operators::operators).query::<ReadQuery>(),
        op::AddOperator::route(operators::add_operator),
        op::RevokeOperator::route(operators::revoke_operator),
    ]
}
