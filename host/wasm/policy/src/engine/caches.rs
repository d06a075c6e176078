//! Finds the machine code of a component in a cache, and compiles it only if no cache has it.
//!
//! [`Engine::load`] is the only entrance. It asks the caches in this order:
//!
//! ```text
//! cache     contains                    shared by
//! last      the component loaded last   the clones of an engine
//! node      every component, on disk    the starts of one node
//! process   the built-in components     the nodes of the demo
//! user      slow components, on disk    the commands of one user
//! tests     every component, on disk    all tests; only builds with debug assertions have it
//! ```
//!
//! Machine code runs without further checks, so it must be trustworthy: a [`Cache`](crate::Cache) authenticates its
//! files, and the compiler is this program.
//!
//! Invariant: an engine compiles only one small and one large component at a time, so that the costs of hostile
//! components do not add up.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use kernel::Digest;
use kernel::rules::policies::upload::is_large;
use parking_lot::Mutex;
use wasmtime::component::Component;

use super::Engine;
use crate::compile::{CompileError, Compiler, UserCompiler, check_build_can_compile, compiles_quickly};

/// What an engine keeps in memory between loads.
#[derive(Default)]
pub(super) struct Caches {
    /// Tools inspect, admit and test the same component one after the other.
    last: Mutex<Option<(Digest, Component)>>,
    compiling_small: Mutex<()>,
    /// Large components wait only for each other, because one can take minutes.
    compiling_large: Mutex<()>,
}

impl Engine {
    /// Loads a component. If it must be compiled, this blocks while another thread compiles one of its size.
    pub(crate) fn load(&self, bytes: &[u8]) -> Result<Component, CompileError> {
        let caches = &self.inner.caches;
        let options = &self.inner.options;
        let digest = Digest::of(bytes);
        if let Some(component) = self.last_or_node_cache(digest) {
            return Ok(component);
        }

        let turn = if is_large(bytes.len()) { &caches.compiling_large } else { &caches.compiling_small };
        let _compiling = turn.lock();
        // The thread that held the lock may have compiled the same component.
        if let Some(component) = self.last_or_node_cache(digest) {
            return Ok(component);
        }

        check_build_can_compile(bytes)?;
        let is_trusted = options.trusted.contains(&bytes);
        let child = if is_trusted { None } else { options.compiler.child() };
        let compile = || self.compile(bytes, child);
        #[cfg(debug_assertions)]
        let compile = || super::test_cache::get_or_compile(bytes, &self.inner.fingerprint, child, compile);

        let code = match &options.compiler {
            _ if is_trusted => process_cache(digest, compile)?,
            Compiler::ForUser(user) if !compiles_quickly(bytes.len()) => {
                self.user_cache(user, digest, bytes.len(), compile)?
            }
            Compiler::ForUser(_) | Compiler::Child(_) | Compiler::InProcess => compile()?,
        };
        let component = self.load_machine_code(&code).map_err(|error| CompileError::Refused(format!("{error:#}")))?;

        if let Some(cache) = &options.cache {
            cache.put(digest, &self.inner.fingerprint, &code);
        }
        *caches.last.lock() = Some((digest, component.clone()));
        Ok(component)
    }

    fn last_or_node_cache(&self, digest: Digest) -> Option<Component> {
        let mut last = self.inner.caches.last.lock();
        if last.as_ref().is_none_or(|(known, _)| *known != digest) {
            *last = Some((digest, self.node_cache(digest)?));
        }
        last.as_ref().map(|(_, component)| component.clone())
    }

    fn node_cache(&self, digest: Digest) -> Option<Component> {
        let cache = self.inner.options.cache.as_ref()?;
        let code = cache.get(digest, &self.inner.fingerprint)?;
        match self.load_machine_code(&code) {
            Ok(component) => Some(component),
            Err(error) => {
                cache.discard(digest, &self.inner.fingerprint, &format!("{error:#}"));
                None
            }
        }
    }

    fn user_cache(
        &self,
        user: &UserCompiler,
        digest: Digest,
        size: usize,
        compile: impl FnOnce() -> Result<Vec<u8>, CompileError>,
    ) -> Result<Vec<u8>, CompileError> {
        /// The demo has an engine for each node, and all need the same component at once.
        static COMPILING: Mutex<()> = Mutex::new(());

        let _compiling = COMPILING.lock();
        let cache = (user.open_cache)();
        let cached = cache.as_ref().and_then(|cache| cache.get(digest, &self.inner.fingerprint));
        if let Some(code) = cached.filter(|code| self.load_machine_code(code).is_ok()) {
            return Ok(code);
        }

        (user.announce)(size);
        let code = compile()?;
        if let Some(cache) = cache {
            cache.put(digest, &self.inner.fingerprint, &code);
        }
        Ok(code)
    }
}

fn process_cache(
    digest: Digest,
    compile: impl FnOnce() -> Result<Vec<u8>, CompileError>,
) -> Result<Vec<u8>, CompileError> {
    static COMPILED: Mutex<BTreeMap<Digest, Vec<u8>>> = Mutex::new(BTreeMap::new());

    match COMPILED.lock().entry(digest) {
        Entry::Occupied(code) => Ok(code.get().clone()),
        Entry::Vacant(place) => Ok(place.insert(compile()?).clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::EngineOptions;

    #[test]
    fn only_a_trusted_component_is_compiled_once_for_all_engines() {
        let component = |name: &str| -> &'static [u8] {
            wat::parse_str(format!("(component (core module (func (export \"{name}\"))))")).unwrap().leak()
        };
        let trusted = component("trusted-in-this-test");
        let foreign = component("foreign-in-this-test");
        let engine = Engine::with(EngineOptions { trusted: vec![trusted], ..EngineOptions::default() }).unwrap();
        engine.load(trusted).unwrap();
        engine.load(foreign).unwrap();

        let without_compiler =
            |bytes: &[u8]| process_cache(Digest::of(bytes), || Err(CompileError::Host("none".into())));
        assert!(without_compiler(trusted).is_ok());
        assert!(without_compiler(foreign).is_err());
    }
}
