//! Tests the store's guarantees. A [`player`] applies random commands with the kernel. The tests compare its state with
//! the stored one, also after power cuts during a write.

mod crash;
pub(crate) mod draw;
mod earnings;
mod excerpt;
mod flips;
mod fuzzing;
mod history;
mod inspect;
mod install;
mod open;
mod payouts;
pub(crate) mod player;
mod quick_start;
mod reads;
pub(crate) mod records;
mod repetition;
mod replaced_keys;
mod replay;
mod shrink;
mod state;
mod statements;
mod stopped;
mod usage;

use kernel::{Entry, RowWrite};
use player::Step;

use crate::{Store, StoreError};

/// A limit for history, in bytes, that no test reaches.
const PLENTY: u64 = 1 << 30;

/// Commits a batch of steps.
fn commit(store: &Store, steps: &[Step]) -> Result<(), StoreError> {
    let entries: Vec<Entry> = steps.iter().map(|step| step.entry.clone()).collect();
    let writes: Vec<RowWrite> = steps.iter().flat_map(|step| step.writes.clone()).collect();
    store.commit(&entries, &writes)
}
