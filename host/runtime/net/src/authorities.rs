//! Reads the certificate authorities that this machine trusts, for checks and for clients of HTTPS.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

use kernel::base::text::decode;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use rustls_native_certs::{CertificateResult, Error, ErrorKind, load_certs_from_paths};

use crate::listen::certificate::tidy_pem;

/// Maximum size of SSL_CERT_FILE. All public authorities together need less than 1 MiB.
const FILE_BYTES: u64 = 16 << 20;
/// The files with the authorities of Debian, Fedora, openSUSE, and of Alpine and macOS.
const SYSTEM_BUNDLES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];
const SYSTEM_FOLDER: &str = "/etc/ssl/certs";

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

/// Reads the system's authorities, and those of SSL_CERT_FILE or SSL_CERT_DIR. As in OpenSSL, only both variables
/// together replace the system's.
pub fn read() -> Result<CertificateResult, AuthoritiesError> {
    let mut folders: Vec<PathBuf> = env::var_os("SSL_CERT_DIR").iter().flat_map(env::split_paths).collect();
    folders.retain(|folder| !folder.as_os_str().is_empty());
    read_named(named_file().as_deref(), &folders, read_system)
}

fn read_named(
    file: Option<&Path>,
    folders: &[PathBuf],
    system: impl FnOnce() -> CertificateResult,
) -> Result<CertificateResult, AuthoritiesError> {
    // The library would read SSL_CERT_FILE without a limit, and ignore its faults.
    let mut found = file.map(read_file).transpose()?.unwrap_or_default();
    let system = (file.is_none() || folders.is_empty()).then(system);
    for more in folders.iter().map(|folder| load_certs_from_paths(None, Some(folder))).chain(system) {
        found.certs.extend(more.certs);
        found.errors.extend(more.errors);
    }
    Ok(found)
}

fn read_system() -> CertificateResult {
    // The library looks for the system's authorities only while neither variable is set.
    if env::var_os("SSL_CERT_FILE").is_none() && env::var_os("SSL_CERT_DIR").is_none() {
        return rustls_native_certs::load_native_certs();
    }
    let bundle = SYSTEM_BUNDLES.into_iter().map(Path::new).find(|file| file.exists());
    load_certs_from_paths(bundle, Some(Path::new(SYSTEM_FOLDER)).filter(|folder| folder.exists()))
}

/// Like [`read`], for checks, which read the authorities repeatedly. An unusable SSL_CERT_FILE gives no authorities.
/// That raises an alert, whereas with only the system's, the services of the private authority would be blamed.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_variable_adds_to_the_systems_authorities_and_both_replace_them() {
        // Each certificate is one byte: 1, 2 or 3.
        let [file, folder, system] = ["AQ==", "Ag==", "Aw=="].map(|content| {
            let folder = tempfile::tempdir().unwrap();
            let pem = format!("-----BEGIN CERTIFICATE-----\n{content}\n-----END CERTIFICATE-----\n");
            fs::write(folder.path().join("ca.pem"), pem).unwrap();
            folder
        });

        let trusted = |file: Option<&Path>, folders: &[PathBuf]| -> Vec<u8> {
            let found = read_named(file, folders, || load_certs_from_paths(None, Some(system.path())));
            found.unwrap().certs.iter().map(|certificate| certificate[0]).collect()
        };

        let file = file.path().join("ca.pem");
        let folders = [folder.path().to_owned()];
        assert_eq!(trusted(None, &[]), [3]);
        assert_eq!(trusted(Some(&file), &[]), [1, 3]);
        assert_eq!(trusted(None, &folders), [2, 3]);
        assert_eq!(trusted(Some(&file), &folders), [1, 2]);
    }
}
