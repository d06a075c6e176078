//! `owner`: gives a node an owner key, replaces a node's key, and lists the nodes of an owner.

use std::path::{Path, PathBuf};

use api::json::to_json;
use api::members::{NodeView, Nodes, Ownership};
use api::op;
use api::payload::{KeyReplacementPayload, OwnerPayload};
use api::problem::Code;
use clap::{Args, Subcommand};
use kernel::NodeId;
use net::keys::NodeKey;

use super::nodes::nodes_text;
use super::owner_token::PrintToken;
use super::payout_address::SetPayoutAddress;
use crate::access::signed::Signer;
use crate::client::pages::List;
use crate::failure::Failure;
use crate::options::confirm::ConfirmOptions;
use crate::options::owner::{RequestOptions, Validity};
use crate::options::pages::{Listing, PageOptions};
use crate::options::source::ReadOptions;
use crate::text::{field, name_or_key, note, pluralize};
use crate::{block_on, renaming};

/// Set a node's payout address or owner key, or replace its key
#[derive(Debug, Subcommand)]
pub enum OwnerCommand {
    PayoutAddress(SetPayoutAddress),
    Set(SetOwner),
    ReplaceKey(ReplaceKey),
    #[command(alias = "list")]
    Nodes(OwnedNodes),
    Token(PrintToken),
}

impl OwnerCommand {
    pub fn run(self) -> Result<(), Failure> {
        match self {
            Self::PayoutAddress(command) => block_on(command.execute()),
            Self::Set(command) => block_on(command.execute()),
            Self::ReplaceKey(command) => block_on(command.execute()),
            Self::Nodes(command) => block_on(command.execute()),
            Self::Token(command) => block_on(command.execute()),
        }
    }
}

/// Give a node an owner key, or another one
///
/// From then on only the owner key claims the node's points, retires it, replaces its key or changes its owner. The
/// node's key still declares maintenance and objects. Nobody can restore a lost owner key, so keep a copy. The change
/// clears the node's payout address.
///
/// Both keys sign. One key can own many nodes; create it with `pingward key new owner.key`.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  pingward owner set --config node.toml --owner-key owner.key
  pingward owner set --node follower-1 --key owner.key --owner-key buyer.key")]
pub struct SetOwner {
    /// The key file that owns the node now: the node's own, or that of its owner with --node; the default is that of --config
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// The key file of the new owner
    #[arg(long, value_name = "FILE")]
    owner_key: PathBuf,
    /// If the node has an owner: the node's key, at least 8 digits of it, or its name
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    request: RequestOptions,
}

impl SetOwner {
    async fn execute(self) -> Result<(), Failure> {
        let sign = &self.request.sign;
        let (api, signer) = self.request.signer(self.key.as_deref())?;
        let new_owner = sign.signer(&self.owner_key)?;
        let node = match &self.node {
            Some(node) => sign.resolve(&api, node).await?,
            None => self.request.source.own_node()?.unwrap_or_else(|| signer.id()),
        };

        let new_key = new_owner.id();
        if [signer.id(), node].contains(&new_key) {
            let hint = "name another key in --owner-key; `pingward key new owner.key` creates one";
            return Err(Failure::usage("the new owner is the node's own key, or the key in --key", hint));
        }

        let owner = self.request.connect(api, signer, node).await?;
        // A repeated command succeeds, although its first signer has lost the node.
        if let Some(detail) = owner.detail.as_ref().filter(|detail| detail.node.owner == Some(new_key.into())) {
            let answer = to_json(&ownership(&detail.node));
            return owner.output().show(&answer, |_: &Ownership| format!("{new_key} owns {} already\n", owner.name()));
        }

        let payload = |Validity { cluster, sequence, expires_ms, .. }| OwnerPayload {
            cluster,
            sequence,
            expires_ms,
            node: node.into(),
            owner: new_key.into(),
        };
        let with_hint = |failure: Failure| {
            let hint = format!("name that key with --key FILE --node {}; --owner-key is the new owner", node.short());
            if failure.has_code(Code::WrongSigner) { Failure { hint: Some(hint), ..failure } } else { failure }
        };

        owner.require_owner().map_err(with_hint)?;
        if !sign.is_sign_only() {
            let points = unpaid_text(owner.detail.as_ref().and_then(|detail| detail.earned));
            self.confirm
                .ask(&format!("Give {} to {new_key}? Only that key can give it back.{points}", owner.name()))?;
        }

        let Some(answer) = owner.send(Some(new_owner), payload).await.map_err(with_hint)? else { return Ok(()) };
        owner.output().show(&answer, owner_text)?;
        if let Some(wallet) = owner.detail.as_ref().map(|detail| detail.wallet).filter(|wallet| *wallet > 0) {
            note(&format!(
                "note: the node's key can still spend what it has claimed; to protect that too, run: \
                 pingward transfer --key NODE_KEY_FILE --amount {wallet} --to {new_key}"
            ));
        }
        Ok(())
    }
}

/// The sentences of the question about the node's earned points. `earned` is `None` if they cannot be read.
fn unpaid_text(earned: Option<i64>) -> String {
    let points = match earned {
        Some(..=0) => return String::new(),
        Some(points) => pluralize(&points, "unpaid point", "unpaid points"),
        None => "all unpaid points".into(),
    };
    format!(" The new owner also gets {points}. If that is somebody else, first claim them or wait for a payout.")
}

fn ownership(node: &NodeView) -> Ownership {
    let NodeView { node, name, owner, payout_address, next_key, former_keys, .. } = node.clone();
    Ownership { node, name, owner, payout_address, next_key, former_keys }
}

pub(super) fn name(answer: &Ownership) -> String {
    name_or_key(answer.name.as_ref(), &answer.node)
}

pub(crate) fn owner_text(answer: &Ownership) -> String {
    format!(
        "{} now belongs to {}\nonly that key can claim its points, retire it or replace its key: keep a copy of the \
         key file, away from the node\n{}",
        name(answer),
        field(&answer.owner),
        renaming::hint("a new owner starts without a payout address: `pingward owner payout-address`\n")
    )
}

/// Give a node a new key, because the old one is lost or stolen
///
/// The node keeps its age, class, standing, ban and points. At the next settlement the supers disconnect the old key,
/// and refuse it permanently. Then put the new key file on the node, and restart it.
///
/// The owner key and the new key sign, so the node needs an owner: see `pingward owner set`.
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward owner replace-key follower-1 --owner-key owner.key --new-key new.key")]
pub struct ReplaceKey {
    /// The node's current key, at least 8 digits of it, or its name
    node: String,
    /// The key file of the node's owner
    #[arg(long, value_name = "FILE")]
    owner_key: PathBuf,
    /// The node's new key file; it is created if it does not exist
    #[arg(long, value_name = "FILE")]
    new_key: PathBuf,
    #[command(flatten)]
    confirm: ConfirmOptions,
    #[command(flatten)]
    request: RequestOptions,
}

impl ReplaceKey {
    async fn execute(self) -> Result<(), Failure> {
        let sign = &self.request.sign;
        let (api, signer) = self.request.signer(Some(&self.owner_key))?;
        let owner_key = signer.id();
        let node = sign.resolve(&api, &self.node).await?;

        let owner = self.request.connect(api, signer, node).await?;
        if owner.detail.as_ref().is_some_and(|detail| detail.node.owner.is_none() && detail.node.list.is_none()) {
            let message = format!("only an owner key can replace a node's key, and {} has none", owner.name());
            let hint = "give it one: `pingward owner set --key NODE_KEY_FILE --owner-key FILE`";
            return Err(Failure::new(message, hint).with_code(Code::NoOwner));
        }
        owner.require_owner()?;

        if !sign.is_sign_only() {
            self.confirm.ask(&format!("Replace the key of {}? The old key is refused permanently.", owner.name()))?;
        }

        // The key is on disk before the cluster knows it, so that no interruption can lose the node.
        create_missing_key(&self.new_key)?;
        let new_signer = sign.signer(&self.new_key)?;
        let new_key = new_signer.id();
        if [owner_key, node].contains(&new_key) {
            let hint = "name a file that does not exist yet in --new-key";
            return Err(Failure::usage("the new key is the node's current key, or that of its owner", hint));
        }

        let payload = |Validity { cluster, sequence, expires_ms, .. }| KeyReplacementPayload {
            cluster,
            sequence,
            expires_ms,
            node: node.into(),
            new_key: new_key.into(),
        };
        let own_node = self.request.source.with_default_config().own_node();
        let is_in_place = own_node.is_ok_and(|own| own == Some(new_key));

        let Some(answer) = owner.send(Some(new_signer), payload).await.map_err(with_second_node_hint)? else {
            return Ok(());
        };
        if is_in_place {
            return owner.output().show(&answer, in_place_text);
        }
        if owner.detail.as_ref().is_some_and(|detail| detail.node.list.is_some()) {
            return owner.output().show(&answer, |answer| takeover_text(answer, &self.new_key));
        }
        owner.output().show(&answer, |answer| replacement_text(answer, Some(&self.new_key)))
    }
}

/// An owner who has lost a disk often joins again before replacing the key.
fn with_second_node_hint(failure: Failure) -> Failure {
    if !failure.has_code(Code::KeyInUse) {
        return failure;
    }
    let hint = "name a file that does not exist yet in --new-key. If this key has joined as a second node by mistake, \
                first run `pingward retire` in its folder";
    Failure { hint: Some(hint.into()), ..failure }
}

/// Creates a key file, unless `path` exists or is a public key.
fn create_missing_key(path: &Path) -> Result<(), Failure> {
    if path.exists() || path.to_str().is_some_and(|text| NodeId::parse(text).is_ok()) {
        return Ok(());
    }
    NodeKey::load_or_create(path).map_err(anyhow::Error::new)?;
    note(&format!("wrote {}; keep it secret: anyone with this file can act as the node", path.display()));
    Ok(())
}

fn new_key_text(answer: &Ownership) -> String {
    match &answer.next_key {
        Some(key) => format!("gets the key {} at the next settlement, within one round", field(key)),
        None => format!("has the key {}", field(&answer.node)),
    }
}

/// The last step for a follower whose config names the new key already.
fn in_place_text(answer: &Ownership) -> String {
    let step = renaming::hint("start the node at once, with `pingward run` or its service");
    format!("{} {}\n{step}\n", name(answer), new_key_text(answer))
}

/// The steps for a node from a list, which has no follower yet. `file` has the new key.
fn takeover_text(answer: &Ownership, file: &Path) -> String {
    format!(
        "{} {}\nit then leaves its list, and must answer pings; on its server, at once:\n  1. write a follower's config with \
         `{}`\n  2. move {} over its node.key, with the same owner and mode 600\n  3. start the follower, and check it \
         with `{}`; it waits until its key applies\n",
        name(answer),
        new_key_text(answer),
        renaming::hint("pingward join TOKEN --no-run"),
        file.display(),
        renaming::hint("pingward doctor")
    )
}

/// `file` has the new key.
pub(crate) fn replacement_text(answer: &Ownership, file: Option<&Path>) -> String {
    let state = new_key_text(answer);
    let file = file.map_or_else(|| "the new key file".into(), |file| file.display().to_string());

    format!(
        "{} {state}\nthe supers then refuse the old key; on the node, at once:\n  1. stop the node\n  2. move {file} over \
         its node.key (`node.key_file` in its config), with the same owner and mode 600\n  3. start it with the same data \
         folder, and check it with `{}`\n",
        name(answer),
        renaming::hint("pingward doctor")
    )
}

/// List the nodes of an owner
#[derive(Debug, Args)]
#[command(after_help = "Example:
  pingward owner nodes owner.key")]
pub struct OwnedNodes {
    /// The owner's public key, or its key file
    #[arg(value_name = "KEY")]
    owner: PathBuf,
    /// Sort by this field; the default for tables is the name
    #[arg(long, value_name = "FIELD", value_parser = ["name", "standing", "joined_round"])]
    sort: Option<String>,
    #[command(flatten)]
    source: ReadOptions,
    #[command(flatten)]
    page: PageOptions,
}

impl OwnedNodes {
    async fn execute(self) -> Result<(), Failure> {
        let owner = Signer::load(&self.owner)?;
        let api = self.source.api()?.reading_as(&owner);
        let list = List::new(&api, op::Nodes, "nodes").with(&format!("&owner={}", owner.id()));

        let listing = Listing::new(list, self.source.output()).sorted(self.sort.as_deref(), "name");
        self.page.show(listing, |page: &Nodes| nodes_text(&page.nodes)).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_question_about_a_new_owner_names_the_unpaid_points() {
        assert!(unpaid_text(Some(650)).contains("also gets 650 unpaid points."));
        assert!(unpaid_text(None).contains("also gets all unpaid points."));
        assert_eq!(unpaid_text(Some(0)), "");
    }
}
