//! Lists of routes. Every route is declared together with its description, so `openapi.json` is complete.

use axum::Router;
use axum::routing::MethodFilter;
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouter};

/// Creates the handlers of one path. Each path is a function, because one function that builds all descriptions is
/// slow to optimise.
pub type Route<S> = fn() -> UtoipaMethodRouter<S>;

/// Handlers that still need their state. Building them also builds their descriptions, so the listeners and the nodes
/// of a process share one table.
pub struct RouteTable<S> {
    router: Router<S>,
    operations: Vec<(String, MethodFilter)>,
}

impl<S: Clone + Send + Sync + 'static> RouteTable<S> {
    #[must_use]
    pub fn new(routes: &[Route<S>]) -> Self {
        let (router, description) = describe(routes).split_for_parts();
        let mut operations = Vec::new();
        for (path, item) in description.paths.paths {
            let methods = [
                (MethodFilter::GET, item.get),
                (MethodFilter::PUT, item.put),
                (MethodFilter::POST, item.post),
                (MethodFilter::DELETE, item.delete),
            ];
            let served = methods.into_iter().filter(|(_, operation)| operation.is_some());
            operations.extend(served.map(|(method, _)| (path.clone(), method)));
        }
        Self { router, operations }
    }

    #[must_use]
    pub fn with_state(&self, state: S) -> Routes {
        Routes { router: self.router.clone().with_state(state), operations: self.operations.clone() }
    }
}

/// The handlers of these routes, with their description.
#[must_use]
pub fn describe<S: Clone + Send + Sync + 'static>(routes: &[Route<S>]) -> OpenApiRouter<S> {
    routes.iter().fold(OpenApiRouter::default(), |router, route| router.routes(route()))
}

/// Handlers with their state.
#[derive(Default)]
pub struct Routes {
    pub(crate) router: Router,
    /// The paths and methods that they serve.
    pub(crate) operations: Vec<(String, MethodFilter)>,
}

impl Routes {
    pub fn merge(self, other: Self) -> Self {
        Self { router: self.router.merge(other.router), operations: [self.operations, other.operations].concat() }
    }
}
