//! How an operation of the API is declared. Each subject has a table of its operations, and [`crate::op`] has them all.
//!
//! The route, the client and `openapi.json` all follow from that one declaration. Only the parameters of a query belong to
//! the route, which reads them.

use std::fmt::{self, Display};
use std::marker::PhantomData;

use axum::http::Method;
use kernel::model::access::OperatorRole;
use serde::{Deserialize, Serialize};
use utoipa::openapi::OpenApi;

/// Who may call an operation. `openapi.json` has it as `x-right`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Right {
    /// Anybody, always: health, the console's files, and requests that carry a signature.
    Public,
    /// Anybody, or any operator if `rest.public` is `false`.
    Read,
    /// Like `Read`, and a key may read about itself. The handler must heed `Caller::only_about` or `OnlyAbout`,
    /// unless every key may read its answer.
    #[serde(rename(serialize = "read"))]
    Own,
    /// Any operator.
    Auditor,
    /// The roles `operator` and `admin`.
    Operator,
    /// Only the role `admin`.
    Admin,
}

impl Right {
    /// The lowest role that has this right; `None` if it needs no token.
    pub const fn role(self, public_reads: bool) -> Option<OperatorRole> {
        match self {
            Self::Public => None,
            Self::Read | Self::Own if public_reads => None,
            Self::Read | Self::Own | Self::Auditor => Some(OperatorRole::Auditor),
            Self::Operator => Some(OperatorRole::Operator),
            Self::Admin => Some(OperatorRole::Admin),
        }
    }
}

/// One method of one path. A value has the parameter of the path, if there is one.
pub trait Operation {
    /// The body of the request; `()` if it has none.
    type Body;
    /// The body of the usual answer.
    type Answer;

    /// Its method.
    const METHOD: Method;
    /// Its path, with the name of its parameter in braces.
    const PATH: &'static str;
    /// Who may call it.
    const RIGHT: Right;

    /// A document with only this operation and its schemas.
    fn describe() -> OpenApi;

    /// The path with the value of the parameter.
    fn path(&self) -> String;
}

/// A request for an operation, without its body.
pub struct Call<Body, Answer> {
    method: Method,
    route: String,
    types: PhantomData<fn(Body) -> Answer>,
}

/// A request that changes nothing, and has no body.
pub type Read<Answer> = Call<(), Answer>;

impl<Body, Answer> Call<Body, Answer> {
    /// A call that no declaration checks. Tests of the client send these to servers of their own.
    pub fn unchecked(method: Method, route: &str) -> Self {
        Self { method, route: route.to_owned(), types: PhantomData }
    }

    /// A call whose parameter is a text that only the node can read, such as a name in place of a key.
    pub fn by_text<O: Operation<Body = Body, Answer = Answer>>(text: &str) -> Self {
        Self::unchecked(O::METHOD, &with_parameter(O::PATH, text))
    }

    /// Adds parameters to the query, each as `name=value`, with `&` between them or before each. The text may be empty.
    #[must_use]
    pub fn with(mut self, parameters: &str) -> Self {
        let parameters = parameters.trim_start_matches('&');
        if !parameters.is_empty() {
            self.route.push(if self.route.contains('?') { '&' } else { '?' });
            self.route.push_str(parameters);
        }
        self
    }

    /// Its method.
    pub fn method(&self) -> Method {
        self.method.clone()
    }

    /// Its path and query.
    pub fn route(&self) -> &str {
        &self.route
    }
}

impl<O: Operation> From<O> for Call<O::Body, O::Answer> {
    fn from(operation: O) -> Self {
        Self::unchecked(O::METHOD, &operation.path())
    }
}

impl<Body, Answer> Clone for Call<Body, Answer> {
    fn clone(&self) -> Self {
        Self::unchecked(self.method(), &self.route)
    }
}

impl<Body, Answer> fmt::Debug for Call<Body, Answer> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.route)
    }
}

/// Replaces the name in braces.
pub(crate) fn with_parameter(path: &str, value: impl Display) -> String {
    match path.split_once('{').zip(path.split_once('}')) {
        Some(((before, _), (_, after))) => format!("{before}{value}{after}"),
        None => path.to_owned(),
    }
}

/// Declares operations. A row has these parts; what stands in square brackets goes to `#[utoipa::path]`:
///
/// ```text
/// /// The summary, and after an empty line the description.
/// Name(TypeOfParameter) = method "/path/{parameter}", Right, Body [details] => status Answer [details],
///     "operation_id" in "tag" [details],
///     other_status "when it is sent" [details];
/// ```
macro_rules! operations {
    ($(
        $(#[doc = $doc:tt])+
        $name:ident $(($parameter:ty))? = $method:ident $path:tt, $right:ident
            $(, $body:ty $([$($of_body:tt)+])?)? => $status:tt $answer:ty $([$($of_answer:tt)+])?,
            $id:tt in $tag:tt $([$($of_operation:tt)+])?
            $(, $other_status:tt $when:tt $([$($of_other:tt)+])?)*;
    )+) => {
        pub(crate) mod op {
            #[allow(unused_imports, reason = "only some tables have parameters")]
            use super::*;

            $(
                $(#[doc = $doc])+
                #[derive(Clone, Debug)]
                pub struct $name $((pub $parameter))?;
            )+
        }

        $(
            impl op::$name {
                /// A call with these parameters in its query: see [`Call::with`](crate::operation::Call::with).
                pub fn with(self, parameters: &str) -> $crate::operation::Call<operations!(@body $($body)?), $answer> {
                    $crate::operation::Call::from(self).with(parameters)
                }
            }

            impl $crate::operation::Operation for op::$name {
                type Body = operations!(@body $($body)?);
                type Answer = $answer;

                const METHOD: ::axum::http::Method = operations!(@method $method);
                const PATH: &'static str = $path;
                const RIGHT: $crate::operation::Right = $crate::operation::Right::$right;

                #[allow(dead_code, unused_qualifications, reason = "utoipa describes only functions, with full paths")]
                fn describe() -> ::utoipa::openapi::OpenApi {
                    $(#[doc = $doc])+
                    #[::utoipa::path($method, path = $path, operation_id = $id, tag = $tag,
                        $(request_body(content = $body $(, $($of_body)+)?),)?
                        responses(
                            (status = $status, body = $answer $(, $($of_answer)+)?)
                            $(, (status = $other_status, description = $when $(, $($of_other)+)?))*
                        )
                        $(, $($of_operation)+)?
                    )]
                    fn operation() {}

                    #[derive(::utoipa::OpenApi)]
                    #[openapi(paths(operation))]
                    struct Document;

                    <Document as ::utoipa::OpenApi>::openapi()
                }

                fn path(&self) -> String {
                    operations!(@path self $path $($parameter)?)
                }
            }
        )+
    };
    (@body) => { () };
    (@body $body:ty) => { $body };
    (@path $self:ident $path:tt) => { $path.to_owned() };
    (@path $self:ident $path:tt $parameter:ty) => { $crate::operation::with_parameter($path, &$self.0) };
    (@method get) => { ::axum::http::Method::GET };
    (@method put) => { ::axum::http::Method::PUT };
    (@method post) => { ::axum::http::Method::POST };
    (@method delete) => { ::axum::http::Method::DELETE };
}
pub(crate) use operations;

#[cfg(test)]
mod tests {
    use kernel::model::policies::Slot;

    use super::*;
    use crate::op;

    #[test]
    fn a_call_has_the_method_the_parameter_and_the_query() {
        let rollback = Call::from(op::Rollback(Slot::Ban));
        assert_eq!((rollback.method(), rollback.route()), (Method::POST, "/v1/policies/ban/rollback"));
        assert_eq!(Call::by_text::<op::Node>("home-1").route(), "/v1/nodes/home-1");

        assert_eq!(op::Rounds.with("").route(), "/v1/rounds");
        assert_eq!(
            op::Rounds.with("&limit=1").with("after=7&read=local").route(),
            "/v1/rounds?limit=1&after=7&read=local"
        );
    }
}
