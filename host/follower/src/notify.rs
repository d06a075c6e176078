//! The notifications of a follower about itself.

use std::path::PathBuf;
use std::time::Duration;

use api::notify::condition::Condition;
use api::notify::{Sink, Subject};
use kernel::base::id::NodeId;
use kernel::base::standing::Standing;
use kernel::members::HelloRejection;
use net::cluster_time::system_time_ms;
use net::json_file::JsonFile;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

use crate::role::{FollowerView, RejectionInfo};

/// A follower without a super for this time is offline. A restart of a super takes less.
const OFFLINE_AFTER: Duration = Duration::from_secs(60);

/// Reports changes of the follower's condition until the follower ends. The reported condition is stored in `file`, so
/// that a restart neither repeats a problem nor hides its end.
pub async fn run(
    node: NodeId,
    name: String,
    file: Option<PathBuf>,
    mut views: watch::Receiver<FollowerView>,
    sink: Sink,
) {
    let (mut file, mut condition) = JsonFile::open::<Condition>(file);
    let mut offline_at = None;
    let mut last_status = None;
    loop {
        let (view, now) = (views.borrow_and_update().clone(), Instant::now());
        let mut next = condition.clone();
        // After a ban, the view still has the status from before it, so only a new status counts.
        if let Some(report) = view.status.as_ref().filter(|_| view.status != last_status) {
            (next.standing, next.reason) = (report.status.standing, Some(report.status.reason.clone()));
            (next.until_ms, next.warning) = (report.until_ms, report.warning.clone());
        }
        let mut has_contact = view.is_attached();
        let mut earliest_offline = offline_at.unwrap_or(now + OFFLINE_AFTER);
        if let Some(RejectionInfo { refusal: HelloRejection::Banned { until_ms, reason, .. }, retry_ms, .. }) =
            &view.refused
        {
            (next.standing, next.reason, next.until_ms) = (Standing::Banned, Some(reason.clone()), Some(*until_ms));
            // A banned follower waits for its next attempt. It has lost contact only if that attempt fails.
            has_contact |= view.failed.is_none();
            let wait = Duration::from_millis(retry_ms.saturating_sub(system_time_ms()));
            if !wait.is_zero() {
                earliest_offline = now + wait + OFFLINE_AFTER;
            }
        }
        offline_at = (!has_contact).then_some(earliest_offline);
        // Only a contact ends the state, also after a restart.
        next.offline =
            offline_at.and_then(|at| next.offline.take().or_else(|| (at <= now).then(|| offline_cause(&view))));
        let subject = Subject { node, name: Some(&name), time_ms: system_time_ms() };
        next.changes_since(&condition, subject).into_iter().for_each(&*sink);
        (condition, last_status) = (next, view.status);
        file.store(&condition).await;
        let wake_at = offline_at.filter(|at| *at > now);
        tokio::select! {
            changed = views.changed() => if changed.is_err() { return; },
            () = sleep_until(wake_at.unwrap_or(now)), if wake_at.is_some() => {}
        }
    }
}

fn offline_cause(view: &FollowerView) -> String {
    let refused = view.refused.as_ref().filter(|refused| !matches!(refused.refusal, HelloRejection::Banned { .. }));
    let refused = refused.map(|refused| &refused.explanation);
    let refused = refused.map(|explanation| format!("{}; {}", explanation.what, explanation.remedy));
    refused.or_else(|| view.failed.clone()).unwrap_or_else(|| "no super answers".into())
}
