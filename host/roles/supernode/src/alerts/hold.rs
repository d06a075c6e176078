//! The alert about payouts that wait for an admin.

use api::view::{Alert, AlertCode, MissingRoundsView};
use kernel::{State, Super};

pub(super) fn alert(state: &State) -> Option<Alert> {
    let awaited: Vec<String> = state.awaited_supers().iter().map(Super::display_name).collect();
    let mut summary = match MissingRoundsView::all(state).first() {
        Some(missing) => format!("the cluster lacks history, as after the return of an old disk: {}", missing.text()),
        None => state.unconfirmed_restore().map(|_| "the cluster was restored from a backup".into())?,
    };
    summary += "; it closes no payout until an admin confirms that";
    if !awaited.is_empty() {
        summary += &format!("; not rejoined: {}", awaited.join(", "));
    }

    let hint = "`pingward cluster confirm-restore --dry-run` lists the losses; without `--dry-run`, it accepts them";
    Some(AlertCode::RestoreUnconfirmed.alert(summary, hint))
}
