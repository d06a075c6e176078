//! Two values about the group in a replica's log: how far the other replicas have stored the log, and whether this
//! replica is excluded.

use std::fmt;

use kernel::{ClusterId, NodeId};
use minicbor::{Decode, Encode};

use crate::state::rows::last_applied::LogPosition;

/// How far a replica has stored the log on its disk. Both positions consist of the term of the replica's vote and the
/// index of its last entry. If a position decreases, the replica has lost data.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Progress {
    /// The replica's id.
    #[n(0)]
    pub replica: u64,
    /// How often the replica has started; 0 if its release does not report it.
    #[n(1)]
    pub starts: u64,
    /// A random number that the replica chose at its latest start.
    #[n(2)]
    pub run: u64,
    /// Its position at the latest start.
    #[n(3)]
    pub at_start: LogPosition,
    /// The last position that the replica has acknowledged since that start.
    #[n(4)]
    pub last: LogPosition,
}

/// Why a replica is excluded from its group. Its log stores this for later starts.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Exclusion {
    /// It lost entries or a vote that it had acknowledged, probably because an older copy of its files was restored.
    #[n(0)]
    Incomplete {
        /// Index of the last entry that it acknowledged.
        #[n(0)]
        acknowledged: u64,
        /// Index of the last entry that it had at its start.
        #[n(1)]
        last: u64,
    },
    /// An operator removed it.
    #[n(1)]
    Removed {
        /// Index of the entry that removed it.
        #[n(0)]
        at: u64,
        /// The operator's reason; may be empty.
        #[n(1)]
        reason: String,
    },
    /// The leader lacks an entry that this replica knows to be committed.
    #[n(2)]
    Diverged {
        /// Index of the last entry that both have.
        #[n(0)]
        common: u64,
        /// Index of the last entry that is committed here.
        #[n(1)]
        committed: u64,
    },
    /// Its points or standings differ from those of a majority of the supers.
    #[n(3)]
    WrongState {
        /// The round after whose settlement the states differ.
        #[n(0)]
        round: u64,
    },
    /// Another super of its group has restored a backup.
    #[n(4)]
    Replaced {
        /// That super.
        #[n(0)]
        by: NodeId,
        /// The restored incarnation.
        #[n(1)]
        cluster: ClusterId,
    },
    /// A file that it has open was deleted, moved or replaced. This reason is never stored: a file that was only moved
    /// is still valid.
    #[n(5)]
    FileGone {
        /// The file's name in the data folder.
        #[n(0)]
        file: String,
    },
}

impl fmt::Display for Exclusion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Incomplete { acknowledged, last } => {
                if acknowledged > last {
                    write!(f, "this replica acknowledged entry {acknowledged} of the log and has only {last}")?;
                } else {
                    f.write_str("the data_dir of this replica is an older copy, or a copy that another process uses")?;
                }
                f.write_str(
                    ". If the other supers have a leader, empty its data_dir and add it again. Otherwise keep all data \
                     folders, and restore the cluster on the super with the newest one",
                )
            }
            Self::Removed { at, reason } => {
                write!(f, "this super was removed from the group by an operator (log entry {at}")?;
                if !reason.is_empty() {
                    write!(f, ", reason: {reason}")?;
                }
                f.write_str("); to add it again, empty its data_dir")
            }
            Self::Diverged { common, committed } => write!(
                f,
                "the leader has other entries after {common} than this replica, which has committed entries up to \
                 {committed}: a super of the group lost data. Keep this data folder, which may have the only \
                 copy of a payout. Stop all supers, run `pingward cluster restore --replace --keep-supers` here, start \
                 this super, and run `pingward cluster rejoin` on the others"
            ),
            Self::Replaced { by, cluster } => write!(
                f,
                "the super {by} has restored a backup, and the cluster continues there as {cluster}. If you expect that, \
                 stop this super, run `pingward cluster rejoin`, and start it again; with the Debian package, the unit \
                 pingward-rejoin@NAME does all three. If the restore was a mistake, stop all supers, and run \
                 `pingward cluster restore --replace --keep-supers` here. If no operator made it, treat the key of that \
                 super as stolen"
            ),
            Self::FileGone { file } => write!(
                f,
                "its file {file} was deleted or replaced, so it confirms no more changes. Before you stop it, run \
                 `pingward doctor` on it"
            ),
            Self::WrongState { round } => write!(
                f,
                "the state of this super differs from that of the majority after round {round}; replace it: {}",
                crate::REPLACE_SUPER
            ),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::encoding::{check, decode, encode};

    #[test]
    fn progress_and_exclusions_round_trip() {
        let progress = |draw: &mut crate::tests::draw::Draw| {
            let mut place = || LogPosition { term: draw.number(), index: draw.number() };
            let at_start = place();
            let last = place();
            Progress { replica: draw.number(), starts: draw.number(), run: draw.number(), at_start, last }
        };
        check::round_trip(
            progress,
            |row| encode("log meta", row),
            |bytes| decode("log meta", 0, bytes),
            "a5fc4cb6bbbcba25",
        );

        // The encoding must not change: the index of the variant, then its fields.
        let removed = Exclusion::Removed { at: 9, reason: "x".into() };
        for (exclusion, bytes) in [
            (Exclusion::Incomplete { acknowledged: 7, last: 3 }, &[0x82, 0, 0x82, 7, 3][..]),
            (removed, &[0x82, 1, 0x82, 9, 0x61, b'x']),
            (Exclusion::Diverged { common: 4, committed: 5 }, &[0x82, 2, 0x82, 4, 5]),
            (Exclusion::WrongState { round: 6 }, &[0x82, 3, 0x81, 6]),
        ] {
            assert_eq!(encode("log meta", &exclusion).unwrap(), bytes);
            assert_eq!(decode::<Exclusion>("log meta", 0, bytes).unwrap(), exclusion);
        }
    }

    #[test]
    fn an_incomplete_log_is_described_with_its_numbers() {
        let exclusion = Exclusion::Incomplete { acknowledged: 57, last: 41 };
        assert!(exclusion.to_string().starts_with("this replica acknowledged entry 57 of the log and has only 41"));
    }
}
