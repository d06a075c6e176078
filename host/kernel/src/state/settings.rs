//! x

use crate::model::policies::Slot;
use crate::model::settings::config_file::history::KeyHistory;
use crate::model::settings::config_file::{FileKey, FileValue};
use crate::{Digest, State};

impl State {
    pub(crate) fn file_history_mut(&mut self, key: &FileKey) -> Option<&mut KeyHistory> {
        self.meta.config_files.as_mut()?.keys.get_mut(key)
    }

    /// Makes an edit pending again, because the cluster has cancelled its activation without an operator.
    pub(crate) fn reopen_file_edit(&mut self, slot: Slot, cancelled: Option<Digest>) {
        if let (Some(history), Some(policy)) = (self.file_history_mut(&FileKey::Policy(slot)), cancelled) {
            history.reopen(&FileValue::Policy(policy));
        }
    }
}
