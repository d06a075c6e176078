//! The lock around the replicated state.
//!
//! A settlement changes every member. In a large cluster it therefore changes a copy, which then replaces the state.
//! Readers see the previous state meanwhile, and do not wait.

use kernel::State;
use parking_lot::{Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// With fewer members, a settlement takes only a few milliseconds, and a copy is not worth its cost.
const COPY_FROM_MEMBERS: usize = 30_000;

/// A state with many readers and one writer at a time.
#[derive(Debug, Default)]
pub struct StateLock {
    state: RwLock<State>,
    /// Locked for the whole of an update, so that a copy cannot overwrite another update.
    writer: Mutex<()>,
}

/// A change of the state in progress. It must end with [`StateUpdate::finish`].
#[must_use]
#[derive(Debug)]
pub struct StateUpdate<'a> {
    target: Target<'a>,
    _writer: MutexGuard<'a, ()>,
}

#[derive(Debug)]
enum Target<'a> {
    InPlace(RwLockWriteGuard<'a, State>),
    Copy(Box<State>, &'a RwLock<State>),
}

impl StateLock {
    /// Starts with this state.
    pub const fn new(state: State) -> Self {
        Self { state: RwLock::new(state), writer: Mutex::new(()) }
    }

    /// The state after the last finished update. No update finishes while the guard exists.
    pub fn read(&self) -> RwLockReadGuard<'_, State> {
        self.state.read()
    }

    /// Like [`StateLock::read`]; `None` if that would have to wait.
    pub fn try_read(&self) -> Option<RwLockReadGuard<'_, State>> {
        self.state.try_read()
    }

    /// Begins an update that readers wait for.
    pub fn update(&self) -> StateUpdate<'_> {
        let writer = self.writer.lock();
        let state = self.state.write();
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
        StateUpdate { target: Target::Copy(Box::new(self.read().clone()), &self.state), _writer: writer }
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
    use kernel::RoundId;

    use super::*;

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
