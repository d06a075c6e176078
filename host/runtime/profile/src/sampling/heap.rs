//! Samples allocations. Every byte has the same chance to be chosen, so a sample stands for a known number of bytes.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use super::Samples;
use super::unwind::{Registers, Unwinder};

/// The mean distance between two chosen bytes.
const MEAN_BYTES: f64 = 128.0 * 1_024.0;
/// Further stacks are counted together. Sampled blocks need no limit: their list is 0.05 % of the memory in use.
const MAX_STACKS: usize = 50_000;
/// A prime, so that aligned addresses use all counters.
const FILTER_COUNTERS: usize = 32_749;

static IS_ACTIVE: AtomicBool = AtomicBool::new(false);
static SAMPLER: Mutex<Option<Sampler>> = Mutex::new(None);
/// The number of sampled blocks by address. Nearly all counters are zero, so a block is mostly freed without the lock.
static FILTER: [AtomicU32; FILTER_COUNTERS] = [const { AtomicU32::new(0) }; FILTER_COUNTERS];

// These have no destructors, so they are available while a thread starts and ends.
thread_local! {
    static BYTES_UNTIL_SAMPLE: Cell<Option<usize>> = const { Cell::new(None) };
    static IS_IN_SAMPLER: Cell<bool> = const { Cell::new(false) };
}

struct Sampler {
    unwinder: Unwinder,
    /// The index in `costs` of each stack.
    stacks: BTreeMap<Vec<u64>, usize>,
    costs: Vec<Cost>,
    /// The sampled blocks that are in use, by address: the index in `costs`, and the bytes that the block stands for.
    blocks: BTreeMap<usize, (usize, u64)>,
}

#[derive(Clone, Copy, Default)]
struct Cost {
    allocated: u64,
    retained: u64,
}

pub(super) fn start(unwinder: Unwinder) {
    FILTER.iter().for_each(|counter| counter.store(0, Ordering::Relaxed));
    let new = Sampler { unwinder, stacks: BTreeMap::new(), costs: Vec::new(), blocks: BTreeMap::new() };
    with_sampler(|sampler| sampler.replace(new));
    IS_ACTIVE.store(true, Ordering::Relaxed);
}

pub(super) fn stop() -> Samples {
    IS_ACTIVE.store(false, Ordering::Relaxed);
    let Some(Sampler { stacks, costs, .. }) = with_sampler(Option::take) else { return Vec::new() };
    let values = |index: usize| costs.get(index).map(|cost| vec![cost.allocated, cost.retained]);
    stacks.into_iter().filter_map(|(stack, index)| Some((stack, values(index)?))).collect()
}

/// Reports a new block. The address is 0 if the allocation has failed.
#[inline]
pub(crate) fn allocated(address: usize, size: usize) {
    if IS_ACTIVE.load(Ordering::Relaxed) && address != 0 {
        count_bytes(address, size);
    }
}

/// Reports a block that is about to be freed.
#[inline]
pub(crate) fn freed(address: usize) {
    if IS_ACTIVE.load(Ordering::Relaxed) {
        forget_block(address);
    }
}

#[cold]
#[inline(never)]
fn count_bytes(address: usize, size: usize) {
    let left = BYTES_UNTIL_SAMPLE.get().unwrap_or_else(draw_distance).checked_sub(size);
    BYTES_UNTIL_SAMPLE.set(left);
    if left.is_some() {
        return;
    }

    let chance = -(-(size as f64) / MEAN_BYTES).exp_m1();
    let bytes = (size as f64 / chance) as u64;

    with_sampler(|sampler| {
        let Sampler { unwinder, stacks, costs, blocks } = sampler.as_mut()?;
        let stack = unwinder.walk(&Registers::current());
        let stack = if stacks.len() < MAX_STACKS || stacks.contains_key(stack) { stack } else { &[] };
        let index = *stacks.entry(stack.to_vec()).or_insert(costs.len());

        costs.resize(stacks.len(), Cost::default());
        let cost = costs.get_mut(index)?;
        *cost = Cost { allocated: cost.allocated + bytes, retained: cost.retained + bytes };
        counter_of(address)?.fetch_add(1, Ordering::Relaxed);
        blocks.insert(address, (index, bytes))
    });
}

#[cold]
#[inline(never)]
fn forget_block(address: usize) {
    let Some(counter) = counter_of(address).filter(|counter| counter.load(Ordering::Relaxed) > 0) else { return };
    with_sampler(|sampler| {
        let Sampler { costs, blocks, .. } = sampler.as_mut()?;
        let (index, bytes) = blocks.remove(&address)?;
        counter.fetch_sub(1, Ordering::Relaxed);
        costs.get_mut(index).map(|cost| cost.retained -= bytes)
    });
}

fn counter_of(address: usize) -> Option<&'static AtomicU32> {
    FILTER.get(address % FILTER_COUNTERS)
}

/// The sampler itself allocates. Those allocations are ignored, because they would wait for their own thread's lock.
fn with_sampler<T>(work: impl FnOnce(&mut Option<Sampler>) -> Option<T>) -> Option<T> {
    if IS_IN_SAMPLER.replace(true) {
        return None;
    }
    let result = work(&mut SAMPLER.lock().unwrap_or_else(PoisonError::into_inner));
    IS_IN_SAMPLER.set(false);
    result
}

/// Draws from the exponential distribution. A fixed distance could always choose the same allocation of a loop.
fn draw_distance() -> usize {
    static DRAWS: AtomicU64 = AtomicU64::new(0);
    let mut hasher = DefaultHasher::new();
    hasher.write_u64(DRAWS.fetch_add(1, Ordering::Relaxed));
    let uniform = (hasher.finish() as f64 + 1.0) / u64::MAX as f64;
    (-uniform.ln() * MEAN_BYTES) as usize
}
