//! Lists of routes. Every route is declared together with its right and its description, so none is unprotected and
//! `openapi.json` is complete.

use std::sync::Arc;

use axum::extract::Request;
use axum::http::Method;
use axum::response::Response;
use futures_util::future::BoxFuture;
use serde_json::json;
use utoipa::openapi::security::SecurityRequirement;
use utoipa::openapi::{OpenApi, RefOr, path};

use crate::access::Right;
use crate::tag::describe_if_match;

/// Declares the [`Route`] of a handler with `#[utoipa::path]`, and the [`Right`] that it needs: `route!(Read: bans::bans)`.
#[macro_export]
macro_rules! route {
    ($right:ident: $($handler:ident)::+) => {{
        // This derive is utoipa's only public way to the tags and schemas of a handler.
        #[derive(::utoipa::OpenApi)]
        #[openapi(paths($($handler)::+))]
        struct Declaration;

        $crate::Route::new::<Declaration>(
            $crate::access::Right::$right,
            |request, state| ::axum::handler::Handler::call($($handler)::+, request, state),
        )
    }};
}

/// All handlers have this one type. Otherwise the compiler would build axum's services for each handler, and prove in
/// each of their functions that the whole state of a super is `Sync`.
type Handler<S> = fn(Request, S) -> BoxFuture<'static, Response>;
/// A handler with its state.
type BoundHandler = Arc<dyn Fn(Request) -> BoxFuture<'static, Response> + Send + Sync>;

/// A handler with its right and its description.
pub struct Route<S> {
    right: Right,
    handler: Handler<S>,
    /// Builds a document with only this route and its schemas.
    declaration: fn() -> OpenApi,
}

impl<S> Route<S> {
    /// Only for [`route!`].
    pub const fn new<D: utoipa::OpenApi>(right: Right, handler: Handler<S>) -> Self {
        Self { right, handler, declaration: D::openapi }
    }

    /// Its declaration, with its right and its conditions.
    fn describe(&self) -> OpenApi {
        let mut api = (self.declaration)();
        for (path, item) in &mut api.paths.paths {
            for (method, operation) in declared_operations(item) {
                describe_right(self.right, operation);
                if method != Method::GET {
                    describe_if_match(path, operation);
                }
            }
        }
        api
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

/// The operations of a path, for the methods that the API uses.
fn declared_operations(item: &mut path::PathItem) -> impl Iterator<Item = (Method, &mut path::Operation)> {
    let methods = [
        (Method::GET, item.get.as_mut()),
        (Method::PUT, item.put.as_mut()),
        (Method::POST, item.post.as_mut()),
        (Method::DELETE, item.delete.as_mut()),
    ];
    methods.into_iter().filter_map(|(method, operation)| Some((method, operation?)))
}

/// One method of one path, who may call it, and its handler.
#[derive(Clone)]
pub(crate) struct RouteMethod<H = BoundHandler> {
    pub(crate) path: String,
    pub(crate) method: Method,
    pub(crate) right: Right,
    /// The parameters of its query; `None` if it takes any.
    pub(crate) parameters: Option<Vec<String>>,
    pub(crate) handler: H,
}

/// Handlers that still need their state. The listeners and the nodes of a process share one table.
pub struct RouteTable<S>(Vec<RouteMethod<Handler<S>>>);

impl<S: Clone + Send + Sync + 'static> RouteTable<S> {
    pub fn new(routes: &[Route<S>]) -> Self {
        let mut route_methods = Vec::new();
        for &Route { right, handler, declaration } in routes {
            for (path, mut item) in declaration().paths.paths {
                for (method, operation) in declared_operations(&mut item) {
                    let parameters = Some(query_parameters(operation));
                    route_methods.push(RouteMethod { path: path.clone(), method, right, parameters, handler });
                }
            }
        }
        Self(route_methods)
    }

    pub fn with_state(&self, state: S) -> Routes {
        let bind = |RouteMethod { path, method, right, parameters, handler }: RouteMethod<Handler<S>>| {
            let state = state.clone();
            let handler: BoundHandler = Arc::new(move |request| handler(request, state.clone()));
            RouteMethod { path, method, right, parameters, handler }
        };
        Routes(self.0.iter().cloned().map(bind).collect())
    }
}

fn query_parameters(operation: &path::Operation) -> Vec<String> {
    let name = |parameter: &RefOr<path::Parameter>| match parameter {
        RefOr::T(parameter) if parameter.parameter_in == path::ParameterIn::Query => Some(parameter.name.clone()),
        RefOr::T(_) | RefOr::Ref(_) => None,
    };
    operation.parameters.iter().flatten().filter_map(name).collect()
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
