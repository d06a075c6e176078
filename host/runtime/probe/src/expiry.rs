//! Finds the certificate of a verified path that needs renewal.

use kernel::model::checks::{CertificateKind, Expiry};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use webpki::{EndEntityCert, KeyUsage};
use wire::certificate::read_validity;

/// The earliest such end in a chain that a handshake has accepted. Roots have none, because no check reads their dates.
///
/// rustls does not say which path it has verified. Finding the path again costs signatures, so that happens only if the
/// server has sent an intermediate certificate that needs renewal.
pub(crate) fn first_expiry(
    chain: &[CertificateDer<'_>],
    roots: &RootCertStore,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    now: UnixTime,
) -> Option<Expiry> {
    let now_ms = now.as_secs().saturating_mul(1_000);
    let expiry = |certificate: &CertificateDer<'_>, kind| {
        let validity = read_validity(certificate).filter(|validity| validity.needs_renewal(now_ms))?;
        Some(Expiry { until_ms: validity.until_ms, kind })
    };
    let of_intermediate = |certificate: &CertificateDer<'_>| expiry(certificate, CertificateKind::Intermediate);

    let (server, others) = chain.split_first()?;
    let own = expiry(server, CertificateKind::Server);
    // One that has expired is in no path.
    if !others.iter().filter_map(of_intermediate).any(|expiry| expiry.until_ms >= now_ms) {
        return own;
    }

    let server = EndEntityCert::try_from(server).ok()?;
    let of_path = |others: &[CertificateDer<'_>]| {
        let usage = KeyUsage::server_auth();
        let path = server.verify_for_usage(algorithms, &roots.roots, others, now, usage, None, None).ok()?;
        Some(path.intermediate_certificates().filter_map(|certificate| of_intermediate(&certificate.der())).min())
    };

    // The end of a cross-signature breaks nothing if there is a path without it.
    let lasting: Vec<_> = others.iter().filter(|certificate| of_intermediate(certificate).is_none()).cloned().collect();
    let intermediate = of_path(&lasting).or_else(|| of_path(others)).flatten();
    own.into_iter().chain(intermediate).min()
}
