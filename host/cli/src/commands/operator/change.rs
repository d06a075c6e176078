//! Steps that several changes by operators share.

use std::io::IsTerminal as _;
use std::sync::Once;
use std::time::Duration;

use api::view::{Difference, Status};
use commands::client::ApiClient;
use commands::failure::Failure;
use commands::text::{field, is_yes, note};

/// The values that change, one in each line, to follow a message that has no line break yet.
pub fn diff_lines(diff: &[Difference]) -> String {
    diff.iter().map(|difference| format!("\n  {}", field(&difference.text))).collect()
}

/// Asks a question if the command runs in a terminal. Scripts continue without an answer.
pub fn confirm(question: &str) -> Result<(), Failure> {
    if !(std::io::stdin().is_terminal() && std::io::stdout().is_terminal()) {
        return Ok(());
    }
    note(&format!("{question} [y/N]"));
    if is_yes(&mut std::io::stdin().lock()) {
        Ok(())
    } else {
        Err(Failure::new("nothing was changed", "answer `y`, or use --yes"))
    }
}

/// Sends a change that needs a feature level. A new cluster reaches its level only in its first round, so this repeats
/// the change until then.
pub async fn when_supported<T>(api: &ApiClient, send: impl AsyncFn() -> Result<T, Failure>) -> Result<T, Failure> {
    let notice = Once::new();
    loop {
        let is_new = api.read::<Status>("/v1/status").await?.round < Some(2);
        match send().await {
            Err(failure) if is_new && failure.has_code("unsupported") => {
                notice.call_once(|| note("waiting for the end of the cluster's first round"));
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            answer => return answer,
        }
    }
}
