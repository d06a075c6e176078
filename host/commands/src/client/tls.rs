//! TLS and the proxy for an `https://` URL. The server's certificate must come from an authority that this machine trusts.

use std::ffi::OsString;
use std::sync::Arc;

use net::authorities::{self, AuthoritiesError};
use parking_lot::Mutex;
use reqwest::{ClientBuilder, NoProxy, Proxy};
use rustls::pki_types::UnixTime;
use rustls::{CertificateError, ClientConfig, Error, RootCertStore};
use rustls_native_certs::CertificateResult;

use super::printable;
use crate::failure::Failure;
use crate::files::read_failure;
use crate::text::format_utc;

/// How to trust an authority that the system does not know.
const AUTHORITY_HINT: &str =
    "for a private authority, set SSL_CERT_FILE to the file with its certificate (PEM, BEGIN CERTIFICATE)";
const USE_HTTP: &str = "if the server has no TLS, write http:// instead of https://";

/// The TLS settings of a client, which all its connections share.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tls {
    /// Created for the first connection, because only `https://` needs the system's authorities. After a refused
    /// certificate it is created again, because an authority may have been added.
    config: Arc<Mutex<Option<ClientConfig>>>,
    ignores_proxy: bool,
    accepts_any_certificate: bool,
}

impl Tls {
    /// Trusts only the authorities in `found`, and ignores the variables of the test's process.
    #[cfg(test)]
    pub(super) fn trusting(found: CertificateResult) -> Result<Self, Failure> {
        Ok(Self { config: Arc::new(Mutex::new(Some(client_config(found)?))), ignores_proxy: true, ..Self::default() })
    }

    /// Only for requests without a token to a node on this machine, whose certificate rarely names a loopback address.
    /// The file in its config is no reference: after a renewal it differs until the next reload.
    pub(super) fn for_own_node() -> Self {
        Self { ignores_proxy: true, accepts_any_certificate: true, ..Self::default() }
    }

    pub(super) fn proxy(&self) -> Option<OsString> {
        first_filled_variable(["HTTPS_PROXY", "https_proxy"]).filter(|_| !self.ignores_proxy)
    }

    pub(super) fn configure(&self, mut builder: ClientBuilder) -> Result<ClientBuilder, Failure> {
        if let Some(url) = self.proxy() {
            // The value may contain a password, so the message leaves it out.
            let proxy = Proxy::https(&*url.to_string_lossy())
                .map_err(|_| Failure::new("HTTPS_PROXY is not a URL", "write it as http://HOST:PORT, or unset it"))?;
            let exceptions = first_filled_variable(["NO_PROXY", "no_proxy"]);
            builder =
                builder.proxy(proxy.no_proxy(exceptions.and_then(|it| NoProxy::from_string(&it.to_string_lossy()))));
        }
        if self.accepts_any_certificate {
            return Ok(builder.tls_danger_accept_invalid_certs(true));
        }

        let known = self.config.lock().clone();
        let config = match known {
            Some(config) => config,
            None => client_config(authorities::read().map_err(|error| authorities_failure(&error))?)?,
        };
        *self.config.lock() = Some(config.clone());
        Ok(builder.tls_backend_preconfigured(config))
    }

    /// Explains a failed handshake. After an unknown authority, the next connection reads the authorities again.
    pub(super) fn handshake_failure(&self, host: &str, error: &Error) -> Failure {
        if is_untrusted(error) {
            *self.config.lock() = None;
        }
        explain(host, error)
    }
}

pub(super) fn no_connection(host: &str, why: &str) -> Failure {
    Failure::new(format!("no TLS connection to {host}: {}", printable(why)), USE_HTTP)
}

/// The signature is wrong, or for another kind of key, if a trusted authority has the same name as the issuer.
const fn is_untrusted(error: &Error) -> bool {
    use CertificateError::{BadSignature, UnknownIssuer, UnsupportedSignatureAlgorithmForPublicKeyContext as OtherKey};
    matches!(error, Error::InvalidCertificate(UnknownIssuer | BadSignature | OtherKey { .. }))
}

fn authorities_failure(error: &AuthoritiesError) -> Failure {
    const HINT: &str = "name a PEM file with the line BEGIN CERTIFICATE, or unset SSL_CERT_FILE";
    let (failure, file) = match error {
        AuthoritiesError::Unreadable { file, source } => (read_failure(source, "SSL_CERT_FILE", HINT), file),
        AuthoritiesError::NoCertificate { file } => (Failure::new(error.to_string(), HINT), file),
    };
    failure.at(file.display().to_string())
}

/// As for curl, an empty variable does not hide its other spelling.
fn first_filled_variable(names: [&str; 2]) -> Option<OsString> {
    names.into_iter().filter_map(std::env::var_os).find(|value| !value.is_empty())
}

fn client_config(found: CertificateResult) -> Result<ClientConfig, Failure> {
    let mut roots = RootCertStore::empty();
    let (valid, _) = roots.add_parsable_certificates(found.certs);
    if valid == 0 {
        let causes: String = found.errors.iter().map(|error| format!("; {error}")).collect();
        return Err(Failure::new(
            format!("there are no trusted certificate authorities on this machine{causes}"),
            format!("install the package `ca-certificates`; {AUTHORITY_HINT}"),
        ));
    }

    let builder = ClientConfig::builder_with_provider(net::tls::provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| Failure::plain(format!("cannot set up TLS: {error}")))?;
    let mut config = builder.with_root_certificates(roots).with_no_client_auth();
    // Without this, a proxy may choose HTTP/2, which this client does not speak.
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(config)
}

fn explain(host: &str, error: &Error) -> Failure {
    const RENEW: &str = "renew the server's certificate, or set this machine's clock";

    match error {
        _ if is_untrusted(error) => Failure::new(
            format!("the certificate of {host} comes from an authority that this machine does not trust"),
            AUTHORITY_HINT,
        ),
        Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. }) => {
            let names: Vec<String> = presented.iter().map(|name| certificate_name(name)).collect();
            let names = if names.is_empty() { "no host".into() } else { names.join(", ") };
            Failure::new(
                format!("the server's certificate is valid for {names}, but not for {host}"),
                "use a name of the certificate in the URL, or add this name to the certificate (subjectAltName)",
            )
        }
        Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. }) => {
            Failure::new(format!("the certificate of {host} expired at {}", utc(*not_after)), RENEW)
        }
        Error::InvalidCertificate(CertificateError::NotValidYetContext { not_before, .. }) => {
            Failure::new(format!("the certificate of {host} is valid only from {} on", utc(*not_before)), RENEW)
        }
        // `openssl req -x509` creates such certificates by default.
        Error::InvalidCertificate(CertificateError::Other(other))
            if other.to_string().contains("CaUsedAsEndEntity") =>
        {
            Failure::new(
                format!("the certificate of {host} is for an authority (CA:TRUE), not for a server"),
                "create one for a server: `openssl req -x509 -addext basicConstraints=critical,CA:FALSE ...`",
            )
        }
        Error::InvalidCertificate(other) => Failure::new(
            format!("the certificate of {host} is invalid: {}", printable(&other.to_string())),
            "replace the server's certificate",
        ),
        Error::InvalidMessage(_) => Failure::new(format!("{host} does not answer with TLS on this port"), USE_HTTP),
        other => no_connection(host, &other.to_string()),
    }
}

/// A name in a certificate. rustls returns it as `DnsName("a.example")` or `IpAddress(10.0.0.1)`.
fn certificate_name(name: &str) -> String {
    let inner = name.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
    printable(inner.unwrap_or(name).trim_matches('"'))
}

fn utc(time: UnixTime) -> String {
    format_utc(time.as_secs().saturating_mul(1_000))
}

#[cfg(test)]
mod tests;
