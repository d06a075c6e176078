//! `pingward nodes set`: changes what an operator has assigned to a node.

use api::request::{ClassBody, EndpointBody, Reason};
use clap::{ArgGroup, Args};
use http::Method;
use kernel::checks::service::{Endpoint, ServiceError};
use serde::de::IgnoredAny;

use crate::failure::Failure;
use crate::options::connection::ConnectionOptions;
use crate::options::resolve;
use crate::options::values::{reason, server_name};

/// Set a node's class, or approve the endpoint of its service
///
/// The class is a number that policies can use. Supers check a service at the address from which its follower connects.
/// An approved endpoint replaces that address and the service that the follower declares, so first make sure that it
/// belongs to the node's owner.
#[derive(Debug, Args)]
#[command(
    group = ArgGroup::new("change").required(true),
    after_help = "Examples:
  pingward nodes set follower-1 --class 2 --reason \"new hardware\"
  pingward nodes set follower-1 --endpoint mirror.example.org:443/debian
  pingward nodes set follower-1 --endpoint none"
)]
pub struct SetNode {
    /// The node's key, at least 8 digits of it, or its name
    node: String,
    /// The new class
    #[arg(long, value_name = "N", group = "change")]
    class: Option<u32>,
    /// Where supers check the node's service; `none` withdraws the approval
    #[arg(long, value_name = "HOST:PORT[/PATH]", group = "change", value_parser = approval)]
    endpoint: Option<Approval>,
    /// DNS name for the header Host and for TLS; the default is the endpoint's host
    #[arg(long, value_name = "NAME", conflicts_with = "class", value_parser = server_name)]
    endpoint_name: Option<String>,
    /// Reason, stored in the change log
    #[arg(long, value_parser = reason, default_value = "set by hand")]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

#[derive(Clone, Debug)]
enum Approval {
    Of(Endpoint),
    Withdrawn,
}

fn approval(text: &str) -> Result<Approval, ServiceError> {
    if text == "none" { Ok(Approval::Withdrawn) } else { Endpoint::parse(text.trim(), "").map(Approval::Of) }
}

impl SetNode {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let Self { node, class, endpoint, endpoint_name, reason, connection } = self;
        if endpoint_name.is_some() && matches!(endpoint, Some(Approval::Withdrawn)) {
            return Err(Failure::usage("--endpoint none takes no --endpoint-name", "leave it out"));
        }
        let api = connection.operator_api()?;
        let node = resolve::node(&api, &node).await?;
        let route = format!("/v1/nodes/{node}/{}", if endpoint.is_some() { "endpoint" } else { "class" });
        let (sent, done) = match (endpoint, class) {
            (Some(Approval::Of(endpoint)), _) => {
                let body = EndpointBody { endpoint: endpoint.to_string(), server_name: endpoint_name, reason };
                (api.send(Method::PUT, &route, &body), format!("has the endpoint {endpoint}"))
            }
            (Some(Approval::Withdrawn), _) => {
                (api.send(Method::DELETE, &route, &Reason { reason }), "has no approved endpoint".into())
            }
            (None, Some(class)) => {
                (api.send(Method::PUT, &route, &ClassBody { class, reason }), format!("has class {class}"))
            }
            (None, None) => return Err(Failure::usage("nothing to set", "add --class or --endpoint")),
        };
        connection.output.show(&sent.await?, |_: &IgnoredAny| format!("{node} {done}\n"))
    }
}
