//! Lists of routes. A route joins an operation of the API to its handler, so none is unprotected and `openapi.json` is
//! complete.

use std::sync::Arc;

use api::operation::{Operation, Right};
use axum::extract::Request;
use axum::http::Method;
use axum::response::Response;
use futures_util::future::BoxFuture;
use serde_json::json;
use utoipa::IntoParams;
use utoipa::openapi::security::SecurityRequirement;
use utoipa::openapi::{OpenApi, RefOr, path};

use crate::signature::{Reads, Sends, Signature};
use crate::tag::describe_if_match;

/// All handlers have this one type. Otherwise the compiler would build axum's services for each handler, and prove in
/// each of their functions that the whole state of a super is `Sync`.
type Handler<S> = Arc<dyn Fn(Request, S) -> BoxFuture<'static, Response> + Send + Sync>;
/// A handler with its state.
type BoundHandler = Arc<dyn Fn(Request) -> BoxFuture<'static, Response> + Send + Sync>;

/// Gives an operation its route: `op::Bans::route(bans).query::<ListQuery>()`.
pub trait Served: Operation {
    /// A handler with a typed body or answer must have those of the operation. One that takes the whole `Request`, or
    /// builds its own `Response`, is not checked.
    fn route<S, H, Extractors, Arguments, Last, Output>(handler: H) -> Route<S>
    where
        H: axum::handler::Handler<Extractors, S, Future = BoxFuture<'static, Response>>,
        H: Signature<Arguments, Last, Output>,
        Last: Reads<Self::Body>,
        Output: Sends<Self::Answer>,
    {
        Route {
            path: Self::PATH,
            method: Self::METHOD,
            right: Self::RIGHT,
            query: Vec::new(),
            handler: Arc::new(move |request, state| handler.clone().call(request, state)),
            declaration: Self::describe,
        }
    }
}

impl<O: Operation> Served for O {}

/// An operation with its handler.
pub struct Route<S> {
    path: &'static str,
    method: Method,
    right: Right,
    query: Vec<path::Parameter>,
    handler: Handler<S>,
    declaration: fn() -> OpenApi,
}

impl<S> Route<S> {
    /// Accepts the fields of this type in the query. Other parameters are refused.
    #[must_use]
    pub fn query<Query: IntoParams>(mut self) -> Self {
        self.query.extend(Query::into_params(|| None));
        self
    }

    /// Its declaration, with its query, its right and its conditions.
    fn describe(&self) -> OpenApi {
        let mut api = (self.declaration)();
        for item in api.paths.paths.values_mut() {
            for operation in [&mut item.get, &mut item.put, &mut item.post, &mut item.delete].into_iter().flatten() {
                self.describe_query(operation);
                describe_right(self.right, operation);
                if self.method != Method::GET {
                    describe_if_match(self.path, operation);
                }
            }
        }
        api
    }

    /// The query stands between the parameter of the path and the headers.
    fn describe_query(&self, operation: &mut path::Operation) {
        let first = usize::from(self.path.contains('{'));
        for (at, parameter) in (first..).zip(&self.query) {
            operation.parameters.get_or_insert_default().insert(at, RefOr::T(parameter.clone()));
        }
    }
}

fn describe_right(right: Right, operation: &mut path::Operation) {
    operation.extensions.get_or_insert_default().insert("x-right".into(), json!(right));
    if right == Right::Own {
        operation.extensions.get_or_insert_default().insert("x-key-token".into(), json!(true));
    }
    if right.role(true).is_some() {
        operation.security = Some(vec![SecurityRequirement::new("token", [""; 0])]);
    }
}

/// One method of one path, who may call it, and its handler.
#[derive(Clone)]
pub(crate) struct RouteMethod {
    pub(crate) path: String,
    pub(crate) method: Method,
    pub(crate) right: Right,
    /// The parameters of its query; `None` if it takes any.
    pub(crate) parameters: Option<Vec<String>>,
    pub(crate) handler: BoundHandler,
}

/// Handlers that still need their state. The listeners and the nodes of a process share one table.
pub struct RouteTable<S>(Vec<Route<S>>);

impl<S: Clone + Send + Sync + 'static> RouteTable<S> {
    pub const fn new(routes: Vec<Route<S>>) -> Self {
        Self(routes)
    }

    pub fn with_state(&self, state: S) -> Routes {
        let bound = self.0.iter().map(|route| {
            let handler = Arc::clone(&route.handler);
            let state = state.clone();
            RouteMethod {
                path: route.path.to_owned(),
                method: route.method.clone(),
                right: route.right,
                parameters: Some(route.query.iter().map(|parameter| parameter.name.clone()).collect()),
                handler: Arc::new(move |request| handler(request, state.clone())),
            }
        });
        Routes(bound.collect())
    }
}

/// The description of these routes, from which `openapi.json` is generated.
pub fn describe<S>(routes: &[Route<S>]) -> OpenApi {
    let mut api = OpenApi::default();
    for described in routes.iter().map(Route::describe) {
        api.paths.merge(described.paths);
        let schemas = described.components.into_iter().flat_map(|components| components.schemas);
        api.components.get_or_insert_default().schemas.extend(schemas);
    }
    api
}

/// Handlers with their state.
#[derive(Default)]
pub struct Routes(pub(crate) Vec<RouteMethod>);

impl Routes {
    pub fn merge(mut self, other: Self) -> Self {
        self.0.extend(other.0);
        self
    }

    /// Adds a handler that has no declaration of its own.
    pub fn add<T: 'static>(
        &mut self,
        method: Method,
        path: &str,
        right: Right,
        handler: impl axum::handler::Handler<T, ()>,
    ) {
        let handler: BoundHandler = Arc::new(move |request| Box::pin(handler.clone().call(request, ())));
        self.0.push(RouteMethod { path: path.to_owned(), method, right, parameters: None, handler });
    }

    pub(crate) fn has(&self, method: &Method, path: &str) -> bool {
        self.0.iter().any(|declared| declared.method == method && declared.path == path)
    }
}
