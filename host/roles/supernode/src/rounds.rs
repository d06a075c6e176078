//! The rounds of a super. The [`main_loop`] owns the followers' streams and the clock, and the [`leader`] settles each
//! round. Neither makes a decision: they pass messages to the kernel, and propose its results to the group.

pub mod follower_links;
mod follower_updates;
mod goodbye;
mod hello;
pub mod leader;
pub mod link_watch;
pub mod load_watch;
pub mod main_loop;
mod observing;
pub mod peers;
mod super_messages;
mod unprepared;
