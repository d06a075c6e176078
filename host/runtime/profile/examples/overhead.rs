//! Measures what profiles cost: `cargo run --release -p pingward-profile --example overhead`.
#![allow(clippy::print_stdout, unsafe_code, reason = "this tool calls allocators directly and prints the result")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::collections::BTreeMap;
use std::hint::black_box;
use std::time::Instant;

use profile::{Allocator, Kind, Recording, StartError};

#[global_allocator]
static ALLOCATOR: Allocator<System> = Allocator(System);

const BLOCKS: u32 = 1_000_000;

/// The seconds of the fastest run, which other processes have disturbed least.
fn fastest(work: impl Fn()) -> f64 {
    let time = |_| {
        let start = Instant::now();
        work();
        start.elapsed().as_secs_f64()
    };
    (0..15).map(time).fold(f64::MAX, f64::min)
}

fn allocate_and_free(allocator: &impl GlobalAlloc) {
    let layout = Layout::new::<[u64; 8]>();
    for _ in 0..BLOCKS {
        // SAFETY: The layout is not empty, and the block is freed once, with the same layout.
        unsafe { allocator.dealloc(black_box(allocator.alloc(layout)), layout) };
    }
}

fn build_map() {
    let mut map = BTreeMap::new();
    map.extend((0..200_000).map(|number| (format!("node-{number}"), vec![number; 16])));
    black_box(map);
}

fn main() -> Result<(), StartError> {
    let plain = fastest(|| allocate_and_free(&System));
    let wrapped = fastest(|| allocate_and_free(&ALLOCATOR));
    let added_ns = (wrapped - plain) * 1e9 / f64::from(BLOCKS);
    println!("no recording: {added_ns:+.2} ns per allocation, {:.2} times the plain allocator", wrapped / plain);

    for kind in [Kind::Cpu, Kind::Heap] {
        let without = fastest(build_map);
        let _recording = Recording::start(kind)?;
        println!("{kind:?} recording: building a map takes {:.2} times as long", fastest(build_map) / without);
    }
    Ok(())
}
