//! Caches the machine code of components, so that this node does not have to compile them again at its next start.
//!
//! Cached native code runs without further checks, so write access to the folder is as powerful as write access to the
//! program. A restored backup, a shared volume or a faulty disk can change files too. Each file therefore carries an
//! HMAC-SHA256 under a key that only this node has. It covers the component's digest, the engine's fingerprint and the
//! code. A file that was changed, truncated, renamed or written by another node is rejected with a warning, and the
//! component is compiled again. A rejected file never stops a node.
//!
//! No cached code comes from the network: only [`Engine`](crate::Engine) stores code that it compiled itself.

use std::fmt;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use hmac::{Hmac, KeyInit as _, Mac as _};
use kernel::Digest;
use kernel::base::format::hex;
use kernel::base::limits::COMPONENT_BYTES;
use parking_lot::Mutex;
use sha2::Sha256;

use crate::compile::ARTEFACT_BYTES;
use crate::engine::Fingerprint;

/// Maximum number of files in the cache: enough for all current policies of a cluster, and some earlier ones.
pub const CACHE_FILES: usize = 32;
/// Maximum size of the cache, bytes: enough for the largest code in each of the four slots.
pub const CACHE_BYTES: u64 = 4 * ARTEFACT_BYTES as u64;
/// Extension of cached files.
const EXTENSION: &str = "compiled";
/// Extension of the components themselves, which their digest in the name authenticates.
const COMPONENT_EXTENSION: &str = "wasm";
/// Extension of a file that is still being written.
const DRAFT_EXTENSION: &str = "draft";
/// Domain separation: no other use of the key produces the same tag.
const PURPOSE: &[u8] = b"pingward compiled component 1\0";
const TAG_BYTES: usize = 32;

type Warn = dyn Fn(&Path, &str) + Send + Sync;

/// A folder with authenticated machine code.
pub struct Cache {
    dir: PathBuf,
    key: [u8; 32],
    warn: Box<Warn>,
    /// A large and a small component can be compiled at once, and a writer removes all drafts.
    writing: Mutex<()>,
}

impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Cache").field("dir", &self.dir).finish_non_exhaustive()
    }
}

impl Cache {
    /// A cache in `dir`, which is created at the first write. Only this node may know the key. `warn` is called with
    /// the path and the reason for every rejected file and every failed write.
    pub fn new(dir: PathBuf, key: [u8; 32], warn: impl Fn(&Path, &str) + Send + Sync + 'static) -> Self {
        Self { dir, key, warn: Box::new(warn), writing: Mutex::default() }
    }

    /// The code of a component for this engine, if it is cached and valid.
    pub(crate) fn get(&self, component: Digest, engine: &Fingerprint) -> Option<Vec<u8>> {
        let path = self.path(component, engine);
        match self.read(&path, component, engine) {
            Ok(code) => Some(code),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => {
                self.discard(component, engine, &error.to_string());
                None
            }
        }
    }

    fn read(&self, path: &Path, component: Digest, engine: &Fingerprint) -> io::Result<Vec<u8>> {
        let changed = || io::Error::new(io::ErrorKind::InvalidData, "the file was changed, or another node wrote it");
        let file = File::open(path)?;
        let mut tag = [0; TAG_BYTES];
        let mut code = Vec::new();
        (&file).read_exact(&mut tag).map_err(|_| changed())?;
        (&file).take(ARTEFACT_BYTES as u64 + 1).read_to_end(&mut code)?;
        self.tag(component, engine, &code).verify_slice(&tag).map_err(|_| changed())?;

        // Marks the file as recently used, so that it is removed last. On a read-only disk this fails, which does no
        // harm.
        let _best_effort = file.set_modified(SystemTime::now());
        Ok(code)
    }

    /// Marks the code of a component as recently used, if it is cached.
    pub(crate) fn touch(&self, component: Digest, engine: &Fingerprint) {
        for path in [self.path(component, engine), self.component_path(component)] {
            let _best_effort = File::open(path).and_then(|file| file.set_modified(SystemTime::now()));
        }
    }

    /// A component, if it is stored and undamaged.
    pub(crate) fn component(&self, digest: Digest) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        let file = File::open(self.component_path(digest)).ok()?;
        file.take(COMPONENT_BYTES as u64).read_to_end(&mut bytes).ok()?;
        (Digest::of(&bytes) == digest).then_some(bytes)
    }

    pub(crate) fn put_component(&self, bytes: &[u8]) {
        self.store(&self.component_path(Digest::of(bytes)), &[bytes]);
    }

    /// Warns about an unusable file and removes it.
    pub(crate) fn discard(&self, component: Digest, engine: &Fingerprint, why: &str) {
        let path = self.path(component, engine);
        (self.warn)(&path, &format!("{why}; compiling the component again"));
        let _best_effort = fs::remove_file(&path);
    }

    pub(crate) fn put(&self, component: Digest, engine: &Fingerprint, code: &[u8]) {
        let tag: [u8; TAG_BYTES] = self.tag(component, engine, code).finalize().into_bytes().into();
        self.store(&self.path(component, engine), &[&tag, code]);
    }

    /// Writes a file, and removes the least recently used ones beyond the limits.
    fn store(&self, path: &Path, parts: &[&[u8]]) {
        let _writing = self.writing.lock();
        if let Err(error) = self.write(path, parts) {
            (self.warn)(path, &format!("cannot write the file: {error}; the next start compiles the component again"));
        }
        self.evict();
    }

    fn write(&self, path: &Path, parts: &[&[u8]]) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)?;
        // Only its owner may read a temporary file.
        let mut draft = tempfile::Builder::new().suffix(&format!(".{DRAFT_EXTENSION}")).tempfile_in(&self.dir)?;
        parts.iter().try_for_each(|part| draft.write_all(part))?;
        draft.as_file().sync_all()?;
        draft.persist(path)?;
        Ok(())
    }

    fn evict(&self) {
        let Ok(entries) = fs::read_dir(&self.dir) else { return };
        let mut files = Vec::new();
        for path in entries.flatten().map(|entry| entry.path()) {
            if path.extension().is_some_and(|ending| ending == DRAFT_EXTENSION) {
                // No draft is in use: this runs after writing, and only one file is written at a time.
                let _best_effort = fs::remove_file(&path);
            } else if path.extension().is_some_and(|ending| ending == EXTENSION || ending == COMPONENT_EXTENSION)
                && let Ok(metadata) = fs::symlink_metadata(&path)
            {
                files.push((metadata.modified().unwrap_or(SystemTime::UNIX_EPOCH), path, metadata.len()));
            }
        }

        files.sort();
        let mut bytes: u64 = files.iter().map(|(_, _, bytes)| bytes).sum();
        let mut count = files.len();
        for (_, path, size) in files {
            if count <= CACHE_FILES && bytes <= CACHE_BYTES {
                break;
            }
            let _best_effort = fs::remove_file(path);
            count -= 1;
            bytes -= size;
        }
    }

    fn path(&self, component: Digest, engine: &Fingerprint) -> PathBuf {
        let engine = hex(engine.get(..8).unwrap_or_default()).to_string();
        self.dir.join(format!("{}-{engine}.{EXTENSION}", hex(&component.0)))
    }

    fn component_path(&self, component: Digest) -> PathBuf {
        self.dir.join(format!("{}.{COMPONENT_EXTENSION}", hex(&component.0)))
    }

    fn tag(&self, component: Digest, engine: &Fingerprint, code: &[u8]) -> Hmac<Sha256> {
        let mut tag = self.new_hmac();
        for part in [PURPOSE, &component.0, engine, code] {
            tag.update(part);
        }
        tag
    }

    fn new_hmac(&self) -> Hmac<Sha256> {
        Hmac::new_from_slice(&self.key).expect("HMAC takes keys of every length")
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    use super::*;

    const ENGINE: Fingerprint = [7; 32];
    const CODE: &[u8] = b"stand-in for machine code, long enough to test truncation and flipped bits at many offsets";

    struct Rig {
        dir: tempfile::TempDir,
        warned: Arc<Mutex<Vec<String>>>,
    }

    impl Rig {
        fn new() -> Self {
            Self { dir: tempfile::tempdir().unwrap(), warned: Arc::default() }
        }

        fn cache(&self, key: u8) -> Cache {
            let warned = Arc::clone(&self.warned);
            Cache::new(self.dir.path().join("compiled"), [key; 32], move |file, why| {
                warned.lock().unwrap().push(format!("{}: {why}", file.display()));
            })
        }

        /// Asserts that the file is not used, causes exactly one warning and is removed.
        #[track_caller]
        fn assert_discarded(&self, cache: &Cache, component: Digest, engine: &Fingerprint, case: &str) {
            assert_eq!(cache.get(component, engine), None, "{case}");
            let warned = std::mem::take(&mut *self.warned.lock().unwrap());
            assert_eq!(warned.len(), 1, "{case}: {warned:?}");
            assert!(warned[0].contains("the file was changed, or another node wrote it; compiling"), "{warned:?}");
            assert!(!cache.path(component, engine).exists(), "{case}");
        }
    }

    #[test]
    fn stored_code_is_returned_and_private_to_its_owner() {
        let rig = Rig::new();
        let cache = rig.cache(1);
        let component = Digest::of(b"a");
        assert_eq!(cache.get(component, &ENGINE), None);

        cache.put(component, &ENGINE, CODE);
        assert_eq!(cache.get(component, &ENGINE).unwrap(), CODE);

        let mode = |path: &Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!((mode(&cache.dir), mode(&cache.path(component, &ENGINE))), (0o700, 0o600));
        assert_eq!(fs::read_dir(&cache.dir).unwrap().count(), 1, "a draft remains");
        assert!(rig.warned.lock().unwrap().is_empty(), "a missing file causes a warning");
    }

    #[test]
    fn concurrent_writers_keep_all_files() {
        let rig = Rig::new();
        let cache = &rig.cache(1);
        std::thread::scope(|scope| {
            for number in 0..16 {
                scope.spawn(move || cache.put(Digest::of(&[number]), &ENGINE, CODE));
            }
        });

        assert_eq!(fs::read_dir(&cache.dir).unwrap().count(), 16, "{:?}", rig.warned);
    }

    #[test]
    fn changed_file_is_rejected() {
        let rig = Rig::new();
        let cache = rig.cache(1);
        let component = Digest::of(b"a");
        let path = cache.path(component, &ENGINE);
        let whole = TAG_BYTES + CODE.len();

        for at in 0..whole {
            cache.put(component, &ENGINE, CODE);
            let mut bytes = fs::read(&path).unwrap();
            bytes[at] ^= 1;
            fs::write(&path, bytes).unwrap();
            rig.assert_discarded(&cache, component, &ENGINE, &format!("byte {at} flipped"));
        }

        for length in [0, 1, TAG_BYTES - 1, TAG_BYTES, TAG_BYTES + 1, whole - 1, whole + 1] {
            cache.put(component, &ENGINE, CODE);
            File::options().write(true).open(&path).unwrap().set_len(length as u64).unwrap();
            rig.assert_discarded(&cache, component, &ENGINE, &format!("truncated to {length} bytes"));
        }
    }

    #[test]
    fn file_of_another_component_engine_or_key_is_rejected() {
        let rig = Rig::new();
        let cache = rig.cache(1);
        let a = Digest::of(b"a");
        let b = Digest::of(b"b");
        cache.put(a, &ENGINE, CODE);
        cache.put(b, &ENGINE, b"other code");

        let path_a = cache.path(a, &ENGINE);
        let path_b = cache.path(b, &ENGINE);
        let temporary = cache.dir.join("temporary");
        fs::rename(&path_a, &temporary).unwrap();
        fs::rename(&path_b, &path_a).unwrap();
        fs::rename(&temporary, &path_b).unwrap();
        rig.assert_discarded(&cache, a, &ENGINE, "swapped");
        rig.assert_discarded(&cache, b, &ENGINE, "swapped");

        // Each engine uses its own file name, and rejects a file of another engine that was renamed.
        let other = [8; 32];
        cache.put(a, &ENGINE, CODE);
        assert_eq!(cache.get(a, &other), None);
        fs::rename(&path_a, cache.path(a, &other)).unwrap();
        rig.assert_discarded(&cache, a, &other, "of another engine");

        cache.put(a, &ENGINE, CODE);
        rig.assert_discarded(&rig.cache(2), a, &ENGINE, "of another node");
    }

    #[test]
    fn least_recently_used_files_are_removed_beyond_the_limits() {
        let rig = Rig::new();
        let cache = rig.cache(1);
        let digests: Vec<Digest> = (0..CACHE_FILES as u8).map(|n| Digest::of(&[n])).collect();
        for (age, digest) in digests.iter().enumerate() {
            cache.put(*digest, &ENGINE, CODE);
            let file = File::open(cache.path(*digest, &ENGINE)).unwrap();
            file.set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(age as u64)).unwrap();
        }

        assert!(cache.get(digests[0], &ENGINE).is_some(), "reading makes it the most recently used file");
        cache.touch(digests[1], &ENGINE);
        fs::write(cache.dir.join("left.draft"), "by a power cut").unwrap();
        cache.put(Digest::of(b"one more"), &ENGINE, CODE);
        assert_eq!(fs::read_dir(&cache.dir).unwrap().count(), CACHE_FILES);
        assert!(cache.get(digests[0], &ENGINE).is_some());
        assert!(cache.get(digests[1], &ENGINE).is_some());
        assert!(cache.get(digests[2], &ENGINE).is_none());

        // A sparse file, so that the test writes few bytes.
        let large = cache.path(Digest::of(b"large"), &ENGINE);
        File::create(&large).unwrap().set_len(CACHE_BYTES).unwrap();
        File::open(&large).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        cache.put(Digest::of(b"two more"), &ENGINE, CODE);
        assert!(!large.exists());
        assert_eq!(fs::read_dir(&cache.dir).unwrap().count(), CACHE_FILES);
    }

    #[test]
    fn unusable_folder_only_causes_a_warning() {
        let rig = Rig::new();
        fs::write(rig.dir.path().join("compiled"), "a file").unwrap();
        let cache = rig.cache(1);
        cache.put(Digest::of(b"a"), &ENGINE, CODE);
        let warned = std::mem::take(&mut *rig.warned.lock().unwrap());
        assert!(warned.len() == 1 && warned[0].contains("cannot write the file"), "{warned:?}");
        assert_eq!(cache.get(Digest::of(b"a"), &ENGINE), None);
    }
}
