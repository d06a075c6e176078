//! A runtime for each node in this process, so that the names of threads show which node uses the processor.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use config::Config;
use node::StartOptions;
use server::Node;
use tokio::runtime::{Builder, Runtime};

use crate::process::cpu_seconds;

/// The runtimes by the names of their nodes. Dropping them ends the nodes.
#[derive(Default)]
pub(crate) struct NodeRuntimes(BTreeMap<String, Runtime>);

impl NodeRuntimes {
    pub(crate) async fn start(&mut self, config: Config) -> Result<Node> {
        let mut builder = Builder::new_multi_thread();
        // The time of a thread cannot be read after it has ended.
        builder.worker_threads(1).thread_name(&config.name).thread_keep_alive(Duration::from_secs(3_600));
        let runtime = self.0.entry(config.name.clone()).or_insert(builder.enable_all().build()?);
        runtime.spawn(node::start(config, StartOptions::default())).await?
    }

    /// The processor time of each node so far, seconds. Each super also counts the busiest thread that writes a log.
    pub(crate) fn cpu_seconds(&self) -> Result<BTreeMap<String, f64>> {
        let (mut nodes, mut log) = (BTreeMap::<String, f64>::new(), 0.0_f64);
        for thread in std::fs::read_dir("/proc/self/task")? {
            let folder = thread?.path();
            // A thread may end meanwhile.
            let (Ok(name), Ok(seconds)) = (std::fs::read_to_string(folder.join("comm")), cpu_seconds(&folder)) else {
                continue;
            };
            match name.trim() {
                "raft-log" => log = log.max(seconds),
                name if self.0.contains_key(name) => *nodes.entry(name.to_owned()).or_default() += seconds,
                _ => {}
            }
        }
        nodes.iter_mut().filter(|(name, _)| name.starts_with("super")).for_each(|(_, seconds)| *seconds += log);
        Ok(nodes)
    }
}

impl Drop for NodeRuntimes {
    fn drop(&mut self) {
        std::mem::take(&mut self.0).into_values().for_each(Runtime::shutdown_background);
    }
}
