//! The user's cache of compiled components, with which all commands together compile an interpreter only once.
//!
//! The cache is not in the project's folder: it contains native code, and a project may come from somebody else.

use std::env;
use std::fs::{DirBuilder, File, OpenOptions};
use std::io::{Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use policy::Cache;

/// `None` if the user has no usable folder. A cache only saves time, so its errors are not reported.
pub fn open() -> Option<Cache> {
    let folder_in = |variable| env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute());
    let folder = folder_in("XDG_CACHE_HOME").or_else(|| Some(folder_in("HOME")?.join(".cache")))?.join("pingward");
    let key = read_or_create_key(&folder)?;
    Some(Cache::new(folder.join("compiled"), key, |_, _| {}))
}

/// The key that authenticates the cached code. `None` if another user could know it, as with `sudo` and the caller's
/// home folder.
fn read_or_create_key(folder: &Path) -> Option<[u8; 32]> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder).ok()?;
    let is_private = |file: &File| {
        let user = rustix::process::geteuid().as_raw();
        file.metadata().is_ok_and(|metadata| metadata.uid() == user && metadata.mode() & 0o077 == 0)
    };
    File::open(folder).ok().filter(is_private)?;

    let mut options = OpenOptions::new();
    options.read(true).append(true).create(true).mode(0o600);
    let mut file = options.open(folder.join("key")).ok().filter(is_private)?;

    let mut key = [0; 32];
    if file.read_exact(&mut key).is_err() {
        getrandom::fill(&mut key).ok()?;
        file.set_len(0).and_then(|()| file.write_all(&key)).ok()?;
    }
    Some(key)
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn key_is_stored_repaired_and_used_only_while_private() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("pingward");
        let key = read_or_create_key(&folder).unwrap();
        assert_eq!(read_or_create_key(&folder), Some(key));

        fs::write(folder.join("key"), "short").unwrap();
        let new_key = read_or_create_key(&folder).unwrap();
        assert_ne!(new_key, key);
        assert_eq!(read_or_create_key(&folder), Some(new_key));

        fs::set_permissions(folder.join("key"), Permissions::from_mode(0o644)).unwrap();
        assert_eq!(read_or_create_key(&folder), None);
    }
}
