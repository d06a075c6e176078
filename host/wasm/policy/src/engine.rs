//! The engine: sets up wasmtime once, and compiles components to machine code.
//!
//! Untrusted components are compiled in a separate process (`compile`). `caches` avoids compiling a component twice.

mod caches;
#[cfg(debug_assertions)]
mod test_cache;

use std::hash::{Hash as _, Hasher};
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::thread;

use kernel::Digest;
use rustix::process::{Resource, getrlimit};
use sha2::{Digest as _, Sha256};
use wasmtime::component::Component;
use wasmtime::{InstanceAllocationStrategy, OptLevel, PoolingAllocationConfig, WasmFeatures};

use self::caches::Caches;
use crate::cache::Cache;
use crate::compile::child::{self, panic_message};
use crate::compile::{Child, CompileError, Compiler};
use crate::sandbox::{
    EVALUATIONS, EvaluationGate, INSTANCES, MEMORIES, RESIDENT_BYTES, STACK_BYTES, TABLE_ELEMENTS, TABLES,
};

/// The lowest limit on the address space under which policies run reliably. An idle super reserves almost 2 GiB for its
/// allocator and its threads.
const MIN_ADDRESS_SPACE: u64 = 3 << 30;

/// The WebAssembly engine. Clones are cheap and share everything, including the cache.
#[derive(Clone)]
pub struct Engine {
    inner: Arc<Inner>,
}

struct Inner {
    engine: wasmtime::Engine,
    gate: Arc<EvaluationGate>,
    pooled: bool,
    options: EngineOptions,
    fingerprint: Fingerprint,
    caches: Caches,
}

/// Options for how an engine compiles and caches components.
#[derive(Debug, Default)]
pub struct EngineOptions {
    /// Compiles all components that are not in `trusted`.
    pub compiler: Compiler,
    /// Components that are part of this program. They are trusted, and compiled in this process on all processors.
    ///
    /// These are bytes and not digests, so that a start need not hash the components that it does not use.
    pub trusted: Vec<&'static [u8]>,
    /// Stores compiled code for the next start; `None` disables caching.
    pub cache: Option<Cache>,
}

/// How much address space a guest's memory reserves. Machine code is compiled for one of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reservation {
    /// All 4 GiB that a guest can address, so that its code needs no bounds checks.
    Full,
    /// Little more than the memory's size, for a process whose address space is limited.
    Small,
}

/// Identifies compatible machine code: a digest of the engine's version, its settings and the processor.
pub(crate) type Fingerprint = [u8; 32];

/// The engine cannot be set up on this machine.
#[derive(Debug, thiserror::Error)]
#[error("cannot start the WebAssembly engine: {reason}")]
pub struct EngineError {
    reason: String,
}

/// The engine's name and version. Settlements record them, because fuel is comparable only within one version.
pub const fn engine_name() -> &'static str {
    "wasmtime 52.0.1"
}

impl Engine {
    /// An engine that compiles in this process, without a cache.
    pub fn new() -> Result<Self, EngineError> {
        Self::with(EngineOptions::default())
    }

    /// Sets up the engine and its epoch timer. The memory pool reserves 64 GiB of address space and uses little of it.
    /// If it cannot be reserved, each evaluation maps only the memory that it uses, which is slower but otherwise
    /// equivalent.
    ///
    /// # Errors
    /// The machine cannot run wasmtime or start another thread, or the limit on the address space is too low.
    pub fn with(options: EngineOptions) -> Result<Self, EngineError> {
        let engine_error = |reason: String| EngineError { reason };
        let pooled = wasmtime::Engine::new(&config(Reservation::Full, Some(pool()), true));
        let (engine, pooled) = match pooled {
            Ok(engine) => (engine, true),
            Err(_) => {
                check_address_space(getrlimit(Resource::As).current)?;
                let engine = wasmtime::Engine::new(&config(Reservation::Small, None, true));
                (engine.map_err(|error| engine_error(format!("{error:#}")))?, false)
            }
        };

        let gate = Arc::new(EvaluationGate::default());
        let timer_engine = engine.clone();
        let timer_gate = Arc::clone(&gate);
        thread::Builder::new()
            .name("policy-clock".into())
            .spawn(move || timer_gate.tick(&timer_engine))
            .map_err(|error| engine_error(error.to_string()))?;

        let fingerprint = fingerprint(&engine);
        let inner = Inner { engine, gate, pooled, options, fingerprint, caches: Caches::default() };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub(crate) fn wasmtime(&self) -> &wasmtime::Engine {
        &self.inner.engine
    }

    pub(crate) fn gate(&self) -> &EvaluationGate {
        &self.inner.gate
    }

    /// Keeps the cached code of these components longer than that of others. A running policy never reads its file
    /// again, so later candidates would otherwise displace it.
    pub fn keep_cached(&self, components: &[Digest]) {
        let Some(cache) = &self.inner.options.cache else { return };
        for component in components {
            cache.touch(*component, &self.inner.fingerprint);
        }
    }

    /// Keeps a component itself in the cache, for a node that would have to download it again.
    pub fn store_component(&self, bytes: &[u8]) {
        if let Some(cache) = &self.inner.options.cache {
            cache.put_component(bytes);
        }
    }

    /// A component that [`Self::store_component`] has kept.
    pub fn stored_component(&self, digest: Digest) -> Option<Vec<u8>> {
        self.inner.options.cache.as_ref()?.component(digest)
    }

    /// Compiles without any cache: in `child`, or else in this process.
    fn compile(&self, bytes: &[u8], child: Option<&Child>) -> Result<Vec<u8>, CompileError> {
        match child {
            Some(child) => child.compile(bytes, if self.inner.pooled { Reservation::Full } else { Reservation::Small }),
            None => self.compile_in_thread(bytes),
        }
    }

    fn compile_in_thread(&self, bytes: &[u8]) -> Result<Vec<u8>, CompileError> {
        let compile = || self.wasmtime().precompile_component(bytes);
        thread::scope(|scope| {
            let compiler = thread::Builder::new().name("policy-compiler".into()).stack_size(child::STACK_BYTES);
            let compiler = compiler.spawn_scoped(scope, compile);
            let compiler = compiler
                .map_err(|error| CompileError::Host(format!("cannot start a thread for the compiler: {error}")))?;

            match compiler.join() {
                Ok(compiled) => compiled.map_err(|error| CompileError::Refused(format!("{error:#}"))),
                Err(panic) => Err(CompileError::Panicked(panic_message(&*panic))),
            }
        })
    }

    /// Loads code that [`machine_code`] compiled. The engine rejects code of another version or with other settings.
    #[allow(unsafe_code, reason = "loading native code cannot be checked by a type")]
    fn load_machine_code(&self, code: &[u8]) -> wasmtime::Result<Component> {
        // SAFETY: the bytes are complete and come from this program's own compiler: from this process, from a child
        // process that runs this program, through a private pipe, or from a cached file whose tag this node has
        // verified.
        unsafe { Component::deserialize(self.wasmtime(), code) }
    }
}

impl std::fmt::Debug for Engine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Engine").field("pooled", &self.inner.pooled).finish()
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.gate.stop();
    }
}

/// Refuses a limit under which a node would start, and then fail to compile or run its policies.
fn check_address_space(limit: Option<u64>) -> Result<(), EngineError> {
    let Some(limit) = limit.filter(|limit| *limit < MIN_ADDRESS_SPACE) else { return Ok(()) };
    let reason = format!(
        "the address space of this process is limited to {} MiB, and policies need {} MiB; raise or remove the limit \
         (`ulimit -v`, or LimitAS= in a systemd unit)",
        limit >> 20,
        MIN_ADDRESS_SPACE >> 20
    );
    Err(EngineError { reason })
}

/// Compiles for another process of this program. The engine has no memory pool: no guest code runs in this process, and
/// its address space is limited.
pub(crate) fn machine_code(bytes: &[u8], reservation: Reservation, parallel: bool) -> wasmtime::Result<Vec<u8>> {
    wasmtime::Engine::new(&config(reservation, None, parallel))?.precompile_component(bytes)
}

fn fingerprint(engine: &wasmtime::Engine) -> Fingerprint {
    struct Digested(Sha256);
    impl Hasher for Digested {
        fn write(&mut self, bytes: &[u8]) {
            self.0.update(bytes);
        }
        fn finish(&self) -> u64 {
            0
        }
    }

    let mut hasher = Digested(Sha256::new_with_prefix(engine_name()));
    engine.precompile_compatibility_hash().hash(&mut hasher);
    hasher.0.finalize().into()
}

/// The engine's settings. Only `reservation` affects the generated code, and with it the depth at which the stack
/// overflows. Otherwise no argument affects results or fuel.
fn config(reservation: Reservation, pool: Option<PoolingAllocationConfig>, parallel: bool) -> wasmtime::Config {
    let mut config = wasmtime::Config::new();
    config.consume_fuel(true);
    config.epoch_interruption(true);
    config.max_wasm_stack(STACK_BYTES);
    config.wasm_backtrace_max_frames(NonZeroUsize::new(16));
    config.parallel_compilation(parallel);

    // The compiler itself is not optimised in such a build, so it does less. It keeps its register allocator: the
    // quicker one makes stack frames so large that JavaScript's interpreter exceeds the limit.
    if cfg!(debug_assertions) {
        config.cranelift_opt_level(OptLevel::None);
    }
    // The messages of traps name functions, so the map from machine code to instructions is not needed.
    config.generate_address_map(false);
    // The engine walks a guest's stack by frame pointers. Only debuggers would read these tables.
    config.native_unwind_info(false);

    // Processors create NaNs with different bits. Normalize them, so that results are the same on every machine.
    config.cranelift_nan_canonicalization(true);
    // Relaxed SIMD may give different results on different processors.
    config.wasm_relaxed_simd(false);

    // No tested guest needs these features, and each would expose more code to hostile input.
    config.wasm_memory64(false);
    config.wasm_tail_call(false);
    config.wasm_wide_arithmetic(false);
    config.wasm_custom_page_sizes(false);
    config.wasm_stack_switching(false);
    for feature in [
        WasmFeatures::THREADS,
        WasmFeatures::EXCEPTIONS,
        WasmFeatures::GC,
        WasmFeatures::FUNCTION_REFERENCES,
        WasmFeatures::CM_ASYNC,
        WasmFeatures::CM_MAP,
    ] {
        config.wasm_features(feature, false);
    }
    // Multiple memories stay enabled: the compiler's own adapters use them, and it panics without them.
    if reservation == Reservation::Small {
        config.memory_reservation(0).memory_reservation_for_growth(16 << 20).memory_guard_size(64 << 10);
    }
    if let Some(pool) = pool {
        config.allocation_strategy(InstanceAllocationStrategy::Pooling(pool));
    }
    config
}

/// A pool with capacity for [`EVALUATIONS`] of the largest components that the limits allow. Each memory reserves 4 GiB
/// of address space, which is all that a guest can address, so every memory limit fits.
fn pool() -> PoolingAllocationConfig {
    let total = |per_evaluation: usize| u32::try_from(EVALUATIONS * per_evaluation).unwrap_or(u32::MAX);
    let limit = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);

    let mut pool = PoolingAllocationConfig::new();
    pool.total_component_instances(total(1));
    pool.total_core_instances(total(INSTANCES));
    pool.total_memories(total(MEMORIES));
    pool.total_tables(total(TABLES));

    pool.max_core_instances_per_component(limit(INSTANCES));
    pool.max_memories_per_component(limit(MEMORIES));
    pool.max_tables_per_component(limit(TABLES));
    pool.max_memories_per_module(limit(MEMORIES));
    pool.max_tables_per_module(limit(TABLES));

    // One more than allowed: the limit of `sandbox` then applies before the pool's, and its message is clearer.
    pool.table_elements(TABLE_ELEMENTS as usize + 1);
    pool.max_memory_size(usize::try_from(1_u64 << 32).unwrap_or(usize::MAX));
    pool.linear_memory_keep_resident(RESIDENT_BYTES);
    pool.table_keep_resident(TABLE_ELEMENTS as usize * size_of::<usize>());
    pool
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_on_the_address_space_that_is_too_low_is_named() {
        assert!(check_address_space(None).is_ok() && check_address_space(Some(MIN_ADDRESS_SPACE)).is_ok());
        let refusal = check_address_space(Some(1 << 30)).unwrap_err().to_string();
        assert!(refusal.contains("limited to 1024 MiB") && refusal.contains("ulimit -v"), "{refusal}");
    }

    #[test]
    fn engines_of_parent_and_child_are_compatible() {
        let pooled = wasmtime::Engine::new(&config(Reservation::Full, Some(pool()), true)).unwrap();
        let plain = wasmtime::Engine::new(&config(Reservation::Full, None, false)).unwrap();
        assert_eq!(fingerprint(&pooled), fingerprint(&plain));
        let small = wasmtime::Engine::new(&config(Reservation::Small, None, false)).unwrap();
        assert_ne!(fingerprint(&small), fingerprint(&plain), "cached code is valid for one kind of reservation");
        let mut other = config(Reservation::Full, None, false);
        other.consume_fuel(false);
        assert_ne!(fingerprint(&wasmtime::Engine::new(&other).unwrap()), fingerprint(&plain));
    }
}
