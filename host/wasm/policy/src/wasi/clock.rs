//! A guest's monotonic clock. It advances only when the guest reads it or sleeps, and a sleep ends at once.
//!
//! It does not follow the fuel, which another version of the engine may count differently.

use std::collections::BTreeMap;

/// Time between two readings. Go refuses a clock that shows 0, and a loop that waits for a later time must end.
pub(super) const STEP_NS: u64 = 1_000;

pub(super) struct Clock {
    now_ns: u64,
    /// The end of each timer, by its handle. The limit on a guest's handles bounds this map.
    timers: BTreeMap<u32, u64>,
    last_handle: u32,
}

impl Clock {
    /// Timers get the handles above `last_handle`. All other handles are always ready.
    pub(super) const fn new(last_handle: u32) -> Self {
        Self { now_ns: 0, timers: BTreeMap::new(), last_handle }
    }

    pub(super) const fn read(&mut self) -> u64 {
        self.now_ns = self.now_ns.saturating_add(STEP_NS);
        self.now_ns
    }

    pub(super) fn timer_at(&mut self, at_ns: u64) -> wasmtime::Result<u32> {
        let Some(handle) = self.last_handle.checked_add(1) else { wasmtime::bail!("it started too many timers") };
        self.last_handle = handle;
        self.timers.insert(handle, at_ns);
        Ok(handle)
    }

    pub(super) fn timer_after(&mut self, wait_ns: u64) -> wasmtime::Result<u32> {
        self.timer_at(self.now_ns.saturating_add(wait_ns))
    }

    pub(super) fn remove_timer(&mut self, handle: u32) {
        self.timers.remove(&handle);
    }

    pub(super) fn is_ready(&mut self, handle: u32) -> bool {
        self.end_ns(handle) <= self.read()
    }

    /// Skips to the time at which the first handle is ready. Returns the positions of all that are ready then.
    pub(super) fn wait(&mut self, handles: &[u32]) -> wasmtime::Result<Vec<u32>> {
        let Some(first_ns) = handles.iter().map(|handle| self.end_ns(*handle)).min() else {
            wasmtime::bail!("it called `wasi:io/poll#poll` with nothing to wait for")
        };
        self.now_ns = self.now_ns.max(first_ns);

        let ready = (0..).zip(handles).filter(|(_, handle)| self.end_ns(**handle) <= self.now_ns);
        Ok(ready.map(|(position, _)| position).collect())
    }

    fn end_ns(&self, handle: u32) -> u64 {
        self.timers.get(&handle).copied().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_skips_to_the_first_timer_and_never_goes_back() {
        let mut clock = Clock::new(3);
        assert_eq!([clock.read(), clock.read()], [1_000, 2_000]);
        let never = clock.timer_after(u64::MAX).unwrap();
        let soon = clock.timer_after(50_000).unwrap();

        assert_eq!(clock.wait(&[soon, 3]).unwrap(), [1]);
        assert!(!clock.is_ready(soon));
        assert_eq!(clock.wait(&[never, soon]).unwrap(), [1]);
        assert_eq!(clock.read(), 53_000);

        assert_eq!(clock.wait(&[never]).unwrap(), [0]);
        assert_eq!(clock.wait(&[soon, never]).unwrap(), [0, 1]);
        assert_eq!(clock.read(), u64::MAX);
        assert!(clock.wait(&[]).is_err());
    }
}
