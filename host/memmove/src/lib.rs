//! Replaces `memcpy` and `memmove` of musl on x86-64 in a program that links this crate. Elsewhere it is empty.
//!
//! musl starts a string instruction for every copy, which takes far longer than moving a few bytes. Encoders make
//! millions of such copies. The code is assembly, because the compiler may turn a loop in Rust into a call of `memcpy`.
#![no_std]
#![cfg(all(target_arch = "x86_64", target_os = "linux", any(target_env = "musl", test)))]
#![deny(unsafe_code)]

use core::arch::naked_asm;

/// `memmove` of C. It uses only SSE2, which every x86-64 processor has.
///
/// # Safety
/// `from` must be valid for reading `count` bytes, and `to` for writing them.
#[allow(unsafe_code, reason = "it replaces a function of the C library")]
#[cfg_attr(target_env = "musl", unsafe(no_mangle))]
#[unsafe(naked)]
pub unsafe extern "C" fn memmove(to: *mut u8, from: *const u8, count: usize) -> *mut u8 {
    // rdi = to, rsi = from, rdx = count. Each size is covered by pieces from both ends, which may overlap. A piece is
    // always read before a write can change it.
    naked_asm!(
        ".cfi_startproc",
        "mov rax, rdi",
        "cmp rdx, 16",
        "jae 4f",
        "cmp edx, 4",
        "jae 2f",
        "test edx, edx",
        "jz 9f",
        // 1 to 3 bytes: the first, the middle and the last.
        "movzx ecx, byte ptr [rsi]",
        "movzx r8d, byte ptr [rsi + rdx - 1]",
        "mov r9d, edx",
        "shr r9d, 1",
        "movzx esi, byte ptr [rsi + r9]",
        "mov [rdi], cl",
        "mov [rdi + r9], sil",
        "mov [rdi + rdx - 1], r8b",
        "ret",
        // 4 to 7 bytes.
        "2:",
        "cmp edx, 8",
        "jae 3f",
        "mov ecx, [rsi]",
        "mov esi, [rsi + rdx - 4]",
        "mov [rdi], ecx",
        "mov [rdi + rdx - 4], esi",
        "ret",
        // 8 to 15 bytes.
        "3:",
        "mov rcx, [rsi]",
        "mov rsi, [rsi + rdx - 8]",
        "mov [rdi], rcx",
        "mov [rdi + rdx - 8], rsi",
        "ret",
        // 16 to 32 bytes.
        "4:",
        "movups xmm0, [rsi]",
        "movups xmm3, [rsi + rdx - 16]",
        "cmp rdx, 32",
        "ja 5f",
        "movups [rdi], xmm0",
        "movups [rdi + rdx - 16], xmm3",
        "ret",
        // More: the first and the last 32 bytes wait in xmm0 to xmm3, and the middle is copied first.
        "5:",
        "movups xmm1, [rsi + 16]",
        "movups xmm2, [rsi + rdx - 32]",
        "cmp rdx, 64",
        "jbe 8f",
        // If `to` lies within the source, copy backwards.
        "mov rcx, rdi",
        "sub rcx, rsi",
        "cmp rcx, rdx",
        "jb 7f",
        // The string instruction is fastest for large areas that do not overlap.
        "cmp rdx, 768",
        "jb 6f",
        "neg rcx",
        "cmp rcx, rdx",
        "jb 6f",
        "mov rcx, rdx",
        "rep movsb",
        "ret",
        // Forwards; rcx is the offset of the next piece.
        "6:",
        "mov ecx, 32",
        "lea r8, [rdx - 32]",
        "62:",
        "movups xmm4, [rsi + rcx]",
        "movups xmm5, [rsi + rcx + 16]",
        "movups [rdi + rcx], xmm4",
        "movups [rdi + rcx + 16], xmm5",
        "add rcx, 32",
        "cmp rcx, r8",
        "jb 62b",
        "jmp 8f",
        // Backwards; rcx is the offset after the next piece.
        "7:",
        "lea rcx, [rdx - 32]",
        "72:",
        "movups xmm4, [rsi + rcx - 32]",
        "movups xmm5, [rsi + rcx - 16]",
        "movups [rdi + rcx - 32], xmm4",
        "movups [rdi + rcx - 16], xmm5",
        "sub rcx, 32",
        "cmp rcx, 32",
        "ja 72b",
        // Both ends.
        "8:",
        "movups [rdi], xmm0",
        "movups [rdi + 16], xmm1",
        "movups [rdi + rdx - 32], xmm2",
        "movups [rdi + rdx - 16], xmm3",
        "9:",
        "ret",
        ".cfi_endproc",
    )
}

/// `memcpy` of C.
///
/// # Safety
/// As [`memmove`].
#[allow(unsafe_code, reason = "it replaces a function of the C library")]
#[cfg_attr(target_env = "musl", unsafe(no_mangle))]
#[unsafe(naked)]
pub unsafe extern "C" fn memcpy(to: *mut u8, from: *const u8, count: usize) -> *mut u8 {
    naked_asm!(".cfi_startproc", "jmp {}", ".cfi_endproc", sym memmove)
}

#[cfg(test)]
#[allow(clippy::indexing_slicing, reason = "a test that fails may panic")]
mod tests {
    extern crate std;

    use std::vec::Vec;

    use super::*;

    #[test]
    #[allow(unsafe_code, reason = "it calls the functions as C does")]
    fn every_size_and_overlap_is_copied_and_nothing_else_changes() {
        for count in (0..200).chain([500, 767, 768, 769, 5_003]) {
            let before: Vec<u8> = (0..2 * count + 200).map(|at| (at % 251) as u8).collect();
            for distance in (0..70).chain(count.max(1) - 1..count + 2) {
                for (from, to) in [(35, 35 + distance), (35 + distance, 35)] {
                    let source = |at: usize| if (to..to + count).contains(&at) { at - to + from } else { at };
                    let mut bytes = before.clone();
                    let start = bytes.as_mut_ptr();
                    // SAFETY: both areas lie within `bytes`. This `memcpy` allows them to overlap.
                    let result = unsafe { memcpy(start.add(to), start.add(from), count) };
                    assert_eq!(result, start.wrapping_add(to));
                    let is_right = bytes.iter().enumerate().all(|(at, byte)| *byte == before[source(at)]);
                    assert!(is_right, "{count} bytes from {from} to {to}");
                }
            }
        }
    }
}
