//! The header `Idempotency-Key`. A client that got no answer repeats its request with the same key: it gets the first
//! answer, and the request has no second effect.
//!
//! The answers to operators' requests are in the replicated state (`kernel::apply::idempotency`), so the client can
//! ask another super. Keys of records are in `records::record_keys`. Those of other signed requests are in the
//! signer's receipts (`kernel::rules::points::receipts`).

use api::problem::{Code, Problem};
use axum::http::HeaderMap;
use kernel::Digest;
use utoipa::openapi::path::{Operation, Parameter, ParameterBuilder, ParameterIn};
use utoipa::openapi::schema::Type;
use utoipa::openapi::{ObjectBuilder, RefOr, Required};

/// Name of the header.
pub const HEADER: &str = "idempotency-key";
/// Maximum length of a key.
const KEY_CHARS: usize = 255;

/// The key of a request, as the client chose it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IdempotencyKey(pub String);

impl IdempotencyKey {
    /// Reads the header; `None` if the request has no key.
    ///
    /// # Errors
    /// `bad_query` if the header occurs twice, or is not plain text of 1 to 255 characters.
    pub fn read(headers: &HeaderMap) -> Result<Option<Self>, Problem> {
        let mut values = headers.get_all(HEADER).iter();
        let Some(first) = values.next() else { return Ok(None) };

        match first.to_str() {
            Ok(text) if (1..=KEY_CHARS).contains(&text.len()) && values.next().is_none() => Ok(Some(Self(text.into()))),
            _ => {
                let detail = format!("Idempotency-Key: expected one key of 1 to {KEY_CHARS} ASCII characters");
                Err(Problem::new(Code::BadQuery, detail)
                    .hint("use a new UUID for each change, and the same one only to repeat a request"))
            }
        }
    }

    /// The digest by which the cluster stores the key.
    pub fn digest(&self) -> Digest {
        Digest::of(self.0.as_bytes())
    }

    /// The key as the nonce of a record, which has at most `max_chars` characters. A longer key becomes 64 hex digits.
    pub fn nonce(&self, max_chars: usize) -> String {
        if self.0.len() <= max_chars {
            return self.0.clone();
        }
        self.digest().to_string().trim_start_matches("sha256:").to_owned()
    }
}

/// Adds the header to the description of a route.
pub fn describe(operation: &mut Operation) {
    let parameters = operation.parameters.get_or_insert_default();
    let is_key = |parameter: &RefOr<Parameter>| matches!(parameter, RefOr::T(parameter) if parameter.name.eq_ignore_ascii_case(HEADER));
    if parameters.iter().any(is_key) {
        return;
    }

    let schema = ObjectBuilder::new().schema_type(Type::String).min_length(Some(1)).max_length(Some(KEY_CHARS)).build();
    let description = "For 24 hours, a repeat with the same key gets the first answer with the header `Pingward-Repeated: true`, and has \
         no second effect";
    let parameter = ParameterBuilder::new()
        .name("Idempotency-Key")
        .parameter_in(ParameterIn::Header)
        .required(Required::False)
        .description(Some(description))
        .schema(Some(schema))
        .build();
    parameters.push(RefOr::T(parameter));
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    fn read(values: &[&str]) -> Result<Option<IdempotencyKey>, Code> {
        let mut headers = HeaderMap::new();
        for value in values {
            headers.append(HEADER, HeaderValue::from_bytes(value.as_bytes()).unwrap());
        }
        IdempotencyKey::read(&headers).map_err(|problem| problem.code)
    }

    #[test]
    fn a_key_is_one_short_ascii_text() {
        assert_eq!(read(&[]), Ok(None));

        let longest = "k".repeat(255);
        for key in ["k", "8e03978e-40d5-43e8-bc93-6894a57f9324", &longest] {
            assert_eq!(read(&[key]), Ok(Some(IdempotencyKey(key.into()))));
        }

        let too_long = "k".repeat(256);
        for wrong in [&[""][..], &["a", "a"], &["schlüssel"], &[too_long.as_str()]] {
            assert_eq!(read(wrong), Err(Code::BadQuery), "{wrong:?}");
        }
    }

    #[test]
    fn a_long_key_becomes_a_nonce_of_64_characters() {
        let key = |text: &str| IdempotencyKey(text.into());
        assert_eq!(key("short").nonce(64), "short");

        let one = key(&"a".repeat(65)).nonce(64);
        let other = key(&"a".repeat(66)).nonce(64);
        assert_eq!((one.len(), other.len()), (64, 64));
        assert_ne!(one, other);
    }
}
