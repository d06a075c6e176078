//! Notices changes of the config file and of the components and TLS files that it names.
//!
//! This polls, because Kubernetes replaces a mounted file by changing a link above it. That causes no event for the
//! file.

use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;

use config::{Component, Config};

const INTERVAL: Duration = Duration::from_secs(1);

/// Inode, size and time of the last change of each file; `None` for a missing one.
type Versions = Vec<Option<(u64, u64, i64, i64)>>;

pub(super) struct ConfigWatch {
    files: Vec<PathBuf>,
    loaded: Versions,
}

impl ConfigWatch {
    pub(super) fn new(config: &Config) -> Self {
        let files = files_of(config);
        Self { loaded: versions(&files), files }
    }

    /// Watches the files of a config that was reloaded. If these are other files, one more change is reported.
    pub(super) fn follow(&mut self, config: &Config) {
        self.files = files_of(config);
    }

    /// Waits until a file has changed and then stayed the same for a moment. An editor may write it in several steps.
    pub(super) async fn changed(&mut self) {
        let mut before = self.loaded.clone();
        loop {
            tokio::time::sleep(INTERVAL).await;
            let files = self.files.clone();
            let Ok(now) = tokio::task::spawn_blocking(move || versions(&files)).await else { continue };
            if now != self.loaded && now == before {
                self.loaded = now;
                return;
            }
            before = now;
        }
    }
}

fn files_of(config: &Config) -> Vec<PathBuf> {
    let components = config.policies.values().filter_map(|source| match &source.component {
        Component::File(path) => Some(path.clone()),
        Component::Builtin(_) => None,
    });
    let tls = config.tls.iter().flat_map(|files| [files.cert.clone(), files.key.clone()]);
    components.chain(tls).chain(config.check_secret_file.clone()).chain([config.file.clone()]).collect()
}

fn versions(files: &[PathBuf]) -> Versions {
    let version = |file: &PathBuf| file.metadata().ok().map(|it| (it.ino(), it.len(), it.ctime(), it.ctime_nsec()));
    files.iter().map(version).collect()
}
