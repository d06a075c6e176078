//! The admin token of one node.
//!
//! It is 32 random bytes in hex, created at the first start in `data_dir/admin.token` with mode 0600. Only its SHA-256
//! is in memory.

use std::fs::File;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use config::input::{Limited, is_too_large};
use kernel::Digest;
use kernel::base::format::hex;
use kernel::base::text::decode;
use local::files::{TOKEN_FILE, write_new};
use parking_lot::RwLock;

/// The admin token that requests are checked against. Clones share it, so all listeners see a replacement.
#[derive(Clone, Debug)]
pub struct AdminAuth {
    token: Arc<RwLock<Option<Digest>>>,
}

/// Why the admin token could not be loaded or created.
#[derive(Debug, thiserror::Error)]
pub enum TokenError {
    /// The file cannot be read or written.
    #[error("the admin token {path} cannot be read or written")]
    File {
        /// The token's file.
        path: PathBuf,
        /// The error of the system.
        #[source]
        source: io::Error,
    },
    /// Other users can read the file.
    #[error("the admin token {path} is readable by others (mode {mode:o}); run `chmod 600 {path}`")]
    Open {
        /// The token's file.
        path: PathBuf,
        /// Its file mode.
        mode: u32,
    },
    /// The content of the file is not a token.
    #[error("the admin token {path} is not 64 hex digits; remove the file; the next start or reload creates a new one")]
    Malformed {
        /// The token's file.
        path: PathBuf,
    },
    /// The system has no random source.
    #[error("the system provides no random bytes")]
    Random,
}

impl AdminAuth {
    /// Accepts no admin token.
    pub fn none() -> Self {
        Self { token: Arc::default() }
    }

    /// Accepts this token.
    pub fn with_token(token: &str) -> Self {
        Self { token: Arc::new(RwLock::new(Some(Digest::of(token.as_bytes())))) }
    }

    /// Loads the token of a data folder, or creates it at the first start.
    pub fn load_or_create(data_dir: &Path) -> Result<Self, TokenError> {
        let path = data_dir.join(TOKEN_FILE);
        let failed = |source| TokenError::File { path: path.clone(), source };

        match File::open(&path) {
            Ok(file) => Self::read_file(file, path),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let token = generate_token()?;
                write_new(&path, format!("{token}\n").as_bytes()).map_err(failed)?;
                Ok(Self::with_token(&token))
            }
            Err(error) => Err(failed(error)),
        }
    }

    /// Refuses a file that other users can access, or that has no valid token.
    fn read_file(file: File, path: PathBuf) -> Result<Self, TokenError> {
        let failed = |source| TokenError::File { path: path.clone(), source };
        let mode = file.metadata().map_err(failed)?.permissions().mode() & 0o777;
        if mode & 0o077 != 0 {
            return Err(TokenError::Open { path, mode });
        }

        let bytes = match Limited::new(file, "the file", 1_024).into_bytes() {
            Err(error) if is_too_large(&error) => return Err(TokenError::Malformed { path }),
            read => read.map_err(failed)?,
        };

        // An editor may have added a byte-order mark.
        let text = decode(&bytes).unwrap_or_default();
        let token = text.trim();
        if token.len() != 64 || !token.bytes().all(|b| b.is_ascii_hexdigit()) {
            return Err(TokenError::Malformed { path });
        }

        Ok(Self::with_token(token))
    }

    /// Accepts the token of `new` from now on. Returns whether that is a change.
    pub fn replace(&self, new: &Self) -> bool {
        let new = new.digest();
        std::mem::replace(&mut *self.token.write(), new) != new
    }

    pub(super) fn digest(&self) -> Option<Digest> {
        *self.token.read()
    }
}

/// Creates a random admin token.
pub fn generate_token() -> Result<String, TokenError> {
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|_| TokenError::Random)?;
    Ok(hex(&bytes).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_token_is_created_once_and_only_its_owner_can_read_it() {
        let dir = tempfile::tempdir().unwrap();
        let first = AdminAuth::load_or_create(dir.path()).unwrap();
        let path = dir.path().join(TOKEN_FILE);
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
        let token = std::fs::read_to_string(&path).unwrap();
        assert_eq!(token.trim().len(), 64);
        let again = AdminAuth::load_or_create(dir.path()).unwrap();
        assert_eq!([first.digest(), again.digest()], [Some(Digest::of(token.trim().as_bytes())); 2]);
    }

    #[test]
    fn clones_see_a_replaced_token() {
        let admin = AdminAuth::with_token("old");
        let clone = admin.clone();
        assert!(!admin.replace(&AdminAuth::with_token("old")) && !admin.replace(&clone));
        assert!(admin.replace(&AdminAuth::with_token("new")));
        assert_eq!(clone.digest(), Some(Digest::of(b"new")));
        assert!(admin.replace(&AdminAuth::none()));
        assert_eq!(clone.digest(), None);
    }

    #[test]
    fn the_token_file_is_written_atomically() {
        // Another thread observes the file as a node would find it after a crash at that moment.
        for _ in 0..50 {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().join(TOKEN_FILE);
            let (ready, started) = std::sync::mpsc::sync_channel(0);
            let observer = std::thread::spawn(move || {
                ready.send(()).unwrap();
                loop {
                    if let Ok(file) = std::fs::metadata(&path) {
                        return file.len();
                    }
                }
            });

            started.recv().unwrap();
            AdminAuth::load_or_create(dir.path()).unwrap();
            assert_eq!(observer.join().unwrap(), 65);

            let files: Vec<_> = std::fs::read_dir(dir.path()).unwrap().map(|file| file.unwrap().file_name()).collect();
            assert_eq!(files, [TOKEN_FILE], "no temporary file remains");
        }
    }

    #[test]
    fn a_token_that_others_can_read_or_that_is_malformed_is_rejected() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(TOKEN_FILE);
        std::fs::write(&path, "short").unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
        assert!(AdminAuth::load_or_create(dir.path()).unwrap_err().to_string().contains("chmod 600"));
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        assert!(matches!(AdminAuth::load_or_create(dir.path()), Err(TokenError::Malformed { .. })));
    }
}
