//! The options for what a new follower gets with its invitation or admission.

use clap::Args;
use kernel::model::checks::{Endpoint, ServiceError};

use super::publicity::PublicityOptions;
use super::values::{public_key, server_name};

/// The terms of a new member, in the form of the API's fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args)]
#[command(mut_arg("declare_public", |option| option.requires("endpoint")))]
pub struct TermsOptions {
    /// The class of the new follower, a number that policies can use
    #[arg(long, value_name = "N")]
    pub class: Option<u32>,
    /// The public key that owns the new follower's points
    #[arg(long, value_name = "KEY", value_parser = owner)]
    pub owner: Option<String>,
    /// Where supers check the new follower's service: a URL, or HOST:PORT[/PATH]; needs the role admin
    #[arg(long, value_name = "URL", value_parser = endpoint)]
    pub endpoint: Option<String>,
    /// DNS name for the header Host and for TLS; the default is the endpoint's host
    #[arg(long = "endpoint-name", value_name = "NAME", requires = "endpoint", value_parser = server_name)]
    pub server_name: Option<String>,
    #[command(flatten)]
    pub publicity: PublicityOptions,
}

fn owner(text: &str) -> Result<String, String> {
    public_key(text).map(|key| key.to_string())
}

fn endpoint(text: &str) -> Result<String, ServiceError> {
    Endpoint::parse(text.trim(), "").map(|endpoint| endpoint.to_string())
}
