//! `nodes admit`, `nodes expel` and `nodes keys`: decisions about which keys may be members.

use api::change::Changed;
use api::members::{AdmitBody, ExpelBody, KeyView, TermsView};
use api::op;
use clap::Args;
use commands::client::pages::List;
use commands::failure::Failure;
use commands::options::confirm::ConfirmOptions;
use commands::options::connection::ConnectionOptions;
use commands::options::pages::{Listing, PageOptions};
use commands::options::resolve;
use commands::options::terms::TermsOptions;
use commands::options::values::{public_key, reason};
use commands::text::{Columns, field, time};
use kernel::NodeId;

/// Let a key join a closed network without an invitation
///
/// This also works for followers of earlier releases, which cannot present an invitation. The class, the owner and the
/// endpoint apply when the key joins. An admin also takes an expulsion back with this command.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward nodes admit 8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c --class 2")]
pub struct Admit {
    /// The node's public key, as `pingward key show` prints it
    #[arg(value_parser = public_key)]
    key: NodeId,
    #[command(flatten)]
    terms: TermsOptions,
    /// Reason for the change log; anybody can read it
    #[arg(long, value_parser = reason, default_value = "admitted by hand")]
    reason: String,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Admit {
    pub async fn run(self) -> Result<(), Failure> {
        let Self { key, terms, reason, connection } = self;
        let api = connection.operator_api()?;
        let call = op::AdmitKey(key);
        let TermsOptions { class, owner, endpoint, server_name, publicity } = terms;
        let body = AdmitBody {
            class,
            owner: owner.map(Into::into),
            endpoint,
            server_name,
            declare_public: publicity.declare_public,
            reason,
        };

        let answer = api.send(call, &body).await?;
        connection.output.show(&answer, |answer: &Changed| match answer.changed {
            0 => format!("nothing changed: {key} is admitted, or has joined already\n"),
            _ => format!("admitted {key}; it joins when it next connects\n"),
        })
    }
}

/// Refuse a key, without a limit in time
///
/// Its node is disconnected and earns nothing more; its points can still be claimed. Only an admin can take this
/// back, with `pingward nodes admit`. For a limited time, use `pingward bans add`.
///
/// In an open network, the node can return with a new key.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward nodes expel follower-3 --reason \"left the consortium\"")]
pub struct Expel {
    /// The key; for a node that has joined, also at least 8 digits of it, or its name
    key: String,
    /// Reason, stored in the change log and shown to the node's owner; anybody can read it
    #[arg(long, value_parser = reason)]
    reason: String,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Expel {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.connection.operator_api()?;
        let key = resolve::node(&api, &self.key).await?;
        let name = resolve::label(&api, key).await;
        self.confirm.ask(&format!("Expel {name}? Only an admin can take this back."))?;

        let call = op::ExpelKey(key);
        let body = ExpelBody { reason: self.reason };
        let answer = api.send(call, &body).await?;
        self.connection.output.show(&answer, |answer: &Changed| match answer.changed {
            0 => format!("nothing changed: {key} is expelled already\n"),
            _ => format!("expelled {key}; only an admin can admit it again\n"),
        })
    }
}

/// List the keys that are admitted and have not joined yet, and those that are expelled or replaced
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward nodes keys --status expelled")]
pub struct Keys {
    /// Show only keys with this status
    #[arg(long, value_parser = ["admitted", "expelled", "replaced"])]
    status: Option<String>,
    #[command(flatten)]
    page: PageOptions,
    #[command(flatten)]
    connection: ConnectionOptions,
}

impl Keys {
    pub async fn run(self) -> Result<(), Failure> {
        let filter = self.status.as_ref().map(|status| format!("&status={status}")).unwrap_or_default();
        let api = self.connection.operator_api()?;
        let listing = Listing::new(List::new(&api, op::Keys, "keys").with(&filter), self.connection.output);
        self.page.show(listing, |answer| keys_text(answer, self.status.as_deref())).await.map(drop)
    }
}

fn keys_text(answer: &api::members::Keys, status: Option<&str>) -> String {
    let mut columns = Columns::new(&["key", "name", "status", "since", "details"]);
    for KeyView { key, name, status, time_ms, reason, successor, terms } in &answer.keys {
        let details = reason.clone().or_else(|| successor.as_ref().map(|key| format!("by {key}")));
        let details = details.unwrap_or_else(|| field(&terms_list(terms)));
        columns.row([field(key), field(name), field(status), time(*time_ms), details]);
    }
    columns.text(&format!("no key is {}", status.unwrap_or("admitted, expelled or replaced")))
}

/// The terms that differ from those of any new member, each with its name.
pub fn terms_list(terms: &TermsView) -> Vec<String> {
    let class = terms.class.filter(|class| *class != 0).map(|class| format!("class {class}"));
    let owner = terms.owner.as_ref().map(|owner| format!("owner {owner}"));
    let endpoint = terms.endpoint.as_ref().map(|endpoint| format!("endpoint {endpoint}"));
    [class, owner, endpoint].into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use commands::client::decode;
    use serde_json::json;

    use super::*;
    use crate::testing::check;

    #[test]
    fn each_status_is_shown_with_its_details() {
        let answer = json!({ "keys": [
            { "key": "aa", "status": "admitted", "class": 2, "owner": "ee", "endpoint": "a.org:443" },
            { "key": "ab", "status": "admitted", "class": 0 },
            { "key": "bb", "name": "f-1", "status": "expelled", "time_ms": 0, "reason": "it cheated" },
            { "key": "cc", "name": "f-2", "status": "replaced", "time_ms": 0, "successor": "dd" },
        ] });
        check(
            &keys_text(&decode(&answer).unwrap(), None),
            "
key  name  status    since                 details
aa   -     admitted  -                     class 2, owner ee, endpoint a.org:443
ab   -     admitted  -                     -
bb   f-1   expelled  1970-01-01 00:00:00Z  it cheated
cc   f-2   replaced  1970-01-01 00:00:00Z  by dd
",
        );

        assert_eq!(keys_text(&decode(&json!({ "keys": [] })).unwrap(), Some("expelled")), "no key is expelled\n");
    }
}
