//! Samples processor time. The system sends SIGPROF to a running thread whenever the process has used one more period.
#![allow(unsafe_code, reason = "signal handlers and timers have no safe interface")]

use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::{io, mem, ptr};

use super::Samples;
use super::unwind::{Registers, Unwinder};

/// 99 samples per second of processor time. At 100, samples would fall into step with timers.
const PERIOD_US: u32 = 10_101;
/// 32 MiB: about 100,000 samples, or three busy cores for five minutes. The system provides pages as they are used.
const MAX_ADDRESSES: usize = 4 << 20;
/// Follows each stack in [`Sampler::addresses`].
const END_OF_STACK: u64 = u64::MAX;

static SAMPLER: Mutex<Option<Sampler>> = Mutex::new(None);
/// Samples without a stack, because the buffer was full or another thread was taking a sample.
static MISSED: AtomicU64 = AtomicU64::new(0);

struct Sampler {
    unwinder: Unwinder,
    addresses: Vec<u64>,
}

pub(super) fn start(unwinder: Unwinder) -> io::Result<()> {
    let sampler = Sampler { unwinder, addresses: Vec::with_capacity(MAX_ADDRESSES) };
    *SAMPLER.lock().unwrap_or_else(PoisonError::into_inner) = Some(sampler);
    MISSED.store(0, Ordering::Relaxed);

    // The handler is never removed, because a signal that is still pending would then end the process.
    // SAFETY: Zeros are a valid `sigaction`, and the handler has the signature that SA_SIGINFO requires.
    check(unsafe {
        let mut action: libc::sigaction = mem::zeroed();
        action.sa_sigaction = handle_signal as *const () as usize;
        action.sa_flags = libc::SA_SIGINFO | libc::SA_RESTART;
        libc::sigaction(libc::SIGPROF, &action, ptr::null_mut())
    })?;

    set_timer(PERIOD_US)
}

pub(super) fn stop() -> Samples {
    // If the timer cannot be stopped, its signals find no sampler.
    let _stopped = set_timer(0);
    let Some(sampler) = SAMPLER.lock().unwrap_or_else(PoisonError::into_inner).take() else { return Vec::new() };
    let period_ns = u64::from(PERIOD_US) * 1_000;
    let stacks = sampler.addresses.split(|address| *address == END_OF_STACK).filter(|stack| !stack.is_empty());
    let missed = (Vec::new(), vec![MISSED.load(Ordering::Relaxed) * period_ns]);
    stacks.map(|stack| (stack.to_vec(), vec![period_ns])).chain([missed]).collect()
}

fn set_timer(period_us: u32) -> io::Result<()> {
    let period = libc::timeval { tv_sec: 0, tv_usec: period_us.into() };
    let timer = libc::itimerval { it_interval: period, it_value: period };
    // SAFETY: The first pointer is valid, and the second one may be null.
    check(unsafe { libc::setitimer(libc::ITIMER_PROF, &timer, ptr::null_mut()) })
}

fn check(result: c_int) -> io::Result<()> {
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

extern "C" fn handle_signal(_: c_int, _: *mut libc::siginfo_t, context: *mut c_void) {
    // SAFETY: The system passes a `ucontext_t`. `errno` belongs to this thread; the interrupted code may still need it.
    unsafe {
        let errno = *libc::__errno_location();
        if take_sample(&Registers::of_signal(&(*context.cast::<libc::ucontext_t>()).uc_mcontext)).is_none() {
            MISSED.fetch_add(1, Ordering::Relaxed);
        }
        *libc::__errno_location() = errno;
    }
}

/// This can interrupt any code, also the allocator. So it must not allocate, and must not wait for a lock.
fn take_sample(registers: &Registers) -> Option<()> {
    let mut sampler = SAMPLER.try_lock().ok()?;
    let Sampler { unwinder, addresses } = sampler.as_mut()?;
    let stack = unwinder.walk(registers);
    (addresses.len() + stack.len() < addresses.capacity()).then(|| {
        addresses.extend_from_slice(stack);
        addresses.push(END_OF_STACK);
    })
}
