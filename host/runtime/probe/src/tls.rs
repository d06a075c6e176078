//! TLS with the authorities of this machine, and a full verification of the certificate in every exchange.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{fmt, io};

use kernel::model::checks::{Endpoint, Expiry, HostReason, Transport, Verdict};
use rustls::client::Resumption;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{ServerName, UnixTime};
use rustls::{AlertDescription, CertificateError, ClientConfig, Error, RootCertStore};
use rustls_native_certs::{CertificateResult, ErrorKind};
use tokio::sync::Mutex;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::errors::{is_exhaustion, stream_reason};
use crate::expiry::first_expiry;
use crate::stream::LimitedStream;

/// The bytes that a service may send for TLS itself: the longest handshake that rustls accepts, and a further record.
pub(crate) const OVERHEAD_BYTES: u64 = 96 << 10;
/// A super runs for months, and must learn of new authorities when the system is updated.
const RELOAD_AFTER: Duration = Duration::from_secs(3_600);
/// Shortest time between two reads that failures cause. Any service can present an untrusted certificate.
pub(crate) const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The certificate authorities, which are read when they are first needed.
#[derive(Clone)]
pub(crate) struct Authorities {
    read: Arc<dyn Fn() -> CertificateResult + Send + Sync>,
    loaded: Arc<Mutex<Option<Loaded>>>,
    requests: Arc<ReadRequests>,
}

/// The reasons to read the authorities again that have come up since the last read.
#[derive(Default)]
struct ReadRequests {
    reload: AtomicBool,
    untrusted: AtomicBool,
}

struct Loaded {
    configs: Result<Configs, HostReason>,
    read_at: Instant,
}

struct Configs {
    https: Arc<ClientConfig>,
    tls: Arc<ClientConfig>,
    roots: Arc<RootCertStore>,
}

/// A config with its authorities, which rustls does not give back.
#[derive(Debug)]
pub(crate) struct TlsConfig {
    client: Arc<ClientConfig>,
    roots: Arc<RootCertStore>,
}

impl Default for Authorities {
    fn default() -> Self {
        Self::new(CertificateResult::default)
    }
}

impl fmt::Debug for Authorities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authorities").finish_non_exhaustive()
    }
}

impl Authorities {
    /// Pretends that the last read was earlier.
    #[cfg(test)]
    pub(crate) async fn age(&self, by: Duration) {
        self.loaded.lock().await.as_mut().unwrap().read_at -= by;
    }

    pub(crate) fn new(read: impl Fn() -> CertificateResult + Send + Sync + 'static) -> Self {
        Self { read: Arc::new(read), loaded: Arc::default(), requests: Arc::default() }
    }

    pub(crate) fn reload(&self) {
        self.requests.reload.store(true, Ordering::Relaxed);
    }

    /// Notes the verdict of an exchange.
    pub(crate) fn note_verdict(&self, verdict: Verdict) {
        if HostReason::from_code(verdict.reason).is_some_and(HostReason::lacks_authority) {
            self.requests.untrusted.store(true, Ordering::Relaxed);
        }
    }

    fn is_outdated(&self, loaded: &Loaded) -> bool {
        let has_failed = loaded.configs.is_err() || self.requests.untrusted.load(Ordering::Relaxed);
        self.requests.reload.load(Ordering::Relaxed)
            || loaded.read_at.elapsed() >= if has_failed { RETRY_AFTER } else { RELOAD_AFTER }
    }

    pub(crate) async fn config(&self, transport: Transport) -> Result<TlsConfig, HostReason> {
        let mut loaded = Arc::clone(&self.loaded).lock_owned().await;
        if loaded.as_ref().is_none_or(|loaded| self.is_outdated(loaded)) {
            self.requests.reload.store(false, Ordering::Relaxed);
            self.requests.untrusted.store(false, Ordering::Relaxed);
            let read = Arc::clone(&self.read);
            // The thread owns the lock, so a slow disk occupies one thread even if the exchanges give up.
            let loading = tokio::task::spawn_blocking(move || {
                *loaded = Some(Loaded { configs: build_configs(read()), read_at: Instant::now() });
                loaded
            });
            loaded = loading.await.map_err(|_| HostReason::Busy)?;
        }

        let configs = loaded.as_ref().ok_or(HostReason::Busy)?.configs.as_ref().map_err(|reason| *reason)?;
        let client = Arc::clone(if transport.is_http() { &configs.https } else { &configs.tls });
        Ok(TlsConfig { client, roots: Arc::clone(&configs.roots) })
    }
}

fn build_configs(found: CertificateResult) -> Result<Configs, HostReason> {
    // With only some of the authorities, good certificates would fail.
    if found.errors.iter().any(|error| matches!(&error.kind, ErrorKind::Io { inner, .. } if is_exhaustion(inner))) {
        return Err(HostReason::Busy);
    }

    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(found.certs);
    if roots.is_empty() {
        return Err(HostReason::NoAuthorities);
    }

    // The library gathers entropy at its first use. That time must not count as part of a service's handshake.
    let provider = aws_lc_rs::default_provider();
    provider.secure_random.fill(&mut [0]).map_err(|_| HostReason::Busy)?;

    let roots = Arc::new(roots);
    let mut tls = ClientConfig::builder_with_provider(Arc::new(provider))
        .with_safe_default_protocol_versions()
        .map_err(|_| HostReason::NoAuthorities)?
        .with_root_certificates(Arc::clone(&roots))
        .with_no_client_auth();
    // A resumed session has no certificate, and would hide one that has expired.
    tls.resumption = Resumption::disabled();

    let mut https = tls.clone();
    https.alpn_protocols = vec![b"http/1.1".to_vec()];
    Ok(Configs { https: Arc::new(https), tls: Arc::new(tls), roots })
}

/// The certificate must be for the endpoint's name, or for `ip` if it has none. Also returns the end of a certificate
/// that needs renewal.
pub(crate) async fn connect(
    config: TlsConfig,
    endpoint: &Endpoint,
    ip: IpAddr,
    stream: LimitedStream,
) -> Result<(TlsStream<LimitedStream>, Option<Expiry>), HostReason> {
    let name = match endpoint.server_name() {
        Some(name) => ServerName::try_from(name.to_owned()).map_err(|_| HostReason::CertificateName)?,
        None => ip.into(),
    };
    let algorithms = config.client.crypto_provider().signature_verification_algorithms.all;
    let connected = TlsConnector::from(config.client).connect(name, stream).await;
    let stream = connected.map_err(|error| handshake_reason(&error))?;

    let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
    let expiry = first_expiry(chain, &config.roots, algorithms, UnixTime::now());
    Ok((stream, expiry))
}

fn handshake_reason(error: &io::Error) -> HostReason {
    use AlertDescription as Alert;
    match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(
            Error::PeerIncompatible(_)
            | Error::AlertReceived(Alert::HandshakeFailure | Alert::ProtocolVersion | Alert::InsufficientSecurity),
        ) => HostReason::TlsUnsupported,
        Some(Error::AlertReceived(Alert::UnrecognisedName)) => HostReason::CertificateName,
        Some(Error::AlertReceived(Alert::NoApplicationProtocol)) => HostReason::NotHttp,
        Some(Error::AlertReceived(Alert::CloseNotify)) => HostReason::HandshakeClosed,
        _ => match stream_reason(error, HostReason::Tls) {
            HostReason::Closed => HostReason::HandshakeClosed,
            reason => reason,
        },
    }
}

pub(crate) fn reason(error: &Error) -> HostReason {
    if let Error::InvalidCertificate(problem) = error {
        return certificate_reason(problem);
    }
    let is_own = matches!(error, Error::FailedToGetCurrentTime | Error::FailedToGetRandomBytes);
    if is_own { HostReason::Busy } else { HostReason::Tls }
}

fn certificate_reason(problem: &CertificateError) -> HostReason {
    use CertificateError as Problem;
    match problem {
        Problem::Expired
        | Problem::ExpiredContext { .. }
        | Problem::NotValidYet
        | Problem::NotValidYetContext { .. } => HostReason::CertificateExpired,
        Problem::NotValidForNameContext { presented, .. } if presented.is_empty() => HostReason::CertificateNoNames,
        Problem::NotValidForName | Problem::NotValidForNameContext { .. } => HostReason::CertificateName,
        Problem::UnknownIssuer => HostReason::CertificateUntrusted,
        Problem::BadSignature => HostReason::CertificateSignature,
        Problem::UnsupportedSignatureAlgorithmContext { .. }
        | Problem::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => HostReason::CertificateAlgorithm,
        Problem::InvalidPurpose | Problem::InvalidPurposeContext { .. } => HostReason::CertificatePurpose,
        Problem::Other(other) => match other.0.downcast_ref() {
            Some(webpki::Error::CaUsedAsEndEntity) => HostReason::CertificatePurpose,
            // Version 1 of X.509 has no extensions, and so no names.
            Some(webpki::Error::UnsupportedCertVersion) => HostReason::CertificateNoNames,
            _ => HostReason::CertificateInvalid,
        },
        _ => HostReason::CertificateInvalid,
    }
}
