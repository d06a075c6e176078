//! The lock around the replicated state.
//!
//! A settlement changes every member. In a large cluster it therefore changes a copy, which then replaces the state.
//! Readers see the previous state meanwhile, and do not wait.

use std::cell::Cell;
use std::ops::Deref;

use kernel::State;
use parking_lot::{Mutex, MutexGuard, RecursiveRwLock, RecursiveRwLockReadGuard, RecursiveRwLockWriteGuard, RwLock};

/// With fewer members, a settlement takes only a few milliseconds, and a copy is not worth its cost.
const COPY_FROM_MEMBERS: usize = 30_000;

thread_local! {
    /// The number of [`StateGuard`]s on this thread, of any lock.
    static GUARDS: Cell<usize> = const { Cell::new(0) };
}

/// A state with many readers and one writer at a time.
#[derive(Debug, Default)]
pub struct StateLock {
    /// A thread may read again while it reads. With an ordinary lock, the second read would wait behind an update that
    /// waits for the first read, and the super would hang.
    state: RecursiveRwLock<State>,
    /// An update locks this while it waits for `state`, so that new readers cannot starve the update.
    writer_priority: RwLock<()>,
    /// Locked for the whole of an update, so that a copy cannot overwrite another update.
    writer: Mutex<()>,
}

/// Read access to the state. No update finishes while this guard exists.
#[derive(Debug)]
pub struct StateGuard<'a>(RecursiveRwLockReadGuard<'a, State>);

/// A change of the state in progress. It must end with [`StateUpdate::finish`].
#[must_use]
#[derive(Debug)]
pub struct StateUpdate<'a> {
    target: Target<'a>,
    _writer: MutexGuard<'a, ()>,
}

#[derive(Debug)]
enum Target<'a> {
    InPlace(RecursiveRwLockWriteGuard<'a, State>),
    Copy(Box<State>, &'a StateLock),
}

impl StateLock {
    /// Starts with this state.
    pub const fn new(state: State) -> Self {
        Self { state: RecursiveRwLock::new(state), writer_priority: RwLock::new(()), writer: Mutex::new(()) }
    }

    /// The state after the last finished update. A waiting update goes first, unless this thread is already reading.
    pub fn read(&self) -> StateGuard<'_> {
        if !is_reading() {
            drop(self.writer_priority.read());
        }
        StateGuard::new(self.state.read())
    }

    /// Like [`StateLock::read`]; `None` if that would have to wait.
    pub fn try_read(&self) -> Option<StateGuard<'_>> {
        if !is_reading() {
            drop(self.writer_priority.try_read()?);
        }
        self.state.try_read().map(StateGuard::new)
    }

    fn write(&self) -> RecursiveRwLockWriteGuard<'_, State> {
        let _priority = self.writer_priority.write();
        self.state.write()
    }

    /// Begins an update that readers wait for.
    pub fn update(&self) -> StateUpdate<'_> {
        let writer = self.writer.lock();
        let state = self.write();
        StateUpdate { target: Target::InPlace(state), _writer: writer }
    }

    /// Like [`StateLock::update`]; `None` if that would have to wait.
    pub fn try_update(&self) -> Option<StateUpdate<'_>> {
        let writer = self.writer.try_lock()?;
        Some(StateUpdate { target: Target::InPlace(self.state.try_write()?), _writer: writer })
    }

    /// Begins an update that includes a settlement.
    pub fn update_all_members(&self) -> StateUpdate<'_> {
        let members = self.read().members.len();
        if members < COPY_FROM_MEMBERS { self.update() } else { self.update_copy() }
    }

    /// Begins an update that may take seconds, during which readers see the previous state.
    pub fn update_copy(&self) -> StateUpdate<'_> {
        let writer = self.writer.lock();
        StateUpdate { target: Target::Copy(Box::new(self.read().clone()), self), _writer: writer }
    }
}

fn is_reading() -> bool {
    GUARDS.get() > 0
}

impl<'a> StateGuard<'a> {
    /// The inner guard cannot move to another thread, so it is dropped on the thread that counts it.
    fn new(guard: RecursiveRwLockReadGuard<'a, State>) -> Self {
        GUARDS.set(GUARDS.get() + 1);
        Self(guard)
    }
}

impl Drop for StateGuard<'_> {
    fn drop(&mut self) {
        GUARDS.set(GUARDS.get() - 1);
    }
}

impl Deref for StateGuard<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0
    }
}

impl StateUpdate<'_> {
    /// The state to change.
    pub fn state(&mut self) -> &mut State {
        match &mut self.target {
            Target::InPlace(state) => state,
            Target::Copy(copy, _) => copy,
        }
    }

    /// Shows the changes to readers. `last_step` runs just before that, while there are no readers.
    pub fn finish<T>(self, last_step: impl FnOnce(&State) -> T) -> T {
        match self.target {
            Target::InPlace(state) => last_step(&state),
            Target::Copy(mut copy, lock) => {
                // The previous state is freed after the lock is released, because that takes long.
                let mut state = lock.write();
                std::mem::swap(&mut *state, &mut *copy);
                last_step(&state)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;
    use std::time::{Duration, Instant};

    use kernel::RoundId;

    use super::*;

    /// Limits the wait for the update to begin.
    const TIMEOUT: Duration = Duration::from_secs(180);

    #[test]
    fn only_a_thread_that_is_already_reading_overtakes_a_waiting_update() {
        for begin in [StateLock::update, StateLock::update_copy] {
            let lock = StateLock::default();
            thread::scope(|scope| {
                let outer = lock.read();
                scope.spawn(|| {
                    let mut update = begin(&lock);
                    update.state().rounds.for_test().settled = RoundId(1);
                    update.finish(|_| ());
                });
                let began = Instant::now();
                while scope.spawn(|| lock.try_read().is_some()).join().unwrap() {
                    assert!(began.elapsed() < TIMEOUT, "new readers overtake the update");
                }

                let (started, has_started) = mpsc::channel();
                let lock = &lock;
                let new_reader = scope.spawn(move || {
                    started.send(()).unwrap();
                    lock.read().rounds.settled
                });
                has_started.recv().unwrap();

                assert!(lock.try_read().is_some(), "the next read would wait for ever");
                assert_eq!(lock.read().rounds.settled, RoundId(0));
                drop(outer);
                assert_eq!(new_reader.join().unwrap(), RoundId(1));
            });
            assert!(!is_reading());
        }
    }

    #[test]
    fn readers_see_the_previous_state_until_an_update_of_a_copy_is_finished() {
        let lock = StateLock::default();
        let mut update = lock.update_copy();
        update.state().rounds.for_test().settled = RoundId(1);
        assert_eq!(lock.state.try_read().unwrap().rounds.settled, RoundId(0));
        assert!(lock.try_update().is_none(), "the copy would overwrite this update");
        update.finish(|state| assert!(state.rounds.settled == RoundId(1) && lock.state.try_read().is_none()));
        assert_eq!(lock.try_update().unwrap().state().rounds.settled, RoundId(1));
    }
}
