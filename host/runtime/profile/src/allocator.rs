//! The global allocator that heap profiles need. jemalloc could sample too, but needs `make` and a large C library.
#![allow(unsafe_code, reason = "`GlobalAlloc` is an unsafe trait")]

use std::alloc::{GlobalAlloc, Layout};

use crate::sampling::heap::{allocated, freed};

/// Wraps an allocator, and reports its work while a heap profile is recorded. Such profiles are empty unless this is
/// the program's `#[global_allocator]`.
#[derive(Debug)]
pub struct Allocator<A>(pub A);

// SAFETY: Every method passes its arguments to the inner allocator and returns its result. The reports use addresses
// only as numbers, and do not panic.
unsafe impl<A: GlobalAlloc> GlobalAlloc for Allocator<A> {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let block = unsafe { self.0.alloc(layout) };
        allocated(block.addr(), layout.size());
        block
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let block = unsafe { self.0.alloc_zeroed(layout) };
        allocated(block.addr(), layout.size());
        block
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // The report comes first. Afterwards, another thread could already have a block at the same address.
        freed(block.addr());
        unsafe { self.0.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        freed(block.addr());
        let block = unsafe { self.0.realloc(block, layout, size) };
        allocated(block.addr(), size);
        block
    }
}
