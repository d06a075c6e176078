//! The supers that a node of another role knows.

use std::sync::Arc;

use api::directory::Directory;
use config::PeerAddress;
use kernel::base::id::NodeId;
use net::tasks::{Tasks, infallible};
use tokio::sync::watch;

/// What a node has learned from its own connections to supers.
pub trait SuperLinks: Default + Send + Sync + 'static {
    fn addresses(&self) -> Vec<PeerAddress> {
        Vec::new()
    }

    fn leader(&self) -> Option<NodeId> {
        None
    }
}

impl SuperLinks for () {}

/// Maintains a list of the known supers, the leader first. They come from the directory, from a follower's
/// `links` and from the config.
pub fn watch_supers<L: SuperLinks>(
    config: &[PeerAddress],
    mut directory: watch::Receiver<Option<Arc<Directory>>>,
    links: Option<watch::Receiver<L>>,
    tasks: &Tasks,
) -> watch::Receiver<Vec<PeerAddress>> {
    let config = config.to_vec();
    let (supers_tx, supers) = watch::channel(config.clone());
    let draining = tasks.draining();
    tasks.spawn(
        "list of supers",
        infallible(async move {
            // Other roles have no links, so they watch empty ones. Their sender must stay alive, because a
            // closed channel would end this task.
            let (_sender, no_links) = watch::channel(L::default());
            let mut links = links.unwrap_or(no_links);
            loop {
                let listed = directory.borrow_and_update().as_ref().map(|directory| directory.super_addresses());
                let (linked, leader) = {
                    let links = links.borrow_and_update();
                    (links.addresses(), links.leader())
                };
                let mut all: Vec<PeerAddress> = Vec::new();
                for address in listed.into_iter().flatten().chain(linked).chain(config.iter().cloned()) {
                    if !all.iter().any(|known| (&known.host, known.port) == (&address.host, address.port)) {
                        all.push(address);
                    }
                }
                all.sort_by_key(|address| address.key.is_none() || address.key != leader);
                supers_tx.send_if_modified(|known| {
                    let has_changed = *known != all;
                    *known = all;
                    has_changed
                });
                tokio::select! {
                    () = draining.cancelled() => return,
                    changed = directory.changed() => if changed.is_err() {
                        return;
                    },
                    changed = links.changed() => if changed.is_err() {
                        return;
                    },
                }
            }
        }),
    );
    supers
}
