//! Completes shortened keys and digests, which people copy from tables.
//!
//! A request can name a node or a policy by at least 8 digits of its key or digest.
//! If several begin with the digits, the error lists them.

use std::collections::BTreeSet;

use api::problem::{Code, Problem};
use kernel::base::id::{Digest, IdPrefix, NodeId, ParseIdError};
use kernel::machine::state::State;
use rest::short_ids::single;

use super::App;
use super::response::Freshness;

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
    let announced: Vec<NodeId> = app.part.announced.current().into_keys().collect();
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
