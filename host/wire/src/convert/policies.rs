//! The active and the scheduled policies in a welcome.
//!
//! The authors of policies choose names and versions, so both sides limit their length and characters. An unknown slot
//! or kind comes from a newer release, and does not end the stream.

use std::collections::BTreeSet;

use kernel::model::policies::Slot;
use kernel::{Digest, LogIndex, RoundId};

use crate::message::{
    Malformed, POLICY_NAME_BYTES, POLICY_VERSION_BYTES, Policies, PolicyName, ScheduledKind, ScheduledPolicy,
    SlotPolicies,
};
use crate::pb;
use crate::text::Alphabet::Plain;

/// Maximum number of slots in a welcome. It is higher than the number of slots in this release, because newer releases
/// may have more.
const SLOTS: usize = 8;

pub(super) fn read(policies: pb::Policies) -> Result<Policies, Malformed> {
    if policies.slots.len() > SLOTS {
        return Err(Malformed("too many slots"));
    }

    let mut seen = BTreeSet::new();
    let mut slots = Vec::new();
    for policies in policies.slots {
        let slot = match policies.slot() {
            pb::Slot::Unspecified => continue,
            pb::Slot::Reward => Slot::Reward,
            pb::Slot::Ban => Slot::Ban,
            pb::Slot::Signing => Slot::Signing,
            pb::Slot::Check => Slot::Check,
        };
        if !seen.insert(slot) {
            return Err(Malformed("a slot that occurs twice"));
        }

        let active = policies.active.map(read_name).transpose()?;
        let scheduled = policies.scheduled.map(read_scheduled).transpose()?;
        slots.push(SlotPolicies { slot, active, scheduled });
    }

    Ok(Policies { as_of: LogIndex(policies.as_of), settled: RoundId(policies.settled), slots })
}

fn read_scheduled(scheduled: pb::ScheduledPolicy) -> Result<ScheduledPolicy, Malformed> {
    let kind = match scheduled.kind() {
        pb::ScheduledKind::Unspecified => None,
        pb::ScheduledKind::Scheduled => Some(ScheduledKind::Scheduled),
        pb::ScheduledKind::Returned => Some(ScheduledKind::Returned),
        pb::ScheduledKind::Emergency => Some(ScheduledKind::Emergency),
    };
    let policy = scheduled.policy.map(read_name).transpose()?;
    Ok(ScheduledPolicy { policy, round: RoundId(scheduled.round), kind })
}

fn read_name(policy: pb::PolicyName) -> Result<PolicyName, Malformed> {
    let digest = policy.digest.try_into().map_err(|_| Malformed("an invalid digest of a policy"))?;
    let name = Plain.check(policy.name, POLICY_NAME_BYTES, "a policy's name that is too long or not printable")?;
    let version =
        Plain.check(policy.version, POLICY_VERSION_BYTES, "a policy's version that is too long or not printable")?;
    Ok(PolicyName { digest: Digest(digest), name, version })
}

pub(super) fn write(policies: Policies) -> pb::Policies {
    let slots = policies.slots.into_iter().map(|policies| {
        let slot = match policies.slot {
            Slot::Reward => pb::Slot::Reward,
            Slot::Ban => pb::Slot::Ban,
            Slot::Signing => pb::Slot::Signing,
            Slot::Check => pb::Slot::Check,
        };
        let active = policies.active.map(write_name);
        let scheduled = policies.scheduled.map(write_scheduled);
        pb::SlotPolicies { slot: slot.into(), active, scheduled }
    });

    pb::Policies { as_of: policies.as_of.0, settled: policies.settled.0, slots: slots.collect() }
}

fn write_scheduled(scheduled: ScheduledPolicy) -> pb::ScheduledPolicy {
    let kind = match scheduled.kind {
        None => pb::ScheduledKind::Unspecified,
        Some(ScheduledKind::Scheduled) => pb::ScheduledKind::Scheduled,
        Some(ScheduledKind::Returned) => pb::ScheduledKind::Returned,
        Some(ScheduledKind::Emergency) => pb::ScheduledKind::Emergency,
    };
    pb::ScheduledPolicy { policy: scheduled.policy.map(write_name), round: scheduled.round.0, kind: kind.into() }
}

fn write_name(policy: PolicyName) -> pb::PolicyName {
    pb::PolicyName {
        digest: policy.digest.0.to_vec(),
        name: Plain.sanitize(&policy.name, POLICY_NAME_BYTES),
        version: Plain.sanitize(&policy.version, POLICY_VERSION_BYTES),
    }
}
