//! What policies decided over a range of rounds.

use std::collections::BTreeMap;

use serde::Serialize;
use utoipa::ToSchema;

use crate::standing::MoveView;

/// The decisions of a slot in the latest rounds.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Decisions {
    /// The buckets, oldest first. Those of `ban` begin later than requested if they would have over 20,000 decisions.
    pub buckets: Vec<DecisionBucket>,
    /// The changes of the active policy in these rounds, oldest first.
    pub swaps: Vec<Swap>,
}

/// The decisions of consecutive rounds.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct DecisionBucket {
    /// The last round.
    pub round: u64,
    /// Time of its settlement, ms since 1970.
    pub time_ms: u64,
    /// For `reward` and `check`, the decisions of that round. For `ban`, the changes of standing in all rounds.
    pub decisions: Vec<Decision>,
}

/// The members that got the same decision for the same reason.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct Decision {
    /// For `reward`: `paid`, `unpaid` or `charged`. For `ban`: the new standing. For `check`: `passed`, `failed` or
    /// `unknown`.
    pub outcome: &'static str,
    /// The policy's reason; null if it gave none, and for a check.
    pub reason: Option<String>,
    /// For `unpaid`, why the policy's answer did not apply: `no_owner` (listed), `suspect_round`, `outdated`, `retired`,
    /// `away`, `outage`, `points_withheld` (suspended or banned) or `points_limited`. Otherwise null.
    pub withheld: Option<&'static str>,
    /// Number of members.
    pub nodes: u64,
    /// The sum of their points; null unless the slot is `reward`.
    pub points: Option<i64>,
}

/// The first round of another policy, or of another config.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Swap {
    /// Round number.
    pub round: u64,
    /// Time of its settlement, ms since 1970.
    pub time_ms: u64,
    /// Digest of the new policy; null if the slot has had none since.
    pub digest: Option<String>,
    /// Its name; null if it has none.
    pub name: Option<String>,
}

/// What the policies decided last.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct PageDecisions {
    /// The active policies. A reward policy is left out until the network pays, and a check while checks are off.
    pub policies: Vec<PagePolicy>,
    /// Null if the network has never paid.
    pub points: Option<PagePoints>,
}

/// An active policy.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct PagePolicy {
    /// `reward`, `ban`, `signing` or `check`.
    pub slot: &'static str,
    /// Its name; null if it has none.
    pub name: Option<String>,
    /// For `reward` and `check`, the decisions of the last settled round, the most frequent one first.
    pub decisions: Vec<Decision>,
    /// For `ban`, the latest change to each standing, newest first. Changes by operators are left out.
    pub moves: Vec<MoveView>,
    /// By the standing of each of `moves`, the number of members that got it in the same round, up to about 20,000.
    pub move_counts: BTreeMap<String, u64>,
}

/// The points of the network.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct PagePoints {
    /// All points that were ever issued.
    pub issued: i64,
    /// The points that the present members have claimed or were paid out.
    pub claimed: i64,
    /// The part of `claimed` that went to wallets, without payouts.
    pub claimed_to_wallets: i64,
    /// The points of all payouts, as in `/v1/payouts`.
    pub paid_out: i64,
    /// The three members with the most points.
    pub top: Vec<Earner>,
}

/// A member with its points.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Earner {
    /// Its public key.
    pub node: String,
    /// Display name; null if it has none.
    pub name: Option<String>,
    /// As in `/v1/nodes`.
    pub points: i64,
}
