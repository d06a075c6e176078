//! Lets the compiler compare a handler with its operation: it must read that body, and send that answer.

use api::problem::Problem;
use axum::Json;
use axum::extract::{Request, State};
use axum::http::HeaderMap;
use axum::response::Response;

use crate::input::{JsonBody, QueryParams};
use crate::parameters::{NoBody, PreviewBody};

/// The last argument of a handler, which is the only one that can read the body.
pub trait Reads<Body> {}

impl<Body, const LIMIT: usize> Reads<Body> for JsonBody<Body, LIMIT> {}
impl<Body, const LIMIT: usize> Reads<Body> for PreviewBody<Body, LIMIT> {}
/// The handler reads signed data or bytes itself.
impl<Body> Reads<Body> for Request {}
impl<Query> Reads<()> for QueryParams<Query> {}
impl<S> Reads<()> for State<S> {}
impl<T, Rejection> Reads<()> for Result<T, Rejection> {}
impl Reads<()> for HeaderMap {}
impl Reads<()> for NoBody {}
impl Reads<()> for () {}

/// What a handler returns.
pub trait Sends<Answer> {}

impl<Answer, T: Sends<Answer>> Sends<Answer> for Result<T, Problem> {}
impl<Answer> Sends<Answer> for Json<Answer> {}
/// The handler streams its answer, or has several formats.
impl<Answer> Sends<Answer> for Response {}
impl Sends<Self> for Vec<u8> {}
impl Sends<String> for &'static str {}

/// An asynchronous function with these arguments, of which the last one has the type `Last`.
pub trait Signature<Arguments, Last, Output> {}

impl<F: AsyncFn() -> O, O> Signature<(), (), O> for F {}
impl<F: AsyncFn(L) -> O, L, O> Signature<(L,), L, O> for F {}
impl<F: AsyncFn(A, L) -> O, A, L, O> Signature<(A, L), L, O> for F {}
impl<F: AsyncFn(A, B, L) -> O, A, B, L, O> Signature<(A, B, L), L, O> for F {}
impl<F: AsyncFn(A, B, C, L) -> O, A, B, C, L, O> Signature<(A, B, C, L), L, O> for F {}
impl<F: AsyncFn(A, B, C, D, L) -> O, A, B, C, D, L, O> Signature<(A, B, C, D, L), L, O> for F {}
impl<F: AsyncFn(A, B, C, D, E, L) -> O, A, B, C, D, E, L, O> Signature<(A, B, C, D, E, L), L, O> for F {}
