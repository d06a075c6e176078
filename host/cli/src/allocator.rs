//! The program's allocator, and its one option.
#![allow(unsafe_code, reason = "the crate `mimalloc` has no way to set an option")]

use std::ffi::{c_int, c_long};

use mimalloc::MiMalloc;

/// Lets `pingward profile heap` sample allocations.
#[global_allocator]
static ALLOCATOR: profile::Allocator<MiMalloc> = profile::Allocator(MiMalloc);

/// The number of `mi_option_purge_delay`: the time after which free pages return to the system, in ms.
const PURGE_DELAY: c_int = 15;

unsafe extern "C" {
    /// Sets an option, unless its variable in the environment does. An unknown number is ignored.
    fn mi_option_set_default(option: c_int, value: c_long);
}

/// Returns free pages to the system after 10 ms. Without a delay, each burst of requests would get its pages from the
/// system again. With the default of a second, a super needs more memory, and that grows faster in `bench soak`.
/// Call it before any other thread starts.
pub fn return_free_pages_soon() {
    // SAFETY: The signature is that of `mimalloc.h`, and no other thread reads the options yet.
    unsafe { mi_option_set_default(PURGE_DELAY, 10) }
}

#[cfg(test)]
mod tests {
    use super::*;

    unsafe extern "C" {
        safe fn mi_option_get(option: c_int) -> c_long;
    }

    #[test]
    fn the_library_has_not_renumbered_its_options() {
        // No option with a nearby number has this default.
        assert_eq!(mi_option_get(PURGE_DELAY), 1_000);
    }
}
