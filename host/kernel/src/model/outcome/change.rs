//! The rows of the change log. Like all rows of history, `apply` writes them and never reads them.

use core::fmt;

use minicbor::{Decode, Encode};

use crate::model::members::Window;
use crate::model::policies::{EMERGENCY, PolicyChangeKind, Slot};
use crate::model::records::SetId;
use crate::{AuthMethod, Digest, Genesis, LogIndex, NodeId, RoundId};

mod untyped;

/// A line of the change log.
#[derive(Clone, Debug, PartialEq, Eq, Default, Encode, Decode)]
pub struct ChangeLogEntry {
    /// Log index of the entry that caused it.
    #[n(0)]
    pub index: LogIndex,
    /// Number of the line within that entry, from 0.
    #[n(1)]
    pub part: u32,
    /// Cluster time, ms since 1970.
    #[n(2)]
    pub now_ms: u64,
    /// How the operator's request was authorized; `None` for other changes, such as an automatic rollback or a new
    /// super.
    #[n(3)]
    pub by: Option<AuthMethod>,
    /// What was changed, for people, such as `setting round.interval_ms`. Code uses [`ChangeLogEntry::about`].
    #[n(4)]
    pub subject: String,
    /// Value before.
    #[n(5)]
    pub from: String,
    /// Value after.
    #[n(6)]
    pub to: String,
    #[n(7)]
    pub reason: String,
    /// The named operator who made it; `None` for all others, and below feature level 5.
    #[n(8)]
    pub operator: Option<String>,
    /// The super that received an operator's request; `None` for other changes, and below feature level 5.
    #[n(9)]
    pub via: Option<NodeId>,
    /// Set if the line is about the policy that decides; always `None` below feature level 5.
    #[n(10)]
    pub policy_change: Option<PolicyChangeKind>,
    /// The length of a round at that time, ms, for numbers of rounds in a config or a setting. `None` for other lines, and
    /// below feature level 5.
    #[n(11)]
    pub interval_ms: Option<u64>,
    /// `None` in the rows of releases up to 0.6.0, and for a subject that only a later release knows. It needs no feature
    /// level: earlier releases skip the field, and no digest or audit covers it.
    #[n(12)]
    pub typed_subject: Option<ChangeSubject>,
}

impl ChangeLogEntry {
    /// A line without time, author and reason.
    pub fn new(subject: ChangeSubject, from: String, to: String) -> Self {
        Self { subject: subject.to_string(), typed_subject: Some(subject), from, to, ..Self::default() }
    }

    /// What the line is about; `None` if only a later release knows that.
    pub fn about(&self) -> Option<ChangeSubject> {
        self.typed_subject.clone().or_else(|| untyped::parse(self))
    }

    /// Whether the line is about an operator or a token. Only operators may read those lists, and so these lines.
    pub fn is_private(&self) -> bool {
        use ChangeSubject::{OperatorAdded, OperatorRevoked, Permit, PermitRevoked};
        matches!(self.about(), Some(OperatorAdded(_) | OperatorRevoked(_) | Permit(_) | PermitRevoked(_)))
    }

    /// Whether the line is only about a detail of one member. Scripts make such changes by the thousand.
    pub fn is_member_detail(&self) -> bool {
        matches!(
            self.about(),
            Some(
                ChangeSubject::Class(_)
                    | ChangeSubject::Endpoint(_)
                    | ChangeSubject::Labels(_)
                    | ChangeSubject::FirstOwner(_)
            )
        )
    }
}

/// What a line of the change log is about. The values before and after are in the line itself.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum ChangeSubject {
    #[n(0)]
    Policy(#[n(0)] Slot, #[n(1)] PolicyStep),
    #[n(1)]
    Approvers,
    /// A change that lacks approvals became the request with this number.
    #[n(240)]
    RequestOpened(#[n(0)] u64),
    #[n(241)]
    RequestApproved(#[n(0)] u64),
    /// The setting with this full name.
    #[n(2)]
    Setting(#[n(0)] String),
    /// An operator banned a member through a round.
    #[n(3)]
    Ban(#[n(0)] NodeId, #[n(1)] RoundId),
    /// An operator banned a number of members through a round.
    #[n(160)]
    BanSeveral {
        #[n(0)]
        members: u64,
        #[n(1)]
        until: RoundId,
    },
    /// An operator declared this window for a member. Without a window, an operator ended its maintenance.
    #[n(170)]
    Maintenance(#[n(0)] NodeId, #[n(1)] Option<Window>),
    /// The same for a number of members.
    #[n(171)]
    MaintenanceOfSeveral(#[n(0)] u64, #[n(1)] Option<Window>),
    #[n(4)]
    LiftOne(#[n(0)] NodeId),
    #[n(5)]
    LiftSeveral,
    /// An operator undid the exclusions by one policy.
    #[n(6)]
    LiftByPolicy,
    /// An operator answered an objection of a member.
    #[n(7)]
    Objection(#[n(0)] NodeId),
    #[n(8)]
    Removal(#[n(0)] NodeId),
    /// An operator removed this number of absent members.
    #[n(9)]
    RemovalOfAbsent(#[n(0)] u64),
    #[n(10)]
    Class(#[n(0)] NodeId),
    #[n(11)]
    Endpoint(#[n(0)] NodeId),
    /// An operator admitted a key. The text lists the terms, each after a comma.
    #[n(12)]
    Admission(#[n(0)] NodeId, #[n(1)] String),
    #[n(13)]
    Expulsion(#[n(0)] NodeId),
    /// The member with this number got another key.
    #[n(14)]
    KeyReplaced(#[n(0)] u32),
    #[n(15)]
    Compensation,
    /// The payout with this name was closed.
    #[n(16)]
    Payout(#[n(0)] String),
    /// Rows of the payout with this name were returned.
    #[n(201)]
    PayoutReturn(#[n(0)] String),
    #[n(17)]
    OperatorAdded(#[n(0)] String),
    #[n(18)]
    OperatorRevoked(#[n(0)] String),
    /// A permit was issued or used.
    #[n(19)]
    Permit(#[n(0)] Digest),
    #[n(20)]
    PermitRevoked(#[n(0)] Digest),
    /// The super with this display name got a seat.
    #[n(21)]
    SuperPromoted(#[n(0)] String),
    #[n(22)]
    SuperRemoved(#[n(0)] String),
    /// An operator added, changed or removed a validator.
    #[n(23)]
    Validator(#[n(0)] NodeId),
    /// Evidence removed a validator.
    #[n(24)]
    Equivocation(#[n(0)] NodeId),
    #[n(25)]
    TrustedPresence,
    #[n(26)]
    BatchRetried {
        #[n(0)]
        batch: u64,
        #[n(1)]
        attempt: u32,
    },
    /// An operator retried all unsealed batches, with their number.
    #[n(40)]
    BatchesRetried(#[n(0)] u64),
    /// An admin accepted the loss of records. The new value is their number.
    #[n(41)]
    RecordLoss,
    /// An admin added sets of validators of earlier incarnations. The new value is their number.
    #[n(145)]
    ImportedSets,
    /// An admin withdrew a set of validators, or undid that.
    #[n(146)]
    SetWithdrawal {
        #[n(0)]
        set: SetId,
        #[n(1)]
        is_withdrawn: bool,
    },
    /// An admin lifted the tenure of a set of validators.
    #[n(147)]
    SetReopened(#[n(0)] SetId),
    /// An earlier incarnation got another end. The values are the two times.
    #[n(148)]
    IncarnationEnd(#[n(0)] Genesis),
    /// An admin's import replaced the keys of a set of validators. The values are both lists.
    #[n(149)]
    SetKeys(#[n(0)] SetId),
    /// A super proposed a forged command of this kind.
    #[n(27)]
    Forgery(#[n(0)] String, #[n(1)] NodeId),
    #[n(28)]
    TimeSet,
    #[n(29)]
    TimeConfirmed,
    #[n(30)]
    FeatureLevel,
    #[n(31)]
    Restore,
    #[n(230)]
    RestoreConfirmed,
    /// This validator has checked rounds that the cluster lacks. The values are the cluster's last round, and its own.
    #[n(231)]
    MissingRounds(#[n(0)] NodeId),
    /// An admin confirmed a restore without the super with this display name.
    #[n(232)]
    SuperGivenUp(#[n(0)] String),
    /// A sync changed the list with this name.
    #[n(32)]
    List(#[n(0)] String),
    /// A listed member got its first owner.
    #[n(33)]
    FirstOwner(#[n(0)] NodeId),
    #[n(34)]
    Labels(#[n(0)] NodeId),
    /// One decision changed the labels with these keys for a number of members.
    #[n(42)]
    LabelTable {
        #[n(0)]
        keys: Vec<String>,
        #[n(1)]
        members: u64,
    },
    /// An operator confirmed that the reward policy is meant to pay nothing for now.
    #[n(43)]
    PayPause,
    /// An operator accepted large deductions.
    #[n(242)]
    Deductions,
    /// The text of the first page with this name.
    #[n(35)]
    Page(#[n(0)] String),
}

/// What happened to a policy of a slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum PolicyStep {
    #[n(0)]
    Staged,
    #[n(1)]
    Approved,
    /// A shadow began or ended.
    #[n(2)]
    Shadow,
    /// An operator's activation or rollback. [`ChangeLogEntry::policy_change`] tells them apart.
    #[n(3)]
    Scheduled {
        #[n(0)]
        round: RoundId,
        #[n(1)]
        emergency: bool,
    },
    /// An automatic rollback from this round on.
    #[n(4)]
    Returned(#[n(0)] RoundId),
    /// The change that was due in this round does not happen.
    #[n(5)]
    Cancelled(#[n(0)] RoundId),
    #[n(6)]
    MovesAccepted,
    #[n(7)]
    Builtin,
    /// The config file names another policy.
    #[n(8)]
    InFile,
}

impl fmt::Display for ChangeSubject {
    /// Earlier releases parse these texts, and the API returns them as `what`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Policy(slot, step) => write!(f, "policy {slot} {step}"),
            Self::Approvers => f.write_str("approvers"),
            Self::RequestOpened(number) => write!(f, "request {number} opened"),
            Self::RequestApproved(number) => write!(f, "request {number} approved"),
            Self::Setting(key) => write!(f, "setting {key}"),
            Self::Ban(node, _) | Self::Removal(node) => write!(f, "member {node}"),
            Self::BanSeveral { members, .. } => write!(f, "bans of members ({members})"),
            Self::LiftOne(_) | Self::LiftSeveral | Self::LiftByPolicy => f.write_str("bans lifted"),
            Self::Maintenance(node, _) => write!(f, "maintenance of {node}"),
            Self::MaintenanceOfSeveral(members, _) => write!(f, "maintenance of members ({members})"),
            Self::Objection(node) => write!(f, "objection of {node}"),
            Self::RemovalOfAbsent(_) => f.write_str("members"),
            Self::Class(node) => write!(f, "class of {node}"),
            Self::Endpoint(node) => write!(f, "endpoint of {node}"),
            Self::Admission(node, _) | Self::Expulsion(node) => write!(f, "key {node}"),
            Self::KeyReplaced(number) => write!(f, "key of member {number}"),
            Self::Compensation => f.write_str("compensation"),
            Self::Payout(name) => write!(f, "payout {name}"),
            Self::PayoutReturn(name) => write!(f, "payout {name} returned"),
            Self::OperatorAdded(name) | Self::OperatorRevoked(name) => write!(f, "operator {name}"),
            Self::Permit(digest) | Self::PermitRevoked(digest) => write!(f, "join token {digest}"),
            Self::SuperPromoted(name) => write!(f, "super {name} promoted"),
            Self::SuperRemoved(name) => write!(f, "super {name} removed"),
            Self::Validator(node) => write!(f, "validator {node}"),
            Self::Equivocation(node) => write!(f, "validator {node} removed by evidence"),
            Self::TrustedPresence => f.write_str("trusted presence"),
            Self::BatchRetried { batch, attempt } => write!(f, "records of batch {batch}, attempt {attempt}"),
            Self::BatchesRetried(count) => write!(f, "records of all unsealed batches ({count})"),
            Self::RecordLoss => f.write_str("lost records"),
            Self::ImportedSets => f.write_str("imported sets of validators"),
            Self::SetWithdrawal { set, .. } | Self::SetReopened(set) => write!(f, "set {set} of validators"),
            Self::IncarnationEnd(genesis) => write!(f, "end of the incarnation {genesis}"),
            Self::SetKeys(set) => write!(f, "keys of the set {set} of validators"),
            Self::Forgery(kind, via) => write!(f, "forged {kind} from super {via}"),
            Self::TimeSet | Self::TimeConfirmed => f.write_str("cluster time"),
            Self::FeatureLevel => f.write_str("feature level"),
            Self::List(name) => write!(f, "list {name}"),
            Self::FirstOwner(node) => write!(f, "owner of {node}"),
            Self::Labels(node) => write!(f, "labels of {node}"),
            Self::LabelTable { keys, members } => write!(f, "labels {} of members ({members})", keys.join(", ")),
            Self::PayPause => f.write_str("pause of the pay"),
            Self::Deductions => f.write_str("deductions"),
            Self::Page(name) => write!(f, "page {name}"),
            Self::RestoreConfirmed => f.write_str("restore confirmed"),
            Self::MissingRounds(node) => write!(f, "rounds of validator {node}"),
            Self::SuperGivenUp(name) => write!(f, "super {name} given up"),
            Self::Restore => f.write_str("cluster restored from a backup"),
        }
    }
}

impl fmt::Display for PolicyStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Staged => f.write_str("staged"),
            Self::Approved => f.write_str("approved"),
            Self::Shadow => f.write_str("shadow"),
            Self::Scheduled { round, emergency: false } => write!(f, "from round {round}"),
            Self::Scheduled { round, emergency: true } => write!(f, "from round {round}; {EMERGENCY}"),
            Self::Returned(round) => write!(f, "returned from round {round}"),
            Self::Cancelled(round) => write!(f, "from round {round} cancelled"),
            Self::MovesAccepted => f.write_str("accepted"),
            Self::Builtin => f.write_str("builtin"),
            Self::InFile => f.write_str("in the file"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_skip_the_subjects_that_they_do_not_know() {
        #[derive(Decode)]
        struct EarlierRow {
            #[n(4)]
            subject: String,
        }

        let row = ChangeLogEntry::new(ChangeSubject::Policy(Slot::Ban, PolicyStep::Staged), String::new(), "to".into());
        let bytes = minicbor::to_vec(&row).unwrap();
        let mut decoder = minicbor::Decoder::new(&bytes);
        assert_eq!(decoder.decode::<EarlierRow>().unwrap().subject, row.subject);
        assert_eq!(decoder.position(), bytes.len());

        let others = bytes.strip_suffix(&*minicbor::to_vec(&row.typed_subject).unwrap()).unwrap();
        let later_subject = (200, [1]);
        let later_step = (0, (Slot::Ban, (200, [1])));
        for later in [minicbor::to_vec(later_subject).unwrap(), minicbor::to_vec(later_step).unwrap()] {
            let bytes = [others, &later].concat();
            let mut decoder = minicbor::Decoder::new(&bytes);
            let decoded: ChangeLogEntry = decoder.decode().unwrap();
            assert_eq!(decoded, ChangeLogEntry { typed_subject: None, ..row.clone() });
            assert_eq!(decoder.position(), bytes.len());
        }
    }
}
