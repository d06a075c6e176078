//! The program's allocator, and its one option.
#![allow(unsafe_code, reason = "the crate `mimalloc` has no safe way to set the default of an option")]

use mimalloc::{MiMalloc, sys};

/// Lets `pingward profile heap` sample allocations.
#[global_allocator]
static ALLOCATOR: profile::Allocator<MiMalloc> = profile::Allocator(MiMalloc);

/// Returns free pages to the system after 10 ms. Without a delay, each burst of requests would get its pages from the
/// system again. With the default of a second, a super needs more memory, and that grows faster in `bench soak`.
/// `MIMALLOC_PURGE_DELAY` still overrides this. Call it before any other thread starts.
pub fn return_free_pages_soon() {
    // SAFETY: No other thread reads the options yet.
    unsafe { sys::mi_option_set_default(sys::mi_option_purge_delay, 10) }
}
