//! Names the files of the config that a restored super lacks. No backup has them.

use std::path::PathBuf;

use commands::text::note;
use config::{Config, KeptFile};
use serde_json::{Value, json};

pub(super) struct MissingFiles(Vec<(KeptFile, PathBuf)>);

impl MissingFiles {
    pub(super) fn of(config: &Config) -> Self {
        Self(config.kept_files().into_iter().filter(|(_, path)| !config::paths::may_exist(path)).collect())
    }

    pub(super) fn warn(&self) {
        for (file, path) in &self.0 {
            let effect = match file {
                KeptFile::NodeKey => {
                    "The restore has created a new key, which the nodes do not know. If you have the old one, put it there, \
                     and restore again with --replace"
                }
                KeptFile::CheckSecret => "Put it back before the start, because no check counts without it",
                KeptFile::TlsCertificate | KeptFile::TlsKey => {
                    "Put it back or renew it, because the super needs it to start"
                }
                KeptFile::Hook => "Put it back, with the files that it reads, or the notifications will fail",
            };
            note(&format!("warning: {} ({}) is missing. {effect}", path.display(), file.key()));
        }
    }

    pub(super) fn to_json(&self) -> Value {
        self.0.iter().map(|(file, path)| json!({ "key": file.key(), "file": path.display().to_string() })).collect()
    }
}
