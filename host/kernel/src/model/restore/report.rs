//! The report of what followed the backup of a restored cluster.

use minicbor::{Decode, Encode};

use crate::{NodeId, Points};

/// The most names that a [`Finding`] lists as examples.
pub const EXAMPLES: usize = 5;

/// The report of a restore. [`State::restore_differences`](crate::State::restore_differences) lists what
/// differs from the backup.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RestoreReport {
    /// The cluster's time in the backup, ms since 1970.
    #[n(0)]
    pub backup_ms: u64,
    /// The cluster's time after the restore.
    #[n(1)]
    pub restored_ms: u64,
    /// The time of the state from which decisions were [recovered](crate::restore::recovery); `None` if there was none.
    #[n(2)]
    pub recovered_until_ms: Option<u64>,
    /// Counts of the differences, which only a restore at feature level 6 has stored.
    #[n(3)]
    pub findings: Vec<Finding>,
}

crate::named_enum! {
    /// A kind of change that followed a backup.
    #[derive(PartialOrd, Ord, Encode, Decode)]
    #[cbor(index_only)]
    pub enum Subject {
        #[n(0)]
        Payouts = "payouts",
        #[n(1)]
        Returns = "returns",
        /// Earned points that only the later state had. Below feature level 8, they were lost.
        #[n(13)]
        Points = "points",
        #[n(11)]
        Compensations = "compensations",
        #[n(14)]
        Claims = "claims",
        /// Penalties, and whatever else has lowered the earned points of a member.
        #[n(15)]
        Deductions = "deductions",
        #[n(16)]
        Wallets = "wallets",
        #[n(8)]
        Joins = "joins",
        #[n(17)]
        Removals = "removals",
        #[n(10)]
        Retirements = "retirements",
        #[n(9)]
        Admissions = "admissions",
        #[n(2)]
        Expulsions = "expulsions",
        #[n(3)]
        KeyReplacements = "key_replacements",
        /// Owner keys and payout addresses.
        #[n(4)]
        Owners = "owners_and_addresses",
        #[n(18)]
        Maintenance = "maintenance",
        #[n(19)]
        Endpoints = "endpoints",
        #[n(29)]
        Lists = "lists",
        #[n(30)]
        Labels = "labels",
        #[n(20)]
        Classes = "classes",
        /// Bans and suspensions that began or ended.
        #[n(21)]
        Bans = "bans",
        #[n(22)]
        Objections = "objections",
        #[n(5)]
        Approvers = "approvers",
        /// Changes that waited for approvals.
        #[n(23)]
        Requests = "requests",
        #[n(6)]
        Settings = "settings",
        #[n(7)]
        Policies = "policies",
        /// A [memory](crate::restore::memory) of the reward slot, by its schema. A lost one may not fit the points.
        #[n(34)]
        RewardMemory = "reward_memory",
        #[n(24)]
        Supers = "supers",
        #[n(25)]
        Validators = "validators",
        /// The sets of validators that the incarnation with this genesis had after the backup.
        #[n(32)]
        Signers = "signers",
        #[n(26)]
        Operators = "operators",
        /// Join tokens and invitations.
        #[n(27)]
        Tokens = "tokens",
        #[n(28)]
        Records = "records",
        /// What a validator has seen of a history that the restored files [lack](crate::restore::hold).
        #[n(33)]
        History = "history",
        /// Earlier restores that nobody confirmed.
        #[n(12)]
        Restores = "unconfirmed_restores",
        /// What the two sides of a fork have done, and no restore can reconcile.
        #[n(31)]
        Conflicts = "conflicts",
    }
}

/// One difference between the backup and the later state.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Difference {
    #[n(0)]
    pub subject: Subject,
    /// Whether the restored cluster has this change again.
    #[n(1)]
    pub is_applied: bool,
    /// The key of the node or wallet, or else the name of what has changed.
    #[n(2)]
    pub name: String,
    /// The change in words; may be empty.
    #[n(3)]
    pub detail: String,
    /// The points that it is about.
    #[n(4)]
    pub points: Option<Points>,
}

impl Difference {
    pub(crate) fn lost(subject: Subject, name: impl ToString, detail: impl Into<String>) -> Self {
        Self { subject, is_applied: false, name: name.to_string(), detail: detail.into(), points: None }
    }

    pub(crate) fn applied(subject: Subject, name: impl ToString, detail: impl Into<String>) -> Self {
        Self { is_applied: true, ..Self::lost(subject, name, detail) }
    }

    pub(crate) fn with_points(self, points: Points) -> Self {
        Self { points: Some(points), ..self }
    }

    /// The key in `name`.
    pub fn node(&self) -> Option<NodeId> {
        self.name.parse().ok()
    }
}

/// The number of differences of one kind that were applied again, or of those that were not.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Finding {
    #[n(0)]
    pub subject: Subject,
    #[n(1)]
    pub is_applied: bool,
    #[n(2)]
    pub count: u32,
    /// The keys or names of the first ones.
    #[n(3)]
    pub examples: Vec<String>,
}

impl Finding {
    pub(crate) fn add(findings: &mut Vec<Self>, Difference { subject, is_applied, name, .. }: Difference) {
        match findings.iter_mut().find(|it| (it.subject, it.is_applied) == (subject, is_applied)) {
            Some(finding) => {
                finding.count = finding.count.saturating_add(1);
                finding.examples.push(name);
                finding.examples.truncate(EXAMPLES);
            }
            None => findings.push(Self { subject, is_applied, count: 1, examples: Vec::from([name]) }),
        }
    }
}
