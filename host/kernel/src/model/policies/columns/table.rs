//! The table of the extra columns, each with its feature. A name is valid only if it matches a row.

use super::extra::{CheckField, Extra, Observed};
use super::labels::LabelColumn;
use crate::model::members::readings;
use crate::{Feature, Seat};

const NAME_BYTES: usize = 4_096;

struct Row {
    name: &'static str,
    /// No policy may request the column without this feature, because some supers could not fill it.
    feature: Feature,
    form: Form,
}

/// How a requested name becomes a column.
enum Form {
    Fixed(Extra),
    /// `N` in the row's name stands for a seat.
    PerSeat(fn(Seat) -> Observed),
    /// The function reads the rest of the name, from the place of `KEY` on.
    PerLabel(fn(&str) -> Option<LabelColumn>),
    /// `NAME` in the row's name stands for the name of a reading.
    PerReading(fn(String) -> Extra),
}

macro_rules! columns {
    ($($name:literal, $feature:ident, $form:ident($content:expr), $doc:literal;)*) => {
        /// Extra columns that a policy may request, with their contents. `N` is a seat, 0 to 7. A policy that requests any
        /// other column is rejected at admission.
        pub const EXTRA: [(&str, &str); [$($name),*].len()] = [$(($name, $doc)),*];

        const ROWS: &[Row] = &[$(Row { name: $name, feature: Feature::$feature, form: Form::$form($content) }),*];
    };
}

// A row has the name, the feature, the `Form` and the content. A new column needs a feature that no release has.
// The columns of checks and `member.listed` are younger than `Original`, but released supers stage them at any level.
columns! {
    "observer.N.presence", Original, PerSeat(Observed::Presence),
        "presence that the super on seat N observed: 0 down, 1 up, 2 unknown";
    "observer.N.rtt-us", Original, PerSeat(Observed::RttUs),
        "lowest round trip that the super on seat N measured, µs; 0 = none";
    "check.result", Original, Fixed(Extra::Observed(Observed::Check(None, CheckField::Outcome))),
        "merged result of the checks: 0 failed, 1 passed, 2 unknown";
    "check.reason", Original, Fixed(Extra::Observed(Observed::Check(None, CheckField::Reason))),
        "reason code of that result; codes above 2000 are the host's; 0 = none";
    "check.value", Original, Fixed(Extra::Observed(Observed::Check(None, CheckField::Value))),
        "median value of the checks with that result; 0 = none";
    "check.us", Original, Fixed(Extra::Observed(Observed::Check(None, CheckField::DurationUs))),
        "duration of the check with that value, µs; 0 = none";
    "observer.N.check-result", Original, PerSeat(|seat| Observed::Check(Some(seat), CheckField::Outcome)),
        "result of the check by the super on seat N: 0 failed, 1 passed, 2 unknown";
    "observer.N.check-value", Original, PerSeat(|seat| Observed::Check(Some(seat), CheckField::Value)),
        "value of the check by the super on seat N; 0 = none";
    "member.listed", Original, Fixed(Extra::Listed),
        "1 for a listed member, which has no follower and so neither a round trip nor data; else 0";
    "member.response-us", MemberColumns, Fixed(Extra::Observed(Observed::ResponseUs)),
        "round trip of a follower, or duration of a listed member's passed check, µs; 0 = none";
    "member.owner", MemberColumns, Fixed(Extra::Owner),
        "the same number for members with the same owner key; 0 = none";
    "member.away-ms", MemberColumns, Fixed(Extra::AwayMs),
        "time for which the member was switched off since it first joined, ms";
    "label.KEY", MemberColumns, PerLabel(LabelColumn::group),
        "the same number for members with the same value of that label; 0 = none";
    "label.KEY=VALUES", MemberColumns, PerLabel(LabelColumn::matches),
        "1 if the label has one of the values; each further list after a `;` gets the next bit";
    "number.KEY", Quantities, PerLabel(LabelColumn::number),
        "that label as a whole number; the lowest 64-bit number if it is missing or unreadable";
    "member.last-ban-ms", LastBans, Fixed(Extra::LastBanMs),
        "length of the last ban by a policy that the member has served, ms; 0 = none";
    "member.last-ban-end-ms", LastBans, Fixed(Extra::LastBanEndMs),
        "when the member returned from that ban, ms since 1970; 0 = none";
    "reading.NAME", Readings, PerReading(Extra::Reading),
        "that reading in millionths; the lowest 64-bit number if it is missing or beyond ±9,000,000,000";
}

impl Row {
    fn parse(&self, name: &str) -> Option<Extra> {
        match &self.form {
            Form::Fixed(column) => (name == self.name).then(|| column.clone()),
            Form::PerSeat(column) => {
                let (prefix, suffix) = self.name.split_once('N')?;
                match name.strip_prefix(prefix)?.strip_suffix(suffix)?.as_bytes() {
                    [digit @ b'0'..=b'7'] => Some(Extra::Observed(column(Seat(digit - b'0')))),
                    _ => None,
                }
            }
            Form::PerLabel(column) => {
                let (prefix, _) = self.name.split_once("KEY")?;
                column(name.strip_prefix(prefix)?).map(Extra::Label)
            }
            Form::PerReading(column) => {
                let reading = name.strip_prefix(self.name.strip_suffix("NAME")?)?;
                readings::is_name(reading).then(|| column(reading.into()))
            }
        }
    }
}

/// The column of that name, and the feature of its row.
pub(super) fn find(name: &str) -> Option<(Extra, Feature)> {
    if name.len() > NAME_BYTES || name.chars().any(char::is_control) {
        return None;
    }
    ROWS.iter().find_map(|row| Some((row.parse(name)?, row.feature)))
}

#[cfg(test)]
mod tests;
