//! Lets readers of history work with a running group and with a plain state.

use kernel::State;

use crate::group::Group;

/// Short access to a state that may change between two calls.
pub trait ReadState {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T;
}

impl ReadState for Group {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        self.read(read)
    }
}

impl ReadState for State {
    fn read_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(self)
    }
}
