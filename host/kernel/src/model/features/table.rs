//! The table of all features, each with its level.
//!
//! A change in what `apply` does, or in what is stored, needs a new row at the end. Its level must be one that no release
//! has; `tests/tidy` checks that. The last row sets [`FeatureLevel::NEWEST`], and with it the format of the stored state.

use super::FeatureLevel;

macro_rules! features {
    ($(#[$doc:meta] $name:ident = $level:literal,)*) => {
        /// A behaviour that applies from some feature level on. Features are ordered by level, so a cluster that has the
        /// greater of two features has both.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Feature {
            $(#[$doc] $name,)*
        }

        impl Feature {
            const ALL: &[Self] = &[$(Self::$name,)*];
            pub(super) const NEWEST: Self = *Self::ALL.last().unwrap();

            /// The first level at which the feature applies.
            pub const fn level(self) -> FeatureLevel {
                match self {
                    $(Self::$name => FeatureLevel($level),)*
                }
            }
        }
    };
}

features! {
    // Release 0.1.0
    /// Everything that the first release can do.
    Original = 0,

    // Release 0.2.0
    /// Strikes belong to the ban policy that counted them, and are saved with its memory.
    StrikesPerPolicy = 1,
    /// The end of a ban clears strikes and memory.
    FreshStartAfterBan = 1,
    /// A ban that a guardrail postpones stays pending, even if the policy cleared its memory.
    PendingBans = 1,
    /// A policy stays active if it fails only because an operator lowered a limit, except for that of time.
    LoweredLimits = 1,
    /// A slot stores whether its policy has missed the deadline under several leaders.
    DeadlineLeaders = 1,
    /// The state has the points and the fuel that the policies last needed.
    PolicyUsage = 1,
    /// A narrower `cluster.accept_versions` takes effect after the notice period.
    VersionNotice = 1,
    /// A config file changes settings only in a group of one super, which also read the last file.
    ConfigFileOwner = 1,
    /// Each amount, and the total of all points ever issued, stay within 2^53 − 1.
    PointsLimit = 1,
    /// A repeated claim or transfer needs the same amount and receiver, instead of the same bytes.
    RepeatsByContent = 1,
    /// A compensation with a key is paid once.
    CompensationKeys = 1,
    /// Each settlement stores a digest of the holdings, so that supers can compare their states.
    HoldingsDigest = 1,
    /// A restore records the earlier incarnations of the cluster, and empties the queue.
    RestoreHistory = 1,
    /// The change log says why a super was removed.
    SuperRemovalReason = 1,

    // Release 0.3.0
    /// The answers to operators' requests with an [`idempotency`](crate::apply::idempotency) key are stored.
    IdempotencyKeys = 2,
    /// Operators can [`remove`](crate::rules::members::remove) members that have left.
    MemberRemoval = 2,
    /// A member is not forgotten before all its claims have expired, instead of only the last one.
    LatestClaimExpiry = 2,
    /// The change log has singular nouns for a compensation of one line or one point.
    SingularNouns = 2,
    /// Every leader merges unconfirmed silence, so an audit refuses the merge of the first release.
    UnconfirmedSilence = 2,

    // Release 0.4.0
    /// History keeps the members and policies that the state deletes.
    DeletedRowsInHistory = 3,
    /// Each ban is stored with its [`grounds`](crate::rules::standing::grounds).
    BanGrounds = 3,
    /// The log stores each [`statement`](crate::rules::points::statement) that a quorum of the validators has signed.
    Statements = 3,
    /// Settlements count each member's uptime and failures. See [`reliability`](crate::rules::members::reliability).
    Reliability = 3,
    /// An [`owner`](crate::rules::members::owner) can declare maintenance, retire a member and object to a ban.
    OwnerRequests = 3,

    // Release 0.5.0
    /// Supers and validators join with [`permits`](crate::rules::access::permits).
    Permits = 4,
    /// The values of members that change in each round are stored as columns.
    HotColumns = 4,
    /// Changed profiles are stored in a journal.
    ProfileJournal = 4,

    // Release 0.6.0
    /// Members declare services, and a policy in a fourth slot [`checks`](crate::observe::checks) them.
    Checks = 5,
    /// The record of a round has its [`exceptions`](crate::rules::rounds::exceptions).
    RoundExceptions = 5,
    /// The record of a round counts the banned members.
    BannedCount = 5,
    /// An answer can end a suspension in a suspect round.
    RecoveryInSuspectRounds = 5,
    /// A goodbye spares the strike even if the member returns before the settlement.
    GoodbyeOutlastsReturn = 5,
    /// A round that a goodbye excuses is not paid.
    UnpaidGoodbye = 5,
    /// A retired member loses no uptime.
    RetiredIsNotDown = 5,
    /// Members with points can be removed. Their wallets get the points, and a retired key stays refused.
    RemovalToWallet = 5,
    /// A member leaves the queue after an absence of `guardrails.forget_days`, even without a ban.
    AbandonedMembersLeave = 5,
    /// Signed requests have [`receipts`](crate::rules::points::receipts) and idempotency keys.
    Receipts = 5,
    /// The sequence of a signed request has a limit.
    SequenceLimit = 5,
    /// Claims, transfers, owners' requests and records with a fee must be [`signed`](crate::model::access::signed).
    AuthorSignatures = 5,
    /// An objection contests one decision, and a member can object to a later one meanwhile.
    NumberedObjections = 5,
    /// No rollback returns to a policy that was rolled back, or cancels an automatic one.
    FinalRollbacks = 5,
    /// Repeating an activation, a change of settings or class, or the acceptance of moves has no effect.
    IdempotentOperations = 5,
    /// Each slot counts the faults of its policy in a row.
    FaultSeries = 5,
    /// The change log tells a rollback from an activation.
    PolicyChangeKinds = 5,
    /// The change log has the length of a round at the time of a change.
    LoggedInterval = 5,
    /// A jump of the [`time`](crate::rules::time) is stored, delays deletions, protects maintenance, and can be undone.
    TimeCorrections = 5,
    /// Texts of operators and owners must be [`plain`](crate::base::plain), and their limits count characters.
    PlainTexts = 5,
    /// A network can be closed, and keys can be expelled. See [`admission`](crate::rules::members::admission).
    Admission = 5,
    /// An open network limits the members of each /48.
    SiteLimit = 5,
    /// Operators can have [`names`](crate::rules::access::operators) and roles, and changes have an author.
    NamedOperators = 5,
    /// A member can have an owner [`key`](crate::rules::members::owner::key), and can get a new key of its own.
    OwnerKeys = 5,
    /// Policies can need [`approval`](crate::rules::approvals::policies).
    PolicyApprovals = 5,
    /// Members can have a payout address, and operators close each [`payout`](crate::rules::points::payout).
    Payouts = 5,
    /// Supers report coarser times.
    CoarseTimes = 5,
    /// History stores settlements, rounds and sums as columns.
    HistoryColumns = 5,
    /// History splits large rows into pieces.
    RowPieces = 5,
    /// History has subtotals of earnings, and the periods for which they may be incomplete.
    EarningsHistory = 5,

    // Release 0.7.0
    /// A failed check is excused if other services show its cause too.
    CommonCauses = 6,
    /// The [`pool`](crate::rules::checks::pool) has its own rule, and each member in it has a stored place.
    PoolPlaces = 6,
    /// Reports name the addresses that checks tried.
    TriedAddresses = 6,
    /// While the cluster's time is in doubt, a reply can pass by the time of a super's clock.
    CheckClockOffsets = 6,
    /// Failures of DNS, TLS, certificates and headers have more exact reasons.
    DetailedCheckReasons = 6,
    /// Other [`changes`](crate::rules::approvals::changes) than policies can need approvals.
    ChangeApprovals = 6,
    /// An admin can remove the approvers over the admin socket.
    ApproverReset = 6,
    /// While there are approvers, a token cannot admit a super.
    NoSuperByToken = 6,
    /// A token ends with the token that created it.
    TokensEndWithCreator = 6,
    /// The key of a removed member keeps its owner.
    RemovedKeyKeepsOwner = 6,
    /// History has the [`past`](crate::model::members::PastOwner) owners of members.
    PastOwners = 6,
    /// An expelled member can be admitted again for a payout, even if it is retired.
    ReadmissionForPayout = 6,
    /// A payout can have a price and a cut-off.
    PayoutTerms = 6,
    /// A close can be bound to its preview by a digest.
    PayoutDigest = 6,
    /// Rows of a payout can be returned.
    PayoutReturns = 6,
    /// The minimum of a payout applies per address, instead of per member.
    MinimumPerAddress = 6,
    /// Points wait for a payout after their member has left, even without an address.
    PointsAwaitPayout = 6,
    /// Payout addresses can be hidden, and limited to those of Ethereum.
    PayoutAddressSettings = 6,
    /// A member's claims are counted apart from its payouts.
    ClaimTotals = 6,
    /// The record of a round counts the members that have [`left`](crate::RoundRecord::left).
    LeftCount = 6,
    /// History sums up presence by day.
    DailyPresence = 6,
    /// A [`restore`](crate::restore) repeats later decisions, and stops payouts until it is confirmed.
    RestoreRecovery = 6,
    /// A member that was not seen since an outage of the supers leaves the queue without a strike.
    LeaveAfterOutage = 6,
    /// Reports name the members that a super rejected.
    RejectedInReports = 6,

    // Release 0.8.0
    /// Members and the records of rounds have the [`facts`](crate::model::rounds::facts) of each round.
    RoundFacts = 7,
    /// One function decides [`blame`](crate::observe::rounds::blame), and reports have its excuses. The guard ignores checks.
    Blame = 7,
    /// Only a super that expects members can confirm a silence.
    ConfirmationNeedsMembers = 7,
    /// A failed check counts although another super has no result.
    FailureOutweighsUnknown = 7,
    /// A failure without a [`common_cause`](crate::observe::checks::common_cause) is the member's own, and is damped.
    OwnFailures = 7,
    /// Single places in the pool become old, instead of the whole pool.
    OldPoolPlaces = 7,
    /// The state has the address at which a name passed.
    ResolvedAddresses = 7,
    /// An endpoint can have a scheme.
    EndpointSchemes = 7,
    /// Approved endpoints can share an address if their paths differ.
    SharedAddresses = 7,
    /// A member that a restore or an outage removed from the queue loses uptime after a grace period.
    LimitedReconnectGrace = 7,
    /// Members can come from a [`list`](crate::rules::members::list), and their owners can claim them.
    Lists = 7,
    /// Members can have [`labels`](crate::rules::members::labels).
    Labels = 7,
    /// The state has the texts of the first page.
    PageTexts = 7,
    /// A request for approvals stores its change or its payout's rows, and a close pays those rows.
    RequestAttachments = 7,
    /// With a cut-off, the digest of a preview is that of its rows.
    PayoutRowsDigest = 7,
    /// A payout stores how many payouts were closed before its return.
    ReturnOrder = 7,
    /// A slot stores the latest faults of each policy.
    PolicyFailures = 7,
    /// The report of a restore is whole, and stays after its confirmation.
    WholeRestoreReport = 7,

    // Release 0.9.0
    /// Policies can request the members' labels, owners, response times and time away.
    MemberColumns = 8,
    /// Settlements count each member's time [`away`](crate::rules::members::away).
    TimeAway = 8,
    /// A member's tag covers its labels.
    LabelsInTag = 8,
    /// A policy's [`ban`](crate::rules::standing::ban) of a listed member has its length, and ends with a fresh start.
    ListedBanLength = 8,
    /// The state names the reward policy that last asked for points.
    PayingPolicy = 8,
    /// A batch has facts about its authors, and the state counts each author's records of the day.
    AuthorFacts = 8,
    /// The leader renews the [`attempts`](crate::rules::records::attempts) that a validator has lost.
    AttemptRenewal = 8,
    /// One operation retries all batches.
    RetryAllBatches = 8,
    /// Each super reports its config file, and the state decides which edits apply.
    ConfigFileReports = 8,
    /// `apply` tests whether a config file may add a validator.
    FileValidatorCheck = 8,
    /// Default periods have fewer rounds if rounds are long.
    FittedPeriods = 8,
    /// A check's request can have a placeholder for the supers' secret.
    CheckSecrets = 8,
    /// A check can make two requests.
    SecondCheckRequest = 8,
    /// A [`spot`](crate::rules::checks::spot) check changes the pool between rounds.
    SpotChecks = 8,
    /// Reports say what the names did over IPv6.
    Ipv6Results = 8,
    /// The wrong protocol or certificate at another address of a name counts against its place in the pool.
    WrongAtOtherAddress = 8,
    /// A name without an address has a reason of its own.
    NoAddressReason = 8,
    /// An approved endpoint keeps the spelling of its URL.
    EndpointSpelling = 8,
    /// A common cause compares a failed value with those of other services, instead of with the usual value.
    ValuesAgainstPeers = 8,
    /// A doubt about a super's [`link`](crate::observe::rounds::link) excuses pings and checks.
    LinkDoubts = 8,
    /// In a suspect round, a silent check beside a missed ping does not count against a place in the pool.
    CutOffKeepsPlace = 8,
    /// An answer clears strikes in a suspect round too.
    AnswerClearsStrikes = 8,
    /// Members have [`outages`](crate::rules::members::outages), and one that is surely down stays so in a suspect round.
    Outages = 8,
    /// A member has the time at which its last restriction began or ended.
    RestrictionTimes = 8,
    /// A listed member loses no uptime before it is queued.
    UptimeOnceQueued = 8,
    /// A weight can be 0.
    ZeroWeight = 8,
    /// A claimed member can change its path.
    ClaimCoversServer = 8,
    /// A [sync](crate::rules::members::list::apply) and the return of a payout are one command each.
    AtomicPlans = 8,
    /// The first page can link to the project's site.
    PageLink = 8,
    /// The state has the time of the last [`backup`](crate::restore::backup).
    BackupTime = 8,
    /// A restore merges the balances of all members. See [`branches`](crate::restore::branches).
    RestoreBranches = 8,

    // Release 0.10.0
    /// A seal has the [`times`](crate::model::records::times) that its validators have signed.
    SignedTimes = 9,
    /// No set of validators is dropped, and the state remembers [`past`](crate::rules::records::past) records.
    KeptRecords = 9,
    /// Every super names its incarnation in the messages of Raft.
    RaftIncarnation = 9,
    /// After a restore, the validators of the surviving files return, and the other supers if the operator keeps them.
    ReturningNodes = 9,
    /// Policies can read a label as a number, and one decision sets a [`table`](crate::rules::members::labels::table) of labels.
    Quantities = 9,
    /// A rollback cancels a scheduled activation, and then keeps the active policy.
    OneStepRollback = 9,
    /// The state knows how long the [`pay`](crate::rules::policies::pay_flow) has paused.
    PayFlow = 9,
    /// A policy can import WASI, whose functions all fail.
    WasiImports = 9,
    /// The moves of a listed member name its ban, although it serves the ban as a suspension.
    ListedBanMoves = 9,

    // Release 0.11.0
    /// A restore keeps the latest seals, and validators accept those of an earlier incarnation.
    KeptSeals = 10,
    /// An admin can add the sets of validators that were saved with an export.
    ImportedSets = 10,
    /// Keyframes share their unchanged rows, and history stores the constant parts of settlements once for many rounds.
    CompactHistory = 10,
    /// A component can have more than 4 MiB.
    LargeComponents = 10,
    /// A new attempt refuses the records on which validators have a [`disagreement`](crate::rules::records::disagreement).
    DisputedRecords = 10,
    /// Given-up records need copies again once a validator stores them, and are no part of the tag of the validators.
    ReturnedRecords = 10,
    /// The limit of a round's points does not fall when members leave, and a table of labels follows a replaced key.
    SteadyShares = 10,
    /// A newly staged policy gets constant answers to what its language's runtime asks of WASI.
    WasiAnswers = 10,
    /// Departed members free their [places](crate::rules::members::network_limit), and the keys of payments outlast many later ones.
    LongTermLimits = 10,
    /// The only working member is [judged](crate::observe::rounds::lone), and the state notes that a banned follower runs again.
    LoneBans = 10,

    // Release 0.12.0
    /// The wall clock of a newly staged policy shows the time of its call.
    WallClock = 11,
    /// History stores a component compressed and in pieces.
    PackedComponents = 11,
    /// Payouts wait for each sign of [missing history](crate::restore::hold), not only for a restore.
    MissingHistory = 11,
    /// The cluster stores the lines of compensations, and pays each once.
    PaidLines = 11,
    /// One operation bans several members.
    GroupBans = 11,

    // Release 0.13.0
    /// Memory and strikes belong to their schema at each [`handover`](crate::rules::policies::memory::handover), and a schema can extend another.
    MemoryBySchema = 12,
    /// A connection that closes during the TLS handshake of a check has its own reason.
    HandshakeClosedReason = 12,
    /// The pool forgets a member's failures one by one. See [`damping`](crate::model::checks::damping).
    GradualDamping = 12,
    /// Only a restore ends the [hold](crate::restore::hold) for lost history, and a certificate of it stops records.
    LostHistory = 12,
    /// A named admin can [renew](crate::rules::access::operators) their own token.
    TokenRenewal = 12,

    // Release 0.14.0
    /// Time does not end a [`hold`](crate::rules::standing::hold), and only exclusions in force use the guardrails' limit.
    LastingHolds = 13,
    /// Checks add up over supers and mirrors: [`damping`](crate::model::checks::damping) counts shares, a file that most mirrors lack costs no place, and a failure stays known at other supers. A service's path can have `+` and `%20`.
    CombinedChecks = 13,
    /// Followers get time to adapt to shorter rounds. See [`shortening`](crate::rules::rounds::shortening).
    RoundLengthGrace = 13,
    /// Operators can declare [`maintenance`](crate::rules::members::maintenance).
    OperatorMaintenance = 13,
    /// A slot saves several memories, a schema can [add to](crate::model::policies::memory::layout) another, and a restore returns the reward policy's memory with the points.
    SharedMemory = 13,
    /// Reports and the state have the [certificate](crate::rules::checks::expiry) of a service that will soon expire.
    CertificateWarnings = 13,

    // Release 0.15.0
    /// An ended set of validators counts only for its [`tenure`](crate::model::records::tenure), and an admin can withdraw it.
    Tenures = 14,
    /// In a window, a failure shows no common cause and is not remembered by the pool, and a pass counts for the guard.
    PlannedWork = 14,
    /// A member that is dropped from its list holds no URL, even if it has an owner.
    ReleasedUrls = 14,
    /// A member's [last ban](crate::model::standing::LastBan) is stored, and policies can read it in two columns.
    LastBans = 14,

    // Release 0.16.0
    /// Safe defaults: a close names the last payout, only chosen policies decide, a deleted [section](crate::rules::settings::config_file) keeps its policy, `cluster.admission` can be `local`, and more decisions accept a tag.
    SafeDefaults = 15,
    /// One operation activates policies in several slots, all or none.
    JointActivation = 15,
    /// Reports have a column for each name of `readings.names`, which reward and ban policies can request.
    Readings = 15,
    /// A restore gives the earlier incarnation an end, and an admin can reopen one of its validator sets.
    IncarnationEnds = 15,

    // Release 0.17.0
    /// Only an operator rolls a policy back. The state remembers rollbacks, series of faults, deductions and high fuel.
    GuardedPolicies = 16,
    /// A ban keeps its [length in time](crate::rules::standing::ban::length) when rounds change. An upgrade hides payout addresses.
    TimedBans = 16,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_features_are_ordered_by_level() {
        assert!(Feature::ALL.is_sorted_by_key(|feature| feature.level()));
    }

    #[test]
    fn a_feature_applies_from_its_level_on() {
        assert_eq!([4, 5, 6].map(|level| FeatureLevel(level).has(Feature::Checks)), [false, true, true]);
    }
}
