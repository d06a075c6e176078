//! The engine with a cache: uses valid files, and compiles components again if their files were changed.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use guests::{BAN_STRIKES, judge, limits};
use kernel::model::policies::Slot;
use policy::{Admitted, Cache, Child, CompileLimits, Compiler, Engine, EngineOptions, Findings, admit};

#[derive(Default)]
struct Warnings(Arc<Mutex<Vec<String>>>);

impl Warnings {
    fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.0.lock().unwrap())
    }
}

fn engine(dir: &Path, compiler: Compiler, warned: &Warnings) -> Engine {
    let warned = Arc::clone(&warned.0);
    let warn = move |file: &Path, why: &str| warned.lock().unwrap().push(format!("{}: {why}", file.display()));
    let cache = Some(Cache::new(dir.join("compiled"), [1; 32], warn));
    Engine::with(EngineOptions { compiler, trusted: Vec::new(), cache }).unwrap()
}

/// Admits a policy without a working compiler, which succeeds only from the cache.
fn admit_from_cache(dir: &Path, warned: &Warnings) -> Result<Admitted, Findings> {
    let child = Child { program: "/no/compiler/here".into(), arguments: Vec::new(), limits: CompileLimits::default() };
    admit(&engine(dir, Compiler::Child(child), warned), Slot::Ban, BAN_STRIKES, "{}", &limits())
}

fn admit_and_compile(dir: &Path, warned: &Warnings) -> Admitted {
    admit(&engine(dir, Compiler::InProcess, warned), Slot::Ban, BAN_STRIKES, "{}", &limits()).unwrap()
}

fn only_file(dir: &Path) -> PathBuf {
    let files: Vec<PathBuf> =
        std::fs::read_dir(dir.join("compiled")).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert_eq!(files.len(), 1, "{files:?}");
    files[0].clone()
}

#[test]
fn restart_uses_the_cache_instead_of_compiling() {
    let dir = tempfile::tempdir().unwrap();
    let warned = Warnings::default();
    let text = admit_from_cache(dir.path(), &warned).unwrap_err().to_string();
    assert!(text.starts_with("compile: this machine could not compile it: cannot start /no/compiler/here"), "{text}");

    let before = admit_and_compile(dir.path(), &warned);
    let after = admit_from_cache(dir.path(), &warned).unwrap();
    assert_eq!((after.digest, &after.description), (before.digest, &before.description));
    assert_eq!(judge(&after.policy, "{}").unwrap(), judge(&before.policy, "{}").unwrap());
    assert_eq!(warned.take(), Vec::<String>::new());
}

#[test]
fn changed_file_causes_a_warning_and_is_compiled_again() {
    let dir = tempfile::tempdir().unwrap();
    let warned = Warnings::default();
    admit_and_compile(dir.path(), &warned);
    let file = only_file(dir.path());
    let good = std::fs::read(&file).unwrap();

    for at in (0..good.len()).step_by(good.len() / 9) {
        let mut bad = good.clone();
        bad[at] ^= 0x40;
        std::fs::write(&file, &bad).unwrap();
        assert!(admit_from_cache(dir.path(), &warned).is_err(), "byte {at}");

        std::fs::write(&file, &bad).unwrap();
        admit_and_compile(dir.path(), &warned);
        let warnings = warned.take();
        assert!(
            warnings.len() == 2 && warnings.iter().all(|line| line.contains("the file was changed")),
            "{warnings:?}"
        );
        assert!(admit_from_cache(dir.path(), &warned).is_ok(), "the cache must be valid again");
    }
}
