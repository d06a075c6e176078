//! Fixed limits that are part of the protocol, each with the reason for it. Limits that an operator can change are in
//! [`settings`](crate::model::settings). Limits of one machine, such as its connections, are in the node's config.

/// Permits that have not expired: more than all supers and validators together. Invitations have the same limit of their
/// own. All of them are in a row that every commit writes.
pub const PERMITS: usize = 100;
/// Most keys that one invitation admits.
pub const INVITATION_USES: u32 = 1_000_000;
/// Most keys that operators have expelled, or admitted before their first join. As many replaced keys are stored besides;
/// keys cost nothing, so the oldest of those are dropped.
pub const KEY_STATUSES: usize = 100_000;
/// Named operators. They are in a row that every commit writes.
pub const OPERATORS: usize = 100;
/// Keys that approve policies, and signatures of one payload.
pub const APPROVERS: usize = 16;
/// Longest time until a signed approval or list of approvers expires, and for which a candidate waits for approvals, ms.
/// People need days to read a policy.
pub const APPROVAL_MS: u64 = 7 * 86_400_000;
/// Changes that wait for approvals. They are in the row that every command writes.
pub const CHANGE_REQUESTS: usize = 8;
/// Nodes or addresses that such a change names with their points.
pub const APPROVAL_RECEIVERS: usize = 20;
/// Longest signed payload in the log, bytes: as long as a request to the API can be.
pub const SIGNED_PAYLOAD_BYTES: usize = 64 << 10;
/// Supers whose forged commands are stored.
pub const FORGERIES: usize = 2 * SEATS as usize;
/// How long a forged command is reported while its super stays in the group, ms.
pub const FORGERY_ALERT_MS: u64 = 7 * 86_400_000;
/// Replacements of one member's key within a day.
pub const KEY_REPLACEMENTS_DAY: usize = 3;
/// Replacements of keys at one settlement. Each one moves rows of the table of members.
pub const KEY_REPLACEMENTS_ROUND: usize = 256;
/// Earlier keys that a member's row names.
pub const FORMER_KEYS: usize = 16;
/// The longest validity of a permit, ms: 30 days.
pub const PERMIT_MS: u64 = 30 * 86_400_000;
/// Most supers in a group. Each super has one bit in the byte that stores which supers pinged a member.
pub const SEATS: u8 = 8;
/// Upper bound of the setting `listen.max_followers`. The sizes of messages between supers and [`RECONNECT_SPREAD_MS`]
/// suffice for a full group of such supers.
pub const SUPER_FOLLOWERS: u64 = 125_000;
/// Most changed addresses in one partial report; the others follow in later rounds. Addresses are long, so members that
/// all change theirs could otherwise make a report too large to send. The addresses of its checks have the same limit.
pub const REPORT_ADDRESSES: usize = 2_048;
/// Longest `address` in a pong and longest REST address in a hello, printable characters. Both are stored and shown,
/// but never dialled.
pub const PONG_ADDRESS_CHARS: usize = 64;
/// Unsolicited messages that a follower may send in one round. After that, the super closes the stream and reports the
/// fact `flood`.
pub const UNSOLICITED_MESSAGES: u16 = 100;
/// If a super's event loop is delayed by more than the ping timeout divided by this, the pings in flight are void.
/// Their pongs may have waited for the loop.
pub const VOID_LAG_DIVISOR: u64 = 4;
/// A super counts as lagging in a round if the longest delay in its partial report is above the ping timeout divided by
/// this. If at least half of the supers are lagging, the round is suspect.
pub const SUSPECT_LAG_DIVISOR: u64 = 2;
/// Rounds in a row for which a super that refuses connections because of load has a grace period. After that, the
/// absence of its followers counts. Otherwise a flood of connections could excuse all absences.
pub const LOAD_GRACE_ROUNDS: u32 = 10;
/// If supers fail one after the other, a member may be reconnecting for this number of grace periods. After that, its
/// absence counts. Otherwise unstable supers would hide members that have left.
pub const RECONNECT_GRACES: u64 = 3;
/// A super that receives no new round from the leader for this number of round intervals disconnects its followers. It
/// cannot ping them, so they must reach another super before the grace period ends.
pub const IDLE_INTERVALS: u64 = 2;
/// Number of latest settlements whose queues a super stores. One is not enough: a round uses the queue that was current
/// when the round opened, even if another round has been settled since then.
pub const STORED_QUEUES: usize = 4;
/// Upper limit for the time over which followers spread their reconnects. A super's grace period is at least twice as
/// long as the spread that the supers report.
pub const RECONNECT_SPREAD_MS: u64 = 60_000;
/// Earlier incarnations that a cluster remembers, one for each restore. A node that missed more restores than this must
/// be reconfigured by its owner.
pub const ANCESTORS: usize = 16;
/// Most goodbyes of a member that take effect within [`GOODBYE_WINDOW_MS`]. Otherwise a member could hide every outage
/// behind a goodbye. A member that switches from an accepted version to an unsupported one also uses up a goodbye.
pub const GOODBYES: usize = 3;
/// Period in which the [`GOODBYES`] of a member are counted.
pub const GOODBYE_WINDOW_MS: u64 = 24 * HOUR_MS;
/// Longest time for which a follower retries its goodbye. Docker kills a container 10 s after it has asked it to stop.
pub const GOODBYE_WAIT_MS: u64 = 8_000;
/// Most changed hellos of a member that go through the log in one round, so that a member cannot fill the log.
pub const HELLOS_ROUND: u32 = 10;
/// An activation or a changed setting applies at least this many rounds after the last settled one, because the
/// settlement of the next round may already be in flight.
pub const NOTICE_ROUNDS: u64 = 2;
/// Largest component of a policy, bytes. Limits the compile time and the size of a snapshot.
pub const COMPONENT_BYTES: usize = 32 << 20;
/// Largest component that every release accepts, bytes. A larger one usually contains an interpreter.
pub const SMALL_COMPONENT_BYTES: usize = 4 << 20;
/// Longest time for compiling a small component, s. The compiler has low priority, so a busy machine needs many times
/// its processor time. The largest component gets three times as long.
pub const COMPILE_S: u64 = 300;
/// Longest time for sending a component to a node, s. The largest one then needs about 1 Mbit/s.
pub const COMPONENT_TRANSFER_S: u64 = 300;
/// Longest time until a node has received and compiled a staged component, s.
pub const STAGE_S: u64 = COMPONENT_TRANSFER_S + 3 * COMPILE_S;
/// A component goes through the log in pieces of at most this size, so that no log entry delays heartbeats.
pub const CHUNK_BYTES: usize = 256 << 10;
/// Most candidates per slot. A candidate is a policy that is staged and not in use.
pub const CANDIDATES: usize = 4;
/// A candidate is dropped after this many rounds without use, and so is a component that no policy uses yet.
pub const CANDIDATE_ROUNDS: u64 = 1_000;
/// Longest config of a policy, bytes of JSON.
pub const CONFIG_BYTES: usize = 64 << 10;
/// Most uploaded components that no policy uses yet, complete or not. All of them are in memory. A new upload replaces
/// the one that has been idle for longest, so that abandoned uploads block nobody.
pub const UNUSED_COMPONENTS: usize = 4;
/// Longest reason that a policy or a node gives, bytes.
pub const REASON_BYTES: usize = 200;
/// Longest reason that an operator or an owner gives, characters. Below feature level 5, it counts bytes.
pub const REASON_CHARS: usize = 200;
/// Most lines of one compensation, because all its lines are in one log entry.
pub const COMPENSATIONS: usize = 10_000;
/// Most points of one compensation line, so that a typing error cannot overflow an account.
pub const COMPENSATION_POINTS: i64 = 1_000_000_000_000;
/// Most points that a cluster can ever issue. JSON numbers above 2^53 - 1 lose digits in browsers and in `jq`. As every
/// point in an account was issued once, this limits each balance and each sum.
pub const POINTS: i64 = (1 << 53) - 1;
/// Compensations whose keys are stored, so that the same file is not paid twice: one a day for eleven years. Each adds
/// about 16 bytes to a keyframe.
pub const COMPENSATION_KEYS: usize = 4_096;
/// Lines of compensations that are stored, so that an edited file pays none twice. Each adds about 15 bytes to a keyframe.
pub const PAID_LINES: usize = 50_000;
/// Keys of compensations in the meta row, where they were stored before [`Feature::LongTermLimits`](crate::Feature::LongTermLimits).
pub const META_COMPENSATION_KEYS: usize = 256;
/// Most payouts of a cluster. The summary of each stays in the state permanently; this is one an hour for eleven years.
pub const PAYOUTS: usize = 100_000;
/// Longest name of a payout, ASCII characters.
pub const PAYOUT_NAME_CHARS: usize = 64;
/// Longest payout address, bytes. The unified addresses of Zcash have more than 200.
pub const PAYOUT_ADDRESS_BYTES: usize = 256;
/// Most rows of a payout that one step of a restore returns, or one command below feature level 8.
pub const RETURNED_ROWS: usize = 10_000;
/// Most members that one step of a restore changes in a list, or one command below feature level 8.
pub const LIST_CHANGE_ROWS: usize = 1_000;
/// Most members that a sync changes: it can drop all, and add as many.
pub const SYNC_ROWS: usize = 2 * MEMBERS as usize;
/// Days for which the points of an absent member wait at least for a payout or an address: more than a quarter.
pub const PAYOUT_WAIT_DAYS: u64 = 100;
/// How long the answer to an operator's request with an idempotency key is stored. A script that failed at night can
/// then be repeated in the morning.
pub const IDEMPOTENCY_KEY_MS: u64 = 24 * HOUR_MS;
/// Most answers to requests with an idempotency key that are stored. If there are more, the oldest one is dropped.
pub const ANSWERED_REQUESTS: usize = 4_096;
/// Settings that one command can change. There are fewer keys, so one command can change them all.
pub const SETTING_CHANGES: usize = 100;
/// Values of one key of the config files that the cluster remembers, to recognise old copies.
pub const FILE_VERSIONS: usize = 32;
/// Nodes that one `bans add` or `bans lift` can name.
pub const SELECTED_NODES: usize = 10_000;
/// Members that one command can remove. Their rows are deleted in one transaction, and commands wait for it.
pub const REMOVED_MEMBERS: usize = 10_000;
/// Longest time until a signed claim, transfer or record expires. The answer to it is stored until then, so this limits
/// the number of stored answers.
pub const SIGNED_EXPIRY_MS: u64 = 24 * HOUR_MS;
/// Stored answers to the latest signed requests of one kind and key. They are part of the key's row, which is written
/// with each request.
pub const RECEIPTS: usize = 32;
/// Idempotency keys of a wallet's transfers that are stored after their receipts. A script that pays many receivers and
/// runs again would otherwise pay them twice.
pub const TRANSFER_KEYS: usize = ANSWERED_REQUESTS - RECEIPTS;
/// A signed request may jump to any sequence up to this one, which covers nanoseconds since 1970 until the year 2262.
pub const SEQUENCE_MAX: u64 = i64::MAX as u64;
/// Above [`SEQUENCE_MAX`], a sequence may rise by this much with each request. The rest then lasts for 2^47 requests.
pub const SEQUENCE_STEP: u64 = 1 << 16;
/// Claims of one key that go through the log between two settlements. An over-claim of a key that has earned nothing
/// costs nothing, but is still a log entry, a row of history and an event.
pub const CLAIMS_ROUND: u32 = 8;

/// Requests of a member's owner that take effect between two settlements, so that an owner cannot fill the log.
pub const OWNER_REQUESTS_ROUND: u32 = 8;

/// The quota of maintenance applies to every period of this length.
pub const MAINTENANCE_PERIOD_MS: u64 = 30 * 24 * HOUR_MS;

/// How far ahead maintenance may start. A later start is probably a typing error.
pub const MAINTENANCE_AHEAD_MS: u64 = 90 * 24 * HOUR_MS;

/// Most stored maintenance windows of a member: enough for one a day, in the last period and as far ahead as possible.
pub const MAINTENANCE_WINDOWS: usize = 128;

/// Most active and planned windows that operators can give a member: enough for one a week, as far ahead as possible.
pub const OPERATOR_WINDOWS: usize = 16;

/// Most events about single windows that one decision of an operator causes: a quarter of what a super keeps.
pub const MAINTENANCE_EVENTS: usize = 1_024;

/// The longest window that an operator can declare at once. A longer one is probably a typing error.
pub const OPERATOR_WINDOW_MS: u64 = 30 * 24 * HOUR_MS;

/// Longest text of an objection or of its answer, counted like [`REASON_CHARS`]. Both are part of the state.
pub const OBJECTION_CHARS: usize = 1_000;

/// Time after a rejected objection in which the owner cannot object to the same decision again.
pub const OBJECTION_PAUSE_MS: u64 = 24 * HOUR_MS;
/// Most objections of a member that wait for an answer. Each contests another decision.
pub const OPEN_OBJECTIONS: usize = 4;
/// Most retired keys that are stored only to refuse them. Keys cost nothing, so the oldest are dropped beyond this.
pub const RETIRED_KEYS: usize = 10_000;
/// An empty wallet is dropped after this time.
pub const EMPTY_WALLET_MS: u64 = 24 * HOUR_MS;
/// A clock within this distance of the cluster's time agrees with it, and is used for stamps.
pub const CLOCK_AGREES_MS: u64 = 5_000;
/// A clock beyond this distance is off. If a majority of the supers' clocks is off, following them is a jump.
pub const CLOCK_OFF_MS: u64 = 30_000;
/// Once the supers' clocks have been behind the confirmed time for this long without being set, the cluster's time runs
/// at half speed until they catch up.
pub const CLOCK_STEADY_MS: u64 = 10 * 60 * 1_000;
/// A jump of the cluster's time from this size on is reported to operators.
pub const LARGE_JUMP_MS: u64 = 10 * 60 * 1_000;
/// Running time after which a jump is confirmed. By then, all requests that were signed before it have really expired.
pub const UNCONFIRMED_JUMP_MS: u64 = SIGNED_EXPIRY_MS;
/// Most unconfirmed jumps that are stored separately.
pub const UNCONFIRMED_JUMPS: usize = 8;
/// Most rewinds of the time that searches in history take into account.
pub const STORED_REWINDS: usize = 32;
/// For this long after a rewind, commands with stamps from before it may still enter the log.
pub const STALE_STAMPS_MS: u64 = 60_000;
/// The supers' clocks must be this close to the time that an operator names for a rewind.
pub const REWIND_TOLERANCE_MS: u64 = 5 * 60 * 1_000;
/// Number of members in a block. The data that changes each round and the memory of policies are stored in blocks.
pub const BLOCK_MEMBERS: u32 = 256;
/// Upper bound of the setting `guardrails.members`. It limits the size of every column and bitmap.
pub const MEMBERS: u64 = 1_000_000;
/// A deterministic fault of a policy is counted for this many rounds.
pub const FAULT_WINDOW_ROUNDS: u64 = 10;
/// A slot counts as failing for this long after a fault, but at least for [`FAULT_WINDOW_ROUNDS`].
pub const FAILING_MS: u64 = 15 * 60_000;
/// The same after an automatic rollback of an earlier feature level.
pub const FAILING_ROLLBACK_MS: u64 = 24 * 3_600_000;
/// The cluster reacts when a policy exceeds its time limit this many times in a row (wall-clock faults). If that
/// happened on two leaders, the policy is too slow. A single leader may be a slow machine, so it transfers
/// leadership.
pub const DEADLINE_FAULTS: u32 = 3;
/// Wall-clock faults in a row after which the policy is too slow, even if no other super has led meanwhile.
pub const DEADLINE_FAULTS_ALONE: u32 = 10;
/// The latest rolled-back policies that a slot remembers.
pub const ROLLED_BACK_POLICIES: usize = 32;
/// The latest policies whose large deductions are reported.
pub const DEDUCTING_POLICIES: usize = 16;
/// Longest time until a refused follower retries.
pub const REFUSED_WAIT_MS: u64 = 10 * 60 * 1_000;
/// Rounds after which a follower rejected for capacity retries. Only a settlement frees capacity, and not every one
/// does.
pub const FULL_RETRY_ROUNDS: u64 = 10;
/// Longest wait of a follower after its first failed attempt to connect. It doubles with each further failure.
pub const BACKOFF_MS: u64 = 500;
/// Longest body of a record, bytes.
pub const RECORD_BODY: usize = 64 << 10;
/// Longest header of a record, bytes. The header is a line of JSON before the body.
pub const RECORD_HEADER: usize = 512;
/// Records that a node can forward in one message. A batch has the same limit.
pub const FORWARD_RECORDS: usize = 512;
/// Most validators. A certificate can contain a signature of each of them.
pub const VALIDATORS: usize = 64;
/// Most batches that validators work on at a time: the maximum of `records.handed_out`.
pub const OPEN_BATCHES: usize = 64;
/// Most keys in all versions of the validator set together, which a directory must hold. No set is ever dropped, so no
/// validator can be added beyond this. Replacing one of seven validators takes 15 keys and two tenures.
pub const VALIDATOR_KEYS: usize = 25_000;
/// The longest tenure takes the space of this many keys in a directory, and counts as such towards [`VALIDATOR_KEYS`].
pub const TENURE_KEYS: usize = 6;
/// Latest versions of the validator set that were stored before [`Feature::KeptRecords`](crate::Feature::KeptRecords).
pub const VALIDATOR_SETS: usize = 256;
/// Most ranges in a report of the records that a node has, and in the state's list of past records. A store without
/// gaps needs one for each incarnation.
pub const RECORD_RANGES: usize = 8_192;
/// Keys of former validators that are stored. A validator that returns may already have signed batches that are still
/// open. If it has lost its signatures, it must not sign these batches again.
pub const FORMER_VALIDATORS: usize = 1_024;
/// Most old batches that are cleaned up with each new batch. It is more than one, so that a backlog shrinks.
pub const BATCHES_DROPPED: usize = 4;
/// The period in which the records of an author are counted. It begins at midnight UTC.
pub const AUTHOR_DAY_MS: u64 = 24 * HOUR_MS;
/// Once a day has this number of counters, only members and owners get one of their own.
pub const AUTHOR_COUNTERS: usize = 65_536;
/// Most counters of other days that are dropped with each new batch. It is more than a batch adds.
pub const AUTHOR_COUNTERS_DROPPED: usize = 2 * FORWARD_RECORDS;

const HOUR_MS: u64 = 3_600_000;
