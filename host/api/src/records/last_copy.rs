//! Advice for steps that can drop the last copy of sealed records. It always begins with a backup.

use crate::action::ActionKind::{BackUpCluster, ImportRecordFile, ListValidators};
use crate::action::Hint;
use crate::hint;

/// What must precede a restart that drops records.
pub fn back_up_first() -> Hint {
    hint!["first run ", BackUpCluster, " on a super, because the validator may have the last copy of some records"]
}

/// For a validator whose file of records was deleted or replaced. It serves them until its next start.
pub fn records_file_gone_hint() -> Hint {
    hint![
        back_up_first(),
        ". If the file was only moved, put it back. Otherwise restart the validator, which then copies the records from the \
         others. If ",
        ListValidators,
        " shows records without a copy, run ",
        ImportRecordFile,
        " there"
    ]
}
