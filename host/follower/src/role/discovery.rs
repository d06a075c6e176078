//! Looks for supers that have moved.

use std::time::Duration;

use config::{self, PeerAddress};
use kernel::base::random::Random;
use net::directory_cache::DirectoryCache;
use net::retry::RetryDelay;
use tokio::sync::watch;
use tokio::time::timeout;

use super::FollowerView;

/// If a super cannot be reached for this time, the follower fetches a newer directory. Each further wait is twice as
/// long.
const FIRST_SEARCH_DELAY: Duration = Duration::from_secs(2);
const MAX_SEARCH_DELAY: Duration = Duration::from_secs(60);

/// Fetches a newer directory while a super cannot be reached, because it may have moved. Asks the attached supers
/// first, then `sources`. Passes the supers of each directory to the follower.
pub async fn discover_supers(
    mut view: watch::Receiver<FollowerView>,
    directory_cache: DirectoryCache,
    sources: Vec<PeerAddress>,
    directory_supers: watch::Sender<Vec<PeerAddress>>,
) {
    let (mut directory, mut retry, mut rng) = (
        directory_cache.directory(),
        RetryDelay::new(FIRST_SEARCH_DELAY, MAX_SEARCH_DELAY),
        directory_cache.platform().random_seed().ok().map(Random::new),
    );
    let lacks_super = |view: &FollowerView| view.refused.is_none() && view.failed.is_some();
    loop {
        let named = directory.borrow_and_update().as_ref().map(|directory| directory.super_addresses());
        if let Some(supers) = named {
            directory_supers.send_if_modified(|known| {
                let has_changed = *known != supers;
                *known = supers;
                has_changed
            });
        }
        tokio::select! {
            biased;
            changed = directory.changed() => if changed.is_err() {
                return;
            },
            missing = async { view.wait_for(lacks_super).await.is_ok() } => {
                if !missing {
                    return;
                }
                // Other followers lost the same super at the same moment, so each adds a random wait.
                let wait = retry.after_failure();
                let jitter_s = rng.as_mut().map_or(0, |rng| rng.below(wait.as_secs()));
                let waited = timeout(wait + Duration::from_secs(jitter_s), view.wait_for(|view| !lacks_super(view)));
                if waited.await.is_ok() {
                    retry.reset();
                    continue;
                }
                let attached = attached_supers(&view.borrow());
                fetch_directory(&directory_cache, attached, &sources).await;
            }
        }
    }
}

/// Fetches the directory from the first attached super that answers. If none does, asks all sources, because some may
/// have an older directory.
async fn fetch_directory(directory_cache: &DirectoryCache, attached: Vec<PeerAddress>, sources: &[PeerAddress]) {
    for to in &attached {
        match directory_cache.fetch_from(to).await {
            Ok(_) => return,
            Err(why) => tracing::debug!(%to, why = why.to_string(), "cannot fetch the directory"),
        }
    }
    for to in sources {
        if let Err(why) = directory_cache.fetch_from(to).await {
            tracing::debug!(%to, why = why.to_string(), "cannot fetch the directory");
        }
    }
}

fn attached_supers(view: &FollowerView) -> Vec<PeerAddress> {
    let links = view.supers.iter().filter(|link| link.attached);
    let address =
        |link: &super::KnownSuper| Some(PeerAddress { key: link.key, ..config::parse_address(&link.address).ok()? });
    links.filter_map(address).collect()
}
