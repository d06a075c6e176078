//! The errors of a restore, each with its file and its hint.

use std::io;
use std::path::{Path, PathBuf};

use api::problem::ProblemView;
use kernel::ClusterId;
use local::data_dir::DataDirError;
use net::keys::KeyError;
use store::{BackupError, StoreError};

/// Why a restore failed.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    #[error("{source}")]
    Backup { file: PathBuf, source: BackupError },
    /// Only a super stores a cluster.
    #[error("the config is not for a super")]
    Role {
        /// The config file.
        config: PathBuf,
    },
    /// The config stores the state only in memory.
    #[error("the config has node.storage = \"memory\", so the restored cluster would not be stored")]
    Memory {
        /// The config file.
        config: PathBuf,
    },
    /// The backup is of a cluster with another name.
    #[error("the backup is of {backup}, but the config has cluster.id = \"{id}\"")]
    Cluster {
        /// The config file.
        config: PathBuf,
        backup: ClusterId,
        /// The id in the config.
        id: String,
    },
    /// The data folder contains a cluster.
    #[error("the data folder already contains a cluster; nothing was restored")]
    Occupied {
        /// The cluster's file.
        file: PathBuf,
    },
    #[error("the super is running; nothing was restored")]
    Running {
        /// Its state file.
        file: PathBuf,
    },
    #[error(
        "the cluster {cluster} is working: its super at {address} has a leader and a majority; nothing was restored"
    )]
    GroupWorks { address: String, cluster: ClusterId },
    #[error("the state of this super cannot be restored: {why}")]
    OwnState {
        /// Its state file.
        file: PathBuf,
        why: String,
    },
    #[error("the data folder cannot be moved: {source}; nothing was restored")]
    Move { folder: PathBuf, source: io::Error },
    /// The previous data folder cannot be read, or has no later state of the backup's cluster.
    #[error("the previous data folder cannot be used: {why}")]
    Previous {
        /// Its state file.
        file: PathBuf,
        why: String,
    },
    /// A data folder that no operator has rejected has these payouts, and the restored cluster would not.
    #[error("the restore would give up payouts of this data folder: {}; nothing was restored", names.join(", "))]
    LostPayouts { folder: PathBuf, names: Vec<String> },
    /// The node's key or data folder cannot be used.
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error(transparent)]
    DataDir(#[from] DataDirError),
    /// The system has no random bytes for the new genesis.
    #[error("cannot get random bytes from the system: {0}")]
    Random(getrandom::Error),
    /// The store cannot read the backup.
    #[error("{source}")]
    Read {
        /// The backup.
        file: PathBuf,
        source: StoreError,
    },
    /// Writing the new cluster failed.
    #[error("{source}")]
    Write {
        /// The incomplete file.
        draft: PathBuf,
        source: StoreError,
    },
    /// The restored state rejects the command that starts its new incarnation.
    #[error("{}", problem.detail)]
    Refused {
        /// The config file.
        config: PathBuf,
        /// Why the state rejects it.
        problem: Box<ProblemView>,
    },
    /// The complete file cannot be renamed.
    #[error("{} cannot be created: {source}", file.display())]
    Rename {
        /// The new name.
        file: PathBuf,
        /// The I/O error.
        source: io::Error,
    },
}

impl RestoreError {
    /// The file to which the error refers.
    pub fn file(&self) -> Option<&Path> {
        match self {
            Self::Backup { file, .. }
            | Self::Occupied { file }
            | Self::Running { file }
            | Self::OwnState { file, .. }
            | Self::Move { folder: file, .. }
            | Self::Previous { file, .. }
            | Self::LostPayouts { folder: file, .. }
            | Self::Read { file, .. }
            | Self::Write { draft: file, .. } => Some(file),
            Self::Role { config }
            | Self::Memory { config }
            | Self::Cluster { config, .. }
            | Self::Refused { config, .. } => Some(config),
            Self::Key(_) | Self::DataDir(_) | Self::Random(_) | Self::Rename { .. } | Self::GroupWorks { .. } => None,
        }
    }

    /// How to fix the problem.
    pub fn hint(&self) -> Option<String> {
        Some(match self {
            Self::Backup { source, .. } => source.hint().into(),
            Self::Role { .. } => "pass the config of a super with --config FILE".into(),
            Self::Memory { .. } => "set node.storage = \"disk\"".into(),
            Self::Cluster { backup, .. } => format!("set cluster.id = \"{}\"", backup.id),
            Self::Occupied { file } => format!(
                "add --replace, which keeps the folder as data.old. If you name another node.data_dir instead, add \
                 --previous {}",
                file.parent().unwrap_or(file).display()
            ),
            Self::Running { .. } => "stop all supers first".into(),
            Self::GroupWorks { .. } => "if this super has lost its data, replace it: name the others in cluster.supers, \
                 start it with an empty data folder, and run the commands that it logs. If another super was restored, run \
                 `pingward cluster rejoin`. To take the whole cluster back, stop all supers first. --force restores anyway, \
                 as for a rehearsal on a spare machine; the running supers stop for good if one of their group does that"
                .into(),
            Self::OwnState { .. } => "name a backup, or restore on another super".into(),
            Self::Move { folder, .. } => format!(
                "if it is a mount point, name another node.data_dir in the config, and a backup, and add --previous {}",
                folder.display()
            ),
            Self::Previous { .. } => "name the data folder of another stopped super, or use --no-previous".into(),
            Self::LostPayouts { folder, .. } => format!(
                "to keep them, restore with --previous {}, which merges both states. If you have named another folder \
                 there, first run that restore without a backup. To give them up, or if the folder is of another cluster, name a backup and add --no-previous",
                folder.display()
            ),
            Self::Write { draft, .. } => format!("check the disk; if {} exists, remove it before you try again", draft.display()),
            Self::Refused { problem, .. } => problem.hint.clone(),
            Self::Rename { .. } => "check the folder and the disk".into(),
            Self::Key(_) | Self::DataDir(_) | Self::Random(_) | Self::Read { .. } => return None,
        })
    }
}
