//! Sends a test notification to each hook, from this process or from a running node.

use std::sync::Arc;

use config::{Config, NotifyConfig};
use futures_util::FutureExt as _;
use futures_util::future::join_all;
use local::files::SOCKET_FILE;
use net::cluster_time::system_time_ms;
use notify::{Kind, Notification, Sink};
use rest::hook_test::{HookReport, HookTest, ROUTE};
use tokio::task::spawn_blocking;

use super::{ATTEMPT_TIMEOUT, Hook, Message};
use crate::client::{ApiClient, decode};
use crate::failure::Failure;
use crate::super_url;
use crate::text::note;

/// Makes one attempt for each hook. The config of a `node` gives the message its link.
pub(crate) async fn send(hooks: &NotifyConfig, node: Option<&Config>) -> HookReport {
    let test = Notification::new(Kind::Test, system_time_ms(), "this is a test; notifications arrive here");
    let url = node.and_then(|node| super_url::stored(node).into_iter().next().or_else(|| node.public_url.clone()));
    let message = Message { notifications: vec![test.linked_to(url.as_deref())], ..Message::default() };

    let hooks = Hook::all(hooks);
    let attempts: Vec<_> = hooks.iter().map(|hook| hook.deliver(&message)).collect();
    let results = join_all(attempts).await;

    let mut report = HookReport::default();
    for (hook, result) in hooks.iter().zip(results) {
        match result {
            Ok(()) => report.delivered.push(hook.to_string()),
            Err(error) => report.errors.push(format!("{hook}: {}", error.message)),
        }
    }
    report
}

/// The test of a node that starts with this config.
pub(crate) fn for_node(config: &Config, sink: Option<Sink>) -> HookTest {
    let config = Arc::new(config.clone());
    Arc::new(move || send_unless_edited(Arc::clone(&config), sink.clone()).boxed())
}

async fn send_unless_edited(running: Arc<Config>, sink: Option<Sink>) -> HookReport {
    let file = running.file.clone();
    let loading = spawn_blocking(move || config::load(&file, &config::environment()).map(|saved| saved.notify));
    match loading.await.expect("reading a config does not panic") {
        Ok(saved) if saved != running.notify => return HookReport { needs_restart: true, ..HookReport::default() },
        Ok(_) => {}
        Err(error) => {
            tracing::warn!(%error, "cannot read the config file; testing the hooks that the node started with")
        }
    }

    let report = send(&running.notify, Some(&running)).await;
    if let Some(sink) = sink.filter(|_| report.errors.is_empty()) {
        sink.note_passed_test();
    }
    report
}

/// Lets the running node of a config send the test. If there is none to ask, prints a note and returns `None`.
pub(crate) async fn ask_node(config: &Config) -> Result<Option<HookReport>, Failure> {
    let node = ApiClient::socket(&config.data_dir.join(SOCKET_FILE));
    match node.post_once(ROUTE, ATTEMPT_TIMEOUT * 2).await {
        Err(failure) if failure.is_unreachable() => {
            note(
                "note: the node is not running, or you may not use its admin socket; this test runs without the node's \
                 user, variables and sandbox",
            );
            Ok(None)
        }
        answer => decode(&answer?).map(Some),
    }
}
