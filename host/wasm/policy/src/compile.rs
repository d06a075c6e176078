//! Compiles untrusted components to machine code, in a separate process.
//!
//! Running a guest is metered, but compiling it is not. A component within all size limits can keep a compiler busy for
//! minutes or make it allocate gigabytes, and parsers and compilers may have bugs. So a [`Child`] compiles untrusted
//! components: another process of this program, which limits itself before it reads the component (`child`). The parent
//! kills the child after a timeout, limits the size of its answer, and reports how it ended.
//!
//! The parent loads the machine code that the child returns: it trusts its own program, but not the component.
//!
//! There is no system call filter, because the child can do little: only its three pipes are open, and it cannot open
//! files.

use std::ffi::OsString;
use std::io::{Read, Write};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::thread::{Scope, ScopedJoinHandle};
use std::time::{Duration, Instant};
use std::{io, thread};

use kernel::Digest;
use kernel::base::limits::{COMPILE_S, COMPONENT_BYTES, SMALL_COMPONENT_BYTES};
use kernel::base::plain;
use kernel::rules::policies::upload::is_large;
use rustix::process::{Pid, Signal, kill_process_group};

use crate::cache::Cache;
use crate::engine::Reservation;
use crate::finding::Findings;

pub(crate) mod child;

/// Largest machine code of one component, bytes. That of an interpreter is up to five times as large as its component.
pub const ARTEFACT_BYTES: usize = 8 * COMPONENT_BYTES;
/// The environment variable that sets the number of threads in a child's thread pool.
pub(crate) const THREADS: &str = "RAYON_NUM_THREADS";
/// The environment variable that makes the child compile for [`Reservation::Small`].
const SMALL_RESERVATION: &str = "PINGWARD_SMALL_RESERVATION";
/// The environment variable that makes the child keep the priority of its parent.
const KEEP_PRIORITY: &str = "PINGWARD_KEEP_PRIORITY";
/// Maximum number of bytes of a child's standard error that are kept for the error message.
const STDERR_BYTES: u64 = 4 << 10;
/// Maximum number of bytes of an error text that a finding contains.
const SHOWN_BYTES: usize = 300;
/// Time for a child to exit after it closed its pipe without an answer.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval for checking whether the child has exited.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// How untrusted components are compiled.
#[derive(Clone, Debug, Default)]
pub enum Compiler {
    /// In this process, limited only by the component's size. For tests and benchmarks.
    #[default]
    InProcess,
    /// In a separate process with limits.
    Child(Child),
    /// Like [`Self::Child`], for the commands of a user, which share one cache.
    ForUser(UserCompiler),
}

impl Compiler {
    /// `None` if this process compiles.
    pub(crate) const fn child(&self) -> Option<&Child> {
        match self {
            Self::InProcess => None,
            Self::Child(child) | Self::ForUser(UserCompiler { child, .. }) => Some(child),
        }
    }
}

/// Compiles a slow component once for all commands of a user.
#[derive(Clone, Debug)]
pub struct UserCompiler {
    pub child: Child,
    /// `None` if the user has no usable folder. Only a slow component makes it create one.
    pub open_cache: fn() -> Option<Cache>,
    /// Gets the size of a slow component when its compilation begins.
    pub announce: fn(usize),
}

/// Whether a component of this size compiles in a fraction of a second, as all built-in ones do.
pub const fn compiles_quickly(size: usize) -> bool {
    size < 512 << 10
}

/// A program that calls [`compile_for_parent`](crate::compile_for_parent) when it is started with these arguments.
#[derive(Clone, Debug)]
pub struct Child {
    /// Path of the program. It must contain the same engine, so use the running program itself.
    pub program: PathBuf,
    /// The arguments that make the program run as a compiler.
    pub arguments: Vec<OsString>,
    /// Limits of the process for a small component. They grow with the size of a larger one.
    pub limits: CompileLimits,
}

/// Limits for compiling one component.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompileLimits {
    /// Address space in bytes, including the program itself and the compiler's stack.
    pub memory_bytes: u64,
    /// Processor time in seconds.
    pub cpu_s: u32,
    /// Timeout for a compiler that hangs. On a busy machine it may need many times its processor time.
    pub wall: Duration,
    /// Number of threads. A node uses one, so that rounds are not delayed; the command line tools use more.
    pub threads: u8,
    /// Whether the compiler runs at a lower priority than its parent, so that it does not delay a node's rounds.
    pub has_low_priority: bool,
}

impl Default for CompileLimits {
    fn default() -> Self {
        // JavaScript with QuickJS (1.6 MB) takes 5 s and 256 MiB. A compiler that is not optimised needs many times as
        // long. It keeps the normal priority, because a busy machine would otherwise starve it for minutes.
        let is_optimised = !cfg!(debug_assertions);
        Self {
            memory_bytes: 1 << 30,
            cpu_s: if is_optimised { 20 } else { 200 },
            wall: Duration::from_secs(COMPILE_S),
            threads: 1,
            has_low_priority: is_optimised,
        }
    }
}

impl CompileLimits {
    /// The limits for a component of this size. They grow evenly, from those of a small component to a multiple.
    fn for_size(self, size: usize) -> Self {
        const MAX_EXTRA_MIB: u32 = ((COMPONENT_BYTES - SMALL_COMPONENT_BYTES) >> 20) as u32;
        let extra_mib = size.saturating_sub(SMALL_COMPONENT_BYTES).div_ceil(1 << 20) as u32;

        Self {
            memory_bytes: self.memory_bytes + self.memory_bytes * 2 * u64::from(extra_mib) / u64::from(MAX_EXTRA_MIB),
            cpu_s: self.cpu_s * (1 + extra_mib),
            wall: self.wall + Duration::from_secs((self.wall * 2 * extra_mib / MAX_EXTRA_MIB).as_secs()),
            ..self
        }
    }
}

/// Refuses a component that an unoptimised compiler would give up on only after many minutes. Data costs it little, so
/// only the code counts.
pub(crate) fn check_build_can_compile(bytes: &[u8]) -> Result<(), CompileError> {
    if !cfg!(debug_assertions) || !is_large(bytes.len()) {
        return Ok(());
    }

    let mut code_bytes = 0;
    // The compiler reports a damaged component.
    for payload in wasmparser::Parser::new(0).parse_all(bytes).map_while(Result::ok) {
        if let wasmparser::Payload::CodeSectionStart { size, .. } = payload {
            code_bytes += size as usize;
        }
    }
    if is_large(code_bytes) { Err(CompileError::Unoptimised { code_bytes }) } else { Ok(()) }
}

/// Why compiling failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum CompileError {
    /// The parser, validator or compiler rejected the component, with this message.
    Refused(String),
    /// The compiler panicked, which is a bug in the compiler.
    Panicked(String),
    /// Compiling needs more memory than this limit.
    Memory { bytes: u64 },
    /// Compiling needs more processor time than this limit.
    Cpu { s: u32 },
    /// Compiling did not finish before the timeout.
    Deadline { wall: Duration },
    /// The machine code exceeds [`ARTEFACT_BYTES`].
    TooBig { bytes: u64 },
    /// This program is a debug build, whose compiler is too slow for this much code.
    Unoptimised { code_bytes: usize },
    /// The process ended without an answer.
    Crashed(String),
    /// A problem of this machine: the process could not start, or its pipes failed.
    Host(String),
}

impl CompileError {
    /// The error as findings of admission.
    pub(crate) fn findings(&self) -> Findings {
        let smaller = "use fewer and smaller functions; the usual cause is generated code";
        let bug = "this is a bug in the compiler: report it with the file, and build the component in another way";
        let (message, hint) = match self {
            // The memory pool fits the largest allowed component, and wasmtime's message names the limit that this one
            // exceeds.
            Self::Refused(why) if why.contains("pooling allocator") => {
                let message = format!("it exceeds a limit for policies: {}", plain::shortened(why, SHOWN_BYTES));
                return Findings::one("resources", message, "use fewer and smaller modules, memories and tables");
            }
            Self::Refused(why) => {
                let message = format!("it does not decode: {}", plain::shortened(why, SHOWN_BYTES));
                let hint = "copy the file again if it is damaged; otherwise build it for wasm32-unknown-unknown";
                return Findings::one("decode", message, hint);
            }
            Self::Panicked(why) => (format!("the compiler panicked: {}", plain::shortened(why, SHOWN_BYTES)), bug),
            Self::Memory { bytes } => {
                (format!("compiling it needs more than {} MiB of memory, which is the limit", bytes >> 20), smaller)
            }
            Self::Cpu { s } => {
                (format!("compiling it needs more than {s} s of processor time, which is the limit"), smaller)
            }
            Self::Deadline { wall } => (
                format!("compiling it timed out after {} s", wall.as_secs_f32()),
                "use fewer and smaller functions, or try again when the machine is less busy",
            ),
            Self::TooBig { bytes } => {
                (format!("its machine code has {bytes} bytes; the limit is {ARTEFACT_BYTES}"), smaller)
            }
            Self::Unoptimised { code_bytes } => (
                format!("this pingward is an unoptimised build, too slow to compile {} MiB of code", code_bytes >> 20),
                "use an optimised one, from `cargo build --release` or `cargo install`",
            ),
            Self::Crashed(how) => (format!("the compiler crashed: {}", plain::shortened(how, SHOWN_BYTES)), bug),
            Self::Host(why) => (
                format!("this machine could not compile it: {}", plain::shortened(why, SHOWN_BYTES)),
                "the component may be valid: check this machine's free memory and processes, then try again",
            ),
        };
        Findings::one("compile", message, hint)
    }
}

/// First bytes of a child's answer, which consists of magic, kind, length, SHA-256 and content.
pub(crate) const ANSWER_MAGIC: [u8; 4] = *b"PWA1";
const ANSWER_HEAD: usize = 4 + 1 + 8 + 32;

/// Kind of a child's answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum AnswerKind {
    /// Machine code.
    Artefact = 0,
    /// Why the component was rejected.
    Refused = 1,
    /// The message of the compiler's panic.
    Panicked = 2,
    /// Why the compiler did not start.
    Host = 3,
}

impl Child {
    /// Compiles in a new process. Returns after the process has ended and was reaped.
    pub(crate) fn compile(&self, bytes: &[u8], reservation: Reservation) -> Result<Vec<u8>, CompileError> {
        let host = |error: io::Error| CompileError::Host(format!("cannot start {}: {error}", self.program.display()));
        let mut command = Command::new(&self.program);
        command.args(&self.arguments).env_clear().current_dir("/");
        command.env(THREADS, self.limits.threads.to_string());
        if reservation == Reservation::Small {
            command.env(SMALL_RESERVATION, "1");
        }
        if !self.limits.has_low_priority {
            command.env(KEEP_PRIORITY, "1");
        }
        // By default, the allocator mimalloc reserves as much address space as the child may have in total.
        command.env("MIMALLOC_ARENA_RESERVE", "32M");
        // With a process group of its own, the child gets no Ctrl-C, and `kill` also ends processes that it started.
        command.process_group(0).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());

        let mut running = ChildProcess(command.spawn().map_err(host)?);
        let pipes = (running.0.stdin.take(), running.0.stdout.take(), running.0.stderr.take());
        let (Some(stdin), Some(stdout), Some(stderr)) = pipes else {
            return Err(CompileError::Host("the compiler process has no pipes".into()));
        };

        let limits = self.limits.for_size(bytes.len());
        thread::scope(|scope| {
            let answered = (|| {
                spawn_thread(scope, move || child::write_request(stdin, &limits, bytes))?;
                let stderr_reader = spawn_thread(scope, move || read_start(stderr))?;
                let (sender, receiver) = mpsc::sync_channel(1);
                spawn_thread(scope, move || sender.send(read_answer(stdout)))?;
                Ok::<_, io::Error>((receiver.recv_timeout(limits.wall), stderr_reader))
            })();

            // The exit status matters only if there was no valid answer. In any case the process must end: otherwise
            // its pipes stay open, and the threads above block forever.
            let has_no_answer = matches!(answered, Ok((Ok(Err(InvalidAnswer::Malformed(_))), _)));
            let status = running.wait_or_kill(if has_no_answer { EXIT_TIMEOUT } else { Duration::ZERO });
            let (answer, stderr_reader) = answered.map_err(|error| CompileError::Host(error.to_string()))?;
            let stderr_text = stderr_reader.join().unwrap_or_default();

            match answer {
                Err(_) => Err(CompileError::Deadline { wall: limits.wall }),
                Ok(Ok((AnswerKind::Artefact, artefact))) => Ok(artefact),
                Ok(Ok((kind, why))) => Err(answer_error(kind, &String::from_utf8_lossy(&why), &limits)),
                Ok(Err(InvalidAnswer::TooBig(bytes))) => Err(CompileError::TooBig { bytes }),
                Ok(Err(InvalidAnswer::Malformed(message))) => Err(crash_error(status, &stderr_text, message, &limits)),
            }
        })
    }
}

fn answer_error(kind: AnswerKind, why: &str, limits: &CompileLimits) -> CompileError {
    // Some allocations of the compiler panic instead of aborting: mappings, and its own collections.
    const OUT_OF_MEMORY: [&str; 2] = ["Cannot allocate memory", "out-of-memory error"];
    match kind {
        AnswerKind::Refused => CompileError::Refused(why.into()),
        AnswerKind::Host => CompileError::Host(why.into()),
        AnswerKind::Artefact | AnswerKind::Panicked => match OUT_OF_MEMORY.iter().any(|text| why.contains(text)) {
            true => CompileError::Memory { bytes: limits.memory_bytes },
            false => CompileError::Panicked(why.into()),
        },
    }
}

/// The error for a child that ended without an answer. A status of `None` means that the parent killed it.
fn crash_error(
    status: io::Result<Option<ExitStatus>>,
    stderr_text: &str,
    problem: &str,
    limits: &CompileLimits,
) -> CompileError {
    let status = match status {
        Ok(Some(status)) => status,
        Ok(None) => return CompileError::Crashed(format!("{problem}, and did not exit")),
        Err(error) => return CompileError::Host(format!("cannot read the compiler's exit status: {error}")),
    };

    let signal = status.signal();
    if signal == Some(Signal::XCPU.as_raw()) {
        return CompileError::Cpu { s: limits.cpu_s };
    }
    // The allocator prints this message before it aborts the process.
    if signal == Some(Signal::ABORT.as_raw()) && stderr_text.contains("memory allocation of ") {
        return CompileError::Memory { bytes: limits.memory_bytes };
    }

    let stderr_text = stderr_text.trim();
    CompileError::Crashed(match stderr_text.is_empty() {
        false => format!("{problem}: {status}: {stderr_text}"),
        true if signal == Some(Signal::KILL.as_raw()) => {
            format!("{problem}: {status}, probably because the system ran out of memory")
        }
        true => format!("{problem}: {status}"),
    })
}

fn spawn_thread<'scope, T: Send + 'scope>(
    scope: &'scope Scope<'scope, '_>,
    work: impl FnOnce() -> T + Send + 'scope,
) -> io::Result<ScopedJoinHandle<'scope, T>> {
    thread::Builder::new().name("policy-compiling".into()).spawn_scoped(scope, work)
}

/// Why the parent cannot use an answer.
enum InvalidAnswer {
    /// The length of its content, in bytes, exceeds [`ARTEFACT_BYTES`].
    TooBig(u64),
    /// The answer is missing, invalid or incomplete, as this text says.
    Malformed(&'static str),
}

fn read_answer(mut from: impl Read) -> Result<(AnswerKind, Vec<u8>), InvalidAnswer> {
    let mut head = [0; ANSWER_HEAD];
    from.read_exact(&mut head).map_err(|_| InvalidAnswer::Malformed("it sent no answer"))?;
    let [m0, m1, m2, m3, kind, l0, l1, l2, l3, l4, l5, l6, l7, digest @ ..] = head;
    let kind = [AnswerKind::Artefact, AnswerKind::Refused, AnswerKind::Panicked, AnswerKind::Host]
        .into_iter()
        .find(|known| *known as u8 == kind);
    let Some(kind) = kind.filter(|_| [m0, m1, m2, m3] == ANSWER_MAGIC) else {
        return Err(InvalidAnswer::Malformed("it sent an invalid answer"));
    };

    let length = u64::from_le_bytes([l0, l1, l2, l3, l4, l5, l6, l7]);
    if length > ARTEFACT_BYTES as u64 {
        return Err(InvalidAnswer::TooBig(length));
    }

    let mut bytes = Vec::new();
    let read = from.take(length).read_to_end(&mut bytes);
    if read.is_err() || bytes.len() as u64 != length || Digest::of(&bytes).0 != digest {
        return Err(InvalidAnswer::Malformed("it sent an incomplete answer"));
    }
    Ok((kind, bytes))
}

/// The first [`STDERR_BYTES`] of the output. Reads and discards the rest, so that the writer does not block.
fn read_start(from: impl Read) -> String {
    let mut from = from;
    let mut start = Vec::new();
    let _best_effort = from.by_ref().take(STDERR_BYTES).read_to_end(&mut start);
    let _best_effort = io::copy(&mut from, &mut io::sink());
    String::from_utf8_lossy(&start).into_owned()
}

/// A child process that is killed and reaped when dropped.
struct ChildProcess(std::process::Child);

impl ChildProcess {
    /// Waits up to `timeout` for the process to exit, then kills it. `None` if it was killed.
    fn wait_or_kill(&mut self, timeout: Duration) -> io::Result<Option<ExitStatus>> {
        let start = Instant::now();
        while start.elapsed() < timeout {
            if let Some(status) = self.0.try_wait()? {
                return Ok(Some(status));
            }
            thread::sleep(POLL_INTERVAL);
        }

        self.kill();
        self.0.wait().map(|_| None)
    }

    fn kill(&mut self) {
        let pid = i32::try_from(self.0.id()).ok().and_then(Pid::from_raw);
        // `try_wait` reaps a process that has exited. Its id may then belong to another process, so don't signal it.
        if let (Some(pid), Ok(None)) = (pid, self.0.try_wait()) {
            let _already_exited = kill_process_group(pid, Signal::KILL);
        }
        let _already_exited = self.0.kill();
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        self.kill();
        let _best_effort = self.0.wait();
    }
}

pub(crate) fn write_answer(mut to: impl Write, kind: AnswerKind, bytes: &[u8]) -> io::Result<()> {
    to.write_all(&ANSWER_MAGIC)?;
    to.write_all(&[kind as u8])?;
    to.write_all(&(bytes.len() as u64).to_le_bytes())?;
    to.write_all(&Digest::of(bytes).0)?;
    to.write_all(bytes)?;
    to.flush()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode_answer(kind: AnswerKind, bytes: &[u8]) -> Vec<u8> {
        let mut all = Vec::new();
        write_answer(&mut all, kind, bytes).unwrap();
        all
    }

    #[test]
    fn changed_or_incomplete_answer_is_rejected() {
        let whole = encode_answer(AnswerKind::Refused, b"no such thing");
        let read = read_answer(whole.as_slice()).ok().unwrap();
        assert_eq!(read, (AnswerKind::Refused, b"no such thing".to_vec()));

        for end in 0..whole.len() {
            assert!(matches!(read_answer(&whole[..end]), Err(InvalidAnswer::Malformed(_))), "{end}");
        }

        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 0x10;
            // The digest does not cover the kind, at byte 4.
            assert!(at == 4 || read_answer(flipped.as_slice()).is_err(), "{at}");
        }

        let mut long = encode_answer(AnswerKind::Artefact, b"x");
        long[5..13].copy_from_slice(&(ARTEFACT_BYTES as u64 + 1).to_le_bytes());
        assert!(matches!(read_answer(long.as_slice()), Err(InvalidAnswer::TooBig(_))));
    }

    #[test]
    fn every_compile_error_has_a_message_and_a_hint() {
        let limits = CompileLimits { cpu_s: 20, ..CompileLimits::default() };
        let ended = |raw: i32, stderr_text: &str| {
            crash_error(Ok(Some(ExitStatus::from_raw(raw))), stderr_text, "it sent no answer", &limits)
        };

        for (error, check, expected) in [
            (ended(Signal::XCPU.as_raw(), ""), "compile", "more than 20 s of processor time"),
            (
                ended(Signal::ABORT.as_raw(), "memory allocation of 4096 bytes failed"),
                "compile",
                "more than 1024 MiB of memory",
            ),
            (ended(Signal::ABORT.as_raw(), "has overflowed its stack"), "compile", "overflowed its stack"),
            (ended(Signal::KILL.as_raw(), ""), "compile", "ran out of memory"),
            (ended(3 << 8, ""), "compile", "it sent no answer: exit status: 3"),
            (CompileError::Deadline { wall: limits.wall }, "compile", "timed out after 300 s"),
            (CompileError::TooBig { bytes: 300_000_000 }, "compile", "300000000 bytes; the limit is 268435456"),
            (
                CompileError::Panicked("index out of bounds".into()),
                "compile",
                "the compiler panicked: index out of bounds",
            ),
            (CompileError::Host("out of processes".into()), "compile", "the component may be valid"),
            (CompileError::Refused("bad magic".into()), "decode", "it does not decode: bad magic"),
            (CompileError::Refused("pooling allocator: 70".into()), "resources", "it exceeds a limit for policies"),
        ] {
            let findings = error.findings();
            assert_eq!(findings.0.len(), 1);
            assert_eq!(findings.0[0].check, check, "{findings}");
            assert!(
                findings.to_string().contains(expected) && !findings.0[0].hint.is_empty(),
                "{findings}\nlacks: {expected}"
            );
            assert!(crate::CHECKS.contains(&check));
        }

        for why in ["mmap: Cannot allocate memory (os error 12)", "unhandled out-of-memory error: out of memory"] {
            assert_eq!(answer_error(AnswerKind::Panicked, why, &limits), CompileError::Memory { bytes: 1 << 30 });
        }
    }

    #[test]
    fn the_limits_grow_with_the_size() {
        let small = CompileLimits { cpu_s: 20, ..CompileLimits::default() };
        assert_eq!(small.for_size(SMALL_COMPONENT_BYTES), small);

        let largest = small.for_size(COMPONENT_BYTES);
        assert_eq!((largest.memory_bytes, largest.cpu_s, largest.wall.as_secs()), (3 << 30, 580, 3 * COMPILE_S));
    }

    #[test]
    fn an_unoptimised_build_refuses_much_code_but_not_much_data() {
        // Each section has 5 MiB, and declares that size in LEB128.
        let module = |id: u8| [&b"\0asm\x01\0\0\0"[..], &[id, 0x80, 0x80, 0xc0, 0x02], &vec![0; 5 << 20]].concat();
        let code = module(10);
        let data = module(11);

        assert_eq!(check_build_can_compile(&data), Ok(()));
        assert_eq!(check_build_can_compile(&code).is_err(), cfg!(debug_assertions));
    }
}
