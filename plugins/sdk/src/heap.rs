//! The allocator of components. It first uses a region of the initial memory in order, and then grows the memory.
//!
//! An instance handles only one call, so the memory of columns and results need not be freed. They fit into the initial
//! memory. Growing the memory would take longer than most policies run, because the host maps each new page, and unmaps
//! it again for the next call.
//!
//! Further allocations use blocks with sizes that are powers of two. These blocks are reused after they are freed.
//! std's own allocator would waste less memory, but was a tenth of a small policy's code.
//!
//! Invariant: no byte of the region is allocated twice, so each one is zero when it is allocated.

use std::alloc::Layout;
use std::ops::Range;

/// Size of the region. It fits the columns and results of 10,000 members, and a third more. The host clears the whole
/// region after each call, whether it was used or not.
const STRETCH_BYTES: usize = 768 << 10;

/// Size of the smallest block outside of the region, bytes. It must fit the address of the next free block.
const LEAST_BYTES: usize = 16;
/// Number of block sizes outside of the region. Each size is twice the previous one; the largest is 2 GiB.
const SIZES: usize = 28;
/// The unit in which memory grows, and the largest alignment.
const PAGE_BYTES: usize = 64 << 10;

/// Offsets of a new block in the region at `start`, whose first `used` bytes are allocated. `None` if it does not fit.
fn place(start: usize, used: usize, layout: Layout) -> Option<Range<usize>> {
    let at = start.checked_add(used)?.checked_next_multiple_of(layout.align())?.checked_sub(start)?;
    let end = at.checked_add(layout.size())?;
    (end <= STRETCH_BYTES).then_some(at..end)
}

/// Index and size in bytes of the smallest block that fits this layout.
fn size(layout: Layout) -> Option<(usize, usize)> {
    let bytes = layout.size().max(layout.align()).max(LEAST_BYTES).checked_next_power_of_two()?;
    let index = (bytes / LEAST_BYTES).trailing_zeros() as usize;
    (index < SIZES && layout.align() <= PAGE_BYTES).then_some((index, bytes))
}

#[cfg(target_arch = "wasm32")]
#[allow(unsafe_code, reason = "an allocator deals in raw memory")]
mod component {
    use std::alloc::{GlobalAlloc, Layout};
    use std::arch::wasm32::memory_grow;
    use std::cell::{Cell, UnsafeCell};
    use std::ptr::{null_mut, with_exposed_provenance_mut};

    use super::{PAGE_BYTES, SIZES, STRETCH_BYTES, place, size};

    #[global_allocator]
    static HEAP: Heap = Heap {
        stretch: UnsafeCell::new([0; STRETCH_BYTES]),
        used: Cell::new(0),
        free: [const { Cell::new(null_mut()) }; SIZES],
        fresh: Cell::new(0),
        end: Cell::new(0),
    };

    struct Heap {
        stretch: UnsafeCell<[u8; STRETCH_BYTES]>,
        used: Cell<usize>,
        /// The first free block of each size. It starts with the address of the next one.
        free: [Cell<*mut u8>; SIZES],
        /// Start of the grown memory that is not allocated yet.
        fresh: Cell<usize>,
        end: Cell<usize>,
    }

    // SAFETY: a component has one thread.
    unsafe impl Sync for Heap {}

    impl Heap {
        /// Allocates a block. Also returns whether all its bytes are zero.
        // Not inlined, to keep components small.
        #[inline(never)]
        fn take(&self, layout: Layout) -> (*mut u8, bool) {
            let start = self.stretch.get().cast::<u8>();
            if let Some(bytes) = place(start.addr(), self.used.get(), layout) {
                self.used.set(bytes.end);
                return (start.wrapping_add(bytes.start), true);
            }

            let Some((index, bytes)) = size(layout) else { return (null_mut(), true) };
            let Some(free) = self.free.get(index) else { return (null_mut(), true) };
            let block = free.get();
            if !block.is_null() {
                // SAFETY: this is a free block from `take`, at least as large as an address and aligned for it.
                free.set(unsafe { block.cast::<*mut u8>().read() });
                return (block, false);
            }

            (self.grow(bytes).map_or(null_mut(), with_exposed_provenance_mut), true)
        }

        /// The address of `bytes` new bytes, a power of two. They are aligned to their size, but at most to a page.
        fn grow(&self, bytes: usize) -> Option<usize> {
            let at = self.fresh.get().checked_next_multiple_of(bytes.min(PAGE_BYTES))?;
            let end = at.checked_add(bytes)?;
            if end <= self.end.get() {
                self.fresh.set(end);
                return Some(at);
            }

            let pages = bytes.div_ceil(PAGE_BYTES);
            let first = memory_grow::<0>(pages);
            if first == usize::MAX {
                return None;
            }

            let at = first * PAGE_BYTES;
            self.fresh.set(at + bytes);
            self.end.set(at + pages * PAGE_BYTES);
            Some(at)
        }

        fn owns(&self, block: *mut u8) -> bool {
            block.addr().wrapping_sub(self.stretch.get().addr()) < STRETCH_BYTES
        }
    }

    // SAFETY: blocks in the region are aligned, do not overlap and are never reused. The other blocks are aligned to
    // their size or to a page, and are reused only after they were freed.
    unsafe impl GlobalAlloc for Heap {
        unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
            self.take(layout).0
        }

        unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
            let (block, zero) = self.take(layout);
            if !zero && !block.is_null() {
                // SAFETY: the block has at least this size.
                unsafe { block.write_bytes(0, layout.size()) };
            }
            block
        }

        unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
            if self.owns(block) {
                return;
            }

            let free = size(layout).and_then(|(index, _)| self.free.get(index));
            if let Some(free) = free {
                // SAFETY: the block was freed, and has the size and alignment from `take`.
                unsafe { block.cast::<*mut u8>().write(free.get()) };
                free.set(block);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn layout(size: usize, align: usize) -> Layout {
        Layout::from_size_align(size, align).unwrap()
    }

    #[test]
    fn blocks_are_aligned_wherever_the_stretch_lies_and_do_not_overlap() {
        let start = 0x10_0003;
        let mut used = 0;
        for (size, align) in [(1, 1), (7, 8), (80_000, 8), (3, 2), (1, 1), (24, 16)] {
            let bytes = place(start, used, layout(size, align)).unwrap();
            assert!(bytes.start >= used && bytes.len() == size && (start + bytes.start).is_multiple_of(align));
            used = bytes.end;
        }
    }

    #[test]
    fn what_does_not_fit_is_left_to_the_next_allocator() {
        assert_eq!(place(0, 0, layout(STRETCH_BYTES, 1)), Some(0..STRETCH_BYTES));
        assert_eq!(place(0, 1, layout(STRETCH_BYTES, 1)), None);
        assert_eq!(place(0, STRETCH_BYTES - 4, layout(4, 8)), None);
        assert_eq!(place(usize::MAX, 1, layout(1, 1)), None);
    }

    #[test]
    fn blocks_beyond_it_have_sizes_that_are_powers_of_two() {
        for (bytes, align, expected) in [
            (0, 1, Some((0, 16))),
            (16, 8, Some((0, 16))),
            (17, 1, Some((1, 32))),
            (5, 64, Some((2, 64))),
            (80_000, 8, Some((13, 131_072))),
            (1 << 31, 1, Some((27, 1 << 31))),
            ((1 << 31) + 1, 1, None),
            (1, 2 * PAGE_BYTES, None),
        ] {
            assert_eq!(size(layout(bytes, align)), expected, "{bytes} {align}");
        }
    }

    #[test]
    fn ten_thousand_members_fit() {
        let columns = [1, 2, 4, 2, 4, 1, 2, 8, 8, 4, 4, 4];
        let judgement = [1, 2, 4, 2];
        let bytes: usize = columns.iter().chain(&judgement).map(|each| each * 10_000).sum();
        assert!(bytes * 4 / 3 < STRETCH_BYTES);
    }
}
