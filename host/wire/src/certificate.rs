//! Reads the dates of an X.509 certificate, for a node's own listener and for checks.

use std::time::Duration;

use kernel::base::validity::Validity;
use rustls::RootCertStore;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;

/// rustls shows a certificate's dates only in an error. It checks them before it looks for an authority, so this verifies
/// no signature. `None` if the certificate is malformed.
pub fn read_validity(certificate: &CertificateDer<'_>) -> Option<Validity> {
    use rustls::CertificateError::{ExpiredContext, NotValidYetContext};

    let parsed = ParsedCertificate::try_from(certificate).ok()?;
    let violated_date_ms = |seconds| {
        let time = UnixTime::since_unix_epoch(Duration::from_secs(seconds));
        match verify_server_cert_signed_by_trust_anchor(&parsed, &RootCertStore::empty(), &[], time, &[]) {
            Err(rustls::Error::InvalidCertificate(
                ExpiredContext { not_after: date, .. } | NotValidYetContext { not_before: date, .. },
            )) => Some(date.as_secs().saturating_mul(1_000)),
            Ok(()) | Err(_) => None,
        }
    };

    Some(Validity { from_ms: violated_date_ms(0).unwrap_or(0), until_ms: violated_date_ms(u64::MAX)? })
}
