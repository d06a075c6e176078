//! Keeps a super that has lost its data from creating a second cluster.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use kernel::ClusterId;
use local::files;

/// The file beside a super's key that names its cluster. It survives a data folder that is lost or not mounted.
pub struct ClusterMarker {
    file: PathBuf,
}

impl ClusterMarker {
    /// Suffix of the key file's name.
    const SUFFIX: &str = ".cluster";

    pub fn beside(key_file: &Path) -> Self {
        let mut file = key_file.as_os_str().to_owned();
        file.push(Self::SUFFIX);
        Self { file: file.into() }
    }

    pub(crate) fn cluster(&self) -> Option<ClusterId> {
        std::fs::read_to_string(&self.file).ok()?.trim().parse().ok()
    }

    /// Fails if the key already belongs to a cluster, because this super must then not create another one.
    pub fn check_unused(&self, data_dir: &Path) -> anyhow::Result<()> {
        let cluster = match std::fs::read_to_string(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            read => read.with_context(|| {
                let file = self.file.display();
                format!("cannot read {file}, which names this super's cluster; remove it only to create a new cluster")
            })?,
        };

        let cluster = cluster.trim();
        let file = self.file.display();
        let data_dir = data_dir.display();
        bail!(
            "this super belongs to the cluster {cluster}, and {data_dir} contains no state: is its disk mounted? If \
             the state is lost, replace this super: name the other supers in cluster.supers, start it, and add it \
             again with the commands that it logs. Only if it was the only super, or if most supers are lost, restore \
             a backup (`pingward cluster restore`). To create a new cluster instead, remove {file}"
        )
    }

    /// What is wrong if the marker is missing although the super has a cluster.
    pub fn missing_warning(&self) -> Option<(String, &'static str)> {
        let warning = format!(
            "{} is missing, so a start with an empty data folder would create a new cluster",
            self.file.display()
        );
        let hint = "let the super write to that folder, or put the cluster's `id#genesis` from `pingward status` into that file";
        (!self.file.exists()).then_some((warning, hint))
    }

    /// Stores the name of the cluster, unless the file already contains it.
    pub fn write(&self, cluster: &str) {
        let line = format!("{cluster}\n");
        if std::fs::read(&self.file).is_ok_and(|stored| stored == line.as_bytes()) {
            return;
        }
        if let Err(error) = files::replace_file(&self.file, line.as_bytes()) {
            tracing::info!(file = %self.file.display(), %error, "cannot store the cluster's name beside the key");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_that_belongs_to_a_cluster_creates_no_second_one() {
        let folder = tempfile::tempdir().unwrap();
        let marker = ClusterMarker::beside(&folder.path().join("node.key"));
        marker.check_unused(folder.path()).unwrap();

        marker.write("lab#01");
        marker.write("lab#02");
        let refusal = marker.check_unused(folder.path()).unwrap_err().to_string();
        let file = folder.path().join("node.key.cluster");
        assert!(refusal.contains("lab#02") && refusal.contains(&file.display().to_string()), "{refusal}");
        assert!(refusal.find("replace this super").unwrap() < refusal.find("restore").unwrap(), "{refusal}");

        std::fs::write(&file, [0xff]).unwrap();
        marker.check_unused(folder.path()).unwrap_err();

        std::fs::remove_file(file).unwrap();
        marker.check_unused(folder.path()).unwrap();
    }
}
