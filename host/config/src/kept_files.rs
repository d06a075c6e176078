//! The files of a config that no backup has, and that an operator must therefore keep.

use std::path::PathBuf;

use crate::{Config, keys};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeptFile {
    NodeKey,
    CheckSecret,
    TlsCertificate,
    TlsKey,
    /// The program that gets notifications.
    Hook,
}

impl KeptFile {
    /// The key that names it.
    pub const fn key(self) -> &'static str {
        match self {
            Self::NodeKey => keys::KEY_FILE.name,
            Self::CheckSecret => keys::SECRET_FILE.name,
            Self::TlsCertificate => keys::TLS_CERT.name,
            Self::TlsKey => keys::TLS_KEY.name,
            Self::Hook => keys::NOTIFY_COMMAND.name,
        }
    }
}

impl Config {
    /// The components of policies are not among them, because a backup has those.
    pub fn kept_files(&self) -> Vec<(KeptFile, PathBuf)> {
        let mut files = vec![(KeptFile::NodeKey, self.key_file.clone())];
        files.extend(self.check_secret_file.clone().map(|file| (KeptFile::CheckSecret, file)));
        if let Some(tls) = &self.tls {
            files.extend([(KeptFile::TlsCertificate, tls.cert.clone()), (KeptFile::TlsKey, tls.key.clone())]);
        }

        // A program without a slash is one of the system.
        let hook = self.notify.command.first().filter(|program| program.contains('/'));
        files.extend(hook.map(|program| (KeptFile::Hook, self.notify.folder.join(program).components().collect())));
        files
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema::{Kind, TextKind, schema};

    #[test]
    fn the_restore_and_the_guide_name_every_file_of_a_config() {
        let is_path = |kind| matches!(kind, Kind::Text(TextKind::Path { .. }));
        let mut names: Vec<&str> =
            schema().iter().filter(|key| is_path(key.kind)).map(|key| key.name.as_str()).collect();
        names.retain(|name| *name != keys::DATA_DIR.name);

        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("node.toml");
        let lines: String = names.iter().map(|name| format!("{name} = \"{name}\"\n")).collect();
        std::fs::write(&file, format!("node.role = \"super\"\nnotify.command = [\"./notify.command\"]\n{lines}"))
            .unwrap();
        names.push(keys::NOTIFY_COMMAND.name);

        let kept = crate::load(&file, &[]).unwrap().kept_files();
        let kept: Vec<_> = kept.into_iter().map(|(file, path)| (file.key(), path)).collect();
        assert_eq!(kept, names.iter().map(|name| (*name, folder.path().join(name))).collect::<Vec<_>>());

        let guide = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/restore.md")).unwrap();
        names.iter().for_each(|name| assert!(guide.contains(&format!("`{name}`")), "{name}"));
    }
}
