//! `token`: creates, lists and revokes join tokens, including invitations for followers.

use std::net::IpAddr;

use api::access::{IssuePermit, PermitRole, PermitView, Permits, RevokePermit};
use api::change::Changed;
use api::directory::Directory;
use api::op;
use api::text::format_utc;
use clap::{Args, Subcommand};
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::duration::duration_ms;
use commands::options::terms::TermsOptions;
use commands::options::values::{optional_reason, role};
use commands::text::{Columns, check_output_keeps_token, field, note, pluralize, short, time};
use config::{PeerAddress, Role};
use kernel::Digest;
use kernel::base::limits::INVITATION_USES;
use kernel::base::text::trim_copied;
use kernel::model::access::TrustedRole;
use net::joining::token::{JoinToken, new_secret};
use serde_json::json;

use crate::members::keys::terms_list;

const DEFAULT_VALID_MS: u64 = 24 * 3_600_000;
const ID_DIGITS: usize = 12;

/// Create, list or revoke the tokens for `pingward join`
#[derive(Debug, Subcommand)]
pub enum Token {
    Create(Box<Create>),
    /// List the invitations, and the tokens for supers and validators, that have not expired
    List(ConnectionOptions),
    Revoke(Revoke),
}

/// Print a token with which a new node joins this cluster
///
/// A token for a super or a validator is a secret, admits one node, and expires.
///
/// A token for followers is an invitation: a secret that admits one follower, or as many as --uses says, and expires.
/// If its followers need no invitation, the token only names the cluster and its supers, and any number of nodes can use
/// it. That is so in an open network, and by default while all supers are on loopback.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward token create follower --config super-1/node.toml
  pingward token create follower --uses 12 --class 2 --valid-for 7d --reason \"for the library\"
  pingward token create validator --valid-for 7d --reason \"for the university\"")]
pub struct Create {
    /// The role of the new node: follower, validator, super or bootstrap
    #[arg(value_parser = role)]
    role: Role,
    /// Number of followers that the invitation admits; the default is 1
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(INVITATION_USES)))]
    uses: Option<u32>,
    #[command(flatten)]
    terms: TermsOptions,
    /// How long a secret token is valid; the default is 24h, the limit 30d
    #[arg(long, value_name = "DURATION", value_parser = duration_ms)]
    valid_for: Option<u64>,
    /// Reason for the change log; only operators can read it
    #[arg(long, value_name = "TEXT", default_value = "", value_parser = optional_reason)]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

/// Make a token or an invitation invalid; nodes that have joined with it stay
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward token revoke 3f2a91c07b5e --reason \"sent to the wrong person\"")]
pub struct Revoke {
    /// The token, or its id from `pingward token list`
    token: String,
    /// Reason for the change log; only operators can read it
    #[arg(long, value_name = "TEXT", default_value = "", value_parser = optional_reason)]
    reason: String,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Token {
    pub async fn run(self) -> Result<(), Failure> {
        match self {
            Self::Create(create) => create.run().await,
            Self::Revoke(revoke) => revoke.run().await,
            Self::List(connection) => {
                connection.output.show(&connection.operator_api()?.get(op::Permits).await?, list_text)
            }
        }
    }
}

impl Create {
    async fn run(self) -> Result<(), Failure> {
        let Self { role, uses, terms, valid_for, reason, connection } = self;
        let invites = uses.is_some() || terms != TermsOptions::default();
        if invites && role != Role::Follower {
            let message = format!("--uses, --class, --owner and --endpoint are for followers, not for a {role}");
            return Err(Failure::usage(message, "leave them out"));
        }
        if terms.endpoint.is_some() && uses > Some(1) {
            let hint = "leave out --uses, and create an invitation for each endpoint";
            return Err(Failure::usage("an endpoint belongs to one node", hint));
        }

        check_output_keeps_token()?;
        let is_closed = role == Role::Follower && needs_invitation(&connection.node_api_with_any_rights()?).await?;
        let permit_role = match role.trusted() {
            Some(TrustedRole::Super) => Some(PermitRole::Super),
            Some(TrustedRole::Validator) => Some(PermitRole::Validator),
            Some(TrustedRole::Follower) | None if invites || is_closed => Some(PermitRole::Follower),
            Some(TrustedRole::Follower) | None => None,
        };
        if permit_role.is_none() && valid_for.is_some() {
            let invitation = if role == Role::Follower { ", or add --uses N for an invitation" } else { "" };
            return Err(Failure::usage(
                format!("a {role} needs no permission, so its token does not expire"),
                format!("leave out --valid-for{invitation}"),
            ));
        }

        let api = if permit_role.is_some() { connection.operator_api() } else { connection.node_api_with_any_rights() };
        let api = api.map_err(|failure| {
            let cause = if is_closed { "this network is closed, so only an operator can invite: " } else { "" };
            Failure { message: format!("{cause}{}", failure.message), ..failure }
        })?;
        let mut token = public_token(&api, role).await?;

        let mut permit = None;
        if let Some(permit_role) = permit_role {
            token.secret = new_secret().map_err(|error| Failure::plain(format!("cannot get random bytes: {error}")))?;
            let TermsOptions { class, owner, endpoint, server_name, publicity } = terms;
            let digest = Digest::of(&token.secret).to_string();
            let valid_ms = valid_for.unwrap_or(DEFAULT_VALID_MS);
            let body = IssuePermit {
                digest: digest.into(),
                role: permit_role,
                valid_ms,
                uses,
                class,
                owner: owner.map(Into::into),
                endpoint,
                server_name,
                declare_public: publicity.declare_public,
                reason,
            };
            api.send(op::IssuePermit, &body).await?;

            let issued = permit.insert(find_permit(&api, &body.digest).await?);
            note(&issued_text(issued));
            token.expires_ms = Some(issued.expires_ms);
        }

        if token.supers.iter().all(is_local) {
            note(
                "warning: the token works only on this machine; for others, set listen.grpc, listen.rest and listen.advertise of the supers",
            );
        } else if invites && !is_closed {
            note(
                "this network is open, so others can join too; `pingward cluster set cluster.admission invited` closes it",
            );
        }
        note("on the new node, run: pingward join TOKEN");

        let answer = json!({
            "token": token.to_string(), "role": role.name(), "expires_ms": token.expires_ms,
            "id": permit.as_ref().map(|permit| id_of(&permit.digest)), "uses": permit.and_then(|permit| permit.uses),
        });
        connection.output.print_new_key(&answer, |_| format!("{token}\n"))
    }
}

impl Revoke {
    async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let named = match self.token.parse::<JoinToken>() {
            Ok(token) if token.secret.is_empty() => {
                let hint = "to admit only invited followers, run `pingward cluster set cluster.admission invited`";
                return Err(Failure::new("this token is public and grants nothing, so it cannot be revoked", hint));
            }
            Ok(token) => Digest::of(&token.secret).to_string(),
            Err(_) => self.token,
        };

        let digest = find_permit(&api, &named).await?.digest;
        self.confirm.ask(&format!("Revoke the token {}? This cannot be undone.", id_of(&digest)))?;

        let body = RevokePermit { digest: digest.as_str().into(), reason: self.reason };
        let message = |_: &Changed| format!("revoked the token {}", id_of(&digest));
        self.connection.send_change(&api, op::RevokePermit, &body, message).await
    }
}

/// Whether a follower that dials the supers' addresses is refused without an invitation.
async fn needs_invitation(api: &ApiClient) -> Result<bool, Failure> {
    let directory = read_directory(api).await?;
    let is_on_loopback = directory.super_addresses().iter().all(PeerAddress::is_loopback);
    Ok(match api.read(op::Status).await?.group {
        Some(group) => group.closed && !(is_on_loopback && group.admits_loopback),
        None => directory.closed && !is_on_loopback,
    })
}

fn issued_text(permit: &PermitView) -> String {
    let nodes = match permit.uses {
        None | Some(1) => format!("one {}", field(&permit.role)),
        Some(uses) => pluralize(&uses, "follower", "followers"),
    };
    let terms = terms_list(&permit.terms);
    let terms = if terms.is_empty() { String::new() } else { format!(", with {}", field(&terms)) };
    format!("this token admits {nodes} until {}{terms}; keep it secret", format_utc(permit.expires_ms))
}

fn list_text(answer: &Permits) -> String {
    let mut columns = Columns::new(&["id", "role", "expires", "used by", "uses", "terms"]);
    for PermitView { digest, role, expires_ms, used_by, uses, used, terms, .. } in &answer.permits {
        let uses = format!("{} of {}", used.unwrap_or(used_by.is_some().into()), uses.unwrap_or(1));
        columns.row([id_of(digest), field(role), time(*expires_ms), short(used_by), uses, field(&terms_list(terms))]);
    }
    columns.text("no tokens; `pingward token create ROLE` creates one")
}

/// A token without a permit.
async fn public_token(api: &ApiClient, role: Role) -> Result<JoinToken, Failure> {
    let directory = read_directory(api).await?;
    let cluster = directory.cluster.parse().map_err(|_| no_directory(api))?;
    Ok(JoinToken { role, cluster, supers: directory.super_addresses(), secret: Vec::new(), expires_ms: None })
}

async fn read_directory(api: &ApiClient) -> Result<Directory, Failure> {
    let envelope = api.get(op::Directory).await?.to_string();
    trust::open_directory(envelope.as_bytes()).map(|(directory, _)| directory).map_err(|_| no_directory(api))
}

fn no_directory(api: &ApiClient) -> Failure {
    Failure::new("the node has no valid list of supers", "ask a super of the cluster").at(api.address())
}

async fn find_permit(api: &ApiClient, digest: &str) -> Result<PermitView, Failure> {
    let answer: Permits = api.read(op::Permits).await?;
    let permit = answer.permits.into_iter().find(|permit| id_of(&permit.digest) == id_of(digest));
    permit.ok_or_else(|| {
        Failure::new("there is no such token, or it has expired", "`pingward token list` shows the valid ones")
    })
}

fn id_of(digest: &str) -> String {
    trim_copied(digest).to_lowercase().trim_start_matches("sha256:").chars().take(ID_DIGITS).collect()
}

/// Whether no other machine can use the address.
fn is_local(address: &PeerAddress) -> bool {
    address.is_loopback() || address.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use api::members::TermsView;

    use super::*;
    use crate::testing::{KEY, check};

    fn permits() -> Vec<PermitView> {
        let validator = PermitView { digest: KEY.into(), role: TrustedRole::Validator.into(), ..PermitView::default() };
        let terms = TermsView { class: Some(2), owner: Some("ee".into()), ..TermsView::default() };
        let role = TrustedRole::Follower.into();
        let used_by = Some(KEY.into());
        vec![PermitView { role, used_by, uses: Some(12), used: Some(3), terms, ..validator.clone() }, validator]
    }

    #[test]
    fn the_list_shows_the_uses_and_terms_of_invitations() {
        check(
            &list_text(&Permits { permits: permits() }),
            "
id            role       expires               used by   uses     terms
8a88e3dd7409  follower   1970-01-01 00:00:00Z  8a88e3dd  3 of 12  class 2, owner ee
8a88e3dd7409  validator  1970-01-01 00:00:00Z  -         0 of 1   -
",
        );
    }

    #[test]
    fn a_new_token_says_whom_it_admits() {
        assert_eq!(
            permits().iter().map(issued_text).collect::<Vec<_>>(),
            [
                "this token admits 12 followers until 1970-01-01 00:00:00Z, with class 2, owner ee; keep it secret",
                "this token admits one validator until 1970-01-01 00:00:00Z; keep it secret"
            ]
        );
    }
}
