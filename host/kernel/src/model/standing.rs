//! What a member and the history store about bans.

pub mod ban;
pub mod grounds;

pub use ban::{BanOrigin, BanTerms, LastBan};
pub use grounds::{BanRecord, CheckGrounds, Grounds, Hits, PingResult, ReadingGrounds, Sighting, Verdict};
