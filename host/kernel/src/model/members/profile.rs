//! How a member's profile is kept in memory.

use core::ops::{Deref, DerefMut};

use super::Profile;
use super::outages::Outages;
use super::owner::OwnerData;
use crate::base::marks::Marked;
use crate::base::shared::Shared;
use crate::{MemberNumber, ProtocolVersion, RoundId};

/// A profile that copies of the state share. Following its pointer for each member would double the time of a round, so
/// the few fields that rounds need are cached beside the pointer.
#[derive(Clone, Debug)]
pub struct SharedProfile {
    profile: Marked<Shared<Profile>>,
    /// Cleared by every mutable access, so it is never stale.
    summary: Option<Summary>,
}

/// The fields of a profile that every round reads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Summary {
    pub(crate) number: MemberNumber,
    pub(crate) class: u32,
    pub(crate) network_group: u32,
    pub(crate) version: ProtocolVersion,
    pub(crate) is_listed: bool,
    /// When the last window of an operator ends, ms since 1970; 0 without one.
    pub(crate) operator_windows_end_ms: u64,
    has_reason: bool,
    has_owner: bool,
    has_returned: bool,
    has_open_outage: bool,
}

impl SharedProfile {
    #[inline]
    pub(crate) fn summary(&self) -> Summary {
        self.summary.unwrap_or_else(|| Summary {
            number: self.number,
            class: self.class,
            network_group: self.network_group,
            version: self.version,
            is_listed: self.list_entry.is_some(),
            operator_windows_end_ms: self
                .operator_windows
                .iter()
                .flatten()
                .map(|it| it.window.end_ms)
                .fold(0, u64::max),
            has_reason: !self.reason.is_empty(),
            has_owner: self.owner.is_some(),
            has_returned: self.returned_at.is_some(),
            has_open_outage: self.outages.as_ref().is_some_and(|outages| outages.open().next().is_some()),
        })
    }

    /// Caches the summary until the profile changes. This affects only speed.
    pub(crate) fn cache_summary(&mut self) {
        if self.summary.is_none() {
            self.summary = Some(self.summary());
        }
    }

    pub(crate) const fn mark(&mut self) {
        self.profile.mark();
    }

    /// Whether the profile was changed since the last call.
    pub(crate) fn take_mark(&mut self) -> bool {
        self.profile.take_mark()
    }

    /// Whether the field `reason` has this text.
    pub(crate) fn has_reason(&self, reason: &str) -> bool {
        if self.summary().has_reason { self.reason == reason } else { reason.is_empty() }
    }

    /// The field `returned_at`.
    pub(crate) fn returned_at(&self) -> Option<RoundId> {
        if self.summary().has_returned { self.returned_at } else { None }
    }

    /// The field `outages`, if one of them is [open](Outages::open).
    pub fn open_outages(&self) -> Option<&Outages> {
        if self.summary().has_open_outage { self.outages.as_deref() } else { None }
    }

    /// The field `owner`.
    pub(crate) fn owner(&self) -> Option<&OwnerData> {
        if self.summary().has_owner { self.owner.as_deref() } else { None }
    }
}

impl From<Profile> for SharedProfile {
    fn from(profile: Profile) -> Self {
        Self { profile: Shared::from(profile).into(), summary: None }
    }
}

impl Deref for SharedProfile {
    type Target = Profile;

    #[inline]
    fn deref(&self) -> &Profile {
        &self.profile
    }
}

impl DerefMut for SharedProfile {
    fn deref_mut(&mut self) -> &mut Profile {
        self.summary = None;
        &mut self.profile
    }
}

impl PartialEq for SharedProfile {
    fn eq(&self, other: &Self) -> bool {
        self.profile == other.profile
    }
}

impl Eq for SharedProfile {}
