//! Parts of the status of a super.

use api::status::{BackupStatus, ForgeryView};
use kernel::State;
use kernel::model::access::Forgery;

use crate::name_of;

mod changes;

pub use changes::*;

/// Reads the age from the state. `now_ms` is the cluster's time, ms since 1970.
pub fn backup_status(state: &State, now_ms: u64) -> BackupStatus {
    BackupStatus { age_ms: state.backup_age_ms(now_ms) }
}

/// Converts the forgeries of one super.
pub fn forgery_view(forgery: &Forgery, state: &State) -> ForgeryView {
    ForgeryView {
        node: forgery.via.into(),
        name: name_of(state, &forgery.via),
        leader: forgery.leader.into(),
        count: forgery.count,
        time_ms: forgery.time_ms,
        kind: forgery.kind.clone(),
    }
}
