//! The supers that a node of another role knows.

use config::PeerAddress;
use kernel::NodeId;
use local::tasks::{Tasks, infallible};
use net::known_peers::KnownPeers;
use tokio::sync::watch;

/// What a node has learned from its own connections to supers.
pub trait SuperLinks: Default + Send + Sync + 'static {
    fn leader(&self) -> Option<NodeId> {
        None
    }
}

impl SuperLinks for () {}

/// Maintains the list of [`KnownPeers::supers`], with the leader first.
pub fn watch_supers<L: SuperLinks>(
    known: &KnownPeers,
    links: Option<watch::Receiver<L>>,
    tasks: &Tasks,
) -> watch::Receiver<Vec<PeerAddress>> {
    let mut changes = known.changes();
    let known = known.clone();
    let (supers_tx, supers) = watch::channel(known.supers());
    let draining = tasks.draining();

    tasks.spawn(
        "list of supers",
        infallible(async move {
            // Other roles have no links, so they watch empty ones. Their sender must stay alive, because a
            // closed channel would end this task.
            let (_sender, no_links) = watch::channel(L::default());
            let mut links = links.unwrap_or(no_links);

            loop {
                let leader = links.borrow_and_update().leader();
                let mut all = known.supers();
                all.sort_by_cached_key(|to| leader.is_some() && known.expected_key(to) != leader);
                supers_tx.send_if_modified(|last| {
                    let has_changed = *last != all;
                    *last = all;
                    has_changed
                });

                tokio::select! {
                    () = draining.cancelled() => return,
                    Ok(()) = changes.changed() => {}
                    is_open = async { links.wait_for(|links| links.leader() != leader).await.is_ok() } => if !is_open {
                        return;
                    },
                }
            }
        }),
    );

    supers
}
