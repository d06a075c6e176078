//! Lists of routes. Every route is declared together with its right and its description, so none is unprotected and
//! `openapi.json` is complete.

use axum::Router;
use axum::extract::{Request, State};
use axum::http::Method;
use axum::response::Response;
use axum::routing::{MethodFilter, on};
use futures_util::future::BoxFuture;
use serde_json::json;
use utoipa::__dev::{SchemaReferences, Tags};
use utoipa::openapi::security::SecurityRequirement;
use utoipa::openapi::{HttpMethod, OpenApi, RefOr, Schema, path};

use crate::access::Right;
use crate::tag::describe_if_match;

/// Declares the [`Route`] of a handler with `#[utoipa::path]`, and the [`Right`] that it needs: `route!(Read: bans::bans)`.
#[macro_export]
macro_rules! route {
    ($right:ident: $($handler:ident)::+) => {
        $crate::Route::new::<$crate::route!(@declaration [] $($handler)+)>(
            $crate::access::Right::$right,
            |request, state| ::axum::handler::Handler::call($($handler)::+, request, state),
        )
    };
    // The attribute declares this type beside the handler.
    (@declaration [$($module:ident)*] $name:ident) => { $crate::paste!($($module::)* [<__path_ $name>]) };
    (@declaration [$($module:ident)*] $next:ident $($rest:ident)+) => {
        $crate::route!(@declaration [$($module)* $next] $($rest)+)
    };
}

/// All handlers reach axum as this one type. Otherwise the compiler would build axum's services for each handler, and
/// prove in each of their functions that the whole state of a super is `Sync`.
type Handler<S> = fn(Request, S) -> BoxFuture<'static, Response>;

type Schemas = Vec<(String, RefOr<Schema>)>;

/// A handler with its right and its description.
pub struct Route<S> {
    right: Right,
    handler: Handler<S>,
    path: fn() -> String,
    methods: fn() -> Vec<HttpMethod>,
    description: fn() -> path::Operation,
    tags: fn() -> Vec<&'static str>,
    add_schemas: fn(&mut Schemas),
}

impl<S> Route<S> {
    /// Only for [`route!`].
    pub const fn new<D: utoipa::Path + Tags<'static> + SchemaReferences>(right: Right, handler: Handler<S>) -> Self {
        Self {
            right,
            handler,
            path: D::path,
            methods: D::methods,
            description: D::operation,
            tags: D::tags,
            add_schemas: D::schemas,
        }
    }

    /// Its description, with its right and its conditions.
    fn describe(&self) -> path::Operation {
        let mut described = (self.description)();
        for tag in (self.tags)() {
            described.tags.get_or_insert_default().push(tag.into());
        }

        described.extensions.get_or_insert_default().insert("x-right".into(), json!(self.right));
        if self.right == Right::Own {
            described.extensions.get_or_insert_default().insert("x-key-token".into(), json!(true));
        }
        if self.right.role(true).is_some() {
            described.security = Some(vec![SecurityRequirement::new("token", [""; 0])]);
        }

        if (self.methods)() != [HttpMethod::Get] {
            describe_if_match(&(self.path)(), &mut described);
        }

        described
    }
}

/// The methods that the API uses.
const METHODS: [(HttpMethod, Method, MethodFilter); 4] = [
    (HttpMethod::Get, Method::GET, MethodFilter::GET),
    (HttpMethod::Put, Method::PUT, MethodFilter::PUT),
    (HttpMethod::Post, Method::POST, MethodFilter::POST),
    (HttpMethod::Delete, Method::DELETE, MethodFilter::DELETE),
];

/// One method of one path, and who may call it.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) path: String,
    pub(crate) method: Method,
    pub(crate) right: Right,
    /// The parameters of its query; `None` for a route of another role, which is refused in any case.
    pub(crate) parameters: Option<Vec<String>>,
}

/// Handlers that still need their state. The listeners and the nodes of a process share one table.
pub struct RouteTable<S> {
    router: Router<S>,
    operations: Vec<Operation>,
}

impl<S: Clone + Send + Sync + 'static> RouteTable<S> {
    pub fn new(routes: &[Route<S>]) -> Self {
        let mut router = Router::new();
        let mut operations = Vec::new();
        for &Route { right, handler, path, methods, description, .. } in routes {
            let parameters = Some(query_parameters(description()));
            for (_, method, filter) in METHODS.into_iter().filter(|(method, ..)| methods().contains(method)) {
                router = router.route(
                    &path(),
                    on(filter, move |State(state): State<S>, request: Request| handler(request, state)),
                );
                operations.push(Operation { path: path(), method, right, parameters: parameters.clone() });
            }
        }

        Self { router, operations }
    }

    pub fn with_state(&self, state: S) -> Routes {
        Routes { router: self.router.clone().with_state(state), operations: self.operations.clone() }
    }
}

fn query_parameters(operation: path::Operation) -> Vec<String> {
    let name = |parameter: RefOr<path::Parameter>| match parameter {
        RefOr::T(parameter) if parameter.parameter_in == path::ParameterIn::Query => Some(parameter.name),
        RefOr::T(_) | RefOr::Ref(_) => None,
    };
    operation.parameters.into_iter().flatten().filter_map(name).collect()
}

/// The description of these routes, from which `openapi.json` is generated.
pub fn describe<S>(routes: &[Route<S>]) -> OpenApi {
    let mut api = OpenApi::default();
    let mut schemas = Schemas::new();
    for route in routes {
        api.paths.add_path_operation((route.path)(), (route.methods)(), route.describe());
        (route.add_schemas)(&mut schemas);
    }
    api.components.get_or_insert_default().schemas.extend(schemas);
    api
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
