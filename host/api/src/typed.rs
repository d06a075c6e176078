//! Keys, digests and kinds in requests and answers. JSON has them as text, which another release may have written.

use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;

use kernel::model::access::{OperatorRole, TrustedRole};
use kernel::model::checks::{CheckMode, CheckOutcome, Transport};
use kernel::model::members::WarningCause;
use kernel::model::policies::{FaultKind, Slot};
use kernel::model::restore::Subject;
use kernel::model::rounds::{Condition, Exception, ExcuseKind, Observation, Presence};
use kernel::replay::history_reach::Purpose;
use kernel::rules::members::list::sync::RowEffect;
use kernel::rules::members::owner::objection::ObjectionStatus;
use kernel::rules::members::reliability::NoForecast;
use kernel::rules::policies::IncomingMemory;
use kernel::rules::rounds::welcome::ScheduledKind;
use kernel::{Digest, NodeId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A value that JSON has as text.
pub trait AsText: Copy + PartialEq {
    /// The text in JSON.
    fn to_text(self) -> Cow<'static, str>;

    /// The value with this text; `None` if this release has none.
    fn from_text(text: &str) -> Option<Self>;
}

/// A key or digest. A request may give it as any text, such as a name or its first digits, and the node completes that.
pub trait Identifier: AsText {}

impl Identifier for NodeId {}
impl Identifier for Digest {}

/// A key, digest or kind in a request or an answer.
///
/// A later release may send a kind that this one lacks, and that must not make the whole answer unreadable. Such a value
/// is unknown: it equals no `T`, and keeps its text. Compare with a `T`, or match on [`Typed::known`]. The text, to which
/// this dereferences, is for output, and needs the same care as any other text of an answer.
///
/// A kind is neither made from a literal text nor compared with one, so a misspelt kind does not compile.
#[derive(Clone, PartialEq, Eq)]
pub struct Typed<T> {
    text: Cow<'static, str>,
    value: Option<T>,
}

impl<T: AsText> Typed<T> {
    /// Reads a text that another program has written.
    pub fn read(text: String) -> Self {
        Self { value: T::from_text(&text), text: text.into() }
    }

    /// The value; `None` if it is unknown to this release.
    pub const fn known(&self) -> Option<T> {
        self.value
    }

    /// The text in JSON.
    pub fn as_str(&self) -> &str {
        &self.text
    }
}

impl Typed<Presence> {
    /// A presence; `None` if it was not observed, which JSON has as null.
    pub fn observed(presence: Presence) -> Option<Self> {
        match presence {
            Presence::Down | Presence::Up => Some(presence.into()),
            Presence::Unknown => None,
        }
    }
}

/// An unknown value without a text.
impl<T> Default for Typed<T> {
    fn default() -> Self {
        Self { text: Cow::Borrowed(""), value: None }
    }
}

impl<T: AsText> From<T> for Typed<T> {
    fn from(value: T) -> Self {
        Self { text: value.to_text(), value: Some(value) }
    }
}

impl<T: AsText> From<&T> for Typed<T> {
    fn from(value: &T) -> Self {
        Self::from(*value)
    }
}

impl<T: Identifier> From<String> for Typed<T> {
    fn from(text: String) -> Self {
        Self::read(text)
    }
}

impl<T: Identifier> From<&str> for Typed<T> {
    fn from(text: &str) -> Self {
        Self::read(text.to_owned())
    }
}

impl<T> From<Typed<T>> for String {
    fn from(typed: Typed<T>) -> Self {
        typed.text.into_owned()
    }
}

impl<T: AsText> PartialEq<T> for Typed<T> {
    fn eq(&self, other: &T) -> bool {
        self.value == Some(*other)
    }
}

impl<T> Deref for Typed<T> {
    type Target = str;

    fn deref(&self) -> &str {
        &self.text
    }
}

impl<T> fmt::Display for Typed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl<T> fmt::Debug for Typed<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.text, f)
    }
}

impl<T> Serialize for Typed<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de, T: AsText> Deserialize<'de> for Typed<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self::read)
    }
}

impl AsText for NodeId {
    fn to_text(self) -> Cow<'static, str> {
        self.to_string().into()
    }

    /// The cluster has checked each key when it arrived, and a check would take far longer than reading its row.
    fn from_text(text: &str) -> Option<Self> {
        Self::parse_unchecked(text).ok()
    }
}

impl AsText for Digest {
    fn to_text(self) -> Cow<'static, str> {
        self.to_string().into()
    }

    fn from_text(text: &str) -> Option<Self> {
        text.parse().ok()
    }
}

impl AsText for Presence {
    fn to_text(self) -> Cow<'static, str> {
        self.name().unwrap_or("unknown").into()
    }

    fn from_text(text: &str) -> Option<Self> {
        [Self::Down, Self::Up, Self::Unknown].into_iter().find(|presence| presence.to_text() == text)
    }
}

/// Implements [`AsText`] for enums that have `name` and `parse`.
macro_rules! by_name {
    ($($kind:ty,)+) => {
        $(impl AsText for $kind {
            fn to_text(self) -> Cow<'static, str> {
                Cow::Borrowed(self.name())
            }

            fn from_text(text: &str) -> Option<Self> {
                Self::parse(text)
            }
        })+
    };
}

impl AsText for CheckMode {
    fn to_text(self) -> Cow<'static, str> {
        Cow::Borrowed(self.name())
    }

    fn from_text(text: &str) -> Option<Self> {
        [Self::Off, Self::Observe, Self::Enforce].into_iter().find(|mode| mode.name() == text)
    }
}

by_name! {
    config::Role,
    crate::kinds::AdviceCause,
    crate::kinds::ConcernKind,
    crate::kinds::LabelEffect,
    crate::kinds::OwnerEventKind,
    crate::kinds::PayoutWarningCode,
    crate::kinds::Place,
    crate::kinds::PolicyState,
    crate::kinds::Readiness,
    crate::kinds::RecentRound,
    crate::kinds::RecordEventKind,
    crate::kinds::RecordState,
    crate::kinds::WindowStatus,
    crate::status::ChangeKind,
    kernel::LineKind,
    kernel::PolicyEventKind,
    kernel::Standing,
    Transport,
    CheckOutcome,
    Purpose,
    RowEffect,
    ObjectionStatus,
    NoForecast,
    WarningCause,
    ScheduledKind,
    OperatorRole,
    IncomingMemory,
    FaultKind,
    Slot,
    kernel::replay::shadow::StopReason,
    kernel::replay::worst::Side,
    ExcuseKind,
    Condition,
    Observation,
    Exception,
    TrustedRole,
    Subject,
}

#[cfg(test)]
mod tests {
    use kernel::Standing;
    use kernel::model::checks::CheckMode;
    use serde_json::json;

    use super::*;

    /// Checks that the value is written as the text, and read from it.
    fn assert_text<T: AsText + fmt::Debug>(value: T, text: &str) {
        assert_eq!(json!(Typed::<T>::from(value)), json!(text));
        assert_eq!(Typed::<T>::deserialize(json!(text)).unwrap().known(), Some(value));
    }

    #[test]
    fn keys_digests_and_kinds_are_plain_text_in_json() {
        assert_text(NodeId([0xab; 32]), &"ab".repeat(32));
        assert_text(Digest([0xcd; 32]), &format!("sha256:{}", "cd".repeat(32)));
        assert_text(Standing::Probation, "probation");
        assert_text(CheckMode::Enforce, "enforce");
        assert_text(Presence::Down, "down");
        assert_eq!(json!(Typed::observed(Presence::Unknown)), json!(null));
    }

    #[test]
    fn an_unknown_value_is_read_equals_no_known_one_and_keeps_its_text() {
        let standing = Typed::<Standing>::deserialize(json!("resting")).unwrap();
        assert_eq!(standing.known(), None);
        assert!(Standing::ALL.into_iter().all(|known| standing != known));
        assert_eq!(json!(standing), json!("resting"));
        assert_eq!(standing.to_string(), "resting");

        let key = Typed::<NodeId>::deserialize(json!("8a88")).unwrap();
        assert_eq!((key.known(), key.as_str()), (None, "8a88"));
    }
}
