//! Lists of routes. Every route is declared together with its right and its description, so none is unprotected and
//! `openapi.json` is complete.

use axum::Router;
use axum::http::Method;
use serde_json::json;
use utoipa::openapi::security::SecurityRequirement;
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouter};

use crate::access::Right;
use crate::tag::describe_if_match;

/// Declares handlers, each with the [`Right`] that it needs: `routes!(Read: bans::bans, Operator: operate::ban)`.
#[macro_export]
macro_rules! routes {
    ($($right:ident: $($handler:ident)::+),+ $(,)?) => {
        $crate::Handlers(vec![$(($crate::access::Right::$right, ::utoipa_axum::routes!($($handler)::+))),+])
    };
}

/// The result of [`routes!`].
pub struct Handlers<S>(pub Vec<(Right, UtoipaMethodRouter<S>)>);

/// Creates the handlers of one path. Each path is a function, because one function that builds all descriptions is
/// slow to optimise.
pub type Route<S> = fn() -> Handlers<S>;

/// One method of one path, and who may call it.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) path: String,
    pub(crate) method: Method,
    pub(crate) right: Right,
}

/// Handlers that still need their state. Building them also builds their descriptions, so the listeners and the nodes
/// of a process share one table.
pub struct RouteTable<S> {
    router: Router<S>,
    operations: Vec<Operation>,
}

impl<S: Clone + Send + Sync + 'static> RouteTable<S> {
    pub fn new(routes: &[Route<S>]) -> Self {
        let (router, operations) = assemble(routes);
        Self { router: router.into(), operations }
    }

    pub fn with_state(&self, state: S) -> Routes {
        Routes { router: self.router.clone().with_state(state), operations: self.operations.clone() }
    }
}

/// The handlers of these routes, with their description.
pub fn describe<S: Clone + Send + Sync + 'static>(routes: &[Route<S>]) -> OpenApiRouter<S> {
    assemble(routes).0
}

/// Combines the handlers, and writes the right and the conditions of each into its description.
fn assemble<S: Clone + Send + Sync + 'static>(routes: &[Route<S>]) -> (OpenApiRouter<S>, Vec<Operation>) {
    let (mut router, mut operations) = (OpenApiRouter::default(), Vec::new());
    for (right, (schemas, mut paths, handler)) in routes.iter().flat_map(|route| route().0) {
        for (path, item) in &mut paths.paths {
            let methods = [
                (Method::GET, &mut item.get),
                (Method::PUT, &mut item.put),
                (Method::POST, &mut item.post),
                (Method::DELETE, &mut item.delete),
            ];
            for (method, described) in methods {
                let Some(described) = described else { continue };
                described.extensions.get_or_insert_default().insert("x-right".into(), json!(right));
                if right == Right::Own {
                    described.extensions.get_or_insert_default().insert("x-key-token".into(), json!(true));
                }
                if right.role(true).is_some() {
                    described.security = Some(vec![SecurityRequirement::new("token", [""; 0])]);
                }
                if !method.is_safe() {
                    describe_if_match(path, described);
                }
                operations.push(Operation { path: path.clone(), method, right });
            }
        }
        router = router.routes((schemas, paths, handler));
    }
    (router, operations)
}

/// Handlers with their state.
#[derive(Default)]
pub struct Routes {
    pub(crate) router: Router,
    /// What they serve.
    pub(crate) operations: Vec<Operation>,
}

impl Routes {
    pub fn merge(self, other: Self) -> Self {
        Self { router: self.router.merge(other.router), operations: [self.operations, other.operations].concat() }
    }
}
