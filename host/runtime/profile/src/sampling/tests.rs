use std::alloc::System;
use std::hint::black_box;
use std::sync::Mutex;

use super::*;
use crate::Allocator;

#[global_allocator]
static ALLOCATOR: Allocator<System> = Allocator(System);
/// A process has only one recording at a time.
static ONE_TEST: Mutex<()> = Mutex::new(());

fn cost_within(profile: &Profile, measure: Measure, function: &str) -> u64 {
    let costs = profile.costs(measure).filter(|(stack, _)| stack.iter().any(|name| name.ends_with(function)));
    costs.map(|(_, cost)| cost).sum()
}

#[inline(never)]
fn keep_small_blocks() -> Vec<Vec<u8>> {
    black_box((0..100_000).map(|_| Vec::with_capacity(1_000)).collect())
}

#[inline(never)]
fn free_large_blocks() {
    for _ in 0..50 {
        black_box(Vec::<u8>::with_capacity(4_000_000));
    }
}

/// Allocates until this thread has used half a second, so that many signals interrupt the allocator.
#[inline(never)]
fn allocate_busily() {
    let ticks = || -> u64 {
        let stat = std::fs::read_to_string("/proc/thread-self/stat").unwrap();
        stat.rsplit(')').next().unwrap().split_whitespace().nth(11).unwrap().parse().unwrap()
    };
    while ticks() < 50 {
        (1..10_000).for_each(|size| drop(black_box(Vec::<u8>::with_capacity(size))));
    }
}

#[test]
fn a_heap_profile_tells_retained_memory_from_freed_memory() {
    let _alone = ONE_TEST.lock();
    let recording = Recording::start(Kind::Heap).unwrap();
    let _kept = keep_small_blocks();
    free_large_blocks();
    let profile = recording.finish();

    let megabytes = |measure, function| (cost_within(&profile, measure, function) + 500_000) / 1_000_000;
    // The true value is 102, and the standard deviation of its estimate is 3.6.
    assert!((80..125).contains(&megabytes(Measure::Retained, "keep_small_blocks")), "{profile:?}");
    assert_eq!(megabytes(Measure::Allocated, "free_large_blocks"), 200);
    assert_eq!(megabytes(Measure::Retained, "free_large_blocks"), 0);
    assert_eq!(profile.own_costs(Measure::Allocated)[0].0, "profile::sampling::tests::free_large_blocks");
}

#[test]
fn a_cpu_profile_follows_stacks_of_other_threads_through_the_c_library() {
    let _alone = ONE_TEST.lock();
    let recording = Recording::start(Kind::Cpu).unwrap();
    std::thread::scope(|threads| (0..2).for_each(|_| drop(threads.spawn(allocate_busily))));
    let profile = recording.finish();

    let busy = cost_within(&profile, Measure::Cpu, "allocate_busily");
    let all = cost_within(&profile, Measure::Cpu, "");
    assert!(busy > all / 2, "{:?}", profile.own_costs(Measure::Cpu));
}

#[test]
fn a_second_recording_can_start_when_the_first_one_is_dropped() {
    let _alone = ONE_TEST.lock();
    let first = Recording::start(Kind::Heap).unwrap();
    free_large_blocks();
    assert!(matches!(Recording::start(Kind::Cpu), Err(StartError::Busy)));
    drop(first);
    let second = Recording::start(Kind::Heap).unwrap().finish();
    assert_eq!(cost_within(&second, Measure::Allocated, "free_large_blocks"), 0);
}

#[test]
fn names_lose_their_type_arguments() {
    for (name, short) in [
        ("<a::B<c::D<u8>> as e::F<fn() -> u8>>::g::<<H>::i>::{closure#0}", "<a::B as e::F>::g::{closure#0}"),
        ("kernel::settlement::settle::<impl kernel::State>::settle", "kernel::settlement::settle::{impl}::settle"),
    ] {
        assert_eq!(code::without_type_arguments(name), short);
    }
}
