//! How supers observe a round, from its opening to its settlement. All of this happens in memory: pings are not written
//! to the log.
//!
//! A *round* answers one question, by default every 10 seconds: which members work? The *supers* are the servers that
//! find out. They share a Raft log, and one of them is its leader. Only the round's result enters that log, as one
//! command: the *settlement*.
//!
//! ```text
//! every super   ping, check --> partial report
//!                                     |
//! the leader                        merge --> blame --> guard --> ban policy --> reward policy
//!                                                                                      | Raft log
//! every super                                                                 apply the settlement
//! ```
//!
//! # Terms
//! - The *queue* is the list of members that a round observes, sorted by key. Reports refer to a member by its
//!   *position* in the queue, and a *column* has one value for each position.
//! - A *follower* is a member that runs pingward and answers pings. A *listed* member is only a URL that supers check.
//! - A *seat* is a super's number. A set of supers is a byte with one bit for each seat.
//! - A round's *base* is the last round that was settled when it opened. Its *term* is the Raft term of its leader.
//! - A member's *presence* is its result as policies see it: `up`, `down` or `unknown`.
//!
//! # Steps
//! The leader opens a round ([`OpenRound`](crate::model::rounds::OpenRound)). On every super, [`walk`] pings each member of the queue once, and some
//! members twice. A member answers with a pong or with a ping of its own. When the time to answer the last ping is
//! over, the super sends its observations to the leader in one signed [`PartialReport`](crate::model::rounds::PartialReport). On the leader, [`merge`]
//! combines all partial reports into one [`Report`](crate::model::rounds::Report), which has the [`facts`](crate::model::rounds::facts) of each member. [`blame`] decides whether a
//! member that did not serve is down or excused, and [`guard`] whether the cluster itself is the likely cause.
//!
//! The [`observer`] runs the walks of one super. [`leader`] decides when to open, merge and settle a round. [`opening`] contains the conditions for opening a round,
//! and decides when a super accepts followers. See `protocol.md#rounds`.
//!
//! Invariant: observations are valid only in their round and term. Messages with a lower term are dropped.

pub mod blame;
pub mod draw;
pub mod grace;
pub mod guard;
pub mod leader;
pub mod link;
pub mod lone;
pub mod merge;
pub mod observer;
pub mod opening;
pub mod walk;

#[cfg(test)]
pub(crate) mod fixture;
#[cfg(test)]
mod tests;
