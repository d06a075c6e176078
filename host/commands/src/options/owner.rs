//! The options with which the owner of a node signs a request.

use std::path::{Path, PathBuf};

use api::members::{NodeDetail, NodeView};
use api::op;
use api::payload::Payload;
use api::problem::Code;
use api::typed::Typed;
use clap::{Arg, ArgAction, Args};
use kernel::NodeId;
use serde_json::Value;

use super::connection::ConnectionOptions;
use super::output::OutputOptions;
use super::resolve::known_key;
use crate::access::signed::{Request, SignOptions, Signer};
use crate::client::pages::List;
use crate::client::{ApiClient, DEFAULT_URL, SigningContext, unless_private};
use crate::failure::Failure;
use crate::text::{field, short};

/// A node, and the key that signs a request about it.
#[derive(Debug, Args)]
pub struct OwnerOptions {
    /// The node's key file, by default that of --config; with --owner-key it only names the node
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// The key file of the node's owner, which signs instead of the node's key
    #[arg(long, value_name = "FILE")]
    owner_key: Option<PathBuf>,
    /// With --owner-key: the node's key, at least 8 digits of it, or its name
    #[arg(
        long = "node",
        id = "owned_node",
        value_name = "NODE",
        action = ArgAction::Set,
        conflicts_with = "key",
        requires = "owner_key"
    )]
    nodes: Vec<String>,
    #[command(flatten)]
    pub request: RequestOptions,
}

/// The sequence of a signed request, and where it goes.
#[derive(Debug, Args)]
pub struct RequestOptions {
    /// Sequence number, higher than in each earlier request of this kind; the default is the cluster's time in ms, or
    /// the next free number
    #[arg(long, value_name = "N")]
    pub sequence: Option<u64>,
    #[command(flatten)]
    pub source: ConnectionOptions,
    #[command(flatten)]
    pub sign: SignOptions,
}

/// A request about a node, before its payload is built.
pub(crate) struct Owner<'a> {
    options: &'a RequestOptions,
    pub api: ApiClient,
    signer: Signer,
    pub signing: SigningContext,
    pub node: NodeId,
    /// `None` without a network, or if reading needs a token.
    pub detail: Option<NodeDetail>,
}

/// The fields that prevent the replay of an owner's request.
pub(crate) struct Validity {
    pub cluster: String,
    pub sequence: u64,
    pub expires_ms: u64,
    /// `None` if the node's own key signs.
    pub node: Option<Typed<NodeId>>,
}

/// An option with a file, after a space, as a shell needs it; empty without a file.
pub(crate) fn file_option(name: &str, file: Option<&Path>) -> String {
    file.map(|file| format!(" --{name} {}", api::text::shell_word(&file.display().to_string()))).unwrap_or_default()
}

impl OwnerOptions {
    /// Lets a command take `--node` several times. Such a command uses [`Self::load_all`].
    pub(crate) fn allow_several(node: Arg) -> Arg {
        node.action(ArgAction::Append).help(
            "With --owner-key: a node's key, at least 8 digits of it, or its name; repeat it for several nodes. The \
             default is the follower of --config, or else all nodes of the owner",
        )
    }

    /// The connection options, with `./node.toml` if the key comes from there.
    pub(crate) fn connection(&self) -> ConnectionOptions {
        let source = &self.request.source;
        if self.key.is_none() && self.owner_key.is_none() { source.with_default_config() } else { source.clone() }
    }

    /// The options that name the key and this node again, each after a space.
    pub(crate) fn keys_as_typed(&self, node: NodeId) -> String {
        match &self.owner_key {
            Some(file) => format!("{} --node {node}", file_option("owner-key", Some(file))),
            None => file_option("key", self.key.as_deref()),
        }
    }

    /// A super, the key that signs, and the node if the options name one.
    pub(crate) async fn load(&self) -> Result<(ApiClient, Signer, Option<NodeId>), Failure> {
        let (api, signer, nodes) = self.load_all().await?;
        Ok((api, signer, nodes.first().copied()))
    }

    /// A super, the key that signs, and the nodes that the options name, each once.
    pub(crate) async fn load_all(&self) -> Result<(ApiClient, Signer, Vec<NodeId>), Failure> {
        let sign = &self.request.sign;
        let Some(owner_key) = &self.owner_key else {
            let (api, signer) = self.request.signer(self.key.as_deref())?;
            let node = signer.id();
            return Ok((api, signer, vec![node]));
        };

        let signer = sign.signer(owner_key)?;
        let api = self.request.api(self.key.as_ref().unwrap_or(owner_key))?.reading_as(&signer);
        let mut nodes = Vec::new();
        for text in &self.nodes {
            let node = sign.resolve(&api, text).await?;
            if !nodes.contains(&node) {
                nodes.push(node);
            }
        }

        if let Some(key) = &self.key {
            nodes.push(Signer::load(key)?.id());
        } else if nodes.is_empty() {
            nodes.extend(self.request.source.own_node()?);
        }
        Ok((api, signer, nodes))
    }

    /// Loads the key, and reads the details of its node. An owner with one node need not name it.
    pub(crate) async fn connect(&self) -> Result<Owner<'_>, Failure> {
        let (api, signer, node) = self.load().await?;
        let node = match node {
            Some(node) => node,
            None => only_node(&self.request.active_nodes(&api, signer.id()).await?)?,
        };
        self.request.connect(api, signer, node).await
    }
}

impl RequestOptions {
    /// The super for a request that names this key file.
    fn api(&self, key_file: &Path) -> Result<ApiClient, Failure> {
        self.unless_offline(|| self.source.api_for_key(key_file))
    }

    fn unless_offline(&self, connect: impl FnOnce() -> Result<ApiClient, Failure>) -> Result<ApiClient, Failure> {
        // Offline the client is never used, so a follower need not know its super.
        if self.sign.is_offline() { ApiClient::url(DEFAULT_URL) } else { connect() }
    }

    /// The super for the request, and the key in `key_file`, or else that of the follower of the config.
    pub(crate) fn signer(&self, key_file: Option<&Path>) -> Result<(ApiClient, Signer), Failure> {
        if let Some(file) = key_file {
            let signer = self.sign.signer(file)?;
            return Ok((self.api(file)?.reading_as(&signer), signer));
        }

        let source = self.source.with_default_config();
        let file = source.own_key_file()?.ok_or_else(|| {
            let hint = "add your follower's config with --config FILE, or a key with --key FILE; for a node from a list, \
                        add --owner-key FILE";
            Failure::usage("no key is named", hint)
        })?;

        let signer = self.sign.signer(&file)?;
        Ok((self.unless_offline(|| source.api())?, signer))
    }

    pub(crate) async fn connect(&self, api: ApiClient, signer: Signer, node: NodeId) -> Result<Owner<'_>, Failure> {
        let detail = if self.sign.is_offline() { None } else { unless_private(api.read(op::Node(node)).await)? };
        let signing = self.sign.context(&api).await?.given(self.sequence);
        Ok(Owner { options: self, api, signer, signing, node, detail })
    }

    /// The nodes of an owner that are not retired; at least one.
    pub(crate) async fn active_nodes(&self, api: &ApiClient, owner: NodeId) -> Result<Vec<NodeView>, Failure> {
        self.nodes_where(api, owner, |node| !node.retired).await
    }

    /// The wanted nodes of an owner; at least one.
    pub(crate) async fn nodes_where(
        &self,
        api: &ApiClient,
        owner: NodeId,
        is_wanted: fn(&NodeView) -> bool,
    ) -> Result<Vec<NodeView>, Failure> {
        let nodes = if self.sign.is_offline() { None } else { unless_private(owned_nodes(api, owner).await)? };
        let mut nodes = nodes.ok_or_else(|| {
            let why = if self.sign.is_offline() { "with --cluster" } else { "without a token" };
            Failure::usage(format!("the nodes of an owner cannot be looked up {why}"), "name one with --node KEY")
        })?;

        nodes.retain(is_wanted);
        if nodes.is_empty() {
            return Err(Failure::new(
                format!("the key {owner} owns no node"),
                "for a node's own key use --key; `pingward owner set` gives a follower an owner, and an operator's \
                 `pingward nodes verify` a node from a list",
            ));
        }
        Ok(nodes)
    }
}

/// All nodes of an owner.
pub(crate) async fn owned_nodes(api: &ApiClient, owner: NodeId) -> Result<Vec<NodeView>, Failure> {
    let (nodes, _) = List::new(api, op::Nodes, "nodes").with(&format!("&owner={owner}")).read_all::<NodeView>().await?;
    Ok(api::text::by_name(nodes, |node| node.name.as_deref()))
}

pub(crate) fn node_key(node: &NodeView) -> Result<NodeId, Failure> {
    known_key(&node.node)
}

pub(crate) fn only_node(nodes: &[NodeView]) -> Result<NodeId, Failure> {
    match nodes {
        [node] => node_key(node),
        _ => Err(Failure::usage(
            format!("this key owns {} nodes", nodes.len()),
            "name one with --node NODE; `pingward owner nodes KEY` lists them",
        )),
    }
}

/// Checks that `signer` owns a node whose owner key is `owner`. The cluster would refuse the request too, but only
/// after a file has been to the key and back.
pub(crate) fn check_signer(node: NodeId, owner: Option<&Typed<NodeId>>, signer: NodeId) -> Result<(), Failure> {
    let (message, hint) = match owner {
        Some(owner) if *owner != signer => (
            format!("the key {owner} owns this node, and must sign the request"),
            format!("name it with --owner-key FILE --node {}", node.short()),
        ),
        None if node != signer => (
            format!("the node has no owner key, so its own key {node} must sign the request"),
            "name it with --key FILE alone, or first give the node an owner with `pingward owner set`; a node from \
             a list gets one with an operator's `pingward nodes verify`"
                .into(),
        ),
        Some(_) | None => return Ok(()),
    };

    let signer = owner.map_or_else(|| node.to_string(), ToString::to_string);
    Err(Failure::new(message, hint).with("signer", signer).with_code(Code::WrongSigner))
}

impl Owner<'_> {
    pub(crate) const fn output(&self) -> OutputOptions {
        self.options.source.output
    }

    /// The node, for messages.
    pub(crate) fn name(&self) -> String {
        match self.detail.as_ref().map(|detail| &detail.node).filter(|node| node.name.is_some()) {
            Some(node) => format!("{} ({})", field(&node.name), short(&node.node)),
            None => self.node.short(),
        }
    }

    /// Checks that the key may make a request that only the node's owner can make.
    pub(crate) fn require_owner(&self) -> Result<(), Failure> {
        if self.detail.as_ref().is_some_and(|detail| detail.node.list.is_some() && detail.node.owner.is_none()) {
            let message = format!("{} comes from a list, and has no owner yet", self.name());
            let hint = format!("`pingward explain {}` says how to prove ownership", self.node.short());
            return Err(Failure::new(message, hint).with_code(Code::NoOwner));
        }
        let check = |detail: &NodeDetail| check_signer(self.node, detail.node.owner.as_ref(), self.signer.id());
        self.detail.as_ref().map_or(Ok(()), check)
    }

    /// Signs a payload and sends it; `None` if it went to a file. `new_key` signs too.
    pub(crate) async fn send<P: Payload>(
        &self,
        new_key: Option<Signer>,
        payload: impl Fn(Validity) -> P,
    ) -> Result<Option<Value>, Failure> {
        if self.signer.id() != self.node {
            self.require_owner()?;
        }
        let signers: Vec<_> = [self.signer.clone()].into_iter().chain(new_key).collect();
        let payload = |expires_ms| payload(self.validity(expires_ms));
        self.options.sign.send(&self.api, &self.signing, &signers, self.output(), payload).await
    }

    /// Builds a request for a file that has those of several nodes.
    pub(crate) fn prepare<P: Payload>(&self, payload: impl FnOnce(Validity) -> P) -> Result<Request, Failure> {
        let signers = std::slice::from_ref(&self.signer);
        self.options.sign.prepare(&self.signing, signers, |expires_ms| payload(self.validity(expires_ms)))
    }

    fn validity(&self, expires_ms: u64) -> Validity {
        let is_by_owner_key = self.signer.id() != self.node;
        let next = self.detail.as_ref().and_then(|detail| {
            if is_by_owner_key { detail.next_owner_key_sequence } else { detail.next_owner_sequence }
        });
        let sequence = self.options.sequence.unwrap_or_else(|| self.signing.sequence(next));
        let node = is_by_owner_key.then(|| self.node.into());
        Validity { cluster: self.signing.cluster.to_string(), sequence, expires_ms, node }
    }
}
