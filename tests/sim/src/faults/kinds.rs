//! The kinds of faults.

use crate::link::LinkFault;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    /// A super's process is killed and starts again.
    Kill,
    /// A super loses power: unsynced data is lost. In half of the cases, the machine stays down and closes no
    /// connections until the process starts again.
    Power,
    /// A super's process is paused.
    Pause,
    /// The network between supers splits into two parts.
    Partition,
    /// One super cannot reach another.
    OneWay,
    /// Messages between supers are lost, duplicated and delayed.
    BadNetwork,
    /// A super's disk is slow.
    SlowDisk,
    /// The clocks of a super and of a follower jump, forward or back.
    Clock,
    /// A super is added or removed.
    Group,
    /// A follower's process ends, temporarily or permanently.
    Death,
    /// A follower pauses, or answers only some pings.
    Unresponsive,
    /// A follower's path to a super is cut, in one or both directions.
    Path,
    /// A policy is replaced.
    Swap,
    /// A follower restarts at once: after a goodbye, or after it was killed.
    Restart,
    /// An owner declares a maintenance window, and switches the follower off during it.
    Maintenance,
    /// A follower restarts with a flipped bit in one of its files.
    DamagedFile,
    /// A super restarts with a flipped bit in its state or its log, and is replaced later. Only with the real Raft.
    DamagedStore,
    /// All supers are killed, and start again. In half of the cases, one starts with a wrong clock.
    Outage,
    /// A super's link to the members has a fault, while the other supers reach it.
    Link(LinkFault),
    /// A member's service has a [`ServiceFault`](crate::services::ServiceFault).
    BrokenService,
    /// All services give wrong replies.
    BrokenOrigin,
    /// The operator activates a check that fails all services, and later the right one.
    WrongCheck,
    /// A super cannot reach any service: it has no route, or its packets are dropped.
    NoRoute,
    /// The origin stops, so the copies of its mirrors age.
    StoppedOrigin,
    /// A super's uplink is so slow that the checks of far services time out.
    SlowUplink,
    /// A super's clock is off by nearly as much as the check allows.
    SkewedClock,
    /// A follower is asked to stop, has all the time that it needs for its goodbye, and stays off.
    Stop,
    /// An owner replaces the key of a follower.
    NewKey,
    /// The leader forges a claim, and a thief uses a former key.
    Theft,
    /// A row leaves the list, and returns.
    DroppedRow,
    /// The operator makes the rounds much longer by mistake, and corrects that within such a round. No member may notice.
    LongRounds,
    /// A follower is off for exactly the length of the fault, without a goodbye.
    SwitchedOff,
    /// A follower also answers on a timer of its own.
    Cheating,
    /// The origin deletes some or all of the checked files, and all mirrors follow at once.
    DeletedFiles,
}

impl FaultKind {
    /// The kinds that need no scenario of their own.
    pub const ALL: [Self; 19] = [
        Self::Kill,
        Self::Power,
        Self::Pause,
        Self::Partition,
        Self::OneWay,
        Self::BadNetwork,
        Self::SlowDisk,
        Self::Clock,
        Self::Group,
        Self::Death,
        Self::Unresponsive,
        Self::Path,
        Self::Swap,
        Self::Restart,
        Self::Maintenance,
        Self::DamagedFile,
        Self::DamagedStore,
        Self::Outage,
        Self::Link(LinkFault::Cut),
    ];

    /// Name of the counter for this kind.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kills",
            Self::Power => "power cuts",
            Self::Pause => "pauses",
            Self::Partition => "partitions",
            Self::OneWay => "one-way cuts",
            Self::BadNetwork => "bad networks",
            Self::SlowDisk => "slow disks",
            Self::Clock => "clock jumps",
            Self::Group => "group changes",
            Self::Death => "deaths",
            Self::Unresponsive => "unresponsive followers",
            Self::Path => "path cuts",
            Self::Swap => "policy swaps",
            Self::Restart => "restarts of followers",
            Self::Maintenance => "maintenance",
            Self::DamagedFile => "damaged files",
            Self::DamagedStore => "damaged stores",
            Self::Outage => "outages",
            Self::Link(LinkFault::Cut) => "addresses that drop packets",
            Self::Link(LinkFault::Lossy) => "lossy links",
            Self::Link(LinkFault::LostFamily) => "lost address families",
            Self::Link(LinkFault::LostRoute) => "lost routes",
            Self::Link(LinkFault::NoNetwork) => "lost networks",
            Self::Link(LinkFault::StalledStreams) => "stalled streams",
            Self::LongRounds => "long rounds",
            Self::BrokenService => "broken services",
            Self::BrokenOrigin => "broken origins",
            Self::WrongCheck => "wrong checks",
            Self::NoRoute => "supers without route",
            Self::StoppedOrigin => "stopped origins",
            Self::SlowUplink => "slow uplinks",
            Self::SkewedClock => "skewed clocks",
            Self::Stop => "stops of followers",
            Self::NewKey => "requests for new keys",
            Self::Theft => "thefts",
            Self::DroppedRow => "dropped rows",
            Self::SwitchedOff => "followers switched off",
            Self::Cheating => "cheaters",
            Self::DeletedFiles => "deletions at the origin",
        }
    }

    /// Whether the oracle must allow rounds in which healthy members are unknown.
    pub(super) const fn disturbs_supers(self) -> bool {
        !self.affects_one_member() && !matches!(self, Self::LongRounds)
    }

    /// Whether this kind affects only one member.
    pub(super) const fn affects_one_member(self) -> bool {
        matches!(
            self,
            Self::Death
                | Self::Unresponsive
                | Self::Path
                | Self::Restart
                | Self::Maintenance
                | Self::DamagedFile
                | Self::BrokenService
                | Self::Stop
                | Self::NewKey
                | Self::Theft
                | Self::DroppedRow
                | Self::SwitchedOff
                | Self::Cheating
        )
    }
}
