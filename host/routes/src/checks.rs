//! The checks of services, and the pool of those that work.

pub(crate) mod endpoints;
pub mod pool;
pub(crate) mod spot;

use api::op;
use rest::{Route, Served as _};

use crate::App;

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::Pool::route(pool::pool).query::<pool::PoolQuery>(),
        op::CheckNode::route(spot::check_node),
        op::ApproveEndpoint::route(endpoints::approve_endpoint),
        op::WithdrawEndpoint::route(endpoints::withdraw_endpoint),
    ]
}
