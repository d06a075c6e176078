//! Points: balances, their movements, and proofs of them.

pub(crate) mod accounts;
pub(crate) mod claims;
pub(crate) mod compensations;
pub(crate) mod deductions;
pub mod earnings;
pub(crate) mod entries;
pub(crate) mod payouts;
pub(crate) mod rewards;
pub(crate) mod statement_trees;
pub(crate) mod statements;
pub(crate) mod transfers;

use api::op;
use rest::input::ReadQuery;
use rest::paging::ListQuery;
use rest::parameters::DryRunQuery;
use rest::{Route, Served as _};

use crate::App;

pub(crate) fn routes() -> Vec<Route<App>> {
    vec![
        op::Rewards::route(rewards::rewards).query::<rewards::RewardsQuery>(),
        op::Claim::route(claims::claim),
        op::Transfer::route(transfers::transfer),
        op::Statements::route(statements::statements).query::<ReadQuery>(),
        op::NodeStatement::route(statements::node_statement).query::<statements::StatementQuery>(),
        op::Account::route(accounts::account).query::<ReadQuery>(),
        op::Entries::route(entries::entries).query::<entries::EntriesQuery>(),
        op::Earnings::route(earnings::earnings).query::<earnings::EarningsQuery>(),
        op::Payouts::route(payouts::list).query::<ListQuery>(),
        op::ClosePayout::route(payouts::close::close).query::<DryRunQuery>(),
        op::Payout::route(payouts::one).query::<ReadQuery>(),
        op::PayoutRows::route(payouts::rows::rows).query::<payouts::rows::RowsQuery>(),
        op::ReturnPayout::route(payouts::returns::return_rows).query::<DryRunQuery>(),
        op::Deductions::route(deductions::deductions).query::<deductions::DeductionsQuery>(),
        op::Compensate::route(compensations::compensate).query::<DryRunQuery>(),
    ]
}
