//! Reports how far back a super's history reaches, from its status or from its file.

use api::rounds::HistoryReach;

use super::Finding;

const CHECK: &str = "history";

pub(super) fn check(history: &HistoryReach) -> impl Iterator<Item = Finding> + use<> {
    let warning = history.warning.as_ref().map(|warning| Finding::warning(CHECK, &warning.summary, &warning.hint));
    [Finding::ok(CHECK, history.text())].into_iter().chain(warning)
}
