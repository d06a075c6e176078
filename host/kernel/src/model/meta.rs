//! The values that a cluster has once, in contrast to its tables.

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
use super::time::TimeCorrections;
use crate::{
    ClusterId, Digest, FeatureLevel, LogIndex, MemberNumber, NodeId, Points, RoundId, Settings, Term, VersionRange,
};

/// The single row of cluster-wide values.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct Meta {
    /// The log index of the last command that was applied.
    #[n(0)]
    pub applied: LogIndex,
    /// Name and genesis; empty before the cluster is created.
    #[n(1)]
    pub cluster: ClusterId,
    /// The term of the last leader.
    #[n(2)]
    pub term: Term,
    /// The leader of that term; `None` until a new cluster or a restored one has a leader.
    #[n(3)]
    pub leader: Option<NodeId>,
    /// The latest time set by a leader, ms since 1970. Only a rewind decreases it; see [`time`](crate::rules::time).
    #[n(4)]
    pub stamp_ms: u64,
    /// The last settled round; 0 = none.
    #[n(5)]
    pub settled: RoundId,
    /// When the last round was settled, ms since 1970.
    #[n(6)]
    pub settled_ms: u64,
    /// The term in which the last settled round was observed.
    #[n(7)]
    pub settled_term: Term,
    /// SHA-256 of the last settlement; zero before the first.
    #[n(8)]
    pub settled_digest: Digest,
    /// Whether the last settled round was suspect.
    #[n(9)]
    pub suspect: bool,
    /// Number of suspect rounds in a row, up to the last settled round.
    #[n(10)]
    pub suspect_rounds: u32,
    /// The last round that was trusted, or that an operator accepted; 0 = none yet.
    #[n(11)]
    pub trusted: RoundId,
    /// The supers of the group, with their seats.
    #[n(12)]
    pub seats: Vec<SeatRow>,
    /// The active settings.
    #[n(13)]
    pub settings: Settings,
    /// Version of the active settings.
    #[n(14)]
    pub settings_version: u64,
    /// Scheduled settings, with the round from which they apply.
    #[n(15)]
    pub settings_next: Option<(RoundId, Settings)>,
    /// The active penalty and fees.
    #[n(16)]
    pub tariff: Tariff,
    /// Balance of the treasury.
    #[n(17)]
    pub treasury: Points,
    /// All points that were ever issued.
    #[n(18)]
    pub issued: Points,
    /// The number that the next new member gets.
    #[n(19)]
    pub next_number: MemberNumber,
    /// Joins since the last settlement.
    #[n(20)]
    pub joins: u32,
    /// Joins since the last settlement by network group: the index of the group and the number of its joins.
    #[n(21)]
    pub group_joins: Vec<(u32, u32)>,
    /// Settings as last read from the config file before `Feature::ConfigFileReports`.
    #[n(22)]
    pub file_settings: Vec<(String, String)>,
    /// The reward policy that set the tariff; `None` = the default tariff applies.
    #[n(23)]
    pub tariff_policy: Option<Digest>,
    /// Components that no policy uses yet, complete or not: the latest first, each with the last settled round when a
    /// piece of it arrived.
    #[n(24)]
    #[cbor(default)]
    pub unused_components: Vec<(Digest, RoundId)>,
    /// Seats of removed supers, stored while their last followers may still be reconnecting to another super.
    #[n(25)]
    #[cbor(default)]
    pub removed_seats: Vec<SeatRow>,
    /// Log index of the latest change of the group's membership that the seats reflect.
    #[n(26)]
    #[cbor(default)]
    pub membership_index: LogIndex,
    /// The last numbers of records and batches, and totals of sealed batches and evaluated records.
    #[n(27)]
    #[cbor(default)]
    pub records: Counters,
    /// The feature level that `apply` follows.
    #[n(28)]
    pub level: FeatureLevel,
    /// Keys of the compensations that were paid before `Feature::LongTermLimits`.
    #[n(29)]
    pub compensated: CompensationKeys,
    /// Set if the cluster was restored from a backup.
    #[n(30)]
    pub restored: Option<RestoreHistory>,
    /// A narrower range of accepted versions, and the round from which it applies.
    #[n(32)]
    pub versions_next: Option<(RoundId, VersionRange)>,
    /// The super whose config file `file_settings` and each slot's `file_policy` come from. `None` = unknown; the next
    /// file that is read then changes nothing. Not used before `Feature::ConfigFileOwner`.
    #[n(33)]
    pub file_owner: Option<NodeId>,
    /// `None` until a super reports its config file, as always before `Feature::ConfigFileReports`.
    #[n(53)]
    pub config_files: Option<ConfigFiles>,
    /// Resources that the policies last needed.
    #[n(34)]
    pub policy_usage: Option<PolicyUsage>,
    /// Digest of points, standings and wallets after the last settlement. See
    /// [`divergence`](crate::rules::group::divergence).
    #[n(35)]
    pub holdings_digest: Option<Digest>,
    /// The latest sealed statement. Not used before `Feature::Statements`.
    #[n(36)]
    pub statement: Option<StatementLink>,
    /// The trusted rounds of the last month; `None` before the first settlement with `Feature::Reliability`.
    #[n(37)]
    pub calendar: Option<Calendar>,
    /// The permits of join tokens; `None` if there are none, as always before `Feature::Permits`.
    #[n(38)]
    pub permits: Option<Vec<Permit>>,
    /// `None` until the time is first corrected, as always before `Feature::TimeCorrections`.
    #[n(39)]
    pub time: Option<TimeCorrections>,
    /// The named operators, in order of name; `None` if there are none.
    #[n(40)]
    pub operators: Option<Vec<NamedOperator>>,
    /// `None` until policies first need approval.
    #[n(41)]
    pub approvers: Option<Approvers>,
    /// The changes that wait for approvals, oldest first; `None` if there are none, as always before `Feature::ChangeApprovals`.
    #[n(49)]
    pub change_requests: Option<Vec<ChangeRequest>>,
    /// The keys of members that are replaced at the next settlement, each with its successor; `None` if there are none.
    #[n(42)]
    pub key_replacements: Option<Vec<(NodeId, NodeId)>>,
    /// The supers that have proposed forged commands, the latest first; `None` if none has.
    #[n(43)]
    pub forgeries: Option<Vec<Forgery>>,
    /// `None` until a service passes its check, as always before `Feature::PoolPlaces`.
    #[n(44)]
    pub pool_renewal: Option<Renewal>,
    /// Log index of the last compensation or return of a payout, which ends the previews of payouts. Always `None` before
    /// `Feature::PayoutDigest`.
    #[n(47)]
    pub last_credit: Option<LogIndex>,
    /// `None` until a service passes its check, as always before `Feature::OwnFailures`.
    #[n(50)]
    pub usual_times: Option<Vec<UsualTimes>>,
    /// `None` while the first page has no text, as always before `Feature::PageTexts`.
    #[n(51)]
    pub page: Option<Page>,
    /// The clock that measures the members' time [`away`](crate::rules::members::away), ms.
    #[n(52)]
    pub away_clock_ms: Option<u64>,
    /// Log index of the last [spot checks](crate::rules::checks::spot), for caches that otherwise change only with a round.
    #[n(54)]
    pub spot_checked: Option<LogIndex>,
    /// When the last [`backup`](crate::restore::backup) was reported, ms since 1970.
    #[n(60)]
    pub last_backup_ms: Option<u64>,
    /// At most two for each validator, and one proof; `None` if none has reported any, as always before `Feature::MissingHistory`.
    #[n(61)]
    pub missing_rounds: Option<Vec<MissingRounds>>,
    /// The round of the last compensation with a key before `Feature::PaidLines`, whose lines are not stored.
    #[n(62)]
    pub unknown_lines_through: Option<RoundId>,
    /// `None` unless the rounds have just become shorter, as always before `Feature::RoundLengthGrace`.
    #[n(63)]
    pub shortening: Option<Shortening>,
    /// What the present set of validators has sealed; `None` if that is nothing, and always before `Feature::Tenures`.
    #[n(64)]
    pub tenure: Option<Tenure>,
    /// Log index of the last change of tenures or withdrawals that starts no new set. An older directory is outdated.
    #[n(65)]
    pub keys_changed_at: Option<LogIndex>,
}

impl Meta {
    /// Whether this key is that of a super of the group.
    pub(crate) fn has_seat(&self, node: NodeId) -> bool {
        self.seats.iter().any(|row| row.holder.node == node)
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
