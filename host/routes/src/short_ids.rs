//! Completes shortened keys and digests, which people copy from tables, and finds nodes by name.
//!
//! A request can name a node or a policy by at least 8 digits of its key or digest, and a node also by its display name.
//! If no node has that name, the text can be the host or URL of a listed member. If several match, the error lists them.

use std::collections::{BTreeMap, BTreeSet};

use api::hint;
use api::problem::{Code, Problem};
use kernel::model::members::list::is_member_name;
use kernel::model::members::{Locator, Member};
use kernel::{Digest, IdPrefix, NodeId, ParseIdError, State, nearest};
use rest::short_ids::single;

use crate::App;
use crate::response::Freshness;

/// Where a request has the text to look up. The string is the parameter's name, which errors begin with.
#[derive(Clone, Copy, Debug)]
pub enum Origin {
    Path(&'static str),
    Query(&'static str),
    Body(&'static str),
}

impl Origin {
    const fn name(self) -> &'static str {
        let (Self::Path(name) | Self::Query(name) | Self::Body(name)) = self;
        name
    }

    /// The code for an invalid text.
    const fn code(self) -> Code {
        match self {
            Self::Path(_) => Code::BadPath,
            Self::Query(_) => Code::BadQuery,
            Self::Body(_) => Code::BadJson,
        }
    }
}

/// Reads the key of a node or wallet, completes it, or finds it by the node's name.
///
/// # Errors
/// The code of `origin` if the text is invalid or several nodes match; `unknown_node` if none does.
pub async fn find_node(app: &App, origin: Origin, text: &str) -> Result<NodeId, Problem> {
    find_nodes(app, origin, &[text]).await?.pop().ok_or_else(|| Problem::of(Code::Internal))
}

/// Like [`find_node`] for several texts. An error names the position of its text: `nodes[]` becomes `nodes[2]`.
pub async fn find_nodes(app: &App, origin: Origin, texts: &[&str]) -> Result<Vec<NodeId>, Problem> {
    let forms: Vec<TextForm> = texts.iter().map(|text| TextForm::of(app, text)).collect();

    // One read of the state looks up all names and shortened keys.
    let mut to_look_up = BTreeSet::new();
    for (text, form) in texts.iter().zip(&forms) {
        if matches!(form, TextForm::Other { key_error } if may_be_name(text, key_error)) {
            to_look_up.insert(text.trim().to_owned());
        }
    }
    let candidates = candidates(app, to_look_up).await?;

    let mut nodes = Vec::with_capacity(texts.len());
    for (at, (text, form)) in texts.iter().zip(forms).enumerate() {
        let found = match form {
            TextForm::FullKey(node) => Ok(node),
            TextForm::Other { key_error } => only_candidate(origin, at, text.trim(), key_error, &candidates),
        };
        match found {
            Ok(node) => nodes.push(node),
            Err(problem) => return Err(suggest_name(app, text, problem).await),
        }
    }
    Ok(nodes)
}

/// What a text is, before any lookup.
enum TextForm {
    FullKey(NodeId),
    /// A name, a URL, a shortened key, or a mistake. The client sees `key_error` only for a mistake.
    Other {
        key_error: ParseIdError,
    },
}

impl TextForm {
    fn of(app: &App, text: &str) -> Self {
        match parse_key(app, text) {
            Ok(node) => Self::FullKey(node),
            Err(key_error) => Self::Other { key_error },
        }
    }
}

/// The one node that the text at position `at` can mean. `key_error` says why the text is not a full key.
fn only_candidate(
    origin: Origin,
    at: usize,
    text: &str,
    key_error: ParseIdError,
    candidates: &Candidates,
) -> Result<NodeId, Problem> {
    let name = origin.name().replace("[]", &format!("[{at}]"));
    let code = origin.code();
    let malformed = || Problem::new(code, format!("{name}: {key_error}"));
    let Some(found) = candidates.get(text).cloned() else { return Err(malformed()) };

    if let Some(prefix) = IdPrefix::parse(text) {
        let digits = prefix.digits();
        return single(
            found,
            || Problem::new(Code::UnknownNode, format!("{name}: no key begins with {digits}")),
            || (code, format!("{name}: several keys begin with {digits}")),
        );
    }

    // Hex digits that are no node's name were probably meant as a key.
    if found.is_empty() && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(malformed());
    }

    let is_ambiguous = found.len() > 1;
    let node = single(
        found,
        || Problem::new(Code::UnknownNode, format!("{name}: no node has the name `{text}`")),
        || (code, format!("{name}: several nodes have the name `{text}`")),
    );
    node.map_err(|problem| if is_ambiguous { problem.hint("use the key of one of them") } else { problem })
}

/// If `problem` is about an unknown name, adds a hint with the most similar name in the cluster.
async fn suggest_name(app: &App, text: &str, problem: Problem) -> Problem {
    let typed = text.trim().to_owned();
    let is_unknown_name =
        problem.code == Code::UnknownNode && is_member_name(&typed) && IdPrefix::parse(&typed).is_none();
    if !is_unknown_name {
        return problem;
    }

    let read = app.fold_members(Freshness::LOCAL, Vec::new(), add_member_name, add_super_and_validator_names);
    let Ok(names) = read.await else { return problem };

    // The comparison takes too long to hold the lock on the state.
    match app.capacity.lists.run(app.capacity_timeout(), move || nearest_name(&typed, &names.body)).await {
        Ok(Some(similar)) => {
            let hint = hint![format!("did you mean `{similar}`? If not: "), Code::UnknownNode.hint()];
            problem.hint(hint).with("similar", similar)
        }
        Ok(None) | Err(_) => problem,
    }
}

fn add_member_name(names: &mut Vec<String>, _: &NodeId, member: &Member, _: &State) {
    names.push(member.profile.name.clone());
}

fn add_super_and_validator_names(mut names: Vec<String>, state: &State) -> Vec<String> {
    names.extend(state.group.seats.iter().map(|row| row.holder.name.clone()));
    names.extend(state.records.validators.set.iter().map(|validator| validator.name.clone()));
    names
}

fn nearest_name(typed: &str, names: &[String]) -> Option<String> {
    let names = names.iter().map(String::as_str).filter(|name| !name.is_empty());
    nearest(typed, names).map(String::from)
}

/// Like [`NodeId::parse`], but skips the costly check for a member's key, which was checked when the member joined.
fn parse_key(app: &App, text: &str) -> Result<NodeId, ParseIdError> {
    let key = NodeId::parse_unchecked(text)?;
    let is_member = app.part.group.try_read(|state| state.members.contains_key(&key)).unwrap_or(false);
    if is_member { Ok(key) } else { NodeId::checked(key.0) }
}

/// Whether a text that is no key can be a name, a URL, or the first digits of a key.
pub fn may_be_name(text: &str, error: &ParseIdError) -> bool {
    let is_name = is_member_name(text.trim()) || Locator::parse(text.trim()).is_some();
    *error != ParseIdError::WeakKey && (is_name || IdPrefix::parse(text).is_some())
}

/// For each text, the nodes that it can mean.
pub type Candidates = BTreeMap<String, BTreeSet<NodeId>>;

/// Looks up all texts in one read of the local state.
pub async fn candidates(app: &App, texts: BTreeSet<String>) -> Result<Candidates, Problem> {
    if texts.is_empty() {
        return Ok(Candidates::new());
    }

    let announced: Vec<NodeId> = app.part.announced.current().into_keys().collect();
    let read = app.read(Freshness::LOCAL, move |state| {
        texts.iter().map(|text| (text.clone(), nodes_meant_by(text, &announced, state))).collect::<Candidates>()
    });
    Ok(read.await?.body)
}

/// Reads a text as the first digits of a key, or else as a name, or else as a host or URL.
///
/// Keys come first because anybody can choose a name, even the first digits of another node's key.
fn nodes_meant_by(text: &str, announced: &[NodeId], state: &State) -> BTreeSet<NodeId> {
    let by_digits = IdPrefix::parse(text).map(|prefix| nodes_by_prefix(&prefix, announced, state)).unwrap_or_default();
    if !by_digits.is_empty() {
        return by_digits;
    }

    let supers = state.group.seats.iter().map(|row| (&row.holder.node, &row.holder.name));
    let validators = state.records.validators.set.iter().map(|validator| (&validator.node, &validator.name));
    let others = supers.chain(validators).filter(|(_, name)| *name == text).map(|(node, _)| node);
    let by_name: BTreeSet<NodeId> = state.named(text).chain(others).copied().collect();
    if !by_name.is_empty() {
        return by_name;
    }

    Locator::parse(text).iter().flat_map(|locator| state.located(locator)).collect()
}

/// Reads the digest of a policy, or completes it, like [`find_node`].
pub async fn find_policy(app: &App, origin: Origin, text: &str) -> Result<Digest, Problem> {
    let name = origin.name();
    let code = origin.code();
    let error = match text.parse::<Digest>() {
        Ok(digest) => return Ok(digest),
        Err(error) => error,
    };

    let prefix = IdPrefix::parse(text).ok_or_else(|| Problem::new(code, format!("{name}: {error}")))?;
    let digits = prefix.digits().to_owned();
    let found = app.read(Freshness::LOCAL, move |state| {
        state.policies.range(prefix.digests()).map(|(digest, _)| *digest).collect::<BTreeSet<Digest>>()
    });

    single(
        found.await?.body,
        || Problem::new(Code::UnknownPolicy, format!("{name}: no policy's digest begins with {digits}")),
        || (code, format!("{name}: several policies begin with {digits}")),
    )
}

/// The members, wallets, supers, validators and announced nodes whose key begins with these digits.
fn nodes_by_prefix(prefix: &IdPrefix, announced: &[NodeId], state: &State) -> BTreeSet<NodeId> {
    let keys = prefix.keys();
    let members = state.members.range(keys.clone()).map(|(key, _)| *key);
    let wallets = state.ledger.wallets.range(keys.clone()).map(|(key, _)| *key);
    let supers = state.group.seats.iter().map(|row| row.holder.node);
    let validators = state.records.validators.set.iter().map(|validator| validator.node);
    let others = supers.chain(validators).chain(announced.iter().copied());
    members.chain(wallets).chain(others.filter(|key| keys.contains(key))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ambiguous_form_names_the_candidates() {
        let find = |found: &[u64]| {
            let unknown = || Problem::of(Code::UnknownNode);
            single(found.iter().copied().collect(), unknown, || (Code::BadPath, "several".into()))
        };

        assert_eq!(find(&[7]), Ok(7));
        assert_eq!(find(&[]).unwrap_err().code, Code::UnknownNode);

        let several = find(&[7, 8]).unwrap_err();
        assert_eq!((several.code, several.detail.as_str()), (Code::BadPath, "several: 7, 8"));
        assert_eq!(several.more["candidates"], serde_json::json!(["7", "8"]));
    }
}
