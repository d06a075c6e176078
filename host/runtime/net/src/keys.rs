//! A node's private key.
//!
//! The key is 32 random bytes, stored as PKCS#8 PEM in a file that only its owner may read. It is used for TLS and for
//! signatures. Each signature also covers the type of its payload, so a signature for one purpose is invalid for any
//! other.
//!
//! There is no passphrase: a process that can read the file as this user can also read this process's memory.

use std::borrow::Cow;
use std::fs::File;
use std::io::Read as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::{fmt, io};

use api::directory::Directory;
use api::envelope::{Envelope, EnvelopeSignature};
use api::json::to_json_text;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use config::input::{Limited, is_too_large};
use config::paths::{check_expanded, may_exist};
use ed25519_dalek::{Signer as _, SigningKey};
use hmac::{Hmac, KeyInit as _, Mac as _};
use kernel::base::envelope::{DIRECTORY_TYPE, PARTIAL_TYPE, pae};
use kernel::base::text::decode;
use kernel::model::rounds::SignedPartialReport;
use kernel::{NodeId, Signature};
use local::data_dir::has_node_data;
use local::files::{io_hint, write_new};
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject as _;
use sha2::Sha256;
use zeroize::Zeroizing;

/// PKCS#8 header of an ed25519 key; the 32 bytes of the seed follow.
pub const PKCS8: [u8; 16] = [0x30, 0x2e, 2, 1, 0, 0x30, 5, 6, 3, 0x2b, 0x65, 0x70, 4, 0x22, 4, 0x20];
/// Maximum size of a key file, which may have comments or certificates after the key.
const FILE_BYTES: u64 = 64 << 10;

/// The private key of a node or a wallet. `Debug` prints the public key only.
#[derive(Clone)]
pub struct NodeKey {
    signing: SigningKey,
}

impl fmt::Debug for NodeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "NodeKey({:?})", self.id())
    }
}

/// Why a key file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// Other users may access the key file.
    #[error(
        "other users can access {path} (mode {mode:04o}); run `chmod 600 {path}`, and create a new key if \
         someone may have read this one"
    )]
    FileNotPrivate {
        /// The file.
        path: String,
        /// Its permission bits.
        mode: u32,
    },
    /// The file does not contain a key.
    #[error(
        "{path} is not an ed25519 key in PKCS#8 PEM; restore it from your backup: a new key from `pingward key new` \
         has none of the points of this one"
    )]
    NotAKey {
        /// The file.
        path: String,
    },
    /// The file is missing, but the data folder belongs to a node that had a key.
    #[error(
        "{path} is missing, but {data_dir} has the data of a node with a key; restore the key from your backup, or run \
         `pingward key new {path}` to start as a new node, without the points of the old one"
    )]
    KeyMissing {
        /// The file.
        path: String,
        /// The data folder.
        data_dir: String,
    },
    /// The file exists already; key files are never overwritten.
    #[error("{path} exists; move it away first, or choose another file")]
    Exists {
        /// The file.
        path: String,
    },
    /// An I/O error.
    #[error("cannot {what} {path}; {}", key_hint(.source))]
    Disk {
        /// The verb in the message: read, write or create.
        what: &'static str,
        /// The file.
        path: String,
        /// The I/O error.
        source: io::Error,
    },
    /// The system's random number generator failed.
    #[error("cannot get random bytes from the system: {0}")]
    NoRandomness(getrandom::Error),
}

impl NodeKey {
    /// Creates a new random key.
    pub fn generate() -> Result<Self, KeyError> {
        let mut seed = Zeroizing::new([0; 32]);
        getrandom::fill(seed.as_mut()).map_err(KeyError::NoRandomness)?;
        Ok(Self::from_seed(&seed))
    }

    pub fn from_seed(seed: &[u8; 32]) -> Self {
        Self { signing: SigningKey::from_bytes(seed) }
    }

    /// Reads a key file.
    pub fn load(path: &Path) -> Result<Self, KeyError> {
        let disk = |source| KeyError::Disk { what: "read", path: path_text(path), source };
        let file = File::open(path).map_err(disk)?;
        let metadata = file.metadata().map_err(disk)?;
        let mode = metadata.mode() & 0o777;
        if !is_private(mode, metadata.uid(), rustix::process::geteuid().as_raw()) {
            return Err(KeyError::FileNotPrivate { path: path_text(path), mode });
        }

        // Allocate once: a buffer that grows would leave copies of the key in memory.
        let mut pem = Zeroizing::new(Vec::with_capacity(FILE_BYTES as usize + 1));
        let not_a_key = || KeyError::NotAKey { path: path_text(path) };
        let read = Limited::new(file, "the file", FILE_BYTES).read_to_end(&mut pem);
        read.map_err(|error| if is_too_large(&error) { not_a_key() } else { disk(error) })?;
        Self::from_pem(&pem).ok_or_else(not_a_key)
    }

    /// Reads a key file, or creates it if it does not exist. The flag is `true` if it was created.
    pub fn load_or_create(path: &Path) -> Result<(Self, bool), KeyError> {
        match Self::load(path) {
            Err(KeyError::Disk { source, .. }) if source.kind() == io::ErrorKind::NotFound => {
                let key = Self::generate()?;
                key.save(path)?;
                Ok((key, true))
            }
            loaded => loaded.map(|key| (key, false)),
        }
    }

    /// Like [`Self::load_or_create`], but fails if the data folder belongs to a node that had a key. A new key would
    /// make it another node, and the points of the old one would be lost silently.
    pub fn load_or_create_for(path: &Path, data_dir: &Path) -> Result<(Self, bool), KeyError> {
        Self::load_for(path, data_dir)?.map_or_else(|| Self::load_or_create(path), |key| Ok((key, false)))
    }

    /// Reads a node's key file; `None` if the node's start may create it.
    pub fn load_for(path: &Path, data_dir: &Path) -> Result<Option<Self>, KeyError> {
        if may_exist(path) {
            Self::load(path).map(Some)
        } else if has_node_data(data_dir) {
            Err(KeyError::KeyMissing { path: path_text(path), data_dir: path_text(data_dir) })
        } else {
            check_expanded(path).map_err(|source| KeyError::Disk { what: "write", path: path_text(path), source })?;
            Ok(None)
        }
    }

    /// Writes a new key file atomically, with mode 0600. Never overwrites a file.
    pub fn save(&self, path: &Path) -> Result<(), KeyError> {
        check_expanded(path).and_then(|()| write_new(path, self.to_pem().as_bytes())).map_err(|source| {
            let path = path_text(path);
            if source.kind() == io::ErrorKind::AlreadyExists {
                KeyError::Exists { path }
            } else {
                KeyError::Disk { what: "write", path, source }
            }
        })
    }

    fn from_pem(pem: &[u8]) -> Option<Self> {
        let converted: Zeroizing<String>;
        let pem = match decode(pem) {
            Ok(Cow::Borrowed(text)) => text.as_bytes(),
            Ok(Cow::Owned(text)) => {
                converted = Zeroizing::new(text);
                converted.as_bytes()
            }
            // A comment beside the key may have any encoding.
            Err(_) => pem,
        };

        let der = PrivatePkcs8KeyDer::from_pem_slice(pem).ok()?;
        let seed = der.secret_pkcs8_der().strip_prefix(&PKCS8)?;
        let seed: Zeroizing<[u8; 32]> = Zeroizing::new(seed.try_into().ok()?);
        Some(Self::from_seed(&seed))
    }

    fn to_pem(&self) -> Zeroizing<String> {
        let body = Zeroizing::new(BASE64.encode(&*self.pkcs8()));
        Zeroizing::new(format!("-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----\n", *body))
    }

    /// The private key as PKCS#8 DER.
    pub fn pkcs8(&self) -> Zeroizing<Vec<u8>> {
        let mut der = Zeroizing::new(Vec::with_capacity(PKCS8.len() + 32));
        der.extend_from_slice(&PKCS8);
        der.extend_from_slice(self.signing.as_bytes());
        der
    }

    /// The public key, which is the node's id.
    pub fn id(&self) -> NodeId {
        NodeId(self.signing.verifying_key().to_bytes())
    }

    /// Derives a secret for one purpose inside this node, such as authenticating its own files. It reveals nothing
    /// about the key or about secrets for other purposes.
    pub fn derive(&self, purpose: &[u8]) -> [u8; 32] {
        let mut mac =
            Hmac::<Sha256>::new_from_slice(self.signing.as_bytes()).expect("HMAC accepts keys of every length");
        mac.update(purpose);
        mac.finalize().into_bytes().into()
    }

    /// Signs a payload with its type, as DSSE does.
    pub fn sign(&self, payload_type: &str, payload: &[u8]) -> Signature {
        Signature(self.signing.sign(&pae(payload_type, payload)).to_bytes())
    }

    /// Signs an encoded partial report.
    pub fn sign_partial(&self, payload: Vec<u8>) -> SignedPartialReport {
        let signature = self.sign(PARTIAL_TYPE, &payload);
        SignedPartialReport { signer: self.id(), payload, signature }
    }

    /// Signs a payload, such as a claim, and returns the JSON envelope that the API accepts.
    pub fn envelope(&self, payload_type: &str, payload: &[u8]) -> Envelope {
        let sig = BASE64.encode(self.sign(payload_type, payload).0);
        Envelope {
            payload_type: payload_type.to_owned(),
            payload: BASE64.encode(payload),
            signatures: vec![EnvelopeSignature { keyid: self.id().to_string(), sig }],
        }
    }

    pub fn sign_directory(&self, directory: &Directory) -> Envelope {
        self.envelope(DIRECTORY_TYPE, to_json_text(directory).as_bytes())
    }
}

/// Whether a key file is private enough. Kubernetes and systemd provide secrets as files of root, which the service
/// reads through its group.
const fn is_private(mode: u32, owner: u32, user: u32) -> bool {
    let forbidden = if owner == 0 && user != 0 { 0o037 } else { 0o077 };
    mode & forbidden == 0
}

fn key_hint(error: &io::Error) -> &'static str {
    let is_missing = error.kind() == io::ErrorKind::NotFound;
    if is_missing { "check the path, or create a key with `pingward key new`" } else { io_hint(error) }
}

fn path_text(path: &Path) -> String {
    path.display().to_string()
}

#[cfg(test)]
mod tests {
    use std::fs::Permissions;
    use std::os::unix::fs::PermissionsExt as _;

    use kernel::base::envelope::{CLAIM_TYPE, verify};
    use local::data_dir::JOINED_NODE_FILES;
    use local::files::create_private_dir;

    use super::*;

    #[test]
    fn only_a_key_that_root_provides_may_be_readable_by_its_group() {
        assert!(is_private(0o440, 0, 1_000));
        for (mode, owner, user) in [(0o444, 0, 1_000), (0o660, 0, 1_000), (0o440, 1_000, 1_000), (0o440, 0, 0)] {
            assert!(!is_private(mode, owner, user), "{mode:o} {owner} {user}");
        }
    }

    #[test]
    fn a_key_file_is_private_and_can_be_read_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/node.key");
        let (key, is_new) = NodeKey::load_or_create(&path).unwrap();
        assert!(is_new);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(std::fs::metadata(dir.path().join("deep")).unwrap().permissions().mode() & 0o777, 0o700);

        let (again, is_new) = NodeKey::load_or_create(&path).unwrap();
        assert_eq!((again.id(), is_new), (key.id(), false));
        assert_eq!(std::fs::read_dir(dir.path().join("deep")).unwrap().count(), 1, "no draft is left");
    }

    #[test]
    fn a_node_that_lost_its_key_gets_no_new_one() {
        for file in JOINED_NODE_FILES {
            let dir = tempfile::tempdir().unwrap();
            let key = dir.path().join("node.key");
            let data = dir.path().join("data");
            create_private_dir(&data).unwrap();
            assert!(NodeKey::load_or_create_for(&key, &data).unwrap().1, "a new node gets a key");

            std::fs::write(data.join(file), "").unwrap();
            assert!(!NodeKey::load_or_create_for(&key, &data).unwrap().1);

            std::fs::remove_file(&key).unwrap();
            let error = NodeKey::load_or_create_for(&key, &data).unwrap_err().to_string();
            assert!(error.contains("is missing") && error.contains("pingward key new"), "{error}");
            assert!(!key.exists());
        }
    }

    #[test]
    fn a_key_file_is_never_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.key");
        let key = NodeKey::from_seed(&[1; 32]);
        key.save(&path).unwrap();
        assert!(matches!(NodeKey::from_seed(&[2; 32]).save(&path), Err(KeyError::Exists { .. })));
        assert_eq!(NodeKey::load(&path).unwrap().id(), key.id());
    }

    #[test]
    fn a_key_file_that_an_editor_saved_is_the_same_key() {
        let key = NodeKey::from_seed(&[1; 32]);
        let pem = key.to_pem().replace('\n', "\r\n");
        let utf16: Vec<u8> = format!("\u{feff}{pem}").encode_utf16().flat_map(u16::to_le_bytes).collect();
        let with_comment = [b"M\xfcller\n".as_slice(), pem.as_bytes()].concat();
        for bytes in [format!("\u{feff}{pem}").into_bytes(), utf16, with_comment] {
            assert_eq!(NodeKey::from_pem(&bytes).unwrap().id(), key.id());
        }
    }

    #[test]
    fn a_key_that_other_users_may_read_is_rejected_with_a_hint() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.key");
        NodeKey::from_seed(&[1; 32]).save(&path).unwrap();
        for mode in [0o640, 0o604, 0o620, 0o777] {
            std::fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            let error = NodeKey::load_or_create(&path).unwrap_err();
            assert!(error.to_string().contains("chmod 600"), "{error}");
        }
    }

    #[test]
    fn an_unreadable_key_file_gets_a_hint() {
        let dir = tempfile::tempdir().unwrap();
        let error = NodeKey::load(&dir.path().join("node.key")).unwrap_err().to_string();
        assert!(error.contains("cannot read") && error.contains("`pingward key new`"), "{error}");
        let error = NodeKey::load(dir.path()).unwrap_err().to_string();
        assert!(error.contains("; ") || error.contains("chmod"), "{error}");
        for kind in [io::ErrorKind::PermissionDenied, io::ErrorKind::StorageFull, io::ErrorKind::Other] {
            assert!(!io_hint(&kind.into()).is_empty());
        }
    }

    #[test]
    fn a_file_without_a_key_is_rejected_and_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("node.key");
        for text in ["", "hello", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"] {
            std::fs::write(&path, text).unwrap();
            std::fs::set_permissions(&path, Permissions::from_mode(0o600)).unwrap();
            assert!(matches!(NodeKey::load_or_create(&path), Err(KeyError::NotAKey { .. })), "{text}");
            assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
        }
    }

    #[test]
    fn the_signature_of_an_envelope_is_valid_only_for_its_payload_type() {
        let key = NodeKey::from_seed(&[3; 32]);
        let envelope = key.envelope(CLAIM_TYPE, b"{}");
        let payload = BASE64.decode(&envelope.payload).unwrap();
        let signature = Signature(BASE64.decode(&envelope.signatures[0].sig).unwrap().try_into().unwrap());
        assert!(verify(&key.id(), CLAIM_TYPE, &payload, &signature));
        assert!(!verify(&key.id(), PARTIAL_TYPE, &payload, &signature));
    }

    #[test]
    fn derived_secrets_differ_by_key_and_by_purpose() {
        let key = NodeKey::from_seed(&[3; 32]);
        assert_eq!(key.derive(b"a"), NodeKey::from_seed(&[3; 32]).derive(b"a"));
        assert_ne!(key.derive(b"a"), key.derive(b"b"));
        assert_ne!(key.derive(b"a"), NodeKey::from_seed(&[4; 32]).derive(b"a"));
    }

    #[test]
    fn debug_shows_no_secret() {
        let shown = format!("{:?}", NodeKey::from_seed(&[0x5a; 32]));
        assert!(!shown.contains("5a5a") && !shown.contains("90, 90"), "{shown}");
    }
}
