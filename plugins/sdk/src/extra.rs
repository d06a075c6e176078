//! Extra columns about the members: their labels, readings, owners, time away and response times.
//!
//! Request a column with [`About::extra`](crate::About::extra), and read it with [`Members::column`]:
//!
//! ```
//! use pingward_sdk::{About, Members, Pay, Presence, Settlement, extra};
//!
//! fn about() -> About {
//!     About::new("by-country", "1").extra(&extra::has_label("country", "NZ,AU"))
//! }
//!
//! fn settle(members: &Members<'_>) -> Result<Settlement, String> {
//!     let is_remote = members.column(&extra::has_label("country", "NZ,AU"))?;
//!     Ok(Settlement::each(members, |row| match row.presence {
//!         Presence::Up if is_remote.of(&row) == 1 => Pay::points(30),
//!         Presence::Up => Pay::points(10),
//!         Presence::Down | Presence::Unknown => Pay::NOTHING,
//!     }))
//! }
//! ```

use crate::{Members, Row};

/// 1 for a member that comes from a list, and has no follower; else 0.
pub const LISTED: &str = "member.listed";
/// The round trip of a follower, or the duration of a listed member's passed check, in µs; 0 = none.
pub const RESPONSE_US: &str = "member.response-us";
/// The same number for members with the same owner key; 0 = none. It is valid only within one round.
pub const OWNER: &str = "member.owner";
/// The time for which the member was switched off since it first joined, in ms. Bans, maintenance and faults of the
/// supers do not count.
pub const AWAY_MS: &str = "member.away-ms";

/// The column that is 1 if a label has one of these values, which are separated by commas. Capitals make no difference.
/// With up to 32 such lists, separated by semicolons, bit N answers list N.
#[must_use]
#[inline]
pub fn has_label(key: &str, values: &str) -> String {
    format!("label.{key}={values}")
}

/// The column with the same number for members with the same value of a label; 0 = none. The number is valid only within
/// one round.
#[must_use]
#[inline]
pub fn same_label(key: &str) -> String {
    format!("label.{key}")
}

/// The values of an extra column.
#[derive(Clone, Copy, Debug)]
pub struct Values<'a>(&'a [i64]);

impl Values<'_> {
    /// The value of a member.
    #[must_use]
    #[inline]
    pub fn of(&self, row: &Row) -> i64 {
        self.0.get(row.index).copied().unwrap_or(0)
    }
}

impl<'a> Members<'a> {
    /// An extra column, to read by row.
    ///
    /// # Errors
    /// The policy did not request it with [`About::extra`](crate::About::extra).
    #[inline]
    pub fn column(&self, name: &str) -> Result<Values<'a>, String> {
        let missing = || format!("the column `{name}` is missing: request it with `About::extra`");
        self.extra(name).map(Values).ok_or_else(missing)
    }
}

/// What the columns [`number`] and [`reading`] have for a member without a valid number.
pub const NO_NUMBER: i64 = i64::MIN;

/// The column with a label as a whole number, such as bytes served or a stake. Read it with [`Values::number`].
#[must_use]
#[inline]
pub fn number(key: &str) -> String {
    format!("number.{key}")
}

impl Values<'_> {
    /// A member's value in a column [`number`] or [`reading`]; `None` if it has no valid number.
    #[must_use]
    #[inline]
    pub fn number(&self, row: &Row) -> Option<i64> {
        self.0.get(row.index).copied().filter(|value| *value != NO_NUMBER)
    }
}

/// The length of the last ban by a policy that the member has served, in ms; 0 = none. The end of a ban clears the
/// member's memory, but not this.
pub const LAST_BAN_MS: &str = "member.last-ban-ms";
/// When the member returned from that ban, in ms since 1970; 0 = none.
pub const LAST_BAN_END_MS: &str = "member.last-ban-end-ms";

/// The column with a reading that followers report, in millionths: 21.4 is 21,400,000. Read it with [`Values::number`],
/// which gives `None` if the reading is missing or beyond ±9,000,000,000. A member can report any number.
#[must_use]
#[inline]
pub fn reading(name: &str) -> String {
    format!("reading.{name}")
}
