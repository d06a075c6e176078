//! `operators`: adds, lists and revokes named operators.

use api::access::{AddOperator, OperatorView, WhoAmI};
use api::change::{Changed, Reason};
use api::op;
use api::problem::Code;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use commands::client::{ApiClient, decode, is_outcome_unknown};
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::duration::duration_ms;
use commands::options::output::Format;
use commands::options::values::reason;
use commands::text::{
    Columns, NONE, check_output_keeps_token, field, format_duration, format_utc, note, pairs, pluralize, print_new_key,
    time,
};
use kernel::base::text::trim_copied;
use kernel::model::access::OperatorRole;
use kernel::rules::access::operators::Validity;
use kernel::{Digest, is_name};
use rest::access::generate_token;
use serde_json::{Value, json};

/// A token that ends less than this before the requested time was not shortened, because the supers' clocks differ.
const CLOCK_MARGIN_MS: u64 = 10_000;

/// Give people and programs tokens with a name and a role
#[derive(Debug, Subcommand)]
pub enum Operators {
    Add(Add),
    /// List the named operators, also those whose tokens have expired
    List(ConnectionOptions),
    Revoke(Revoke),
    /// Show the name and the role of your token
    Whoami(ConnectionOptions),
}

impl Operators {
    pub async fn run(self) -> Result<(), Failure> {
        match self {
            Self::Add(add) => add.run().await,
            Self::List(connection) => {
                connection.output.show(&connection.operator_api()?.get(op::Operators).await?, list_text)
            }
            Self::Revoke(revoke) => revoke.run().await,
            Self::Whoami(connection) => {
                connection.output.show(&connection.node_api_with_any_rights()?.get(op::WhoAmI).await?, whoami_text)
            }
        }
    }
}

/// Add an operator, and print the token once
///
/// The token is valid on all supers, which store only its digest. The change log names the operator of each change.
/// If a named token adds it, it ends with that token. So add lasting ones on a super's machine, with --config.
///
/// An auditor reads everything, including backups and addresses. An operator also handles bans, objections, classes
/// and invitations. An admin does the rest.
///
/// An admin who gives their own name and role renews their token. The old one ends at once, and the new one is valid for
/// at most as long a time.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  (umask 077; pingward operators add alice --role admin > alice.new && mv alice.new alice.token)
  pingward operators add contractor --role auditor --valid-for 30d --reason \"yearly audit\"")]
pub struct Add {
    /// The name for the change log: at most 32 characters of a-z, 0-9 and -
    #[arg(value_parser = holder_name)]
    name: String,
    /// What the operator may do
    #[arg(long, value_parser = role())]
    role: OperatorRole,
    /// How long the token is valid; the default is until it is revoked
    #[arg(long = "valid-for", value_name = "DURATION", value_parser = duration_ms)]
    valid: Option<u64>,
    /// Reason for the change log; only operators can read it
    #[arg(long, value_parser = reason, default_value = "added by hand")]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Add {
    async fn run(self) -> Result<(), Failure> {
        let Self { name, role, valid, reason, connection } = self;
        let api = connection.operator_api()?;
        check_output_keeps_token()?;

        let is_renewal = is_own_name(&api, &name).await?;

        let token = generate_token().map_err(|error| Failure::plain(error.to_string()))?;
        let digest = Digest::of(token.as_bytes()).to_string();
        let body = AddOperator { name, role: role.into(), digest: digest.into(), valid_ms: valid, reason };
        if is_renewal {
            return renew(&api, &body, &token, connection.output.output).await;
        }

        let answer = api.send(op::AddOperator, &body).await?;
        note(&added_text(&decode(&answer)?));
        let hint = "the token is lost; on a super's machine, revoke the name and add it again, with --config";
        let printed = connection.output.print_new_key(&with_token(answer, &token), |_| format!("{token}\n"));
        printed.map_err(|failure| Failure { hint: Some(hint.into()), ..failure })
    }
}

/// Prints the new token before the request that ends the old one, so that a lost output locks nobody out.
async fn renew(api: &ApiClient, body: &AddOperator, token: &str, format: Format) -> Result<(), Failure> {
    let now_ms = api.read(op::Status).await?.time_ms;
    let text = match format {
        Format::Table => format!("{token}\n"),
        Format::Json => format!("{:#}\n", with_token(json!(preview_renewal(api, body, now_ms).await?), token)),
    };
    print_new_key(&text).map_err(|failure| Failure {
        message: format!("{}, so your token was not renewed", failure.message),
        ..failure
    })?;

    let answer = api.send(op::AddOperator, body).await.map_err(renewal_failure)?;
    let renewed = decode(&answer)?;
    note(&added_text(&renewed));
    note("your old token is no longer valid");
    if let Some(warning) = shortening_warning(&renewed, body.valid_ms, now_ms.unwrap_or(renewed.added_ms)) {
        note(&warning);
    }
    Ok(())
}

/// `None` if the token is valid for as long as `--valid-for` has asked.
fn shortening_warning(renewed: &OperatorView, asked_ms: Option<u64>, now_ms: u64) -> Option<String> {
    let (asked_ms, expires_ms) = asked_ms.zip(renewed.expires_ms)?;
    (expires_ms.saturating_add(CLOCK_MARGIN_MS) < now_ms.saturating_add(asked_ms)).then(|| {
        format!(
            "warning: --valid-for {} was shortened, because a renewal cannot exceed the old token's lifetime, or outlast \
             the token that added it. For a longer time, revoke and add the name on a super's machine, with --config",
            format_duration(asked_ms)
        )
    })
}

/// The answer that a renewal would get at this moment, by the super's clock.
async fn preview_renewal(api: &ApiClient, body: &AddOperator, now_ms: Option<u64>) -> Result<OperatorView, Failure> {
    let all = api.read(op::Operators).await?.operators;
    let now_ms =
        now_ms.ok_or_else(|| Failure::plain("the super does not tell its time, so your token was not renewed"))?;

    let find = |name: &String| all.iter().find(|operator| operator.name == *name);
    let old = find(&body.name).ok_or_else(|| Failure::plain("your token has been revoked, so it was not renewed"))?;
    let latest_ms = old.creator.as_ref().and_then(find).and_then(|creator| creator.expires_ms);

    let validity = Validity { added_ms: old.added_ms, expires_ms: old.expires_ms };
    let Validity { added_ms, expires_ms } = validity.renewed(now_ms, body.valid_ms, latest_ms);
    Ok(OperatorView { added_ms, expires_ms, ..old.clone() })
}

fn with_token(mut operator: Value, token: &str) -> Value {
    if let Some(fields) = operator.as_object_mut() {
        fields.insert("token".into(), token.into());
    }
    operator
}

async fn is_own_name(api: &ApiClient, name: &str) -> Result<bool, Failure> {
    let client: WhoAmI = api.read_part(op::WhoAmI).await?;
    Ok(client.name.as_deref() == Some(name))
}

/// Says which of the two tokens is valid, and adds advice that locks nobody out.
fn renewal_failure(mut failure: Failure) -> Failure {
    // After a lost answer, the repeated request still has the old token.
    if is_outcome_unknown(&failure) || failure.has_code(Code::BadToken) {
        let hint = "the renewal may have been applied. Keep both tokens, and do not repeat the command before \
                    `pingward operators whoami --token-file FILE` has shown which one works";
        return Failure { hint: Some(hint.into()), ..failure };
    }

    if failure.has_code(Code::OperatorExists) {
        let hint =
            "a renewal keeps the role. For another one, revoke and add the name on a super's machine, with --config";
        failure.hint = Some(hint.into());
    }
    Failure { message: format!("the printed token is not valid, so keep your old one: {}", failure.message), ..failure }
}

/// Make an operator's token invalid on all supers
///
/// The operators and the join tokens for supers and validators that it has created end too, and so on. The operator's
/// changes and invitations stay.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward operators revoke alice --reason \"left the team\"")]
pub struct Revoke {
    /// The operator's name
    #[arg(value_parser = holder_name)]
    name: String,
    /// Reason for the change log; only operators can read it
    #[arg(long, value_parser = reason, default_value = "revoked by hand")]
    reason: String,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Revoke {
    async fn run(self) -> Result<(), Failure> {
        let Self { name, reason, confirm, connection } = self;
        let api = connection.operator_api()?;
        let operators: api::access::Operators = api.read(op::Operators).await?;
        let warning = if is_own_name(&api, &name).await? {
            "This is your own token, so you will be locked out; `pingward operators add` renews it without a revocation. "
        } else {
            ""
        };
        confirm.ask(&format!("{warning}{}", revocation_question(&name, &operators.operators)))?;

        let message = |answer: &Changed| match answer.changed.saturating_sub(1) {
            0 => format!("revoked the token of {name}"),
            others => format!(
                "revoked the token of {name}, and {} that it had created; `pingward changes` names them to an operator",
                pluralize(&others, "operator", "operators")
            ),
        };
        let call = op::RevokeOperator(name.clone());
        connection.send_change(&api, call, &Reason { reason }, message).await
    }
}

/// Names all operators whose tokens end with that of `name`: those that it has added, those that they have added, and so on.
fn revocation_question(name: &str, operators: &[OperatorView]) -> String {
    let mut ending = vec![name];
    while let Some(next) = operators.iter().find(|operator| {
        let is_added_by_one = operator.creator.as_deref().is_some_and(|creator| ending.contains(&creator));
        is_added_by_one && !ending.contains(&operator.name.as_str())
    }) {
        ending.push(&next.name);
    }

    let others = ending.split_off(1).join(", ");
    let others = if others.is_empty() { others } else { format!(", and with it those of {others}") };
    format!(
        "Revoke the token of {name}{others}? Their join tokens for supers and validators end too. This cannot be undone."
    )
}

/// Parses the name of an operator or an approver.
pub fn holder_name(text: &str) -> Result<String, &'static str> {
    let name = trim_copied(text);
    if is_name(name) { Ok(name.into()) } else { Err("a name has 1 to 32 characters of a-z, 0-9 and -") }
}

fn role() -> impl TypedValueParser<Value = OperatorRole> {
    let find = |name: String| OperatorRole::parse(&name).ok_or("no such role");
    PossibleValuesParser::new(OperatorRole::ALL.map(OperatorRole::name)).try_map(find)
}

fn added_text(operator: &OperatorView) -> String {
    let end = operator.expires_ms.map_or_else(|| "it is revoked".into(), format_utc);
    let creator = operator.creator.as_ref().map(|name| format!(", and ends with the token of {}", field(name)));
    let end = end + &creator.unwrap_or_default();

    format!(
        "added {} with the role {}; the token is valid on all supers until {end}\n\
         keep it secret, and save it now: it cannot be shown again\n\
         to use it, add `--api URL --token-file FILE` to a command, set PINGWARD_TOKEN, or enter it in the console",
        field(&operator.name),
        field(&operator.role)
    )
}

fn expiry_text(expires_ms: Option<u64>) -> String {
    expires_ms.map_or_else(|| "never".into(), format_utc)
}

fn list_text(answer: &api::access::Operators) -> String {
    let mut columns = Columns::new(&["name", "role", "added", "expires", "valid", "added by"]);
    for OperatorView { name, role, added_ms, expires_ms, expired, creator } in &answer.operators {
        columns.row([
            field(name),
            field(role),
            time(*added_ms),
            expiry_text(*expires_ms),
            field(&!expired),
            field(creator),
        ]);
    }
    columns.text("no named operators; `pingward operators add NAME --role ROLE` adds one")
}

fn whoami_text(client: &WhoAmI) -> String {
    let Some(role) = &client.role else {
        return "you sent no token of an operator, so you have no role; use --token-file FILE or PINGWARD_TOKEN\n"
            .into();
    };
    let name = client.name.clone().unwrap_or_else(|| format!("{NONE} (the node's admin socket or admin token)"));
    pairs(&[("name", name), ("role", field(role)), ("expires", expiry_text(client.expires_ms))])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::check;

    fn operator(name: &str, expires_ms: Option<u64>) -> OperatorView {
        OperatorView {
            name: name.into(),
            role: OperatorRole::Auditor.into(),
            added_ms: 0,
            expires_ms,
            expired: expires_ms.is_some(),
            creator: None,
        }
    }

    #[test]
    fn the_list_shows_which_tokens_have_expired() {
        let operators = vec![operator("alice", None), operator("bob", Some(60_000))];
        check(
            &list_text(&api::access::Operators { operators }),
            "
name   role     added                 expires               valid  added by
alice  auditor  1970-01-01 00:00:00Z  never                 yes    -
bob    auditor  1970-01-01 00:00:00Z  1970-01-01 00:01:00Z  no     -
",
        );
    }

    #[test]
    fn the_question_of_a_revocation_names_the_tokens_that_end_too() {
        let added = |name, creator: &str| OperatorView { creator: Some(creator.into()), ..operator(name, None) };
        let all = [operator("alice", None), added("bob", "carol"), added("carol", "alice"), operator("dave", None)];
        let question = revocation_question("alice", &all);
        assert!(question.starts_with("Revoke the token of alice, and with it those of carol, bob? "), "{question}");
        assert!(revocation_question("bob", &all).starts_with("Revoke the token of bob? "));
    }

    #[test]
    fn a_new_token_comes_with_its_end() {
        assert!(added_text(&operator("alice", None)).contains("on all supers until it is revoked\n"));
        assert!(added_text(&operator("bob", Some(60_000))).contains(&format!("until {}\n", format_utc(60_000))));
    }

    #[test]
    fn whoami_distinguishes_a_name_the_admin_and_nobody() {
        let admin = WhoAmI { role: Some(OperatorRole::Admin.into()), ..WhoAmI::default() };
        assert!(whoami_text(&admin).starts_with("name     - (the node's admin socket or admin token)\n"));
        check(
            &whoami_text(&WhoAmI { name: Some("alice".into()), ..admin }),
            "name     alice\nrole     admin\nexpires  never\n",
        );
        assert!(whoami_text(&WhoAmI::default()).starts_with("you sent no token"));
    }
}
