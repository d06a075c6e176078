//! Settled rounds.

mod reach;
mod series;
mod settled;

use kernel::{Digest, NodeId};

use crate::change::Reason;
use crate::operation::operations;
use crate::policies::InputsView;

pub use reach::*;
pub use series::*;
pub use settled::*;

operations! {
    /// Lists settled rounds.
    ///
    /// Without a position, this is the newest page; within a page, the oldest comes first.
    Rounds = get "/v1/rounds", Read => 200 Rounds,
        "rounds" in "read";

    /// Returns a settled round, with the data that its guard checked and the call of each slot's policy.
    Round(u64) = get "/v1/rounds/{round}", Read => 200 RoundView,
        "round" in "read" [params(("round" = u64, Path, description = "Round number"))];

    /// Lists the members of a settled round, with their presence, checks and points.
    RoundMembers(u64) = get "/v1/rounds/{round}/members", Read => 200 RoundMembers,
        "round_members" in "read" [params(("round" = u64, Path, description = "Round number"))];

    /// Returns presence, points and fuel of the latest rounds, summed in buckets.
    RoundSeries = get "/v1/rounds/series", Read => 200 RoundSeries,
        "round_series" in "read";

    /// Lists a member's presence, points, response times and readings in each round.
    ///
    /// Without a position, this is the newest page. A page has at most 100 rounds, also with a higher `limit`.
    NodeRounds(NodeId) = get "/v1/nodes/{node}/rounds", Own => 200 NodeRounds,
        "node_rounds" in "read"
        [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))];

    /// Returns the network's uptime on each of the last 90 days.
    NetworkDays = get "/v1/days", Read => 200 DailyPresence,
        "network_days" in "read";

    /// Returns a member's uptime on each of the last 90 days.
    NodeDays(NodeId) = get "/v1/nodes/{node}/days", Own => 200 DailyPresence,
        "node_days" in "read" [params(("node" = String, Path, description = "Public key of the node, 64 hex digits"))];

    /// Returns the input and answer of a slot's policy in a round, for each member.
    ///
    /// The input is rebuilt from history and checked against its digest in the settlement. No token is needed if the
    /// super's config sets `rest.public_inputs`.
    Inputs(u64) = get "/v1/rounds/{round}/inputs", Read => 200 InputsView,
        "inputs" in "operator" [params(("round" = u64, Path, description = "Round number")), security(("token" = []))];

    /// Returns the WebAssembly file of the policy that had a slot in a round.
    ///
    /// No token is needed if the super's config sets `rest.public_inputs`.
    RoundComponent(u64) = get "/v1/rounds/{round}/component", Read => 200 Vec<u8> [description = "The component",
        content_type = "application/octet-stream"],
        "round_component" in "operator" [params(("round" = u64, Path, description = "Round number")),
        security(("token" = []))];

    /// Trusts the observations of the last settled round.
    ///
    /// Use this if rounds stay suspect because many members are really down. Later rounds are compared with the members
    /// that were up in the last settled round.
    AcceptRound = post "/v1/rounds/accept", Admin, Reason => 200 Accepted,
        "accept_round" in "operator";

    /// Downloads a past state, from which the selected rounds can be replayed.
    ///
    /// `pingward policy backtest` reads it. The bytes have this super's storage format.
    HistoryStart = get "/v1/history/start", Auditor => 200 Vec<u8> [content_type = "application/octet-stream"],
        "history_start" in "operator", 404 "unknown_round: none of the selected rounds can be replayed";

    /// Downloads about 1 MiB of the log entries in history.
    ///
    /// `pingward policy backtest` reads them. The bytes have this super's storage format.
    HistoryEntries = get "/v1/history/entries", Auditor => 200 Vec<u8> [content_type = "application/octet-stream"],
        "history_entries" in "operator", 404 "unknown_round: the entries are no longer stored";

    /// Downloads the component of a policy that is in use or that the stored history names.
    HistoryComponent(Digest) = get "/v1/history/components/{digest}", Auditor => 200 Vec<u8>
        [content_type = "application/octet-stream"],
        "history_component" in "operator"
        [params(("digest" = String, Path, description = "SHA-256 of the component's bytes"))],
        404 "unknown_policy: the component is not stored";
}
