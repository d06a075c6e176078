//! The certificate of the REST address, from the files `rest.tls_cert` and `rest.tls_key`.
//!
//! A replacement applies to new connections. Open ones, such as event streams, continue.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use api::text::format_utc;
use config::TlsFiles;
use kernel::base::text::decode;
use kernel::base::validity::Validity;
use parking_lot::RwLock;
use rustls::ServerConfig;
use rustls::pki_types::pem::{self, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::ParsedCertificate;
use rustls::sign::{CertifiedKey, SigningKey};
use tokio_rustls::TlsAcceptor;
use wire::certificate::read_validity;
use zeroize::Zeroizing;

use crate::cluster_time::system_time_ms;

/// Maximum size of each file. A usual chain has a few kilobytes.
const FILE_BYTES: u64 = 256 << 10;

/// Why the files cannot be used.
#[derive(Debug, thiserror::Error)]
#[error("{setting} = \"{}\" {fault}", path.display())]
pub struct CertificateError {
    /// The config key that names the file.
    pub setting: &'static str,
    pub path: PathBuf,
    pub fault: FileFault,
}

/// What is wrong with a file, and how to fix it.
#[derive(Debug, thiserror::Error)]
pub enum FileFault {
    #[error("cannot be read: {0}; paths are relative to the config file, and the node's user must be able to read it")]
    Unreadable(io::Error),
    #[error("is not text; convert DER or PKCS #12 to PEM with `openssl x509`, `openssl pkey` or `openssl pkcs12`")]
    NotText,
    #[error("is incomplete or damaged; copy it again, with its lines BEGIN and END")]
    Damaged,
    #[error("has no certificate; name the PEM file with the line BEGIN CERTIFICATE, such as fullchain.pem")]
    NoCertificate,
    #[error("has no private key; name the PEM file with the line BEGIN PRIVATE KEY, such as privkey.pem")]
    NoKey,
    #[error("is protected by a passphrase; write a copy without one: `openssl pkey -in FILE -out NEW`")]
    Encrypted,
    #[error("has a key that cannot be used; use ECDSA with P-256 or P-384, RSA with 2048 to 4096 bits, or Ed25519")]
    UnsupportedKey,
    #[error("has a certificate that cannot be used ({0}); it must be X.509 of version 3, with a subjectAltName")]
    Unusable(rustls::Error),
    #[error("is not the key of the certificate in {}; after a renewal, replace both files", .0.display())]
    Mismatch(PathBuf),
    #[error("has a certificate that expired at {0}; renew it, or set this machine's clock")]
    Expired(jiff::Timestamp),
}

impl FileFault {
    fn of_certificate(self, files: &TlsFiles) -> CertificateError {
        CertificateError { setting: "rest.tls_cert", path: files.cert.clone(), fault: self }
    }

    fn of_key(self, files: &TlsFiles) -> CertificateError {
        CertificateError { setting: "rest.tls_key", path: files.key.clone(), fault: self }
    }
}

/// A chain of certificates with its key.
#[derive(Debug)]
pub struct Certificate {
    chain: Vec<CertificateDer<'static>>,
    config: Arc<ServerConfig>,
    /// Set if it has expired. That does not stop a start, because the node's other work needs no certificate.
    pub expired: Option<CertificateError>,
    /// `None` if its dates cannot be read.
    validity: Option<Validity>,
}

impl Certificate {
    /// Reads and checks both files. They may be the same file, and the certificates may be in any order.
    pub fn load(files: &TlsFiles) -> Result<Self, CertificateError> {
        let mut chain = read_chain(&files.cert).map_err(|fault| fault.of_certificate(files))?;
        let key = read_key(&files.key).map_err(|fault| fault.of_key(files))?;

        let unusable = |error| FileFault::Unusable(error).of_certificate(files);
        let has_key =
            |own: &CertificateDer<'static>| CertifiedKey::new(vec![own.clone()], Arc::clone(&key)).keys_match();
        let Some(own) = chain.iter().position(|certificate| has_key(certificate).is_ok()) else {
            return Err(match chain.first().map(ParsedCertificate::try_from) {
                Some(Err(error)) => unusable(error),
                Some(Ok(_)) | None => FileFault::Mismatch(files.cert.clone()).of_key(files),
            });
        };

        // TLS sends the server's own certificate first.
        let own = chain.remove(own);
        let validity = read_validity(&own);
        let ended = validity.filter(|validity| validity.has_ended(system_time_ms()));
        let expired = ended.and_then(|ended| jiff::Timestamp::from_millisecond(ended.until_ms.try_into().ok()?).ok());
        let expired = expired.map(|at| FileFault::Expired(at).of_certificate(files));

        chain.insert(0, own);
        let resolver = rustls::sign::SingleCertAndKey::from(CertifiedKey::new(chain.clone(), key));
        let mut config = ServerConfig::builder_with_provider(crate::tls::provider())
            .with_safe_default_protocol_versions()
            .map_err(unusable)?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(resolver));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        Ok(Self { chain, config: Arc::new(config), expired, validity })
    }

    /// Describes the end of the certificate, if that is near or has passed.
    pub fn expiry_warning(&self, now_ms: u64) -> Option<String> {
        let validity = self.validity.filter(|validity| validity.needs_renewal(now_ms))?;
        let (verb, effect) =
            if validity.has_ended(now_ms) { ("expired", "refuse") } else { ("expires", "will refuse") };
        let at = format_utc(validity.until_ms);
        Some(format!("the TLS certificate of this node {verb} at {at}, so clients {effect} it"))
    }
}

/// The certificate that a listener presents. Clones share it.
#[derive(Clone, Debug)]
pub struct ServedCertificate(Arc<RwLock<Certificate>>);

impl ServedCertificate {
    /// The remedy for [`Self::expiry_warning`].
    pub const RENEW_HINT: &str = "renew the files in rest.tls_cert and rest.tls_key, and send the node SIGHUP";

    pub fn new(certificate: Certificate) -> Self {
        Self(Arc::new(RwLock::new(certificate)))
    }

    /// Presents the certificate in these files from now on. Returns whether it is another one.
    ///
    /// # Errors
    /// The files cannot be used, or their certificate has expired. The old one then stays.
    pub fn reload(&self, files: &TlsFiles) -> Result<bool, CertificateError> {
        let new = Certificate::load(files)?;
        if let Some(expired) = new.expired {
            return Err(expired);
        }
        let mut served = self.0.write();
        let is_new = served.chain != new.chain;
        *served = new;
        Ok(is_new)
    }

    pub fn validity(&self) -> Option<Validity> {
        self.0.read().validity
    }

    /// [`Certificate::expiry_warning`] by this machine's clock.
    pub fn expiry_warning(&self) -> Option<String> {
        self.0.read().expiry_warning(system_time_ms())
    }

    /// Whether it has expired by this machine's clock.
    pub fn has_expired(&self) -> bool {
        self.validity().is_some_and(|validity| validity.has_ended(system_time_ms()))
    }

    pub(super) fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(Arc::clone(&self.0.read().config))
    }
}

/// Reads a PEM file as editors save it.
fn read_pem(path: &Path) -> Result<Zeroizing<String>, FileFault> {
    let bytes = Zeroizing::new(config::input::read_bytes(path, FILE_BYTES).map_err(FileFault::Unreadable)?);
    let text = Zeroizing::new(decode(&bytes).map_err(|_| FileFault::NotText)?.into_owned());
    Ok(tidy_pem(&text))
}

/// Removes the indentation that a copy from a page or from YAML has, and the traces of joined files.
pub fn tidy_pem(text: &str) -> Zeroizing<String> {
    let lines: Vec<&str> = text.lines().map(|line| line.trim_start_matches('\u{feff}').trim()).collect();
    let joined = Zeroizing::new(lines.join("\n"));
    // `cat` glues two files together if the first has no line end.
    Zeroizing::new(joined.replace("----------BEGIN", "-----\n-----BEGIN"))
}

fn read_chain(path: &Path) -> Result<Vec<CertificateDer<'static>>, FileFault> {
    let text = read_pem(path)?;
    let chain = CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>();
    Some(chain.map_err(|_| FileFault::Damaged)?).filter(|chain| !chain.is_empty()).ok_or(FileFault::NoCertificate)
}

fn read_key(path: &Path) -> Result<Arc<dyn SigningKey>, FileFault> {
    let text = read_pem(path)?;
    if ["BEGIN ENCRYPTED PRIVATE KEY", "Proc-Type: 4,ENCRYPTED"].iter().any(|mark| text.contains(mark)) {
        return Err(FileFault::Encrypted);
    }
    let key = PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|error| {
        if matches!(error, pem::Error::NoItemsFound) { FileFault::NoKey } else { FileFault::Damaged }
    })?;
    crate::tls::provider().key_provider.load_private_key(key).map_err(|_| FileFault::UnsupportedKey)
}

#[cfg(test)]
mod tests {
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    use super::*;

    /// A certificate that is valid until this year, and its key.
    fn pair(year: i32) -> (String, String) {
        let key = KeyPair::generate().unwrap();
        let mut params = CertificateParams::new(["localhost".into()]).unwrap();
        params.not_after = date_time_ymd(year, 2, 3);
        (params.self_signed(&key).unwrap().pem(), key.serialize_pem())
    }

    fn write(folder: &Path, cert: impl AsRef<[u8]>, key: impl AsRef<[u8]>) -> TlsFiles {
        let files = TlsFiles { cert: folder.join("cert.pem"), key: folder.join("key.pem") };
        std::fs::write(&files.cert, cert).unwrap();
        std::fs::write(&files.key, key).unwrap();
        files
    }

    #[test]
    fn files_are_read_as_people_save_them() {
        let folder = tempfile::tempdir().unwrap();
        let (cert, key) = pair(4000);
        let (other, _) = pair(4000);
        let own = CertificateDer::from_pem_slice(cert.as_bytes()).unwrap();
        let savers: [fn(&str) -> Vec<u8>; 5] = [
            |text| format!("\u{feff}{}", text.replace('\n', "\r\n")).into(),
            |text| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect(),
            |text| format!("    {}", text.replace('\n', " \n    ")).into(),
            |text| format!("Bag Attributes\n    friendlyName: ward\n{text}").into(),
            |text| text.trim_end().into(),
        ];

        for save in savers {
            let loaded = Certificate::load(&write(folder.path(), save(&cert), save(&key))).unwrap();
            assert_eq!((loaded.chain, loaded.expired.is_none()), (vec![own.clone()], true));
        }

        let all = format!("{key}{}{cert}", other.trim_end());
        let chain = Certificate::load(&write(folder.path(), &all, &all)).unwrap().chain;
        assert_eq!((chain.len(), &chain[0]), (2, &own), "the certificate of the key comes first");
    }

    #[test]
    fn an_error_names_the_file_and_its_fault() {
        let folder = tempfile::tempdir().unwrap();
        let (cert, key) = pair(4000);
        let (_, other_key) = pair(4000);
        let block = |label: &str| format!("-----BEGIN {label}-----\nAAAA\n-----END {label}-----\n").into_bytes();
        let cert = cert.into_bytes();
        let key = key.into_bytes();

        for (cert, key, setting, words) in [
            (&key[..], &cert[..], "rest.tls_cert", "has no certificate"),
            (&[], &key, "rest.tls_cert", "has no certificate"),
            (&cert[..200], &key, "rest.tls_cert", "is incomplete"),
            (&[0x30, 0x82, 0x01, 0x00], &key, "rest.tls_cert", "is not text"),
            (&block("CERTIFICATE"), &key, "rest.tls_cert", "cannot be used"),
            (&vec![b'a'; FILE_BYTES as usize + 1], &key, "rest.tls_cert", "cannot be read"),
            (&cert, &cert, "rest.tls_key", "has no private key"),
            (&cert, &key[..100], "rest.tls_key", "is incomplete"),
            (&cert, &block("ENCRYPTED PRIVATE KEY"), "rest.tls_key", "passphrase"),
            (&cert, &block("PRIVATE KEY"), "rest.tls_key", "use ECDSA"),
            (&cert, other_key.as_bytes(), "rest.tls_key", "is not the key of the certificate"),
        ] {
            let error = Certificate::load(&write(folder.path(), cert, key)).unwrap_err().to_string();
            assert!(error.starts_with(setting) && error.contains(".pem\"") && error.contains(words), "{error}");
        }
    }

    #[test]
    fn an_expired_certificate_starts_a_node_but_replaces_no_other() {
        let folder = tempfile::tempdir().unwrap();
        let (cert, key) = pair(4000);
        let (old_cert, old_key) = pair(2001);
        let expired = Certificate::load(&write(folder.path(), &old_cert, &old_key)).unwrap();
        assert!(expired.expired.as_ref().unwrap().to_string().contains("expired at 2001-02-03"));
        let end_ms = expired.validity.unwrap().until_ms;
        assert_eq!(expired.expiry_warning(end_ms - 15 * 86_400_000), None);
        assert!(expired.expiry_warning(end_ms - 6 * 86_400_000).unwrap().contains("expires at 2001-02-03"));

        let served = ServedCertificate::new(expired);
        assert!(served.expiry_warning().unwrap().contains("expired at 2001-02-03"));
        assert!(served.has_expired());

        let files = write(folder.path(), cert, key);
        assert_eq!([served.reload(&files).unwrap(), served.reload(&files).unwrap()], [true, false]);
        assert_eq!(served.expiry_warning(), None);
        assert!(!served.has_expired());

        let error = served.reload(&write(folder.path(), old_cert, old_key)).unwrap_err();
        assert!(matches!(error.fault, FileFault::Expired(_)), "{error}");
    }
}
