//! Finds the REST API of a super from the config of another node, whether that node runs or not.

use std::time::Duration;

use api::op;
use config::Config;
use futures_util::future::{join_all, select_ok};
use net::joining::client::SetupClient;
use net::keys::NodeKey;
use net::known_peers::KnownPeers;
use tokio::time::timeout;

use crate::block_on;
use crate::client::ApiClient;
use crate::failure::Failure;

/// A super that takes longer to answer counts as down.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// The URL of a super that is ready. If none is, the result is any known URL, so that the caller's request fails with
/// the real cause.
pub fn find(config: &Config) -> Result<String, Failure> {
    outside_runtime(async || {
        let stored = stored(config);
        if let Some(url) = first_ready(&stored).await {
            return Ok(url);
        }

        // The node knows only the URLs of supers that it was connected to, and those may have changed since.
        let announced = ask_supers(config).await?;
        let ready = first_ready(&announced).await;
        ready.or_else(|| announced.into_iter().chain(stored).next()).ok_or_else(|| unknown(config))
    })
}

/// The URLs of all supers, for a command that moves on to the next one when one fails. There is at least one.
pub fn find_all(config: &Config) -> Result<Vec<String>, Failure> {
    outside_runtime(async || {
        let mut urls = Vec::new();
        for url in ask_supers(config).await?.into_iter().chain(stored(config)) {
            if !urls.contains(&url) {
                urls.push(url);
            }
        }
        if urls.is_empty() { Err(unknown(config)) } else { Ok(urls) }
    })
}

/// The URLs in the node's data folder.
pub fn stored(config: &Config) -> Vec<String> {
    KnownPeers::read_only(&config.data_dir).super_urls().into_iter().map(|(_, url)| url).collect()
}

/// Runs in a thread of its own, because commands choose their client both inside and outside of their runtime.
fn outside_runtime<T: Send>(work: impl AsyncFnOnce() -> Result<T, Failure> + Send) -> Result<T, Failure> {
    let joined = std::thread::scope(|scope| scope.spawn(|| block_on(work())).join());
    joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

async fn first_ready(urls: &[String]) -> Option<String> {
    if urls.is_empty() {
        return None;
    }
    let probe = async |url: &String| ApiClient::url(url)?.get(op::Readyz).await.map(|_| url.clone());
    let first = timeout(ANSWER_TIMEOUT, select_ok(urls.iter().map(|url| Box::pin(probe(url))))).await;
    first.ok()?.ok().map(|(url, _)| url)
}

/// Asks each known super for its URL, at the address that nodes use.
async fn ask_supers(config: &Config) -> Result<Vec<String>, Failure> {
    let known = KnownPeers::read_only(&config.data_dir);
    known.set_configured(&config.supers);

    // Any key may ask, and this user may have no right to read the node's own.
    let key = NodeKey::generate().map_err(anyhow::Error::new)?;
    let ask = async |to| {
        let description = SetupClient::connect(&key, &known, to, 0).await.ok()?.describe(None).await.ok()?;
        description.public_url.filter(|_| description.cluster.is_some_and(|cluster| cluster.id == config.cluster_id))
    };

    let supers = known.supers();
    let answers = join_all(supers.iter().map(|to| timeout(ANSWER_TIMEOUT, ask(to)))).await;
    Ok(answers.into_iter().flatten().flatten().collect())
}

fn unknown(config: &Config) -> Failure {
    let message = format!("no super of `{}` has announced the URL of its API", config.cluster_id);
    let hint = "add --api URL. If `pingward doctor` reaches a super, ask its operator for the URL, and to set \
                rest.public_url";
    Failure::new(message, hint).at(config.file.display().to_string())
}
