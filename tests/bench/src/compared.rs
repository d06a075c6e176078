//! Compares the default policies with their native builds: the same crates, called with the same columns.

use std::time::{Duration, Instant};

use kernel::model::policies::{Call, Description, Evaluation, Judgement, Policy, Reward};
use parking_lot::Mutex;
use pingward_sdk::{export, types};

use crate::figures::Samples;

/// Calls `reward-flat` natively, with the component's inputs.
fn reward(call: &Call<'_>, members: &types::Members) -> Result<types::Settlement, String> {
    export::settle::<reward_flat::Flat>(call.config, &native::round(call.round), members, call.memory.to_vec())
}

/// Calls `ban-strikes` natively, with the component's inputs.
fn judge(call: &Call<'_>, members: &types::Members) -> Result<types::Judgement, String> {
    export::judge::<ban_strikes::Strikes>(call.config, &native::round(call.round), members, call.memory.to_vec())
}

/// Calls a prepared policy and its native build with the same inputs, measures both, and compares their results.
pub(crate) struct ComparedPolicy<'a> {
    pub(crate) wasm: &'a dyn Policy,
    pub(crate) times: Mutex<Times>,
    /// Number of additional calls of each variant, without other work in between, to measure them with warm caches.
    warm_calls: u32,
}

/// Durations of the calls in one round.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Times {
    pub(crate) wasm: Duration,
    pub(crate) native: Duration,
    /// Time to copy the columns for the native policy. `native` does not include it, because a native policy in the
    /// host would not need a copy.
    pub(crate) copying: Duration,
    /// Number of different results.
    pub(crate) differences: u32,
    /// Medians of the additional calls, in WebAssembly and natively.
    pub(crate) warm: (Duration, Duration),
}

impl<'a> ComparedPolicy<'a> {
    pub(crate) fn new(wasm: &'a dyn Policy, warm_calls: u32) -> Self {
        Self { wasm, times: Mutex::default(), warm_calls }
    }

    /// Returns the durations since the last call of this function.
    pub(crate) fn take_times(&self) -> Times {
        std::mem::take(&mut *self.times.lock())
    }

    fn run_both<A, N>(
        &self,
        call: &Call<'_>,
        wasm: impl Fn(&dyn Policy) -> Evaluation<A>,
        native: impl Fn(&types::Members) -> N,
        same: impl FnOnce(&A, &N) -> bool,
    ) -> Evaluation<A> {
        let start = Instant::now();
        let members = native::members(call.members);
        let copying = start.elapsed();
        let start = Instant::now();
        let native_answer = native(&members);
        let native_time = start.elapsed();
        let start = Instant::now();
        let run = wasm(self.wasm);
        let wasm_time = start.elapsed();
        let (mut wasms, mut natives) = (Samples::default(), Samples::default());
        for _ in 0..self.warm_calls {
            drop(wasms.time(|| wasm(self.wasm)));
            drop(natives.time(|| native(&members)));
        }
        let is_same = run.result.as_ref().is_ok_and(|answer| same(answer, &native_answer));
        let mut times = self.times.lock();
        times.wasm += wasm_time;
        times.native += native_time;
        times.warm = (wasms.median(), natives.median());
        times.copying += copying;
        times.differences += u32::from(!is_same);
        run
    }
}

impl Policy for ComparedPolicy<'_> {
    fn description(&self) -> &Description {
        self.wasm.description()
    }

    fn reward(&self, call: &Call<'_>) -> Evaluation<Reward> {
        self.run_both(
            call,
            |policy| policy.reward(call),
            |members| reward(call, members),
            |answer, native| {
                native.as_ref().is_ok_and(|native| {
                    answer.points == native.points && answer.reasons == native.reasons && answer.memory == native.memory
                })
            },
        )
    }

    fn judge(&self, call: &Call<'_>) -> Evaluation<Judgement> {
        self.run_both(
            call,
            |policy| policy.judge(call),
            |members| judge(call, members),
            |answer, native| {
                native.as_ref().is_ok_and(|native| {
                    answer.strikes == native.strikes
                        && answer.standing == native.standing
                        && answer.until == native.until
                        && answer.reasons == native.reasons
                        && answer.memory == native.memory
                })
            },
        )
    }
}
