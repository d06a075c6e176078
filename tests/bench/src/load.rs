//! Time to load the default policies: compiled in this process, compiled in a child process, and from a node's cache.

use std::hint::black_box;
use std::path::Path;

use anyhow::Result;
use kernel::model::policies::{LimitSettings, Slot};
use policy::{Cache, Child, CompileLimits, Compiler, Engine, EngineOptions, Environment, Purpose};

use crate::figures::{Samples, print_head};

/// Slot, component and config of each policy.
const DEFAULT_POLICIES: [(Slot, &[u8], &str); 2] = [
    (Slot::Ban, include_bytes!("../prebuilt/ban-strikes.wasm"), r#"{"ban":5,"ban_rounds":60,"suspend":3,"warn":2}"#),
    (Slot::Reward, include_bytes!("../prebuilt/reward-flat.wasm"), r#"{"points_per_round":10}"#),
];
const RUNS: usize = 25;
/// Key that authenticates the files of the cache. A node generates a secret one at its first start.
const KEY: [u8; 32] = [1; 32];

/// Runs the benchmark.
pub(crate) fn run() -> Result<()> {
    let dir = tempfile::tempdir()?;
    for (slot, bytes, config) in DEFAULT_POLICIES {
        print_head(&format!("loading the default {slot} policy, {} bytes", bytes.len()));
        let in_process =
            time(slot, bytes, config, || EngineOptions { compiler: Compiler::InProcess, ..Default::default() })?;
        in_process.print("compiled in this process");
        let program = std::env::current_exe()?;
        time(slot, bytes, config, || {
            let arguments = vec![compiler::COMMAND.into()];
            let child = Child { program: program.clone(), arguments, limits: CompileLimits::default() };
            EngineOptions { compiler: Compiler::Child(child), ..Default::default() }
        })?
        .print("compiled in a child");
        // The first run fills the cache.
        prepare(slot, bytes, config, cached_engine(dir.path()), &mut Samples::default())?;
        let from_cache = time(slot, bytes, config, || cached_engine(dir.path()))?;
        from_cache.print("from the cache");
        println!("  the cache is {:.0} times as fast", in_process.ms(50) / from_cache.ms(50));
    }
    Ok(())
}

fn cached_engine(dir: &Path) -> EngineOptions {
    let print_message = |file: &Path, why: &str| println!("{}: {why}", file.display());
    EngineOptions { cache: Some(Cache::new(dir.to_owned(), KEY, print_message)), ..Default::default() }
}

/// Measures how long it takes to load a policy. Each run uses a new engine, because an engine caches the last
/// component. The time to create the engine is not included.
fn time(slot: Slot, bytes: &[u8], config: &str, options: impl Fn() -> EngineOptions) -> Result<Samples> {
    let mut samples = Samples::default();
    for _ in 0..RUNS {
        prepare(slot, bytes, config, options(), &mut samples)?;
    }
    Ok(samples)
}

fn prepare(slot: Slot, bytes: &[u8], config: &str, options: EngineOptions, samples: &mut Samples) -> Result<()> {
    let engine = Engine::with(options)?;
    let environment = Environment::unstaged(LimitSettings::default());
    let prepared = samples.time(|| policy::prepare(&engine, slot, bytes, config, Purpose::Live, environment));
    black_box(prepared.map_err(|findings| anyhow::anyhow!("{findings}"))?);
    Ok(())
}
