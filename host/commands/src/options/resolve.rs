//! Finds a node or record by its key or digest, by the first digits, or by its name. Each is understood as people copy
//! it, for example with `0x` before it or dots after the digits.

use std::collections::{BTreeMap, BTreeSet};

use api::group::Members;
use api::members::{NodeView, Nodes};
use api::op;
use api::operation::Call;
use api::problem::Code;
use api::records::ValidatorsView;
use api::typed::Typed;
use config::Role;
use futures_util::future::BoxFuture;
use kernel::base::text::trim_copied;
use kernel::model::members::list::is_member_name;
use kernel::{Digest, IdPrefix, NodeId, ParseIdError, nearest};
use serde_json::Value;

use crate::client::pages::List;
use crate::client::{ApiClient, is_bad_request, key_batches, query_text};
use crate::failure::Failure;
use crate::text::field;

/// Maximum number of matches that are listed when a name is ambiguous.
const MAX_LISTED: usize = 20;
/// The `cause` of a failure if no node has a name.
const UNKNOWN_NAME: &str = "unknown_name";

/// The key and the display name or URL of a node.
type Candidate = (Typed<NodeId>, Option<String>);

/// What a user wrote to name a node.
struct NodeName<'a> {
    name: &'a str,
    prefix: Option<IdPrefix>,
}

impl<'a> NodeName<'a> {
    fn new(text: &'a str) -> Self {
        Self { name: trim_copied(text), prefix: IdPrefix::parse(text) }
    }

    /// The form in which a super has it. Spreadsheet programs capitalise names, but a URL's path keeps its capitals.
    fn as_stored(&self) -> String {
        let lower = self.name.to_ascii_lowercase();
        if is_member_name(&lower) { lower } else { self.name.into() }
    }

    fn is_name_of(&self, key: &str, name: Option<&str>) -> bool {
        let has_prefix = self.prefix.as_ref().is_some_and(|prefix| key.starts_with(prefix.digits()));
        // Names are in lower case, but spreadsheet programs capitalise words. A node may have no name.
        has_prefix || name.is_some_and(|name| !name.is_empty() && name.eq_ignore_ascii_case(self.name))
    }

    /// The node that has this name, key or listed URL; `None` if none or several have it.
    fn only_match<'b>(&self, nodes: &'b [NodeView]) -> Option<&'b NodeView> {
        let mut matches = nodes.iter().filter(|view| {
            let has_url = view.list.is_some() && view.endpoint.as_deref() == Some(self.name);
            has_url || self.is_name_of(&view.node, view.name.as_deref())
        });
        matches.next().filter(|_| matches.next().is_none())
    }
}

/// A complete key, which needs no request. `None` if the text is something else.
fn complete_key(text: &str, list: &str) -> Result<Option<NodeId>, Failure> {
    match NodeId::parse(text) {
        Ok(key) => Ok(Some(key)),
        Err(error @ ParseIdError::WeakKey) => {
            Err(Failure::usage(format!("the node `{text}`: {error}"), format!("`pingward {list}` lists the keys")))
        }
        Err(_) => Ok(None),
    }
}

/// Finds a node by its key, by at least 8 hex digits of it, or by its name. If no node has the name, the text can be the
/// host or URL of a listed one. The super searches, and sends only what matches.
pub fn node<'a>(api: &'a ApiClient, text: &'a str) -> BoxFuture<'a, Result<NodeId, Failure>> {
    Box::pin(async move {
        if let Some(key) = complete_key(text, "nodes")? {
            return Ok(key);
        }

        let wanted = NodeName::new(text);
        let selection = List::new(api, op::Nodes, "nodes").with(&format!("&keys={}", query_text(&wanted.as_stored())));
        let mut matches = match selection.read_all::<NodeView>().await {
            // A comma separates several names there.
            Ok((matches, _)) if !wanted.name.contains(',') => matches,
            Err(failure) if !is_bad_request(&failure) => return Err(failure),
            Ok(_) | Err(_) => Vec::new(),
        };
        if matches.is_empty() {
            matches.push(only_node(api, text).await?);
        }

        let has_name = |node: &NodeView| wanted.is_name_of(&node.node, node.name.as_deref());
        if matches.iter().any(has_name) {
            matches.retain(has_name);
        }

        // Commands concern followers and supers. A validator or bootstrap node on the same machine may have the same name.
        let has_standard_role = |node: &NodeView| matches!(node.role.known(), Some(Role::Follower | Role::Super));
        if matches.iter().any(has_standard_role) {
            matches.retain(has_standard_role);
        }

        // Listed nodes on one host can have the same name.
        let candidate = |node: NodeView| (node.node, node.list.and(node.endpoint).or(node.name));
        single_match(text, &matches.into_iter().map(candidate).collect::<Vec<_>>())
    })
}

/// Finds several nodes as [`node`] does, with few requests. Each node is returned once, and an unknown one is an error.
pub fn nodes<'a>(api: &'a ApiClient, texts: &'a [String]) -> BoxFuture<'a, Result<Vec<NodeView>, Failure>> {
    Box::pin(async move {
        let lookup = Lookup::search(api, texts.iter().cloned().collect()).await?;

        let mut found = BTreeMap::new();
        for text in texts {
            let view: NodeView = match lookup.0.get(text) {
                Some(view) => view.clone(),
                None => {
                    let key = node(api, text).await?;
                    api.read_part(op::Node(key)).await?
                }
            };
            found.insert(view.node.to_string(), view);
        }
        Ok(found.into_values().collect())
    })
}

/// The nodes of many texts, read with few requests. It has the texts that match exactly one node.
pub struct Lookup(BTreeMap<String, NodeView>);

impl Lookup {
    /// Prepares [`Self::node`] for these texts.
    pub async fn of(api: &ApiClient, mut texts: BTreeSet<String>) -> Result<Self, Failure> {
        texts.retain(|text| NodeId::parse(text).is_err());
        Self::search(api, texts).await
    }

    /// Like [`node`], which is asked only about a text that is unknown or ambiguous.
    pub async fn node(&self, api: &ApiClient, text: &str) -> Result<NodeId, Failure> {
        match self.0.get(text) {
            Some(view) => known_key(&view.node),
            None => node(api, text).await,
        }
    }

    async fn search(api: &ApiClient, texts: BTreeSet<String>) -> Result<Self, Failure> {
        let texts = Vec::from_iter(texts);
        let batches = key_batches(&texts, |text| NodeName::new(text).as_stored());

        let mut found = BTreeMap::new();
        for (batch, keys) in batches {
            let selection = List::new(api, op::Nodes, "nodes").with(&format!("&{keys}"));
            let candidates = match selection.read_all::<NodeView>().await {
                Ok((candidates, _)) => candidates,
                // The search for a single node names the invalid text.
                Err(failure) if is_bad_request(&failure) => Vec::new(),
                Err(failure) => return Err(failure),
            };

            for text in batch {
                if let Some(view) = NodeName::new(text).only_match(&candidates) {
                    found.insert(text.clone(), view.clone());
                }
            }
        }
        Ok(Self(found))
    }
}

/// Asks for the node itself. The error then says whether a private network hides it.
async fn only_node(api: &ApiClient, text: &str) -> Result<NodeView, Failure> {
    let failure = match api.read_part(Call::by_text::<op::Node>(&query_text(&NodeName::new(text).as_stored()))).await {
        Ok(node) => return Ok(node),
        Err(failure) if failure.has_code(Code::NoToken) || !failure.is_refusal() => failure,
        Err(failure) => unknown_name(text, "nodes").suggesting(failure.fact("similar").and_then(Value::as_str)),
    };
    Err(suggest_name(api, &[text], failure).await)
}

/// Adds a suggestion to a private network's refusal of these names. The super suggests none there, so this uses the first
/// of the client's own nodes, and nobody learns a name that is hidden from them.
pub fn suggest_name<'a>(api: &'a ApiClient, texts: &'a [&'a str], failure: Failure) -> BoxFuture<'a, Failure> {
    Box::pin(async move {
        if texts.is_empty() || !failure.has_code(Code::NoToken) {
            return failure;
        }
        let Ok(Nodes { nodes, .. }) = api.read(op::Nodes.with("limit=100")).await else { return failure };
        let names: BTreeSet<String> = nodes.into_iter().filter_map(|node| node.name).collect();

        let mut wanted = texts.iter().map(|text| NodeName::new(text)).filter(|wanted| wanted.prefix.is_none());
        let unknown = wanted.find(|wanted| !names.contains(wanted.name));
        failure.suggesting(unknown.and_then(|wanted| nearest(wanted.name, names.iter().map(String::as_str))))
    })
}

/// A node for a question: its name and the first digits of its key. Without a known name, it is the whole key.
pub fn label(api: &ApiClient, node: NodeId) -> BoxFuture<'_, String> {
    Box::pin(async move {
        // A local read works without a leader.
        let view = api.read_part::<NodeView, _>(op::Node(node).with("read=local")).await.ok();
        let name = view.and_then(|view| view.name);
        name.map_or_else(|| node.to_string(), |name| format!("{} ({})", field(&name), node.short()))
    })
}

/// Finds a super of the group in the same way, but in the list of cluster members: only that list contains learners.
pub fn member<'a>(api: &'a ApiClient, text: &'a str) -> BoxFuture<'a, Result<NodeId, Failure>> {
    Box::pin(async move {
        if let Some(key) = complete_key(text, "cluster members")? {
            return Ok(key);
        }

        // A local read is enough to find a name, and works without a leader.
        let answer: Members = api.read(op::Supers.with("read=local")).await?;
        let members = answer.members.into_iter().map(|member| (member.node, member.name));
        find_among(text, members.collect(), "cluster members")
    })
}

/// Finds a validator of the set in the same way.
pub fn validator<'a>(api: &'a ApiClient, text: &'a str) -> BoxFuture<'a, Result<NodeId, Failure>> {
    Box::pin(async move {
        let answer: ValidatorsView = api.read(op::Validators).await?;
        let validators = answer.validators.into_iter().map(|validator| (validator.node, validator.name));
        find_among(text, validators.collect(), "validators list")
    })
}

/// A record's digest for a route: complete, or at least 8 digits of it, which the node completes.
pub fn record(text: &str) -> Result<String, Failure> {
    let digest = text.parse::<Digest>().map(|digest| digest.to_string()).ok();
    digest.or_else(|| IdPrefix::parse(text).map(|prefix| prefix.digits().into())).ok_or_else(|| {
        let hint = "use `sha256:` and 64 hex digits, or at least 8 of the digits; `pingward record list` shows them";
        Failure::usage(format!("`{text}` is not the digest of a record"), hint)
    })
}

fn find_among(text: &str, mut candidates: Vec<Candidate>, list: &str) -> Result<NodeId, Failure> {
    let wanted = NodeName::new(text);
    let is_wanted = |(key, name): &Candidate| wanted.is_name_of(key, name.as_deref());
    if !candidates.iter().any(is_wanted) {
        let names = candidates.iter().filter_map(|(_, name)| name.as_deref());
        return Err(unknown_name(text, list).suggesting(nearest(wanted.name, names)));
    }

    candidates.retain(is_wanted);
    // Two replicas with the same key are one super.
    candidates.dedup_by_key(|(key, _)| key.clone());
    single_match(text, &candidates)
}

fn unknown_name(text: &str, list: &str) -> Failure {
    let digits = trim_copied(text).trim_end_matches(['.', '…']);
    let is_short = digits.len() < IdPrefix::MIN_DIGITS && digits.bytes().all(|b| b.is_ascii_hexdigit());
    let hint = if is_short {
        format!("give at least {} digits of the key; `pingward {list}` lists all", IdPrefix::MIN_DIGITS)
    } else {
        format!("`pingward {list}` lists names and keys")
    };
    Failure::new(format!("no node has the name or the key `{text}`"), hint).with("cause", UNKNOWN_NAME)
}

/// `matches` is not empty.
fn single_match(text: &str, matches: &[Candidate]) -> Result<NodeId, Failure> {
    match matches {
        [(key, _)] => known_key(key),
        several => {
            let mut message = format!("`{text}` matches {} nodes:", several.len());
            for (key, name) in several.iter().take(MAX_LISTED) {
                message.push_str(&format!("\n  {key}  {}", field(name)));
            }
            if several.len() > MAX_LISTED {
                message.push_str("\n  ...");
            }
            Err(Failure::new(message, "use the key, or more digits of it; for a listed node, its URL works too"))
        }
    }
}

/// The key that an answer names.
pub(crate) fn known_key(key: &Typed<NodeId>) -> Result<NodeId, Failure> {
    key.known().ok_or_else(|| Failure::plain(format!("the node's answer has an invalid key: {}", field(key))))
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: &str = "8a88e3dd7409f195fd52db2d3cba5d72ca6709bf1d94121bf3748801b40f6f5c";
    const B: &str = "8a88e3dd00000000000000000000000000000000000000000000000000000000";

    fn find(text: &str) -> Result<NodeId, Failure> {
        let nodes = [(A, "follower-1"), (B, "twin"), ("11", "twin")].map(|(key, name)| (key.into(), Some(name.into())));
        find_among(text, nodes.into(), "nodes")
    }

    #[tokio::test]
    async fn only_the_named_node_is_read() {
        let api = crate::client::pages::tests::serve(|target| {
            assert!(target.starts_with("/v1/nodes?") && target.contains("&keys=home-7"), "{target}");
            serde_json::json!({ "nodes": [NodeView { node: A.into(), name: Some("home-7".into()), ..NodeView::default() }] })
        });
        assert_eq!(node(&api, "Home-7").await.unwrap().to_string(), A);
    }

    #[tokio::test]
    async fn several_names_are_found_with_one_request() {
        let api = crate::client::pages::tests::serve(|target| {
            assert!(target.contains("&keys=home-7,home-7,twin"), "{target}");
            let view =
                |key: &str, name: &str| NodeView { node: key.into(), name: Some(name.into()), ..NodeView::default() };
            serde_json::json!({ "nodes": [view(A, "home-7"), view(B, "twin")] })
        });
        let found = nodes(&api, &["Home-7", "twin", "home-7"].map(String::from)).await.unwrap();
        assert_eq!(found.into_iter().map(|view| view.node.to_string()).collect::<Vec<_>>(), [B, A]);
    }

    #[tokio::test]
    async fn a_lookup_sends_one_request_for_a_hundred_names_and_none_for_keys() {
        use std::sync::atomic::{AtomicUsize, Ordering};
        static REQUESTS: AtomicUsize = AtomicUsize::new(0);

        let api = crate::client::pages::tests::serve(|target| {
            REQUESTS.fetch_add(1, Ordering::SeqCst);
            let names = target.split(['?', '&']).find_map(|pair| pair.strip_prefix("keys=")).unwrap().split(',');
            let view = |name: &str| NodeView { node: A.into(), name: Some(name.into()), ..NodeView::default() };
            serde_json::json!({ "nodes": names.map(view).collect::<Vec<_>>() })
        });
        let texts: BTreeSet<String> = (0..300).map(|number| format!("home-{number}")).chain([A.to_owned()]).collect();

        let lookup = Lookup::of(&api, texts.clone()).await.unwrap();
        for text in &texts {
            assert_eq!(lookup.node(&api, text).await.unwrap().to_string(), A);
        }
        assert_eq!(REQUESTS.load(Ordering::SeqCst), 3);
    }

    #[test]
    fn a_name_or_eight_digits_of_a_key_must_match_one_node() {
        assert_eq!(find("follower-1").unwrap().to_string(), A);
        assert_eq!(find("8A88E3DD7").unwrap().to_string(), A);
        for copied in ["Follower-1 ", "\"follower-1\",", "8a88e3dd7…", "0x8a88e3dd7...", &format!("sha256:{A}")] {
            assert_eq!(find(copied).unwrap().to_string(), A, "{copied}");
        }

        let two = find("8a88e3dd").unwrap_err();
        assert!(two.message.contains(A) && two.message.contains(B) && two.message.contains("follower-1"), "{two}");
        assert!(find("twin").unwrap_err().message.starts_with("`twin` matches 2 nodes:"));
        assert!(find("8a88").unwrap_err().hint.unwrap().contains("at least 8 digits"));
        assert!(find("folower-1").unwrap_err().hint.unwrap().starts_with("did you mean `follower-1`?"));
        assert_eq!(find("nobody").unwrap_err().message, "no node has the name or the key `nobody`");
    }

    #[test]
    fn a_records_digest_is_complete_or_shortened() {
        assert_eq!(record(&format!(" SHA256:{}", A.to_uppercase())).unwrap(), format!("sha256:{A}"));
        assert_eq!(record("8a88e3dd…").unwrap(), "8a88e3dd");
        assert!(record("8a88…").unwrap_err().is_usage_error);
    }

    #[tokio::test]
    async fn a_complete_key_needs_no_request() {
        let nowhere = ApiClient::url("127.0.0.1:1").unwrap();
        for copied in [A.to_string(), format!("0x{A}"), format!(" {}\n", A.to_uppercase())] {
            assert_eq!(node(&nowhere, &copied).await.unwrap().to_string(), A);
        }
        assert!(node(&nowhere, &"0".repeat(64)).await.unwrap_err().is_usage_error);
    }
}
