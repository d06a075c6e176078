//! Determines the address of a super, the other supers, and whether an empty super may create a cluster.
//!
//! An empty super that creates a second cluster splits the network. It may create one only if no other super of its
//! config can have a cluster, and no file beside its key names a cluster.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::bail;
use config::{Config, PeerAddress};
use kernel::NodeId;
use net::addresses::is_own_address;
use net::dial::host_port;
use net::files;
use net::joining::applicant::others_are_empty;
use net::keys::NodeKey;

use crate::group::Group;

/// The address at which others reach this super, and the other supers in its config.
pub(super) struct SuperAddresses {
    pub(super) address: String,
    pub(super) others: Vec<PeerAddress>,
    /// Whether the config names this super before all others.
    is_first: bool,
}

impl SuperAddresses {
    pub(super) async fn of(config: &Config, node: NodeId, grpc: SocketAddr) -> Self {
        let (mut others, mut own) = (Vec::new(), config.advertise.as_ref().map(host_port));
        for address in &config.supers {
            if config.advertise.as_ref() == Some(address) || is_own_address(address, node, grpc).await {
                own.get_or_insert_with(|| PeerAddress { key: None, ..address.clone() }.to_string());
            } else {
                others.push(address.clone());
            }
        }
        if own.is_none() && grpc.ip().is_unspecified() {
            tracing::warn!(
                %grpc,
                "other nodes cannot use the address on which this super listens. Set listen.advertise to its \
                 public address"
            );
        }
        let is_first = config.supers.first() != others.first();
        Self { address: own.unwrap_or_else(|| grpc.to_string()), others, is_first }
    }

    /// Whether this super, which is empty, may create a cluster. One that lost its disk must not create a second one.
    /// With `cluster.auto_join`, this waits for the other supers. See `protocol.md#identity`.
    pub(super) async fn may_create_cluster(&self, config: &Config, key: &NodeKey) -> bool {
        self.is_alone() || config.auto_join && self.is_first && others_are_empty(key, &self.others).await
    }

    /// Whether the config names no other super.
    pub(super) const fn is_alone(&self) -> bool {
        self.others.is_empty()
    }

    /// Logs why an empty super creates no cluster, and what to do.
    pub(super) fn log_waiting(&self, config: &Config, node: NodeId) {
        let others = self.others.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        tracing::warn!(cluster = config.cluster_id, others, "{}", empty_super_advice(node, &self.address));
    }
}

/// What an empty super logs while it waits to be added. The commands also repair a super that has lost its disk.
pub fn empty_super_advice(node: NodeId, address: &str) -> String {
    format!(
        "this super is empty and cluster.supers names others: it waits to be added to their cluster. On one of them \
         run `pingward cluster add {node}@{address}` and then `pingward cluster promote {node}`. To create a new \
         cluster instead, name only this super in cluster.supers"
    )
}

/// Warns if the config file names no other super although the group has some. Such a config is right only when the
/// cluster is created: if this super later lost its disk, it would create a second cluster.
pub(super) fn warn_missing_supers(group: &Group, node: NodeId) {
    let others: Vec<String> = group.read(|state| {
        let others = state.meta.seats.iter().filter(|row| row.holder.node != node);
        others.map(|row| format!("\"{}@{}\"", row.holder.node, row.holder.address)).collect()
    });
    if !others.is_empty() {
        tracing::warn!(
            supers = format!("[{}]", others.join(", ")),
            "cluster.supers in the config file names no other super of the group. Add these: then this super waits \
             for the group if it ever loses its disk"
        );
    }
}

/// The file beside a super's key that names its cluster. It survives a data folder that is lost or not mounted.
pub(super) struct ClusterMarker {
    file: PathBuf,
}

impl ClusterMarker {
    /// Suffix of the key file's name.
    const SUFFIX: &str = ".cluster";

    pub(super) fn beside(key_file: &Path) -> Self {
        let mut file = key_file.as_os_str().to_owned();
        file.push(Self::SUFFIX);
        Self { file: file.into() }
    }

    /// Fails if the key already belongs to a cluster, because this super must then not create another one.
    pub(super) fn check_unused(&self, data_dir: &Path) -> anyhow::Result<()> {
        let Ok(cluster) = std::fs::read_to_string(&self.file) else { return Ok(()) };
        let (cluster, file, data_dir) = (cluster.trim(), self.file.display(), data_dir.display());
        bail!(
            "this super belongs to the cluster {cluster}, and {data_dir} contains no state: is its disk mounted? If \
             the state is lost, restore a backup (`pingward cluster restore`), or name the other supers in \
             cluster.supers and add this one again. To create a new cluster instead, remove {file}"
        )
    }

    /// Stores the name of the cluster, unless the file already contains it.
    pub(super) fn write(&self, cluster: &str) {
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
        std::fs::remove_file(file).unwrap();
        marker.check_unused(folder.path()).unwrap();
    }
}
