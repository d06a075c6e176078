//! `token`: creates, lists and revokes join tokens.

use std::net::IpAddr;
use std::sync::Once;
use std::time::Duration;

use api::directory::Directory;
use api::request::{IssuePermit, PermitRole, RevokePermit};
use api::view::{PermitView, Permits, Status};
use clap::{Args, Subcommand};
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::options::admin::AdminOptions;
use commands::options::duration::duration_ms;
use commands::options::values::role;
use commands::text::{Columns, field, note, short, time};
use config::text::format_utc;
use config::{PeerAddress, Role};
use http::Method;
use kernel::base::id::Digest;
use kernel::base::text::trim_copied;
use kernel::supers::permits::TrustedRole;
use net::joining::token::{JoinToken, new_secret};
use serde::de::IgnoredAny;
use serde_json::{Value, json};

const DEFAULT_VALID_MS: u64 = 24 * 3_600_000;
const ID_DIGITS: usize = 12;

/// Create, list or revoke the tokens for `pingward join`
#[derive(Debug, Subcommand)]
pub enum Token {
    Create(Create),
    /// List the tokens for supers and validators that have not expired
    List(AdminOptions),
    Revoke(Revoke),
}

/// Print a token with which a new node joins this cluster
///
/// A token for a super or a validator is a secret, admits one node, and expires. A token for followers only names the
/// cluster and its supers: you can publish it, and any number of nodes can use it.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward token create follower --config super-1/node.toml
  pingward token create validator --valid-for 7d --reason \"for the university\"")]
pub struct Create {
    /// The role of the new node: follower, validator, super or bootstrap
    #[arg(value_parser = role)]
    role: Role,
    /// How long a token for a super or a validator is valid; the default is 24h, the limit 30d
    #[arg(long, value_name = "DURATION", value_parser = duration_ms)]
    valid_for: Option<u64>,
    /// The reason, for the change log
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    #[command(flatten)]
    admin: AdminOptions,
}

/// Make a token invalid; a node that has joined with it stays
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward token revoke 3f2a91c07b5e --reason \"sent to the wrong person\"")]
pub struct Revoke {
    /// The token, or its id from `pingward token list`
    token: String,
    /// The reason, for the change log
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    #[command(flatten)]
    admin: AdminOptions,
}

impl Token {
    pub async fn run(self) -> Result<(), Failure> {
        match self {
            Self::Create(create) => create.run().await,
            Self::Revoke(revoke) => revoke.run().await,
            Self::List(admin) => admin.output.show(&admin.client()?.get("/v1/permits").await?, |answer: &Permits| {
                let mut columns = Columns::new(&["id", "role", "expires", "used by"]);
                for row in &answer.permits {
                    columns.row([id_of(&row.digest), field(&row.role), time(row.expires_ms), short(&row.used_by)]);
                }
                columns.text("no tokens; `pingward token create ROLE` creates one")
            }),
        }
    }
}

impl Create {
    async fn run(self) -> Result<(), Failure> {
        let (role, needs_permit) = (self.role, self.role.trusted().is_some());
        if !needs_permit && self.valid_for.is_some() {
            return Err(Failure::usage(
                format!("a {role} needs no permission, so its token does not expire"),
                "leave out --valid-for",
            ));
        }
        let api = if needs_permit { self.admin.client()? } else { self.admin.client_or_anonymous()? };
        let mut token = public_token(&api, role).await?;
        let mut id = None;
        if let Some(trusted) = role.trusted() {
            token.secret = new_secret().map_err(|error| Failure::plain(format!("cannot get random bytes: {error}")))?;
            let (digest, valid_ms) =
                (Digest::of(&token.secret).to_string(), self.valid_for.unwrap_or(DEFAULT_VALID_MS));
            let permit_role = match trusted {
                TrustedRole::Super => PermitRole::Super,
                TrustedRole::Validator => PermitRole::Validator,
            };
            let body = IssuePermit { digest: digest.clone(), role: permit_role, valid_ms, reason: self.reason };
            issue_permit(&api, &body).await?;
            let expires_ms = find_permit(&api, &digest).await?.expires_ms;
            note(&format!("this token admits one {role} until {}; keep it secret", format_utc(expires_ms)));
            (token.expires_ms, id) = (Some(expires_ms), Some(id_of(&digest)));
        }
        if token.supers.iter().all(is_local) {
            note(
                "warning: the token works only on this machine; for others, set listen.grpc and listen.advertise of the supers",
            );
        }
        note("on the new node, run: pingward join TOKEN");
        let answer =
            json!({ "token": token.to_string(), "role": role.name(), "id": id, "expires_ms": token.expires_ms });
        self.admin.output.print(&answer, |_| format!("{token}\n"))
    }
}

impl Revoke {
    async fn run(self) -> Result<(), Failure> {
        let api = self.admin.client()?;
        let named = self.token.parse::<JoinToken>().map_or(self.token, |token| Digest::of(&token.secret).to_string());
        let digest = find_permit(&api, &named).await?.digest;
        let body = RevokePermit { digest: digest.clone(), reason: self.reason };
        let message = |_: &IgnoredAny| format!("revoked the token {}", id_of(&digest));
        self.admin.send_change(&api, (Method::POST, "/v1/permits/revoke"), &body, message).await
    }
}

/// A token without a permit.
async fn public_token(api: &ApiClient, role: Role) -> Result<JoinToken, Failure> {
    let envelope = api.get("/v1/directory").await?.to_string();
    let token = Directory::open(envelope.as_bytes()).ok().and_then(|(directory, _)| {
        let (cluster, supers) = (directory.cluster.parse().ok()?, directory.super_addresses());
        Some(JoinToken { role, cluster, supers, secret: Vec::new(), expires_ms: None })
    });
    token.ok_or_else(|| {
        Failure::new("the node has no valid list of supers", "ask a super of the cluster").at(api.address())
    })
}

/// A new cluster learns in its first round that its supers support permits.
async fn issue_permit(api: &ApiClient, body: &IssuePermit) -> Result<Value, Failure> {
    let notice = Once::new();
    loop {
        let is_new = api.read::<Status>("/v1/status").await?.round < Some(2);
        match api.send(Method::POST, "/v1/permits", body).await {
            Err(failure) if is_new && failure.code.as_deref() == Some("unsupported") => {
                notice.call_once(|| note("waiting for the end of the cluster's first round"));
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            answer => return answer,
        }
    }
}

async fn find_permit(api: &ApiClient, digest: &str) -> Result<PermitView, Failure> {
    let answer: Permits = api.read("/v1/permits").await?;
    let permit = answer.permits.into_iter().find(|permit| id_of(&permit.digest) == id_of(digest));
    permit.ok_or_else(|| {
        Failure::new("there is no such token, or it has expired", "`pingward token list` shows the valid ones")
    })
}

fn id_of(digest: &str) -> String {
    trim_copied(digest).to_lowercase().trim_start_matches("sha256:").chars().take(ID_DIGITS).collect()
}

fn is_local(address: &PeerAddress) -> bool {
    address.host == "localhost" || address.host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback() || ip.is_unspecified())
}
