//! Keeps pages of other origins from making changes through a browser.

use api::problem::{Code, Problem};
use axum::extract::Request;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, header};
use net::listen::proxy::ForwardedRequest;

/// Rejects changes that a browser sends for a page of another origin. Browsers mark such requests with
/// `Sec-Fetch-Site`, older browsers with `Origin`. Other clients send neither header.
pub fn reject_cross_site(request: &Request) -> Result<(), Problem> {
    if is_cross_site(request.method(), request.headers(), host_of(request)) {
        return Err(Problem::of(Code::CrossSite));
    }
    Ok(())
}

/// The host that the client used. Trusted proxies report it, HTTP/1 has it in a header, and HTTP/2 in the URI.
fn host_of(request: &Request) -> &str {
    let forwarded = request.extensions().get::<ForwardedRequest>().and_then(|forwarded| forwarded.host.as_deref());
    let header = || request.headers().get(header::HOST).and_then(|host| host.to_str().ok());
    let authority = || request.uri().authority().map(Authority::as_str);
    forwarded.or_else(header).or_else(authority).unwrap_or_default()
}

fn is_cross_site(method: &Method, headers: &HeaderMap, host: &str) -> bool {
    if method.is_safe() {
        return false;
    }

    let text = |name: header::HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or("?"));
    match (text(header::HeaderName::from_static("sec-fetch-site")), text(header::ORIGIN)) {
        (Some(site), _) => site != "same-origin" && site != "none",
        (None, Some(origin)) => origin.split_once("://").is_none_or(|(scheme, authority)| {
            // Browsers leave out the default port in `Origin`, and some proxies add it to the host.
            let default_port = match scheme {
                "http" => ":80",
                "https" => ":443",
                _ => "",
            };
            !authority.eq_ignore_ascii_case(host.strip_suffix(default_port).unwrap_or(host))
        }),
        (None, None) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &str)]) -> HeaderMap {
        pairs.iter().map(|(name, value)| (header::HeaderName::from_static(name), value.parse().unwrap())).collect()
    }

    #[test]
    fn only_changes_from_other_origins_are_cross_site() {
        let host = "127.0.0.1:8080";
        for (method, pairs, cross) in [
            (Method::POST, vec![], false),
            (Method::GET, vec![("sec-fetch-site", "cross-site")], false),
            (Method::POST, vec![("sec-fetch-site", "cross-site")], true),
            (Method::PUT, vec![("sec-fetch-site", "same-site")], true),
            (Method::POST, vec![("sec-fetch-site", "same-origin"), ("origin", "http://evil")], false),
            (Method::POST, vec![("sec-fetch-site", "none")], false),
            (Method::POST, vec![("origin", "http://127.0.0.1:8080")], false),
            (Method::POST, vec![("origin", "http://evil")], true),
            (Method::POST, vec![("origin", "null")], true),
        ] {
            assert_eq!(is_cross_site(&method, &headers(&pairs), host), cross, "{method} {pairs:?}");
        }

        for (origin, host, cross) in [
            ("https://ward.example.org", "ward.example.org:443", false),
            ("https://ward.example.org", "Ward.Example.org", false),
            ("https://ward.example.org", "ward.example.org:8443", true),
            ("https://ward.example.org:8443", "ward.example.org", true),
        ] {
            assert_eq!(is_cross_site(&Method::POST, &headers(&[("origin", origin)]), host), cross, "{origin} {host}");
        }
    }

    #[test]
    fn the_host_is_the_one_that_the_client_used() {
        let request = || Request::get("http://node:8080/").body(axum::body::Body::empty()).unwrap();
        assert_eq!(host_of(&request()), "node:8080", "HTTP/2 has no Host header");
        let mut with_header = request();
        with_header.headers_mut().insert(header::HOST, "127.0.0.1:8080".parse().unwrap());
        assert_eq!(host_of(&with_header), "127.0.0.1:8080");
        let forwarded = ForwardedRequest { host: Some("ward.example.org".into()), ..ForwardedRequest::default() };
        with_header.extensions_mut().insert(forwarded);
        assert_eq!(host_of(&with_header), "ward.example.org");
    }
}
