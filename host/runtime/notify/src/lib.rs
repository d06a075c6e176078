//! Notifications: the changes that a person should learn of, each with a sentence.
//! See `docs/reference/notifications.md`.
//!
//! Each of the three [`senders`] turns what it sees into [`reading`]s of nodes. From these, [`outages`] decides when people
//! hear of an outage, of a ban and of the return, and [`symptoms`] keeps everything else about that failure out of their
//! texts. [`delivery`] queues the notifications for each hook, until the hook has accepted them.
#![forbid(unsafe_code)]

pub mod condition;
pub mod delivery;
mod notification;
pub mod outages;
pub mod reading;
pub mod senders;
pub mod symptoms;

pub use config::Kind;
pub use delivery::Sink;
pub use notification::{Notification, Subject, Summary};
