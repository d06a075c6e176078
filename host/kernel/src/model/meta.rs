//! The stored row of the values that a cluster has once, in contrast to its tables.

use minicbor::{Decode, Encode};

use super::access::{Forgery, NamedOperator, Permit};
use super::approvals::{Approvers, ChangeRequest};
use super::checks::{Renewal, UsualTimes};
use super::members::Calendar;
use super::points::{CompensationKeys, StatementLink};
use super::policies::{FuelUse, Tariff};
use super::records::{Counters, Tenure};
use super::restore::{MissingRounds, RestoreHistory};
use super::rounds::{PayFlow, SeatRow, Shortening};
use super::settings::config_file::ConfigFiles;
use super::settings::page::Page;
use super::time::{ClusterTime, TimeCorrections};
use crate::{
    ClusterId, Digest, FeatureLevel, LogIndex, MemberNumber, NodeId, Points, RoundId, Settings, Term, VersionRange,
};

/// The single values of all parts of the [`State`](crate::State), which explain them.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Meta {
    #[n(0)]
    pub applied: LogIndex,
    #[n(1)]
    pub cluster: ClusterId,
    #[n(2)]
    pub term: Term,
    #[n(3)]
    pub leader: Option<NodeId>,
    #[n(4)]
    pub stamp_ms: u64,
    #[n(5)]
    pub settled: RoundId,
    #[n(6)]
    pub settled_ms: u64,
    #[n(7)]
    pub settled_term: Term,
    #[n(8)]
    pub settled_digest: Digest,
    #[n(9)]
    pub suspect: bool,
    #[n(10)]
    pub suspect_rounds: u32,
    #[n(11)]
    pub trusted: RoundId,
    #[n(12)]
    pub seats: Vec<SeatRow>,
    #[n(13)]
    pub settings: Settings,
    #[n(14)]
    pub settings_version: u64,
    #[n(15)]
    pub settings_next: Option<(RoundId, Settings)>,
    #[n(16)]
    pub tariff: Tariff,
    #[n(17)]
    pub treasury: Points,
    #[n(18)]
    pub issued: Points,
    #[n(19)]
    pub next_number: MemberNumber,
    #[n(20)]
    pub joins: u32,
    #[n(21)]
    pub group_joins: Vec<(u32, u32)>,
    #[n(22)]
    pub file_settings: Vec<(String, String)>,
    #[n(23)]
    pub tariff_policy: Option<Digest>,
    #[n(24)]
    #[cbor(default)]
    pub unused_components: Vec<(Digest, RoundId)>,
    #[n(25)]
    #[cbor(default)]
    pub removed_seats: Vec<SeatRow>,
    #[n(26)]
    #[cbor(default)]
    pub membership_index: LogIndex,
    #[n(27)]
    #[cbor(default)]
    pub records: Counters,
    #[n(28)]
    pub level: FeatureLevel,
    #[n(29)]
    pub compensated: CompensationKeys,
    #[n(30)]
    pub restored: Option<RestoreHistory>,
    #[n(32)]
    pub versions_next: Option<(RoundId, VersionRange)>,
    #[n(33)]
    pub file_owner: Option<NodeId>,
    #[n(53)]
    pub config_files: Option<ConfigFiles>,
    #[n(34)]
    pub policy_usage: Option<PolicyUsage>,
    #[n(35)]
    pub holdings_digest: Option<Digest>,
    #[n(36)]
    pub statement: Option<StatementLink>,
    #[n(37)]
    pub calendar: Option<Calendar>,
    #[n(38)]
    pub permits: Option<Vec<Permit>>,
    #[n(39)]
    pub time: Option<TimeCorrections>,
    #[n(40)]
    pub operators: Option<Vec<NamedOperator>>,
    #[n(41)]
    pub approvers: Option<Approvers>,
    #[n(49)]
    pub change_requests: Option<Vec<ChangeRequest>>,
    #[n(42)]
    pub key_replacements: Option<Vec<(NodeId, NodeId)>>,
    #[n(43)]
    pub forgeries: Option<Vec<Forgery>>,
    #[n(44)]
    pub pool_renewal: Option<Renewal>,
    #[n(47)]
    pub last_credit: Option<LogIndex>,
    #[n(50)]
    pub usual_times: Option<Vec<UsualTimes>>,
    #[n(51)]
    pub page: Option<Page>,
    #[n(52)]
    pub away_clock_ms: Option<u64>,
    #[n(54)]
    pub spot_checked: Option<LogIndex>,
    #[n(60)]
    pub last_backup_ms: Option<u64>,
    #[n(61)]
    pub missing_rounds: Option<Vec<MissingRounds>>,
    #[n(62)]
    pub unknown_lines_through: Option<RoundId>,
    #[n(63)]
    pub shortening: Option<Shortening>,
    #[n(64)]
    pub tenure: Option<Tenure>,
    #[n(65)]
    pub keys_changed_at: Option<LogIndex>,
}

impl Meta {
    pub fn clock(&self) -> ClusterTime {
        ClusterTime { stamp_ms: self.stamp_ms, corrections: self.time.clone() }
    }
}

/// Resources that the policies last needed. They show whether a lower limit would stop the policies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct PolicyUsage {
    /// Number of members in the last round in which the reward policy asked for points.
    #[n(0)]
    pub members: u32,
    /// Positive points that the reward policy asked for in that round.
    #[n(1)]
    pub points: u64,
    /// Fuel that the reward policy used in that round.
    #[n(2)]
    pub reward_fuel: u64,
    /// Fuel that the ban policy used in the last round in which it answered.
    #[n(3)]
    pub ban_fuel: u64,
    /// The reward policy that last asked for points; `None` below feature level 8.
    #[n(4)]
    pub paying_policy: Option<Digest>,
    /// `None` below feature level 9.
    #[n(5)]
    pub pay_flow: Option<PayFlow>,
    /// Most members in any round of the active reward policy, including absent ones; `None` below feature level 10.
    #[n(6)]
    pub most_members: Option<u32>,
    /// The last call of the active reward policy that needed most of its fuel; `None` below feature level 16.
    #[n(7)]
    pub high_reward_fuel: Option<FuelUse>,
    /// The same for the ban policy.
    #[n(8)]
    pub high_ban_fuel: Option<FuelUse>,
}
