//! Points: balances, their movements, payouts, and proofs of them.

mod compensations;
mod deductions;
mod earnings;
mod ledger;
mod payouts;
mod statements;

use kernel::NodeId;

use crate::envelope::Envelope;
use crate::operation::operations;

pub use compensations::*;
pub use deductions::*;
pub use earnings::*;
pub use ledger::*;
pub use payouts::*;
pub use statements::*;

operations! {
    /// Lists the points that members earned, claimed, were paid and lost.
    ///
    /// `/get_rewards` is a short name for this route.
    Rewards = get "/v1/rewards", Read => 200 Rewards,
        "rewards" in "read";

    /// Moves earned points to a wallet.
    ///
    /// If the node has an owner key, only that key may sign, and the payload names the `node`.
    ///
    /// Repeating a claim is safe: it is paid only once, and the response is the first one with `repeated`, even after later
    /// claims. This also applies if the claim is signed again, with the same sequence or the same `Idempotency-Key`. Another
    /// key under the same sequence gets `stale_sequence`.
    Claim = post "/v1/claims", Public, Envelope
        [description = "The payload is a ClaimPayload, type application/vnd.pingward.claim+json"] => 200 Paid,
        "claim" in "signed", 403 "wrong_signer", 409 "overclaim, stale_sequence, nothing_to_pay",
        429 "slow_down: too many claims of this key in one round";

    /// Moves points between wallets.
    ///
    /// Repeating a transfer is safe: the points move only once, and the response is the first one with `repeated`, even
    /// after later transfers. This also applies if the transfer is signed again, with the same sequence or the same
    /// `Idempotency-Key`. Another key under the same sequence gets `stale_sequence`.
    Transfer = post "/v1/transfers", Public, Envelope
        [description = "The payload is a TransferPayload, type application/vnd.pingward.transfer+json"]
        => 200 TransferDone,
        "transfer" in "signed", 409 "insufficient, stale_sequence";

    /// Returns the latest statement, and how far each validator has checked the rounds.
    Statements = get "/v1/statements", Read => 200 StatementsView,
        "statements" in "read";

    /// Returns the balances and the standing of a key, with the proof that a quorum of the validators signed them.
    ///
    /// `pingward verify` checks the response offline.
    NodeStatement(NodeId) = get "/v1/statements/{node}", Own => 200 HoldingView,
        "node_statement" in "read"
        [params(("node" = String, Path, description = "Public key of a member or wallet, 64 hex digits"))];

    /// Returns a key's balances and the next sequences for its claims and transfers.
    Account(NodeId) = get "/v1/accounts/{key}", Own => 200 AccountView,
        "account" in "read" [params(("key" = String, Path, description = "Public key, 64 hex digits, or `treasury`"))];

    /// Lists movements of a key's points, each with its round and policy.
    ///
    /// Without a position, this is the newest page; within a page, the oldest comes first. Entries are stored for
    /// `history.statements_days`; the rewards of rounds that history has deleted are one entry per day. A period
    /// that would divide such an entry is refused.
    ///
    /// For `treasury`, the payments of each round are omitted; their sum is `issued` of the round.
    Entries(NodeId) = get "/v1/accounts/{key}/entries", Own => 200 Entries
        [description = "With `format=csv`: all movements as a file",
        content((Entries = "application/json"), (String = "text/csv"))],
        "entries" in "read" [params(("key" = String, Path, description = "Public key, 64 hex digits, or `treasury`"))];

    /// Returns what nodes earned in each day or month, with sums per node, per period and in total, and their payouts.
    ///
    /// Claims, payouts and transfers are not income. The sums of a period with the status `exact` never change: if a later
    /// answer has others, its status is `approximate` or `incomplete`, and `notes` says why.
    ///
    /// An answer has at most 1100 periods, and at most 200,000 nodes times periods. A CSV file can have 2,000,000. It is
    /// streamed, and a response that cannot reach its end is aborted.
    Earnings = get "/v1/earnings", Own => 200 Earnings
        [content((Earnings = "application/json"), (String = "text/csv"))],
        "earnings" in "read", 404 "unknown_node";

    /// Lists the closed payouts. Without a position, this is the newest page.
    Payouts = get "/v1/payouts", Read => 200 Payouts,
        "payouts" in "read";

    /// Closes a payout: moves the earned points of all members with a payout address out, and stores one row for each.
    ///
    /// The field `after` must name the cluster's last payout, so that a cluster on an old disk pays nothing twice.
    ///
    /// A name is closed only once, whatever its capitals. Repeating the request moves nothing, and returns the same payout
    /// with `repeated`. Another price, minimum or cut-off gets `other_terms`. If payouts need approvals, the close pays the rows of its request. pingward
    /// sends no money.
    ClosePayout = post "/v1/payouts", Admin, ClosePayoutBody => 201 PayoutAnswer
        [description = "This request has closed the payout"],
        "close_payout" in "operator", 200 "It was closed before, or this is a dry run" [body = PayoutAnswer],
        400 "after_missing", 409 "addresses_missing, after_outdated, after_unknown, bad_cut_off, other_terms",
        412 "changed";

    /// Returns a closed payout.
    Payout(String) = get "/v1/payouts/{name}", Read => 200 PayoutView,
        "payout" in "read" [params(("name" = String, Path, description = "Name of the payout"))], 404 "unknown_payout";

    /// Lists what each member got in a payout. The rows are stored permanently, and only `returned` can change.
    ///
    /// For cumulative amounts, add up the rows of all payouts up to this one's `number` by address, without returned ones.
    /// A file has the column `amount` if the payout has a price, and `returned` if it has returned rows.
    ///
    /// With `payouts.hide_addresses`, the addresses of others are `hidden`, and only operators get the file. In a private
    /// network, a key token gets only its own rows.
    PayoutRows(String) = get "/v1/payouts/{name}/rows", Own => 200 PayoutRows
        [description = "With `format=csv`: all rows as a file",
        content((PayoutRows = "application/json"), (String = "text/csv"))],
        "payout_rows" in "read" [params(("name" = String, Path, description = "Name of the payout"))],
        404 "unknown_payout";

    /// Moves the points of a payout, or of one address in it, back to the earned points of their members.
    ///
    /// Use it if a transfer failed, or the payout was a mistake. A later payout pays the points, which are no new income. The
    /// rows stay, marked as `returned`, and so does the name. All rows are returned or none, and a row only once, so repeating
    /// the request is safe.
    ReturnPayout(String) = post "/v1/payouts/{name}/returns", Admin, ReturnPayoutBody => 200 ReturnAnswer,
        "return_payout" in "operator" [params(("name" = String, Path, description = "Name of the payout"))],
        404 "unknown_payout, not_in_payout";

    /// Returns the points that a reward policy has taken from each member, and that no compensation has given back.
    ///
    /// An answer covers at most 4,096 rounds; repeat the request with its `next_round`. To give the points back, send the
    /// node, the points and the round of each line to `POST /v1/compensations`.
    Deductions = get "/v1/deductions", Auditor => 200 Deductions,
        "deductions" in "operator",
        404 "unknown_round: the policy may have taken points in rounds that are no longer stored",
        409 "line_paid: the cluster no longer knows whether some points were given back";

    /// Pays members from the treasury, either all lines or none.
    Compensate = post "/v1/compensations", Admin, CompensateBody => 200 CompensateAnswer
        [description = "Paid; with `dry_run`, what would be paid"],
        "compensate" in "operator";
}
