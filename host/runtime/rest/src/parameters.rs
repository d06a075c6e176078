//! The rule that no part of a request is ignored. A route takes only the parameters that it declares, and `dry_run`
//! never lets a change happen.

use api::action::ActionKind;
use api::hint;
use api::members::{AddMaintenanceBody, LabelTableBody, LiftMaintenanceBody, RemoveAbsentBody, SyncListBody};
use api::points::{ClosePayoutBody, CompensateBody, ReturnPayoutBody};
use api::policies::ActivateAllBody;
use api::problem::{Code, Problem};
use api::standing::{BanBody, LiftBody};
use axum::extract::{FromRequest, FromRequestParts as _, Query, Request};
use axum::http::{Method, Uri};
use config::json_input;
use kernel::base::plain::shortened;
use kernel::nearest;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use utoipa::IntoParams;

use crate::input::{BODY_BYTES, JsonBody, QueryParams, body, json_problem, parse_object};
use crate::route_table::RouteMethod;

const DRY_RUN: &str = "dry_run";

/// Refuses a query with a parameter that the route does not declare.
pub(crate) fn reject_undeclared(route_method: &RouteMethod, uri: &Uri) -> Result<(), Problem> {
    let Some(declared) = route_method.parameters.as_ref().filter(|_| uri.query().is_some()) else { return Ok(()) };
    // Browsers, probes and image proxies add parameters of their own.
    if !route_method.path.starts_with("/v1/") || route_method.path.ends_with(".svg") {
        return Ok(());
    }

    // Commands send `--read` with every read, also to the routes that have only local data.
    let takes_level = route_method.method == Method::GET && declared.is_empty();
    let is_known = |name: &String| declared.contains(name) || takes_level && name == "read";
    let Query(given) = Query::<Vec<(String, String)>>::try_from_uri(uri)
        .map_err(|error| Problem::new(Code::BadQuery, error.body_text()))?;
    let Some((name, _)) = given.iter().find(|(name, _)| !is_known(name)) else { return Ok(()) };

    if name == DRY_RUN {
        return Err(no_preview(Code::BadQuery));
    }

    let expected = match declared.as_slice() {
        [] => "this route has no parameters".into(),
        all => format!("expected one of `{}`", all.join("`, `")),
    };
    let problem = Problem::new(Code::BadQuery, format!("unknown field `{}`, {expected}", shortened(name, 64)));
    Err(match nearest(&shortened(name, 64), declared.iter().map(String::as_str)) {
        Some(near) => problem.hint(format!("did you mean `{near}`?")),
        None if route_method.method == Method::GET => problem,
        None => {
            problem.hint(hint!["put the fields of a change into its body; ", ActionKind::GetOpenApi, " describes it"])
        }
    })
}

fn no_preview(code: Code) -> Problem {
    Problem::new(code, "dry_run: this route has no preview, so nothing was done")
        .hint("send the request without `dry_run` to carry it out")
}

/// Refuses `dry_run` in an envelope. DSSE permits further fields, so the envelope's own reader would ignore it.
pub(crate) fn reject_dry_run(envelope: &[u8]) -> Result<(), Problem> {
    #[derive(Deserialize)]
    struct Fields {
        dry_run: Option<IgnoredAny>,
    }

    match json_input::parse_object(envelope) {
        Ok(Fields { dry_run: Some(_) }) => Err(no_preview(Code::BadEnvelope)),
        Ok(Fields { dry_run: None }) | Err(_) => Ok(()),
    }
}

/// Reads a body that is an envelope, or has its fields. `invalid` is the code for any other body.
pub async fn envelope_body<T: DeserializeOwned>(request: Request, limit: usize, invalid: Code) -> Result<T, Problem> {
    let bytes = body(request, limit).await?;
    reject_dry_run(&bytes)?;
    parse_object(&bytes).map_err(|detail| Problem::new(invalid, detail))
}

/// The body of a change that has no fields: nothing, `{}` or `null`.
#[derive(Clone, Copy, Debug)]
pub struct NoBody;

impl<S: Sync> FromRequest<S> for NoBody {
    type Rejection = Problem;
    async fn from_request(request: Request, _: &S) -> Result<Self, Problem> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct NoFields {}

        let bytes = body(request, BODY_BYTES).await?;
        if bytes.trim_ascii() == b"null" {
            return Ok(Self);
        }
        json_input::parse_object(&bytes).map(|NoFields {}| Self).map_err(json_problem)
    }
}

/// The parameter of every change that has a preview.
#[derive(Clone, Copy, Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DryRunQuery {
    /// The same as `dry_run` in the body. If either is true, nothing is changed.
    pub dry_run: Option<bool>,
}

/// A body with the field `dry_run`.
pub trait HasDryRun {
    fn dry_run(&mut self) -> &mut bool;
}

macro_rules! has_dry_run {
    ($($body:ty),*) => {
        $(impl HasDryRun for $body {
            fn dry_run(&mut self) -> &mut bool {
                &mut self.dry_run
            }
        })*
    };
}

has_dry_run!(
    ActivateAllBody,
    AddMaintenanceBody,
    LiftMaintenanceBody,
    BanBody,
    ClosePayoutBody,
    CompensateBody,
    LabelTableBody,
    LiftBody,
    RemoveAbsentBody,
    ReturnPayoutBody,
    SyncListBody
);

/// A [`JsonBody`] whose `dry_run` is also set by [`DryRunQuery`].
#[derive(Clone, Debug)]
pub struct PreviewBody<T, const LIMIT: usize = BODY_BYTES>(pub T);

impl<S: Sync, T: DeserializeOwned + HasDryRun, const LIMIT: usize> FromRequest<S> for PreviewBody<T, LIMIT> {
    type Rejection = Problem;
    async fn from_request(request: Request, state: &S) -> Result<Self, Problem> {
        let (mut parts, sent) = request.into_parts();
        let QueryParams(DryRunQuery { dry_run }) = QueryParams::from_request_parts(&mut parts, state).await?;
        let JsonBody(mut body) = JsonBody::<T, LIMIT>::from_request(Request::from_parts(parts, sent), state).await?;

        *body.dry_run() |= dry_run == Some(true);
        Ok(Self(body))
    }
}
