//! Runs a follower inside another service. First write its files with `pingward-follower join TOKEN --no-run`.

use std::path::Path;

/// The node answers pings as long as `service` runs. Then it says goodbye, so that it gets no strikes.
pub async fn with_follower(config_file: &Path, service: impl Future<Output = ()>) -> anyhow::Result<()> {
    let config = follower::load_config(config_file, &follower::environment())?;
    let node = follower::start_node(config, follower::Options::default()).await?;
    tokio::select! {
        () = service => node.stop().await,
        why = node.wait_until_failed() => anyhow::bail!("the follower failed: {why}"),
    }
}

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let service = async { drop(tokio::signal::ctrl_c().await) };
    with_follower(Path::new("node.toml"), service).await
}
