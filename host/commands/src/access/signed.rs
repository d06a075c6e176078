//! Requests that people sign: claims, transfers, records, the requests of owners, and approvals.
//!
//! A command builds a payload, and [`SignOptions`] either signs and submits it, or writes it to a file. The commands
//! [`sign`] and [`submit`] continue with such a file, so that a key never has to be on a machine with a network.

mod answers;
mod request;
pub mod sign;
pub mod submit;
mod summary;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

pub use answers::{approval_text, approvers_text, change_request_text};
use api::payload::{Payload, PayloadKind};
use api::problem::Code;
use clap::Args;
use futures_util::future::BoxFuture;
use kernel::base::envelope::{APPROVAL_TYPE, APPROVERS_TYPE, CHANGE_APPROVAL_TYPE};
use kernel::base::limits::{APPROVAL_MS, SIGNED_EXPIRY_MS};
use kernel::{ClusterId, NodeId};
use net::cluster_time::system_time_ms;
use net::keys::NodeKey;
pub use request::Request;
use serde_json::Value;

use crate::client::{ApiClient, SigningContext};
use crate::failure::{Failure, error_chain};
use crate::options::duration::duration_ms;
use crate::options::output::OutputOptions;
use crate::text::format_duration;

/// By default, a request in a file expires this much before the limit, because the clock of its machine may be ahead.
const CLOCK_MARGIN_MS: u64 = 3_600_000;

/// A key that signs a request.
#[derive(Clone, Debug)]
pub enum Signer {
    Key(Box<NodeKey>),
    /// The private key is on another machine, and signs later.
    Public(NodeId),
}

impl Signer {
    /// Reads a file with a private or a public key, or else the text of `path` as a public key.
    pub(crate) fn load(path: &Path) -> Result<Self, Failure> {
        const PUBLIC_KEY_BYTES: u64 = 1_024;
        load_key(path).map(Self::from).or_else(|failure| {
            let text = if path.is_file() {
                config::input::read_text(path, PUBLIC_KEY_BYTES).ok()
            } else {
                path.to_str().map(String::from)
            };
            text.and_then(|text| NodeId::parse(&text).ok()).map(Self::Public).ok_or(failure)
        })
    }

    pub fn id(&self) -> NodeId {
        match self {
            Self::Key(key) => key.id(),
            Self::Public(key) => *key,
        }
    }
}

impl From<NodeKey> for Signer {
    fn from(key: NodeKey) -> Self {
        Self::Key(Box::new(key))
    }
}

pub(crate) fn load_key(path: &Path) -> Result<NodeKey, Failure> {
    NodeKey::load(path).map_err(|error| {
        Failure::new(error_chain(&error), "name a key file; that of a node is `node.key_file` in its config")
    })
}

/// The options that write a signed request to a file. The default submits it at once.
#[derive(Clone, Debug, Default, Args)]
pub struct SignOptions {
    /// Write the request to a new file for `pingward sign` and `pingward submit`, and send nothing. In place of a key
    /// file that is on another machine, give its public key
    #[arg(long, value_name = "FILE", help_heading = "Signing offline")]
    sign_only: Option<PathBuf>,
    /// Time within which the file must be submitted: at most 24h, for approvals 7d; the default is an hour less
    #[arg(long = "valid-for", value_name = "DURATION", value_parser = duration_ms, requires = "sign_only", help_heading = "Signing offline")]
    valid: Option<u64>,
    /// Use no network, and this machine's clock: the `cluster` of `pingward status`. Nodes then need their whole keys
    #[arg(long, value_name = "ID#GENESIS", value_parser = cluster_id, requires = "sign_only", help_heading = "Signing offline")]
    cluster: Option<ClusterId>,
}

fn cluster_id(text: &str) -> Result<ClusterId, &'static str> {
    kernel::base::text::trim_copied(text)
        .parse()
        .map_err(|_| "write the name, `#` and 32 hex digits, as in the `cluster` of `pingward status --output json`")
}

impl SignOptions {
    /// Whether the request goes to a file.
    pub const fn is_sign_only(&self) -> bool {
        self.sign_only.is_some()
    }

    /// Whether the command must not use the network.
    pub const fn is_offline(&self) -> bool {
        self.cluster.is_some()
    }

    /// Reads a key file. If the request goes to a file, `path` may also be a public key.
    pub fn signer(&self, path: &Path) -> Result<Signer, Failure> {
        match Signer::load(path)? {
            Signer::Public(key) if !self.is_sign_only() => Err(Failure::usage(
                format!("{key} is a public key, which cannot sign"),
                "name its key file, or add --sign-only FILE and sign that file on the machine with the key",
            )),
            signer @ (Signer::Key(_) | Signer::Public(_)) => Ok(signer),
        }
    }

    /// The cluster and its time: from `api`, or from `--cluster` and this machine's clock.
    pub fn context<'a>(&'a self, api: &'a ApiClient) -> BoxFuture<'a, Result<SigningContext, Failure>> {
        Box::pin(async move {
            match self.cluster.clone() {
                Some(cluster) => Ok(SigningContext { cluster, now_ms: system_time_ms(), may_repeat: false }),
                None => SigningContext::fetch(api).await,
            }
        })
    }

    /// Finds a node as [`resolve::node`](crate::options::resolve::node) does; offline, only by its whole key.
    pub(crate) async fn resolve(&self, api: &ApiClient, text: &str) -> Result<NodeId, Failure> {
        if !self.is_offline() {
            return crate::options::resolve::node(api, text).await;
        }
        NodeId::parse(text).map_err(|error| {
            Failure::usage(format!("`{text}`: {error}"), "with --cluster no name is looked up: give all 64 hex digits")
        })
    }

    /// When a request of this kind expires, ms since 1970.
    pub(crate) fn expires_ms(&self, signing: &SigningContext, kind: &PayloadKind) -> Result<u64, Failure> {
        if !self.is_sign_only() {
            return Ok(signing.expires_ms());
        }

        let is_approval = [APPROVAL_TYPE, APPROVERS_TYPE, CHANGE_APPROVAL_TYPE].contains(&kind.payload_type);
        let max_ms = if is_approval { APPROVAL_MS } else { SIGNED_EXPIRY_MS };
        match self.valid.unwrap_or(max_ms - CLOCK_MARGIN_MS) {
            valid_ms if valid_ms <= max_ms => Ok(signing.now_ms.saturating_add(valid_ms)),
            _ => Err(Failure::usage(
                format!("--valid-for: this request can be valid for at most {}", format_duration(max_ms)),
                "choose a shorter time, and prepare the request again if it expires",
            )),
        }
    }

    /// Builds a request from the payload that `payload` returns for an expiry, and signs it with the keys that are here.
    pub fn prepare<P: Payload>(
        &self,
        signing: &SigningContext,
        signers: &[Signer],
        payload: impl FnOnce(u64) -> P,
    ) -> Result<Request, Failure> {
        Request::new(&payload(self.expires_ms(signing, &P::KIND)?), signers)
    }

    /// Writes the requests to the file of `--sign-only`, and shows the next steps. Returns `false` without that option.
    pub fn write(&self, requests: &[Request], output: OutputOptions) -> Result<bool, Failure> {
        let Some(file) = &self.sign_only else { return Ok(false) };
        request::create_file(file, requests)?;
        output.explain(&sign::requests_text(requests))?;
        sign::show_next_step(file, requests, output).map(|()| true)
    }

    /// Signs and submits a request, and returns the answer. With `--sign-only` it writes the file and returns `None`.
    pub async fn send<P: Payload>(
        &self,
        api: &ApiClient,
        signing: &SigningContext,
        signers: &[Signer],
        output: OutputOptions,
        payload: impl Fn(u64) -> P,
    ) -> Result<Option<Value>, Failure> {
        if self.is_sign_only() {
            return self.write(&[self.prepare(signing, signers, payload)?], output).map(|_| None);
        }
        sign_and_submit(api, signing, signers, payload).await.map(Some)
    }
}

/// Signs and submits the payload that `payload` builds for an expiry. If the cluster has restarted the key's sequence, it
/// may ask for a later expiry.
pub(crate) async fn sign_and_submit<P: Payload>(
    api: &ApiClient,
    signing: &SigningContext,
    signers: &[Signer],
    payload: impl Fn(u64) -> P,
) -> Result<Value, Failure> {
    let submit = |request: Request| async move { request.send(api, None, signing.may_repeat).await };
    let answer = submit(Request::new(&payload(signing.expires_ms()), signers)?).await;
    let too_early = answer.as_ref().err().filter(|failure| failure.has_code(Code::ExpiresTooEarly));
    match too_early.and_then(|failure| failure.fact("earliest_ms")?.as_u64()) {
        Some(earliest_ms) => submit(Request::new(&payload(earliest_ms), signers)?).await,
        None => answer,
    }
}
