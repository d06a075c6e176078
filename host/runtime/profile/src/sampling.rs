//! Starts and ends recordings on Linux.

mod code;
mod cpu;
pub(crate) mod heap;
#[cfg(test)]
mod tests;
mod unwind;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use crate::{Kind, Measure, Profile, StartError};
use code::LoadedCode;
use unwind::Unwinder;

/// Whether this system can record profiles.
pub const IS_SUPPORTED: bool = true;

/// Timers and the allocator belong to the whole process, so there is only one recording at a time.
static IS_RECORDING: AtomicBool = AtomicBool::new(false);

/// Stacks as code addresses, the innermost first, with their values. The empty stack has the values of all samples that
/// were over a limit.
type Samples = Vec<(Vec<u64>, Vec<u64>)>;

/// A running recording. Dropping it stops the sampling.
#[derive(Debug)]
pub struct Recording {
    kind: Kind,
    code: LoadedCode,
    started: Instant,
}

impl Recording {
    /// Starts to sample. This reads parts of the program's file, so it blocks for some milliseconds.
    pub fn start(kind: Kind) -> Result<Self, StartError> {
        let code = LoadedCode::of_this_process()?;
        if IS_RECORDING.swap(true, Ordering::Acquire) {
            return Err(StartError::Busy);
        }

        let recording = Self { kind, code, started: Instant::now() };
        let unwinder = Unwinder::new(&recording.code)?;
        match kind {
            Kind::Cpu => cpu::start(unwinder)?,
            Kind::Heap => heap::start(unwinder),
        }
        Ok(recording)
    }

    /// Ends the recording, and looks up the names of the functions. This blocks for a fraction of a second.
    pub fn finish(self) -> Profile {
        let samples = self.stop();
        let duration = self.started.elapsed();
        let names = self.code.names(&samples.iter().flat_map(|(stack, _)| stack).copied().collect());
        let measures = match self.kind {
            Kind::Cpu => vec![Measure::Cpu],
            Kind::Heap => vec![Measure::Allocated, Measure::Retained],
        };

        let mut profile = Profile { duration, measures, functions: Vec::new(), stacks: BTreeMap::new() };
        let mut indexes = BTreeMap::new();
        for (addresses, values) in samples {
            let mut stack: Vec<&str> = addresses.iter().filter_map(|at| names.get(at)).map(String::as_str).collect();
            // The stack of an allocation ends in the code that takes the sample.
            let is_sampler = |name: &&str| name.contains("profile::allocator") || name.contains("sampling::heap");
            stack.drain(..stack.iter().rposition(is_sampler).map_or(0, |last| last + 1));
            if stack.is_empty() {
                stack.push("[stack not recorded]");
            }

            let stack = stack.into_iter().map(|name| {
                *indexes.entry(name).or_insert_with(|| {
                    profile.functions.push(name.into());
                    profile.functions.len() as u32 - 1
                })
            });
            let sums = profile.stacks.entry(stack.collect()).or_insert_with(|| vec![0; values.len()]);
            sums.iter_mut().zip(values).for_each(|(sum, value)| *sum += value);
        }

        profile
    }

    fn stop(&self) -> Samples {
        match self.kind {
            Kind::Cpu => cpu::stop(),
            Kind::Heap => heap::stop(),
        }
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        self.stop();
        IS_RECORDING.store(false, Ordering::Release);
    }
}
