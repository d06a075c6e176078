//! Whether a super's stored data fits its config. A start and `config check` share this rule.

use kernel::{ClusterId, NodeId};

/// The stored data is that of another cluster or super.
#[derive(Debug, thiserror::Error)]
pub enum IdentityError {
    #[error(
        "the store contains the cluster {found}, the config names {configured}; correct cluster.id or name another \
         data_dir"
    )]
    OtherCluster { found: ClusterId, configured: String },
    #[error(
        "the store belongs to the super {found}, this node's key is {ours}; put its key file back or name another data_dir"
    )]
    OtherKey { found: NodeId, ours: NodeId },
}

/// Compares the clusters and the key in a super's files with its `cluster.id` and its own key.
pub fn check_identity<'a>(
    clusters: impl IntoIterator<Item = &'a ClusterId>,
    key: Option<NodeId>,
    configured: &str,
    ours: NodeId,
) -> Result<(), IdentityError> {
    if let Some(found) = clusters.into_iter().find(|found| found.id != configured) {
        return Err(IdentityError::OtherCluster { found: found.clone(), configured: configured.into() });
    }
    match key {
        Some(found) if found != ours => Err(IdentityError::OtherKey { found, ours }),
        _ => Ok(()),
    }
}
