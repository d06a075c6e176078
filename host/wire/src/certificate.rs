//! Reads the dates of an X.509 certificate, for a node's own listener and for checks.

use kernel::base::validity::Validity;
use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::Decode as _;
use x509_cert::time::Time;

/// Takes the certificate as DER, and verifies no signature. `None` if it is malformed.
pub fn read_validity(certificate: &[u8]) -> Option<Validity> {
    let certificate = CertificateInner::<Raw>::from_der(certificate).ok()?;
    let dates = certificate.tbs_certificate().validity();
    Some(Validity { from_ms: unix_ms(dates.not_before), until_ms: unix_ms(dates.not_after) })
}

fn unix_ms(time: Time) -> u64 {
    time.to_unix_duration().as_secs().saturating_mul(1_000)
}
