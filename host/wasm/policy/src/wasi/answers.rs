//! The functions of WASI 0.2 that return. Each answer depends only on the evaluation's input and the guest's earlier calls.
//!
//! Invariant: decisions depend on these answers and on their fuel, so a change of either needs a new feature.
#![allow(clippy::disallowed_macros, reason = "the code that wasmtime derives has debug assertions")]

use kernel::Digest;
use kernel::model::policies::{Slot, WasiAnswers};
use wasmtime::component::{ComponentNamedList, ComponentType, Lift, LinkerInstance, Lower, Resource};
use wasmtime::{StoreContextMut, Trap, WasmBacktrace};

use super::clock::{self, Clock};
use super::output::{Output, Stream};
use super::{FORBIDDEN_WITH_CLOCK, WALL_CLOCK, fault_text};
use crate::sandbox::Guest;

/// Fuel for each call. The host's work costs fuel, so that an endless loop of calls ends alike on every machine.
const CALL_FUEL: u64 = 500;
/// Fuel for each printed or random byte.
const BYTE_FUEL: u64 = 20;
/// Fuel for a look at the guest's stack.
const BACKTRACE_FUEL: u64 = 100_000;
/// Maximum number of random bytes in one answer.
const RANDOM_BYTES: u64 = 1 << 20;
/// Size of the pieces in which a guest is asked to print.
const WRITE_BYTES: u64 = 4_096;

/// A resource of any type. The guest's own types decide which functions it can pass the resource to.
type Handle = Resource<()>;
type Context<'a> = StoreContextMut<'a, Guest>;

const STDIN: u32 = 0;
const STDOUT: u32 = 1;
const STDERR: u32 = 2;
/// A pollable that is always ready. Higher numbers are timers.
const READY: u32 = 3;

/// What WASI remembers during one evaluation.
pub(crate) struct WasiState {
    pub(crate) output: Output,
    /// What the wall clock shows throughout the call, ms since 1970. It stays 0 in `describe`, which has no time.
    pub(crate) time_ms: u64,
    clock: Clock,
    /// Without a seed, every call gets the same random bytes.
    seed: Option<Digest>,
    random_blocks: u64,
}

impl WasiState {
    pub(crate) fn new(log_bytes: u64) -> Self {
        Self { output: Output::new(log_bytes), time_ms: 0, clock: Clock::new(READY), seed: None, random_blocks: 0 }
    }

    /// The slot keeps the draws of the two policies of a round independent.
    pub(crate) fn seed_random(&mut self, slot: Slot, round_seed: &Digest) {
        self.seed = Some(Digest::of(&[slot.name().as_bytes(), &round_seed.0].concat()));
    }

    /// The blocks differ from each other, because a guest may draw until it gets a suitable number.
    fn random_block(&mut self) -> [u8; 32] {
        self.random_blocks += 1;
        let seed = self.seed.as_ref().map_or(&[][..], |seed| &seed.0);
        Digest::of(&[seed, &self.random_blocks.to_le_bytes()].concat()).0
    }

    fn random_number(&mut self) -> u64 {
        u64::from_le_bytes(*self.random_block().first_chunk().expect("a block has 32 bytes"))
    }
}

/// The guest has called `exit`, as Go does after a panic.
#[derive(Debug, thiserror::Error)]
#[error("it called `exit` instead of returning")]
pub(crate) struct Exit;

#[derive(ComponentType, Lower)]
#[component(variant)]
#[allow(dead_code, reason = "printing never fails, but its result needs this type")]
enum StreamError {
    #[component(name = "last-operation-failed")]
    LastOperationFailed(Handle),
    #[component(name = "closed")]
    Closed,
}

#[derive(ComponentType, Lower)]
#[component(record)]
struct Datetime {
    seconds: u64,
    nanoseconds: u32,
}

impl Datetime {
    const fn of_ms(ms: u64) -> Self {
        Self { seconds: ms / 1_000, nanoseconds: (ms % 1_000) as u32 * 1_000_000 }
    }
}

/// Defines a function if it has an answer, and returns whether it has one.
pub(super) fn link(
    linked: &mut LinkerInstance<'_, Guest>,
    interface: &str,
    name: &str,
    given: WasiAnswers,
) -> wasmtime::Result<bool> {
    let Some((unversioned, _)) = interface.split_once("@0.2.") else { return Ok(false) };
    let function = Function { linked, name };

    match (unversioned, name) {
        ("wasi:cli/environment", "get-environment") => function.returns(|_| Vec::<(String, String)>::new()),
        ("wasi:cli/environment", "get-arguments") => function.returns(|_| Vec::<String>::new()),
        ("wasi:cli/environment", "initial-cwd") => function.returns(|_| None::<String>),
        ("wasi:filesystem/preopens", "get-directories") => function.returns(|_| Vec::<(Handle, String)>::new()),
        ("wasi:cli/exit", "exit") => function.runs(|_, _: (Result<(), ()>,)| Err::<(), _>(Exit.into())),

        ("wasi:cli/stdin", "get-stdin") => function.returns(|_| Handle::new_own(STDIN)),
        ("wasi:cli/stdout", "get-stdout") => function.returns(|_| Handle::new_own(STDOUT)),
        ("wasi:cli/stderr", "get-stderr") => function.returns(|_| Handle::new_own(STDERR)),
        ("wasi:cli/terminal-stdin", "get-terminal-stdin")
        | ("wasi:cli/terminal-stdout", "get-terminal-stdout")
        | ("wasi:cli/terminal-stderr", "get-terminal-stderr") => function.returns(|_| None::<Handle>),
        ("wasi:io/streams", "[method]output-stream.check-write") => {
            function.runs(|_, _: (Handle,)| Ok((Ok::<_, StreamError>(WRITE_BYTES),)))
        }
        ("wasi:io/streams", "[method]output-stream.write" | "[method]output-stream.blocking-write-and-flush") => {
            function.runs(write)
        }
        ("wasi:io/streams", "[method]output-stream.flush" | "[method]output-stream.blocking-flush") => {
            function.runs(|_, _: (Handle,)| Ok((Ok::<_, StreamError>(()),)))
        }
        ("wasi:io/streams", "[method]output-stream.subscribe") => {
            function.runs(|_, _: (Handle,)| Ok((Handle::new_own(READY),)))
        }

        ("wasi:random/random", "get-random-bytes") | ("wasi:random/insecure", "get-insecure-random-bytes") => {
            function.runs(random_bytes)
        }
        ("wasi:random/random", "get-random-u64") | ("wasi:random/insecure", "get-insecure-random-u64") => {
            function.returns(WasiState::random_number)
        }
        ("wasi:random/insecure-seed", "insecure-seed") => {
            function.returns(|wasi| (wasi.random_number(), wasi.random_number()))
        }

        ("wasi:clocks/monotonic-clock", "now") => function.returns(|wasi| wasi.clock.read()),
        ("wasi:clocks/monotonic-clock", "resolution") => function.returns(|_| clock::STEP_NS),
        ("wasi:clocks/monotonic-clock", "subscribe-instant") => {
            function.runs(|guest, (at_ns,): (u64,)| Ok((Handle::new_own(clock_of(guest).timer_at(at_ns)?),)))
        }
        ("wasi:clocks/monotonic-clock", "subscribe-duration") => {
            function.runs(|guest, (wait_ns,): (u64,)| Ok((Handle::new_own(clock_of(guest).timer_after(wait_ns)?),)))
        }
        ("wasi:io/poll", "[method]pollable.ready") => {
            function.runs(|guest, (pollable,): (Handle,)| Ok((clock_of(guest).is_ready(pollable.rep()),)))
        }
        ("wasi:io/poll", "[method]pollable.block") => {
            function.runs(|guest, (pollable,): (Handle,)| clock_of(guest).wait(&[pollable.rep()]).map(drop))
        }
        ("wasi:io/poll", "poll") => function.runs(poll),

        (WALL_CLOCK, "now") if given.has_clock() => function.returns(|wasi| Datetime::of_ms(wasi.time_ms)),
        (WALL_CLOCK, "resolution") if given.has_clock() => function.returns(|_| Datetime::of_ms(1)),
        (WALL_CLOCK, "now") => {
            let fault = fault_text(interface, name, FORBIDDEN_WITH_CLOCK);
            function.runs(move |guest, ()| earlier_wall_clock(guest, &fault))
        }

        _ => return Ok(false),
    }?;
    Ok(true)
}

/// An imported function that is yet to be defined.
struct Function<'a, 'linker> {
    linked: &'a mut LinkerInstance<'linker, Guest>,
    name: &'a str,
}

impl Function<'_, '_> {
    fn runs<P, R>(
        self,
        answer: impl Fn(&mut Context<'_>, P) -> wasmtime::Result<R> + Send + Sync + 'static,
    ) -> wasmtime::Result<()>
    where
        P: ComponentNamedList + Lift + 'static,
        R: ComponentNamedList + Lower + 'static,
    {
        self.linked.func_wrap(self.name, move |mut guest: Context<'_>, parameters: P| {
            charge(&mut guest, CALL_FUEL)?;
            answer(&mut guest, parameters)
        })
    }

    /// Defines a function that has no parameters and cannot fail.
    fn returns<R: Lower + 'static>(self, answer: fn(&mut WasiState) -> R) -> wasmtime::Result<()> {
        self.runs(move |guest, ()| Ok((answer(&mut guest.data_mut().wasi),)))
    }
}

fn charge(guest: &mut Context<'_>, fuel: u64) -> wasmtime::Result<()> {
    let remaining = guest.get_fuel()?;
    guest.set_fuel(remaining.saturating_sub(fuel))?;
    if fuel > remaining { Err(Trap::OutOfFuel.into()) } else { Ok(()) }
}

fn clock_of<'a>(guest: &'a mut Context<'_>) -> &'a mut Clock {
    &mut guest.data_mut().wasi.clock
}

pub(super) fn drop_handle(mut guest: Context<'_>, handle: u32) -> wasmtime::Result<()> {
    clock_of(&mut guest).remove_timer(handle);
    Ok(())
}

fn write(guest: &mut Context<'_>, (stream, bytes): (Handle, Vec<u8>)) -> wasmtime::Result<(Result<(), StreamError>,)> {
    charge(guest, BYTE_FUEL * bytes.len() as u64)?;

    let stream = if stream.rep() == STDERR { Stream::Stderr } else { Stream::Stdout };
    guest.data_mut().print(stream, &bytes);
    Ok((Ok(()),))
}

fn random_bytes(guest: &mut Context<'_>, (count,): (u64,)) -> wasmtime::Result<(Vec<u8>,)> {
    if count > RANDOM_BYTES {
        wasmtime::bail!("it requested {count} random bytes at once; the limit is {RANDOM_BYTES}");
    }
    charge(guest, BYTE_FUEL * count)?;

    let wasi = &mut guest.data_mut().wasi;
    Ok((std::iter::repeat_with(|| wasi.random_block()).flatten().take(count as usize).collect(),))
}

fn poll(guest: &mut Context<'_>, (pollables,): (Vec<Handle>,)) -> wasmtime::Result<(Vec<u32>,)> {
    charge(guest, CALL_FUEL * pollables.len() as u64)?;

    let pollables: Vec<u32> = pollables.iter().map(Handle::rep).collect();
    Ok((clock_of(guest).wait(&pollables)?,))
}

/// With [`WasiAnswers::Runtime`], the wall clock is a fault. But Go's garbage collector reads it for its statistics, and a
/// policy would fail as soon as its heap reaches 4 MiB. The names of functions are part of the component, so every machine
/// recognises the same calls.
fn earlier_wall_clock(guest: &mut Context<'_>, fault: &str) -> wasmtime::Result<(Datetime,)> {
    let stack = WasmBacktrace::capture(&*guest);
    if !stack.frames().iter().any(|frame| frame.func_name() == Some("runtime.gcMarkTermination")) {
        wasmtime::bail!("{fault}");
    }

    charge(guest, BACKTRACE_FUEL)?;
    Ok((Datetime { seconds: 0, nanoseconds: 0 },))
}
