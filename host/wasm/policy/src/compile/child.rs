//! The compiler process: lowers its own resource limits, reads one component and writes one answer.

use std::any::Any;
use std::io::{self, Read, Write};
use std::os::fd::{FromRawFd as _, OwnedFd, RawFd};
use std::process::ExitCode;
use std::thread;

use kernel::base::limits::COMPONENT_BYTES;
use rustix::process::{Resource, Rlimit, getrlimit, nice, setrlimit};

use super::{AnswerKind, CompileLimits, KEEP_PRIORITY, SMALL_RESERVATION, THREADS, write_answer};
use crate::engine::{self, Reservation};

/// First bytes of a parent's request. Its header consists of magic, processor time, address space and component length.
const REQUEST_MAGIC: [u8; 4] = *b"PWQ1";
const REQUEST_HEAD: usize = 4 + 4 + 8 + 4;
/// Priority of the compiler, lower than that of the node.
const NICE: i32 = 10;
/// Stack size of the compiling thread. Parsers and compilers recurse as deep as their input is nested.
pub(crate) const STACK_BYTES: usize = 64 << 20;

/// Sends a request. The parent calls this.
pub(crate) fn write_request(mut to: impl Write, limits: &CompileLimits, bytes: &[u8]) -> io::Result<()> {
    to.write_all(&REQUEST_MAGIC)?;
    to.write_all(&limits.cpu_s.to_le_bytes())?;
    to.write_all(&limits.memory_bytes.to_le_bytes())?;
    to.write_all(&u32::try_from(bytes.len()).unwrap_or(u32::MAX).to_le_bytes())?;
    to.write_all(bytes)?;
    to.flush()
}

/// Compiles one component for the parent process: reads the request from standard input and writes the answer to
/// standard output. The program of a [`Child`](super::Child) must call this before anything else. The limits that it
/// sets on the process are permanent.
pub fn compile_for_parent() -> ExitCode {
    let (kind, bytes) = match read_request() {
        Ok(bytes) => compile(bytes),
        Err(error) => (AnswerKind::Host, error.to_string().into_bytes()),
    };
    match write_answer(io::stdout().lock(), kind, &bytes) {
        Ok(()) => ExitCode::SUCCESS,
        Err(_) => ExitCode::FAILURE,
    }
}

/// Reads the request. The limits apply before the first byte of the component is read.
fn read_request() -> io::Result<Vec<u8>> {
    let invalid_request =
        || io::Error::new(io::ErrorKind::InvalidData, "this command is internal: only a node can start it");
    let mut from = io::stdin().lock();
    let mut head = [0; REQUEST_HEAD];
    from.read_exact(&mut head).map_err(|_| invalid_request())?;

    let [m0, m1, m2, m3, c0, c1, c2, c3, a0, a1, a2, a3, a4, a5, a6, a7, l0, l1, l2, l3] = head;
    let length = u32::from_le_bytes([l0, l1, l2, l3]) as usize;
    if [m0, m1, m2, m3] != REQUEST_MAGIC || length > COMPONENT_BYTES {
        return Err(invalid_request());
    }

    apply_limits(u32::from_le_bytes([c0, c1, c2, c3]), u64::from_le_bytes([a0, a1, a2, a3, a4, a5, a6, a7]))?;
    let mut bytes = vec![0; length];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn apply_limits(cpu_s: u32, memory_bytes: u64) -> io::Result<()> {
    close_all_but_stdio();
    // If memory runs out, the system should kill this process and not the node. Only Linux supports this.
    let _only_on_linux = std::fs::write("/proc/self/oom_score_adj", "1000");
    #[cfg(target_os = "linux")]
    {
        // If the parent dies, no process reads the answer, so this process should end too.
        rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?;
    }

    if std::env::var_os(KEEP_PRIORITY).is_none() {
        nice(NICE)?;
    }
    lower_limit(Resource::Core, 0, 0)?;
    lower_limit(Resource::Fsize, 0, 0)?;
    // Standard input, output and error are open; no other file may be opened.
    lower_limit(Resource::Nofile, 3, 3)?;
    // The hard limit kills the process a second later, in case the signal of the soft limit is ignored.
    lower_limit(Resource::Cpu, u64::from(cpu_s), u64::from(cpu_s) + 1)?;

    // macOS refuses a limit below the current size, and a process there starts with hundreds of GiB of address space.
    if cfg!(target_os = "linux") {
        lower_limit(Resource::As, memory_bytes, memory_bytes)?;
    }
    Ok(())
}

/// Sets a limit of this process permanently, but never above its current hard limit.
fn lower_limit(resource: Resource, soft: u64, hard: u64) -> io::Result<()> {
    let current_max = getrlimit(resource).maximum.unwrap_or(u64::MAX);
    let limit = Rlimit { current: Some(soft.min(current_max)), maximum: Some(hard.min(current_max)) };
    Ok(setrlimit(resource, limit)?)
}

/// Closes files that the process inherited from the program that started the node. The node's own files are closed on
/// exec.
#[allow(unsafe_code, reason = "closes inherited files, for which this process has no handles")]
fn close_all_but_stdio() {
    let Ok(entries) = std::fs::read_dir("/proc/self/fd") else { return };
    let open: Vec<RawFd> = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    for fd in open.into_iter().filter(|fd| *fd > 2) {
        // `read_dir` listed its own file descriptor too, which is already closed.
        if !std::fs::exists(format!("/proc/self/fd/{fd}")).unwrap_or(false) {
            continue;
        }
        // SAFETY: the process has just started, has one thread and has opened no file, so no handle owns this
        // descriptor.
        drop(unsafe { OwnedFd::from_raw_fd(fd) });
    }
}

fn compile(bytes: Vec<u8>) -> (AnswerKind, Vec<u8>) {
    // The panic message goes into the answer instead of being printed.
    std::panic::set_hook(Box::new(|_| {}));

    let parallel = std::env::var(THREADS).is_ok_and(|threads| threads != "1");
    let reservation =
        if std::env::var_os(SMALL_RESERVATION).is_some() { Reservation::Small } else { Reservation::Full };
    let work = move || engine::machine_code(&bytes, reservation, parallel);

    let compiler = thread::Builder::new().name("policy-compiler".into()).stack_size(STACK_BYTES);
    let compiler = match compiler.spawn(work) {
        Ok(compiler) => compiler,
        Err(error) => {
            return (AnswerKind::Host, format!("cannot start a thread for the compiler: {error}").into_bytes());
        }
    };

    match compiler.join() {
        Ok(Ok(artefact)) => (AnswerKind::Artefact, artefact),
        Ok(Err(error)) => (AnswerKind::Refused, format!("{error:#}").into_bytes()),
        Err(panic) => (AnswerKind::Panicked, panic_message(&*panic).into_bytes()),
    }
}

pub(crate) fn panic_message(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_else(|| "no text".into())
}
