//! TLS for an `https://` API. The server's certificate must come from an authority that this machine trusts.

mod own_node;

use std::io;
use std::sync::Arc;

use net::authorities::{self, AuthoritiesError};
use own_node::AnyCertificate;
use parking_lot::Mutex;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, ConfigBuilder, Error, RootCertStore, WantsVerifier};
use rustls_native_certs::CertificateResult;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::printable;
use crate::failure::Failure;
use crate::files::read_failure;
use crate::text::format_utc;

/// How to trust an authority that the system does not know.
const AUTHORITY_HINT: &str =
    "for a private authority, set SSL_CERT_FILE to the file with its certificate (PEM, BEGIN CERTIFICATE)";

/// The TLS settings of a client, which all its connections share.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tls {
    /// Created for the first connection, because only `https://` needs the system's authorities. After a refused
    /// certificate it is created again, because an authority may have been added.
    config: Arc<Mutex<Option<Arc<ClientConfig>>>>,
}

impl Tls {
    /// Trusts only the authorities in `found`.
    #[cfg(test)]
    pub(super) fn trusting(found: CertificateResult) -> Result<Self, Failure> {
        Ok(Self { config: Arc::new(Mutex::new(Some(client_config(found)?))) })
    }

    /// Checks no certificate. Only for requests without a token to a node on this machine.
    pub(super) fn for_own_node() -> Result<Self, Failure> {
        let verifier = AnyCertificate(net::tls::provider().signature_verification_algorithms);
        let config = config_builder()?.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
        Ok(Self { config: Arc::new(Mutex::new(Some(with_http1(config.with_no_client_auth())))) })
    }

    /// Encrypts a connection, after checking that `host` has a valid certificate.
    pub(crate) async fn connect(&self, host: &str, stream: TcpStream) -> Result<TlsStream<TcpStream>, Failure> {
        let name = ServerName::try_from(host.to_owned()).map_err(|_| {
            Failure::usage(format!("{host} is not a host name"), "write the name or IP address of the server")
        })?;

        let known = self.config.lock().clone();
        let config = match known {
            Some(config) => config,
            None => client_config(authorities::read().map_err(|error| authorities_failure(&error))?)?,
        };
        *self.config.lock() = Some(Arc::clone(&config));

        TlsConnector::from(config).connect(name, stream).await.map_err(|error| {
            if error.get_ref().and_then(|error| error.downcast_ref::<Error>()).is_some_and(is_untrusted) {
                *self.config.lock() = None;
            }
            handshake_failure(host, &error)
        })
    }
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

fn client_config(found: CertificateResult) -> Result<Arc<ClientConfig>, Failure> {
    let mut roots = RootCertStore::empty();
    let (valid, _) = roots.add_parsable_certificates(found.certs);
    if valid == 0 {
        let causes: String = found.errors.iter().map(|error| format!("; {error}")).collect();
        return Err(Failure::new(
            format!("there are no trusted certificate authorities on this machine{causes}"),
            format!("install the package `ca-certificates`; {AUTHORITY_HINT}"),
        ));
    }

    Ok(with_http1(config_builder()?.with_root_certificates(roots).with_no_client_auth()))
}

fn config_builder() -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, Failure> {
    ClientConfig::builder_with_provider(net::tls::provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| Failure::plain(format!("cannot set up TLS: {error}")))
}

/// Without this, a proxy may choose HTTP/2, which this client does not speak.
fn with_http1(mut config: ClientConfig) -> Arc<ClientConfig> {
    config.alpn_protocols = vec![b"http/1.1".to_vec()];
    Arc::new(config)
}

/// Explains why a handshake failed.
fn handshake_failure(host: &str, error: &io::Error) -> Failure {
    const USE_HTTP: &str = "if the server has no TLS, write http:// instead of https://";
    const RENEW: &str = "renew the server's certificate, or set this machine's clock";

    match error.get_ref().and_then(|error| error.downcast_ref::<Error>()) {
        Some(error) if is_untrusted(error) => Failure::new(
            format!("the certificate of {host} comes from an authority that this machine does not trust"),
            AUTHORITY_HINT,
        ),
        Some(Error::InvalidCertificate(CertificateError::NotValidForNameContext { presented, .. })) => {
            let names: Vec<String> = presented.iter().map(|name| certificate_name(name)).collect();
            let names = if names.is_empty() { "no host".into() } else { names.join(", ") };
            Failure::new(
                format!("the server's certificate is valid for {names}, but not for {host}"),
                "use a name of the certificate in the URL, or add this name to the certificate (subjectAltName)",
            )
        }
        Some(Error::InvalidCertificate(CertificateError::ExpiredContext { not_after, .. })) => {
            Failure::new(format!("the certificate of {host} expired at {}", utc(*not_after)), RENEW)
        }
        Some(Error::InvalidCertificate(CertificateError::NotValidYetContext { not_before, .. })) => {
            Failure::new(format!("the certificate of {host} is valid only from {} on", utc(*not_before)), RENEW)
        }
        // `openssl req -x509` creates such certificates by default.
        Some(Error::InvalidCertificate(CertificateError::Other(other)))
            if other.to_string().contains("CaUsedAsEndEntity") =>
        {
            Failure::new(
                format!("the certificate of {host} is for an authority (CA:TRUE), not for a server"),
                "create one for a server: `openssl req -x509 -addext basicConstraints=critical,CA:FALSE ...`",
            )
        }
        Some(Error::InvalidCertificate(other)) => Failure::new(
            format!("the certificate of {host} is invalid: {}", printable(&other.to_string())),
            "replace the server's certificate",
        ),
        Some(Error::InvalidMessage(_)) => {
            Failure::new(format!("{host} does not answer with TLS on this port"), USE_HTTP)
        }
        Some(other) => {
            Failure::new(format!("no TLS connection to {host}: {}", printable(&other.to_string())), USE_HTTP)
        }
        None => Failure::new(format!("no TLS connection to {host}: {error}"), USE_HTTP),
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
