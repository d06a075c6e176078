//! Balances of members and wallets, and movements of points, as JSON.

use kernel::model::members::Member;
use kernel::{Digest, LineKind, NodeId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::EntriesTotal;
use crate::json::non_empty;
use crate::paging::{HistoryLinks, PageLinks};
use crate::typed::Typed;

/// A member's points.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RewardView {
    /// The member's public key.
    #[schema(value_type = String)]
    pub node: Typed<NodeId>,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// Address that the member reports in its pongs; null if the client may not see addresses.
    pub address: Option<String>,
    /// Points that are neither claimed nor paid out.
    pub earned: i64,
    /// Total of points ever claimed or paid out: `claimed_to_wallets` plus `paid_out`.
    pub claimed: i64,
    /// The part of `claimed` that went to wallets.
    pub claimed_to_wallets: i64,
    /// The part of `claimed` that payouts took and did not return.
    pub paid_out: i64,
    /// Total of penalties ever paid.
    pub penalties: i64,
    /// Total of points that reward policies have taken, from feature level 16 on. A compensation does not lower it.
    #[serde(default)]
    pub deductions: i64,
}

impl RewardView {
    /// Reads a member's points from the state.
    pub fn of(node: &NodeId, member: &Member, shows_addresses: bool) -> Self {
        Self {
            node: node.into(),
            name: non_empty(&member.profile.name),
            address: member.profile.address.clone().filter(|_| shows_addresses),
            earned: member.hot.earned.0,
            claimed: member.hot.claimed.0,
            claimed_to_wallets: member.claimed().0,
            paid_out: member.paid_out().0,
            penalties: member.hot.penalties.0,
            deductions: member.hot.deductions.0,
        }
    }
}

/// The balances of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AccountView {
    /// The key, or `treasury`.
    pub key: String,
    /// Display name; null if the key is not a node or has no name.
    pub name: Option<String>,
    /// Balance of `earned:<key>`; null if the key is not a member.
    pub earned: Option<i64>,
    /// Balance of `wallet:<key>`; 0 if there is no wallet, null for the treasury.
    pub wallet: Option<i64>,
    /// The treasury's balance, which is minus the sum of all other balances; null for every other key.
    pub balance: Option<i64>,
    /// Total of points ever claimed or paid out; null if the key is not a member.
    pub claimed: Option<i64>,
    /// The part of `claimed` that went to wallets; null if the key is not a member.
    pub claimed_to_wallets: Option<i64>,
    /// The part of `claimed` that payouts took and did not return; null if the key is not a member.
    pub paid_out: Option<i64>,
    /// Total of penalties ever paid; null if the key is not a member.
    pub penalties: Option<i64>,
    /// The lowest valid sequence for the next claim; null if the key is not a member.
    pub next_sequence: Option<u64>,
    /// The lowest valid sequence for the next transfer; null if the key has no wallet.
    pub next_transfer_sequence: Option<u64>,
    /// The key that alone may claim the earned points; null if that is `key`, or if `key` is not a member.
    #[schema(value_type = Option<String>)]
    pub owner: Option<Typed<NodeId>>,
    /// The key that has replaced this key of a node; null if it was not replaced.
    #[schema(value_type = Option<String>)]
    pub successor: Option<Typed<NodeId>>,
}

/// A movement of points between two accounts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct EntryView {
    /// Log index of the movement.
    pub index: u64,
    /// Number of this movement among those with the same log index.
    pub part: u32,
    /// The last settled round when the points moved; for a compensation, the round that it compensates for.
    pub round: Option<u64>,
    /// Set if the entry is the sum of a day's rewards or deductions: it covers the rounds from this one to `round`.
    pub first_round: Option<u64>,
    /// Time of the movement, ms since 1970.
    pub time_ms: u64,
    /// `reward`, `deduction`, `claim`, `penalty`, `compensation`, `wallet_fee`, `transfer`, `record_fee`, `payout`,
    /// `payout_return`.
    #[schema(value_type = String)]
    pub kind: Typed<LineKind>,
    /// The account that was debited: `treasury`, `earned:<node>` or `wallet:<key>`.
    pub from: String,
    /// The account that was credited; `paid` for a payout.
    pub to: String,
    /// Amount in points, above zero.
    pub points: i64,
    /// By how much the key's earned points and wallet changed together: `points`, minus `points`, or 0 for a claim to its
    /// own wallet.
    #[serde(default)]
    pub amount: i64,
    /// Digest of the policy that caused the movement; null if none did.
    #[schema(value_type = Option<String>)]
    pub policy: Option<Typed<Digest>>,
    /// Why the points were moved; null if no reason was given.
    pub reason: Option<String>,
}

/// A page of movements.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Entries {
    /// The movements, oldest first.
    pub entries: Vec<EntryView>,
    /// The sums of a key's movements in the whole period. Only on the first page of a request with `from` or `to`; absent
    /// if the period has too many movements.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<EntriesTotal>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: HistoryLinks,
}

/// A page of members' points, ordered by public key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rewards {
    /// All members, including those outside of the queue.
    pub rewards: Vec<RewardView>,
    /// Total of all points ever issued.
    pub total_issued: i64,
    /// Number of members on all pages; only with `sort`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub total: Option<u64>,
    /// The neighbouring pages.
    #[serde(flatten)]
    pub links: PageLinks,
}

/// A claim that was paid.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Paid {
    /// SHA-256 of the payload. A repeat has that of the first claim.
    #[schema(value_type = String)]
    pub claim: Typed<Digest>,
    /// Points credited to the wallet.
    pub paid: i64,
    /// Earned points that remain.
    pub earned: i64,
    /// Balance of the wallet after the claim.
    pub wallet: i64,
    /// Whether an earlier request has moved these points, so that this one has moved none.
    pub repeated: bool,
}

/// A completed transfer.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct TransferDone {
    /// SHA-256 of the payload. A repeat has that of the first transfer.
    #[schema(value_type = String)]
    pub transfer: Typed<Digest>,
    /// Points debited from the signer's wallet.
    pub amount: i64,
    /// Points credited to the other wallet. The first credit to a new wallet is reduced by the fee for the wallet.
    pub credited: i64,
    /// Balance of the signer's wallet after the transfer.
    pub wallet: i64,
    /// Whether an earlier request has moved these points, so that this one has moved none.
    pub repeated: bool,
}
