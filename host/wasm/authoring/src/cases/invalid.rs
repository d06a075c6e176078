//! Values that a case must not have. The case adds its name and the position in the file.

use super::file::unknown_word_text;

#[derive(Debug, thiserror::Error)]
pub(super) enum InvalidValue {
    #[error("`config` has the fraction {0}: {hint}", hint = config::json::FRACTION_HINT)]
    FractionInConfig(f64),
    #[error("`config` has a date: use a number or a string")]
    DateInConfig,
    #[error("{}", unknown_word_text(.word, .what, .known))]
    UnknownWord { word: String, what: &'static str, known: Vec<&'static str> },
    #[error("`memory` must be hex with two digits per byte, not `{0}`")]
    MemoryNotHex(String),
    #[error(
        "`memory` has {found} bytes, but with this config the policy stores {expected} for each member: remove it, or \
         write {} hex digits",
        .expected * 2
    )]
    MemoryTooLong { found: usize, expected: usize },
    #[error(
        "`memory` has {found} bytes, but with this config the policy stores {expected} for each member: write {} hex \
         digits. If the case is from an earlier version, name its layout in the policy's schema: `NEW adds to OLD`",
        .expected * 2
    )]
    MemoryTooShort { found: usize, expected: usize },
    #[error("write either a `body` of text or bytes as `hex`, and not both")]
    TwoBodies,
    #[error("a record needs a `body`, or bytes as `hex`; either may be empty")]
    NoBody,
    #[error("only members and owners have a `standing`: add `is_member = true` or `is_owner = true`")]
    StandingOfStranger,
    #[error("`hex` must have two digits per byte, not `{0}`")]
    BodyNotHex(String),
    #[error("the body has {bytes} bytes; the limit is {limit}")]
    BodyTooLarge { bytes: usize, limit: usize },
    #[error("the check uses {0}, so its replies have no `status` and no `headers`")]
    NotHttp(&'static str),
    #[error("`{key}` must have 64 hex digits, not `{text}`")]
    NotDigest { key: &'static str, text: String },
}
