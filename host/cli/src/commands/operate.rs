//! Commands for an operator's decisions. Each decision needs the admin socket or the admin token, and is stored in the
//! change log with its reason.

use std::path::{Path, PathBuf};

use clap::Args;
use config;
use http::Method;
use kernel::base::limits::REASON_BYTES;
use kernel::base::text::trim_copied;
use serde_json::{Value, json};

use super::output::OutputOptions;
use super::resolve;
use crate::client::{ApiClient, DEFAULT_URL};
use crate::failure::Failure;
use crate::files::read_text;
use crate::text::{field, pluralize};

/// Maximum size of a token file; every token is shorter.
const TOKEN_BYTES: u64 = 4 << 10;

/// The options to reach a super as its operator.
#[derive(Clone, Debug, Args)]
pub struct AdminOptions {
    /// The node's config file, which locates its admin socket
    #[arg(long, value_name = "FILE", default_value = "node.toml")]
    config: PathBuf,
    /// Connect to --api with the token in this file; PINGWARD_TOKEN can hold the token itself
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    /// URL of the node's API, used with a token; the default is http://127.0.0.1:8080
    #[arg(long, value_name = "URL")]
    api: Option<String>,
    #[command(flatten)]
    pub(super) output: OutputOptions,
}

impl AdminOptions {
    /// Creates the options for a command whose `--config` is not the super's config file.
    pub(super) const fn new(
        config: PathBuf,
        token_file: Option<PathBuf>,
        api: Option<String>,
        output: OutputOptions,
    ) -> Self {
        Self { config, token_file, api, output }
    }

    /// The client for the operator. Options take precedence over the environment, and a token over the socket, because
    /// a token is only needed on another machine or for another user.
    pub(super) fn client(&self) -> Result<ApiClient, Failure> {
        let variable = std::env::var("PINGWARD_TOKEN").ok().filter(|token| !token.is_empty());
        self.client_with(variable)
    }

    /// The operator's client if there is a config file, a token file or PINGWARD_TOKEN; otherwise a client without a
    /// token.
    pub(super) fn client_or_anonymous(&self) -> Result<ApiClient, Failure> {
        let variable = std::env::var("PINGWARD_TOKEN").is_ok_and(|token| !token.is_empty());
        if self.token_file.is_some() || variable || self.config.exists() {
            self.client()
        } else {
            self.anonymous_client()
        }
    }

    /// A client without a token, for reads.
    pub(super) fn anonymous_client(&self) -> Result<ApiClient, Failure> {
        ApiClient::url(self.api.as_deref().unwrap_or(DEFAULT_URL))
    }

    fn client_with(&self, variable: Option<String>) -> Result<ApiClient, Failure> {
        let over_tcp =
            |token: String| Ok(ApiClient::url(self.api.as_deref().unwrap_or(DEFAULT_URL))?.with_token(token));
        if let Some(file) = &self.token_file {
            return over_tcp(read_token(file)?);
        }
        if let Some(token) = variable {
            return over_tcp(
                check_token(&token)
                    .map_err(|message| Failure::usage(format!("PINGWARD_TOKEN {message}"), TOKEN_HINT))?,
            );
        }
        if !self.config.exists() {
            let message = format!(
                "{} does not exist, and there is no token: this command needs one of them",
                self.config.display()
            );
            return Err(Failure::usage(
                message,
                "name the super's config with --config FILE, or use --api URL with --token-file FILE or PINGWARD_TOKEN",
            ));
        }
        let config = config::load(&self.config, &config::environment())?;
        match self.api {
            // Use the token in the config's data folder, with the address in --api.
            Some(_) => over_tcp(read_token(&config.data_dir.join("admin.token"))?),
            None => Ok(ApiClient::socket(&config.data_dir.join("admin.sock"))),
        }
    }

    /// Sends a decision and prints its result.
    pub(super) async fn send_change(
        &self,
        api: &ApiClient,
        (method, route): (Method, &str),
        body: &Value,
        message: impl FnOnce(&Value) -> String,
    ) -> Result<(), Failure> {
        let answer = api.send(method, route, body).await?;
        self.output.print(&answer, |answer| format!("{}\n", message(answer)))
    }
}

const TOKEN_HINT: &str = "use the content of data_dir/admin.token of the super";

fn read_token(file: &Path) -> Result<String, Failure> {
    let text = read_text(file, "the token", TOKEN_BYTES, TOKEN_HINT)?;
    check_token(&text)
        .map_err(|message| Failure::new(format!("the token {message}"), TOKEN_HINT).at(file.display().to_string()))
}

fn check_token(text: &str) -> Result<String, &'static str> {
    let token = trim_copied(text);
    match token {
        "" => Err("is empty"),
        _ if !token.bytes().all(|b| b.is_ascii_graphic()) => Err("has invalid characters"),
        _ => Ok(token.into()),
    }
}

pub(super) fn reason(text: &str) -> Result<String, String> {
    match text.trim() {
        "" => Err("give a short reason: it is stored in the change log".into()),
        text if text.len() > REASON_BYTES => Err(format!("use at most {REASON_BYTES} bytes")),
        text if text.chars().any(char::is_control) => Err("use one line of plain text".into()),
        text => Ok(text.into()),
    }
}

/// Accept that missing nodes are really gone
///
/// When many nodes stop answering at once, the round is suspect and no node gets a strike, because the supers or their
/// network probably caused the problem. This command confirms the loss. The nodes that were up in the last round become
/// the new baseline.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward rounds accept --reason \"the rack is gone for good\"")]
pub struct AcceptRound {
    /// Reason, stored in the change log
    #[arg(long, value_parser = reason, default_value = "accepted by hand")]
    reason: String,
    #[command(flatten)]
    admin: AdminOptions,
}

impl AcceptRound {
    pub async fn run(self) -> Result<(), Failure> {
        let body = json!({ "reason": self.reason });
        let message = |answer: &Value| {
            let up = pluralize(&field(answer, "up"), "member", "members");
            format!("accepted: the new baseline is the {up} that answered in round {}", field(answer, "round"))
        };
        self.admin.send_change(&self.admin.client()?, (Method::POST, "/v1/rounds/accept"), &body, message).await
    }
}

/// Ban a node
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward bans add follower-3 --rounds 60 --reason \"asked to leave\"")]
pub struct BanAdd {
    /// The node's key, at least 8 digits of it, or its name
    node: String,
    /// Length of the ban in rounds
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    rounds: u64,
    /// Reason, also shown to the node
    #[arg(long, value_parser = reason)]
    reason: String,
    #[command(flatten)]
    admin: AdminOptions,
}

impl BanAdd {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.admin.client()?;
        let node = resolve::node(&api, &self.node).await?;
        let body = json!({ "node": node.to_string(), "rounds": self.rounds, "reason": self.reason });
        let message = |answer: &Value| format!("banned {node} through round {}", field(answer, "until_round"));
        self.admin.send_change(&api, (Method::POST, "/v1/bans"), &body, message).await
    }
}

/// Lift a node's ban, or all bans and suspensions of a policy since a round
///
/// The nodes return to good standing, and their strikes and ban policy memory are cleared. Banned nodes return when
/// they next connect to a super.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward bans lift follower-3 --reason \"back in order\"
  pingward bans lift --policy sha256:... --since 120 --reason \"the policy was wrong\"")]
pub struct BanLift {
    /// The node's key, at least 8 digits of it, or its name
    #[arg(required_unless_present = "policy", conflicts_with = "policy")]
    node: Option<String>,
    /// Lift the decisions of this policy: its digest, at least 8 digits of it, or its name
    #[arg(long, value_name = "DIGEST", requires = "since")]
    policy: Option<String>,
    /// Lift decisions from this round on
    #[arg(long, value_name = "ROUND", requires = "policy")]
    since: Option<u64>,
    /// Reason, stored in the change log
    #[arg(long, value_parser = reason)]
    reason: String,
    #[command(flatten)]
    admin: AdminOptions,
}

impl BanLift {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.admin.client()?;
        let body = match (&self.node, &self.policy) {
            (Some(node), _) => {
                let node = resolve::node(&api, node).await?;
                json!({ "node": node.to_string(), "reason": self.reason })
            }
            (None, policy) => {
                let policy = resolve::policy(&api, policy.as_deref().unwrap_or_default()).await?;
                json!({ "policy": policy, "since": self.since, "reason": self.reason })
            }
        };
        let message = |answer: &Value| {
            let members = pluralize(&field(answer, "changed"), "member", "members");
            // If a guardrail only held a policy's ban, lifting the ban does not change the member's standing.
            match &self.policy {
                Some(_) => format!("lifted this policy's suspensions and bans: {members}"),
                None => format!("lifted: good standing for {members}"),
            }
        };
        self.admin.send_change(&api, (Method::POST, "/v1/bans/lift"), &body, message).await
    }
}

/// Set a node's class, a number that policies can use
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward nodes set follower-1 --class 2 --reason \"new hardware\"")]
pub struct SetClass {
    /// The node's key, at least 8 digits of it, or its name
    node: String,
    /// The new class
    #[arg(long, value_name = "N")]
    class: u32,
    /// Reason, stored in the change log
    #[arg(long, value_parser = reason, default_value = "set by hand")]
    reason: String,
    #[command(flatten)]
    admin: AdminOptions,
}

impl SetClass {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.admin.client()?;
        let node = resolve::node(&api, &self.node).await?;
        let body = json!({ "class": self.class, "reason": self.reason });
        let message = |_: &Value| format!("{node} has class {}", self.class);
        self.admin.send_change(&api, (Method::PUT, &format!("/v1/nodes/{node}/class")), &body, message).await
    }
}

/// Apply the suspensions and bans that are paused in a slot
///
/// When a policy suspends or bans more nodes than the guardrails allow over time, its further suspensions and bans are
/// paused. This command confirms that the policy is right. To reject them, use `pingward policy rollback`.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward policy accept ban --reason \"they are really gone\"")]
pub struct AcceptPolicy {
    /// The policy's slot
    #[arg(value_parser = slot)]
    slot: kernel::policies::decide::Slot,
    /// Reason, stored in the change log
    #[arg(long, value_parser = reason, default_value = "accepted by hand")]
    reason: String,
    #[command(flatten)]
    admin: AdminOptions,
}

impl AcceptPolicy {
    pub async fn run(self) -> Result<(), Failure> {
        let body = json!({ "reason": self.reason });
        let route = format!("/v1/policies/{}/accept", self.slot);
        let message =
            |_: &Value| format!("accepted: the {} policy's decisions apply from the next settlement", self.slot);
        self.admin.send_change(&self.admin.client()?, (Method::POST, &route), &body, message).await
    }
}

/// Return to the previous policy of a slot
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward policy rollback ban --reason \"it bans every node\"")]
pub struct Rollback {
    /// The policy's slot
    #[arg(value_parser = slot)]
    slot: kernel::policies::decide::Slot,
    /// Reason, stored in the change log
    #[arg(long, value_parser = reason, default_value = "rolled back by hand")]
    reason: String,
    #[command(flatten)]
    admin: AdminOptions,
}

impl Rollback {
    pub async fn run(self) -> Result<(), Failure> {
        let body = json!({ "reason": self.reason });
        let route = format!("/v1/policies/{}/rollback", self.slot);
        let message = |answer: &Value| {
            let empty = answer.get("memory_empty").and_then(Value::as_u64).unwrap_or_default();
            let members = pluralize(&empty, "member", "members");
            let memory = if empty == 0 { String::new() } else { format!("; its memory starts empty for {members}") };
            format!("the previous {} policy decides from round {} on{memory}", self.slot, field(answer, "round"))
        };
        self.admin.send_change(&self.admin.client()?, (Method::POST, &route), &body, message).await
    }
}

/// Parses a slot's name on the command line.
pub fn slot(text: &str) -> Result<kernel::policies::decide::Slot, String> {
    text.parse().map_err(|error: kernel::policies::decide::UnknownSlot| error.to_string())
}

/// Rejects the signing slot for commands about rounds: its policy runs when records arrive.
pub fn require_round_slot(slot: kernel::policies::decide::Slot) -> Result<(), Failure> {
    if kernel::policies::decide::Slot::OF_ROUNDS.contains(&slot) {
        return Ok(());
    }
    Err(Failure::usage(
        format!(
            "a {slot} policy decides no rounds: it runs on validators when records arrive, and has no rounds to replay"
        ),
        "try it on the stored records with `pingward policy backtest`, or on your own with `pingward policy test`",
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn admin(dir: &Path) -> AdminOptions {
        let output = OutputOptions { output: super::super::output::Format::Table };
        AdminOptions { config: dir.join("node.toml"), token_file: None, api: None, output }
    }

    #[test]
    fn the_operators_client_uses_token_file_variable_or_config() {
        let dir = tempfile::tempdir().unwrap();
        let none = admin(dir.path()).client_with(None).unwrap_err();
        assert!(none.is_usage_error && none.to_string().contains("--token-file"), "{none}");
        let by_variable = admin(dir.path()).client_with(Some("secret".into())).unwrap();
        assert_eq!(by_variable.address(), DEFAULT_URL);
        std::fs::write(dir.path().join("t"), " secret\n").unwrap();
        let with_file = AdminOptions {
            token_file: Some(dir.path().join("t")),
            api: Some("127.0.0.1:9".into()),
            ..admin(dir.path())
        };
        assert_eq!(with_file.client_with(None).unwrap().address(), "http://127.0.0.1:9");
        std::fs::write(dir.path().join("node.toml"), "[node]\nrole = \"super\"\ndata_dir = \"d\"\n").unwrap();
        let by_config = admin(dir.path()).client_with(None).unwrap();
        assert_eq!(by_config.address(), dir.path().join("d/admin.sock").display().to_string());
    }

    #[test]
    fn an_invalid_token_is_reported_with_its_file() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("t");
        assert!(read_token(&file).unwrap_err().message.starts_with("the token cannot be read"));
        for (text, message) in [("", "the token is empty"), ("a b", "the token has invalid characters")] {
            std::fs::write(&file, text).unwrap();
            let failure = read_token(&file).unwrap_err();
            assert_eq!((failure.message.as_str(), failure.location), (message, Some(file.display().to_string())));
        }
    }

    #[test]
    fn a_reason_is_one_short_line() {
        assert_eq!(reason(" gone "), Ok("gone".into()));
        for wrong in ["", "  ", "a\nb", &"x".repeat(REASON_BYTES + 1)] {
            assert!(reason(wrong).is_err(), "{wrong:?}");
        }
    }
}
