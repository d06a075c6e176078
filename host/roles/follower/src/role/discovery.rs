//! Looks for supers that have moved, or that have a place for this follower.

use std::convert::Infallible;
use std::time::Duration;

use config;
use config::PeerAddress;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use kernel::base::random::Random;
use kernel::model::members::HelloRejection;
use local::retry::doubled;
use net::directory_cache::DirectoryCache;
use tokio::sync::watch;
use tokio::time::timeout;

use super::link::millis;
use super::waits::Waits;
use super::{FollowerView, KnownSuper};

/// If a super cannot be reached for up to this time, the follower fetches a newer directory. Each further wait is twice
/// as long.
const FIRST_SEARCH_DELAY: Duration = Duration::from_secs(4);
const MAX_SEARCH_DELAY: Duration = Duration::from_secs(120);

/// Fetches a newer directory while a super cannot be reached, because it may have moved. Asks the attached supers
/// first, then `sources`. The cache passes the supers of each directory to the follower.
pub async fn discover_supers(
    mut view: watch::Receiver<FollowerView>,
    directory_cache: DirectoryCache,
    sources: Vec<PeerAddress>,
) {
    let mut rng = Random::new(directory_cache.platform().random_seed().unwrap_or_default());
    // A source that drops packets must not delay the next search, so searches overlap. Their timeouts limit how many.
    let mut searches = FuturesUnordered::new();
    let mut searches_in_a_row = 0_u32;
    loop {
        let waits = || Waits::of(directory_cache.known().timing());
        let searching = async {
            while searches.next().await.is_some() {}
            std::future::pending::<Infallible>().await
        };
        tokio::select! {
            biased;
            is_running = wait_for_search(&mut view, &mut searches_in_a_row, &mut rng, waits) => if !is_running {
                return;
            },
            never = searching => match never {},
        }

        let attached = attached_supers(&view.borrow());
        searches.push(fetch_directory(&directory_cache, attached, &sources));
    }
}

/// Waits until the next search is due. Returns `false` if the follower has stopped.
async fn wait_for_search(
    view: &mut watch::Receiver<FollowerView>,
    searches_in_a_row: &mut u32,
    rng: &mut Random,
    waits: impl Fn() -> Waits,
) -> bool {
    loop {
        let Ok(was_urgent) = view.wait_for(needs_search).await.map(|view| is_urgent(&view)) else {
            return false;
        };

        let limit = if was_urgent { waits().search().min(MAX_SEARCH_DELAY) } else { MAX_SEARCH_DELAY };
        let longest = doubled(FIRST_SEARCH_DELAY, *searches_in_a_row, limit);
        // Other followers lost the same super at the same moment, so the wait is random.
        let wait = longest - Duration::from_millis(rng.below(millis(longest) / 2 + 1));

        let has_become_urgent = async { view.wait_for(|view| !was_urgent && is_urgent(view)).await.is_ok() };
        match timeout(wait, has_become_urgent).await {
            Ok(false) => return false,
            Err(_) if needs_search(&view.borrow()) => {
                *searches_in_a_row = searches_in_a_row.saturating_add(1);
                return true;
            }
            Ok(true) | Err(_) => *searches_in_a_row = 0,
        }
    }
}

/// Only a welcome or a directory names the other supers, so a follower that a full super refuses may know none.
fn needs_search(view: &FollowerView) -> bool {
    let is_busy = view.refused.as_ref().is_some_and(|last| matches!(last.refusal, HelloRejection::Busy { .. }));
    view.failed.is_some() || is_busy && !view.is_attached()
}

/// Whether the follower may get strikes until it finds a super. A super that stalls or is busy has not moved, and each
/// search would add to its load.
fn is_urgent(view: &FollowerView) -> bool {
    let is_banned = view.refused.as_ref().is_some_and(|last| matches!(last.refusal, HelloRejection::Banned { .. }));
    view.failed.is_some() && !view.is_attached() && !is_banned && !view.is_stalled
}

/// Fetches the directory from the first attached super that answers. If none does, asks all sources, because some may
/// have an older directory.
async fn fetch_directory(directory_cache: &DirectoryCache, attached: Vec<PeerAddress>, sources: &[PeerAddress]) {
    if directory_cache.fetch_from_any(&attached).await.is_ok() {
        return;
    }
    let results = join_all(sources.iter().map(|to| directory_cache.fetch_from(to))).await;
    for (to, why) in sources.iter().zip(results).filter_map(|(to, result)| Some((to, result.err()?))) {
        tracing::debug!(%to, why = why.to_string(), "cannot fetch the directory");
    }
}

fn attached_supers(view: &FollowerView) -> Vec<PeerAddress> {
    let links = view.supers.iter().filter(|link| link.attached);
    let address = |link: &KnownSuper| Some(PeerAddress { key: link.key, ..config::parse_address(&link.address).ok()? });
    links.filter_map(address).collect()
}

#[cfg(test)]
mod tests {
    use net::known_peers::RoundTiming;
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn searches_slow_down_only_while_a_super_is_attached() {
        let supers = vec![KnownSuper { address: "10.0.0.1:7001".into(), key: None, attached: true }];
        let (view_tx, mut view) =
            watch::channel(FollowerView { failed: Some("gone".into()), supers, ..FollowerView::default() });
        let mut rng = Random::new(1);
        let mut searches = 0;
        let waits = || Waits::of(Some(RoundTiming { interval_ms: 1_000, backoff_cap_ms: 1_500 }));
        let mut next = async || {
            let began = Instant::now();
            assert!(wait_for_search(&mut view, &mut searches, &mut rng, waits).await);
            began.elapsed().as_millis()
        };

        for _ in 0..6 {
            next().await;
        }
        assert!(next().await >= 60_000);

        let lose_the_last_super = async {
            sleep(Duration::from_secs(1)).await;
            view_tx.send_modify(|view| view.supers[0].attached = false);
        };
        assert!(tokio::join!(next(), lose_the_last_super).0 <= 1_751);
        for _ in 0..20 {
            assert!((375..=751).contains(&next().await));
        }
    }
}
