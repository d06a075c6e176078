//! The part of `pingward config check` that compares a valid config with the node's files and its machine.
//!
//! It finds what would make the next start fail: the data of another role, key or cluster, a folder that the node cannot
//! use, or an address that the machine lacks.

use std::io::ErrorKind;
use std::net::UdpSocket;
use std::path::Path;

use anyhow::bail;
use config::{Config, Role, Storage};
use futures_util::future::BoxFuture;
use kernel::{ClusterId, NodeId};
use local::data_dir;
use local::files::{self, IDENTITY_FILE, STATE_FILE, TOKEN_FILE};
use net::addresses::is_own_address;
use net::keys::{KeyError, NodeKey};
use rest::access::{AdminAuth, TokenError};

use crate::ClusterMarker;

/// Fails if the next start would. It changes nothing, and works beside the running node. It skips the files that this
/// user may not read.
pub fn check_start(config: &Config) -> BoxFuture<'_, anyhow::Result<()>> {
    Box::pin(async move {
        check_role(config)?;
        rest::admin_socket::check_length(&config.data_dir)?;
        data_dir::check_data_dir(&config.data_dir)?;
        let node = match NodeKey::load_for(&config.key_file, &config.data_dir) {
            Err(KeyError::Disk { source, .. }) if source.kind() == ErrorKind::PermissionDenied => None,
            key => key?.map(|key| key.id()),
        };

        // Only the node's own user can read its key, and that user needs the folder too.
        if node.is_some() {
            data_dir::check_data_access(&config.data_dir)?;
        }

        // A node that has never run here may be meant for another machine.
        if data_dir::has_node_data(&config.data_dir) {
            check_listen_addresses(config)?;
        }

        match node {
            Some(node) if config.role == Role::Super => check_super(config, node).await,
            _ => Ok(()),
        }
    })
}

/// Another role would ignore a super's state, and the group would lose that super unnoticed.
pub(crate) fn check_role(config: &Config) -> anyhow::Result<()> {
    if config.role != Role::Super && config.data_dir.join(STATE_FILE).exists() {
        let folder = config.data_dir.display();
        let role = config.role;
        bail!(
            "{folder} contains the state of a super, the config names a {role}; correct node.role or name another data_dir"
        );
    }
    Ok(())
}

fn check_listen_addresses(config: &Config) -> anyhow::Result<()> {
    let grpc = (config.role != Role::Follower).then_some(("listen.grpc", config.grpc));
    for (key, address) in grpc.into_iter().chain([("listen.rest", config.rest)]) {
        // The running node uses the port, so only the IP address can be tried.
        if UdpSocket::bind((address.ip(), 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable) {
            bail!("{key} = \"{address}\" cannot be bound; choose an address of this machine");
        }
    }
    Ok(())
}

/// Checks the admin token's file, and that the stored state belongs to this key and to the config's cluster.
async fn check_super(config: &Config, node: NodeId) -> anyhow::Result<()> {
    if config.admin_token
        && config.data_dir.join(TOKEN_FILE).exists()
        && let Err(error @ TokenError::Malformed { .. }) = AdminAuth::load_or_create(&config.data_dir)
    {
        return Err(error.into());
    }
    if config.storage == Storage::Memory {
        return Ok(());
    }

    let marker = ClusterMarker::beside(&config.key_file);
    if config.data_dir.join(STATE_FILE).exists() {
        // An earlier release wrote no identity file. The marker beside the key also names the cluster.
        let stored = read_identity(&config.data_dir).or_else(|| Some((marker.cluster()?, node)));
        let Some((cluster, key)) = stored else { return Ok(()) };
        return Ok(store::check_identity([&cluster], Some(key), &config.cluster_id, node)?);
    }

    // The state is missing. If the key has belonged to a cluster, this super must not create another one.
    let Err(refusal) = marker.check_unused(&config.data_dir) else { return Ok(()) };
    for address in &config.supers {
        // A super that knows others waits for them, instead of creating a cluster.
        if config.advertise.as_ref() != Some(address) && !is_own_address(address, node, config.grpc).await {
            return Ok(());
        }
    }
    Err(refusal)
}

/// Copies a super's cluster and key from its state into a small file, because the running super locks the state.
pub fn write_identity(data_dir: &Path, cluster: &ClusterId, node: NodeId) {
    if read_identity(data_dir) != Some((cluster.clone(), node))
        && let Err(error) = files::replace_file(&data_dir.join(IDENTITY_FILE), format!("{cluster} {node}\n").as_bytes())
    {
        tracing::info!(%error, "cannot store the cluster's name for `pingward config check`");
    }
}

fn read_identity(data_dir: &Path) -> Option<(ClusterId, NodeId)> {
    let text = config::input::read_text(&data_dir.join(IDENTITY_FILE), 1_024).ok()?;
    let (cluster, node) = text.trim().split_once(' ')?;
    Some((cluster.parse().ok()?, node.parse().ok()?))
}
