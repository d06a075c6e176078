//! Finds the token of a request. The header `Authorization` may belong to a proxy that asks for its own password.

use api::problem::{Code, Problem};
use axum::http::{HeaderMap, header};

/// Request header with the token, in place of `Authorization`. With an empty value, `Authorization` still counts,
/// because a proxy may add a token for the console's visitors.
pub const TOKEN_HEADER: &str = "pingward-token";

/// Whether the client leaves the header `Authorization` to a proxy.
pub(crate) fn leaves_authorization_to_proxy(headers: &HeaderMap) -> bool {
    headers.contains_key(TOKEN_HEADER) || has_other_scheme(headers)
}

fn has_other_scheme(headers: &HeaderMap) -> bool {
    authorization(headers).is_some_and(|(scheme, _)| !scheme.eq_ignore_ascii_case("bearer"))
}

pub(super) fn read_token(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
    if let Some(value) = headers.get(TOKEN_HEADER).filter(|value| !value.is_empty()) {
        let token = value.to_str().map_err(|_| Problem::new(Code::BadToken, "the token has invalid characters"))?;
        return Ok(Some(token.trim()));
    }
    if !headers.contains_key(header::AUTHORIZATION) || has_other_scheme(headers) {
        return Ok(None);
    }

    match authorization(headers) {
        Some((_, token)) => Ok(Some(token.trim())),
        None => Err(Problem::new(Code::BadToken, "the Authorization header must be `Bearer` and a token")),
    }
}

/// The scheme and the credentials.
fn authorization(headers: &HeaderMap) -> Option<(&str, &str)> {
    headers.get(header::AUTHORIZATION)?.to_str().ok()?.trim().split_once(' ')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(authorization: &str, own: Option<&str>) -> Result<Option<String>, Code> {
        let mut headers = HeaderMap::from_iter([(header::AUTHORIZATION, authorization.parse().unwrap())]);
        if let Some(own) = own {
            headers.insert(TOKEN_HEADER, own.parse().unwrap());
        }
        read_token(&headers).map(|token| token.map(String::from)).map_err(|problem| problem.code)
    }

    #[test]
    fn a_bearer_token_is_read() {
        assert_eq!(read_token(&HeaderMap::new()), Ok(None));
        for right in ["Bearer abc", "bearer  abc "] {
            assert_eq!(read(right, None), Ok(Some("abc".to_owned())), "{right}");
        }
        for wrong in ["abc", "Bearer ", "Bearer", ""] {
            assert_eq!(read(wrong, None), Err(Code::BadToken), "{wrong}");
        }
    }

    #[test]
    fn the_credentials_of_a_proxy_are_ignored() {
        assert_eq!(read("Basic abc", None), Ok(None));
        for of_proxy in ["Basic abc", "Bearer abc"] {
            assert_eq!(read(of_proxy, Some("own")), Ok(Some("own".to_owned())));
        }
        assert_eq!(read("Basic abc", Some("")), Ok(None));
    }

    #[test]
    fn a_proxy_can_add_a_token_for_visitors_of_the_console() {
        assert_eq!(read("Bearer abc", Some("")), Ok(Some("abc".to_owned())));
    }
}
