//! Describes a damaged file, and what its operator must do.

kernel::named_enum! {
    /// What a file contains. The remedy for damage depends on it.
    pub enum FileKind {
        /// A super's state and history.
        State = "super.redb",
        /// A super's log.
        Log = "raft.redb",
        /// The records of a follower or validator: their index, and its segments.
        Records = "records.redb",
    }
}

macro_rules! replace_super {
    () => {
        "follow \"Replace a super\" in the manual. Stop it, move its data folder away, start it, and run the two \
         commands that it logs"
    };
}

/// How to replace a super whose data is damaged or wrong.
pub const REPLACE_SUPER: &str = replace_super!();

impl FileKind {
    /// What to do if the file is damaged or lost. A copy of an old file must never replace the log or the state: the
    /// replica would forget what it has acknowledged.
    pub const fn remedy(self) -> &'static str {
        match self {
            Self::State | Self::Log => concat!(
                "replace this super: ",
                replace_super!(),
                ". If no other super has the data, run `pingward cluster restore` with a backup"
            ),
            Self::Records => {
                "while the node runs, make a backup with `pingward cluster backup FILE`, because it may have the last copy \
                 of some records. Then start it without this file, and it fetches them again"
            }
        }
    }

    /// The file that contains a table.
    pub(crate) fn of_table(table: &str) -> Self {
        match table {
            "records meta" | "signed" | "bodies" | "sealed" | "sealed heads" | "sealed of" | "sequences"
            | "not indexed" | "sealed locations" | "pending locations" | "segments" | "segment use" | "frames" => {
                Self::Records
            }
            "log" | "log meta" => Self::Log,
            _ => Self::State,
        }
    }
}

/// A file does not contain the data that was written to it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file} is damaged ({what}); {remedy}")]
pub struct Damage {
    /// The path of the file.
    pub file: String,
    /// How the damage was detected.
    pub what: String,
    pub remedy: &'static str,
}
