//! The format of a file of cases, and the position of errors in it.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;

use kernel::model::members::LabelError;
use kernel::model::members::labels::Labels;
use kernel::nearest;
use serde::de::value::{
    F64Deserializer, I64Deserializer, MapAccessDeserializer, SeqAccessDeserializer, StrDeserializer, U64Deserializer,
};
use serde::de::{Deserializer, IntoDeserializer, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize};
use toml::Spanned;

use super::CaseError;
use super::invalid::InvalidValue;
use super::replies::{ReplyRow, RequestKeys};
use super::reported::{NewValues, Reading};

/// A file of cases.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    pub(super) case: Vec<CaseKeys>,
}

#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct CaseKeys {
    /// Describes what the case shows.
    pub(super) name: Spanned<String>,
    /// The slot that the case is for. It may be left out, because the component determines the slot.
    pub(super) slot: Option<String>,
    /// The policy's config.
    #[serde(default)]
    pub(super) config: toml::Table,
    /// Cluster settings that differ from the defaults, by key.
    #[serde(default)]
    pub(super) settings: toml::Table,
    /// Length of a round, ms. Only with `rounds`.
    pub(super) interval_ms: Option<u64>,
    #[serde(default)]
    pub(super) rounds: Vec<Spanned<RoundEntry>>,
    /// State before the first round: one value for all members, or one for each. Only with `rounds`.
    #[serde(default)]
    pub(super) start: Start,
    /// One call instead of rounds: the policy's inputs for each member.
    pub(super) members: Option<Vec<Spanned<Row>>>,
    /// The round of that call. Only with `members`.
    pub(super) round: Option<RoundKeys>,
    /// A batch instead of members, for a signing policy: its inputs for each record.
    pub(super) records: Option<Vec<Spanned<RecordRow>>>,
    /// Properties of that batch. Only with `records`.
    pub(super) batch: Option<BatchKeys>,
    /// Replies instead of members, for a check.
    pub(super) replies: Option<Vec<Spanned<ReplyRow>>>,
    /// The time of their requests, in ms since 1970. Only with `replies`.
    pub(super) now_ms: Option<u64>,
    /// The expected results after the last round or the call, with one value for each member, record or reply.
    pub(super) expect: Expect,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Start {
    pub(super) age: Option<PerMember<u32>>,
    pub(super) strikes: Option<PerMember<u16>>,
    pub(super) earned: Option<PerMember<u32>>,
    pub(super) class: Option<PerMember<u32>>,
    pub(super) rtt_us: Option<PerMember<u32>>,
    pub(super) data: Option<PerMember<Wide>>,
    #[serde(default)]
    pub(super) readings: BTreeMap<String, PerMember<Reading>>,
    /// The value of each check's verdict.
    pub(super) check_value: Option<PerMember<i64>>,
    pub(super) labels: Option<Vec<RowLabels>>,
    /// The name of each member's owner; empty = none.
    pub(super) owner: Option<Vec<String>>,
}

impl Start {
    pub(super) const fn new_values(&self) -> NewValues<'_> {
        NewValues { data: self.data.as_ref(), readings: &self.readings }
    }
}

/// An entry of `rounds`: a table, or only the text of `presence`.
#[derive(Clone, Debug, Default, Deserialize)]
// With `remote`, the derived code becomes an inherent function, which the implementation below calls for tables.
#[serde(remote = "Self", deny_unknown_fields)]
pub(super) struct RoundEntry {
    /// A letter for each member in each round: `+` answered, `-` did not answer, `?` unknown because no super had a
    /// fair chance to see the member, `m` did not answer during declared maintenance, `f` answered but failed its check.
    /// A round that starts with `!` is suspect. `"+- x 5"` means five such rounds.
    pub(super) presence: String,
    data: Option<PerMember<Wide>>,
    #[serde(default)]
    readings: BTreeMap<String, PerMember<Reading>>,
}

impl RoundEntry {
    pub(super) const fn new_values(&self) -> NewValues<'_> {
        NewValues { data: self.data.as_ref(), readings: &self.readings }
    }
}

impl<'de> Deserialize<'de> for RoundEntry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = RoundEntry;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a text such as \"+-\", or a table with `presence`, `readings` and `data`")
            }
            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<RoundEntry, E> {
                Ok(RoundEntry { presence: text.into(), ..RoundEntry::default() })
            }
            fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<RoundEntry, A::Error> {
                RoundEntry::deserialize(MapAccessDeserializer::new(table))
            }
        }

        deserializer.deserialize_any(Either)
    }
}

/// The labels of one member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "BTreeMap<String, LabelValue>")]
pub(super) struct RowLabels(pub(super) Labels);

/// Labels are texts, but people write a quantity without quotes.
#[derive(Deserialize)]
#[serde(untagged, expecting = "a label is a text or a whole number")]
enum LabelValue {
    Text(String),
    Number(i64),
}

impl TryFrom<BTreeMap<String, LabelValue>> for RowLabels {
    type Error = LabelError;

    fn try_from(pairs: BTreeMap<String, LabelValue>) -> Result<Self, LabelError> {
        let text = |value| match value {
            LabelValue::Text(text) => text,
            LabelValue::Number(number) => number.to_string(),
        };
        Labels::new(pairs.into_iter().map(|(key, value)| (key, text(value))).collect::<BTreeMap<_, _>>()).map(Self)
    }
}

/// A policy's inputs for one member: the columns of `wit/policy.wit`, with names instead of bits and codes.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Row {
    /// Appears in messages; the policy does not get it.
    pub(super) name: String,
    pub(super) presence: RowPresence,
    /// Names of facts.
    pub(super) facts: Vec<String>,
    pub(super) rtt_us: u32,
    /// One bit for each seat that pinged the member. Default: seat 0, or none if `presence` is unknown.
    pub(super) asked: Option<u8>,
    /// One bit for each seat that got an answer. Default: seat 0 if the member is up.
    pub(super) seen: Option<u8>,
    pub(super) age: u32,
    pub(super) standing: Option<String>,
    pub(super) strikes: u16,
    pub(super) earned: u64,
    pub(super) data: Wide,
    pub(super) readings: BTreeMap<String, Reading>,
    pub(super) class: u32,
    pub(super) group: u32,
    /// Names of flags.
    pub(super) flags: Vec<String>,
    /// The policy's memory for the member, in hex. Default: zeros.
    pub(super) memory: String,
    pub(super) labels: RowLabels,
    /// Any name; members with the same one share an owner.
    pub(super) owner: String,
    pub(super) away_ms: i64,
    /// Extra columns by name. They override what follows from the other keys.
    pub(super) extra: toml::Table,
}

/// Presence of a member in one call.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum RowPresence {
    /// The member answered.
    #[default]
    Up,
    /// The member did not answer.
    Down,
    /// No super had a fair chance to see the member.
    Unknown,
}

/// The round of one call.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RoundKeys {
    pub(super) number: Option<u64>,
    pub(super) now_ms: Option<u64>,
    pub(super) elapsed_ms: Option<u64>,
    pub(super) interval_ms: Option<u64>,
    pub(super) suspect: bool,
    /// 64 hex digits.
    pub(super) seed: String,
    /// Whether WASI's random bytes ignore the seed, as in a policy that was staged at an earlier feature level.
    pub(super) fixed_random: bool,
}

/// A signing policy's inputs for one record.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct RecordRow {
    /// Appears in messages; the policy does not get it.
    pub(super) name: String,
    /// The body, as text.
    pub(super) body: Option<String>,
    /// The body in hex, instead of `body`.
    pub(super) hex: Option<String>,
    /// How often the body is repeated. Default: 1.
    pub(super) times: Option<u32>,
    /// The author's key, 64 hex digits. Any other text is a name, from which a key is derived.
    pub(super) author: String,
    /// Default: the position in the batch, from 1.
    pub(super) sequence: Option<u64>,
    /// Default: a minute after `batch.ordered_ms`.
    pub(super) expires_ms: Option<u64>,
    /// 64 hex digits. Default: a different digest for each record.
    pub(super) digest: String,
    /// This and the following facts continue from the author's previous row. Before its first row, the author is a
    /// stranger without records.
    pub(super) is_member: Option<bool>,
    pub(super) is_owner: Option<bool>,
    /// Default for a member or an owner: good.
    pub(super) standing: Option<String>,
    pub(super) records_today: Option<u64>,
    pub(super) bytes_today: Option<u64>,
}

/// Properties of a batch.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct BatchKeys {
    pub(super) number: Option<u64>,
    pub(super) round: Option<u64>,
    pub(super) ordered_ms: Option<u64>,
    pub(super) set_size: Option<u32>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Expect {
    /// For records: `sign` or `refuse`.
    pub(super) verdict: Option<Vec<String>>,
    /// For replies: `passed`, `failed` or `unknown`.
    pub(super) outcome: Option<Vec<String>>,
    /// For replies: the value of each verdict.
    pub(super) value: Option<Vec<i64>>,
    /// For replies: the request for the seed of every row.
    pub(super) request: Option<RequestKeys>,
    pub(super) standing: Option<Vec<String>>,
    pub(super) strikes: Option<Vec<u16>>,
    /// Points from all rounds of the case. For one call: the points that the policy returns.
    pub(super) points: Option<Vec<i64>>,
    /// The reason for each member's decision in the last round. For records: why each one is refused.
    pub(super) reason: Option<Vec<String>>,
    /// The last round of a ban or suspension, counted from the first round of the case; 0 = none. For one call: the
    /// policy's column `until`, which is a number of rounds.
    pub(super) until: Option<Vec<u64>>,
    /// The policy's memory after the call, in hex.
    pub(super) memory: Option<Vec<String>>,
    /// The tariff that a reward policy returns: penalties for over-claims, and fees for records.
    pub(super) tariff: Option<TariffKeys>,
    /// The kind of a fault that must happen in some round, or `none` if no fault may happen.
    pub(super) fault: Option<String>,
}

/// The expected [`Tariff`](kernel::model::policies::Tariff) of a reward policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TariffKeys {
    pub(super) overclaim_bp: u32,
    pub(super) overclaim_min: u32,
    pub(super) record_fee: u32,
    pub(super) record_fee_kib: u32,
}

/// One value for all members, or one for each.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum PerMember<T> {
    All(T),
    Each(Vec<T>),
}

impl<T: Copy> PerMember<T> {
    pub(super) fn value_at(this: Option<&Self>, at: usize) -> Option<T> {
        match this? {
            Self::All(value) => Some(*value),
            Self::Each(values) => values.get(at).copied(),
        }
    }

    pub(super) fn has_length(this: Option<&Self>, members: usize) -> bool {
        !matches!(this, Some(Self::Each(values)) if values.len() != members)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for PerMember<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Either<T>(PhantomData<T>);
        impl<'de, T: Deserialize<'de>> Visitor<'de> for Either<T> {
            type Value = PerMember<T>;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a number for all members, or a list with one for each")
            }
            fn visit_i64<E: serde::de::Error>(self, value: i64) -> Result<PerMember<T>, E> {
                let value: I64Deserializer<E> = value.into_deserializer();
                T::deserialize(value).map(PerMember::All)
            }
            fn visit_u64<E: serde::de::Error>(self, value: u64) -> Result<PerMember<T>, E> {
                let value: U64Deserializer<E> = value.into_deserializer();
                T::deserialize(value).map(PerMember::All)
            }
            fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<PerMember<T>, E> {
                let value: F64Deserializer<E> = value.into_deserializer();
                T::deserialize(value).map(PerMember::All)
            }
            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<PerMember<T>, E> {
                let value = T::deserialize(StrDeserializer::<serde::de::value::Error>::new(text));
                value
                    .map(PerMember::All)
                    .map_err(|error| E::custom(format!("{error}, or a list with one for each member")))
            }
            fn visit_seq<A: SeqAccess<'de>>(self, list: A) -> Result<PerMember<T>, A::Error> {
                Vec::deserialize(SeqAccessDeserializer::new(list)).map(PerMember::Each)
            }
        }

        deserializer.deserialize_any(Either(PhantomData))
    }
}

/// An unsigned integer of 64 bits. TOML integers are signed, so larger values are written as text: `"0x..."`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Wide(pub(super) u64);

impl<'de> Deserialize<'de> for Wide {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Number;
        impl Visitor<'_> for Number {
            type Value = Wide;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a whole number, or a text such as \"0xffffffffffffffff\"")
            }
            fn visit_i64<E: serde::de::Error>(self, value: i64) -> Result<Wide, E> {
                u64::try_from(value).map(Wide).map_err(|_| E::custom("a negative number"))
            }
            fn visit_u64<E: serde::de::Error>(self, value: u64) -> Result<Wide, E> {
                Ok(Wide(value))
            }
            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Wide, E> {
                let number = text.strip_prefix("0x").and_then(|digits| u64::from_str_radix(digits, 16).ok());
                number.map(Wide).ok_or_else(|| E::invalid_value(serde::de::Unexpected::Str(text), &self))
            }
        }

        deserializer.deserialize_any(Number)
    }
}

/// The text of a file, used to find line and column of an error.
#[derive(Clone, Debug, Default)]
pub(super) struct Source(pub(super) Arc<str>);

impl Source {
    /// Line and column of a byte, from 1.
    pub(super) fn position(&self, at: usize) -> (usize, usize) {
        let before = self.0.get(..at).unwrap_or(&self.0);
        let line_at = before.rfind('\n').map_or(0, |newline| newline + 1);
        let column = before.get(line_at..).unwrap_or_default().chars().count() + 1;
        (before.bytes().filter(|byte| *byte == b'\n').count() + 1, column)
    }
}

/// Reads the keys of a file.
pub(super) fn read(text: &str) -> Result<(Source, File), CaseError> {
    let source = Source(text.into());
    let file = toml::from_str(text).map_err(|error| {
        let message = error.message().trim().replace('\n', "; ");
        if message == "missing field `case`" {
            let hint =
                "begin each case with a line [[case]], or delete the file; `pingward policy new` writes examples";
            return CaseError::File {
                position: None,
                message: "the file has no cases".into(),
                hint: Some(hint.into()),
            };
        }

        let line = error.span().and_then(|span| text.get(..span.start)).map_or(0, |before| before.split('\n').count());
        let hint = suggestion(&message).or_else(|| config::problem::curly_quotes_hint(text, line).map(String::from));
        CaseError::File { position: error.span().map(|span| source.position(span.start)), message, hint }
    })?;
    Ok((source, file))
}

/// A suggestion for an unknown word, from the list of valid words in serde's message.
fn suggestion(message: &str) -> Option<String> {
    let rest = message.strip_prefix("unknown field ").or_else(|| message.strip_prefix("unknown variant "))?;
    let mut words = rest.split('`').skip(1).step_by(2);
    let word = words.next()?;
    nearest(word, words).map(|closest| format!("did you mean `{closest}`?"))
}

/// The message for an unknown word: a suggestion, and the list of valid words.
pub(super) fn unknown_word_text(word: &str, kind: &str, known: &[&str]) -> String {
    let list = known.join(", ");
    match nearest(word, known.iter().copied()) {
        Some(closest) => format!("unknown {kind} `{word}`; did you mean `{closest}`? Valid: {list}"),
        None => format!("unknown {kind} `{word}`; valid: {list}"),
    }
}

/// The bytes of the keys `body` or `hex`, repeated `times` times; empty if both keys are missing.
pub(super) fn body_bytes(
    text: Option<&str>,
    digits: Option<&str>,
    times: Option<u32>,
    limit: usize,
) -> Result<Vec<u8>, InvalidValue> {
    let body = match (text, digits) {
        (Some(_), Some(_)) => return Err(InvalidValue::TwoBodies),
        (None, Some(digits)) => unhex(digits).ok_or_else(|| InvalidValue::BodyNotHex(digits.into()))?,
        (text, None) => text.unwrap_or_default().into(),
    };

    let times = times.unwrap_or(1) as usize;
    match body.len().saturating_mul(times) {
        bytes if bytes <= limit => Ok(body.repeat(times)),
        bytes => Err(InvalidValue::BodyTooLarge { bytes, limit }),
    }
}

/// Decodes hex digits; `None` if they are invalid.
pub fn unhex(text: &str) -> Option<Vec<u8>> {
    hex::decode(text).ok()
}
