//! The alert about payouts that wait for a restore, or for its confirmation.

use api::view::{Alert, AlertCode, MissingRoundsView, lost_history_hint};
use kernel::{State, Super};

pub(super) fn alert(state: &State) -> Option<Alert> {
    if let Some(missing) = MissingRoundsView::all(state).first() {
        let stopped =
            if state.has_lost_records() { "closes no payout and orders no record" } else { "closes no payout" };
        let summary = format!(
            "the cluster has lost history, as after the return of an old disk: {}; it {stopped} until it is restored",
            missing.text()
        );
        return Some(AlertCode::RestoreUnconfirmed.alert(summary, lost_history_hint().to_string()));
    }

    state.unconfirmed_restore()?;
    let mut summary =
        String::from("the cluster was restored from a backup; it closes no payout until an admin confirms that");
    let awaited: Vec<String> = state.awaited_supers().iter().map(name_with_key).collect();
    if !awaited.is_empty() {
        summary += &format!("; not rejoined: {}", awaited.join(", "));
    }

    let hint = "`pingward cluster confirm-restore --dry-run` lists the losses; without `--dry-run`, it accepts them";
    Some(AlertCode::RestoreUnconfirmed.alert(summary, hint))
}

/// A replacement may have the name of the awaited super, so only the key tells them apart.
fn name_with_key(awaited: &Super) -> String {
    let key = awaited.node.to_string();
    if awaited.name.is_empty() { key } else { format!("{} (key {key:.8})", awaited.name) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_awaited_super_is_named_with_its_key() {
        let awaited = Super { node: kernel::NodeId([0xab; 32]), name: "super-3".into(), address: "a:1".into() };
        assert_eq!(name_with_key(&awaited), "super-3 (key abababab)");
    }
}
