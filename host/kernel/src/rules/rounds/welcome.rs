//! The welcome that a super sends to a follower when it attaches, and again when part of its content changes.

use crate::model::members::ReadingNames;
use crate::model::policies::{ScheduledActivation, Slot};
use crate::observe::rounds::grace::grace_rounds;
use crate::{ClusterId, Digest, Genesis, LogIndex, NodeId, RoundId, State};

/// The answer to an accepted hello.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Welcome {
    /// Name and genesis.
    pub cluster: ClusterId,
    /// The leader; `None` if there is no leader.
    pub leader: Option<NodeId>,
    /// Round interval, ms. A shorter one is announced a round late; see [`shortening`](super::shortening).
    pub interval_ms: u64,
    /// Ping timeout, ms.
    pub timeout_ms: u64,
    /// Version of the active settings.
    pub settings_version: u64,
    /// After a lost connection: reconnect at a random moment within this time, ms.
    pub reconnect_spread_ms: u64,
    /// Longest pause between two attempts to connect, ms.
    pub backoff_cap_ms: u64,
    /// The supers of the group, at most one for each seat.
    pub supers: Vec<SuperAddress>,
    /// Number of supers that a follower connects to.
    pub observers: u32,
    /// Version of the set of validators; 0 = there never was one.
    pub validator_set_version: u64,
    /// Whether an earlier incarnation had validators. Records can then exist without a set.
    pub had_validators: bool,
    /// A directory from before this log index lacks a tenure or a withdrawal; 0 = none has changed.
    pub keys_changed_at: LogIndex,
    /// See [`State::ancestors`]; `None` = not reported.
    pub ancestors: Option<Vec<Genesis>>,
    /// The active and the scheduled policies; `None` = not reported.
    pub policies: Option<Policies>,
    /// The super's clock, ms since 1970; `None` = not reported.
    pub time_ms: Option<u64>,
    /// The URL of this super's REST API and console; `None` = it announces none. Check it before it becomes a link.
    pub public_url: Option<String>,
    /// The readings that supers keep.
    pub reading_names: ReadingNames,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SuperAddress {
    pub key: NodeId,
    /// `host:port` of its gRPC server.
    pub address: String,
}

/// The active and the scheduled policies, as a super knows them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policies {
    /// Log index of the state from which this was read. If two supers send different policies, those with the higher
    /// log index apply.
    pub as_of: LogIndex,
    /// The last settled round in that state.
    pub settled: RoundId,
    /// At most one entry per slot.
    pub slots: Vec<SlotPolicies>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlotPolicies {
    pub slot: Slot,
    /// The policy that decides the next round; `None` = the slot is neutral.
    pub active: Option<PolicyName>,
    /// The scheduled change; `None` = no change is scheduled.
    pub scheduled: Option<ScheduledPolicy>,
}

/// A policy, with the name and version that its author gave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyName {
    pub digest: Digest,
    pub name: String,
    pub version: String,
}

/// A policy that will become active.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledPolicy {
    /// The policy; `None` = the slot becomes neutral.
    pub policy: Option<PolicyName>,
    /// The first round that it decides.
    pub round: RoundId,
    /// Why it is scheduled; `None` if this release does not know the reason.
    pub kind: Option<ScheduledKind>,
}

crate::named_enum! {
    /// Why another policy is scheduled.
    pub enum ScheduledKind {
        /// An operator activated it, or rolled back.
        Scheduled = "scheduled",
        /// The host returns to the previous policy, because the active one failed too often.
        Returned = "returned",
        /// An operator's emergency change, without the usual notice period.
        Emergency = "emergency",
    }
}

/// The content of a welcome that may change. Attached followers get a new welcome when it does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WelcomeContent {
    leader: Option<NodeId>,
    settings_version: u64,
    interval_ms: u64,
    membership_index: LogIndex,
    set_version: u64,
    keys_changed_at: Option<LogIndex>,
    policies: [(Option<Digest>, Option<ScheduledActivation>); Slot::ALL.len()],
}

impl WelcomeContent {
    pub fn of(state: &State) -> Self {
        let policies = Slot::ALL.map(|slot| {
            let row = &state.slot(slot).row;
            (row.active, row.scheduled)
        });

        let settings_version = state.settings.version;
        let interval_ms = state.announced_interval_ms();
        let membership_index = state.group.membership_index;
        let set_version = state.records.validators.version;
        Self {
            leader: state.group.leader,
            settings_version,
            interval_ms,
            membership_index,
            set_version,
            keys_changed_at: state.records.keys_changed_at,
            policies,
        }
    }

    /// Whether active or scheduled policies differ.
    pub fn policies_differ(&self, other: &Self) -> bool {
        self.policies != other.policies
    }
}

impl State {
    /// The welcome of a super whose clock shows `now_ms`. `spread_ms` is that super's
    /// [spread](crate::rules::members::reception::SuperLoad::spread_ms).
    pub fn welcome(&self, spread_ms: u64, now_ms: u64, public_url: Option<String>) -> Welcome {
        let settings = &self.settings.active;
        let grace_ms = grace_rounds(settings, spread_ms).saturating_mul(settings.interval_ms);
        let holders = self.group.seats.iter().map(|row| &row.holder);

        Welcome {
            cluster: self.group.cluster.clone(),
            leader: self.group.leader,
            interval_ms: self.announced_interval_ms(),
            timeout_ms: settings.timeout_ms(),
            settings_version: self.settings.version,
            reconnect_spread_ms: spread_ms,
            backoff_cap_ms: grace_ms / 2,
            supers: holders.map(|holder| SuperAddress { key: holder.node, address: holder.address.clone() }).collect(),
            observers: u32::try_from(settings.observers).unwrap_or(u32::MAX),
            validator_set_version: self.records.validators.version,
            had_validators: self.records.validators.earlier.is_some(),
            keys_changed_at: self.records.keys_changed_at.unwrap_or(LogIndex(0)),
            ancestors: Some(self.ancestors().to_vec()),
            policies: Some(policies(self)),
            time_ms: Some(now_ms),
            public_url,
            reading_names: settings.reading_names.clone(),
        }
    }
}

/// The active and the scheduled policies.
fn policies(state: &State) -> Policies {
    let name = |digest: Digest| {
        let row = state.policies.get(&digest).map(|row| &row.description);
        let text = |text: Option<&String>| text.cloned().unwrap_or_default();
        PolicyName { digest, name: text(row.map(|row| &row.name)), version: text(row.map(|row| &row.version)) }
    };

    // Most clusters have no check. The slot is sent once it has been used, so that followers also see it become empty.
    let is_used = |slot: &Slot| *slot != Slot::Check || state.policies.values().any(|row| row.slot == *slot);
    let slots = Slot::ALL.into_iter().filter(is_used).map(|slot| {
        let row = &state.slot(slot).row;
        let scheduled = row.scheduled.map(|scheduled| ScheduledPolicy {
            policy: scheduled.policy.map(name),
            round: scheduled.round,
            kind: Some(kind(&scheduled)),
        });
        SlotPolicies { slot, active: row.active.map(name), scheduled }
    });

    Policies { as_of: state.group.applied, settled: state.rounds.settled, slots: slots.collect() }
}

const fn kind(scheduled: &ScheduledActivation) -> ScheduledKind {
    match (scheduled.is_rollback, scheduled.emergency) {
        (true, _) => ScheduledKind::Returned,
        (false, true) => ScheduledKind::Emergency,
        (false, false) => ScheduledKind::Scheduled,
    }
}
