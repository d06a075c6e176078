//! Decisions about keys: operators admit a key without an invitation, or expel one permanently.

use api::action::ActionKind;
use api::change::Changed;
use api::hint;
use api::members::{AdmitBody, ExpelBody, KeyView, Keys};
use api::paging::PageLinks;
use api::problem::{Code, Problem};
use axum::extract::State;
use kernel::model::members::{KeyStatus, Terms};
use kernel::{NodeId, Operation, State as Cluster};
use rest::input::{JsonBody, QueryParams, parse_id};
use rest::list_query;
use rest::paging::{MAX_PAGE_ITEMS, filtered_page_of_map};
use store::Seek;

use super::list::check_word;
use crate::App;
use crate::checks::endpoints::parse_endpoint;
use crate::conditions::{ChangeAuthor, Tagged};
use crate::operate::{apply_change, require_text};
use crate::path::PathParam;
use crate::response::ChangeResponse;
use crate::short_ids::{Origin, find_node};

list_query! {
    /// Parameters of the list of keys.
    pub struct KeysQuery {
        /// Only keys with this status: `admitted`, `expelled` or `replaced`.
        pub status: Option<String>,
        /// Only this key. The response then has the key's `ETag`, on which its admission can depend.
        pub key: Option<String>,
        ..page,
    }
}

pub async fn keys(State(app): State<App>, QueryParams(query): QueryParams<KeysQuery>) -> Result<Tagged<Keys>, Problem> {
    check_word("status", query.status.as_deref(), &["admitted", "expelled", "replaced"])?;
    let limit = query.limit(MAX_PAGE_ITEMS)?;
    let seek = query.seek::<NodeId>()?;

    let freshness = app.await_freshness(query.level()).await?;
    let only = match &query.key {
        Some(text) => Some(find_node(&app, Origin::Query("key"), text).await?),
        None => None,
    };

    let read = app.read_limited(freshness, &app.capacity.lists, move |state| {
        let status = query.status.as_deref();
        let Some(key) = only else { return (None, list_keys(state, status, seek, limit)) };

        let keys = Vec::from_iter(state.key_status(&key).and_then(|found| describe_key(&key, found, status, state)));
        (Some(state.key_tag(&key)), Keys { keys, links: PageLinks { next: None, previous: None } })
    });
    read.await.map(Tagged::uncached)
}

fn describe_key(key: &NodeId, status: &KeyStatus, wanted_status: Option<&str>, state: &Cluster) -> Option<KeyView> {
    if wanted_status.is_some_and(|wanted| wanted != KeyView::status_name(status)) {
        return None;
    }
    views::key_view(key, state)
}

fn list_keys(state: &Cluster, wanted_status: Option<&str>, seek: Option<Seek<NodeId>>, limit: usize) -> Keys {
    let (keys, links) = filtered_page_of_map(&*state.ledger.wallets, seek, limit, |key, wallet| {
        describe_key(key, wallet.status.as_deref()?, wanted_status, state)
    });
    Keys { keys, links }
}

/// Reads the fields of a request that say what a new member gets.
pub fn parse_terms(
    app: &App,
    class: Option<u32>,
    owner: Option<&str>,
    endpoint: Option<&str>,
    server_name: Option<&str>,
    declare_public: bool,
) -> Result<Terms, Problem> {
    if server_name.is_some() && endpoint.is_none() {
        return Err(Problem::new(Code::BadEndpoint, "server_name: it needs an `endpoint`"));
    }
    Ok(Terms {
        class: class.unwrap_or(0),
        owner: owner.map(|owner| parse_id("owner", owner)).transpose()?,
        endpoint: endpoint.map(|endpoint| parse_endpoint(app, endpoint, server_name, declare_public)).transpose()?,
    })
}

pub async fn admit(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<AdmitBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    let terms = parse_terms(
        &app,
        body.class,
        body.owner.as_deref(),
        body.endpoint.as_deref(),
        body.server_name.as_deref(),
        body.declare_public,
    )?;
    apply_to_key(&app, by, body.reason, Operation::Admit { node, terms }).await
}

pub async fn expel(
    by: ChangeAuthor,
    State(app): State<App>,
    PathParam(node): PathParam<NodeId>,
    JsonBody(body): JsonBody<ExpelBody>,
) -> Result<ChangeResponse<Changed>, Problem> {
    require_text("reason", &body.reason)?;
    apply_to_key(&app, by, body.reason, Operation::Expel(node)).await
}

/// Applies an operation to the key of a follower. For the key of a super or a validator, the error says what to do.
async fn apply_to_key(
    app: &App,
    by: ChangeAuthor,
    reason: String,
    operation: Operation,
) -> Result<ChangeResponse<Changed>, Problem> {
    apply_change(app, by, reason, operation).await.map_err(|problem| {
        if problem.code != Code::WrongRole {
            return problem;
        }
        Problem::new(Code::WrongRole, "the key belongs to a super or a validator").hint(hint![
            "name the key of a follower; ",
            ActionKind::RemoveSuper,
            " and ",
            ActionKind::RemoveValidator,
            " remove others"
        ])
    })
}
