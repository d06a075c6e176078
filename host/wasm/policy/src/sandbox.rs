//! Runs one evaluation within its limits.
//!
//! Fuel is the main limit, because it is deterministic: the same call uses the same fuel on every machine. A timeout
//! (wasmtime's epochs) covers work that fuel does not count. Memory, tables, instances, stack, output and log lines
//! have limits of their own. A call that exceeds a limit ends with a fault of the matching kind.
//!
//! The evaluating thread needs [`STACK_BYTES`] of free stack in addition to what the host uses.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::thread;
use std::time::Duration;

use kernel::base::plain;
use kernel::model::policies::{Evaluation, Fault, FaultKind, LogLine, PolicyLimits};
use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};
use wasmtime::{ResourceLimiter, Store, Trap, WasmBacktrace};

use crate::compile::child::panic_message;
use crate::contract;
use crate::engine::Engine;
use crate::wasi::{Exit, Stream, WasiState};

/// Stack size of a guest. Legitimate policies need less; runaway recursion stops here.
pub const STACK_BYTES: usize = 512 << 10;
/// Maximum number of elements in all tables of one evaluation. Legitimate guests have a few hundred.
pub(crate) const TABLE_ELEMENTS: u64 = 10_000;
/// Maximum number of memories of one evaluation. A component with several modules has one for each.
pub(crate) const MEMORIES: usize = 4;
/// Maximum number of tables of one evaluation.
pub(crate) const TABLES: usize = 16;
/// Maximum number of core instances of one evaluation. Python needs at least 33.
pub(crate) const INSTANCES: usize = 64;
/// Maximum number of resources, such as streams and timers, that one evaluation holds at a time.
const HANDLES: usize = 100_000;
/// Maximum number of simultaneous evaluations; further ones wait. The memory pool has capacity for this number.
pub(crate) const EVALUATIONS: usize = 4;
/// Guest memory that stays mapped between evaluations, for each memory up to the size that was used. Clearing mapped
/// pages is faster than mapping new ones: with 1,000,000 members, 19 ns per member instead of 31 ns with only 16 MiB
/// mapped. In return, a policy that uses its whole limit occupies that much of the node's memory permanently.
pub(crate) const RESIDENT_BYTES: usize = 128 << 20;
/// Interval of the epoch timer, and so the resolution of a call's timeout.
const TICK: Duration = Duration::from_millis(5);
/// Bytes that count for each log line in addition to its text, so that empty lines are limited too.
pub(crate) const LINE_BYTES: u64 = 16;
/// Maximum number of functions that a trap's message names.
pub(crate) const FRAMES: usize = 3;

impl Engine {
    /// Runs `guest` in a store of its own. All limits are set before guest code runs.
    ///
    /// If the host panics, only this evaluation fails: its store is discarded, and no other evaluation shares it. The
    /// fault has the kind [`FaultKind::NotPrepared`], because a bug of the engine must not count against the policy.
    /// Its message contains the panic.
    pub(crate) fn run<T>(
        &self,
        limits: &PolicyLimits,
        guest: impl FnOnce(&mut Store<Guest>) -> wasmtime::Result<Result<T, String>>,
    ) -> Evaluation<T> {
        // Acquired before the store exists, so that it is released after the store is dropped: the next evaluation
        // needs the store's place in the pool.
        let _permit = self.gate().acquire();
        catch_unwind(AssertUnwindSafe(|| self.run_in_store(limits, guest))).unwrap_or_else(|panic| {
            let text = plain::shortened(&panic_message(&*panic), Fault::MESSAGE_BYTES);
            let message = format!("the host panicked during the call: {text}");
            Evaluation { result: Err(Fault::new(FaultKind::NotPrepared, &message)), fuel: 0, log: Vec::new() }
        })
    }

    fn run_in_store<T>(
        &self,
        limits: &PolicyLimits,
        guest: impl FnOnce(&mut Store<Guest>) -> wasmtime::Result<Result<T, String>>,
    ) -> Evaluation<T> {
        let mut store = Store::new(self.wasmtime(), Guest::new(limits));
        store.limiter(|guest| &mut guest.limiter);
        store.set_hostcall_fuel(usize::try_from(limits.output_bytes).unwrap_or(usize::MAX));
        store.set_max_component_handles(HANDLES);
        let ticks = limits.deadline_ms.div_ceil(TICK.as_millis() as u64);
        store.set_epoch_deadline(ticks.saturating_add(1));
        store.set_fuel(limits.fuel).expect("every engine meters fuel");

        let outcome = guest(&mut store);
        let fuel = limits.fuel.saturating_sub(store.get_fuel().expect("every engine meters fuel"));
        let mut guest = store.into_data();
        guest.wasi.output.finish(&mut guest.log.lines);

        let result = match outcome {
            Ok(Ok(decision)) => Ok(decision),
            Ok(Err(refusal)) => Err(Fault::new(FaultKind::Refused, &shorten_stack(&refusal))),
            Err(error) => Err(guest.fault(&error, limits)),
        };
        Evaluation { result, fuel, log: guest.log.lines }
    }
}

/// Limits the number of simultaneous evaluations, and runs the epoch timer while there are any.
#[derive(Default)]
pub(crate) struct EvaluationGate {
    state: Mutex<GateState>,
    changed: Condvar,
}

#[derive(Default)]
struct GateState {
    evaluations: usize,
    stopped: bool,
}

struct EvaluationPermit<'a>(&'a EvaluationGate);

impl EvaluationGate {
    fn lock(&self) -> MutexGuard<'_, GateState> {
        self.state.lock()
    }

    fn acquire(&self) -> EvaluationPermit<'_> {
        let full = |state: &mut GateState| state.evaluations >= EVALUATIONS;
        let mut running = self.lock();
        self.changed.wait_while(&mut running, full);
        running.evaluations += 1;
        self.changed.notify_all();
        EvaluationPermit(self)
    }

    pub(crate) fn stop(&self) {
        self.lock().stopped = true;
        self.changed.notify_all();
    }

    /// Advances the engine's epoch every [`TICK`] while evaluations run. Returns after [`Self::stop`].
    pub(crate) fn tick(&self, engine: &wasmtime::Engine) {
        loop {
            let idle = |state: &mut GateState| state.evaluations == 0 && !state.stopped;
            let mut running = self.lock();
            self.changed.wait_while(&mut running, idle);
            if running.stopped {
                return;
            }
            drop(running);

            thread::sleep(TICK);
            engine.increment_epoch();
        }
    }
}

impl Drop for EvaluationPermit<'_> {
    fn drop(&mut self) {
        self.0.lock().evaluations -= 1;
        self.0.changed.notify_all();
    }
}

/// The host's state for one evaluation.
pub(crate) struct Guest {
    limiter: Limiter,
    log: Log,
    pub(crate) wasi: WasiState,
}

impl Guest {
    fn new(limits: &PolicyLimits) -> Self {
        Self {
            limiter: Limiter {
                memory_max: limits.memory_bytes,
                memory: 0,
                table_elements: 0,
                limit_error: None,
                host_error: None,
            },
            log: Log { lines: Vec::new(), remaining_bytes: limits.log_bytes, is_full: false, last_error: None },
            wasi: WasiState::new(limits.log_bytes),
        }
    }

    /// Handles a guest's call of `log.write`. The error stops the guest after it exceeds its limit.
    pub(crate) fn write(&mut self, level: u8, message: &str) -> wasmtime::Result<()> {
        let level = level.min(4);
        if level == 4 {
            self.log.last_error = Some(plain::shortened(message, Fault::MESSAGE_BYTES));
        }

        let cost = (message.len() as u64).saturating_add(LINE_BYTES);
        let Some(left) = self.log.remaining_bytes.checked_sub(cost) else {
            self.log.is_full = true;
            return Err(wasmtime::Error::msg("it wrote too much to `log`"));
        };

        self.log.remaining_bytes = left;
        self.log.lines.push(LogLine { level, message: plain::line(message).into_owned() });
        Ok(())
    }

    pub(crate) fn print(&mut self, stream: Stream, bytes: &[u8]) {
        self.wasi.output.write(stream, bytes, &mut self.log.lines);
    }

    fn fault(&self, error: &wasmtime::Error, limits: &PolicyLimits) -> Fault {
        let (kind, mut text) = self.cause(error, limits);

        if let Some(panic) = self.wasi.output.panic() {
            let stopped_itself = error.is::<Exit>() || error.downcast_ref() == Some(&Trap::UnreachableCodeReached);
            // A runtime can also reach a limit while it reports a panic.
            let text = if stopped_itself { panic } else { format!("{text}; before that, it printed: {panic}") };
            return Fault::new(kind, &text);
        }

        if let Some(last_error) = self.log.last_error.as_ref().filter(|_| kind == FaultKind::Log) {
            text.push_str("; its last error message: ");
            text.push_str(last_error);
        }
        let functions = frames(error);
        if !functions.is_empty() {
            text.push_str(" (in ");
            text.push_str(&functions);
            text.push(')');
        }
        Fault::new(kind, &text)
    }

    fn cause(&self, error: &wasmtime::Error, limits: &PolicyLimits) -> (FaultKind, String) {
        if let Some(host_error) = &self.limiter.host_error {
            return (FaultKind::NotPrepared, host_error.clone());
        }
        if let Some(limit_error) = &self.limiter.limit_error {
            return (FaultKind::Memory, limit_error.clone());
        }
        if self.log.is_full {
            return (FaultKind::Log, format!("it wrote more than {} bytes to `log`", limits.log_bytes));
        }
        if error.downcast_ref::<wasmtime::PoolConcurrencyLimitError>().is_some() {
            return (FaultKind::NotPrepared, "the host has no capacity for another evaluation".into());
        }

        match error.downcast_ref::<Trap>() {
            Some(Trap::OutOfFuel) => (
                FaultKind::Fuel,
                format!("it used up its {} units of fuel: an endless loop, or too much work", limits.fuel),
            ),
            Some(Trap::HostcallFuelExhausted) => {
                (FaultKind::Output, format!("it passed more than {} bytes of data to the host", limits.output_bytes))
            }
            Some(Trap::Interrupt) => {
                (FaultKind::Deadline, format!("it took longer than {} ms of wall clock", limits.deadline_ms))
            }
            Some(Trap::StackOverflow) => {
                (FaultKind::Stack, format!("it recursed deeper than {} KiB of stack", STACK_BYTES >> 10))
            }
            Some(Trap::UnreachableCodeReached) => {
                let no_reason = "it stopped itself (`unreachable`) and logged no reason";
                (FaultKind::Trap, self.stop_message(no_reason))
            }
            // Compilers keep large local variables on a stack of their own, in the guest's memory.
            Some(Trap::MemoryOutOfBounds) => (
                FaultKind::Trap,
                "out of bounds memory access: a wrong pointer, or too many local variables for its stack".into(),
            ),
            Some(Trap::CannotLeaveComponent) => (
                FaultKind::Trap,
                "it called an import while it allocated its inputs or freed its result. Go's garbage collector does \
                 that: call `debug.SetGCPercent(-1)` in `init`"
                    .into(),
            ),
            Some(trap) => (FaultKind::Trap, trap.to_string().trim_start_matches("wasm trap: ").to_string()),
            None if error.is::<Exit>() => (FaultKind::Trap, self.stop_message(&Exit.to_string())),
            None => classify_by_text(error),
        }
    }

    /// The best explanation of why a guest has stopped itself without the report of a panic.
    fn stop_message(&self, how: &str) -> String {
        match (&self.log.last_error, self.wasi.output.last_error()) {
            (Some(logged), _) => logged.clone(),
            (None, Some(printed)) => format!("{how}; before that, it printed: {printed}"),
            (None, None) => how.into(),
        }
    }
}

/// Classifies errors that wasmtime distinguishes only by their text.
fn classify_by_text(error: &wasmtime::Error) -> (FaultKind, String) {
    let text = error.root_cause().to_string();
    if text.contains("resource limit exceeded") {
        return (FaultKind::Memory, format!("it has more memories, tables or instances than allowed: {text}"));
    }
    if text.ends_with(&format!("(os error {})", Errno::NOMEM.raw_os_error())) {
        return (FaultKind::NotPrepared, allocation_failure(error));
    }
    (FaultKind::Trap, text)
}

/// Describes memory that the system refused although the guest was within its limits.
fn allocation_failure(error: &wasmtime::Error) -> String {
    let limit = getrlimit(Resource::As).current.map_or_else(String::new, |bytes| {
        format!(" within its limit of {} MiB of address space (`ulimit -v`, LimitAS=)", bytes >> 20)
    });
    format!("the host could not allocate memory for it{limit}: {}", error.root_cause())
}

/// The functions in which the error occurred, innermost first, without panic handling.
fn frames(error: &wasmtime::Error) -> String {
    let Some(backtrace) = error.downcast_ref::<WasmBacktrace>() else { return String::new() };
    let names = backtrace.frames().iter().filter_map(|frame| frame.func_name());
    let names = names.map(|name| format!("{:#}", rustc_demangle::demangle(name)));

    let runtime_prefixes = ["core::", "std::", "alloc::", "<core::", "<std::", "<alloc::", "rust_", "_"];
    let wasi_prefixes = [
        "wasi_snapshot_preview1::",
        "adapt-wasi",
        "indirect-wasi",
        "clock_time_get",
        "runtime.",
        "time.",
        "wasm_pc_f_loop",
    ];
    // Wrapper functions from the export macros and the canonical ABI.
    let is_wrapper = |name: &str| contract::is_named_in(name) || name.contains("::_::Component");

    let names: Vec<String> = names
        .filter(|name| !runtime_prefixes.iter().chain(&wasi_prefixes).any(|prefix| name.starts_with(prefix)))
        .filter(|name| !is_wrapper(name))
        .take(FRAMES)
        .map(|name| plain::shortened(&name, 120))
        .collect();
    names.join(" ← ")
}

/// The SDK for JavaScript returns an exception with its stack. Only the frames in the author's own files are kept, in
/// the form of [`frames`].
fn shorten_stack(refusal: &str) -> String {
    let Some((message, stack)) = refusal.split_once("\n    at ") else { return refusal.into() };
    let own = stack.split("\n    at ").filter_map(|frame| frame.trim_end().strip_suffix(')')?.split_once(" (/"));
    let own = own.filter(|(_, place)| !place.starts_with("pingward/")).take(FRAMES);
    let own: Vec<String> = own.map(|(function, place)| format!("{function} at {place}")).collect();
    if own.is_empty() { message.into() } else { format!("{message} (in {})", own.join(" ← ")) }
}

/// Counts and limits the total size of a guest's memories and tables.
struct Limiter {
    memory_max: u64,
    memory: u64,
    table_elements: u64,
    /// Message about the limit that the guest exceeded.
    limit_error: Option<String>,
    /// Message if the host failed to allocate memory within the limit.
    host_error: Option<String>,
}

impl ResourceLimiter for Limiter {
    fn memory_growing(&mut self, current: usize, desired: usize, maximum: Option<usize>) -> wasmtime::Result<bool> {
        if maximum.is_some_and(|maximum| desired > maximum) {
            return Ok(false);
        }

        let total = self.memory.saturating_add((desired.saturating_sub(current)) as u64);
        if total > self.memory_max {
            let text = format!("it requested {total} bytes of memory; the limit is {}", self.memory_max);
            self.limit_error = Some(text.clone());
            // Trap instead of returning -1: a guest could handle that and continue, and its result would depend on the
            // limit.
            return Err(wasmtime::Error::msg(text));
        }

        self.memory = total;
        Ok(true)
    }

    fn memory_grow_failed(&mut self, error: wasmtime::Error) -> wasmtime::Result<()> {
        self.host_error = Some(allocation_failure(&error));
        Err(error)
    }

    fn table_growing(&mut self, current: usize, desired: usize, maximum: Option<usize>) -> wasmtime::Result<bool> {
        let total = self.table_elements.saturating_add((desired.saturating_sub(current)) as u64);
        if total > TABLE_ELEMENTS {
            let text = format!("it requested {total} table elements; the limit is {TABLE_ELEMENTS}");
            self.limit_error = Some(text.clone());
            return Err(wasmtime::Error::msg(text));
        }
        if maximum.is_some_and(|maximum| desired > maximum) {
            return Ok(false);
        }

        self.table_elements = total;
        Ok(true)
    }

    fn instances(&self) -> usize {
        INSTANCES
    }

    fn tables(&self) -> usize {
        TABLES
    }

    fn memories(&self) -> usize {
        MEMORIES
    }
}

struct Log {
    lines: Vec<LogLine>,
    remaining_bytes: u64,
    is_full: bool,
    /// The last line of level 4 (error). After a panic, it contains the panic's message.
    last_error: Option<String>,
}

#[cfg(test)]
mod tests {
    use kernel::Settings;
    use kernel::model::policies::LimitSettings;

    use super::*;

    #[test]
    fn host_panic_is_not_a_fault_of_the_policy() {
        let engine = Engine::new().unwrap();
        let limits: LimitSettings = Settings::default().policy_limits();
        let limits = limits.scaled(0, 0, 0);

        // One more than the limit, to check that an evaluation releases its permit after a panic.
        for _ in 0..=EVALUATIONS {
            let run = engine.run::<()>(&limits, |_| panic!("planted"));
            let fault = run.result.unwrap_err();
            assert_eq!(fault.kind, FaultKind::NotPrepared);
            assert!(!fault.kind.is_deterministic() && fault.message.contains("planted"), "{fault}");
        }
        assert!(engine.run(&limits, |_| Ok(Ok(()))).result.is_ok());
    }

    #[test]
    fn a_javascript_stack_is_cut_to_the_authors_frames() {
        let frames =
            ["<input>:1:1", "parse (native)", "judgeReply (/rule.js:32:42)", "told (/pingward/serve.js:191:12)"];
        let refusal = format!("SyntaxError: x\n    at {}", frames.join("\n    at "));
        assert_eq!(shorten_stack(&refusal), "SyntaxError: x (in judgeReply at rule.js:32:42)");
        assert_eq!(shorten_stack("look at (/this)"), "look at (/this)");
    }
}
