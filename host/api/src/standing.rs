//! Bans and other changes of standing.

mod bans;

use crate::change::Changed;
use crate::operation::operations;

pub use bans::*;

operations! {
    /// Lists bans.
    ///
    /// Without a position, this is the newest page; within a page, the oldest comes first.
    Bans = get "/v1/bans", Read => 200 Bans,
        "bans" in "read";

    /// Bans one member or several for a number of rounds.
    Ban = post "/v1/bans", Operator, BanBody => 201 Banned,
        "ban" in "operator", 200 "`dry_run`: nobody was banned" [body = Banned];

    /// Lifts bans and suspensions.
    ///
    /// The members become `good`, with 0 strikes and an empty memory of the ban policy. They return to the queue when they
    /// next connect. With `policy`, a member whose ban or suspension was held, so that it never took
    /// effect, keeps its standing and loses its strikes. The last bans that this policy has given since that round are
    /// cleared too, so that they lengthen no later ban.
    LiftBans = post "/v1/bans/lift", Operator, LiftBody => 200 Changed,
        "lift" in "operator";
}
