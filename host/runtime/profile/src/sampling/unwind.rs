//! Walks the stack of the current thread without allocating or locking, so that a signal handler can do it.
#![allow(unsafe_code, reason = "only assembly can read registers")]

use std::arch::asm;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt as _;

use framehop::{CacheNative, MustNotAllocateDuringUnwind, UnwindRegsNative, UnwinderNative};

use super::code::LoadedCode;

/// Deeper stacks lose their outermost functions.
const MAX_DEPTH: usize = 256;
const PAGE_BYTES: usize = 4_096;

/// The registers from which a walk starts.
pub(super) struct Registers {
    instruction: u64,
    frame: UnwindRegsNative,
}

#[cfg(target_arch = "x86_64")]
impl Registers {
    /// The registers of the code that a signal has interrupted.
    pub(super) fn of_signal(context: &libc::mcontext_t) -> Self {
        let [instruction, stack, frame] = [libc::REG_RIP, libc::REG_RSP, libc::REG_RBP]
            .map(|register| context.gregs.get(register as usize).map_or(0, |value| *value as u64));
        Self { instruction, frame: UnwindRegsNative::new(instruction, stack, frame) }
    }

    /// The registers of the caller. They describe its stack until it returns.
    #[inline(always)]
    pub(super) fn current() -> Self {
        let (instruction, stack, frame): (u64, u64, u64);
        // SAFETY: The instructions only copy registers.
        unsafe {
            asm!("lea rax, [rip]", "mov rcx, rsp", "mov rdx, rbp",
                out("rax") instruction, out("rcx") stack, out("rdx") frame);
        }
        Self { instruction, frame: UnwindRegsNative::new(instruction, stack, frame) }
    }
}

#[cfg(target_arch = "aarch64")]
impl Registers {
    /// The registers of the code that a signal has interrupted.
    pub(super) fn of_signal(context: &libc::mcontext_t) -> Self {
        let [.., frame, link] = context.regs;
        Self { instruction: context.pc, frame: UnwindRegsNative::new(link, context.sp, frame) }
    }

    /// The registers of the caller. They describe its stack until it returns.
    #[inline(always)]
    pub(super) fn current() -> Self {
        let (instruction, stack, frame, link): (u64, u64, u64, u64);
        // SAFETY: The instructions only copy registers.
        unsafe {
            asm!("adr x0, .", "mov x1, sp", "mov x2, x29", "mov x3, x30",
                out("x0") instruction, out("x1") stack, out("x2") frame, out("x3") link);
        }
        Self { instruction, frame: UnwindRegsNative::new(link, stack, frame) }
    }
}

/// Everything that a walk needs, allocated in advance.
pub(super) struct Unwinder {
    tables: UnwinderNative<Vec<u8>>,
    cache: CacheNative<MustNotAllocateDuringUnwind>,
    /// The memory of this process. A wrong address is an error in this file, but would be a crash as a pointer.
    memory: File,
    page: Box<[u8; PAGE_BYTES]>,
    stack: Vec<u64>,
}

impl Unwinder {
    pub(super) fn new(code: &LoadedCode) -> io::Result<Self> {
        let mut tables = UnwinderNative::new();
        code.unwind_tables().for_each(|module| tables.add_module(module));

        let memory = File::open("/proc/self/mem")?;
        let page = Box::new([0; PAGE_BYTES]);
        Ok(Self { tables, cache: CacheNative::default(), memory, page, stack: Vec::with_capacity(MAX_DEPTH) })
    }

    /// An address in each function of the stack, the innermost first.
    pub(super) fn walk(&mut self, from: &Registers) -> &[u64] {
        let mut loaded = None;
        let mut read_word = |address: u64| {
            let offset = address as usize % PAGE_BYTES;
            let start = address - offset as u64;
            if loaded != Some(start) {
                self.memory.read_exact_at(self.page.as_mut_slice(), start).map_err(drop)?;
                loaded = Some(start);
            }
            self.page.get(offset..).and_then(<[u8]>::first_chunk).map(|word| u64::from_ne_bytes(*word)).ok_or(())
        };

        let mut frames = self.tables.iter_frames(from.instruction, from.frame, &mut self.cache, &mut read_word);
        self.stack.clear();
        while self.stack.len() < MAX_DEPTH
            && let Ok(Some(frame)) = frames.next()
        {
            self.stack.push(frame.address_for_lookup());
        }
        &self.stack
    }
}
