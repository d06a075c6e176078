//! Completes shortened keys and digests, which people copy from tables.
//!
//! A request can name a node, a policy or a record by at least 8 digits of its key or digest. The complete ones are in the
//! state of a super, and in the record store of other nodes. If several begin with the digits, the error lists them.

use std::collections::BTreeSet;

use api::problem::{Code, Problem};
use kernel::base::id::{Digest, IdPrefix, NodeId, ParseIdError};
use kernel::machine::state::State;

use super::capacity::blocking;
use super::response::Freshness;
use super::{App, store_failed};

/// Maximum number of candidates in an error.
const MAX_LISTED: usize = 10;

/// Reads the key of a node or wallet, or completes it. `name` is the parameter, and `invalid` the code for a text that is
/// neither.
///
/// # Errors
/// `invalid`, also if several keys begin with the digits; `unknown_node` if none does; `wrong_role` if this node is no
/// super.
pub async fn find_node(app: &App, (name, invalid): (&str, Code), text: &str) -> Result<NodeId, Problem> {
    let error = match NodeId::parse(text) {
        Ok(node) => return Ok(node),
        Err(error) => error,
    };
    let prefix = IdPrefix::parse(text).filter(|_| error != ParseIdError::WeakKey);
    let prefix = prefix.ok_or_else(|| Problem::new(invalid, format!("{name}: {error}")))?;
    let digits = prefix.digits().to_owned();
    let announced: Vec<NodeId> = app.super_part()?.announced.current().into_keys().collect();
    let found = app.read(Freshness::LOCAL, move |state| nodes_with(&prefix, &announced, state)).await?.body;
    single(
        found,
        || Problem::new(Code::UnknownNode, format!("{name}: no key begins with {digits}")),
        || (invalid, format!("{name}: several keys begin with {digits}")),
    )
}

/// Reads the digest of a policy, or completes it, like [`find_node`].
///
/// # Errors
/// As [`find_node`], but with `unknown_policy`.
pub async fn find_policy(app: &App, (name, invalid): (&str, Code), text: &str) -> Result<Digest, Problem> {
    let error = match text.parse::<Digest>() {
        Ok(digest) => return Ok(digest),
        Err(error) => error,
    };
    let prefix = IdPrefix::parse(text).ok_or_else(|| Problem::new(invalid, format!("{name}: {error}")))?;
    let digits = prefix.digits().to_owned();
    let found = app.read(Freshness::LOCAL, move |state| {
        state.policies.range(prefix.digests()).map(|(digest, _)| *digest).collect::<BTreeSet<Digest>>()
    });
    let unknown = || Problem::new(Code::UnknownPolicy, format!("{name}: no policy's digest begins with {digits}"));
    single(found.await?.body, unknown, || (invalid, format!("{name}: several policies begin with {digits}")))
}

/// Reads the digest of a record, or completes it. Supers know the records that have not expired, and other nodes those
/// that they store.
///
/// # Errors
/// `bad_path`, also if several records begin with the digits; `unknown_record` if none does.
pub async fn find_record(app: &App, text: &str) -> Result<Digest, Problem> {
    let error = match text.parse::<Digest>() {
        Ok(digest) => return Ok(digest),
        Err(error) => error,
    };
    let prefix = IdPrefix::parse(text);
    let prefix = prefix.ok_or_else(|| {
        Problem::new(Code::BadPath, format!("the digest: {error}"))
            .hint("use `sha256:` and 64 hex digits, or at least 8 of the digits")
    })?;
    let digits = prefix.digits().to_owned();
    let found: BTreeSet<Digest> = if app.context().as_super().is_some() {
        let read = app.read(Freshness::LOCAL, move |state| {
            state.record_index.digests.range(prefix.digests()).map(|(digest, _)| *digest).collect::<BTreeSet<Digest>>()
        });
        read.await?.body
    } else {
        let store = app.records()?.store.borrow().clone();
        let read = blocking(move || store.map(|store| store.digests_with(&prefix)).transpose());
        read.await?.map_err(store_failed)?.unwrap_or_default()
    };
    let unknown = || {
        Problem::new(Code::UnknownRecord, format!("no record that is stored here begins with {digits}"))
            .hint("use all 64 digits: the node then asks the validators")
    };
    single(found, unknown, || (Code::BadPath, format!("several records begin with {digits}")))
}

/// The only item, or an error.
fn single<T: ToString>(
    found: BTreeSet<T>,
    unknown: impl FnOnce() -> Problem,
    ambiguous: impl FnOnce() -> (Code, String),
) -> Result<T, Problem> {
    if found.len() > 1 {
        let (code, message) = ambiguous();
        let candidates: Vec<String> = found.iter().take(MAX_LISTED).map(ToString::to_string).collect();
        let detail = format!("{message}: {}", candidates.join(", "));
        return Err(Problem::new(code, detail).hint("use one of them, or more digits").with("candidates", candidates));
    }
    found.into_iter().next().ok_or_else(unknown)
}

/// The members, wallets, supers, validators and announced nodes whose key begins with these digits.
fn nodes_with(prefix: &IdPrefix, announced: &[NodeId], state: &State) -> BTreeSet<NodeId> {
    let keys = prefix.keys();
    let members = state.members.range(keys.clone()).map(|(key, _)| *key);
    let wallets = state.wallets.range(keys.clone()).map(|(key, _)| *key);
    let supers = state.meta.seats.iter().map(|row| row.holder.node);
    let validators = state.validators.set.iter().map(|validator| validator.node);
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
