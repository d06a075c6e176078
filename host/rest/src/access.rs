//! Authentication of operators, by the admin token or the admin socket.
//!
//! The token is 32 random bytes in hex, created at the first start in `data_dir/admin.token` with mode 0600. Only its
//! SHA-256 is in memory. Tokens are compared by their hashes, so that the response time reveals nothing about the
//! token.

use std::fs::File;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use api::problem::{Code, Problem};
use axum::extract::{FromRequestParts, Request};
use axum::http::request::Parts;
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, header};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use config::input::{Limited, is_too_large};
use kernel::base::id::Digest;
use kernel::base::text::decode;
use kernel::machine::command::AuthMethod;
use net::files::{TOKEN_FILE, write_new};
use net::listen::proxy::ForwardedRequest;

use crate::App;

/// The admin token that requests are checked against.
#[derive(Clone, Debug)]
pub struct AdminAuth {
    token: Option<Digest>,
}

/// Why the admin token could not be loaded or created.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// The file cannot be read or written.
    #[error("the admin token {path} cannot be read or written")]
    File {
        /// The token's file.
        path: PathBuf,
        /// The error of the system.
        #[source]
        source: io::Error,
    },
    /// Other users can read the file.
    #[error("the admin token {path} is readable by others (mode {mode:o}); run `chmod 600 {path}`")]
    Open {
        /// The token's file.
        path: PathBuf,
        /// Its file mode.
        mode: u32,
    },
    /// The content of the file is not a token.
    #[error("the admin token {path} is not 64 hex digits; remove the file; the next start creates a new one")]
    Malformed {
        /// The token's file.
        path: PathBuf,
    },
    /// The system has no random source.
    #[error("the system provides no random bytes")]
    Random,
}

impl AdminAuth {
    /// Accepts no token; operators can only use the socket.
    #[must_use]
    pub const fn none() -> Self {
        Self { token: None }
    }

    /// Accepts this token.
    #[must_use]
    pub fn with_token(token: &str) -> Self {
        Self { token: Some(Digest::of(token.as_bytes())) }
    }

    /// Loads the token of a data folder, or creates it at the first start.
    ///
    /// # Errors
    /// [`TokenError`], which includes how to fix it.
    pub fn load_or_create(data_dir: &Path) -> Result<Self, TokenError> {
        let path = data_dir.join(TOKEN_FILE);
        let failed = |source| TokenError::File { path: path.clone(), source };
        match File::open(&path) {
            Ok(file) => {
                let mode = file.metadata().map_err(failed)?.permissions().mode() & 0o777;
                if mode & 0o077 != 0 {
                    return Err(TokenError::Open { path, mode });
                }
                let bytes = match Limited::new(file, "the file", 1_024).into_bytes() {
                    Err(error) if is_too_large(&error) => return Err(TokenError::Malformed { path }),
                    read => read.map_err(failed)?,
                };
                // An editor may have added a byte-order mark.
                let text = decode(&bytes).unwrap_or_default();
                let token = text.trim();
                if token.len() != 64 || !token.bytes().all(|b| b.is_ascii_hexdigit()) {
                    return Err(TokenError::Malformed { path });
                }
                Ok(Self::with_token(token))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let token = generate_token()?;
                write_new(&path, format!("{token}\n").as_bytes()).map_err(failed)?;
                Ok(Self::with_token(&token))
            }
            Err(error) => Err(failed(error)),
        }
    }

    fn authenticate(&self, headers: &HeaderMap) -> Result<Option<AuthMethod>, Problem> {
        let Some(value) = headers.get(header::AUTHORIZATION) else { return Ok(None) };
        let text = value.to_str().unwrap_or_default();
        let token = text.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("bearer"));
        let Some((_, token)) = token else {
            return Err(Problem::new(Code::BadToken, "the Authorization header must be `Bearer` and a token"));
        };
        let known = self.token.is_some_and(|known| known == Digest::of(token.trim().as_bytes()));
        if known { Ok(Some(AuthMethod::Token)) } else { Err(Problem::of(Code::BadToken)) }
    }
}

/// Creates a random admin token.
///
/// # Errors
/// [`TokenError::Random`].
pub fn generate_token() -> Result<String, TokenError> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|_| TokenError::Random)?;
    Ok(bytes.iter().map(|byte| format!("{byte:02x}")).collect())
}

/// The client of a request. A token is checked even if the route needs none.
#[derive(Clone, Copy, Debug)]
pub struct Caller {
    /// How an operator authenticated; `None` for all other clients.
    pub operator: Option<AuthMethod>,
}

impl<S: AsRef<App> + Sync> FromRequestParts<S> for Caller {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &S) -> Result<Self, Problem> {
        if let Some(operator) = parts.extensions.get::<AuthMethod>() {
            return Ok(Self { operator: Some(*operator) });
        }
        Ok(Self { operator: app.as_ref().admin.authenticate(&parts.headers)? })
    }
}

/// An operator. Requests of other clients are rejected.
#[derive(Clone, Copy, Debug)]
pub struct OperatorAuth(pub AuthMethod);

impl<S: AsRef<App> + Sync> FromRequestParts<S> for OperatorAuth {
    type Rejection = Problem;
    async fn from_request_parts(parts: &mut Parts, app: &S) -> Result<Self, Problem> {
        let caller = Caller::from_request_parts(parts, app).await?;
        caller.operator.map(OperatorAuth).ok_or_else(|| Problem::of(Code::NoToken))
    }
}

/// Rejects changes that a browser sends for a page of another origin. Browsers mark such requests with
/// `Sec-Fetch-Site`, older browsers with `Origin`. Other clients send neither header.
pub async fn reject_cross_site(request: Request, next: Next) -> Response {
    if is_cross_site(request.method(), request.headers(), host_of(&request)) {
        return Problem::of(Code::CrossSite).into_response();
    }
    next.run(request).await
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
    fn the_token_is_created_once_and_only_its_owner_can_read_it() {
        let dir = tempfile::tempdir().unwrap();
        let first = AdminAuth::load_or_create(dir.path()).unwrap();
        let path = dir.path().join(TOKEN_FILE);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let token = std::fs::read_to_string(&path).unwrap();
        assert_eq!(token.trim().len(), 64);
        let again = AdminAuth::load_or_create(dir.path()).unwrap();
        assert_eq!(first.token, again.token);
        let bearer = format!("Bearer {}", token.trim());
        assert_eq!(again.authenticate(&headers(&[("authorization", &bearer)])).unwrap(), Some(AuthMethod::Token));
        assert_eq!(again.authenticate(&headers(&[])).unwrap(), None);
        for wrong in ["Bearer 00", "Basic abc", token.trim(), "Bearer "] {
            assert_eq!(
                again.authenticate(&headers(&[("authorization", wrong)])).unwrap_err().code,
                Code::BadToken,
                "{wrong}"
            );
        }
        assert!(AdminAuth::none().authenticate(&headers(&[("authorization", &bearer)])).is_err());
    }

    #[test]
    fn the_token_file_is_written_atomically() {
        // Another thread observes the file as a node would find it after a crash at that moment.
        for _ in 0..50 {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join(TOKEN_FILE);
            let (ready, started) = std::sync::mpsc::sync_channel(0);
            let observer = std::thread::spawn(move || {
                ready.send(()).unwrap();
                loop {
                    if let Ok(file) = std::fs::metadata(&path) {
                        return file.len();
                    }
                }
            });
            started.recv().unwrap();
            AdminAuth::load_or_create(dir.path()).unwrap();
            assert_eq!(observer.join().unwrap(), 65);
            let files: Vec<_> = std::fs::read_dir(dir.path()).unwrap().map(|file| file.unwrap().file_name()).collect();
            assert_eq!(files, [TOKEN_FILE], "no temporary file remains");
        }
    }

    #[test]
    fn a_token_that_others_can_read_or_that_is_malformed_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(TOKEN_FILE);
        std::fs::write(&path, "short").unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        assert!(AdminAuth::load_or_create(dir.path()).unwrap_err().to_string().contains("chmod 600"));
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        assert!(matches!(AdminAuth::load_or_create(dir.path()), Err(TokenError::Malformed { .. })));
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
