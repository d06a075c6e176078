//! The JSON of the API, converted from types of the kernel.
//!
//! Unknown values are `null`, never 0. Examples are a presence or a round trip that was not observed, and an address
//! that the client may not see. Times are whole ms since 1970, points are whole numbers, nodes and wallets are 64 hex
//! digits.

mod alert_codes;
mod approvals;
mod builtin_docs;
mod cause;
mod changes;
mod checks;
mod cluster;
mod decisions;
mod deductions;
mod diagnosis;
mod differences;
mod earnings;
pub mod explanation;
mod forecast_fit;
mod health;
mod history;
mod incident;
mod inputs;
mod keys;
mod label_table;
mod last_copy;
mod ledger;
mod list_labels;
mod lists;
mod memory;
mod missing_records;
mod node_detail;
mod node_groups;
mod node_warnings;
mod nodes;
mod operators;
mod outages;
mod owner;
mod page;
mod paging;
mod payouts;
mod policies;
mod pool;
mod queue;
mod reach;
mod readings;
mod records;
mod reliability;
mod restore;
mod rules;
mod settings;
mod shadow;
mod staging;
mod state;
mod statements;
mod status;
mod summary;
#[cfg(test)]
mod tests;
mod units;
mod validators;
mod verdict;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

pub use alert_codes::{AlertCode, AlertScope};
pub use approvals::{
    ApprovalsView, ApproverView, ApproversView, ChangeRequestDetail, ChangeRequestView, PolicyApproved,
};
pub use cause::{Cause, CauseKind};
pub use changes::{CHANGE_TOPICS, ChangeContext, ChangeHeading, ChangeView, Changes, NamedNode, ReplacedPolicy};
pub use checks::{
    ApprovedEndpoint, CheckView, ChecksStatus, HealthView, MemberChecks, NodeChecked, RoundChecks, ServiceView,
};
pub use cluster::{MemberChanged, MemberView, Members, PermitView, Permits};
pub use decisions::{
    Accepted, Banned, Changed, Compensated, CompensationDryRun, DryRunLine, EffectiveFrom, Rewound, SettingsChanged,
    SettingsPreview, Warning,
};
pub use deductions::{DeductionLine, Deductions};
pub use diagnosis::{Diagnosis, Evidence, shares_silence};
pub use differences::{COMPONENT_KEY, ConfigKey, Difference, PolicyAbout, PolicyParts};
pub use earnings::{Amounts, Earnings, EarningsBy, EarningsPeriod, EntriesTotal, NodeEarnings, Payment, SumStatus};
pub use forecast_fit::{ForecastFit, HorizonScore, ScoredConstants};
pub use health::{Conditions, HealthState, MembersByActivity, NetworkHealth, PoolHealth, Stoppage, tolerated_failures};
pub use history::{
    BanView, Bans, FaultView, MarksView, MoveView, RoundMember, RoundSummary, RoundView, Rounds, SlotPart, cause_names,
};
pub use incident::IncidentView;
pub use inputs::{FaultSaid, InputRow, InputsView, JudgedView, PaidView, RowAnswer, TariffView};
use kernel::{AuthMethod, Ip, NodeId, RoundId, State};
pub use keys::{FormerKey, KeyView, Keys, Ownership, TermsView, successor};
pub use label_table::{LabelChangeView, LabelRowBody, LabelTableBody, LabelValue, LabelsSet};
pub use last_copy::{back_up_first, records_file_gone_hint};
pub use ledger::{AccountView, Entries, EntryView, Paid, RewardView, Rewards, TransferDone};
pub use list_labels::ListLabelChange;
pub use lists::{
    FirstOwnerBody, LabelsBody, ListChange, ListMembership, ListRowBody, ListSynced, ListView, Lists, SkippedRows,
    SyncListBody, labels_of,
};
pub use memory::{HandoverView, MemoriesView};
pub use missing_records::MissingRecords;
pub use node_detail::{BanNow, NodeDetail};
pub use node_groups::{GroupCount, GroupTallies, GroupTally, NodeGroup, OutageStart, since_clause};
pub use node_warnings::NodeWarning;
pub use nodes::{
    NodeObservation, NodeView, Nodes, OtherNode, Removed, is_connected, last_answer_ms, last_success_ms, other_view,
    points_of,
};
pub use operators::{OperatorView, Operators, WhoAmI};
pub use outages::{CauseCount, NodeOutage, OutageGroup, OutageList, OutageView, RecentOutages};
pub use owner::{
    MaintenanceAdded, MaintenanceList, MaintenanceView, MaintenanceWindow, NextMaintenance, ObjectionView, Objections,
    OwnerEvent, RetirementView,
};
pub use page::{PageBody, PageView};
pub use paging::{HistoryLinks, PageLinks, SinceView};
pub use payouts::{
    AddressChange, ClosePayoutBody, MembersAndPoints, PayoutAnswer, PayoutPreview, PayoutRowView, PayoutRows,
    PayoutSum, PayoutTerms, PayoutView, PayoutWarning, Payouts, ReturnAnswer, ReturnPayoutBody,
};
pub use policies::{
    FailureView, FaultyRounds, PoliciesView, PolicyView, PreviousPolicy, ReplicaView, ScheduledView, SlotFault,
    SlotView, Slots, UploadView, replicas,
};
pub use pool::{
    AddressFamily, EndpointOrigin, OldPoolView, OldReason, PoolCandidate, PoolEntryView, PoolRest, PoolState, PoolView,
};
pub use queue::{Outdated, Queue, QueueEntry};
pub use reach::{HistoryNeed, HistoryReach};
pub use readings::{PolicyReadings, ReportedView, reading_numbers, readings_text};
pub use records::{
    CertificateView, ImportRefusal, ImportedRecords, RecordFeeView, RecordRange, RecordView, RecordsPage, RefusedBatch,
    SignatureView, SignedTimeView, Submitted, header_text, signature_text,
};
pub use reliability::{
    ForecastColumns, HorizonView, MedianUptime, NetworkForecast, NodeForecast, Percent, ReliabilityColumns,
    ReliabilityView, UptimeShare, UptimeView,
};
pub use restore::{
    ChangeAfterBackup, ChangesAfterBackup, MissingRoundsView, RestoreStatus, RestoreView, lost_history_hint,
};
pub use rules::{ComingRule, RuleView, RulesView, SlotRules};
use serde::Serialize;
use serde_json::Value;
pub use settings::{SettingKeyView, SettingKeys, SettingsNext, SettingsView, ValueInUse, VersionsNext};
pub use shadow::{
    DiffersView, ShadowFault, ShadowOf, ShadowRound, ShadowStatus, ShadowStop, ShadowView, SumsView, WorstStandingView,
};
pub use staging::{DryRunView, Rehearsed, RemovedView, StagedView, TrialView};
pub use state::{NodeState, StateFilter, StateView};
pub use statements::{HoldingView, StatementView, StatementsView, ValidatorProgress};
pub use status::{
    Alert, BackupStatus, Check, ClusterAlert, ClusterAlerts, ForgeryView, GroupStatus, OwnStatus, Ready, RecordsStatus,
    RefusalView, Refusals, RefusedNode, SigningPolicyView, Status, ValidatorStatus,
};
pub use summary::{HeldMember, MemberCounts, MemberSummary, NodeCounts};
pub use units::Unit;
pub use validators::{CopiesView, UnsealedView, ValidatorView, ValidatorsView};
pub use verdict::{ActivatedPolicies, PolicyConcern, PolicyVerdict, PolicyWarnings};

/// Why no value of a view fails to serialize. A `PathBuf` or a `u128` could, so a view has them as text.
const ALWAYS_JSON: &str = "a view has only texts, numbers of up to 64 bits, lists, and maps with text keys";

/// Converts a view to a JSON value.
pub fn to_json<T: Serialize>(view: &T) -> Value {
    serde_json::to_value(view).expect(ALWAYS_JSON)
}

/// Converts a view to one line of JSON, with its fields in the order of their declaration.
pub fn to_json_text<T: Serialize>(view: &T) -> String {
    serde_json::to_string(view).expect(ALWAYS_JSON)
}

/// The text; `None` if it is empty.
pub fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_string())
}

/// The round number; `None` for round 0, which stands for no round.
pub const fn nonzero_round(round: RoundId) -> Option<u64> {
    if round.0 == 0 { None } else { Some(round.0) }
}

/// The display name of a member or super; `None` if it has none or is unknown. History names a member by the key of its
/// time, so a replaced key has the name of its successor.
pub fn name_of(state: &State, node: &NodeId) -> Option<String> {
    let member = state.members.get(node).or_else(|| state.members.get(&state.latest_key(node)));
    let member = member.map(|member| member.profile.name.as_str());
    let seat = || state.group.seats.iter().find(|row| row.holder.node == *node).map(|row| row.holder.name.as_str());
    member.or_else(seat).and_then(non_empty)
}

/// Formats an IP address.
pub fn format_ip(ip: &Ip) -> String {
    match ip {
        Ip::V4(bytes) => IpAddr::V4(Ipv4Addr::from(*bytes)).to_string(),
        Ip::V6(bytes) => IpAddr::V6(Ipv6Addr::from(*bytes)).to_string(),
    }
}

/// The name of an operator's authentication method.
pub const fn operator_name(by: AuthMethod) -> &'static str {
    match by {
        AuthMethod::Token => "token",
        AuthMethod::Socket => "socket",
        AuthMethod::File => "file",
        AuthMethod::Console => "console",
    }
}
