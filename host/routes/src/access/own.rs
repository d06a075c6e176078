//! What a key may read about itself: its own account, the node that has it, and the nodes that it owns.

use std::collections::BTreeMap;

use api::problem::{Code, Problem};
use kernel::model::members::AdmissionError;
use kernel::model::points::{PayoutAddress, PayoutRow};
use kernel::{IdPrefix, NodeId, State};
use rest::access::Caller;
use rest::short_ids::single;

use crate::App;
use crate::response::Freshness;

/// The nodes of a key. The default has none, and stands for a client without a key.
#[derive(Clone, Debug, Default)]
pub struct OwnNodes {
    key: Option<NodeId>,
    /// The name of each node, by its current key.
    names: BTreeMap<NodeId, String>,
    /// The current owner of each node, by its current and its earlier keys.
    owners: BTreeMap<NodeId, Option<NodeId>>,
}

impl OwnNodes {
    /// The nodes to which the client's reads are limited; `None` if it may read about all.
    pub async fn of_reader(app: &App, caller: Caller) -> Result<Option<Self>, Problem> {
        match caller.only_about(app) {
            Some(key) => Self::read(app, key).await.map(Some),
            None => Ok(None),
        }
    }

    /// The nodes whose payout addresses the client may see; `None` if it may see all addresses.
    pub async fn of_address_reader(app: &App, caller: Caller) -> Result<Option<Self>, Problem> {
        let hides_addresses =
            !caller.is_operator() && app.read(Freshness::LOCAL, State::hides_payout_addresses).await?.body;
        if !hides_addresses {
            return Self::of_reader(app, caller).await;
        }
        match caller.key() {
            Some(key) => Self::read(app, key).await.map(Some),
            None => Ok(Some(Self::default())),
        }
    }

    async fn read(app: &App, key: NodeId) -> Result<Self, Problem> {
        app.read(Freshness::LOCAL, move |state| Self::of_key(key, state)).await?.body
    }

    fn of_key(key: NodeId, state: &State) -> Result<Self, Problem> {
        // A replaced key may have been stolen, so it must not read about its successor.
        if let Err(replaced @ AdmissionError::Replaced(_)) = state.check_key(&key) {
            return Err(Problem::from(replaced));
        }

        let mut own = Self { key: Some(key), ..Self::default() };
        let itself = state.members.get(&key).map(|member| (&key, member));
        for (node, member) in itself.into_iter().chain(state.owned_by(key)) {
            own.names.insert(*node, member.profile.name.clone());

            let owner = member.owner_key();
            for (former, _) in member.former_keys() {
                own.owners.insert(*former, owner);
            }
            own.owners.insert(*node, owner);
        }
        Ok(own)
    }

    /// Whether the key is no node and owns none.
    pub fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// The key itself, and all keys of its nodes.
    pub fn keys(&self) -> impl Iterator<Item = NodeId> {
        self.owners.keys().copied().chain(self.key)
    }

    /// Finds one of these nodes by its key, its first digits or its name. The error does not reveal whether the text
    /// matches somebody else's node.
    pub fn find(&self, text: &str) -> Result<NodeId, Problem> {
        if let Ok(key) = NodeId::parse(text) {
            let is_own = self.key == Some(key) || self.owners.contains_key(&key);
            return if is_own { Ok(key) } else { Err(not_own()) };
        }

        let prefix = IdPrefix::parse(text).map(|prefix| prefix.keys());
        let by_digits = self.keys().filter(|key| prefix.as_ref().is_some_and(|keys| keys.contains(key)));
        let by_name = self.names.iter().filter(|(_, name)| *name == text.trim()).map(|(key, _)| *key);
        single(by_digits.chain(by_name).collect(), not_own, || (Code::BadQuery, "several of your nodes match".into()))
    }

    /// Whether a row of a payout is the key's own. A row stays with the owner that it paid, even if the node has
    /// another owner since.
    pub fn has_row(&self, row: &PayoutRow) -> bool {
        let paid_key = row.owner.unwrap_or(row.node);
        if self.key == Some(paid_key) {
            return true;
        }

        let Some(current_owner) = self.owners.get(&row.node) else { return false };
        row.owner.is_none() || row.owner == *current_owner
    }

    /// Hides the address of a row that is not the key's own.
    pub fn hide_address(&self, row: &mut PayoutRow) {
        if !self.has_row(row) {
            row.address = PayoutAddress::hidden();
        }
    }
}

/// The error for a key that asks about something else than itself.
pub fn not_own() -> Problem {
    Problem::new(Code::NoToken, "in this private network, a key reads only about itself and its nodes")
        .hint("use the key of that node or of its owner, or an operator's token")
        .with("needs", "auditor")
        .with("key_token", true)
}
