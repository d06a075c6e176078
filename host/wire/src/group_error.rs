//! The errors of the group of supers. They are here, so that the API can describe them without linking Raft.

/// Why a command or a read got no answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// The node is stopping. The command may be applied now, later, or never.
    #[error("this node is stopping: the command may still be applied; check the state after the restart, then retry")]
    Stopped,
    /// There is no leader, or no majority answers. Nothing was done.
    #[error("no leader has a majority: nothing was done; check that a majority of the supers is running")]
    NoLeader,
    /// No answer came in time. The command may be applied now, later, or never.
    #[error("no answer in time: the command may still be applied; check the state, then retry")]
    Unknown,
    /// The command is too long for the log.
    #[error("the command is longer than {} bytes, the limit of the log", crate::raft::COMMAND_BYTES)]
    TooLong,
    /// This super is in no group yet.
    #[error("this super belongs to no group yet: run `pingward cluster add` on a super of the group")]
    NotInGroup,
    /// This super is excluded from its group.
    #[error("this super is excluded from its group; its log and /readyz show the reason")]
    Excluded,
}
