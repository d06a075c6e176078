//! Restores past states: loads a keyframe, and replays the commands after it.
//!
//! Invariant: the result is exactly the state that `apply` left, except for the bytes of components. If that state
//! cannot be restored, the result is `None`.

use kernel::{Command, LogIndex, State};

use crate::Store;
use crate::disk::file_format;
use crate::error::StoreError;
use crate::state::history;
use crate::state::rows::pack::Packer;
use crate::state::rows::{entry, keyframe, meta};

/// Most rounds between two keyframes.
pub const KEYFRAME_ROUNDS: u64 = 256;

/// Rounds between two keyframes, with this number of members in the queue. The time to replay a round grows with the
/// members, so large clusters store keyframes more often. Each interval divides the longer ones.
pub const fn keyframe_rounds(members: usize) -> u64 {
    match members {
        0..6_000 => KEYFRAME_ROUNDS,
        6_000..12_000 => KEYFRAME_ROUNDS / 2,
        _ => KEYFRAME_ROUNDS / 4,
    }
}

impl Store {
    /// Stores the current state as a keyframe, from which later rounds can be replayed. Packing runs in parallel with
    /// commits. It takes about 100 ms for a large cluster, so do not call this on a thread that serves requests.
    /// Returns the log index of the keyframe; `None` if there is no cluster yet, or the state is too large.
    pub fn store_keyframe(&self) -> Result<Option<LogIndex>, StoreError> {
        let reader = self.reader()?;
        let index = meta::read_applied(&reader)?;
        if index == LogIndex(0) {
            return Ok(None);
        }
        let Some(state) = keyframe::pack(&reader)? else { return Ok(None) };
        drop(reader);

        let transaction = self.disk.begin(&self.database)?;
        let mut bytes = file_format::history_size(&transaction)?;
        if !keyframe::is_stored(&transaction, index)? {
            bytes.span += keyframe::write(&transaction, index, state)?;
        }

        history::trim(&self.database, &transaction, &mut Packer::new(), &mut bytes, self.history_max_bytes, 1)?;
        file_format::set_history(&transaction, bytes)?;
        transaction.commit()?;
        Ok(Some(index))
    }

    /// The state after a log index, without the bytes of components. `None` if this log index is not applied yet, or if
    /// history does not reach back far enough. Takes seconds for a large cluster.
    ///
    /// Only the size of history limits the work. A crash can lose a keyframe, and releases up to 0.10.0 skipped many
    /// while they caught up.
    pub fn state_at(&self, index: LogIndex) -> Result<Option<State>, StoreError> {
        self.state_from(None, index)
    }

    /// Like [`Store::state_at`], but continues from an earlier result if that is nearer than a keyframe.
    pub fn state_from(&self, known: Option<State>, index: LogIndex) -> Result<Option<State>, StoreError> {
        let reader = self.reader()?;
        if index > meta::read_applied(&reader)? {
            return Ok(None);
        }

        let keyframe_index = keyframe::latest_index(&reader, index)?.unwrap_or_default();
        let mut state = match known.filter(|known| (keyframe_index..=index).contains(&known.group.applied)) {
            // The oldest commands are deleted first, so all commands after a stored one are stored too.
            Some(known) if entry::is_stored(&reader, known.group.applied)? => known,
            // Before the first keyframe, replay starts with the empty state and the command that created the cluster.
            Some(_) | None => keyframe::read(&reader, index)?.unwrap_or_default(),
        };
        let after = state.group.applied;
        let is_complete = entry::each(&reader, after, index, |at, command| {
            let has_state = state.is_created() || matches!(command, Command::CreateCluster(_));
            if !has_state {
                return false;
            }
            state.replay(at, &command);
            true
        });

        // Without a keyframe, and without the command that created the cluster, the state is unknown.
        let is_known = is_complete? && (state.is_created() || index == LogIndex(0));
        Ok(is_known.then_some(state))
    }
}

impl Store {
    /// Passes the commands after `after` up to `last` to `take`, oldest first, until `take` returns `false`. `after` is
    /// the last command that the caller has processed, or 0 to start with the oldest stored command. Returns `false` if
    /// history no longer contains `after`: commands may be missing then.
    pub fn for_each_command(
        &self,
        after: LogIndex,
        last: LogIndex,
        take: impl FnMut(LogIndex, Command) -> bool,
    ) -> Result<bool, StoreError> {
        let reader = self.reader()?;
        // The oldest commands are deleted first. If `after` is still stored, all commands after it are stored too.
        if after > LogIndex(0) && !entry::is_stored(&reader, after)? {
            return Ok(false);
        }
        let _completed = entry::each(&reader, after, last, take)?;
        Ok(true)
    }
}
