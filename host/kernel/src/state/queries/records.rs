//! The quorum of the validators.

use crate::State;
use crate::model::records::validators::least_quorum;

impl State {
    /// Number of signatures that seal a batch: the setting `records.quorum`, but at least [`least_quorum`], and at most
    /// the number of validators.
    pub fn quorum(&self) -> usize {
        self.quorum_with(self.settings.active.quorum)
    }

    /// The [quorum](Self::quorum) with this value of the setting.
    pub fn quorum_with(&self, setting: u64) -> usize {
        let n = self.records.validators.set.len();
        let wanted = usize::try_from(setting).unwrap_or(n);
        wanted.clamp(least_quorum(n).min(n), n)
    }
}
