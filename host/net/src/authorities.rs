//! Reads the certificate authorities that this machine trusts, for checks and for clients of HTTPS.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use kernel::base::text::decode;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls_native_certs::{CertificateResult, Error, ErrorKind};

use crate::listen::certificate::tidy_pem;

/// Maximum size of SSL_CERT_FILE. All public authorities together need less than 1 MiB.
const FILE_BYTES: u64 = 16 << 20;

/// Why SSL_CERT_FILE cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum AuthoritiesError {
    #[error("SSL_CERT_FILE cannot be read: {source}")]
    Unreadable { file: PathBuf, source: io::Error },
    #[error("SSL_CERT_FILE has no complete certificate")]
    NoCertificate { file: PathBuf },
}

fn named_file() -> Option<PathBuf> {
    env::var_os("SSL_CERT_FILE").filter(|file| !file.is_empty()).map(PathBuf::from)
}

/// Reads SSL_CERT_FILE and SSL_CERT_DIR, or else the system's authorities.
pub fn read() -> Result<CertificateResult, AuthoritiesError> {
    // The library would read SSL_CERT_FILE without a limit, and ignore its faults.
    let Some(file) = named_file() else { return Ok(rustls_native_certs::load_native_certs()) };
    let mut found = read_file(&file)?;
    for folder in env::var_os("SSL_CERT_DIR").iter().flat_map(env::split_paths) {
        let more = rustls_native_certs::load_certs_from_paths(None, Some(&folder));
        found.certs.extend(more.certs);
        found.errors.extend(more.errors);
    }
    Ok(found)
}

/// Like [`read`], for checks, which read the authorities repeatedly. An unusable SSL_CERT_FILE gives no authorities.
pub fn read_for_checks() -> CertificateResult {
    let mut none = CertificateResult::default();
    // A pipe can be read only once, and opening it again would block for good.
    if named_file().and_then(|file| fs::metadata(file).ok()).is_some_and(|file| !file.is_file()) {
        return none;
    }
    read().unwrap_or_else(|error| {
        if let AuthoritiesError::Unreadable { file, source } = error {
            let kind = ErrorKind::Io { inner: source, path: file };
            none.errors.push(Error { context: "cannot read SSL_CERT_FILE", kind });
        }
        none
    })
}

/// Reads a file like `rest.tls_cert`. One damaged certificate in a bundle does not spoil the others.
pub fn read_file(file: &Path) -> Result<CertificateResult, AuthoritiesError> {
    let bytes = config::input::read_bytes(file, FILE_BYTES)
        .map_err(|source| AuthoritiesError::Unreadable { file: file.into(), source })?;
    // The comments of a bundle may have any encoding.
    let pem = tidy_pem(&decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes)));
    let mut found = CertificateResult::default();
    found.certs.extend(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten());
    if found.certs.is_empty() {
        return Err(AuthoritiesError::NoCertificate { file: file.into() });
    }
    Ok(found)
}
