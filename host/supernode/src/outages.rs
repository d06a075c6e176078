//! Reads a member's latest outages.

use std::ops::ControlFlow;

use kernel::members::Member;
use kernel::members::outages::Outage;
use store::{OutageKey, Store, StoreError};
use wire::message::LATEST_OUTAGES;

/// Up to [`LATEST_OUTAGES`], the newest first. Blocks the thread.
pub fn read_latest(store: &Store, member: &Member) -> Result<Vec<Outage>, StoreError> {
    let Some(outages) = member.profile.outages.as_deref() else { return Ok(Vec::new()) };
    let mut latest: Vec<Outage> = outages.open().rev().cloned().collect();
    if let Some(index) = outages.last_row {
        store.follow_outages(OutageKey { index, number: member.profile.number }, &mut |row| {
            latest.push(row.outage);
            if latest.len() < LATEST_OUTAGES { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
    }
    Ok(latest)
}
