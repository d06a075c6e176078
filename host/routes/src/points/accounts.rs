//! Balances of keys.

use api::points::AccountView;
use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::NodeId;
use rest::input::{QueryParams, ReadQuery};

use crate::App;
use crate::path::{PathParam, PathValue};
use crate::response::ReadResponse;
use crate::short_ids::{Origin, find_node};

#[derive(Clone, Copy, Debug)]
pub enum AccountOwner {
    /// The treasury, which issues points.
    Treasury,
    /// A node or a wallet.
    Key(NodeId),
}

impl PathValue for AccountOwner {
    const NAMES_KEY: bool = true;

    fn read(text: &str) -> Result<Self, Problem> {
        if text == "treasury" {
            return Ok(Self::Treasury);
        }
        let key = NodeId::parse(text).map_err(|error| {
            Problem::new(Code::BadPath, format!("the account: {error}"))
                .hint("use a key of 64 hex digits, a node's name, or `treasury`")
        })?;
        Ok(Self::Key(key))
    }

    async fn find(text: &str, app: &App) -> Result<Self, Problem> {
        match Self::read(text) {
            // The text is not a full key, but it may be a node's name or the first digits of its key.
            Err(problem) => {
                let key = find_node(app, Origin::Path("the account"), text).await;
                key.map(Self::Key).map_err(|error| Problem { hint: error.hint.or(problem.hint), ..error })
            }
            Ok(owner) => Ok(owner),
        }
    }
}

pub async fn account(
    State(app): State<App>,
    PathParam(owner): PathParam<AccountOwner>,
    QueryParams(query): QueryParams<ReadQuery>,
) -> Result<ReadResponse<AccountView>, Problem> {
    let found = app.read(app.await_freshness(query.level()).await?, move |state| match owner {
        AccountOwner::Treasury => Ok(views::treasury_view(state)),
        AccountOwner::Key(key) => views::account_view(&key, state).ok_or_else(|| unknown_account(&key)),
    });
    found.await?.transpose()
}

/// The error for a key without an account.
pub fn unknown_account(key: &NodeId) -> Problem {
    Problem::new(Code::UnknownAccount, format!("{key} belongs to no node and has no wallet"))
}
